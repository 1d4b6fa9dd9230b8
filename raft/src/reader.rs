//! The reader task: has read-index rounds made for the reads that wait, by whoever leads.
//!
//! One task per member, one round at a time. It runs where the readers do, and so does its connection to the leader: waking a thread costs more than
//! all else in a small read, and this way a follower's read does not wake Raft's thread at all. Nor does it wait behind commands.
//!
//! A round that comes to nothing, or whose leader is replaced, is made again; each reader bounds its own wait.

use std::{sync::Arc, time::Duration};

use model::MemberId;
use tokio::{sync::oneshot, time::timeout};

use crate::{
    codec,
    inner::{Inner, Shared},
    peer::{
        Destination, Line, Purpose, method,
        wire::{self, ReadIndexAnswer, ReadIndexRequest},
    },
    read_index,
    reads::Waiting,
};

/// How long the task rests after a round that came to nothing, unless the leadership changes.
const REST: Duration = Duration::from_millis(10);

/// Runs until the member stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let mut leadership = inner.shared.leadership.subscribe();
    loop {
        let leader = leadership.borrow_and_update().leader;
        let mut round = Vec::new();
        tokio::select! {
            biased;
            // The sender lives as long as `inner`.
            _ = leadership.changed() => {}
            () = follow(&inner, leader, &mut round) => {}
        }
        inner.shared.reads.put_back(round);
    }
}

/// Round after round with one leader, without end. Whoever drops this finds the reads of the round under way in `round`.
async fn follow(inner: &Arc<Inner>, leader: Option<MemberId>, round: &mut Vec<Waiting>) {
    let Some(leader) = leader else { return std::future::pending().await };
    let shared = &inner.shared;
    let mut line = None;
    loop {
        shared.reads.wanted().await;
        *round = shared.reads.take();
        shared.tally.round(round.len());
        let index = if leader == shared.identity.member {
            own(inner).await
        } else {
            timeout(shared.settings.rpc_timeout(), ask(inner, leader, &mut line)).await.unwrap_or(None)
        };
        let reads = std::mem::take(round);
        match index {
            Some(index) => answer(shared, reads, index),
            None => {
                shared.reads.put_back(reads);
                tokio::time::sleep(REST).await;
            }
        }
    }
}

/// A round of this member's own, on Raft's thread, where the state and the lines to the voters are.
async fn own(inner: &Arc<Inner>) -> Option<u64> {
    let (index, told) = oneshot::channel();
    let leading = inner.clone();
    inner.shared.tasks.spawn(async move { index.send(read_index::round(&leading, None).await).unwrap_or(()) });
    told.await.ok()?
}

/// A round of another member, over the line that is open or a new one.
async fn ask(inner: &Inner, leader: MemberId, idle: &mut Option<Line>) -> Option<u64> {
    // Not before the readers were taken: it is to count for all of them. One that cannot be read is no word: the leader asks the others then.
    let vote = inner.shared.log.vote().filter(|_| inner.shared.repair.trusts_vote()).and_then(|bytes| codec::decode("vote", bytes).ok());
    let question = wire::encode(&ReadIndexRequest { vote });
    let (line, ReadIndexAnswer { index }) = match idle.take() {
        Some(line) => line.ask(question).await?,
        None => {
            let to = Destination { member: leader, address: &inner.addresses(leader)?.peer, purpose: Purpose::Read };
            Box::pin(Line::open(&inner.peers, to, method::READ_INDEX, question, inner.shared.settings.rpc_timeout())).await?
        }
    };
    *idle = Some(line);
    index
}

/// The round's index is known: readers of it are answered, readers of the state when it is applied here, all from one view.
fn answer(shared: &Arc<Shared>, reads: Vec<Waiting>, index: u64) {
    let mut of_state = Vec::new();
    for waiting in reads {
        match waiting {
            Waiting::Index(answer) => drop(answer.send(Ok(index))),
            Waiting::State(answer) => of_state.push(answer),
        }
    }
    if of_state.is_empty() {
        return;
    }
    let applied = shared.clone();
    shared.progress.when(
        index,
        Box::new(move |_| {
            let reading = applied.reading(Duration::ZERO);
            for answer in of_state {
                // Who does not wait any more needs no answer.
                drop(answer.send(reading.clone()));
            }
        }),
    );
}
