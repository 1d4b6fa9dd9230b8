//! Shares a number of bytes fairly among projects.
//!
//! A project may reserve as much as it leaves free. One busy project therefore gets half of the bytes, and as
//! their requests end, `n` busy ones converge on `1 / (n + 1)` each. An eighth of the budget is set aside for
//! those that use very little, so a newcomer's small request passes however much the others ask for.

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

/// The part that is set aside is the budget divided by this.
const ASIDE_DIVISOR: usize = 8;

/// A project may reserve the free bytes, including those set aside, divided by this. It takes some 200
/// projects to use up what the default budget sets aside.
const NEWCOMER_DIVISOR: usize = 64;

/// The same for administrators, who must be able to investigate an overload.
const ADMIN_DIVISOR: usize = 4;

/// Whose share a request counts against.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Account {
    /// All clients without a token. They share one part, because their number is unknown.
    Anonymous,
    /// A project, by the hash of its ID.
    Project(u64),
    /// A project's administrators, whom its other users cannot lock out.
    Admins(u64),
}

impl Account {
    /// Returns the account for a caller: its project, or its user if the token has no project.
    pub(crate) fn of(caller: &Caller, admin: bool) -> Self {
        let mut hasher = DefaultHasher::new();
        let id = if caller.project_id.is_empty() { &caller.user_id } else { &caller.project_id };
        (id, admin).hash(&mut hasher);
        if admin { Self::Admins(hasher.finish()) } else { Self::Project(hasher.finish()) }
    }

    /// Returns the account for a project's nodes, which is that of its users.
    pub(crate) fn of_project(project_id: String) -> Self {
        Self::of(&Caller { project_id, ..Caller::default() }, false)
    }

    /// A number that tells accounts apart; 0 for anonymous clients.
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
    /// The project would reserve more than an equal share.
    Project,
    /// The others have reserved too much.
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
    /// Only accounts with a request in flight have an entry. An account is a hash already.
    reserved: FxHashMap<Account, usize>,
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
    pub(super) fn change(&self, account: Account, from: usize, to: usize) -> Result<usize, Shortage> {
        let mut ledger = self.ledger();
        // Without this limit, the largest requests would never pass a small budget. With it, they run one at
        // a time per project.
        let to = to.min((ledger.shared() / 2).max(from));
        if to > from {
            ledger.admit(account, from, to)?;
        }
        ledger.record(account, from, to);
        Ok(to)
    }

    /// Like [`change`](Self::change), whether or not there is room.
    pub(super) fn force(&self, account: Account, from: usize, to: usize) {
        self.ledger().record(account, from, to);
    }

