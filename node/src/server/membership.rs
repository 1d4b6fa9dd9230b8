//! Starts Raft on the data directory: as a restart, a bootstrap or a join.
//!
//! `plan` decides which. `record` is the evidence that keeps an emptied member from bootstrapping, and
//! `record_keeper` writes it in time.
//!
//! The directory is locked first, so a second process on it reads and changes nothing.

mod join;
pub(crate) mod plan;
mod record;
mod record_keeper;

use std::{sync::Arc, time::Duration};

use model::MemberId;
use raft::{Boot, Consistency, Member, PeerTls, membership::Addresses, platform::Platform};
use storage::{RocksDisk, Store};
use tokio::time::Instant;

use self::plan::{FIRST, Plan, StartMode};
pub(crate) use self::{
    join::Join,
    record::Records,
    record_keeper::{RecordKeeper, has_had_peers},
};
use crate::{
    Error,
    base::{
        certificates::PeerCertificate,
        config::{self, Config},
        error::address_error,
        reload,
    },
    server::discovery::{Discovery, Found, LocalPeer},
};

/// The timeout for joining.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);

/// The timeout for a bootstrapping member to become leader.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(30);

/// The timeout for the only voter to apply its log.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(30);

/// The warning for a member that has `cluster.bootstrap` and no place for its record.
pub(crate) const UNPROTECTED: &str = "cluster.bootstrap is set and no place for the membership record is \
                                      writable, so a disk loss can create a second, empty Raft group";

/// A member whose Raft node is running.
#[derive(Debug)]
pub(crate) struct Started {
    /// The Raft node.
    pub(crate) member: Member,
    /// Its join, unless that is finished.
    pub(crate) join: Option<Join>,
    /// Its certificate, if that was read from a member's certificate files.
    pub(crate) certificate: Option<PeerCertificate>,
    /// Its discovery port.
    pub(crate) discovery: Option<Discovery>,
    /// The keeper of its membership record.
    pub(crate) record_keeper: RecordKeeper,
}

/// Opens or creates the data directory and starts Raft on it.
pub(crate) async fn start(config: &Config, platform: &Platform) -> Result<Started, Error> {
    let disk = RocksDisk::open(&config.member.data_dir).map_err(directory_error)?;
    // Check the port before creating anything, so that a busy port leaves no half-initialized member.
    check_bindable(platform, &config.peer.listen, "peer.listen").await?;
    if let Some(settings) = &config.discovery {
        return Box::pin(start_with_discovery(config, settings, disk, platform)).await;
    }
    let certificate = reload::load_at_start(|| plan::certificate(config)).await?;
    let Plan { store, group, member, mode, certificate } =
        plan::plan(config, certificate, disk.clone(), platform)?;
    if is_unprotected(config) {
        tracing::warn!(
            "{UNPROTECTED}; set cluster.record_dir, or remove cluster.bootstrap after the first start"
        );
    }
    let store = match store {
        Some(store) => store,
        None => Store::create(disk, group, member.0).await.map_err(directory_error)?,
    };
    let tls = certificate.as_ref().map(|certificate| certificate.tls.clone());
    Ok(Started { certificate, ..start_raft(config, boot(config, platform, store, tls), mode).await? })
}

/// Returns whether nothing but a peer's call would stop a second bootstrap after a disk loss.
pub(crate) fn is_unprotected(config: &Config) -> bool {
    config.cluster.bootstrap && !config.cluster.is_development && !Records::of(config).are_writable()
}

async fn start_with_discovery(
    config: &Config,
    settings: &config::Discovery,
    disk: Arc<RocksDisk>,
    platform: &Platform,
) -> Result<Started, Error> {
    let (store, joined) = plan::open_for_discovery(config, settings, disk.clone())?;
    let group = match &store {
        Some(store) if joined => Some(store.identity().cluster),
        _ => None,
    };
    let listener = platform
        .network
        .listen(&settings.listen)
        .await
        .map_err(address_error(&settings.listen, "discovery.listen"))?;
    let mut discovery = Discovery::new(settings, listener, &config.peer.advertise, group, platform)?;
    let start = |local: Arc<LocalPeer>| async move {
        let (store, mode) = match store {
            Some(store) if group.is_some() => (store, StartMode::Restart),
            unused => discover(&local, disk, unused).await?,
        };
        let tls = local.member_tls(store.identity().cluster, MemberId(store.identity().member))?;
        let started = start_raft(config, boot(config, platform, store, Some(tls)), mode).await?;
        local.attach(started.member.handle()).await?;
        Ok::<_, Error>(started)
    };
    let started = discovery.serve_during(|local| Box::pin(start(local))).await?;
    Ok(Started { discovery: Some(discovery), ..started })
}

