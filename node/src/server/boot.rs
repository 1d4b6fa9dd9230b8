//! Starts a member's components in order: listeners and data directory, Raft, drivers, conductor, REST API,
//! control socket, registration.
//!
//! Steps that can fail on an operator's mistake (a port, the directory, certificates, tokens) run first,
//! before anything is changed. [`Running`] owns every task.

use std::{future::Future, panic::AssertUnwindSafe, sync::Arc, time::Duration};

use api::App;
use conductor::Conductor;
use futures::{FutureExt as _, future::OptionFuture};
use raft::{
    Handle, Member,
    platform::{Listener, Platform},
};
use secrets::Keyring;
use tokio::{sync::watch, task::JoinHandle, time::timeout};
use tokio_util::sync::CancellationToken;

use crate::{
    Error,
    base::{
        config::{self, Config, Fingerprint},
        error::address_error,
        last_error::Reported,
        reload::{self, ReloadJob},
    },
    listeners::{autoscaler::AutoscalerServer, serve::RestServer},
    server::{
        audit,
        backup::{Backups, ScheduleState, Scheduler},
        barbican::KeyPoller,
        components::Components,
        conditions::{self, Conditions, Monitor},
        control::{ControlHandler, ControlSocket},
        development,
        diagnostics::{self, Diagnostics},
        discovery, encryption, identity,
        membership::{self, Started},
        metrics,
        peer_router::PeerRouter,
        registration,
        telemetry::otlp,
    },
};

/// A running member.
#[derive(Debug)]
pub struct Running {
    pub(crate) member: Member,
    pub(crate) app: App,
    pub(crate) conductor: Task,
    fatal_reason: watch::Receiver<Option<String>>,
    pub(crate) serve: Task,
    pub(crate) autoscaler: Task,
    pub(crate) control_socket: Task,
    pub(crate) backups: Task,
    pub(crate) registration: Task,
    pub(crate) discovery: Task,
    pub(crate) traces: Task,
    pub(crate) reload: Task,
    pub(crate) record_keeper: Task,
    pub(crate) monitor: Task,
}

impl Running {
    /// Resolves with the reason when the member hits a fatal error.
    pub async fn fatal(&self) -> String {
        let mut fatal_reason = self.fatal_reason.clone();
        let conductor = async {
            while fatal_reason.changed().await.is_ok() {
                if let Some(reason) = fatal_reason.borrow_and_update().clone() {
                    return reason;
                }
            }
            // This future is not polled during shutdown, so the conductor must have panicked.
            "the conductor stopped unexpectedly".to_owned()
        };
        tokio::select! {
            reason = self.member.fatal() => reason,
            reason = conductor => reason,
        }
    }

    /// Returns the Raft handle.
    pub fn handle(&self) -> Handle {
        self.member.handle()
    }
}

/// Reports a component's fatal error.
type FatalSender = watch::Sender<Option<String>>;

/// A background task with its cancellation token.
#[derive(Debug)]
pub(crate) struct Task {
    stop: CancellationToken,
    task: JoinHandle<()>,
}

/// Starts the tasks of a member.
struct Spawner<'a> {
    platform: &'a Platform,
    fatal: FatalSender,
}

impl Spawner<'_> {
    /// Spawns a task. A panic is reported as fatal, because the member cannot work with a component missing.
    fn start<F: Future<Output = ()> + Send + 'static>(
        &self,
        name: &'static str,
        run: impl FnOnce(CancellationToken) -> F,
    ) -> Task {
        let stop = CancellationToken::new();
        let part = run(stop.clone());
        let fatal = self.fatal.clone();
        let task = self.platform.rest.spawn(async move {
            if AssertUnwindSafe(part).catch_unwind().await.is_err() {
                fatal.send_replace(Some(format!("the {name} task panicked")));
            }
        });
        Task { task, stop }
    }
}

impl Task {
    /// Cancels the task and waits for it, aborting it after `limit`.
    pub(crate) async fn stop(mut self, limit: Duration) {
        self.stop.cancel();
        if timeout(limit, &mut self.task).await.is_err() {
            self.task.abort();
            // Later shutdown steps rely on the task being gone. The error only reports the abort.
            drop(self.task.await);
        }
    }
}

/// What a member has loaded and bound before it opens its data directory.
struct Prepared {
    identity: api::Identity,
    policy: api::Policy,
    components: Components,
    keyring: Option<Keyring>,
    key_poller: Option<KeyPoller>,
    listener: Box<dyn Listener>,
    autoscaler: Option<AutoscalerServer>,
    reported: Reported,
}

