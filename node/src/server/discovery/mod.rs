//! Forms and joins the Raft group from a fixed list of DNS names (`discovery.peers`), without
//! `cluster.bootstrap` or join tokens.
//!
//! Every member answers on a port of its own whether its data directory belongs to a group. One with an empty
//! directory asks all peers, and then creates the group, joins it or waits (`decision`). To join, it gets an
//! ordinary join token from a member, which first removes the former member at the same address
//! (`invitation`). Whoever has a certificate from the peer CA is a peer (`credentials`).
//!
//! # Invariants
//! * Silence never counts as "no data": a group is created only if every peer answers that it has none.
//! * Only the first peer creates a group, under a random ID. It serves no request until a second voter has
//!   joined, so that the loss of its own disk cannot erase every trace of an acknowledged write.
//! * An empty directory always gets a new member ID.
//! * A member with data serves no request while most peers are in another group (`other_group`).

pub(crate) mod credentials;
mod decision;
mod invitation;
mod other_group;
mod search;
mod server;
mod wire;

use std::{
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use futures::future::BoxFuture;
use model::MemberId;
use raft::{
    Consistency, Handle, PeerTls,
    platform::{Listener, Platform},
};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use self::credentials::Credentials;
pub(crate) use self::search::Found;
use crate::{
    Error,
    base::{
        config,
        reload::{PEER_CERTIFICATES, ReloadJob},
    },
};

/// The poll interval of the first member's wait for a second voter.
const VOTER_POLL: Duration = Duration::from_millis(50);

/// This process's side of discovery.
pub(crate) struct LocalPeer {
    platform: Platform,
    credentials: Credentials,
    /// `discovery.peers`
    peers: Vec<String>,
    /// `peer.advertise`
    address: String,
    /// A random ID, by which this process recognizes its own entry in `peers`.
    process: Uuid,
    /// The Raft group that the data directory belongs to, or is about to.
    group: OnceLock<Uuid>,
    /// Set once Raft runs.
    handle: OnceLock<Handle>,
    alarm: watch::Sender<Option<String>>,
}

/// The discovery port. It answers only while [`Discovery::serve_during`] or [`run`] is polled.
#[derive(derive_more::Debug)]
#[debug("Discovery({:?}, ..)", local.peers)]
pub(crate) struct Discovery {
    local: Arc<LocalPeer>,
    serving: BoxFuture<'static, !>,
}

impl Discovery {
    /// Takes over the port. `address` is `peer.advertise`, and `group` the Raft group whose data the
    /// directory holds, if any.
    ///
    /// # Errors
    /// Fails if the CA cannot be used.
    pub(crate) fn new(
        settings: &config::Discovery,
        listener: Box<dyn Listener>,
        address: &str,
        group: Option<Uuid>,
        platform: &Platform,
    ) -> Result<Self, Error> {
        let credentials = Credentials::load(&settings.ca_dir)?;
        let local = Arc::new(LocalPeer {
            platform: platform.clone(),
            credentials,
            peers: settings.peers.clone(),
            address: address.to_owned(),
            process: platform.rng.uuid(),
            group: group.map_or_else(OnceLock::new, OnceLock::from),
            handle: OnceLock::new(),
            alarm: watch::Sender::default(),
        });
        Ok(Self { serving: Box::pin(server::serve(Arc::clone(&local), listener)), local })
    }

    pub(crate) fn local(&self) -> Weak<LocalPeer> {
        Arc::downgrade(&self.local)
    }

    /// Answers peers while `work` runs.
    pub(crate) async fn serve_during<F: Future>(
        &mut self,
        work: impl FnOnce(Arc<LocalPeer>) -> F,
    ) -> F::Output {
        tokio::select! {
            done = work(Arc::clone(&self.local)) => done,
            never = &mut self.serving => match never {},
        }
    }

    /// Returns the job that signs new certificates when the CA's files change.
    pub(crate) fn reload_job(&self, interval: Duration) -> ReloadJob {
        let local = Arc::clone(&self.local);
        ReloadJob::new(PEER_CERTIFICATES, local.credentials.files(), interval, move || {
            local.credentials.renew()
        })
    }
}

/// Answers peers until `stop`, if discovery is configured. Tells `fatal` if this member must stop serving;
/// its next start then waits.
pub(crate) async fn run(
    discovery: Option<Discovery>,
    stop: CancellationToken,
    fatal: watch::Sender<Option<String>>,
) {
    let Some(mut discovery) = discovery else { return };
    let outnumbered = discovery.serve_during(|local| async move { local.outnumbered().await });
    if let Some(reason) = stop.run_until_cancelled(outnumbered).await {
        fatal.send_replace(Some(reason));
    }
}

impl LocalPeer {
    /// Signs this member's certificate for Raft's connections.
    ///
    /// # Errors
    /// Fails if the CA cannot be used.
    pub(crate) fn member_tls(&self, group: Uuid, member: MemberId) -> Result<PeerTls, Error> {
        self.credentials.for_member(group, member)
    }

    /// Starts to invite empty peers. Returns once this member may serve requests: the one that created the
    /// group needs a second voter.
    ///
    /// # Errors
    /// Fails if Raft stops meanwhile.
    pub(crate) async fn attach(&self, handle: Handle) -> Result<(), Error> {
        let handle = self.handle.get_or_init(|| handle);
        let joined = async {
            self.wait_while_outnumbered().await;
            if self.peers.len() == 1 || handle.member() != MemberId(1) || may_serve(handle).await {
                return;
            }
            tracing::info!("waiting for a second voter before serving requests");
            while !may_serve(handle).await {
                sleep(VOTER_POLL).await;
            }
        };
        tokio::select! {
            () = joined => Ok(()),
            reason = handle.fatal() => Err(Error::Fatal(reason)),
        }
    }
}

/// A member that has registered a start has served before, and may be the only voter after
/// `jeroboam recover`.
async fn may_serve(handle: &Handle) -> bool {
    let status = handle.status();
    if status.voters.len() > 1 && !status.changing {
        return true;
    }
    let Ok(reading) = handle.read(Consistency::Stale, Instant::now()).await else { return false };
    let own = model::member::query::by_number(&*reading.view, handle.member());
    matches!(own, Ok(Some(record)) if record.incarnation > 0)
}
