//! Shares a number of bytes fairly among projects.
//!
//! A project may hold as much as it leaves free. One busy project therefore gets half of the bytes, and as
//! their requests end, `n` busy ones converge on `1 / (n + 1)` each. An eighth of the budget is a reserve for
//! those that hold very little, so a newcomer's small request passes however much the others ask for.

use std::{
    fmt,
    hash::{DefaultHasher, Hash, Hasher},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use rustc_hash::FxHashMap;

use crate::{
    auth::Caller,
    error::Error,
    metrics::exposition::{Families, Name::New},
};

/// The reserve is the budget divided by this.
const RESERVE_DIVISOR: usize = 8;

/// A project may hold the free bytes, including the reserve, divided by this. It takes some 200 projects to
/// use up the default reserve.
const NEWCOMER_DIVISOR: usize = 64;

/// The same for administrators, who must be able to investigate an overload.
const ADMIN_DIVISOR: usize = 4;

/// Whose share a request counts against.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Holder {
    /// All clients without a token. They share one part, because their number is unknown.
    Anonymous,
    /// A project, by the hash of its ID.
    Project(u64),
    /// A project's administrators, whom its other users cannot lock out.
    Admins(u64),
}

impl Holder {
    /// Returns the holder for a caller: its project, or its user if the token has no project.
    pub(crate) fn of(caller: &Caller, admin: bool) -> Self {
        let mut hasher = DefaultHasher::new();
        (if caller.project_id.is_empty() { &caller.user_id } else { &caller.project_id }, admin)
            .hash(&mut hasher);
        if admin { Self::Admins(hasher.finish()) } else { Self::Project(hasher.finish()) }
    }

    /// Returns the holder for a project's nodes, which is that of its users.
    pub(crate) fn of_project(project_id: String) -> Self {
        Self::of(&Caller { project_id, ..Caller::default() }, false)
    }

    /// A number that tells holders apart; 0 for anonymous clients.
    pub(crate) const fn id(self) -> u64 {
        match self {
            Self::Anonymous => 0,
            Self::Project(id) | Self::Admins(id) => id,
        }
    }
}

/// Why memory was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shortage {
    /// The project would hold more than an equal share.
    Project,
    /// The others hold too much.
    Member,
}

impl From<Shortage> for Error {
    fn from(shortage: Shortage) -> Self {
        match shortage {
            Shortage::Project => Self::too_many(
                Duration::from_secs(1),
                "this project's requests in flight use its whole share of the member's memory; finish them, \
                 read their responses, or retry later",
            ),
            Shortage::Member => Self::busy(
                "this member has no memory for the request at the moment; retry later or on another member",
            ),
        }
    }
}

/// One member's memory for requests.
#[derive(Debug)]
pub(crate) struct Budget(Mutex<Ledger>);

#[derive(Debug, Default)]
struct Ledger {
    capacity: usize,
    used: usize,
    /// Only holders with a request in flight have an entry. A holder is a hash already.
    held: FxHashMap<Holder, usize>,
    refused_by_project: u64,
    refused_by_member: u64,
}

impl Budget {
    pub(crate) fn new(capacity: usize) -> Self {
        Self(Mutex::new(Ledger { capacity, ..Ledger::default() }))
    }

    /// Changes the capacity. Existing charges stay valid.
    pub(crate) fn resize(&self, capacity: usize) {
        self.ledger().capacity = capacity;
    }

    /// Changes one request's charge `from` its present size `to` a new one, and returns the size that was
    /// recorded.
    pub(super) fn change(&self, holder: Holder, from: usize, to: usize) -> Result<usize, Shortage> {
        let mut ledger = self.ledger();
        // Without this limit, the largest requests would never pass a small budget. With it, they run one at
        // a time per project.
        let to = to.min((ledger.shared() / 2).max(from));
        if to > from {
            ledger.admit(holder, from, to)?;
        }
        ledger.record(holder, from, to);
        Ok(to)
    }

    /// Like [`change`](Self::change), whether or not there is room.
    pub(super) fn force(&self, holder: Holder, from: usize, to: usize) {
        self.ledger().record(holder, from, to);
    }

    /// Whether `holder` holds more than `bytes`.
    pub(super) fn holds_more(&self, holder: Holder, bytes: usize) -> bool {
        self.ledger().held.get(&holder).is_some_and(|held| *held > bytes)
    }

