//! Keeps the membership record of a running member.
//!
//! # Invariant
//! The record is written before another member can hold data. Entries and snapshots travel only over
//! connections that their sender has opened, so Raft's first connection waits for the record. A member that
//! has never had a peer opens none.

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use model::{Change, MemberId, View, meta::Meta};
use raft::{
    Changed, Consistency, Handle,
    platform::{BoxedIo, Listener, Network},
};
use tokio::{
    sync::Mutex,
    task::spawn_blocking,
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::record::Records;

/// The record is written after each change of the membership, and this often, so that it returns to a
/// `peer.tls_dir` that was replaced.
const INTERVAL: Duration = Duration::from_secs(2);
/// A place may be on a file system that hangs, which must not stop Raft.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Writes the record of one member.
#[derive(Debug)]
pub(crate) struct RecordKeeper {
    /// `None` on a development server.
    writer: Option<Arc<Writer>>,
}

#[derive(Debug)]
struct Writer {
    records: Records,
    group: Uuid,
    member: MemberId,
    /// Whether the last write succeeded; `None` before the first. Locked for the whole write, even one that
    /// its caller has given up.
    written: Arc<Mutex<Option<bool>>>,
    /// Set once the first write has ended or timed out.
    attempted: CancellationToken,
}

impl RecordKeeper {
    pub(super) fn new(records: Option<Records>, group: Uuid, member: MemberId) -> Self {
        let writer = |records| Writer {
            records,
            group,
            member,
            written: Arc::default(),
            attempted: CancellationToken::new(),
        };
        Self { writer: records.map(writer).map(Arc::new) }
    }

    /// Writes the record. Without `peers`, it keeps those that are recorded. The recorded index never falls.
    pub(super) async fn write(&self, peers: Option<BTreeMap<u64, String>>, membership_index: u64) {
        if let Some(writer) = &self.writer {
            writer.write(peers, membership_index).await;
        }
    }

    /// Returns a network that connects only once the record is written.
    pub(super) fn guard(&self, network: Arc<dyn Network>) -> Arc<dyn Network> {
        match self.writer.clone() {
            Some(writer) => Arc::new(GuardedNetwork { network, writer }),
            None => network,
        }
    }

    /// Writes the record as soon as the group has invited a second member, and keeps it current until `stop`.
    pub(crate) async fn run(self, handle: Handle, stop: CancellationToken) {
        let keep = async {
            first_invitation(&handle).await;
            let mut index = 0;
            loop {
                self.write(Some(peers(&handle)), index).await;
                index = handle.next_membership(index, Instant::now() + INTERVAL).await;
            }
        };
        stop.run_until_cancelled(keep).await;
    }
}

impl Writer {
    async fn write(self: &Arc<Self>, peers: Option<BTreeMap<u64, String>>, membership_index: u64) {
        let writer = self.clone();
        let write = async {
            let mut written = self.written.clone().lock_owned().await;
            spawn_blocking(move || {
                let Self { records, group, member, .. } = &*writer;
                let peers = peers.unwrap_or_else(|| records.peers(*group, *member));
                let result = records.write(*group, *member, &peers, membership_index);
                let was_failing = *written == Some(false);
                if !was_failing && let Err(reason) = &result {
                    tracing::warn!("{reason}");
                }
                *written = Some(result.is_ok());
                writer.attempted.cancel();
            })
            .await
        };
        let has_ended = matches!(timeout(WRITE_TIMEOUT, write).await, Ok(Ok(())));
        if !has_ended && !self.attempted.is_cancelled() {
            tracing::warn!("timed out writing the membership record; continuing without it");
            self.attempted.cancel();
        }
    }
}

#[derive(Debug)]
struct GuardedNetwork {
    network: Arc<dyn Network>,
    writer: Arc<Writer>,
}

#[async_trait::async_trait]
impl Network for GuardedNetwork {
    async fn connect(&self, address: &str) -> io::Result<BoxedIo> {
        if !self.writer.attempted.is_cancelled() && address != self.writer.records.address {
            self.writer.write(None, 0).await;
        }
        self.network.connect(address).await
    }

    async fn listen(&self, address: &str) -> io::Result<Box<dyn Listener>> {
        self.network.listen(address).await
    }
}

/// Returns whether the group has ever assigned a second member number. That includes every group that was
/// restored from a backup.
pub(crate) fn has_had_peers(view: &dyn View) -> bool {
    Meta::read(view).is_ok_and(|meta| meta.members > 1)
}

/// Returns the other members' peer addresses.
pub(super) fn peers(handle: &Handle) -> BTreeMap<u64, String> {
    let status = handle.status();
    let others =
        status.voters.into_iter().chain(status.learners).filter(|(member, _)| *member != handle.member());
    others.map(|(member, addresses)| (member.0, addresses.peer)).collect()
}

/// Returns once the group has or had a second member, if only an invited one.
async fn first_invitation(handle: &Handle) {
    let mut changes = handle.changes();
    loop {
        let reading = handle.read(Consistency::Stale, Instant::now()).await;
        if reading.is_ok_and(|reading| has_had_peers(&*reading.view)) {
            return;
        }
        loop {
            match changes.recv().await {
                Changed::Some(committed)
                    if !committed.changes.iter().any(|change| matches!(change, Change::Member(_))) => {}
                Changed::Some(_) | Changed::Lagged => break,
                Changed::Closed => std::future::pending().await,
            }
        }
    }
}
