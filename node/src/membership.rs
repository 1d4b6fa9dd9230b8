//! Decides whether a member restarts, bootstraps or joins. The data directory takes precedence over the configuration.
//!
//! | data directory | configuration | action |
//! |---|---|---|
//! | holds a member | any | restart |
//! | holds a member that never joined | its join token | join again |
//! | empty | `cluster.bootstrap` | create a Raft group as member 1, unless members of an existing one call |
//! | empty | a join token | join as the member that the token names |
//! | empty, or never joined | `discovery.peers` | ask the peers, then create or join ([`crate::discovery`]) |
//! | empty | none of these | fail |
//!
//! The directory is locked first, so a second process on it reads and changes nothing.

use std::{sync::Arc, time::Duration};

use model::MemberId;
use raft::{Boot, JoinToken, Member, PeerTls, membership::Addresses, platform::Platform};
use storage::{DataDirectory, Expect, RocksDisk, Store};
use tokio::time::Instant;
use uuid::Uuid;

use crate::{
    Error, certificates,
    config::{self, Config},
    discovery::{Discovery, Found, LocalPeer},
};

/// The timeout for joining.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);

/// The timeout for a bootstrapping member to become leader.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(30);

/// A member whose Raft node is running.
#[derive(Debug)]
pub(crate) struct Started {
    /// The Raft node.
    pub(crate) member: Member,
    /// Whether it joined during this start. Always true with discovery, so that an interrupted promotion is repeated.
    pub(crate) joined: bool,
    /// Its peer TLS configuration, if that was read from a member's certificate files.
    pub(crate) tls: Option<PeerTls>,
    /// Its discovery port.
    pub(crate) discovery: Option<Discovery>,
}

enum StartMode {
    Restart,
    Bootstrap,
    Join(JoinToken),
}

/// Opens or creates the data directory and starts Raft on it.
pub(crate) async fn start(config: &Config, platform: &Platform) -> Result<Started, Error> {
    let dir = RocksDisk::open(&config.member.data_dir).map_err(directory_error)?;
    if let Some(settings) = &config.discovery {
        return Box::pin(start_with_discovery(config, settings, dir, platform)).await;
    }
    let (tls, expected) = match &config.peer.tls_dir {
        Some(dir) => (Some(certificates::load(dir)?), certificates::cluster_id(dir)?),
        None => (None, None),
    };
    // Check the port before creating anything, so that a busy port leaves no half-initialized member.
    check_bindable(platform, &config.peer.listen, "peer.listen").await?;
    let (store, mode) = open(config, dir, expected, tls.as_ref(), platform).await?;
    let joined = matches!(mode, StartMode::Join(_));
    let member = start_raft(config, boot(config, platform, store, tls.clone()), mode).await?;
    Ok(Started { member, joined, tls, discovery: None })
}

async fn start_with_discovery(
    config: &Config,
    settings: &config::Discovery,
    disk: Arc<RocksDisk>,
    platform: &Platform,
) -> Result<Started, Error> {
    check_bindable(platform, &config.peer.listen, "peer.listen").await?;
    // A damaged directory must fail here, before this member can tell a peer that it has no data.
    let store = match Store::open(disk.clone(), Expect::default()) {
        Err(storage::Error::Empty { .. }) => None,
        opened => Some(opened.map_err(directory_error)?),
    };
    let group = match &store {
        Some(store) if has_joined(config, store)? => Some(store.identity().cluster),
        _ => None,
    };
    let listener = platform.network.listen(&settings.listen).await.map_err(address_error(&settings.listen, "discovery.listen"))?;
    let mut discovery = Discovery::new(settings, listener, &config.peer.advertise, group, platform)?;
    let start = |local: Arc<LocalPeer>| async move {
        let (store, mode) = match store {
            Some(store) if group.is_some() => (store, StartMode::Restart),
            unused => discover(&local, disk, unused).await?,
        };
        let tls = local.member_tls(store.identity().cluster, MemberId(store.identity().member))?;
        let member = start_raft(config, boot(config, platform, store, Some(tls)), mode).await?;
        local.attach(member.handle()).await.map(|()| member)
    };
    let member = discovery.serve_during(|local| Box::pin(start(local))).await?;
    Ok(Started { member, joined: true, tls: None, discovery: Some(discovery) })
}

