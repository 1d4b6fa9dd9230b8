//! Read-index rounds: how a leader proves that it still leads (Raft dissertation, section 6.4).
//!
//! The leader notes how far its log is committed, then asks voters whether they still follow, by an append without entries, and counts
//! the answers to exactly these questions. With a majority nobody else can have been elected before the question, so nobody else can have
//! acknowledged a write by then. A leader that has not committed an entry of its own term does not know what is committed, and proves nothing.
//!
//! openraft has such rounds, too, and they are not used: it keeps one clock of acknowledgements, and in a stream of appends the answer to
//! an earlier request moves that clock to the time of a later one without entries, because one log id names both. A leader whose answers
//! were held up (it was paused, or the network was) then takes a promise from before its question for one from after it, and reads what
//! others have overwritten. `raft/tests/it/reads.rs` holds answers up in this way.
//!
//! Where another member wants the round for its own readers, its question brings its [`Word`]: whom it follows, looked up after those readers
//! came. That counts like an answer, so with three voters nobody else has to be asked.
//!
//! Those who made the last majority are asked first, and the others only if that takes longer than [`HEDGE`].
//! A voter that does not answer is asked by at most [`ASKED`] rounds at a time.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use futures::{Stream, StreamExt};
use model::MemberId;
use openraft::{RaftState, raft::AppendEntriesRequest};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    time::{Instant, timeout_at},
};
use tonic::{Status, Streaming};

use crate::{
    inner::Inner,
    peer::{Destination, Line, Purpose, method, wire},
    types::{Types, Vote},
};

/// Questions to one voter that may be unanswered at a time; a healthy one has as many as there are members with a round under way.
const ASKED: usize = 16;

/// How long the voters that are asked first have to themselves.
const HEDGE: Duration = Duration::from_millis(2);

/// What this member knows of the rounds it led.
#[derive(Debug, Default)]
pub(crate) struct Rounds {
    /// When the last one that was confirmed began.
    confirmed: Mutex<Option<Instant>>,
    /// Places for questions, by voter.
    places: Mutex<BTreeMap<u64, Arc<Semaphore>>>,
    /// Lines with no question on them, by voter: never more than it has places.
    lines: Mutex<BTreeMap<u64, Vec<Line>>>,
    /// Who made the last majority for which all had to be asked.
    quickest: Mutex<BTreeSet<u64>>,
}

impl Rounds {
    /// How long ago this member is known to have led.
    pub(crate) fn age(&self) -> Option<Duration> {
        self.confirmed.lock().unwrap_or_else(PoisonError::into_inner).map(|began| began.elapsed())
    }

    fn confirm(&self, began: Instant) {
        let mut confirmed = self.confirmed.lock().unwrap_or_else(PoisonError::into_inner);
        *confirmed = (*confirmed).max(Some(began));
    }

    fn lines(&self) -> MutexGuard<'_, BTreeMap<u64, Vec<Line>>> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn quickest(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.quickest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A place for a question, if this voter has not left too many unanswered.
    fn place(&self, voter: u64) -> Option<OwnedSemaphorePermit> {
        let mut places = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        places.entry(voter).or_insert_with(|| Arc::new(Semaphore::new(ASKED))).clone().try_acquire_owned().ok()
    }
}

/// What the member that wants a round says of itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Word {
    /// Who it is.
    pub(crate) member: u64,
    /// Its last vote. A grant to anybody else would have changed it before it was answered.
    pub(crate) vote: Vote,
}

/// What a leader believes when a round begins.
#[derive(Debug)]
struct Claim {
    vote: Vote,
    /// All that was committed before.
    index: u64,
    /// One set of voters, or two during a change.
    voters: Vec<BTreeSet<u64>>,
    /// Where the others are.
    others: Vec<(u64, String)>,
}

