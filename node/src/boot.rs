//! A member's parts, built in order: listeners and data folder, Raft, drivers, conductor, REST, control socket, announcement.
//!
//! What can fail for a reason a person must act on (a port, the folder, certificates, tokens) comes first, before anything is changed.
//! Everything that runs is in [`Running`]; nothing else holds a task.

use std::{future::Future, panic::AssertUnwindSafe, sync::Arc, time::Duration};

use api::App;
use conductor::Conductor;
use drivers::Registry;
use futures::FutureExt as _;
use raft::{Handle, Member, PeerTls, seam::Seams};
use secrets::Keeper;
use tokio::{sync::watch, task::JoinHandle, time::timeout};
use tokio_util::sync::CancellationToken;

use crate::{
    Error, announce,
    answers::Answers,
    audit, barbican, certificates,
    config::{self, Config},
    control::{Desk, Door},
    entry::{self, address_error},
    identity, metrics,
    renew::{self, Renewal},
    sealing,
    serve::Serve,
    tls::Tls,
};

/// A running member.
#[derive(Debug)]
pub struct Running {
    pub(crate) member: Member,
    pub(crate) app: App,
    pub(crate) conductor: Part,
    broken: watch::Receiver<Option<String>>,
    pub(crate) serve: Part,
    pub(crate) door: Part,
    pub(crate) announce: Part,
    pub(crate) renew: Part,
}

impl Running {
    /// Why it cannot go on; resolves once, when that happens.
    pub async fn fatal(&self) -> String {
        let mut broken = self.broken.clone();
        let conductor = async {
            while broken.changed().await.is_ok() {
                if let Some(reason) = broken.borrow_and_update().clone() {
                    return reason;
                }
            }
            // In a stop nobody asks any more; at any other time this was a panic.
            "the conductor ended without a word".to_owned()
        };
        tokio::select! {
            reason = self.member.fatal() => reason,
            reason = conductor => reason,
        }
    }

    /// The way to its consensus.
    pub fn handle(&self) -> Handle {
        self.member.handle()
    }
}

/// Where a part says why the member cannot go on.
type Tell = watch::Sender<Option<String>>;

/// A task and the way to end it.
#[derive(Debug)]
pub(crate) struct Part {
    stop: CancellationToken,
    task: JoinHandle<()>,
}

impl Part {
    /// `tell` hears of it if the task breaks: without any of them the member would be half alive.
    fn start<F: Future<Output = ()> + Send + 'static>(
        seams: &Seams,
        (name, tell): (&'static str, &Tell),
        run: impl FnOnce(CancellationToken) -> F,
    ) -> Self {
        let stop = CancellationToken::new();
        let (part, tell) = (run(stop.clone()), tell.clone());
        let task = seams.rest.spawn(async move {
            if AssertUnwindSafe(part).catch_unwind().await.is_err() {
                tell.send_replace(Some(format!("its {name} broke")));
            }
        });
        Self { task, stop }
    }

    /// Tells it to end and waits; what has not ended at the limit is cut off.
    pub(crate) async fn stop(mut self, limit: Duration) {
        self.stop.cancel();
        if timeout(limit, &mut self.task).await.is_err() {
            self.task.abort();
            // What comes after it in the order of stopping must find it gone. That it was cut off is no news.
            drop(self.task.await);
        }
    }
}

