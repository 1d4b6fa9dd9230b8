//! Compares state digests between members at run time.
//!
//! The first entry of each [`Settings::digest_interval`] of log time is a checkpoint. Log time is replicated,
//! so all members choose the same entries without a message. Each member hashes its state at the checkpoint,
//! which also verifies the checksums of its files, and asks the others for their digests. A mismatch raises
//! an alarm. A member whose digest differs from a quorum's is fenced and stops.
//!
//! [`Settings::digest_interval`]: crate::Settings::digest_interval

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use model::MemberId;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::sleep;
use tonic::Status;

use crate::{
    member_core::MemberCore,
    quorum::majority,
    transport::{Destination, Purpose, method, wire},
};

/// Digests kept for members that are behind.
const KEPT: usize = 8;
/// Attempts to fetch a member's digest, with exponential backoff.
const ATTEMPTS: u32 = 8;

/// Responds to another member's request for a digest.
pub(crate) fn serve(core: &MemberCore, body: Bytes) -> Result<Bytes, Status> {
    let wire::DigestRequest { index } = wire::read("digest request", body)?;
    let digest = core.shared.store.checkpoints.digest_at(index);
    Ok(wire::encode(&wire::DigestResponse { digest }))
}

/// Hashes and compares checkpoints until the member stops.
pub(crate) async fn run(core: Arc<MemberCore>) {
    let checkpoints = &core.shared.store.checkpoints;
    loop {
        let due = checkpoints.state().due.take();
        let Some(view) = due else {
            checkpoints.reached.notified().await;
            continue;
        };
        let index = view.index();
        let digest = match core.snapshots.digest(view).await {
            Ok(digest) => Bytes::copy_from_slice(&digest),
            Err(error) => return core.shared.fail(&format!("the state cannot be read: {error}")),
        };
        {
            let mut state = checkpoints.state();
            state.digests.push_front((index, digest.clone()));
            state.digests.truncate(KEPT);
        }
        compare(&core, index, &digest).await;
    }
}

async fn compare(core: &MemberCore, index: u64, own: &Bytes) {
    let shared = &core.shared;
    // Read anew each time: a member that replays its log reaches checkpoints under memberships that are long
    // gone.
    let membership = || core.raft.server_metrics().borrow_watched().membership_config.clone();
    let mut unknown: BTreeSet<u64> =
        membership().nodes().map(|(id, _)| *id).filter(|id| *id != shared.identity.member.0).collect();
    let mut members_by_digest: BTreeMap<Bytes, BTreeSet<u64>> = BTreeMap::new();
    for attempt in 0..ATTEMPTS {
        if unknown.is_empty() {
            return;
        }
        sleep(shared.settings.election_max * (1 << attempt)).await;
        for member in unknown.clone() {
            let Some(digest) = ask(core, MemberId(member), index).await else { continue };
            unknown.remove(&member);
            let mut state = shared.store.checkpoints.state();
            state.compared = index;
            if digest == *own {
                state.mismatched.remove(&MemberId(member));
                continue;
            }
            tracing::error!(
                member,
                index,
                "state digest mismatch: this member and the other hold different data"
            );
            state.mismatched.insert(MemberId(member));
            members_by_digest.entry(digest).or_default().insert(member);
        }
        let is_quorum = |members: &&BTreeSet<u64>| majority(membership().get_joint_config(), members);
        if let Some(quorum) = members_by_digest.values().find(is_quorum) {
            let reason =
                format!("its state at entry {index} differs from the one that members {quorum:?} agree on");
            if let Err(error) = shared.store.directory().fence(&reason) {
                tracing::error!(%error, "failed to fence the data directory");
            }
            return shared.fail(&format!(
                "{reason}; remove this member, and join it again with an empty data directory"
            ));
        }
        if shared.store.checkpoints.state().due.is_some() {
            return;
        }
    }
}

/// `None` if the member is unreachable, has no digest of that entry, or runs version 0.1.
async fn ask(core: &MemberCore, member: MemberId, index: u64) -> Option<Bytes> {
    let to = Destination { member, address: &core.addresses(member)?.peer, purpose: Purpose::General };
    let request = wire::encode(&wire::DigestRequest { index });
    let within = core.shared.settings.rpc_timeout();
    let response = Box::pin(core.peers.unary(to, method::DIGEST, request, within)).await.ok()?;
    wire::read::<wire::DigestResponse>("digest response", response).ok()?.digest
}
