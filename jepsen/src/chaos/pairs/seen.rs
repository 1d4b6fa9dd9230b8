//! Collects the observations of all clients and summarizes them.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use super::{
    Plan,
    kind::{Kind, Verb},
};
use crate::{
    check::coverage::Coverage,
    clock::millis,
    report::{Cells, Table},
};

/// Shared by all clients.
pub(super) type Shared = Arc<Mutex<Observations>>;

/// Messages of one kind beyond this number are only counted.
const MOST_WORDS: usize = 8;

/// A 2xx write and its reads, with times on the run's clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pair {
    pub(super) kind: Kind,
    pub(super) verb: Verb,
    pub(super) began: u64,
    pub(super) acknowledged: u64,
    pub(super) read: u64,
}

/// The observations so far.
#[derive(Debug, Default)]
pub(super) struct Observations {
    pub(super) pairs: Vec<Pair>,
    /// Descriptions of the first stale reads.
    pub(super) stale: Vec<String>,
    /// Descriptions of the first failed writes.
    pub(super) failed: Vec<String>,
    /// Reads that got no response from a member.
    pub(super) elsewhere: u64,
    /// The number of stale reads and failed writes, by kind.
    pub(super) wrong: BTreeMap<Kind, [u64; 2]>,
}

impl Pair {
    /// Returns whether the kill fell within the pair.
    fn hit(&self, kill: u64) -> bool {
        self.began < kill && kill < self.read
    }
    /// Returns whether the kill fell between the responses to the write and to the last read.
    fn parted(&self, kill: u64) -> bool {
        self.acknowledged < kill && kill < self.read
    }
}

impl Observations {
    /// Records a stale read.
    pub(super) fn miss(&mut self, kind: Kind, words: String) {
        self.wrong.entry(kind).or_default()[0] += 1;
        keep(&mut self.stale, words);
    }

    /// Records a failed write.
    pub(super) fn fail(&mut self, kind: Kind, words: String) {
        self.wrong.entry(kind).or_default()[1] += 1;
        keep(&mut self.failed, words);
    }

    fn of(&self, kind: Kind) -> impl Iterator<Item = &Pair> {
        self.pairs.iter().filter(move |pair| pair.kind == kind)
    }

    /// Tabulates the pairs by kind.
    pub(super) fn by_kind(&self, kinds: &[Kind], kills: &[u64]) -> Table {
        let title = "A write through the load balancer, then reads from two members, without retries";
        let mut table = Table::new(
            title,
            &["kind", "pairs", "created", "updated", "deleted", "hit by a kill", "stale", "failed"],
        );
        for kind in kinds {
            let verbs = [Verb::Make, Verb::Change, Verb::Remove]
                .map(|verb| self.of(*kind).filter(|pair| pair.verb == verb).count() as u64);
            let hit = self.of(*kind).filter(|pair| kills.iter().any(|kill| pair.hit(*kill))).count() as u64;
            let [stale, failed] = self.wrong.get(kind).copied().unwrap_or_default();
            let [made, changed, removed] = verbs;
            table.values(&[
                kind,
                &(made + changed + removed),
                &made,
                &changed,
                &removed,
                &hit,
                &stale,
                &failed,
            ]);
        }
        table
    }

    /// Tabulates the totals.
    pub(super) fn in_all(&self, kills: &[u64]) -> Table {
        let wrong =
            self.wrong.values().fold([0, 0], |[stale, failed], one| [stale + one[0], failed + one[1]]);
        let most =
            |time: fn(&Pair) -> u64| format!("{:.0}", millis(self.pairs.iter().map(time).max().unwrap_or(0)));
        let cells: Cells<'_> = &[
            ("pairs", &self.pairs.len()),
            ("leaders killed", &kills.len()),
            ("kills within pairs", &self.kills(kills, Pair::hit)),
            ("kills between a write and its reads", &self.kills(kills, Pair::parted)),
            ("reads without a response", &self.elsewhere),
            ("stale", &wrong[0]),
            ("failed", &wrong[1]),
            ("longest write ms", &most(|pair| pair.acknowledged.saturating_sub(pair.began))),
            ("longest pair ms", &most(|pair| pair.read.saturating_sub(pair.began))),
        ];
        Table::of_one_row("Totals", cells)
    }

    /// Counts the kills for which `fell` holds for some pair.
    fn kills(&self, kills: &[u64], fell: fn(&Pair, u64) -> bool) -> u64 {
        kills.iter().filter(|kill| self.pairs.iter().any(|pair| fell(pair, **kill))).count() as u64
    }

    /// Returns the run's coverage.
    pub(super) fn coverage(&self, plan: Plan, kinds: &[Kind], kills: &[u64]) -> Coverage {
        let least = (plan.pairs / 500).max(3);
        let enough = kinds.iter().filter(|kind| self.of(**kind).count() as u64 >= least).count() as u64;
        let killed = kills.len() as u64;
        Coverage::default()
            .with("pairs", self.pairs.len() as u64, plan.pairs)
            .with("kinds with at least 0.2 % of the pairs", enough, kinds.len() as u64)
            .with("leaders killed", killed, plan.kills.max(1))
            .with("kills within pairs", self.kills(kills, Pair::hit), killed)
            .with("kills between a write and its reads", self.kills(kills, Pair::parted), killed.div_ceil(2))
    }
}

fn keep(kept: &mut Vec<String>, words: String) {
    if kept.len() < MOST_WORDS {
        kept.push(words);
    }
}
