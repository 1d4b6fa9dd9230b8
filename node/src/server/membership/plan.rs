//! Decides whether a member restarts, bootstraps or joins. The data directory takes precedence over the
//! configuration.
//!
//! | data directory | configuration | action |
//! |---|---|---|
//! | holds a member | any | restart |
//! | holds a member that never joined | its join token | join again |
//! | empty, or member 1 that never led | `cluster.bootstrap` | create a Raft group, unless a [`super::record`] forbids it |
//! | empty | a join token | join as the member that the token names |
//! | empty, or never joined | `discovery.peers` | ask the peers, then create or join ([`crate::server::discovery`]) |
//! | empty | none of these | fail |
//!
//! Nothing here uses the network or creates a member, so `jeroboam doctor` runs the same code on a copy of
//! the directory.

use std::sync::Arc;

use model::MemberId;
use raft::{JoinToken, platform::Platform};
use storage::{Expect, RocksDisk, Store};
use uuid::Uuid;

use super::{directory_error, record::Records, record_keeper::has_had_peers};
use crate::{
    Error,
    base::{
        certificates::{self, PeerCertificate},
        config::{self, Config},
    },
};

/// The member that creates a Raft group.
pub(super) const FIRST: MemberId = MemberId(1);

/// How a member starts.
pub(crate) enum StartMode {
    Restart,
    Bootstrap,
    Join(JoinToken),
}

/// The start of a member without discovery.
pub(crate) struct Plan {
    /// `None` if the directory is empty.
    pub(crate) store: Option<Store>,
    pub(crate) group: Uuid,
    pub(crate) member: MemberId,
    pub(crate) mode: StartMode,
    pub(super) certificate: Option<PeerCertificate>,
}

/// Reads the certificate of a member without discovery, if it has one.
///
/// # Errors
/// Fails if its files are missing or do not belong together.
pub(crate) fn certificate(config: &Config) -> Result<Option<PeerCertificate>, Error> {
    config.peer.tls_dir.as_deref().map(PeerCertificate::load).transpose()
}

/// Opens the data directory, and decides how a member without discovery starts.
///
/// # Errors
/// Fails if the directory, the certificate and the configuration do not allow a start.
pub(crate) fn plan(
    config: &Config,
    certificate: Option<PeerCertificate>,
    disk: Arc<RocksDisk>,
    platform: &Platform,
) -> Result<Plan, Error> {
    let store = open(disk, certificate.as_ref().and_then(|certificate| certificate.cluster_id))?;
    let identity = store.as_ref().map(|store| (store.identity().cluster, MemberId(store.identity().member)));
    let certificate_group = certificate.as_ref().and_then(PeerCertificate::group);
    let joined = match &store {
        Some(store) => has_joined(config, store)?,
        None => false,
    };
    let token = match &config.cluster.token {
        Some(secret) if !joined => Some(token(secret.expose(), &config.cluster.join)?),
        _ => None,
    };
    let (group, member, mode) = match (identity, token) {
        (Some((group, member)), _) if joined => (group, member, StartMode::Restart),
        (_, Some(token)) if identity.is_none_or(|identity| identity == (token.cluster, token.member)) => {
            (token.cluster, token.member, StartMode::Join(token))
        }
        (None | Some((_, FIRST)), None) if config.cluster.bootstrap => {
            Records::of(config).require_none(certificate_group)?;
            let group = identity.map(|(group, _)| group).or(certificate_group);
            (group.unwrap_or_else(|| platform.rng.uuid()), FIRST, StartMode::Bootstrap)
        }
        (Some((_, member)), _) => {
            return Err(Error::Directory(format!(
                "{} belongs to member {member}, which never joined; start with that member's join token, or \
                 delete the directory",
                config.member.data_dir.display()
            )));
        }
        (None, _) => return Err(no_start_mode(config, certificate_group)),
    };
    if let Some(certificate) = &certificate {
        match &mode {
            StartMode::Restart => certificate.require_own(group, member)?,
            StartMode::Bootstrap => {
                certificate.require_holder(group, member, "--bootstrap (cluster.bootstrap) is only for")?
            }
            StartMode::Join(_) => certificate.require_holder(group, member, "the join token is for")?,
        }
    }
    Ok(Plan { store, group, member, mode, certificate })
}

/// Opens the data directory of a member with discovery. Returns its store, if it has one, and whether that
/// has taken part in Raft.
///
/// # Errors
/// Fails if the directory cannot be used. That must be known before this member can tell a peer that it has
/// no data.
pub(crate) fn open_for_discovery(
    config: &Config,
    settings: &config::Discovery,
    disk: Arc<RocksDisk>,
) -> Result<(Option<Store>, bool), Error> {
    let store = open(disk, None)?;
    let joined = match &store {
        Some(store) => has_joined(config, store)?,
        None => false,
    };
    // With nobody else to ask, discovery is a bootstrap.
    if !joined && settings.peers.len() == 1 {
        Records::of(config).require_none(certificates::cluster_id(&settings.ca_dir).ok().flatten())?;
    }
    Ok((store, joined))
}

