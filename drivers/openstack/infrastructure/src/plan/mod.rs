//! Decides the next changes and calls: a pure function of the spec, the ledger, the observation and the time.
//!
//! The phases work on a copy of the ledger, so each sees the changes of those before it. The calls are valid
//! only after the changes have been committed.

mod create;
mod delete;
mod drift;
mod priority;
pub(crate) mod quota;
mod review;
pub(crate) mod room;

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    gate::{self, Verdict},
    ledger::{Change, Entry, InvalidChange, Ledger, State},
    observation::{Health, Observation, Permission, Presence, Resource},
    report::{Problem, Report},
    role::Role,
    spec::{Balancer, Spec},
};

/// A deletion is refused for some seconds after that of the resource's server. Later, a user is in the way.
pub(crate) const REFUSED_FOR_GOOD_MS: u64 = 30_000;
/// The most calls that a pass makes to one service.
const BATCH: usize = 200;

/// A call for the resource of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// With the resources of the prerequisites.
    Create(BTreeMap<Role, Resource>),
    Delete,
    /// Shuts a server down.
    Stop,
    /// Removes the static routes of a router.
    ClearRoutes,
    AddRules(Vec<Permission>),
    DeleteRule(String),
    /// Gives a router an interface on this subnet.
    AttachSubnet(String),
    DetachSubnet(String),
    /// Connects a router to this external network.
    SetGateway(String),
    /// Puts a port into these security groups.
    SetGroups(Vec<String>),
    /// Lets a port send from this address too.
    SetAddressPair(String),
    /// Gives a load balancer the API's listener. `subnet` is the range of the nodes.
    AddListener {
        settings: Balancer,
        subnet: String,
    },
    AddPool {
        settings: Balancer,
        listener: String,
    },
    AddMonitor {
        pool: String,
    },
    /// Points a floating IP at this port.
    Associate(String),
    SetMembers {
        pool: String,
        subnet: String,
        members: BTreeSet<(String, u16)>,
        /// The members that stay because they may be a user's. Octavia deletes all that a request omits.
        foreign: BTreeSet<(String, u16)>,
    },
}

impl Action {
    /// Says what happens to the resource, after "would".
    pub(crate) fn effect(&self) -> &'static str {
        match self {
            Self::Create(_) => "be created",
            Self::Delete => "be deleted",
            Self::Stop => "be stopped",
            Self::ClearRoutes => "lose its routes",
            Self::AddRules(_) => "get further rules",
            Self::DeleteRule(_) => "lose a rule",
            Self::AttachSubnet(_) => "get an interface on the subnet",
            Self::DetachSubnet(_) => "lose its interface on the subnet",
            Self::SetGateway(_) => "get a gateway",
            Self::SetGroups(_) => "get a security group",
            Self::SetAddressPair(_) => "get an allowed address pair",
            Self::AddListener { .. } => "get a listener",
            Self::AddPool { .. } => "get a pool",
            Self::AddMonitor { .. } => "get a health monitor",
            Self::Associate(_) => "be associated with its port",
            Self::SetMembers { .. } => "get the masters as its members",
        }
    }
}

/// An action, and the entry that it is for.
#[derive(Debug)]
pub(crate) struct Call {
    pub serial: u64,
    pub action: Action,
}

#[derive(Debug)]
pub(crate) struct Plan {
    pub changes: Vec<Change>,
    /// By the name of their service.
    pub actions: BTreeMap<&'static str, Vec<Call>>,
    /// The roles that fit into the quota, and still have no entry.
    pub admitted: BTreeSet<Role>,
    pub report: Report,
}

/// Without a spec, everything is deleted.
pub(crate) fn plan(
    cluster: &str,
    spec: Option<&Spec>,
    ledger: &Ledger,
    observation: &Observation,
    now_ms: u64,
) -> Result<Plan, InvalidChange> {
    let mut planner = Planner::new(spec, ledger, observation, now_ms);
    planner.resolve_intents(cluster)?;
    planner.review_resources()?;
    planner.delete()?;
    let mut admitted = BTreeSet::new();
    if let Some(spec) = spec {
        planner.repair(spec, false);
        admitted = planner.create(spec)?;
        planner.defer_rules();
    }
    let Planner { ledger, changes, actions, problems, pending, .. } = planner;
    let report = Report { pending, problems, ..Report::of(spec, &ledger, observation, now_ms) };
    Ok(Plan { changes, actions, admitted, report })
}

