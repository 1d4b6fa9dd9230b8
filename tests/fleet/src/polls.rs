//! Notes when each cluster is polled, and by which member.

use std::{
    collections::HashMap,
    sync::Mutex,
    time::{Duration, Instant},
};

use crate::lock;

/// The polls that a backend has served.
#[derive(Debug, Default)]
pub struct Polls(Mutex<State>);

/// The polls of one cluster.
#[derive(Clone, Copy, Debug)]
struct Polled {
    at: Instant,
    member: u64,
    longest_gap: Duration,
}

#[derive(Debug, Default)]
struct State {
    polled: HashMap<String, Polled>,
    /// The time of each cluster's first call for an operation in this window.
    first_steps: HashMap<String, Instant>,
    polls: u64,
    moves: u64,
}

/// The polls since [`Polls::begin_window`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// Their number.
    pub polls: u64,
    /// The clusters that never waited longer than the limit for a poll.
    pub on_time: usize,
    /// The polls that came from another member than the one before.
    pub moves: u64,
}

impl Polls {
    /// Notes a request that every poll makes once, unless its headers show that it belongs to an operation or
    /// comes from no owner.
    pub(crate) fn record<'a>(&self, header: impl Fn(&str) -> &'a str) {
        if header("jeroboam-operation").is_empty() && header("jeroboam-epoch") != "0" {
            lock(&self.0).poll(
                header("jeroboam-cluster"),
                header("jeroboam-member").parse().unwrap_or(0),
                Instant::now(),
            );
        }
    }

    /// Notes a call to the cloud, if it belongs to an operation.
    pub(crate) fn record_step<'a>(&self, header: impl Fn(&str) -> &'a str) {
        if !header("jeroboam-operation").is_empty() {
            lock(&self.0)
                .first_steps
                .entry(header("jeroboam-cluster").to_owned())
                .or_insert_with(Instant::now);
        }
    }

    /// Returns the number of clusters that have been polled at least once.
    pub fn polled(&self) -> usize {
        lock(&self.0).polled.len()
    }

    /// Returns the number of clusters whose last poll came from this member.
    pub fn polled_by(&self, member: u64) -> usize {
        lock(&self.0).polled.values().filter(|polled| polled.member == member).count()
    }

    /// Returns the member that has polled a cluster last.
    pub fn poller(&self, cluster: &str) -> Option<u64> {
        lock(&self.0).polled.get(cluster).map(|polled| polled.member)
    }

    /// Returns when an operation of a cluster first called the cloud since [`Self::begin_window`].
    pub fn first_step(&self, cluster: &str) -> Option<Instant> {
        lock(&self.0).first_steps.get(cluster).copied()
    }

    /// Starts counting anew.
    pub fn begin_window(&self) {
        let mut state = lock(&self.0);
        state.polls = 0;
        state.moves = 0;
        state.first_steps.clear();
        state.polled.values_mut().for_each(|polled| polled.longest_gap = Duration::ZERO);
    }

    /// Returns the counts. A cluster is on time if no gap between its polls exceeds `limit`.
    pub fn window(&self, limit: Duration) -> Window {
        lock(&self.0).window(Instant::now(), limit)
    }
}

impl State {
    fn poll(&mut self, cluster: &str, member: u64, now: Instant) {
        self.polls += 1;
        match self.polled.get_mut(cluster) {
            Some(last) => {
                self.moves += u64::from(last.member != member);
                *last = Polled { at: now, member, longest_gap: last.longest_gap.max(now - last.at) };
            }
            None => drop(
                self.polled
                    .insert(cluster.to_owned(), Polled { at: now, member, longest_gap: Duration::ZERO }),
            ),
        }
    }

    fn window(&self, now: Instant, limit: Duration) -> Window {
        let on_time =
            self.polled.values().filter(|polled| polled.longest_gap.max(now - polled.at) <= limit).count();
        Window { polls: self.polls, on_time, moves: self.moves }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_late_after_a_long_gap_and_while_it_waits() {
        let mut state = State::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        for (cluster, member, second) in
            [("punctual", 1, 0), ("gap", 1, 0), ("forgotten", 1, 0), ("punctual", 1, 2), ("gap", 2, 3)]
        {
            state.poll(cluster, member, at(second));
        }
        assert_eq!(state.window(at(4), Duration::from_secs(2)), Window { polls: 5, on_time: 1, moves: 1 });
    }
}
