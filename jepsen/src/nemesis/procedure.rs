//! The parameters of the faults that take several steps or an operator. `chaos::faults` carries them out.

use super::{
    damage::{Damage, FileKind, Method},
    schedule::one_of,
    spec::{FaultKind, FaultSpec},
};
use crate::RandomSource;

/// Longer than an idempotency key lasts.
pub const TWO_DAYS: i64 = 2 * 86_400;
/// Clock offsets of new hosts, in seconds. A host that is more than an hour behind would reject the
/// certificates as not yet valid.
const SKEWS: [i64; 4] = [-1800, 7200, TWO_DAYS, TWO_DAYS];

/// A change of the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// `jeroboam member promote`
    Promote,
    /// `jeroboam member demote`
    Demote,
    /// `jeroboam member replace`
    Replace,
}

/// Work on a healthy group that goes wrong, and must lose nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Maintenance {
    /// The leader is killed during this change.
    MembershipChange(Change),
    /// A member whose clock is this many seconds ahead replaces another, and takes the leadership.
    SkewedJoin(i64),
    /// A second host starts with a member's certificate and used join token.
    UsedToken,
}

impl Maintenance {
    /// The kinds, each as often as its share of the runs.
    pub(super) const KINDS: [FaultKind; 4] = [
        FaultKind::MembershipChange,
        FaultKind::MembershipChange,
        FaultKind::SkewedJoin,
        FaultKind::UsedToken,
    ];

    pub(super) fn generate(kind: FaultKind, rng: &mut RandomSource) -> Self {
        match kind {
            FaultKind::SkewedJoin => Self::SkewedJoin(one_of(&SKEWS, rng)),
            FaultKind::UsedToken => Self::UsedToken,
            _ => Self::MembershipChange(one_of(&[Change::Promote, Change::Demote, Change::Replace], rng)),
        }
    }

    /// The procedure without its parameters.
    #[must_use]
    pub fn kind(self) -> FaultKind {
        match self {
            Self::MembershipChange(_) => FaultKind::MembershipChange,
            Self::SkewedJoin(_) => FaultKind::SkewedJoin,
            Self::UsedToken => FaultKind::UsedToken,
        }
    }
}

/// The situation of the members that keep their data in a [`MajorityLoss`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Survivors {
    /// They hold all writes, and the victims reach them.
    Reachable,
    /// They hold all writes, but are cut off while the victims restart.
    CutOff,
    /// They were cut off before the victims' copies and last writes were made, and are reachable again when
    /// the victims restart.
    Lagging,
}

/// Data faults on a quorum at once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MajorityLoss {
    /// The fault of each victim.
    pub faults: Vec<FaultSpec>,
    /// The situation of the other members.
    pub survivors: Survivors,
    /// Whether the leader is among the victims.
    pub hits_leader: bool,
}

/// An event that may cost acknowledged writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Disaster {
    /// A quorum loses data.
    MajorityLoss(MajorityLoss),
    /// The group is rebuilt from a backup, on hosts whose clocks are this many seconds ahead.
    Restore(Vec<i64>),
}

impl Disaster {
    /// The kinds, each as often as its share of the runs.
    pub(super) const KINDS: [FaultKind; 3] =
        [FaultKind::MajorityLoss, FaultKind::MajorityLoss, FaultKind::Restore];

    pub(super) fn generate(kind: FaultKind, members: usize, rng: &mut RandomSource) -> Self {
        if kind == FaultKind::Restore {
            // A restore refuses a clock that is behind the backup's time.
            let first = one_of(&[0, 7200, TWO_DAYS], rng);
            return Self::Restore(
                std::iter::once(first).chain((1..members).map(|_| one_of(&SKEWS, rng))).collect(),
            );
        }
        let position = usize::try_from(rng.between(0, 1 << 31)).unwrap_or(0);
        let truncate =
            FaultSpec::Damage(Damage { file: FileKind::LogWal, method: Method::Truncate, position });
        let choices = [FaultSpec::Revert, FaultSpec::Revert, FaultSpec::Rollback, truncate, FaultSpec::Wipe];
        // One cause, such as a storage outage, often hits all victims in the same way.
        let drawn = one_of(&choices, rng);
        let common = rng.percent(60).then_some(drawn);
        let faults = (0..=members / 2).map(|_| common.unwrap_or_else(|| one_of(&choices, rng))).collect();
        let survivors = one_of(&[Survivors::Reachable, Survivors::CutOff, Survivors::Lagging], rng);
        Self::MajorityLoss(MajorityLoss { faults, survivors, hits_leader: rng.percent(70) })
    }

    /// The procedure without its parameters.
    pub fn kind(&self) -> FaultKind {
        match self {
            Self::MajorityLoss(_) => FaultKind::MajorityLoss,
            Self::Restore(_) => FaultKind::Restore,
        }
    }
}

impl MajorityLoss {
    /// Whether no member can know of the loss, whatever the product does.
    ///
    /// The survivors must have seen none of the lost writes. Then either they form a quorum with the victims
    /// that have no trace of their rollback, or all victims were rolled back: a majority of copied
    /// directories looks like a group that was moved.
    pub fn is_undetectable(&self, members: usize) -> bool {
        let unaware = members - self.faults.iter().filter(|fault| **fault != FaultSpec::Revert).count();
        let all_rolled_back = self.faults.iter().all(|fault| fault.kind() == FaultKind::Rollback);
        self.survivors == Survivors::Lagging && (unaware > members / 2 || all_rolled_back)
    }

    /// Whether the victims can elect a leader and acknowledge writes before a survivor can object.
    pub fn can_diverge(&self) -> bool {
        self.survivors == Survivors::CutOff && self.faults.iter().all(|fault| *fault == FaultSpec::Revert)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_is_undetectable_only_without_any_witness() {
        use FaultSpec::{Revert, Rollback, Wipe};
        let undetectable = |faults: &[FaultSpec], survivors| {
            MajorityLoss { faults: faults.to_vec(), survivors, hits_leader: true }
                .is_undetectable(2 * faults.len() - 1)
        };
        for faults in [&[Revert, Revert][..], &[Rollback, Rollback], &[Revert, Wipe], &[Revert, Wipe, Wipe]] {
            assert!(undetectable(faults, Survivors::Lagging), "{faults:?}");
            assert!(
                !undetectable(faults, Survivors::CutOff) && !undetectable(faults, Survivors::Reachable),
                "{faults:?}"
            );
        }
        for faults in [&[Wipe, Wipe][..], &[Rollback, Wipe], &[Rollback, Rollback, Wipe]] {
            assert!(!undetectable(faults, Survivors::Lagging), "{faults:?}");
        }
    }
}