/// Refuses a copy of the data directory from before the first invitation. Its member is the only voter that
/// it knows of, so it would lead a second group. `view` must include the whole log.
///
/// # Errors
/// Fails if this member has a membership record, and its state has never had a second member.
pub(crate) fn require_recorded_peers(
    config: &Config,
    group: Uuid,
    member: MemberId,
    view: &dyn model::View,
) -> Result<(), Error> {
    if member != FIRST || has_had_peers(view) || Records::of(config).files(group, member).is_empty() {
        return Ok(());
    }
    Err(outdated(config, group, member))
}

/// Refuses any later copy whose member is the only voter, if the membership has changed since. With other
/// voters, those repair the copy.
///
/// An only voter flushes a change before it is committed, so a power loss cannot cause this.
///
/// # Errors
/// Fails if the store is such a copy.
pub(crate) fn require_recorded_membership(config: &Config, store: &Store) -> Result<(), Error> {
    let group = store.identity().cluster;
    let member = MemberId(store.identity().member);
    let leads_alone_before = |index| raft::leads_alone_before(store, index).map_err(Error::storage);
    let records = Records::of(config);
    let successors = records.successors(group);
    if !successors.is_empty() && leads_alone_before(u64::MAX)? {
        return Err(Error::Directory(format!(
            "{} belongs to Raft group {group}, which was replaced by a restore or a recovery. Empty it, and \
             join the new group. To return to this one, stop all members of the new group for good, and \
             delete {}",
            config.member.data_dir.display(),
            successors.join(" and ")
        )));
    }
    if leads_alone_before(records.membership_index(group, member))? {
        Err(outdated(config, group, member))
    } else {
        Ok(())
    }
}

fn outdated(config: &Config, group: Uuid, member: MemberId) -> Error {
    Error::Directory(format!(
        "{} has gone back to a state from before the other members of Raft group {group} last changed (see \
         {}). Empty it, run `jeroboam member remove {member}` and `jeroboam member add` on a running \
         member, and start with that token. If no other member is left, run `jeroboam recover`",
        config.member.data_dir.display(),
        Records::of(config).files(group, member).join(" and ")
    ))
}

fn open(disk: Arc<RocksDisk>, group: Option<Uuid>) -> Result<Option<Store>, Error> {
    match Store::open(disk, Expect { cluster: group, member: None }) {
        Err(storage::Error::Empty { .. }) => Ok(None),
        opened => opened.map(Some).map_err(directory_error),
    }
}

/// Returns whether the store has taken part in Raft. Fails if it cannot be used.
fn has_joined(config: &Config, store: &Store) -> Result<bool, Error> {
    require_supported_version(config, store)?;
    if store.log.last_index() > 0 || store.state.applied().is_some() || store.log.vote().is_some() {
        return Ok(true);
    }
    match store.directory.repair().map_err(directory_error)?.filter(|repair| repair.certain) {
        Some(repair) => Err(Error::Directory(format!(
            "{} holds no usable log: {}",
            config.member.data_dir.display(),
            repair.reason
        ))),
        None => Ok(false),
    }
}

/// Refuses a rollback past a finalized upgrade at once; apply would only notice it at the next entry, after
/// serving reads.
fn require_supported_version(config: &Config, store: &Store) -> Result<(), Error> {
    let view = store.state.view().map_err(directory_error)?;
    let version = model::meta::cluster_version(&*view).map_err(Error::storage)?;
    if version <= model::VERSION {
        return Ok(());
    }
    let directory = config.member.data_dir.display();
    let supported = model::VERSION;
    Err(Error::Directory(format!(
        "{directory} is at cluster version {version}, and this program supports {supported}; install a \
         newer one"
    )))
}

fn no_start_mode(config: &Config, certificate_group: Option<Uuid>) -> Error {
    // A member that has lost its data must not be advised to bootstrap.
    if config.cluster.join.is_empty()
        && let Err(recorded) = Records::of(config).require_none(certificate_group)
    {
        return recorded;
    }
    let dir = config.member.data_dir.display();
    Error::Directory(if config.cluster.join.is_empty() {
        format!(
            "{dir} holds no member yet: create a new Raft group with --bootstrap, or join one with the \
             token from `jeroboam member add`"
        )
    } else {
        "joining needs a token (--token, cluster.token or cluster.token_file); `jeroboam member add` prints \
         one"
        .to_owned()
    })
}

/// Parses a join token and adds the `join` addresses, each of which may belong to any member in the token.
fn token(text: &str, join: &[String]) -> Result<JoinToken, Error> {
    if text.is_empty() {
        return Err(Error::Membership(
            "cluster.token_file is empty; `jeroboam member add` prints a join token".to_owned(),
        ));
    }
    let mut token: JoinToken = text.parse().map_err(Error::failed)?;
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
