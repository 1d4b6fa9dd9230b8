//! Leaves the commit index to the next heartbeat, for the followers of a large group that are not waiting for it.
//!
//! openraft follows each commit with an empty append to every follower: a commit notice. More members also write more, so the notices
//! grow with the square of the group's size. A follower needs one at once only for its own writes and its linearizable reads.
//!
//! To Raft, a withheld notice is a delayed or lost message. Entries are never withheld, so commits take no longer.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use futures::{Stream, StreamExt, stream};
use model::MemberId;
use openraft::raft::AppendEntriesRequest;
use tokio::sync::watch;

use crate::types::{Entry, Payload, Types, index_of};

/// Up to this many followers get every notice. In such a group, the saving is not worth the delay for clusters' owners.
const FOLLOWERS_ALWAYS_NOTIFIED: usize = 4;

type Append = AppendEntriesRequest<Types>;

/// The highest index that each follower with an append stream is waiting for.
#[derive(Clone, Default)]
pub(crate) struct CommitNotices(Arc<Mutex<BTreeMap<MemberId, watch::Sender<u64>>>>);

impl CommitNotices {
    fn awaited(&self) -> MutexGuard<'_, BTreeMap<MemberId, watch::Sender<u64>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets `follower` have every notice until one has covered `index`.
    pub(crate) fn request(&self, follower: MemberId, index: u64) {
        if let Some(awaited) = self.awaited().get(&follower) {
            awaited.send_if_modified(|awaited| std::mem::replace(awaited, index.max(*awaited)) < index);
        }
    }

    fn has_many_followers(&self) -> bool {
        self.awaited().values().filter(|awaited| !awaited.is_closed()).count() > FOLLOWERS_ALWAYS_NOTIFIED
    }

    /// Withholds the notices among `appends` that `follower` is not waiting for.
    pub(crate) fn filter<S: Stream<Item = Append> + Unpin>(&self, follower: MemberId, appends: S) -> impl Stream<Item = Append> + use<S> {
        let mut all = self.awaited();
        let awaited = all.entry(follower).or_default().subscribe();
        all.retain(|_, awaited| !awaited.is_closed());
        let filter = Filter { notices: self.clone(), follower, appends, awaited, announced: None };
        stream::unfold(filter, |mut filter| async move { Some((filter.next().await?, filter)) })
    }
}

/// The state of one append stream.
struct Filter<S> {
    notices: CommitNotices,
    follower: MemberId,
    appends: S,
    awaited: watch::Receiver<u64>,
    /// The commit index of the last append. The first one is always sent, because openraft may be probing the follower's log with it.
    announced: Option<u64>,
}

impl<S: Stream<Item = Append> + Unpin> Filter<S> {
    async fn next(&mut self) -> Option<Append> {
        let mut append = self.appends.next().await?;
        while append.entries.is_empty() && self.may_withhold() {
            tokio::select! {
                biased;
                later = self.appends.next() => append = later?,
                Ok(()) = self.awaited.changed() => {}
            }
        }
        if let Some(entry) = append.entries.iter().rfind(|entry| is_awaited_by(entry, self.follower)) {
            self.notices.request(self.follower, entry.log_id.index);
        }
        self.announced = Some(index_of(append.leader_commit.as_ref()));
        Some(append)
    }

    fn may_withhold(&mut self) -> bool {
        let awaited = *self.awaited.borrow_and_update();
        self.announced >= Some(awaited) && self.notices.has_many_followers()
    }
}