impl Claim {
    fn of(state: &RaftState<Types>, own: u64) -> Option<Self> {
        let vote = *state.vote_ref();
        let committed = state.local_committed()?;
        if !vote.committed || vote.leader_id.node_id != own || committed.leader_id != vote.leader_id {
            return None;
        }
        let membership = state.membership_state.effective().membership();
        let voters = membership.get_joint_config().clone();
        let others: BTreeSet<u64> = voters.iter().flatten().copied().filter(|voter| *voter != own).collect();
        let others = others.into_iter().filter_map(|voter| Some((voter, membership.get_node(&voter)?.peer.clone()))).collect();
        Some(Self { vote, index: committed.index, voters, others })
    }

    /// Who agrees before anybody is asked.
    fn agreed(&self, own: u64, word: Option<Word>) -> BTreeSet<u64> {
        let follows = word.filter(|word| word.vote.leader_id == self.vote.leader_id);
        follows.map(|word| word.member).into_iter().chain([own]).collect()
    }
}

/// Whether those who agree are a majority of each set.
pub(crate) fn majority(voters: &[BTreeSet<u64>], agreed: &BTreeSet<u64>) -> bool {
    voters.iter().all(|set| set.intersection(agreed).count() * 2 > set.len())
}

/// A round that begins now: all that any leader acknowledged before is at or below the index. With a [`Word`]: before that was given.
/// `None` if this member does not lead or cannot prove it in time.
pub(crate) async fn round(inner: &Inner, word: Option<Word>) -> Option<u64> {
    let began = Instant::now();
    let own = inner.shared.identity.member.0;
    let claim = inner.raft.with_raft_state(move |state| Claim::of(state, own)).await.ok()??;
    let deadline = began + inner.shared.timing.lease();
    let agreed = claim.agreed(own, word);
    if !confirmed(inner, &claim, agreed, deadline).await {
        tracing::debug!(index = claim.index, "a read-index round came to nothing");
        return None;
    }
    model::fault_point!("raft::read::confirmed", None);
    if word.is_none() {
        // A word is older than the round, by nobody knows how much.
        inner.shared.rounds.confirm(began);
    }
    Some(claim.index)
}

/// Answers each question of a member with a round.
pub(crate) fn serve(inner: Arc<Inner>, from: MemberId, questions: Streaming<Bytes>) -> impl Stream<Item = Result<Bytes, Status>> {
    // A line that is idle must not keep a stopped member alive.
    let inner = Arc::downgrade(&inner);
    questions.then(move |question| {
        let inner = inner.upgrade();
        async move {
            let inner = inner.ok_or_else(|| Status::unavailable("this member has stopped"))?;
            let wire::ReadIndexRequest { vote } = wire::read("read-index request", question?)?;
            let word = vote.map(|vote| Word { member: from.0, vote: vote.into() });
            Ok(wire::encode(&wire::ReadIndexAnswer { index: round(&inner, word).await }))
        }
    })
}

async fn confirmed(inner: &Inner, claim: &Claim, mut agreed: BTreeSet<u64>, deadline: Instant) -> bool {
    if majority(&claim.voters, &agreed) {
        return true;
    }
    let rounds = &inner.shared.rounds;
    let quickest = &*rounds.quickest() | &agreed;
    let unasked = claim.others.iter().filter(|(voter, _)| !agreed.contains(voter));
    let (first, others): (Vec<_>, Vec<_>) = unasked.partition(|(voter, _)| quickest.contains(voter));
    let (sender, mut answers) = mpsc::channel(claim.others.len().max(1));
    first.into_iter().for_each(|voter| ask(inner, claim.vote, voter.clone(), deadline, sender.clone()));
    if majority(&claim.voters, &quickest) && gathered(claim, &mut agreed, &mut answers, Instant::now() + HEDGE).await {
        return true;
    }
    others.into_iter().for_each(|voter| ask(inner, claim.vote, voter.clone(), deadline, sender.clone()));
    drop(sender);
    let confirmed = gathered(claim, &mut agreed, &mut answers, deadline).await;
    *rounds.quickest() = agreed;
    rounds.lines().retain(|voter, _| claim.others.iter().any(|(other, _)| other == voter));
    confirmed
}

