//! Decides whether masters may be given up, from all that the cloud can tell beforehand.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    ledger::{Entry, Ledger},
    observation::{Health, Observation, Parts, Presence, Quota, Resource},
    plan::quota::{cost, unit},
    role::{Kind, Role},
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
    /// The masters that serve the API meanwhile.
    pub staying: &'a [NodeId],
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

/// The reason why masters must stay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Objection {
    /// It may end by itself.
    Transient(String),
    /// It needs a user or an operator.
    Final(String),
}

fn read<'a>(entry: Option<&Entry>, observation: &'a Observation) -> Result<Option<&'a Resource>, Objection> {
    let Some(entry) = entry.filter(|entry| entry.id.is_some()) else { return Ok(None) };
    match observation.presence(entry, u64::MAX) {
        Presence::Present(resource) => Ok(Some(resource)),
        Presence::Absent => Ok(None),
        Presence::Unknown => Err(Objection::Transient(observation.unreadable(entry))),
    }
}

pub(crate) fn review(
    request: Retirement<'_>,
    ledger: &Ledger,
    observation: &Observation,
) -> Result<Clearance, Objection> {
    let Retirement { after, leaving, staying, has_served, .. } = request;
    let server = |node: &NodeId| read(ledger.in_service(&Role::Server(node.clone())), observation);
    let is_up = |server: &Option<&Resource>| server.is_some_and(|server| server.health == Health::Ready);
    let old: Vec<_> = leaving.iter().map(server).collect::<Result<_, _>>()?;
    if let Some(locked) = old.iter().flatten().find(|server| server.is_locked) {
        return Err(Objection::Final(format!("the server {} is locked; unlock it", locked.id)));
    }
    let successors = Vec::from_iter(leaving.iter().filter(|node| after.nodes.contains_key(node)));
    let is_serving = has_served && old.iter().any(is_up);
    let is_permanent = successors.iter().any(|node| after.is_permanent(node));
    for role in
        successors.iter().flat_map(|node| Role::of_node(node)).flat_map(|role| after.prerequisites(&role))
    {
        let is_needed = matches!(role, Role::Network | Role::Subnet | Role::Ipv6Subnet)
            || (is_permanent && role.kind() == Kind::Port);
        if read(ledger.live(&role), observation)?.is_none() && is_needed && is_serving {
            return Err(Objection::Final(format!("the {role} does not exist")));
        }
    }
    for node in successors.iter().filter(|node| is_serving && ledger.held(node).next().is_some()) {
        let built = ledger.live(&Role::Server((*node).clone()));
        if built.is_some() && !is_up(&read(built, observation)?) {
            return Err(Objection::Final(format!(
                "the new server of {} no longer runs",
                after.name_of(node)
            )));
        }
    }
    for node in successors.iter().filter(|_| is_serving) {
        check_egress(node, is_permanent, ledger, observation)?;
    }
    for node in staying {
        if old.iter().any(is_up) && !is_up(&server(node)?) {
            return Err(Objection::Final(format!(
                "the server of {} does not run, so etcd could lose its quorum; replace that master first",
                after.name_of(node)
            )));
        }
    }
    if is_serving && !is_permanent {
        let built = successors.iter().copied().filter(|node| ledger.held(node).next().is_some());
        balancer_objection(after, ledger, observation, staying.iter().chain(built))?;
    }
    let overlap = check_quota(request, ledger, observation, is_serving && staying.is_empty())?;

    let hosts = |entry: &dyn Fn(&Role) -> Option<Entry>| {
        BTreeSet::from_iter(
            after
                .masters()
                .filter_map(|node| observation.resource(&entry(&Role::Server(node.clone()))?)?.host.as_ref()),
        )
        .len()
    };
    let policy = successors.first().and_then(|node| after.server_groups.get(&node.group)).map(String::as_str);
    let is_crowded = policy == Some("soft-anti-affinity")
        && hosts(&|role| ledger.live(role).cloned()) < hosts(&|role| ledger.in_service(role).cloned());
    // Each master may have the last host that it can use.
    let needs_host = policy == Some("anti-affinity")
        || successors.iter().filter_map(|node| after.nodes.get(node)).any(|node| node.bare_metal);
    let overlap = overlap.map(|overlap| if needs_host { Overlap::Port } else { overlap });
    Ok(Clearance {
        overlap: overlap.filter(|_| is_serving && !is_permanent && successors.len() == leaving.len()),
        is_crowded,
    })
}

/// Fails if a new server could not fetch its boot script. A running master needs no way out, so nothing else
/// shows that.
fn check_egress(
    node: &NodeId,
    keeps_port: bool,
    ledger: &Ledger,
    observation: &Observation,
) -> Result<(), Objection> {
    let port = read(ledger.live(&Role::Port(node.clone())), observation)?;
    let has_own_rules =
        port.is_some_and(|port| port.lacks_port_security || (keeps_port && port.security_groups > 1));
    let group = (!has_own_rules).then_some((Role::SecurityGroup(Tier::Masters), "egress rule for TCP"));
    for (role, part) in group.into_iter().chain([(Role::Router, "gateway")]) {
        if let Some(Resource { id, blocks_egress: true, .. }) = read(ledger.live(&role), observation)? {
            return Err(Objection::Final(format!(
                "the {role} ({id}) has no {part}, so a new master could not boot; add one"
            )));
        }
    }
    Ok(())
}