/// Builds and starts everything.
///
/// # Errors
/// One line that says what to do.
pub async fn boot(config: Config, seams: Seams) -> Result<Running, Error> {
    let identity = identity::identity(&config, &seams)?;
    let policy = identity::rules(config.api.policy.as_deref())?;
    policy.warnings().iter().for_each(|warning| tracing::warn!("api.policy: {warning}"));
    let lookups = identity::lookups(&config)?;
    let (keeper, keys) = sealing::keys(&config).await?;
    trusted(&config, keeper.as_ref())?;
    let (registry, key_store) = (registry(&config)?, barbican::key_store(&config)?);
    let tls = config.api.tls.as_ref().map(|tls| Tls::load(&tls.certificate, &tls.key)).transpose()?;
    let listen = seams.network.listen(&config.api.listen).await;
    let listener = listen.map_err(address_error(&config.api.listen, "api.listen"))?;
    let entered = entry::enter(&config, &seams).await?;
    model::fault_point!("node::boot::entered");
    let handle = entered.member.handle();
    sealing::fits(keeper.as_ref(), &handle).await?;
    let opens_secrets = keeper.is_some();
    let settings = conductor::Settings { keeper: keeper.clone(), key_store: key_store.clone(), ..conductor_settings(&config) };
    let conductor = Conductor::new(handle.clone(), registry.clone(), settings, seams.chance.clone());
    let conductor = conductor.with_sinks(audit::sinks(&config.audit, &config.member.name, handle.cluster())?);
    handle.serve(Arc::new(Answers::new(handle.clone(), keeper.clone(), conductor.answers())));
    let (tell, broken) = watch::channel(None);
    let desk = Arc::new(Desk::new(handle.clone(), config.peer.tls_dir.is_none(), keeper.clone()));
    let settings = api::Settings { keeper: keeper.clone(), key_store, lookups, control: Some(desk.clone()), ..api_settings(&config) };
    let app = App::new(handle.clone(), identity, policy, settings);
    let counters = conductor.metrics();
    let own = handle.member().0;
    app.add_metrics(move || metrics::conductor(own, &counters.counts()));
    let mut renewals = renewals(&config, tls.as_ref(), entered.tls.as_ref());
    renewals.extend(keeper.and_then(|keeper| sealing::renewal(&config, keeper)));
    let serve = Serve::new(listener, api::router(app.clone()), config.api.clone(), tls);
    let limit = config.stop.requests;
    let door = Door::open(&config.member.data_dir)?;
    let record = announce::record(&config, &handle, &seams, opens_secrets);
    let promote = entered.joined && config.cluster.promote;
    tracing::info!(member = %handle.member(), api = config.api.listen, peer = config.peer.listen, "serving");
    Ok(Running {
        member: entered.member,
        app,
        conductor: Part::start(&seams, ("conductor", &tell), |stop| conduct(conductor, stop, tell.clone())),
        broken,
        serve: Part::start(&seams, ("REST listener", &tell), |stop| serve.run(stop, limit)),
        door: Part::start(&seams, ("control socket", &tell), |stop| door.run(desk, stop)),
        announce: Part::start(&seams, ("announcement", &tell), |stop| announce::run(handle, record, registry, promote, stop)),
        renew: Part::start(&seams, ("look at files", &tell), |stop| renew::run(renewals, keys, stop)),
    })
}

/// # Errors
/// Trusts without a key: the token that lends one travels sealed or not at all.
fn trusted(config: &Config, keeper: Option<&Keeper>) -> Result<(), config::Error> {
    if config.trusts.is_some() && keeper.is_none() {
        let reason = "trusts are lent with tokens that travel sealed, and this member has no key for that: name it in secrets.key_file";
        return Err(config::Error(format!("keystone.trustee_domain_name: {reason}")));
    }
    Ok(())
}

/// What may change on disk while it runs.
fn renewals(config: &Config, tls: Option<&Arc<Tls>>, peers: Option<&PeerTls>) -> Vec<Renewal> {
    let mut renewals = Vec::new();
    if let (Some(settings), Some(tls)) = (&config.api.tls, tls.map(Arc::clone)) {
        let files = tls.files();
        renewals.push(Renewal { what: "certificate of the REST port", files, every: settings.reload, take: Box::new(move || tls.renew()) });
    }
    if let (Some(folder), Some(peers)) = (config.peer.tls_dir.clone(), peers.cloned()) {
        let files = certificates::files(&folder);
        let take = move || certificates::load(&folder).map(|new| peers.replace(&new));
        renewals.push(Renewal { what: "certificates of members", files, every: config.peer.tls_reload, take: Box::new(take) });
    }
    renewals
}

