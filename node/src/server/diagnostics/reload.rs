//! Reloads the policy, the static tokens, the API's limits, the log filter, certificates and master keys.
//!
//! Everything is read and validated before anything is applied, so a reload takes effect completely or not at
//! all. That includes what only the next start will use: a reload that succeeds must not leave a member that
//! cannot be restarted.

use std::{
    path::PathBuf,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use api::{App, Limits, Policy, Tokens};
use raft::Handle;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::{task::spawn_blocking, time::timeout};

use crate::{
    Error,
    base::{
        config::{self, Config, Fingerprint, Layers, Sources},
        reload::{Apply, ReloadJob},
    },
    server::{
        components::{self, Components},
        encryption, identity,
        telemetry::LogFilter,
    },
};

/// The keys that a reload applies, in addition to the section `quota`. Keep this in step with [`limits`].
const RELOADABLE: [&str; 16] = [
    "api.body_bytes",
    "api.body_timeout",
    "api.container_timeout",
    "api.default_quota",
    "api.max_page_size",
    "api.policy",
    "api.project_burst",
    "api.project_rate",
    "api.request_memory_bytes",
    "api.request_timeout",
    "api.source_burst",
    "api.source_rate",
    "api.tokens",
    "api.watches",
    "log.filter",
    "log.report_dir",
];

/// The time limit for reading the files, which may be on a network file system.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// The result of a successful reload.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Reloaded {
    /// The keys that now have another value. The policy and token files are read again even if their keys are
    /// unchanged.
    pub(crate) applied: Vec<String>,
    /// The keys whose new value takes effect only at the next start.
    pub(crate) restart_required: Vec<String>,
    /// Warnings about the new policy and tokens.
    pub(crate) warnings: Vec<String>,
}

/// Reloads the configuration from the sources that the process started with.
#[derive(Debug)]
pub(super) struct Reloader {
    sources: Sources,
    data_dir: PathBuf,
    uses_keystone: bool,
    log_filter: LogFilter,
    /// Locked for a whole reload, so that an older reading never replaces a newer one.
    turn: tokio::sync::Mutex<()>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The values in effect.
    layers: Layers,
    /// Their digests; empty until the member has started.
    settings: Fingerprint,
    report_dir: Option<PathBuf>,
    unknown_log_targets: Vec<String>,
    /// The outcome of the last reload, for the report.
    last: Value,
}

/// A validated configuration with the contents of its files.
struct Prepared {
    config: Config,
    policy: Policy,
    /// `None` on a member that uses Keystone.
    tokens: Option<Tokens>,
    settings: Fingerprint,
}

impl Reloader {
    pub(super) fn new(config: &Config, log_filter: LogFilter) -> Self {
        let state = State {
            layers: config.layers.clone(),
            settings: Fingerprint::default(),
            report_dir: config.log.report_dir.clone(),
            unknown_log_targets: config.log.unknown_targets.clone(),
            last: "none since the start".into(),
        };
        let sources = config.layers.sources().clone();
        let uses_keystone = config.keystone.is_some();
        let data_dir = config.member.data_dir.clone();
        Self {
            sources,
            data_dir,
            uses_keystone,
            log_filter,
            turn: tokio::sync::Mutex::default(),
            state: Mutex::new(state),
        }
    }

    /// Returns the configuration in effect without its secrets, and the outcome of the last reload.
    pub(super) fn describe(&self) -> (Value, Value) {
        let state = self.state();
        (config::redacted(&state.layers), state.last.clone())
    }

    pub(super) fn report_dir(&self) -> Option<PathBuf> {
        self.state().report_dir.clone()
    }

    pub(super) fn unknown_log_targets(&self) -> Vec<String> {
        self.state().unknown_log_targets.clone()
    }

    pub(super) fn settings(&self) -> Fingerprint {
        self.state().settings.clone()
    }

    pub(super) fn set_settings(&self, settings: Fingerprint) {
        self.state().settings = settings;
    }

    pub(super) fn files(&self) -> Vec<PathBuf> {
        self.state().layers.files()
    }

    /// Reads and checks everything that the next start would, and applies nothing.
    pub(super) async fn rehearse(&self, handle: &Handle) -> Result<Fingerprint, Error> {
        let (prepared, _) = self.read(handle.clone(), Vec::new()).await?;
        Ok(prepared.settings)
    }

    pub(super) async fn reload(
        &self,
        handle: &Handle,
        app: &App,
        jobs: &[ReloadJob],
    ) -> Result<Reloaded, Error> {
        let _turn = self.turn.lock().await;
        let result = self
            .read(handle.clone(), jobs.to_vec())
            .await
            .and_then(|(prepared, files)| self.apply(prepared, files, app));
        let time = jiff::Timestamp::now().to_string();
        self.state().last = match &result {
            Ok(Reloaded { applied, restart_required, warnings }) => {
                tracing::info!(
                    applied = applied.join(", "),
                    "reloaded the configuration, the policy and the tokens"
                );
                for warning in warnings {
                    tracing::warn!("{warning}");
                }
                if !restart_required.is_empty() {
                    tracing::warn!(
                        keys = restart_required.join(", "),
                        "changed keys take effect only after a restart"
                    );
                }
                json!({
                    "time": time,
                    "outcome": "applied",
                    "applied": applied,
                    "restart_required": restart_required,
                })
            }
            Err(error) => {
                tracing::error!(
                    %error,
                    "failed to reload; keeping the previous configuration, policy and tokens"
                );
                // The error may quote a value, so it stays out of reports.
                json!({"time": time, "outcome": "rejected; the log has the reason"})
            }
        };
        result
    }