    pub(crate) fn write_metrics(&self, out: &mut Families<'_>) -> fmt::Result {
        let Ledger { capacity, used, refused_by_project, refused_by_member, .. } = *self.ledger();
        out.gauge(
            New("http_request_memory_bytes"),
            "Memory charged to the requests in flight.",
            used as u64,
        )?;
        out.gauge(
            New("http_request_memory_limit_bytes"),
            "The memory budget of the requests in flight.",
            capacity as u64,
        )?;
        let refusals = [([("by", "project")], refused_by_project), ([("by", "member")], refused_by_member)];
        out.counters(
            New("http_request_memory_refusals"),
            "Memory refused at the limit of a project or of the member.",
            refusals,
        )
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Ledger {
    /// The capacity without the reserve.
    const fn shared(&self) -> usize {
        self.capacity - self.capacity / RESERVE_DIVISOR
    }

    /// Decides as if the request had returned its present charge and asked anew, so that growing in steps
    /// gains and costs nothing.
    fn admit(&mut self, holder: Holder, from: usize, to: usize) -> Result<(), Shortage> {
        let used = self.used - from;
        let own = self.held.get(&holder).map_or(0, |held| held - from);
        let free = self.capacity.saturating_sub(used);
        let shared_free = self.shared().saturating_sub(used);
        let allowed = match holder {
            Holder::Anonymous => (shared_free / RESERVE_DIVISOR).max(free / NEWCOMER_DIVISOR),
            Holder::Project(_) => shared_free.max(free / NEWCOMER_DIVISOR),
            Holder::Admins(_) => shared_free.max(free / ADMIN_DIVISOR),
        };
        if own + to <= allowed || used == 0 {
            return Ok(());
        }
        if holder != Holder::Anonymous && own > 0 && own + to > self.shared() / (self.held.len() + 1) {
            self.refused_by_project += 1;
            return Err(Shortage::Project);
        }
        self.refused_by_member += 1;
        Err(Shortage::Member)
    }

    fn record(&mut self, holder: Holder, from: usize, to: usize) {
        self.used = self.used - from + to;
        let held = self.held.entry(holder).or_default();
        *held = *held - from + to;
        if *held == 0 {
            self.held.remove(&holder);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;
    const SMALL: usize = 40 << 10;

    /// Takes `size` bytes until they are refused. Returns how often they were granted, and the refusal.
    fn fill(budget: &Budget, holder: Holder, size: usize) -> (usize, Shortage) {
        (0..)
            .find_map(|granted| budget.change(holder, 0, size).err().map(|shortage| (granted, shortage)))
            .unwrap()
    }

    #[test]
    fn a_project_gets_as_much_as_it_leaves_free() {
        let budget = Budget::new(256 * MIB);
        assert_eq!(fill(&budget, Holder::Project(1), MIB), (112, Shortage::Project));
        assert_eq!(fill(&budget, Holder::Project(2), MIB), (56, Shortage::Member));
    }

    #[test]
    fn busy_projects_converge_on_equal_shares() {
        let budget = Budget::new(256 * MIB);
        let mut held = [0; 6];
        for _ in 0..200 {
            for (project, held) in (0..).map(Holder::Project).zip(&mut held) {
                if *held > 0 {
                    budget.force(project, MIB, 0);
                    *held -= 1;
                }
                *held += fill(&budget, project, MIB).0;
            }
        }
        assert!(held.iter().all(|held| (31..=33).contains(held)), "{held:?}");
    }

    #[test]
    fn a_newcomer_passes_when_a_hundred_projects_take_all_they_can() {
        let budget = Budget::new(256 * MIB);
        for holder in (0..100).map(Holder::Project).chain([Holder::Anonymous]) {
            fill(&budget, holder, MIB);
            fill(&budget, holder, 1024);
        }
        assert_eq!(budget.change(Holder::Project(100), 0, MIB), Err(Shortage::Member));
        assert_eq!(budget.change(Holder::Project(100), 0, SMALL), Ok(SMALL));
        assert_eq!(budget.change(Holder::Admins(0), 0, MIB), Ok(MIB));
        assert!(budget.ledger().used <= 256 * MIB);
    }

    #[test]
    fn anonymous_clients_get_a_small_part() {
        assert_eq!(fill(&Budget::new(256 * MIB), Holder::Anonymous, MIB), (25, Shortage::Member));
    }

    #[test]
    fn a_request_larger_than_the_budget_runs_alone_in_its_project() {
        let budget = Budget::new(16 * MIB);
        assert_eq!(budget.change(Holder::Project(1), 0, usize::MAX), Ok(7 * MIB));
        assert_eq!(budget.change(Holder::Project(1), 0, SMALL), Err(Shortage::Project));
        assert_eq!(budget.change(Holder::Project(2), 0, SMALL), Ok(SMALL));
    }

    #[test]
    fn charges_survive_a_resize_and_leave_nothing_behind() {
        let budget = Budget::new(256 * MIB);
        assert_eq!(budget.change(Holder::Project(1), 0, 100 * MIB), Ok(100 * MIB));
        budget.resize(16 * MIB);
        assert_eq!(budget.change(Holder::Project(2), 0, SMALL), Err(Shortage::Member));
        assert_eq!(budget.change(Holder::Project(1), 100 * MIB, 50 * MIB), Ok(50 * MIB));
        budget.force(Holder::Project(1), 50 * MIB, 0);
        let ledger = budget.ledger();
        assert_eq!((ledger.used, ledger.held.len(), ledger.refused_by_member), (0, 0, 1));
    }
}
