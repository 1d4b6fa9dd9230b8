//! Compares state digests between members at run time.
//!
//! The first entry of each [`Settings::digest_interval`] of log time is a checkpoint. Log time is replicated, so all members choose the same entries
//! without a message. Each member hashes its state at the checkpoint, which also verifies the checksums of its files, and asks the others for their
//! digests. A mismatch raises an alarm. A member against which a quorum agrees stops for good.
//!
//! [`Settings::digest_interval`]: crate::Settings::digest_interval

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;
use model::MemberId;
use openraft::async_runtime::watch::WatchReceiver;
use storage::StateView;
use tokio::{sync::Notify, time::sleep};
use tonic::Status;

use crate::{
    inner::Inner,
    peer::{Destination, Purpose, method, wire},
    read_index::majority,
};

/// Digests kept for members that are behind.
const KEPT: usize = 8;
/// How often a member that has no digest yet is asked. The pause doubles each time.
const ATTEMPTS: u32 = 8;

#[derive(Default)]
struct State {
    /// The newest checkpoint that is not hashed yet.
    due: Option<Arc<StateView>>,
    digests: VecDeque<(u64, Bytes)>,
    /// The members whose digest differed when it was last compared.
    mismatched: BTreeSet<MemberId>,
    /// The last checkpoint that was compared with another member.
    compared: u64,
}

/// This member's checkpoints.
#[derive(Default)]
pub(crate) struct Checkpoints {
    state: Mutex<State>,
    reached: Notify,
}

impl Checkpoints {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Apply has reached a checkpoint.
    pub(crate) fn reach(&self, view: Arc<StateView>) {
        self.state().due = Some(view);
        self.reached.notify_one();
    }

    pub(crate) fn mismatched(&self) -> BTreeSet<MemberId> {
        self.state().mismatched.clone()
    }

    pub(crate) fn compared(&self) -> u64 {
        self.state().compared
    }
}

/// Responds to another member's request for a digest.
pub(crate) fn serve(inner: &Inner, body: Bytes) -> Result<Bytes, Status> {
    let wire::DigestRequest { index } = wire::read("digest request", body)?;
    let digest = inner.shared.checkpoints.state().digests.iter().find(|(at, _)| *at == index).map(|(_, digest)| digest.clone());
    Ok(wire::encode(&wire::DigestResponse { digest }))
}

/// Hashes and compares checkpoints until the member stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let checkpoints = &inner.shared.checkpoints;
    loop {
        let due = checkpoints.state().due.take();
        let Some(view) = due else {
            checkpoints.reached.notified().await;
            continue;
        };
        let index = view.index();
        let digest = match inner.snapshots.digest(view).await {
            Ok(digest) => Bytes::copy_from_slice(&digest),
            Err(error) => return inner.shared.end(&format!("the state cannot be read: {error}")),
        };
        {
            let mut state = checkpoints.state();
            state.digests.push_front((index, digest.clone()));
            state.digests.truncate(KEPT);
        }
        compare(&inner, index, &digest).await;
    }
}

async fn compare(inner: &Inner, index: u64, own: &Bytes) {
    let shared = &inner.shared;
    // Read anew each time: a member that replays its log reaches checkpoints under memberships that are long gone.
    let membership = || inner.raft.server_metrics().borrow_watched().membership_config.clone();
    let mut unknown: BTreeSet<u64> = membership().nodes().map(|(id, _)| *id).filter(|id| *id != shared.identity.member.0).collect();
    let mut holders: BTreeMap<Bytes, BTreeSet<u64>> = BTreeMap::new();
    for attempt in 0..ATTEMPTS {
        if unknown.is_empty() {
            return;
        }
        sleep(shared.settings.election_max * (1 << attempt)).await;
        for member in unknown.clone() {
            let Some(digest) = ask(inner, MemberId(member), index).await else { continue };
            unknown.remove(&member);
            let mut state = shared.checkpoints.state();
            state.compared = index;
            if digest == *own {
                state.mismatched.remove(&MemberId(member));
                continue;
            }
            tracing::error!(member, index, "state digest mismatch: this member and the other hold different data");
            state.mismatched.insert(MemberId(member));
            holders.entry(digest).or_default().insert(member);
        }
        if let Some(quorum) = holders.values().find(|holders| majority(membership().get_joint_config(), holders)) {
            let reason = format!("its state at entry {index} differs from the one that members {quorum:?} agree on");
            if let Err(error) = shared.folder().fence(&reason) {
                tracing::error!(%error, "failed to fence the data directory");
            }
            return shared.end(&format!("{reason}; remove this member, and join it again with an empty data directory"));
        }
        if shared.checkpoints.state().due.is_some() {
            return;
        }
    }
}

/// `None` if the member is unreachable, has no digest of that entry, or runs version 0.1.
async fn ask(inner: &Inner, member: MemberId, index: u64) -> Option<Bytes> {
    let to = Destination { member, address: &inner.addresses(member)?.peer, purpose: Purpose::Front };
    let request = wire::encode(&wire::DigestRequest { index });
    let response = Box::pin(inner.peers.unary(to, method::DIGEST, request, inner.shared.settings.rpc_timeout())).await.ok()?;
    wire::read::<wire::DigestResponse>("digest response", response).ok()?.digest
}
