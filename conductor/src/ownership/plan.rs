//! The planner: decides which member should own each cluster. Pure and deterministic.
//!
//! Rules, in order:
//! 1. A member gets only clusters whose driver it has, and none while it is draining or silent.
//! 2. A cluster stays with an owner that can continue (least movement). One without its driver hands it to a
//!    member with it.
//! 3. Other clusters go to their pinned member; else back to their restarted owner; else to a member in their
//!    zone that stays within the bound; else to the least loaded member. Heavy clusters go first, so that
//!    light ones fill the gaps.
//! 4. A planned move (drain, pin, balance) only asks the owner to hand over, because its lease is still
//!    valid. The cluster is assigned after its release.
//! 5. Balancing starts when a member exceeds [`BOUND`] percent of the mean and moves as few clusters as bring
//!    it down to [`SETTLED`], never merely swapping roles. The hysteresis keeps plans stable while work
//!    fluctuates.
//! 6. A pin to an ineligible member is kept and reported, and honoured once the member is eligible.
//! 7. A cluster on one Docker Engine (`local@ENGINE`) goes only to members with that engine, and waits while
//!    those are down. If no member announces the engine, any member with the driver may own the cluster in
//!    order to report that; it hands over when the engine is back.
//!
//! *Work* is a cluster's cost to its owner ([`ClusterEntry::work`]). A member's *share* is its work divided
//! by its weight; the mean is over eligible members. A plan can be executed ([`Plan::commands`],
//! [`Plan::handover`]) or printed (`Display` explains every move).
//!
//! The planner is greedy on purpose: a stable, explainable plan is worth more than an optimal packing.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use model::{
    MemberId,
    command::{Assign, Assignment},
    id::ClusterId,
    ownership::Reason,
};

mod balance;
mod load_table;
mod show;

use load_table::LoadTable;

/// Most assignments in one log entry, which keeps it under about 50 kB.
pub const BATCH: usize = 1000;

/// Percentage of the mean share above which balancing starts.
pub const BOUND: u64 = 115;

/// Percentage of the mean share at which balancing stops.
pub const SETTLED: u64 = 110;

/// Percentage of the mean share that an operator's rebalance aims for.
pub const EVEN: u64 = 100;

/// A member as the planner sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The member's ID.
    pub member: MemberId,
    /// Its current incarnation.
    pub incarnation: u64,
    /// Drivers it has.
    pub drivers: BTreeSet<String>,
    /// Relative capacity. The default is 100, and 0 means the default.
    pub weight: u32,
    /// Failure zone, may be empty.
    pub zone: String,
    /// Whether its clusters should move away.
    pub draining: bool,
    /// The status of its lease.
    pub lease_status: LeaseStatus,
}

/// A member's lease status, as the leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseStatus {
    /// Renews its lease in time.
    Present,
    /// Has stopped renewing, but its lease may still be valid. Keeps its clusters and gets no new ones.
    Silent,
    /// Its lease has expired and renewals are denied. Loses its clusters.
    Lost,
}

/// A cluster as the planner sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterEntry {
    /// The cluster.
    pub cluster: ClusterId,
    /// Its name, for display.
    pub name: String,
    /// The driver it needs, as `NAME@ENGINE` if it lives on one Docker Engine.
    pub driver: String,
    /// Its cost to the owner; see [`work`].
    pub work: u64,
    /// The zone of its nodes, may be empty.
    pub zone: String,
    /// The member an operator has pinned it to.
    pub pin: Option<MemberId>,
    /// The epoch of the current assignment; 0 if it was never assigned.
    pub epoch: u64,
    /// The current owner and its incarnation.
    pub owner: Option<(MemberId, u64)>,
    /// The reason it was assigned or, without an owner, unassigned.
    pub reason: Reason,
    /// Whether an unowned cluster's last owner may still have a lease, because it was removed without
    /// releasing.
    pub wait: bool,
}

/// Returns a cluster's cost to its owner: 10 for polling the endpoint, 1 per node and 5 per open operation.
/// At most eight operations count, since no more run concurrently.
pub fn work(machines: u32, open: u32) -> u64 {
    10 + u64::from(machines) + 5 * u64::from(open.min(8))
}

/// The extent of a plan. Each goal includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Goal {
    /// Assigns only clusters without a working owner.
    Urgent,
    /// Also executes drains and pins.
    Requested,
    /// Also keeps members within [`BOUND`].
    Bounded,
    /// Also balances as evenly as single moves allow.
    Even,
}

/// The planner's result.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Assignments to propose now.
    pub assign: Vec<Move>,
    /// Moves for which the owner must release the cluster first.
    pub handover: Vec<Move>,
    /// Clusters that need another owner and have no eligible one.
    pub stuck: Vec<Stuck>,
    /// Pins that cannot be honoured.
    pub unmet: Vec<Unmet>,
    /// Each member's load before and after the plan.
    pub loads: Vec<MemberLoad>,
}

