//! Judges a status report. It is computed by the command, so that it also works on the report of an older
//! member.

use std::collections::BTreeSet;

use api::{Condition, Severity};
use serde::Serialize;

use super::{MemberRow, Report};
use crate::server::conditions::kind;

/// The state of the Raft group, as one member sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// Every member is ready, and nothing is changing.
    Healthy,
    /// Requests succeed, but a member is down or not ready, or the voters are changing.
    Degraded,
    /// Reads succeed, and an operator must act.
    Alarm,
    /// The asked member cannot serve requests.
    #[serde(rename = "cannot write")]
    CannotWrite,
}

impl Report {
    /// Returns the overall verdict.
    pub fn health(&self) -> Health {
        if self.outage().is_some() {
            Health::CannotWrite
        } else if !self.alarms.is_empty() {
            Health::Alarm
        } else if self.is_degraded() {
            Health::Degraded
        } else {
            Health::Healthy
        }
    }

    fn is_degraded(&self) -> bool {
        self.stale_ms.is_some() || self.is_joint() || self.members.iter().any(MemberRow::is_missing)
    }

    /// Returns the reasons not to restart the asked member: kinds of conditions, and `degraded`. Unlike the
    /// health, this ignores the alarms that a restart does not make worse, because their remedy may need one.
    pub fn restart_obstacles(&self) -> BTreeSet<&str> {
        let forbidding = self.conditions.iter().flatten().filter(|one| one.forbids_restart(self.asked));
        let mut obstacles = BTreeSet::from_iter(forbidding.map(|condition| condition.kind.as_str()));
        if self.conditions.is_none() && !self.alarms.is_empty() {
            obstacles.insert(kind::RAFT.0);
        }
        if self.outage().is_some() || self.is_degraded() {
            obstacles.insert("degraded");
        }
        obstacles
    }

    /// Returns the conditions that are not alarms.
    pub fn warnings(&self) -> impl Iterator<Item = &Condition> {
        self.conditions.iter().flatten().filter(|condition| condition.severity == Severity::Warning)
    }

    /// Returns the reason why the asked member cannot write, if any.
    pub fn outage(&self) -> Option<&str> {
        match (&self.unready, self.leader) {
            (Some(reason), _) => Some(reason),
            (None, None) => Some("no leader is known"),
            // A linearizable read proves a quorum, even if this member cannot reach it itself.
            (None, Some(_)) => (self.stale_ms.is_some() && self.spare(|member| member.reachable).is_none())
                .then_some("no quorum of the voters responds"),
        }
    }

    /// Describes each voter that responds, but is of no use to a quorum until it is repaired.
    pub fn abstentions(&self) -> impl Iterator<Item = String> {
        self.members.iter().filter(|member| member.voter).filter_map(|member| {
            let reason = member
                .unready
                .as_deref()
                .filter(|reason| reason.starts_with(raft::Unready::Repairing.as_str()))?;
            Some(format!("member {} is up, but does not vote: {reason}", member.number))
        })
    }

    /// Whether two sets of voters each need a majority.
    pub fn is_joint(&self) -> bool {
        self.voter_sets.len() > 1
    }

    /// Returns the sets of voters of which each needs a majority.
    pub fn quorums(&self) -> Vec<Vec<u64>> {
        let voters =
            || vec![self.members.iter().filter(|member| member.voter).map(|member| member.number).collect()];
        if self.voter_sets.is_empty() { voters() } else { self.voter_sets.clone() }
    }

    /// Returns how many more voters may fail, whichever they are.
    pub fn tolerated_failures(&self) -> usize {
        self.spare(|member| !member.is_missing()).unwrap_or(0)
    }

    /// Returns the number of voters that `count` beyond a majority, in the weakest set. `None` if one has no
    /// majority.
    fn spare(&self, count: impl Fn(&MemberRow) -> bool) -> Option<usize> {
        let counted = |set: &[u64]| {
            self.members.iter().filter(|member| set.contains(&member.number) && count(member)).count()
        };
        self.quorums().iter().map(|set| counted(set).checked_sub(set.len() / 2 + 1)).min().flatten()
    }
}

impl MemberRow {
    /// Whether it has joined, and does not respond or is not ready.
    pub fn is_missing(&self) -> bool {
        self.role != "invited" && (!self.reachable || self.unready.is_some())
    }
}