    async fn read(&self, handle: Handle, jobs: Vec<ReloadJob>) -> Result<(Prepared, Vec<Apply>), Error> {
        let sources = self.sources.clone();
        let data_dir = self.data_dir.clone();
        let uses_keystone = self.uses_keystone;
        let read = move || {
            let prepared = prepare(&sources, uses_keystone)?;
            let files = jobs.iter().map(ReloadJob::prepare).collect::<Result<_, _>>()?;
            Components::load(&prepared.config, handle.platform())?;
            // Another data directory holds another member, about which this process knows nothing.
            if prepared.config.member.data_dir == data_dir {
                components::check_peer_certificate(&prepared.config, handle.cluster(), handle.member())?;
                if let Some(file) = encryption::file(&prepared.config) {
                    encryption::read_replacement(&file, &handle)?;
                }
            }
            Ok((prepared, files))
        };
        let reading = timeout(READ_TIMEOUT, spawn_blocking(read)).await;
        let failed = || Error::system("failed to read the configuration, the policy or the tokens");
        reading.map_err(|elapsed| failed()(elapsed.into()))?.map_err(|panic| failed()(panic.into()))?
    }

    fn apply(
        &self,
        Prepared { config, policy, tokens, settings }: Prepared,
        files: Vec<Apply>,
        app: &App,
    ) -> Result<Reloaded, Error> {
        // The only step that can fail comes first.
        self.log_filter.set(&config.log.filter)?;
        let mut warnings: Vec<String> =
            policy.warnings().iter().map(|warning| format!("api.policy: {warning}")).collect();
        warnings.extend(
            config.log.unknown_targets.iter().map(|target| format!("log.filter: {target} is no target")),
        );
        if tokens.as_ref().is_some_and(Tokens::is_empty) {
            warnings.push("api.tokens: no token is valid now".to_owned());
        }
        for apply in files {
            apply();
        }
        app.reload(policy, tokens, limits(&config));
        let mut state = self.state();
        let (applied, restart_required) = state.layers.adopt(&config.layers, is_reloadable);
        state.settings.adopt(settings, is_reloadable);
        state.report_dir = config.log.report_dir;
        state.unknown_log_targets = config.log.unknown_targets;
        Ok(Reloaded { applied, restart_required, warnings })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether a reload applies a change of this key.
pub(crate) fn is_reloadable(key: &str) -> bool {
    RELOADABLE.contains(&key) || key.starts_with("quota.")
}

fn prepare(sources: &Sources, uses_keystone: bool) -> Result<Prepared, Error> {
    // A pipe, as in `--config <(…)`, would now read as empty and reset every key.
    if let Some(file) =
        sources.file.as_ref().filter(|file| file.metadata().is_ok_and(|found| !found.is_file()))
    {
        return Err(config::Error(format!(
            "configuration file {} is not a regular file and cannot be read again",
            file.display()
        ))
        .into());
    }
    let config = Config::load(sources)?;
    if !uses_keystone && config.keystone.is_some() && config.api.tokens.is_none() {
        let reason =
            "a switch to Keystone needs a restart, and without api.tokens no token would be valid until then";
        return Err(config::Error(format!("keystone.auth_url: {reason}")).into());
    }
    let policy = identity::rules(config.api.policy.as_deref())?;
    let tokens = if uses_keystone { None } else { Some(identity::tokens(&config.api)?) };
    let settings = Fingerprint::new(&config.layers, &policy, tokens.as_ref());
    Ok(Prepared { config, policy, tokens, settings })
}

/// Returns the API's settings that a reload can change.
pub(crate) fn limits(config: &Config) -> Limits {
    Limits {
        source_rate: config.api.source_rate,
        project_rate: config.api.project_rate,
        default_quota: config.api.default_quota,
        default_quotas: config.quotas.clone(),
        max_limit: config.api.page,
        max_body_bytes: config.api.body_bytes,
        request_memory_bytes: config.api.request_memory_bytes,
        max_watches: config.api.watches,
        body_timeout: config.api.body_timeout,
        request_timeout: config.api.request_timeout,
        container_timeout: config.api.container_timeout,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sources(flags: &[(&str, &str)]) -> Sources {
        let flags = [("peer.insecure", "true")]
            .iter()
            .chain(flags)
            .map(|(key, value)| ((*key).into(), (*value).into(), "--set".into()));
        Sources { flags: flags.collect(), ..Sources::default() }
    }

    #[test]
    fn every_reloadable_limit_reaches_the_api() {
        let rates = [("api.source_rate", "1"), ("api.project_rate", "1")];
        let shown = |more: &[(&str, &str)]| {
            format!("{:?}", limits(&Config::load(&sources(&[&rates, more].concat())).unwrap()))
        };
        let keys = RELOADABLE
            .into_iter()
            .filter(|key| key.starts_with("api.") && !matches!(*key, "api.policy" | "api.tokens"));
        for key in keys.chain(["quota.templates"]) {
            let value = match key {
                "api.request_memory_bytes" => "77777777",
                _ if key.ends_with("timeout") => "77s",
                _ => "7777",
            };
            assert_ne!(shown(&[(key, value)]), shown(&[]), "{key}");
        }
    }

    #[test]
    fn reloads_that_would_drop_all_tokens_by_accident_are_refused() {
        let keystone = sources(&[
            ("keystone.auth_url", "http://keystone.example/v3"),
            ("keystone.username", "u"),
            ("keystone.password", "p"),
        ]);
        assert!(
            prepare(&keystone, false)
                .err()
                .unwrap()
                .to_string()
                .contains("a switch to Keystone needs a restart")
        );
        assert!(prepare(&keystone, true).unwrap().tokens.is_none());
        let device = Sources { file: Some("/dev/null".into()), ..sources(&[]) };
        assert!(prepare(&device, false).err().unwrap().to_string().contains("is not a regular file"));
    }
}
