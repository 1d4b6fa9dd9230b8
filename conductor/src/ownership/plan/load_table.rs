//! Tracks member loads during planning. Shares are compared by cross-multiplying, so there is no rounding.

use std::collections::BTreeMap;

use drivers_core::engine_id;
use model::{MemberId, ownership::Reason};

use super::{BOUND, Candidate, Choice, ClusterEntry, Ineligible, LeaseStatus, Load, MemberLoad, Move};

/// The members' loads in a plan under construction.
pub(super) struct LoadTable<'a> {
    members: BTreeMap<MemberId, Row<'a>>,
    /// Total work of eligible members, including work still to be placed.
    total: u64,
    /// The sum of their weights.
    weight: u64,
}

struct Row<'a> {
    candidate: &'a Candidate,
    before: Load,
    now: Load,
}

/// A member's work divided by its weight.
#[derive(Clone, Copy, Debug)]
pub(super) struct Share {
    work: u64,
    weight: u64,
}

impl PartialEq for Share {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Share {}

impl Ord for Share {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        let ours = u128::from(self.work) * u128::from(other.weight);
        ours.cmp(&(u128::from(other.work) * u128::from(self.weight)))
    }
}

impl PartialOrd for Share {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

fn weight(candidate: &Candidate) -> u64 {
    if candidate.weight == 0 { 100 } else { u64::from(candidate.weight) }
}

/// Whether a member accepts new clusters.
fn accepts_clusters(candidate: &Candidate) -> bool {
    candidate.lease_status == LeaseStatus::Present && !candidate.draining
}

impl<'a> LoadTable<'a> {
    pub(super) fn of(candidates: &'a [Candidate]) -> Self {
        let row = |candidate| Row { candidate, before: Load::default(), now: Load::default() };
        let members = candidates.iter().map(|candidate| (candidate.member, row(candidate))).collect();
        Self {
            members,
            total: 0,
            weight: candidates.iter().filter(|candidate| accepts_clusters(candidate)).map(weight).sum(),
        }
    }

    pub(super) fn member(&self, member: MemberId) -> Option<&'a Candidate> {
        self.members.get(&member).map(|row| row.candidate)
    }

    /// Counts a cluster that stays with its owner.
    pub(super) fn keep(&mut self, owner: MemberId, work: u64) {
        if let Some(row) = self.members.get_mut(&owner) {
            row.before.add(work);
            row.now.add(work);
        }
    }

    /// Counts several clusters that stay with their owner.
    pub(super) fn keep_all(&mut self, owner: MemberId, load: &Load) {
        if let Some(row) = self.members.get_mut(&owner) {
            row.before.add_all(load);
            row.now.add_all(load);
        }
    }

    /// Fixes the total for the mean. Call it after all staying clusters are counted; `coming` is the work
    /// still to be placed.
    pub(super) fn fix_total(&mut self, coming: u64) {
        let eligible = self.members.values().filter(|row| accepts_clusters(row.candidate));
        self.total = coming + eligible.map(|row| row.now.work).sum::<u64>();
    }

    /// Returns the reason a member cannot take a cluster with this driver, if any.
    pub(super) fn ineligible(&self, member: MemberId, driver: &str) -> Option<Ineligible> {
        let Some(candidate) = self.member(member) else { return Some(Ineligible::Member) };
        if !self.has(candidate, driver) {
            return Some(Ineligible::Driver(driver.to_owned()));
        }
        if candidate.lease_status != LeaseStatus::Present {
            return Some(Ineligible::Silent);
        }
        candidate.draining.then_some(Ineligible::Draining)
    }

    fn can(&self, candidate: &Candidate, driver: &str) -> bool {
        accepts_clusters(candidate) && self.has(candidate, driver)
    }

    /// Whether a member has the driver and its Docker Engine. An engine that no member announces is not
    /// required.
    fn has(&self, candidate: &Candidate, driver: &str) -> bool {
        let announced = || self.members.values().any(|row| row.candidate.drivers.contains(driver));
        candidate.drivers.contains(engine_id::split(driver).0)
            && (candidate.drivers.contains(driver) || !announced())
    }

    /// Whether the owner lacks the cluster's driver or Docker Engine, and a member that has it can take over.
    pub(super) fn misplaced(&self, entry: &ClusterEntry) -> bool {
        let driver = entry.driver.as_str();
        let owner = entry.owner.and_then(|(owner, _)| self.member(owner));
        owner.is_some_and(|owner| !owner.drivers.contains(driver))
            && self
                .members
                .values()
                .any(|row| row.candidate.drivers.contains(driver) && self.can(row.candidate, driver))
    }

    /// Whether the cluster must go to its pinned member or its restarted owner.
    pub(super) fn has_fixed_owner(&self, entry: &ClusterEntry) -> bool {
        self.fixed_owner(entry).is_some()
    }

    fn fixed_owner(&self, entry: &ClusterEntry) -> Option<(MemberId, Choice)> {
        let is_eligible = |member: MemberId| self.ineligible(member, &entry.driver).is_none();
        if let Some(pin) = entry.pin
            && is_eligible(pin)
        {
            return Some((pin, Choice::Pin));
        }
        let (owner, _) = entry.owner?;
        is_eligible(owner).then_some((owner, Choice::Own))
    }

