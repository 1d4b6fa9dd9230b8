//! The state of a cluster's resources, for its health. Pure.

use std::collections::BTreeMap;

use crate::{
    diagnosis::{self, Cause},
    gate::{self, Objection},
    ledger::Ledger,
    observation::{Observation, Presence},
    report::Problem,
    role::Role,
    spec::{Node, NodeId, Spec, Tier},
};

/// The result of [`Reconciler::repair`](crate::Reconciler::repair).
#[derive(Clone, Debug, Default)]
pub struct Inspection {
    /// The roles that it has repaired, and the problems.
    pub repairs: Vec<Result<Role, Problem>>,
    /// Why the load balancer is not known to forward to every master, as seen before the repairs.
    pub balancer: Option<String>,
    /// Whether that may end by itself.
    pub is_transient: bool,
    /// Whether a service could not be read.
    pub is_partial: bool,
    /// The shared resources that have been deleted, and that can be replaced.
    pub missing: Vec<Role>,
    /// The API's port, if the recorded floating IP was not on it before the repairs.
    pub api_port_without_address: Option<String>,
    /// The largest set of masters on one host, if it has several.
    pub on_one_host: Vec<NodeId>,
    /// The nodes whose floating IP has been deleted, unless that is the API's.
    pub without_address: Vec<NodeId>,
    /// The states that can explain an outage.
    pub causes: Vec<Cause>,
}

impl Inspection {
    pub(crate) fn of(spec: &Spec, ledger: &Ledger, observation: &Observation, now_ms: u64) -> Self {
        let lacks = |role: &Role| {
            let is_gone = match ledger.live(role) {
                Some(entry) => matches!(observation.presence(entry, now_ms), Presence::Absent),
                None => true,
            };
            spec.wants(role) && is_gone
        };
        let mut missing = vec![spec.api_role(), Role::Ipv6Subnet, Role::Router];
        if spec.has_all_rules() {
            missing.extend([Tier::Masters, Tier::Workers].map(Role::SecurityGroup));
        }
        missing.retain(lacks);
        let objection = gate::check_balancer(spec, ledger, observation, spec.pool_masters()).err();
        let has_lost_address = |(id, node): &(&NodeId, &Node)| {
            let is_api = spec.balancer.is_none() && node.tier == Tier::Masters;
            !is_api && node.booted_address.is_some() && lacks(&Role::Address((*id).clone()))
        };
        Self {
            without_address: spec.nodes.iter().filter(has_lost_address).map(|(id, _)| id.clone()).collect(),
            repairs: Vec::new(),
            is_transient: matches!(objection, Some(Objection::Transient(_))),
            balancer: objection.map(|(Objection::Final(reason) | Objection::Transient(reason))| reason),
            api_port_without_address: api_port_without_address(spec, ledger, observation, lacks),
            is_partial: !observation.errors.is_empty(),
            missing,
            causes: diagnosis::causes(spec, ledger, observation, now_ms),
            on_one_host: masters_on_one_host(spec, ledger, observation),
        }
    }
}

fn api_port_without_address(
    spec: &Spec,
    ledger: &Ledger,
    observation: &Observation,
    lacks: impl Fn(&Role) -> bool,
) -> Option<String> {
    let (address, target) = if spec.balancer.is_some() {
        (Role::BalancerAddress, spec.api_role())
    } else {
        let master = spec.masters().next()?;
        (Role::Address(master.clone()), Role::Port(master.clone()))
    };
    let find = |role: &Role| observation.resource(ledger.live(role)?);
    let port = find(&target)?.port.as_ref()?;
    let has_moved = find(&address).is_some_and(|address| address.port.as_ref() != Some(port));
    (has_moved || lacks(&address)).then(|| port.clone())
}

fn masters_on_one_host(spec: &Spec, ledger: &Ledger, observation: &Observation) -> Vec<NodeId> {
    let mut by_host: BTreeMap<&String, Vec<NodeId>> = BTreeMap::new();
    for node in spec.masters() {
        if let Some(entry) = ledger.live(&Role::Server(node.clone()))
            && let Some(server) = observation.resource(entry)
            && let Some(host) = &server.host
        {
            by_host.entry(host).or_default().push(node.clone());
        }
    }
    let shared = by_host.into_values().filter(|masters| masters.len() > 1);
    shared.max_by_key(Vec::len).unwrap_or_default()
}
