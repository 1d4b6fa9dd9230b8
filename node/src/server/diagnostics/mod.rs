//! What an operator asks of one running process: a Guru Meditation Report (SIGUSR2) and a configuration
//! reload (SIGHUP).
//!
//! `report` defines the report and its text form, `process` and `member` fill its sections, and `dump` writes
//! it. `reload` applies a changed configuration. `collect` fetches another member's report for a debug
//! bundle.
//!
//! Nothing here waits for a leader or a quorum.

mod collect;
mod dump;
mod member;
mod process;
mod reload;
mod report;

use std::{
    path::PathBuf,
    sync::{Arc, Weak},
};

use api::App;
use raft::Handle;
use serde_json::Value;
use tokio::{runtime, sync::SetOnce, time::Instant};

pub(crate) use collect::{Collected, METHOD, collect, respond};
pub(crate) use reload::{Reloaded, is_reloadable, limits};
pub(crate) use report::Report;

use crate::{
    Error,
    base::{
        config::{Config, Fingerprint},
        reload::ReloadJob,
    },
    server::telemetry::LogFilter,
};

/// The diagnostics of this process. The API and Raft hold only weak references to it, because it holds them.
#[derive(Debug)]
pub(crate) struct Diagnostics {
    started: Instant,
    runtimes: Vec<(&'static str, runtime::Handle)>,
    reloader: reload::Reloader,
    /// Empty during startup, which can take minutes.
    member: SetOnce<StartedMember>,
}

#[derive(Debug)]
struct StartedMember {
    handle: Handle,
    app: App,
    jobs: Vec<ReloadJob>,
}

impl Diagnostics {
    pub(crate) fn new(
        config: &Config,
        log_filter: LogFilter,
        runtimes: Vec<(&'static str, runtime::Handle)>,
    ) -> Self {
        Self {
            started: Instant::now(),
            runtimes,
            reloader: reload::Reloader::new(config, log_filter),
            member: SetOnce::new(),
        }
    }

    /// Adds the member once it has started, with the jobs that reload its certificates and keys.
    pub(crate) fn attach(&self, handle: Handle, app: App, jobs: Vec<ReloadJob>) {
        if self.member.set(StartedMember { handle, app, jobs }).is_err() {
            tracing::error!("a second member was started in this process; diagnostics stay with the first");
        }
    }

    /// Returns the digests of the settings in effect.
    pub(crate) fn settings(&self) -> Fingerprint {
        self.reloader.settings()
    }

    /// Returns the words of the log filter in effect that name nothing.
    pub(crate) fn unknown_log_targets(&self) -> Vec<String> {
        self.reloader.unknown_log_targets()
    }

    /// Records the digests of the settings that the member starts with.
    pub(crate) fn set_settings(&self, settings: Fingerprint) {
        self.reloader.set_settings(settings);
    }

    /// Returns the files that the configuration in effect names.
    pub(crate) fn files(&self) -> Vec<PathBuf> {
        self.reloader.files()
    }

    /// Returns the digests of the settings that the next start would use.
    ///
    /// # Errors
    /// Fails if that start would.
    pub(crate) async fn rehearse(&self) -> Result<Fingerprint, Error> {
        self.reloader.rehearse(&self.member.wait().await.handle).await
    }

    /// Builds the report. It has the sections of oslo.reports in their order, followed by ours.
    pub(crate) async fn report(&self) -> Report {
        let mut report = Report::default();
        report.add("Package", process::package());
        report.add("Threads", process::threads());
        report.add("Green Threads", process::tasks(&self.runtimes));
        report.add("Processes", process::process(self.started.elapsed()));
        let (configuration, last_reload) = self.reloader.describe();
        report.add("Configuration", configuration);
        report.add("Last Reload", last_reload);
        if let Some(StartedMember { handle, .. }) = self.member.get() {
            report.add("Raft", member::raft(&handle.status()));
            report.add("Ownership", member::ownership(handle).await);
        } else {
            let starting = Value::from("the member is still starting");
            report.add("Raft", starting.clone());
            report.add("Ownership", starting);
        }
        report
    }

    /// Writes the report to `log.report_dir` or standard error.
    pub(crate) async fn dump(&self) {
        dump::write(&self.report().await.to_string(), self.reloader.report_dir().as_deref());
    }

    /// Reloads the configuration and logs the result. During startup it waits until the member has started.
    ///
    /// # Errors
    /// Fails if anything is invalid. Nothing has changed then.
    pub(crate) async fn reload(&self) -> Result<Reloaded, Error> {
        let StartedMember { handle, app, jobs } = self.member.wait().await;
        self.reloader.reload(handle, app, jobs).await
    }
}

/// Returns the diagnostics, unless the process is ending.
pub(crate) fn upgrade(diagnostics: &Weak<Diagnostics>) -> Result<Arc<Diagnostics>, &'static str> {
    diagnostics.upgrade().ok_or("the member is stopping")
}