    /// Whether `account` has reserved more than `bytes`.
    pub(super) fn has_reserved_more(&self, account: Account, bytes: usize) -> bool {
        self.ledger().reserved.get(&account).is_some_and(|reserved| *reserved > bytes)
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
    /// The capacity without the part that is set aside.
    const fn shared(&self) -> usize {
        self.capacity - self.capacity / ASIDE_DIVISOR
    }

    /// Decides as if the request had returned its present charge and asked anew, so that growing in steps
    /// gains and costs nothing.
    fn admit(&mut self, account: Account, from: usize, to: usize) -> Result<(), Shortage> {
        let used = self.used - from;
        let own = self.reserved.get(&account).map_or(0, |reserved| reserved - from);
        let free = self.capacity.saturating_sub(used);
        let shared_free = self.shared().saturating_sub(used);
        let allowed = match account {
            Account::Anonymous => (shared_free / ASIDE_DIVISOR).max(free / NEWCOMER_DIVISOR),
            Account::Project(_) => shared_free.max(free / NEWCOMER_DIVISOR),
            Account::Admins(_) => shared_free.max(free / ADMIN_DIVISOR),
        };
        if own + to <= allowed || used == 0 {
            return Ok(());
        }
        let equal_share = self.shared() / (self.reserved.len() + 1);
        if account != Account::Anonymous && own > 0 && own + to > equal_share {
            self.refused_by_project += 1;
            return Err(Shortage::Project);
        }
        self.refused_by_member += 1;
        Err(Shortage::Member)
    }

    fn record(&mut self, account: Account, from: usize, to: usize) {
        self.used = self.used - from + to;
        let reserved = self.reserved.entry(account).or_default();
        *reserved = *reserved - from + to;
        if *reserved == 0 {
            self.reserved.remove(&account);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;
    const SMALL: usize = 40 << 10;

    /// Takes `size` bytes until they are refused. Returns how often they were granted, and the refusal.
    fn fill(budget: &Budget, account: Account, size: usize) -> (usize, Shortage) {
        (0..)
            .find_map(|granted| budget.change(account, 0, size).err().map(|shortage| (granted, shortage)))
            .unwrap()
    }

    #[test]
    fn a_project_gets_as_much_as_it_leaves_free() {
        let budget = Budget::new(256 * MIB);
        assert_eq!(fill(&budget, Account::Project(1), MIB), (112, Shortage::Project));
        assert_eq!(fill(&budget, Account::Project(2), MIB), (56, Shortage::Member));
    }

    #[test]
    fn busy_projects_converge_on_equal_shares() {
        let budget = Budget::new(256 * MIB);
        let mut reserved = [0; 6];
        for _ in 0..200 {
            for (project, reserved) in (0..).map(Account::Project).zip(&mut reserved) {
                if *reserved > 0 {
                    budget.force(project, MIB, 0);
                    *reserved -= 1;
                }
                *reserved += fill(&budget, project, MIB).0;
            }
        }
        assert!(reserved.iter().all(|reserved| (31..=33).contains(reserved)), "{reserved:?}");
    }

    #[test]
    fn a_newcomer_passes_when_a_hundred_projects_take_all_they_can() {
        let budget = Budget::new(256 * MIB);
        for account in (0..100).map(Account::Project).chain([Account::Anonymous]) {
            fill(&budget, account, MIB);
            fill(&budget, account, 1024);
        }
        assert_eq!(budget.change(Account::Project(100), 0, MIB), Err(Shortage::Member));
        assert_eq!(budget.change(Account::Project(100), 0, SMALL), Ok(SMALL));
        assert_eq!(budget.change(Account::Admins(0), 0, MIB), Ok(MIB));
        assert!(budget.ledger().used <= 256 * MIB);
    }

    #[test]
    fn anonymous_clients_get_a_small_part() {
        assert_eq!(fill(&Budget::new(256 * MIB), Account::Anonymous, MIB), (25, Shortage::Member));
    }

    #[test]
    fn a_request_larger_than_the_budget_runs_alone_in_its_project() {
        let budget = Budget::new(16 * MIB);
        assert_eq!(budget.change(Account::Project(1), 0, usize::MAX), Ok(7 * MIB));
        assert_eq!(budget.change(Account::Project(1), 0, SMALL), Err(Shortage::Project));
        assert_eq!(budget.change(Account::Project(2), 0, SMALL), Ok(SMALL));
    }

    #[test]
    fn charges_survive_a_resize_and_leave_nothing_behind() {
        let budget = Budget::new(256 * MIB);
        assert_eq!(budget.change(Account::Project(1), 0, 100 * MIB), Ok(100 * MIB));
        budget.resize(16 * MIB);
        assert_eq!(budget.change(Account::Project(2), 0, SMALL), Err(Shortage::Member));
        assert_eq!(budget.change(Account::Project(1), 100 * MIB, 50 * MIB), Ok(50 * MIB));
        budget.force(Account::Project(1), 50 * MIB, 0);
        let ledger = budget.ledger();
        assert_eq!((ledger.used, ledger.reserved.len(), ledger.refused_by_member), (0, 0, 1));
    }
}
