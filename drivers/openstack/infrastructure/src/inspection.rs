//! The state of an idle cluster's resources, for its health. Pure.

use std::collections::BTreeMap;

use crate::{
    gate::{self, Objection},
    ledger::Ledger,
    observation::{Observation, Presence},
    report::Problem,
    role::Role,
    spec::{NodeId, Spec},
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
}

impl Inspection {
    pub(crate) fn of(spec: &Spec, ledger: &Ledger, observation: &Observation, now_ms: u64) -> Self {
        let lacks = |role| {
            spec.wants(&role)
                && ledger
                    .live(&role)
                    .is_none_or(|entry| matches!(observation.presence(entry, now_ms), Presence::Absent))
        };
        let objection = gate::check_balancer(spec, ledger, observation, spec.pool_masters()).err();
        let api = match &spec.balancer {
            Some(_) => Some((Role::BalancerAddress, spec.api_role())),
            None => spec.masters().next().map(|node| (Role::Address(node.clone()), Role::Port(node.clone()))),
        };
        let api_port_without_address = api.and_then(|(address, target)| {
            let find = |role| observation.resource(ledger.live(role)?);
            let port = find(&target)?.port.as_ref()?;
            let has_moved = find(&address).is_some_and(|address| address.port.as_ref() != Some(port));
            (has_moved || lacks(address.clone())).then(|| port.clone())
        });
        let mut hosts: BTreeMap<&String, Vec<NodeId>> = BTreeMap::new();
        for node in spec.masters() {
            if let Some(host) = ledger
                .live(&Role::Server(node.clone()))
                .and_then(|entry| observation.resource(entry)?.host.as_ref())
            {
                hosts.entry(host).or_default().push(node.clone());
            }
        }
        Self {
            repairs: Vec::new(),
            is_transient: matches!(objection, Some(Objection::Transient(_))),
            balancer: objection.map(|(Objection::Final(reason) | Objection::Transient(reason))| reason),
            api_port_without_address,
            is_partial: !observation.errors.is_empty(),
            missing: [spec.api_role(), Role::Ipv6Subnet]
                .into_iter()
                .filter(|role| lacks(role.clone()))
                .collect(),
            on_one_host: hosts
                .into_values()
                .filter(|masters| masters.len() > 1)
                .max_by_key(Vec::len)
                .unwrap_or_default(),
        }
    }
}