async fn conduct(conductor: Conductor, stop: CancellationToken, tell: Tell) {
    if let Err(error) = conductor.run(stop).await {
        tell.send_replace(Some(format!("the conductor: {error}")));
    }
}

fn registry(config: &Config) -> Result<Registry, Error> {
    let settings = drivers::registry::Settings {
        local: config.docker.clone(),
        heat: config.heat.clone(),
        attach: config.attach.clone(),
        marathon: config.marathon.clone(),
        trusts: config.trusts.clone(),
    };
    Ok(Registry::standard(&settings).map_err(|error| config::Error(error.to_string()))?)
}

fn conductor_settings(config: &Config) -> conductor::Settings {
    conductor::Settings {
        lease: config.conductor.lease,
        margin: config.conductor.margin,
        looks: config.conductor.looks,
        unseen: config.conductor.unseen,
        auto_finalize: config.cluster.auto_finalize,
        events: Some((config.events.keep, config.events.backlog)),
        ..conductor::Settings::default()
    }
}

fn api_settings(config: &Config) -> api::Settings {
    let usual = api::Settings::default();
    api::Settings {
        name: config.member.name.clone(),
        scheme: if config.api.tls.is_some() { "https".to_owned() } else { usual.scheme },
        max_limit: config.api.page,
        source_rate: config.api.source_rate,
        project_rate: config.api.project_rate,
        cors_origins: config.api.cors_origins.clone(),
        advertised: config.api.advertise.clone(),
        trust_forwarded: config.api.trust_forwarded,
        request_timeout: config.api.request_timeout,
        body_timeout: config.api.body_timeout,
        max_body_bytes: config.api.body_bytes,
        container_timeout: config.api.container_timeout,
        max_watches: config.api.watches,
        default_quota: config.api.default_quota,
        default_quotas: config.quotas.clone(),
        drivers: config.api.drivers.clone(),
        tenant_machines: config.tenant_machines,
        one_service: config.api.one_service,
        reach: config.api.reach.clone(),
        trusts: config.trusts.is_some(),
        catalog: drivers::registry::CATALOG,
        auth_uri: config.keystone.as_ref().map_or(usual.auth_uri, |keystone| keystone.advertised.clone()),
        ..usual
    }
}

#[cfg(test)]
mod tests {
    use raft::seam::{Executor, OsChance, OsWall, Tcp};

    use super::*;

    fn config(flags: &[(&str, &str)]) -> Config {
        let flags = [("peer.insecure", "true")].iter().chain(flags).map(|(key, value)| ((*key).into(), (*value).into(), "--set".into()));
        Config::load(&config::Sources { flags: flags.collect(), ..config::Sources::default() }).unwrap()
    }

    #[test]
    fn privileged_nodes_for_tenants_are_opt_in() {
        assert!(!api_settings(&config(&[])).tenant_machines);
        assert!(api_settings(&config(&[("drivers.docker.tenant_machines", "true")])).tenant_machines);
    }

    #[test]
    fn only_heat_asks_for_trusts_even_on_a_member_without_it() {
        let with_trust = api_settings(&config(&[])).catalog.iter().filter(|driver| driver.uses_trust());
        assert_eq!(with_trust.map(|driver| driver.name()).collect::<Vec<_>>(), ["heat"]);
    }

    #[tokio::test]
    async fn a_part_that_breaks_is_told_of() {
        let own = Executor::new(tokio::runtime::Handle::current());
        let seams = Seams { chance: Arc::new(OsChance), wall: Arc::new(OsWall), network: Arc::new(Tcp), raft: own.clone(), rest: own };
        let (tell, mut broken) = watch::channel(None);
        let part = Part::start(&seams, ("announcement", &tell), |_| async { panic!("it breaks") });
        broken.changed().await.unwrap();
        assert_eq!(broken.borrow_and_update().as_deref(), Some("its announcement broke"));
        part.stop(Duration::from_secs(5)).await;
    }
}