/// Fails unless the load balancer, if there is one, can be changed and forwards to these masters.
pub(crate) fn balancer_objection<'a>(
    spec: &Spec,
    ledger: &Ledger,
    observation: &Observation,
    masters: impl Iterator<Item = &'a NodeId>,
) -> Result<(), Objection> {
    let Some(settings) = &spec.balancer else { return Ok(()) };
    if settings.is_virtual_ip {
        let missing =
            "the port of the virtual IP does not exist; it is created again while the cluster is idle";
        return read(ledger.live(&Role::VirtualIp), observation)?
            .map(drop)
            .ok_or_else(|| Objection::Final(missing.to_owned()));
    }
    let Some(Resource { id, health, parts, .. }) = read(ledger.live(&Role::Balancer), observation)? else {
        return Err(Objection::Final(
            "the load balancer does not exist; it is created again while the cluster is idle".to_owned(),
        ));
    };
    let members = match (health, parts) {
        (Health::Ready, Parts::Pool { members, .. }) => members,
        (Health::Busy(status), _) => {
            return Err(Objection::Transient(format!("the load balancer {id} is {status}")));
        }
        (Health::Deleting, _) => {
            return Err(Objection::Transient(format!("the load balancer {id} is being deleted")));
        }
        (Health::Failed(_) | Health::Ready, _) => {
            let remedy = "have an operator fail it over, or delete it with --cascade to get a new one with \
                          the same address";
            return Err(Objection::Final(format!(
                "the load balancer {id} is in ERROR or has lost its pool; {remedy}"
            )));
        }
    };
    for node in masters {
        let Some(address) =
            read(ledger.live(&Role::Port(node.clone())), observation)?.and_then(|port| port.address.clone())
        else {
            continue;
        };
        let describe = |state: &str| {
            format!("the member {address} of {} in the load balancer {id} {state}", spec.name_of(node))
        };
        let member = members.get(&(address.clone(), settings.port));
        match member.map(|member| &member.health) {
            _ if member.is_some_and(|member| member.is_disabled) => {
                return Err(Objection::Final(describe("is disabled or has the weight 0; enable it")));
            }
            Some(Health::Ready) => {}
            Some(Health::Failed(state)) => return Err(Objection::Final(describe(state))),
            // A successor has no API server yet.
            Some(_) if ledger.held(node).next().is_some() => {}
            Some(Health::Busy(state)) => return Err(Objection::Transient(describe(state))),
            _ => return Err(Objection::Transient(describe("is missing"))),
        }
    }
    Ok(())
}

/// Fails if the successors would not fit even without their predecessors.
fn check_quota(
    request: Retirement<'_>,
    ledger: &Ledger,
    observation: &Observation,
    stops_api: bool,
) -> Result<Option<Overlap>, Objection> {
    let Retirement { before, after, leaving, .. } = request;
    let quotas = &observation.quotas;
    let mut needed = BTreeMap::<Quota, u64>::new();
    let mut freed = BTreeMap::<Quota, u64>::new();
    for (node, role) in leaving.iter().flat_map(|node| Role::of_node(node).map(|role| (node, role))) {
        let exists = ledger.in_service(&role).is_some_and(|entry| observation.resource(entry).is_some());
        let is_kept =
            exists && after.is_permanent(node) && !matches!(role, Role::Server(_) | Role::BootVolume(_));
        let is_built = ledger.held(node).next().is_some() && ledger.live(&role).is_some();
        for (sums, spec, counts) in
            [(&mut needed, after, after.wants(&role) && !is_built), (&mut freed, before, exists)]
        {
            for (quota, amount) in cost(spec, &role).into_iter().filter(|_| counts && !is_kept) {
                sums.insert(quota, amount.saturating_add(sums.get(&quota).copied().unwrap_or(0)));
            }
        }
    }
    if let Some(error) = quotas.error.as_ref().filter(|_| !needed.is_empty()) {
        return Err(Objection::Transient(format!("the project's quota cannot be read: {error}")));
    }
    let mut tight = Vec::new();
    for (quota, needed) in needed.into_iter().filter(|(_, needed)| *needed > 0) {
        if stops_api
            && quotas.ambiguous.contains(&quota)
            && leaving.iter().any(|node| after.is_permanent(node))
        {
            let remedy = "have that limit set, or go to three masters first";
            return Err(Objection::Final(format!(
                "the project's quota shows 0 {}, so Nova may refuse the new server; {remedy}",
                unit(quota)
            )));
        }
        let Some(unused) =
            quotas.unused.get(&quota).filter(|unused| unused.saturating_sub_unsigned(needed) < 0)
        else {
            continue;
        };
        let available = freed.get(&quota).unwrap_or(&0).saturating_add_signed(*unused);
        if available < needed {
            let is_freeing = ledger.entries().any(|entry| {
                entry.is_leaving()
                    && observation.resource(entry).is_some_and(|found| found.health == Health::Deleting)
            });
            let message = format!(
                "the project's quota is too small: the new masters need {needed} {} ({available} available)",
                unit(quota)
            );
            return Err(if is_freeing { Objection::Transient(message) } else { Objection::Final(message) });
        }
        tight.push(quota);
    }
    Ok((!tight.contains(&Quota::Count(Kind::Port))).then_some(if tight.is_empty() {
        Overlap::Server
    } else {
        Overlap::Port
    }))
}