/// Builds and starts all components.
///
/// # Errors
/// Fails if the configuration, keys, addresses or data directory cannot be used, or joining fails.
pub(crate) async fn boot(
    config: Config,
    platform: Platform,
    diagnostics: &Arc<Diagnostics>,
) -> Result<Running, Error> {
    let prepared = prepare(&config, &platform).await?;
    diagnostics.set_settings(fingerprint(&config, &prepared));
    let started = membership::start(&config, &platform).await?;
    model::fault_point!("node::boot::entered");
    let has_just_joined = started.join.as_ref().is_some_and(|join| join.is_new);
    if !has_just_joined {
        encryption::check_at_start(prepared.keyring.as_ref(), &started.member.handle()).await?;
    }
    start_tasks(&config, &platform, diagnostics, prepared, started)
}

async fn prepare(config: &Config, platform: &Platform) -> Result<Prepared, Error> {
    let identity = identity::identity(config, platform)?;
    let policy = identity::rules(config.api.policy.as_deref())?;
    for warning in policy.warnings() {
        tracing::warn!("api.policy: {warning}");
    }
    let mut components = reload::load_at_start(|| Components::load(config, platform)).await?;
    let (keyring, key_poller) = encryption::keys(config).await?;
    require_key_for_trusts(config, keyring.as_ref())?;
    let listen = platform.network.listen(&config.api.listen).await;
    let listener = listen.map_err(address_error(&config.api.listen, "api.listen"))?;
    let autoscaler = AutoscalerServer::bind(config, platform, components.autoscaler_tls.take()).await?;
    Ok(Prepared {
        identity,
        policy,
        components,
        keyring,
        key_poller,
        listener,
        autoscaler,
        reported: Reported::default(),
    })
}

fn fingerprint(config: &Config, prepared: &Prepared) -> Fingerprint {
    let tokens = match &prepared.identity {
        api::Identity::Tokens(tokens) => Some(&**tokens),
        api::Identity::Keystone(_) => None,
    };
    Fingerprint::new(&config.layers, &prepared.policy, tokens)
}

/// Builds the components that need Raft, and starts all of them.
fn start_tasks(
    config: &Config,
    platform: &Platform,
    diagnostics: &Arc<Diagnostics>,
    prepared: Prepared,
    mut started: Started,
) -> Result<Running, Error> {
    let handle = started.member.handle();
    let conductor = build_conductor(config, &handle, platform, &prepared)?;
    let reload_jobs = reload_jobs(config, &prepared, &mut started);
    let Prepared { identity, policy, components, keyring, key_poller, listener, autoscaler, reported } =
        prepared;
    let Components { lookups, registry, key_store, tls, tracer, exporter, .. } = components;

    let schedule = config.backup.as_ref().map(|schedule| (schedule, ScheduleState::new(schedule)));
    let sources = conditions::Sources {
        handle: handle.clone(),
        keyring: keyring.clone(),
        discovery: started.discovery.as_ref().map(discovery::Discovery::local).unwrap_or_default(),
        diagnostics: Arc::downgrade(diagnostics),
        jobs: reload_jobs.clone(),
        backups: schedule.as_ref().map(|(_, state)| state.clone()),
        reported: reported.clone(),
    };
    let conditions = Conditions::new(config, sources);
    let monitor = Monitor::new(config, conditions.clone(), registry.clone())?;
    handle.serve(Arc::new(PeerRouter::new(
        conductor.answers(),
        Arc::downgrade(diagnostics),
        conditions.clone(),
    )));

    let backups = Backups::new(handle.clone(), config);
    let handler = ControlHandler::new(
        config,
        handle.clone(),
        keyring.clone(),
        diagnostics,
        backups.clone(),
        conditions.clone(),
    );
    let handler = Arc::new(handler);
    let settings = api::Settings {
        keyring: keyring.clone(),
        key_store,
        lookups,
        own_drivers: registry.names(),
        control: Some(handler.clone()),
        tracer: tracer.clone(),
        ..api_settings(config)
    };
    let app = App::new(handle.clone(), identity, policy, settings);
    metrics::register(&app, &handle, conductor.metrics(), conditions.clone());
    otlp::register_metrics(&app, tracer, exporter.as_ref());

    let (fatal, fatal_reason) = watch::channel(None);
    let tasks = Spawner { platform, fatal: fatal.clone() };
    let traces = tasks.start("trace exporter", |stop| {
        otlp::task(exporter, &handle, &config.member.name, reported.traces, stop)
    });
    diagnostics.attach(handle.clone(), app.clone(), reload_jobs.clone());
    let service = api::service(app.clone());
    let serve = RestServer::new(listener, service, config.api.clone(), tls, Some(conductor.tunnels()));
    app.add_metrics(serve.metrics());
    let scheduler = schedule
        .map(|(schedule, state)| Scheduler::new(backups.clone(), schedule, state, &app))
        .transpose()?;
    let control_socket = ControlSocket::open(&config.member.data_dir)?;
    let record = registration::record(config, &handle, platform, keyring.is_some());
    let poll_keys =
        OptionFuture::from(key_poller.map(|poller| poller.run(handle.clone(), reported.barbican_keys)));

    tracing::info!(member = %handle.member(), api = config.api.listen, peer = config.peer.listen, "serving");
    let Started { member, join, discovery, record_keeper, .. } = started;
    Ok(Running {
        member,
        app,
        conductor: tasks.start("conductor", |stop| run_conductor(conductor, stop, fatal.clone())),
        fatal_reason,
        traces,
        serve: tasks.start("REST listener", |stop| serve.run(stop, config.stop.requests)),
        autoscaler: tasks
            .start("autoscaler listener", |stop| AutoscalerServer::run(autoscaler, handle.clone(), stop)),
        control_socket: tasks.start("control socket", |stop| control_socket.run(handler, backups, stop)),
        backups: tasks.start("backup schedule", |stop| Scheduler::run(scheduler, stop)),
        discovery: tasks.start("discovery", |stop| discovery::run(discovery, stop, fatal.clone())),
        record_keeper: tasks.start("membership record", |stop| record_keeper.run(handle.clone(), stop)),
        registration: tasks.start("registration", |stop| {
            registration::run(handle, record, registry, conditions, join, stop)
        }),
        monitor: tasks.start("conditions", |stop| monitor.run(stop)),
        reload: tasks.start("reload", |stop| reload::run(reload_jobs, poll_keys, stop)),
    })
}

