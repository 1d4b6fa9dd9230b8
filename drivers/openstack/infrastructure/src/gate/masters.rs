//! Decides whether masters may be given up, from all that the cloud can tell beforehand.
//!
//! Most checks protect an API that works. They are skipped if the servers that go do not serve it, because
//! nothing is lost then, and a refusal would only keep out the repair.

use std::collections::BTreeSet;

use model::cluster::quorum::{MasterStep, Membership};
use serde::{Deserialize, Serialize};

use super::{Objection, balancer::check_balancer, quota::check_quota, read};
use crate::{
    ledger::{Entry, Ledger},
    observation::{Observation, Resource},
    role::Role,
    spec::{NodeId, Spec, Tier},
};

/// The request to give up the servers of some masters.
#[derive(Clone, Copy, Debug)]
pub struct Retirement<'a> {
    /// The spec with their present servers.
    pub before: &'a Spec,
    /// The spec with their successors, if they get any.
    pub after: &'a Spec,
    /// The masters whose servers go.
    pub leaving: &'a [NodeId],
    /// etcd's members, as far as the caller knows them.
    pub membership: &'a Membership,
    /// The changes of those. A restore has none, and neither has a single master.
    pub steps: &'a [MasterStep<'a>],
    /// Whether the servers that go have ever served the API.
    pub has_served: bool,
}

/// The part of a successor that is created while its predecessor runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Overlap {
    /// Its port, and its member of the pool.
    Port,
    /// Everything.
    Server,
}

/// The permission to give up masters, which only the gate issues.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Clearance {
    /// How much of the successors can exist first.
    pub overlap: Option<Overlap>,
    /// Whether the successors that exist would leave the masters on fewer hosts.
    pub is_crowded: bool,
}

/// One request, with what is known to judge it.
struct Review<'a> {
    request: Retirement<'a>,
    ledger: &'a Ledger,
    observation: &'a Observation,
    /// The leaving masters that get a new server.
    replaced: Vec<&'a NodeId>,
    /// Whether that is a single master, whose successor takes over its port and volume.
    is_permanent: bool,
}

pub(crate) fn review(
    request: Retirement<'_>,
    ledger: &Ledger,
    observation: &Observation,
) -> Result<Clearance, Objection> {
    let after = request.after;
    let replaced = Vec::from_iter(request.leaving.iter().filter(|node| after.nodes.contains_key(node)));
    let is_permanent = replaced.iter().any(|node| after.is_permanent(node));
    let review = Review { request, ledger, observation, replaced, is_permanent };

    let stops_a_server = review.check_leaving_servers()?;
    let is_serving = request.has_served && stops_a_server;
    review.check_prerequisites(is_serving)?;
    if is_serving {
        review.check_built_successors()?;
        review.check_egress()?;
    }
    let staying = if stops_a_server { review.check_quorum()? } else { Vec::new() };
    if is_serving && !is_permanent {
        let built = review.replaced.iter().copied().filter(|node| ledger.has_outgoing(node));
        check_balancer(after, ledger, observation, staying.iter().copied().chain(built))?;
    }
    let stops_api = is_serving && staying.is_empty();
    let affordable = check_quota(request, ledger, observation, stops_api)?;

    let can_overlap = is_serving && !is_permanent && review.replaced.len() == request.leaving.len();
    let overlap = match affordable {
        Some(_) if can_overlap && review.needs_same_host() => Some(Overlap::Port),
        Some(overlap) if can_overlap => Some(overlap),
        _ => None,
    };
    Ok(Clearance { overlap, is_crowded: review.is_crowded() })
}

fn runs(server: Option<&Resource>) -> bool {
    server.is_some_and(|server| server.health.runs_guest())
}