/// Gives a directory without data its identity. An `unused` store has neither a log nor a vote, so it can take any.
async fn discover(local: &LocalPeer, disk: Arc<RocksDisk>, unused: Option<Store>) -> Result<(Store, StartMode), Error> {
    let identity = unused.as_ref().map(|store| store.identity().clone());
    let (cluster, member, mode) = match local.find_group(identity.as_ref()).await {
        Found::NoGroup(cluster) => (cluster, 1, StartMode::Bootstrap),
        Found::Group(token) => (token.cluster, token.member.0, StartMode::Join(token)),
    };
    let store = match unused {
        Some(mut store) => store.directory.adopt(cluster, member).map(|()| store),
        None => Store::create(disk, cluster, member).await,
    };
    Ok((store.map_err(directory_error)?, mode))
}

async fn start_raft(config: &Config, boot: Boot, mode: StartMode) -> Result<Member, Error> {
    let started = Instant::now();
    let member = match mode {
        StartMode::Restart => raft::restart(boot).await,
        StartMode::Bootstrap => raft::bootstrap(boot, started + config.raft.bootstrap_wait + BOOTSTRAP_TIMEOUT).await,
        StartMode::Join(token) => raft::join(boot, &token, started + JOIN_TIMEOUT).await,
    };
    member.map_err(|error| match error {
        raft::Error::Storage(reason) => Error::Directory(reason),
        other => Error::Membership(other.to_string()),
    })
}

/// Returns whether the store has taken part in Raft. Fails if it cannot be used.
fn has_joined(config: &Config, store: &Store) -> Result<bool, Error> {
    require_supported_version(config, store)?;
    if store.log.last_index() > 0 || store.state.applied().is_some() || store.log.vote().is_some() {
        return Ok(true);
    }
    match store.directory.repair().map_err(directory_error)?.filter(|repair| repair.certain) {
        Some(repair) => Err(Error::Directory(format!("{} holds no usable log: {}", config.member.data_dir.display(), repair.reason))),
        None => Ok(false),
    }
}

async fn open(
    config: &Config,
    disk: Arc<RocksDisk>,
    expected: Option<Uuid>,
    tls: Option<&PeerTls>,
    platform: &Platform,
) -> Result<(Store, StartMode), Error> {
    let token = config.cluster.token.as_ref().map(|secret| token(secret.expose(), &config.cluster.join)).transpose();
    if DataDirectory::exists(&*disk).map_err(directory_error)? {
        let store = Store::open(disk, Expect { cluster: expected, member: None }).map_err(directory_error)?;
        let identity = store.identity();
        if has_joined(config, &store)? {
            if config.cluster.bootstrap && has_had_peers(&store) {
                tracing::warn!("remove cluster.bootstrap: after a disk loss it can create a second, empty Raft group");
            }
            return Ok((store, StartMode::Restart));
        }
        // The directory was initialized, but the join or bootstrap never completed.
        let mode = match token? {
            Some(token) if (token.cluster, token.member.0) == (identity.cluster, identity.member) => {
                require_own_certificate(tls, &token)?;
                StartMode::Join(token)
            }
            None if config.cluster.bootstrap && identity.member == 1 => StartMode::Bootstrap,
            _ => {
                let dir = config.member.data_dir.display();
                let member = identity.member;
                let message = format!(
                    "{dir} belongs to member {member}, which never joined; start with that member's join token, or delete the directory"
                );
                return Err(Error::Directory(message));
            }
        };
        return Ok((store, mode));
    }
    let (cluster, member, mode) = match (config.cluster.bootstrap, token?) {
        (true, _) => (expected.unwrap_or_else(|| platform.rng.uuid()), MemberId(1), StartMode::Bootstrap),
        (false, Some(token)) => (token.cluster, token.member, StartMode::Join(token)),
        (false, None) => return Err(no_start_mode(config)),
    };
    if let Some(expected) = expected.filter(|expected| *expected != cluster) {
        let message = format!(
            "the join token is for Raft group {cluster}, but the certificates in peer.tls_dir are for {expected}; \
             issue new ones with `jeroboam pki member {member} --cluster {cluster}`"
        );
        return Err(Error::Certificates(message));
    }
    if let StartMode::Join(token) = &mode {
        require_own_certificate(tls, token)?;
    }
    let store = Store::create(disk, cluster, member.0).await.map_err(directory_error)?;
    Ok((store, mode))
}