/// The move of one cluster to a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// The cluster.
    pub cluster: ClusterId,
    /// Its name, for display.
    pub name: String,
    /// The current or last owner.
    pub from: Option<MemberId>,
    /// The new owner.
    pub to: MemberId,
    /// The new owner's incarnation.
    pub incarnation: u64,
    /// The cluster's current epoch.
    pub epoch: u64,
    /// The reason for the move.
    pub reason: Reason,
    /// The reason for choosing the new owner.
    pub choice: Choice,
    /// The cluster's cost to its owner.
    pub work: u64,
}

/// The reason a member was chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Choice {
    /// The cluster is pinned to the member.
    Pin,
    /// The member owned the cluster before it restarted.
    Own,
    /// The member is in the cluster's zone and within the bound.
    Zone,
    /// The member has the smallest share.
    Least,
    /// The member has the cluster's Docker Engine, and the owner does not.
    Engine,
    /// The member can use the cluster's driver, and the owner cannot.
    Driver,
}

/// A cluster that no member can take.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stuck {
    /// The cluster.
    pub cluster: ClusterId,
    /// Its name, for display.
    pub name: String,
    /// Its current owner.
    pub owner: Option<MemberId>,
    /// The reason no member is eligible.
    pub ineligible: Ineligible,
}

/// A pin that cannot be honoured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unmet {
    /// The cluster.
    pub cluster: ClusterId,
    /// Its name, for display.
    pub name: String,
    /// The member it is pinned to.
    pub pin: MemberId,
    /// The reason that member is not eligible.
    pub ineligible: Ineligible,
}

/// The reason a member, or every member, is not eligible for a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ineligible {
    /// There is no such member.
    Member,
    /// The member lacks this driver.
    Driver(String),
    /// The member is draining.
    Draining,
    /// The member has not renewed its lease.
    Silent,
    /// The members are ineligible for different reasons.
    Mixed,
}

/// A member's load before and after a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberLoad {
    /// The member.
    pub candidate: Candidate,
    /// Its current load.
    pub before: Load,
    /// Its load after the plan.
    pub after: Load,
}

/// The clusters of one member, in total.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// Number of clusters.
    pub clusters: u64,
    /// Their total work.
    pub work: u64,
}

impl Plan {
    /// Returns the commands that make the assignments in `term`, at most [`BATCH`] in each.
    pub fn commands(&self, term: u64) -> Vec<Assign> {
        let batches = self.assign.chunks(BATCH);
        batches
            .map(|batch| Assign { assignments: batch.iter().map(Move::assignment).collect(), term })
            .collect()
    }

    /// Whether the assignments need several log entries, so that their order matters.
    pub fn needs_several_entries(&self) -> bool {
        self.assign.len() > BATCH
    }

    /// Moves the assignments of `busy` clusters to the front.
    pub fn put_first(&mut self, busy: impl Fn(ClusterId) -> bool) {
        self.assign.sort_by_key(|one| !busy(one.cluster));
    }

    /// Whether there is nothing to do.
    pub fn is_empty(&self) -> bool {
        self.assign.is_empty() && self.handover.is_empty()
    }

    /// Whether the plan reassigns clusters of a lost or restarted member. Balancing waits for that.
    pub fn recovers(&self) -> bool {
        self.assign.iter().any(|one| matches!(one.reason, Reason::Lost | Reason::Restarted))
    }

    /// Whether the plan moves any cluster for balance.
    pub fn balances(&self) -> bool {
        self.handover.iter().any(|one| one.reason == Reason::Balance)
    }
}

impl Move {
    fn assignment(&self) -> Assignment {
        Assignment {
            cluster: self.cluster,
            member: self.to.0,
            incarnation: self.incarnation,
            expected_epoch: self.epoch,
            reason: self.reason.into(),
        }
    }
}

/// Computes a plan. Each cluster must occur once in `entries`.
pub fn plan<'a>(
    candidates: &[Candidate],
    entries: impl IntoIterator<Item = &'a ClusterEntry>,
    goal: Goal,
) -> Plan {
    plan_partial(candidates, &BTreeMap::new(), entries, goal)
}

/// Computes a plan, given only the total load (`kept`) of the clusters that certainly stay.
pub(crate) fn plan_partial<'a>(
    candidates: &[Candidate],
    kept: &BTreeMap<MemberId, Load>,
    entries: impl IntoIterator<Item = &'a ClusterEntry>,
    goal: Goal,
) -> Plan {
    let mut table = LoadTable::of(candidates);
    for (owner, load) in kept {
        table.keep_all(*owner, load);
    }
    let mut sorted = Sorted::default();
    for entry in entries {
        sorted.sort(&mut table, entry, goal);
    }
    table.fix_total(sorted.coming());
    let unmet = unmet(&table, &sorted.pinned);
    let (assign, mut stuck) = place_all(&mut table, sorted.must_assign);
    let (handover, cannot_leave) = place_all(&mut table, sorted.leaving);
    stuck.extend(cannot_leave);
    let mut plan = Plan { assign, handover, stuck, unmet, loads: Vec::new() };
    if goal >= Goal::Bounded && !plan.recovers() {
        table.fix_total(0);
        plan.handover.extend(balance::moves(&mut table, &sorted.staying, goal));
    }
    plan.loads = table.loads();
    plan
}