/// Whether those who agree become a majority before all have answered, and in time.
async fn gathered(claim: &Claim, agreed: &mut BTreeSet<u64>, answers: &mut mpsc::Receiver<u64>, until: Instant) -> bool {
    while !majority(&claim.voters, agreed) {
        let Ok(Some(voter)) = timeout_at(until, answers.recv()).await else { return false };
        agreed.insert(voter);
    }
    true
}

/// Asks one voter whether it follows; tells `agreed` if it does. To its end even when nobody waits for it any more: a question that is taken
/// back costs its line.
fn ask(inner: &Inner, vote: Vote, (voter, address): (u64, String), deadline: Instant, agreed: mpsc::Sender<u64>) {
    let Some(place) = inner.shared.rounds.place(voter) else { return };
    let (shared, peers) = (inner.shared.clone(), inner.peers.clone());
    let request = AppendEntriesRequest::<Types> { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    let question = wire::encode(&wire::AppendRequest::from(request));
    let idle = shared.rounds.lines().get_mut(&voter).and_then(Vec::pop);
    let following = |(line, answer): (Line, wire::AppendAnswer)| answer.follows().then_some(line);
    let follows = async move {
        if let Some(line) = idle
            && let Some(line) = line.ask(question.clone()).await.and_then(following)
        {
            return Some(line);
        }
        // A line may have broken while it was idle, which says nothing of the voter.
        let to = Destination { member: MemberId(voter), address: &address, purpose: Purpose::Beat };
        let within = deadline.saturating_duration_since(Instant::now());
        Box::pin(Line::open(&peers, to, method::APPEND_STREAM, question, within)).await.and_then(following)
    };
    inner.shared.tasks.spawn(async move {
        let Ok(Some(line)) = timeout_at(deadline, follows).await else { return };
        shared.rounds.lines().entry(voter).or_default().push(line);
        drop(place);
        // The round may have its majority already.
        agreed.send(voter).await.unwrap_or(());
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LeaderId;

    #[test]
    fn a_change_of_the_membership_needs_both_majorities() {
        let voters = [BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 4, 5])];
        assert!(!majority(&voters, &BTreeSet::from([1, 2])));
        assert!(majority(&voters, &BTreeSet::from([1, 2, 5])));
        assert!(majority(&[BTreeSet::from([1])], &BTreeSet::from([1])));
        assert!(!majority(&[BTreeSet::from([1, 2])], &BTreeSet::from([1])));
    }

    #[test]
    fn only_the_word_of_a_follower_counts() {
        let vote = |term, member| Vote { leader_id: LeaderId { term, node_id: member }, committed: true };
        let claim = Claim { vote: vote(3, 1), index: 7, voters: vec![BTreeSet::from([1, 2, 3])], others: Vec::new() };
        let agreed = |word| claim.agreed(1, word);
        assert_eq!(agreed(None), BTreeSet::from([1]));
        assert_eq!(agreed(Some(Word { member: 2, vote: vote(3, 1) })), BTreeSet::from([1, 2]));
        for other in [vote(4, 3), vote(3, 2), vote(2, 1)] {
            assert_eq!(agreed(Some(Word { member: 2, vote: other })), BTreeSet::from([1]));
        }
    }

    #[test]
    fn a_silent_voter_is_not_asked_without_end() {
        let rounds = Rounds::default();
        let places: Vec<_> = (0..ASKED).map_while(|_| rounds.place(2)).collect();
        assert_eq!(places.len(), ASKED);
        assert!(rounds.place(2).is_none());
        assert!(rounds.place(3).is_some());
        drop(places);
        assert!(rounds.place(2).is_some());
    }
}