const fn is_awaited_by(entry: &Entry, follower: MemberId) -> bool {
    match &entry.payload {
        Payload::Normal(command) => command.origin.member == follower.0,
        // A new leader's first entry commits the writes that were pending anywhere.
        Payload::Blank | Payload::Membership(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, channel::mpsc, stream::BoxStream};

    use super::*;
    use crate::types::{Command, LeaderId, LogId, Origin, Vote};

    const LEADER: LeaderId = LeaderId { term: 1, node_id: 99 };

    struct Link {
        input: mpsc::UnboundedSender<Append>,
        output: BoxStream<'static, Append>,
    }

    impl Link {
        /// Opens a stream, whose first append must pass although it is empty.
        fn open(notices: &CommitNotices, follower: u64) -> Self {
            let (input, appends) = mpsc::unbounded();
            let mut link = Self { input, output: notices.filter(MemberId(follower), appends).boxed() };
            assert_eq!(link.notice(1), [1]);
            link
        }

        /// Returns the commit indexes of the appends that have passed.
        fn sent(&mut self) -> Vec<u64> {
            std::iter::from_fn(|| self.output.next().now_or_never()?).map(|append| index_of(append.leader_commit.as_ref())).collect()
        }

        /// Offers entries that follow the commit index.
        fn append(&mut self, committed: u64, payloads: &[Payload]) -> Vec<u64> {
            let entry = |(index, payload): (u64, &Payload)| Entry { log_id: LogId::new(LEADER, index), payload: payload.clone() };
            let (vote, last) = (Vote { leader_id: LEADER, committed: true }, Some(LogId::new(LEADER, committed)));
            let entries = (committed + 1..).zip(payloads).map(entry).collect();
            self.input.unbounded_send(Append { vote, prev_log_id: last, entries, leader_commit: last }).unwrap();
            self.sent()
        }

        fn notice(&mut self, committed: u64) -> Vec<u64> {
            self.append(committed, &[])
        }
    }

    fn write_of(member: u64) -> Payload {
        Payload::Normal(Command { origin: Origin { member, ..Origin::default() }, ..Command::default() })
    }

    fn five_followers() -> (CommitNotices, Vec<Link>) {
        let notices = CommitNotices::default();
        (notices.clone(), (0..5).map(|follower| Link::open(&notices, follower)).collect())
    }

    #[test]
    fn a_follower_gets_all_entries_and_the_notices_up_to_its_last_write() {
        let notified = five_followers()
            .1
            .iter_mut()
            .map(|link| {
                assert_eq!(link.append(1, &[0, 1, 0, 99].map(write_of)), [1]);
                let notified = Vec::from_iter((2..=5).flat_map(|index| link.notice(index)));
                assert_eq!(link.append(5, &[write_of(99)]), [5]);
                notified
            })
            .collect::<Vec<_>>();
        assert_eq!(notified, [vec![2, 3, 4], vec![2, 3], vec![], vec![], vec![]]);
    }

    #[test]
    fn all_followers_are_notified_of_a_new_leader_or_membership() {
        for payload in [Payload::Blank, Payload::Membership(Default::default())] {
            for link in &mut five_followers().1 {
                link.append(1, std::slice::from_ref(&payload));
                assert_eq!(link.notice(2), [2]);
            }
        }
    }

    #[test]
    fn a_read_gets_the_newest_notice_whether_it_comes_before_or_after() {
        let (notices, mut links) = five_followers();
        let link = &mut links[0];
        assert!(link.notice(2).is_empty() && link.notice(3).is_empty());
        notices.request(MemberId(0), 1);
        notices.request(MemberId(1), 3);
        assert!(link.sent().is_empty());
        notices.request(MemberId(0), 2);
        assert_eq!(link.sent(), [3]);
        // A slow round's older index does not cancel the request.
        [4, 2].into_iter().for_each(|index| notices.request(MemberId(0), index));
        assert_eq!(link.notice(4), [4]);
    }

    #[test]
    fn a_request_survives_a_broken_stream() {
        let (notices, mut links) = five_followers();
        links.remove(0).append(1, &[write_of(0)]);
        assert_eq!(Link::open(&notices, 0).notice(2), [2]);
    }

    #[test]
    fn a_stream_ends_despite_a_withheld_notice_and_then_no_longer_counts() {
        let (notices, mut links) = five_followers();
        assert!(links[4].notice(2).is_empty());
        links[4].input.close_channel();
        assert!(matches!(links[4].output.next().now_or_never(), Some(None)));
        assert_eq!(Link::open(&notices, 0).notice(2), [2]);
        assert_eq!(notices.awaited().len(), 4);
    }
}