fn build_conductor(
    config: &Config,
    handle: &Handle,
    platform: &Platform,
    prepared: &Prepared,
) -> Result<Conductor, Error> {
    let Components { registry, key_store, tracer, .. } = &prepared.components;
    let settings = conductor::Settings {
        keyring: prepared.keyring.clone(),
        key_store: key_store.clone(),
        tracer: tracer.clone(),
        ..conductor_settings(config)
    };
    let conductor = Conductor::new(handle.clone(), registry.clone(), settings, platform.rng.clone());
    let sinks = audit::sinks(&config.audit, &config.member.name, handle.cluster(), &prepared.reported)?;
    Ok(conductor.with_sinks(sinks))
}

/// Returns a job for each certificate and key file in use. It takes the peer certificate out of `started`.
fn reload_jobs(config: &Config, prepared: &Prepared, started: &mut Started) -> Vec<ReloadJob> {
    let handle = started.member.handle();
    let mut jobs = Vec::new();
    if let Some(settings) = &config.api.tls
        && let Some(tls) = &prepared.components.tls
    {
        jobs.push(Arc::clone(tls).reload_job(settings.reload));
    }
    if let Some(autoscaler) = &prepared.autoscaler {
        jobs.push(autoscaler.reload_job());
    }
    if let Some(certificate) = started.certificate.take() {
        jobs.push(certificate.into_reload_job(handle.cluster(), handle.member(), config.peer.tls_reload));
    }
    if let Some(discovery) = &started.discovery {
        jobs.push(discovery.reload_job(config.peer.tls_reload));
    }
    if let Some(keyring) = &prepared.keyring {
        jobs.extend(encryption::reload_job(config, keyring.clone(), handle));
    }
    jobs
}

/// # Errors
/// Fails if trusts are enabled without a master key: the trustor's token is only ever stored encrypted.
fn require_key_for_trusts(config: &Config, keyring: Option<&Keyring>) -> Result<(), config::Error> {
    if config.drivers.trusts.is_some() && keyring.is_none() {
        let reason = "trusts need a master key to encrypt the trustor's token, and this member has none; \
                      set secrets.key_file";
        return Err(config::Error(format!("keystone.trustee_domain_name: {reason}")));
    }
    Ok(())
}

async fn run_conductor(conductor: Conductor, stop: CancellationToken, fatal: FatalSender) {
    if let Err(error) = conductor.run(stop).await {
        fatal.send_replace(Some(format!("the conductor: {error}")));
    }
}