/// Peers reject a certificate of another member, so the join would retry until it times out.
fn require_own_certificate(tls: Option<&PeerTls>, token: &JoinToken) -> Result<(), Error> {
    if tls.is_none_or(|tls| tls.is_issued_to(token.cluster, token.member)) {
        return Ok(());
    }
    let member = token.member;
    Err(Error::Certificates(format!(
        "the join token is for member {member}, but the certificate in peer.tls_dir is not; issue one with `jeroboam pki member {member}`"
    )))
}

fn has_had_peers(store: &Store) -> bool {
    store.state.view().is_ok_and(|view| model::meta::Meta::read(&*view).is_ok_and(|meta| meta.members > 1))
}

/// Refuses a rollback past a finalized upgrade at once; apply would only notice it at the next entry, after serving reads.
fn require_supported_version(config: &Config, store: &Store) -> Result<(), Error> {
    let view = store.state.view().map_err(directory_error)?;
    let version = model::meta::cluster_version(&*view).map_err(|fault| Error::Directory(fault.to_string()))?;
    if version <= model::VERSION {
        return Ok(());
    }
    let (directory, supported) = (config.member.data_dir.display(), model::VERSION);
    Err(Error::Directory(format!(
        "{directory} is at cluster version {version}, and this program supports {supported}; install a newer one"
    )))
}

fn no_start_mode(config: &Config) -> Error {
    let dir = config.member.data_dir.display();
    Error::Directory(if config.cluster.join.is_empty() {
        format!(
            "{dir} holds no member yet: create a new Raft group with --bootstrap, or join one with the token from `jeroboam member add`"
        )
    } else {
        "joining needs a token (--token, cluster.token or cluster.token_file); `jeroboam member add` prints one".to_owned()
    })
}

/// Parses a join token and adds the `join` addresses, each of which may belong to any member in the token.
fn token(text: &str, join: &[String]) -> Result<JoinToken, Error> {
    if text.is_empty() {
        return Err(Error::Membership("cluster.token_file is empty; `jeroboam member add` prints a join token".to_owned()));
    }
    let mut token: JoinToken = text.parse().map_err(|error: raft::Error| Error::Membership(error.to_string()))?;
    let known: Vec<MemberId> = token.contacts.iter().map(|(member, _)| *member).collect();
    for address in join {
        for member in &known {
            let contact = (*member, address.clone());
            if !token.contacts.contains(&contact) {
                token.contacts.push(contact);
            }
        }
    }
    Ok(token)
}

fn boot(config: &Config, platform: &Platform, store: Store, tls: Option<PeerTls>) -> Boot {
    Boot {
        store,
        platform: platform.clone(),
        settings: config.raft.clone(),
        tls,
        listen: config.peer.listen.clone(),
        addresses: Addresses { peer: config.peer.advertise.clone(), api: config.api.advertise.clone(), name: config.member.name.clone() },
    }
}

/// Checks that an address can be bound.
async fn check_bindable(platform: &Platform, address: &str, key: &'static str) -> Result<(), Error> {
    platform.network.listen(address).await.map(drop).map_err(address_error(address, key))
}

/// Converts a bind failure into an error that names the configuration key.
pub(crate) fn address_error(address: &str, key: &'static str) -> impl FnOnce(std::io::Error) -> Error {
    let address = address.to_owned();
    move |error| {
        let reason = match error.kind() {
            std::io::ErrorKind::AddrInUse => "address already in use by another process".to_owned(),
            std::io::ErrorKind::AddrNotAvailable => "this host does not have that address".to_owned(),
            _ => error.to_string(),
        };
        Error::Address { address, key, reason }
    }
}

fn directory_error(error: storage::Error) -> Error {
    match error {
        // Space can be freed, so a supervisor should try again; the status of a bad directory tells it not to.
        storage::Error::NoSpace { .. } => Error::Fatal(error.to_string()),
        _ => Error::Directory(error.to_string()),
    }
}