/// Plans only the calls that repair drift, which need no commit.
pub(crate) fn plan_repairs(
    spec: &Spec,
    ledger: &Ledger,
    observation: &Observation,
    now_ms: u64,
    is_idle: bool,
) -> (Vec<Call>, Vec<Problem>) {
    let mut planner = Planner::new(Some(spec), ledger, observation, now_ms);
    planner.repair(spec, is_idle);
    (planner.actions.into_values().flatten().collect(), planner.problems)
}

/// A resource on which others can build.
struct Usable<'a> {
    serial: u64,
    resource: &'a Resource,
}

struct Planner<'a> {
    spec: Option<&'a Spec>,
    ledger: Ledger,
    observation: &'a Observation,
    now_ms: u64,
    /// Judged by the ledger from before this pass.
    is_starting: bool,
    changes: Vec<Change>,
    actions: BTreeMap<&'static str, Vec<Call>>,
    problems: Vec<Problem>,
    pending: BTreeSet<Role>,
}

impl<'a> Planner<'a> {
    fn new(spec: Option<&'a Spec>, ledger: &Ledger, observation: &'a Observation, now_ms: u64) -> Self {
        let mut problems = Vec::new();
        // The kinds of one service often fail alike.
        for error in BTreeSet::from_iter(observation.errors.values()) {
            problems.push(Problem { role: None, group: None, message: error.clone() });
        }
        for entry in ledger.entries() {
            if let Some(error) = observation.error(entry) {
                problems.push(Problem::of(&entry.role, error.clone()));
            }
        }
        Self {
            spec,
            ledger: ledger.clone(),
            observation,
            now_ms,
            is_starting: priority::is_starting(ledger),
            changes: Vec::new(),
            actions: BTreeMap::new(),
            problems,
            pending: BTreeSet::new(),
        }
    }

    fn change(&mut self, change: Change) -> Result<(), InvalidChange> {
        self.ledger.apply_one(self.now_ms, &change)?;
        self.changes.push(change);
        Ok(())
    }

    /// Whether the pass can make another call to a role's service.
    fn has_room(&self, role: &Role) -> bool {
        self.actions.get(role.kind().service()).is_none_or(|actions| actions.len() < BATCH)
    }

    /// Notes that a later pass can advance a role.
    fn wait(&mut self, role: &Role) {
        self.pending.insert(role.clone());
    }

    /// Adds a call if the gate permits it. Returns the reason if the resource is to be left to a user.
    fn act(&mut self, role: &Role, serial: u64, action: Action) -> Option<String> {
        self.wait(role);
        let entry = self.ledger.entry(serial)?;
        let action = match gate::check(&action, entry, &self.ledger, self.observation) {
            Verdict::Permit => action,
            Verdict::StopFirst => Action::Stop,
            Verdict::Wait => return None,
            Verdict::Keep(reason) => return Some(reason),
        };
        if self.has_room(role) {
            self.actions.entry(role.kind().service()).or_default().push(Call { serial, action });
        }
        None
    }

    fn problem(&mut self, role: &Role, message: String) {
        self.problems.push(Problem::of(role, message));
    }

    /// Copies of the entries in these states, so that the ledger can change meanwhile.
    fn entries(&self, states: &[State]) -> Vec<Entry> {
        self.ledger.entries().filter(|entry| states.contains(&entry.state)).cloned().collect()
    }

    fn age_ms(&self, time_ms: u64) -> u64 {
        self.now_ms.saturating_sub(time_ms)
    }

    fn presence(&self, entry: &Entry) -> Presence<'a> {
        self.observation.presence(entry, self.now_ms)
    }

    /// The resource of a role, if others can build on it now.
    fn usable(&self, role: &Role) -> Option<Usable<'a>> {
        let entry = self.ledger.live(role)?;
        let resource = self.observation.resource(entry)?;
        let is_ready =
            matches!(entry.state, State::Ready | State::Borrowed) && resource.health == Health::Ready;
        is_ready.then_some(Usable { serial: entry.serial, resource })
    }
}
