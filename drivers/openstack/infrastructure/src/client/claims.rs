//! Reads the signs that a user has taken over something that the cluster would delete. A failed request
//! leaves it unchecked.

use std::collections::BTreeSet;

use futures::{StreamExt, stream};
use openstack_client::{Collection, Error};

use super::{CONCURRENT, Client, parse, wire};
use crate::{
    ledger::Ledger,
    observation::{Claim, Observation, Parts, Resource},
    role::{Kind, Role},
};

/// The most resources that one pass checks, which is as many as it deletes in a service.
const MAX_CHECKS: usize = 200;

/// A resource that is next to be deleted.
struct Check {
    kind: Kind,
    resource: Resource,
    /// Whether it is the floating IP of the cluster's load balancer, whose port has no entry.
    is_on_balancer: bool,
}

fn due_checks(ledger: &Ledger, observation: &Observation) -> Vec<Check> {
    let in_use = ledger.in_use();
    let balancers: Vec<_> =
        ledger.entries().filter(|entry| entry.role == Role::Balancer && entry.id.is_some()).collect();
    let are_balancers_unread = !balancers.is_empty() && !observation.listings.contains_key(&Kind::Balancer);
    let mut checks = Vec::new();
    for entry in ledger.entries() {
        let kind = entry.role.kind();
        let can_be_claimed = matches!(kind, Kind::FloatingIp | Kind::Port | Kind::Volume);
        if !entry.is_leaving() || !can_be_claimed || in_use.contains(&entry.serial) {
            continue;
        }
        let Some(resource) = observation.resource(entry) else { continue };
        let mut is_on_balancer = false;
        if entry.role == Role::BalancerAddress {
            // The load balancer's port would be taken for a user's.
            if are_balancers_unread {
                continue;
            }
            let mut found = balancers.iter().filter_map(|balancer| observation.resource(balancer));
            is_on_balancer = found.any(|balancer| balancer.port == resource.port);
        }
        checks.push(Check { kind, resource: resource.clone(), is_on_balancer });
        if checks.len() == MAX_CHECKS {
            break;
        }
    }
    checks
}

impl Client<'_> {
    /// Checks the resources that are next to be deleted.
    pub(super) async fn read_claims(&self, ledger: &Ledger, observation: &mut Observation) {
        let own = &BTreeSet::from_iter(ledger.entries().filter_map(|entry| entry.id.as_ref()));
        let ask = |check: Check| async move { (self.claim(&check, own).await, check) };
        let checks = due_checks(ledger, observation);
        let results: Vec<_> = stream::iter(checks).map(ask).buffered(CONCURRENT).collect().await;
        for (result, check) in results {
            let listing = observation.listings.entry(check.kind).or_default();
            match result {
                Ok(claim) => {
                    if let Some(resource) = listing.present.get_mut(&check.resource.id) {
                        resource.claim = claim;
                    }
                }
                Err(error) => {
                    listing.errors.insert(check.resource.id, error.to_string());
                }
            }
        }
    }

    /// `own` has the IDs in the ledger.
    async fn claim(&self, check: &Check, own: &BTreeSet<&String>) -> Result<Claim, Error> {
        if check.is_on_balancer {
            return Ok(Claim::None);
        }
        let resource = &check.resource;
        if let Some(port) = &resource.port
            && !own.contains(port)
        {
            return Ok(Claim::Claimed(format!("it was moved to the port {port}")));
        }
        for id in &resource.servers {
            if !own.contains(id) && self.is_foreign_server(id).await? {
                return Ok(Claim::Claimed(format!("it is attached to the server {id}")));
            }
        }
        if check.kind == Kind::Volume && self.has_snapshots(&resource.id).await? {
            return Ok(Claim::Claimed("it has snapshots".to_owned()));
        }
        Ok(Claim::None)
    }

    /// An attachment can outlast its server, and a late server of the cluster is not in the ledger yet.
    async fn is_foreign_server(&self, id: &str) -> Result<bool, Error> {
        let Some(found) = self.show(Kind::Server, id).await? else { return Ok(false) };
        let server = parse::resource(Kind::Server, &found, "");
        Ok(server.is_some_and(|server| !server.mark.starts_with(&self.tag())))
    }

    async fn has_snapshots(&self, volume: &str) -> Result<bool, Error> {
        let listed = match Collection::SNAPSHOTS.list(self.session, &[("volume_id", volume)]).await {
            Ok(listed) => listed,
            Err(error) if error.is_transient() => return Err(error),
            // Cinder refuses the deletion by itself.
            Err(_) => return Ok(false),
        };
        let snapshots: Vec<wire::Snapshot> = wire::read_all(&listed);
        Ok(snapshots.iter().any(|snapshot| snapshot.volume_id.is(volume)))
    }

    /// Members have no marks, so their addresses tell whose they are.
    pub(super) async fn classify_members(&self, ledger: &Ledger, observation: &mut Observation) {
        let ports = ledger.entries().filter(|entry| entry.role.kind() == Kind::Port);
        let own: BTreeSet<String> =
            ports.filter_map(|entry| observation.resource(entry)?.address.clone()).collect();
        let id_of = |role: Role| ledger.live(&role)?.id.as_deref();
        let subnet = id_of(Role::Subnet);
        let Some(network) = id_of(Role::Network) else { return };
        let Some(balancer) = id_of(Role::Balancer) else { return };
        let Some(balancers) = observation.listings.get_mut(&Kind::Balancer) else { return };
        let Some(balancer) = balancers.present.get_mut(balancer) else { return };
        let Parts::Pool { members, .. } = &mut balancer.parts else { return };
        for ((address, _), member) in members.iter_mut().take(MAX_CHECKS) {
            if own.contains(address) {
                member.is_ours = true;
            } else if member.subnet.as_deref() == subnet {
                let fixed = format!("ip_address={address}");
                let query = [("network_id", network), ("fixed_ips", &fixed)];
                let Ok(ports) = Collection::PORTS.list(self.session, &query).await else { return };
                member.is_ours = ports.is_empty();
            } else {
                member.is_ours = false;
            }
        }
    }
}