/// Gives a directory without data its identity. An `unused` store has neither a log nor a vote, so it can
/// take any.
async fn discover(
    local: &LocalPeer,
    disk: Arc<RocksDisk>,
    unused: Option<Store>,
) -> Result<(Store, StartMode), Error> {
    let identity = unused.as_ref().map(|store| store.identity().clone());
    let (cluster, member, mode) = match local.find_group(identity.as_ref()).await {
        Found::NoGroup(cluster) => (cluster, 1, StartMode::Bootstrap),
        Found::Group(token) => (token.cluster, token.member.0, StartMode::Join(token)),
    };
    let store = match unused {
        Some(mut store) => {
            store.directory.adopt(cluster, member).map_err(directory_error)?;
            store
        }
        None => Store::create(disk, cluster, member).await.map_err(directory_error)?,
    };
    Ok((store, mode))
}

async fn start_raft(config: &Config, mut boot: Boot, mode: StartMode) -> Result<Started, Error> {
    plan::require_recorded_membership(config, &boot.store)?;
    let join = Join::begin(config, &boot.store, &mode)?;
    let group = boot.store.identity().cluster;
    let number = MemberId(boot.store.identity().member);
    let records = if config.cluster.is_development { None } else { Some(Records::of(config)) };
    let keeper = RecordKeeper::new(records, group, number);
    boot.platform.network = keeper.guard(boot.platform.network.clone());
    if let StartMode::Join(token) = &mode {
        let contacts = token.contacts.iter().map(|(member, address)| (member.0, address.clone()));
        keeper.write(Some(contacts.collect()), 0).await;
    } else if has_had_peers(&*boot.store.state.view().map_err(directory_error)?) {
        keeper.write(None, 0).await;
    }
    let started = Instant::now();
    let member = match mode {
        StartMode::Restart => raft::restart(boot).await,
        StartMode::Bootstrap => {
            raft::bootstrap(boot, started + config.raft.bootstrap_wait + BOOTSTRAP_TIMEOUT).await
        }
        StartMode::Join(token) => raft::join(boot, &token, started + JOIN_TIMEOUT).await,
    };
    let member = member.map_err(|error| match error {
        raft::Error::Storage(reason) => Error::Directory(reason),
        other => Error::failed(other),
    })?;
    if let Err(error) = require_recorded_peers(config, &member).await {
        member.stop().await;
        return Err(error);
    }
    Ok(Started { member, join, certificate: None, discovery: None, record_keeper: keeper })
}

/// Runs [`plan::require_recorded_peers`] on a first member that is alone although it has a record.
async fn require_recorded_peers(config: &Config, member: &Member) -> Result<(), Error> {
    let handle = member.handle();
    let alone = handle.member() == FIRST && record_keeper::peers(&handle).is_empty();
    if !alone || Records::of(config).files(handle.cluster(), FIRST).is_empty() {
        return Ok(());
    }
    let reading = handle.read(Consistency::Linearizable, Instant::now() + REPLAY_TIMEOUT).await;
    let reading = reading.map_err(|error| match error {
        // Raft has found the damage itself.
        raft::Error::Fatal(reason) => Error::Fatal(reason),
        other => {
            Error::Membership(format!("failed to compare the state with the membership record: {other}"))
        }
    })?;
    plan::require_recorded_peers(config, handle.cluster(), FIRST, &*reading.view)
}

fn boot(config: &Config, platform: &Platform, store: Store, tls: Option<PeerTls>) -> Boot {
    Boot {
        store,
        platform: platform.clone(),
        settings: config.raft.clone(),
        tls,
        listen: config.peer.listen.clone(),
        addresses: Addresses {
            peer: config.peer.advertise.clone(),
            api: config.api.advertise.clone(),
            name: config.member.name.clone(),
        },
    }
}

/// Checks that an address can be bound.
async fn check_bindable(platform: &Platform, address: &str, key: &'static str) -> Result<(), Error> {
    platform.network.listen(address).await.map(drop).map_err(address_error(address, key))
}

/// Converts a storage error into one with the right exit status.
pub(crate) fn directory_error(error: storage::Error) -> Error {
    match error {
        // Space can be freed, so a supervisor should try again; the status of a bad directory tells it not
        // to.
        storage::Error::NoSpace { .. } => Error::Fatal(error.to_string()),
        _ => Error::storage(error),
    }
}
