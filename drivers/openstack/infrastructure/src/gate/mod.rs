//! The gate for destructive calls. Pure.
//!
//! The planner can add no call but through `check`. Condemnation is final, so a master passes
//! [`Retirement`]'s checks before it. Missing information closes the gate.

mod balancer;
mod masters;
mod quota;

pub(crate) use balancer::check_balancer;
pub(crate) use masters::review;
pub use masters::{Clearance, Overlap, Retirement};

use crate::{
    ledger::{Entry, Ledger},
    observation::{Claim, Health, Observation, Parts, Presence, Resource},
    plan::Action,
    role::Kind,
};

/// The reason why masters must stay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Objection {
    /// It may end by itself.
    Transient(String),
    /// It needs a user or an operator.
    Final(String),
}

/// Returns the resource of an entry, if it has one. One that cannot be read is an objection.
fn read<'a>(entry: Option<&Entry>, observation: &'a Observation) -> Result<Option<&'a Resource>, Objection> {
    let Some(entry) = entry.filter(|entry| entry.id.is_some()) else { return Ok(None) };
    match observation.presence(entry, u64::MAX) {
        Presence::Present(resource) => Ok(Some(resource)),
        Presence::Absent => Ok(None),
        Presence::Unknown => Err(Objection::Transient(observation.unreadable(entry))),
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Permit,
    /// A later pass may know more.
    Wait,
    /// Never: the resource is a user's now, for this reason.
    Keep(String),
    /// The server's volume goes to a successor. Nova deletes a server whose host is down only on paper, and
    /// both would write to it.
    StopFirst,
}

/// Judges a call for the resource of `entry`.
pub(crate) fn check(action: &Action, entry: &Entry, ledger: &Ledger, observation: &Observation) -> Verdict {
    let permit_if = |is_safe: bool| if is_safe { Verdict::Permit } else { Verdict::Wait };
    let Some(resource) = observation.resource(entry) else {
        return permit_if(matches!(action, Action::Create(_)));
    };
    match (action, &resource.parts) {
        (Action::Create(_) | Action::AddRules(_) | Action::AttachSubnet(_), _) => Verdict::Permit,
        (Action::AddListener { .. } | Action::AddPool { .. } | Action::AddMonitor { .. }, _) => {
            Verdict::Permit
        }
        // Each of these would replace what a user has set.
        (Action::SetGateway(_), _) => permit_if(resource.lacks_gateway),
        (Action::SetGroups(_), _) => permit_if(resource.security_groups.as_ref().is_some_and(Vec::is_empty)),
        (Action::SetAddressPair(_), _) => permit_if(resource.lacks_address_pairs),
        (Action::Associate(_), _) => permit_if(resource.port.is_none()),
        (Action::DeleteRule(id), Parts::Rules(rules)) => {
            permit_if(rules.iter().any(|rule| rule.id == *id && rule.is_ours))
        }
        (Action::SetMembers { members, foreign, .. }, Parts::Pool { members: present, .. }) => {
            let mut removed =
                present.iter().filter(|(key, _)| !members.contains(*key) && !foreign.contains(*key));
            permit_if(!members.is_empty() && removed.all(|(_, member)| member.is_ours))
        }
        (Action::DeleteRule(_) | Action::SetMembers { .. }, _) => Verdict::Wait,
        (Action::Stop | Action::ClearRoutes | Action::DetachSubnet(_), _) => permit_if(entry.is_leaving()),
        (Action::Delete, _) => check_deletion(entry, resource, ledger),
    }
}

fn check_deletion(entry: &Entry, resource: &Resource, ledger: &Ledger) -> Verdict {
    if !entry.is_leaving() {
        return Verdict::Wait;
    }
    if let Claim::Claimed(reason) = &resource.claim {
        return Verdict::Keep(reason.clone());
    }
    let mut parts = entry.uses.iter().filter_map(|serial| ledger.entry(*serial));
    let has_live_volume = parts.any(|part| part.role.kind() == Kind::Volume && part.state.is_live());
    match entry.role.kind() {
        Kind::FloatingIp | Kind::Port | Kind::Volume if resource.claim == Claim::Unchecked => Verdict::Wait,
        Kind::Server if resource.health == Health::Ready && has_live_volume => Verdict::StopFirst,
        _ => Verdict::Permit,
    }
}
