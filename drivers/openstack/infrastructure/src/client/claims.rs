//! Reads the signs that a user has taken over something that the cluster would delete. A failed request
//! leaves it unchecked.

use std::collections::BTreeSet;

use futures::{StreamExt, stream};
use openstack_client::{Collection, Error};

use super::{CONCURRENT, Client, parse};
use crate::{
    ledger::{Entry, Ledger},
    observation::{Claim, Observation, Parts, Resource},
    role::{Kind, Role},
};

/// The most resources that one pass checks, which is as many as it deletes in a service.
const MAX_CHECKS: usize = 200;

impl Client<'_> {
    /// Checks the resources that are next to be deleted.
    pub(super) async fn read_claims(&self, ledger: &Ledger, observation: &mut Observation) {
        let is_due = |entry: &&Entry| {
            entry.is_leaving() && matches!(entry.role.kind(), Kind::FloatingIp | Kind::Port | Kind::Volume)
        };
        let in_use = ledger.in_use();
        let seen = &*observation;
        let own = &BTreeSet::from_iter(ledger.entries().filter_map(|entry| entry.id.as_ref()));
        let due = ledger.entries().filter(is_due).filter(|entry| !in_use.contains(&entry.serial));
        let checks = due.filter_map(|entry| {
            let kind = entry.role.kind();
            let resource = seen.resource(entry)?;
            let balancers =
                ledger.entries().filter(|other| other.role == Role::Balancer && other.id.is_some());
            let is_read = seen.listings.contains_key(&Kind::Balancer);
            let has_vip = |other| seen.resource(other).is_some_and(|other| other.port == resource.port);
            let is_on_balancer = entry.role == Role::BalancerAddress
                && balancers.into_iter().any(|other| !is_read || has_vip(other));
            (is_read || !is_on_balancer).then_some(async move {
                (
                    kind,
                    resource.id.clone(),
                    if is_on_balancer { Ok(None) } else { self.claim(kind, resource, own).await },
                )
            })
        });
        let checks = Vec::from_iter(checks.take(MAX_CHECKS));
        for (kind, id, result) in stream::iter(checks).buffered(CONCURRENT).collect::<Vec<_>>().await {
            let listing = observation.listings.entry(kind).or_default();
            match (listing.present.get_mut(&id), result) {
                (Some(resource), Ok(evidence)) => {
                    resource.claim = evidence.map_or(Claim::None, Claim::Claimed)
                }
                (_, result) => listing.errors.extend(result.err().map(|error| (id, error.to_string()))),
            }
        }
    }

    async fn claim(
        &self,
        kind: Kind,
        resource: &Resource,
        own: &BTreeSet<&String>,
    ) -> Result<Option<String>, Error> {
        if let Some(port) = resource.port.as_ref().filter(|port| !own.contains(port)) {
            return Ok(Some(format!("it was moved to the port {port}")));
        }
        // An attachment can outlast its server, and a late server of the cluster is not in the ledger yet.
        for id in resource.servers.iter().filter(|id| !own.contains(id)) {
            let server = Collection::SERVERS
                .show(self.session, id, "")
                .await?
                .and_then(|json| parse::resource(Kind::Server, &json, ""));
            if server.is_some_and(|server| !server.mark.starts_with(&self.tag())) {
                return Ok(Some(format!("it is attached to the server {id}")));
            }
        }
        if kind != Kind::Volume {
            return Ok(None);
        }
        match Collection::SNAPSHOTS.list(self.session, &[("volume_id", &resource.id)]).await {
            // Cinder refuses the deletion by itself.
            Err(error) if !error.is_transient() => Ok(None),
            listed => Ok(listed?
                .iter()
                .any(|snapshot| snapshot["volume_id"] == resource.id)
                .then(|| "it has snapshots".to_owned())),
        }
    }

    /// Members have no marks, so their addresses tell whose they are.
    pub(super) async fn classify_members(
        &self,
        ledger: &Ledger,
        observation: &mut Observation,
    ) -> Option<()> {
        let ports = ledger.entries().filter(|entry| entry.role.kind() == Kind::Port);
        let own: BTreeSet<String> =
            ports.filter_map(|entry| observation.resource(entry)?.address.clone()).collect();
        let [network, subnet, balancer] =
            [Role::Network, Role::Subnet, Role::Balancer].map(|role| ledger.live(&role)?.id.as_deref());
        let Parts::Pool { members, .. } =
            &mut observation.listings.get_mut(&Kind::Balancer)?.present.get_mut(balancer?)?.parts
        else {
            return None;
        };
        for ((address, _), member) in members.iter_mut().take(MAX_CHECKS) {
            let fixed = format!("ip_address={address}");
            let query = [("network_id", network?), ("fixed_ips", &fixed)];
            member.is_ours = own.contains(address)
                || (member.subnet.as_deref() == subnet
                    && Collection::PORTS.list(self.session, &query).await.ok()?.is_empty());
        }
        Some(())
    }
}