/// Whether no member exceeds [`BOUND`] after `plan`, so that balancing would move nothing.
pub(crate) fn is_within_bound(candidates: &[Candidate], plan: &Plan) -> bool {
    let mut table = LoadTable::of(candidates);
    for load in &plan.loads {
        table.keep_all(load.candidate.member, &load.after);
    }
    table.fix_total(0);
    table.most_loaded(BOUND, &[]).is_none()
}

/// Places clusters: first those with only one possible owner, then the heaviest.
fn place_all(
    table: &mut LoadTable<'_>,
    mut clusters: Vec<(&ClusterEntry, Reason)>,
) -> (Vec<Move>, Vec<Stuck>) {
    clusters.sort_by_key(|(entry, _)| (!table.has_fixed_owner(entry), Reverse(entry.work), entry.cluster));
    let mut moves = Vec::new();
    let mut stuck = Vec::new();
    for (entry, reason) in clusters {
        match table.choose_owner(entry) {
            Ok((to, choice)) => moves.push(table.move_to(entry, to, reason, choice)),
            Err(ineligible) => {
                let owner = entry.owner.map(|(member, _)| member);
                // The cluster of a planned move is counted for its owner already.
                if let Some(owner) = owner
                    && !reason.planned()
                {
                    table.keep(owner, entry.work);
                }
                stuck.push(Stuck { cluster: entry.cluster, name: entry.name.clone(), owner, ineligible });
            }
        }
    }
    (moves, stuck)
}

/// Clusters grouped by the action they need.
#[derive(Default)]
struct Sorted<'a> {
    /// Must be assigned.
    must_assign: Vec<(&'a ClusterEntry, Reason)>,
    /// Should leave a working owner.
    leaving: Vec<(&'a ClusterEntry, Reason)>,
    /// May stay.
    staying: Vec<&'a ClusterEntry>,
    /// Pinned to a member other than their owner, or to an owner that they have to leave.
    pinned: Vec<&'a ClusterEntry>,
}

impl<'a> Sorted<'a> {
    /// Returns the work that eligible members are about to receive.
    fn coming(&self) -> u64 {
        let drained = self.leaving.iter().filter(|(_, reason)| *reason == Reason::Drain);
        self.must_assign.iter().chain(drained).map(|(entry, _)| entry.work).sum()
    }

    fn sort(&mut self, table: &mut LoadTable<'_>, entry: &'a ClusterEntry, goal: Goal) {
        let owner = entry.owner.map(|(member, _)| member);
        let needs = needs_owner(table, entry);
        let is_misplaced = goal >= Goal::Bounded && table.misplaced(entry);
        let stays = needs.is_none()
            && !is_misplaced
            && owner.and_then(|owner| table.member(owner)).is_none_or(|member| !member.draining);
        if entry.pin.is_some_and(|pin| Some(pin) != owner || !stays) {
            self.pinned.push(entry);
        }
        if let Some(reason) = needs {
            self.must_assign.push((entry, reason));
            return;
        }
        let Some(owner) = owner else { return };
        table.keep(owner, entry.work);
        let Some(member) = table.member(owner) else { return };
        if member.lease_status != LeaseStatus::Present || goal == Goal::Urgent {
            return;
        }
        let is_pinned_elsewhere =
            entry.pin.is_some_and(|pin| pin != owner && table.ineligible(pin, &entry.driver).is_none());
        if is_pinned_elsewhere {
            self.leaving.push((entry, Reason::Pinned));
        } else if member.draining {
            self.leaving.push((entry, Reason::Drain));
        } else if is_misplaced {
            self.leaving.push((entry, Reason::Balance));
        } else if goal >= Goal::Bounded && entry.pin != Some(owner) {
            self.staying.push(entry);
        }
    }
}

/// Returns the reason a cluster must be assigned now, if it must.
fn needs_owner(table: &LoadTable<'_>, entry: &ClusterEntry) -> Option<Reason> {
    let Some((owner, incarnation)) = entry.owner else {
        return (!entry.wait).then_some(if entry.epoch == 0 { Reason::New } else { entry.reason });
    };
    match table.member(owner) {
        // The owner was removed. The same entry unassigns its clusters, so this view is transient.
        None => None,
        // A new incarnation never gets the old epoch: a call of the old one may still be in flight.
        Some(member) if member.incarnation > incarnation => Some(Reason::Restarted),
        Some(member) if member.lease_status == LeaseStatus::Lost => Some(Reason::Lost),
        Some(_) => None,
    }
}

fn unmet(table: &LoadTable<'_>, pinned: &[&ClusterEntry]) -> Vec<Unmet> {
    let unmet = pinned.iter().filter_map(|entry| {
        let pin = entry.pin?;
        let ineligible = table.ineligible(pin, &entry.driver)?;
        Some(Unmet { cluster: entry.cluster, name: entry.name.clone(), pin, ineligible })
    });
    unmet.collect()
}

#[cfg(test)]
mod properties;
#[cfg(test)]
mod tests;
