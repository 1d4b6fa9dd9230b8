//! The reader task, which obtains a read index from the leader for the queued reads.
//!
//! Each member has one such task, with one round in flight. The task and its connection to the leader run on
//! the application runtime: waking another thread would dominate the cost of a small read. A follower's read
//! thus never wakes Raft's thread or waits behind writes.
//!
//! A round is retried if it fails or the leader changes. Each read has its own deadline.

use std::{sync::Arc, time::Duration};

use model::MemberId;
use tokio::{sync::oneshot, time::timeout};

use crate::{
    codec,
    member_core::MemberCore,
    read::{queue::Waiting, read_index},
    shared::Shared,
    transport::{
        Destination, Purpose, RpcStream, method,
        wire::{self, ReadIndexRequest, ReadIndexResponse},
    },
};

/// Delay after a failed round, unless the leader changes.
const BACKOFF: Duration = Duration::from_millis(10);

/// Runs until the member stops.
pub(crate) async fn run(core: Arc<MemberCore>) {
    let mut leadership = core.shared.liveness.leadership.subscribe();
    loop {
        let leader = leadership.borrow_and_update().leader;
        let mut round = Vec::new();
        tokio::select! {
            biased;
            // The sender lives as long as `core`.
            _ = leadership.changed() => {}
            () = follow(&core, leader, &mut round) => {}
        }
        core.shared.read.queue.requeue(round);
    }
}

/// Runs rounds with one leader forever. On cancellation, `round` holds the reads of the round in flight.
async fn follow(core: &Arc<MemberCore>, leader: Option<MemberId>, round: &mut Vec<Waiting>) {
    let Some(leader) = leader else { return std::future::pending().await };
    let shared = &core.shared;
    let mut stream = None;
    loop {
        shared.read.queue.wait_for_reads().await;
        *round = shared.read.queue.take();
        shared.counters.round(round.len());
        let index = if leader == shared.identity.member {
            local_round(core).await
        } else {
            timeout(shared.settings.rpc_timeout(), remote_round(core, leader, &mut stream))
                .await
                .unwrap_or(None)
        };
        let reads = std::mem::take(round);
        match index {
            Some(index) => complete(shared, reads, index),
            None => {
                shared.read.queue.requeue(reads);
                tokio::time::sleep(BACKOFF).await;
            }
        }
    }
}

/// Runs local rounds until one succeeds or this member is no longer the leader. Bypasses the queue and the
/// application runtime.
pub(crate) async fn confirm_leadership(core: &Arc<MemberCore>) -> Option<u64> {
    while core.shared.liveness.leadership.borrow().leader == Some(core.shared.identity.member) {
        if let Some(index) = local_round(core).await {
            return Some(index);
        }
        tokio::time::sleep(BACKOFF).await;
    }
    None
}

/// Runs a local round on Raft's thread, which owns the Raft state and the streams to the voters.
async fn local_round(core: &Arc<MemberCore>) -> Option<u64> {
    let (index, receiver) = oneshot::channel();
    let leading = core.clone();
    core.shared.tasks.spawn(async move { index.send(read_index::round(&leading, None).await).unwrap_or(()) });
    receiver.await.ok()?
}

/// Requests a round from the leader, reusing the idle stream if there is one.
async fn remote_round(core: &MemberCore, leader: MemberId, idle: &mut Option<RpcStream>) -> Option<u64> {
    // Read the vote after taking the reads, so that it counts for all of them. Without a vote, the leader
    // asks the other voters.
    let store = &core.shared.store;
    let vote = match store.log.vote() {
        Some(bytes) if store.repair.trusts_vote() => codec::decode("vote", bytes).ok(),
        _ => None,
    };
    let request = wire::encode(&ReadIndexRequest { vote });
    let (stream, ReadIndexResponse { index }) = match idle.take() {
        Some(stream) => stream.ask(request).await?,
        None => {
            let to = Destination {
                member: leader,
                address: &core.addresses(leader)?.peer,
                purpose: Purpose::Read,
            };
            let within = core.shared.settings.rpc_timeout();
            Box::pin(RpcStream::open(&core.peers, to, method::READ_INDEX, request, within)).await?
        }
    };
    *idle = Some(stream);
    index
}

/// Completes index reads immediately, and state reads from one shared view once `index` is applied.
fn complete(shared: &Arc<Shared>, reads: Vec<Waiting>, index: u64) {
    let mut state_reads = Vec::new();
    for waiting in reads {
        match waiting {
            Waiting::Index(response) => drop(response.send(Ok(index))),
            Waiting::State(response) => state_reads.push(response),
        }
    }
    if state_reads.is_empty() {
        return;
    }
    let applied = shared.clone();
    shared.read.progress.when(
        index,
        Box::new(move |_| {
            let reading = applied.reading(Duration::ZERO);
            for response in state_reads {
                // The receiver may have been cancelled.
                drop(response.send(reading.clone()));
            }
        }),
    );
}