fn conductor_settings(config: &Config) -> conductor::Settings {
    conductor::Settings {
        lease: config.conductor.lease,
        margin: config.conductor.margin,
        leader_weight: config.conductor.leader_weight,
        looks: config.conductor.poll_interval,
        watches: config.conductor.watches,
        unseen: config.conductor.health_timeout,
        workload_interval: config.conductor.workload_interval,
        auto_finalize: config.cluster.auto_finalize,
        events: Some((config.events.keep, config.events.backlog)),
        stop: config.stop.conductor,
        snapshot_quota: config.snapshot_quota,
        publish_address: config.publish_address(),
        ..conductor::Settings::default()
    }
}

fn api_settings(config: &Config) -> api::Settings {
    let defaults = api::Settings::default();
    api::Settings {
        name: config.member.name.clone(),
        scheme: if config.api.tls.is_some() { "https".to_owned() } else { defaults.scheme },
        cors_origins: config.api.cors_origins.clone(),
        advertised: config.api.advertise.clone(),
        trust_forwarded: config.api.trust_forwarded,
        drivers: config.api.drivers.clone(),
        confine_trusts: config.confine_trusts,
        tenant_machines: config.tenant_machines,
        own_ports: config.own_ports(),
        certificate_lifetime: config.api.certificate_lifetime,
        credential_lifetime: config.api.credential_lifetime,
        snapshots: config.drivers.openstack.as_ref().is_some_and(|settings| settings.snapshots.is_some()),
        development: config
            .cluster
            .is_development
            .then(|| Arc::new(development::Docker(config.drivers.local.clone())) as _),
        network_drivers: config.api.network_drivers.clone(),
        one_service: config.api.one_service,
        console: config.api.console,
        reach: config.api.reach.clone(),
        trusts: config.drivers.trusts.is_some(),
        trust_roles: config.drivers.trusts.as_ref().map(|trusts| trusts.roles.clone()).unwrap_or_default(),
        trust_demand: Some(Arc::new(config.drivers.clone())),
        enabled_by_default: config.enabled_by_default.clone(),
        catalog: drivers::CATALOG,
        auth_uri: config.keystone.as_ref().map_or(defaults.auth_uri, |keystone| keystone.advertised.clone()),
        ..defaults
    }
    .with_limits(diagnostics::limits(config))
}

#[cfg(test)]
mod tests {
    use raft::platform::{Executor, OsRandom, OsWallClock, Tcp};

    use super::*;

    fn config(flags: &[(&str, &str)]) -> Config {
        let flags = [("peer.insecure", "true")]
            .iter()
            .chain(flags)
            .map(|(key, value)| ((*key).into(), (*value).into(), "--set".into()));
        Config::load(&config::Sources { flags: flags.collect(), ..config::Sources::default() }).unwrap()
    }

    #[test]
    fn privileged_nodes_for_tenants_are_opt_in() {
        assert!(!api_settings(&config(&[])).tenant_machines);
        assert!(api_settings(&config(&[("drivers.docker.tenant_machines", "true")])).tenant_machines);
    }

    #[test]
    fn running_steps_get_the_configured_time_at_a_shutdown() {
        assert_eq!(conductor_settings(&config(&[("stop.conductor", "45s")])).stop, Duration::from_secs(45));
    }

    #[test]
    fn only_the_cloud_drivers_ask_for_trusts_even_on_a_member_without_them() {
        let with_trust = api_settings(&config(&[])).catalog.iter().filter(|driver| driver.uses_trust());
        assert_eq!(with_trust.map(|driver| driver.name()).collect::<Vec<_>>(), ["openstack", "heat"]);
    }

    #[tokio::test]
    async fn component_panic_is_reported() {
        let own = Executor::new(tokio::runtime::Handle::current());
        let platform = Platform {
            rng: Arc::new(OsRandom),
            wall: Arc::new(OsWallClock),
            network: Arc::new(Tcp),
            raft: own.clone(),
            rest: own,
        };
        let (fatal, mut fatal_reason) = watch::channel(None);
        let tasks = Spawner { platform: &platform, fatal };
        let part = tasks.start("registration", |_| async { panic!("it breaks") });
        fatal_reason.changed().await.unwrap();
        assert_eq!(fatal_reason.borrow_and_update().as_deref(), Some("the registration task panicked"));
        part.stop(Duration::from_secs(5)).await;
    }
}