impl<'a> Review<'a> {
    fn live(&self, role: &Role) -> Result<Option<&'a Resource>, Objection> {
        read(self.ledger.live(role), self.observation)
    }

    fn server_in_service(&self, node: &NodeId) -> Result<Option<&'a Resource>, Objection> {
        read(self.ledger.in_service(&Role::Server(node.clone())), self.observation)
    }

    /// Fails if a server that goes is locked. Returns whether any of them runs.
    fn check_leaving_servers(&self) -> Result<bool, Objection> {
        let mut any_runs = false;
        for node in self.request.leaving {
            let server = self.server_in_service(node)?;
            if let Some(Resource { id, is_locked: true, .. }) = server {
                return Err(Objection::Final(format!("the server {id} is locked; unlock it")));
            }
            any_runs |= runs(server);
        }
        Ok(any_runs)
    }

    /// Fails if a resource on which the successors are built cannot be read, or is gone for good.
    fn check_prerequisites(&self, is_serving: bool) -> Result<(), Objection> {
        let own_roles = self.replaced.iter().flat_map(|node| Role::of_node(node));
        for role in own_roles.flat_map(|role| self.request.after.prerequisites(&role)) {
            let exists = self.live(&role)?.is_some();
            let is_irreplaceable = matches!(role, Role::Network | Role::Subnet | Role::Ipv6Subnet);
            if is_serving && is_irreplaceable && !exists {
                return Err(Objection::Final(format!("the {role} does not exist")));
            }
        }
        Ok(())
    }

    /// Fails if a successor was built beside its predecessor, and has stopped since.
    fn check_built_successors(&self) -> Result<(), Objection> {
        for node in self.replaced.iter().filter(|node| self.ledger.has_outgoing(node)) {
            let role = Role::Server((*node).clone());
            if self.ledger.live(&role).is_some() && !runs(self.live(&role)?) {
                let name = self.request.after.name_of(node);
                return Err(Objection::Final(format!("the new server of {name} no longer runs")));
            }
        }
        Ok(())
    }

    /// Fails if a new server could not fetch its boot script. A running master needs no way out, so nothing
    /// else shows that.
    fn check_egress(&self) -> Result<(), Objection> {
        for node in &self.replaced {
            let port = self.live(&Role::Port((*node).clone()))?;
            // A port that is kept also keeps the groups that its user has added.
            let has_own_rules = port.is_some_and(|port| {
                let has_further_groups = port.security_groups.as_ref().is_some_and(|groups| groups.len() > 1);
                port.lacks_port_security || (self.is_permanent && has_further_groups)
            });
            if !has_own_rules {
                self.check_way_out(&Role::SecurityGroup(Tier::Masters), "egress rule for TCP")?;
            }
            self.check_way_out(&Role::Router, "gateway")?;
        }
        Ok(())
    }

    fn check_way_out(&self, role: &Role, part: &str) -> Result<(), Objection> {
        match self.live(role)? {
            Some(Resource { id, blocks_egress: true, .. }) => Err(Objection::Final(format!(
                "the {role} ({id}) has no {part}, so a new master could not boot; add one"
            ))),
            _ => Ok(()),
        }
    }

    /// Asks the rule for etcd again, because Nova knows of a stopped server before Kubernetes does. Returns
    /// the masters that serve the API meanwhile.
    fn check_quorum(&self) -> Result<Vec<&'a NodeId>, Objection> {
        let Retirement { before, leaving, steps, .. } = self.request;
        let mut membership = self.request.membership.clone();
        let mut staying = Vec::new();
        let mut stopped = None;
        for node in before.masters().filter(|node| !leaving.contains(node)) {
            let name = before.name_of(node);
            let member = membership.members.iter_mut().find(|member| member.name == name && member.is_up);
            let Some(member) = member else { continue };
            if runs(self.server_in_service(node)?) {
                staying.push(node);
            } else {
                member.is_up = false;
                stopped.get_or_insert(name);
            }
        }
        match stopped {
            Some(name) if membership.judge_all(steps).is_err() => Err(Objection::Final(format!(
                "the server of {name} does not run, so etcd could lose its quorum; replace that master first"
            ))),
            _ => Ok(staying),
        }
    }

    fn policy(&self) -> Option<&str> {
        let group = &self.replaced.first()?.group;
        self.request.after.server_groups.get(group).map(String::as_str)
    }

    /// Whether each master may have the last host that its successor can use.
    fn needs_same_host(&self) -> bool {
        let mut nodes = self.replaced.iter().filter_map(|node| self.request.after.nodes.get(node));
        self.policy() == Some("anti-affinity") || nodes.any(|node| node.bare_metal)
    }

    fn is_crowded(&self) -> bool {
        self.policy() == Some("soft-anti-affinity")
            && self.count_hosts(Ledger::live) < self.count_hosts(Ledger::in_service)
    }

    /// Counts the hosts of the masters' servers, of which `entry` selects one for each master.
    fn count_hosts(&self, entry: for<'l> fn(&'l Ledger, &Role) -> Option<&'l Entry>) -> usize {
        let host = |node: &NodeId| {
            let server = entry(self.ledger, &Role::Server(node.clone()))?;
            self.observation.resource(server)?.host.as_ref()
        };
        BTreeSet::from_iter(self.request.after.masters().filter_map(host)).len()
    }
}