    /// Chooses the next owner of a cluster.
    pub(super) fn choose_owner(&self, entry: &ClusterEntry) -> Result<(MemberId, Choice), Ineligible> {
        if let Some(fixed_owner) = self.fixed_owner(entry) {
            return Ok(fixed_owner);
        }
        let fits = || self.members.values().filter(|row| self.can(row.candidate, &entry.driver));
        let by_share = |row: &&Row<'_>| {
            let candidate = row.candidate;
            let elsewhere = entry.zone.is_empty() || candidate.zone != entry.zone;
            (self.share(row, entry.work), elsewhere, self.zone_share(&candidate.zone), candidate.member)
        };
        let near = fits()
            .filter(|row| !entry.zone.is_empty() && row.candidate.zone == entry.zone)
            .min_by_key(by_share);
        let lacking =
            if engine_id::split(&entry.driver).1.is_some() { Choice::Engine } else { Choice::Driver };
        let choice = |usual| if self.misplaced(entry) { lacking } else { usual };
        if let Some(near) = near.filter(|near| !self.exceeds(self.share(near, entry.work), BOUND)) {
            return Ok((near.candidate.member, choice(Choice::Zone)));
        }
        let least_loaded =
            fits().min_by_key(by_share).ok_or_else(|| self.common_ineligibility(&entry.driver))?;
        Ok((least_loaded.candidate.member, choice(Choice::Least)))
    }

    /// Returns the reason no member is eligible.
    fn common_ineligibility(&self, driver: &str) -> Ineligible {
        let mut reasons = self.members.keys().filter_map(|member| self.ineligible(*member, driver));
        let first = reasons.next().unwrap_or(Ineligible::Member);
        if reasons.all(|ineligible| ineligible == first) { first } else { Ineligible::Mixed }
    }

    fn share(&self, row: &Row<'_>, more: u64) -> Share {
        Share { work: row.now.work + more, weight: weight(row.candidate) }
    }

    /// Returns the share of a zone. Spreading work across zones limits the cost of losing one.
    fn zone_share(&self, zone: &str) -> Share {
        let there = self.members.values().filter(|row| row.candidate.zone == zone);
        there.fold(Share { work: 0, weight: 0 }, |sum, row| Share {
            work: sum.work + row.now.work,
            weight: sum.weight + weight(row.candidate),
        })
    }

    /// Whether a share exceeds this percentage of the mean.
    fn exceeds(&self, share: Share, per_cent: u64) -> bool {
        u128::from(share.work) * u128::from(self.weight) * 100
            > u128::from(per_cent) * u128::from(self.total) * u128::from(share.weight)
    }

    /// Moves a cluster.
    pub(super) fn move_to(
        &mut self,
        entry: &ClusterEntry,
        to: MemberId,
        reason: Reason,
        choice: Choice,
    ) -> Move {
        let from = entry.owner.map(|(member, _)| member);
        if let Some(row) = from.and_then(|from| self.members.get_mut(&from)) {
            if reason.planned() {
                row.now.take(entry.work);
            } else {
                // A cluster that must be assigned was not counted for its last owner.
                row.before.add(entry.work);
            }
        }
        if let Some(row) = self.members.get_mut(&to) {
            row.now.add(entry.work);
        }
        Move {
            cluster: entry.cluster,
            name: entry.name.clone(),
            from,
            to,
            incarnation: self.member(to).map_or(0, |member| member.incarnation),
            epoch: entry.epoch,
            reason,
            choice,
            work: entry.work,
        }
    }

    /// Returns the most loaded eligible member above this percentage of the mean.
    pub(super) fn most_loaded(&self, per_cent: u64, except: &[MemberId]) -> Option<MemberId> {
        let over = self
            .members
            .values()
            .filter(|row| accepts_clusters(row.candidate) && !except.contains(&row.candidate.member));
        let over = over.filter(|row| self.exceeds(self.share(row, 0), per_cent));
        over.max_by_key(|row| (self.share(row, 0), std::cmp::Reverse(row.candidate.member)))
            .map(|row| row.candidate.member)
    }

    /// Returns the eligible members other than `except`, least loaded first.
    pub(super) fn least_loaded(&self, except: MemberId) -> Vec<MemberId> {
        let mut all: Vec<&Row<'_>> = self
            .members
            .values()
            .filter(|row| accepts_clusters(row.candidate) && row.candidate.member != except)
            .collect();
        all.sort_by_key(|row| {
            (self.share(row, 0), self.zone_share(&row.candidate.zone), row.candidate.member)
        });
        all.iter().map(|row| row.candidate.member).collect()
    }

    /// Returns a member's headroom (`Ok`) or excess (`Err`) relative to this percentage of the mean.
    pub(super) fn room(&self, member: MemberId, per_cent: u64) -> Result<u64, u64> {
        let Some(row) = self.members.get(&member) else { return Ok(0) };
        let weighed = u128::from(per_cent) * u128::from(self.total) * u128::from(weight(row.candidate));
        let limit = u64::try_from(weighed / (u128::from(self.weight.max(1)) * 100)).unwrap_or(u64::MAX);
        if row.now.work > limit { Err(row.now.work - limit) } else { Ok(limit - row.now.work) }
    }

    /// Whether `to` with this much more would have a smaller share than `from` has.
    pub(super) fn improves(&self, from: MemberId, to: MemberId, work: u64) -> bool {
        let (Some(from), Some(to)) = (self.members.get(&from), self.members.get(&to)) else { return false };
        self.share(to, work) < self.share(from, 0)
    }

    pub(super) fn loads(&self) -> Vec<MemberLoad> {
        let member_load = |row: &Row<'_>| MemberLoad {
            candidate: row.candidate.clone(),
            before: row.before,
            after: row.now,
        };
        self.members.values().map(member_load).collect()
    }
}

impl Load {
    pub(crate) fn add(&mut self, work: u64) {
        self.clusters += 1;
        self.work += work;
    }

    fn add_all(&mut self, other: &Self) {
        self.clusters += other.clusters;
        self.work += other.work;
    }

    pub(crate) fn take(&mut self, work: u64) {
        self.clusters = self.clusters.saturating_sub(1);
        self.work = self.work.saturating_sub(work);
    }
}
