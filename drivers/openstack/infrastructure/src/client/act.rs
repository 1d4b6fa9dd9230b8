//! Makes the calls of a plan.

use openstack_client::{Collection, Error, Removal, neutron, nova};
use serde_json::json;

use super::{
    Client,
    body::{self, Inputs},
};
use crate::{
    ledger::Entry,
    plan::Action,
    role::{Kind, Role},
    spec::Spec,
};

/// The most ports or floating IPs that a refused deletion names.
const MAX_NAMED: usize = 5;
/// Octavia's OVN provider leaves the port of its health checks behind if any load balancer in the cloud has
/// one with a similar address.
const OVN_MONITOR: &str = "ovn-lb-hm:distributed";

impl Client<'_> {
    /// Returns the new resource's ID.
    pub(crate) async fn create(
        &self,
        spec: Option<&Spec>,
        entry: &Entry,
        inputs: &Inputs,
        user_data: &str,
    ) -> Result<String, Error> {
        let Some(body) = spec.and_then(|spec| self.body(spec, entry, inputs, user_data)) else {
            let reason = "the cloud did not show an address or a port that it needs";
            return Err(Error::Settings(reason.to_owned()));
        };
        entry.role.kind().collection().create(self.session, body.resource, body.rest).await
    }

    /// Changes or deletes the existing resource `id`.
    pub(crate) async fn change(&self, kind: Kind, id: &str, action: &Action) -> Result<(), Error> {
        let session = self.session;
        let collection = kind.collection();
        match action {
            Action::Create(_) => Err(Error::Settings(format!("{id} exists already"))),
            Action::Delete => self.delete(kind, id).await,
            Action::Stop => match nova::stop_server(session, id).await {
                Err(Error::Refused { status: 409, message, .. }) if message.contains("powering-off") => {
                    Ok(())
                }
                stopped => stopped,
            },
            Action::ClearRoutes => collection.put(session, id, "", &json!({"router": {"routes": []}})).await,
            Action::AddRules(rules) => {
                let bodies = rules.iter().map(|rule| self.rule(id, rule)).collect();
                Collection::RULES.create_all(session, bodies).await
            }
            Action::DeleteRule(rule) => Collection::RULES.delete(session, rule).await,
            Action::AttachSubnet(subnet) => {
                collection.put(session, id, "/add_router_interface", &json!({"subnet_id": subnet})).await
            }
            Action::DetachSubnet(subnet) => self.detach_subnet(id, subnet).await,
            Action::SetGateway(network) => {
                let body = json!({"router": {"external_gateway_info": {"network_id": network}}});
                collection.put(session, id, "", &body).await
            }
            Action::SetGroups(groups) => {
                collection.put(session, id, "", &json!({"port": {"security_groups": groups}})).await
            }
            Action::SetAddressPair(address) => {
                let body = json!({"port": {"allowed_address_pairs": [{"ip_address": address}]}});
                collection.put(session, id, "", &body).await
            }
            // Octavia refuses a second of each of these three, so a late call is harmless.
            Action::AddListener { settings, subnet } => {
                let mut listener = body::listener(settings, &self.name(&Role::Balancer), subnet);
                listener["loadbalancer_id"] = id.into();
                Collection::LISTENERS.create(session, listener, json!({})).await.map(drop)
            }
            Action::AddPool { settings, listener } => {
                let mut pool = body::pool(settings, &self.name(&Role::Balancer));
                pool["listener_id"] = listener.as_str().into();
                Collection::POOLS.create(session, pool, json!({})).await.map(drop)
            }
            Action::AddMonitor { pool } => {
                // A provider may show members as unmonitored although their pool has a monitor.
                let shown = Collection::POOLS.show(session, pool, "").await?;
                if shown.is_none_or(|shown| shown["healthmonitor_id"].is_string()) {
                    return Ok(());
                }
                let mut monitor = body::monitor();
                monitor["pool_id"] = pool.as_str().into();
                Collection::MONITORS.create(session, monitor, json!({})).await.map(drop)
            }
            Action::Associate(port) => {
                collection.put(session, id, "", &json!({"floatingip": {"port_id": port}})).await
            }
            Action::SetMembers { pool, subnet, members, foreign } => {
                let mut all = Vec::new();
                for (address, port) in members {
                    all.push(json!({"address": address, "protocol_port": port, "subnet_id": subnet}));
                }
                for (address, port) in foreign {
                    all.push(json!({"address": address, "protocol_port": port}));
                }
                Collection::POOLS.put(session, pool, "/members", &json!({"members": all})).await
            }
        }
    }

    /// Neutron's refusal does not name the floating IPs that need the interface.
    async fn detach_subnet(&self, router: &str, subnet: &str) -> Result<(), Error> {
        let body = json!({"subnet_id": subnet});
        let mut result =
            Kind::Router.collection().put(self.session, router, "/remove_router_interface", &body).await;
        if let Err(Error::Refused { status: 409, message, .. }) = &mut result {
            let listed =
                Collection::FLOATING_IPS.with(self.session, "router_id", router).await.unwrap_or_default();
            let addresses = listed.iter().filter_map(|found| found["floating_ip_address"].as_str());
            let addresses = Vec::from_iter(addresses.take(MAX_NAMED));
            if !addresses.is_empty() {
                message.insert_str(0, &format!("Floating IPs in the way: {}. ", addresses.join(", ")));
            }
        }
        result
    }

    async fn delete(&self, kind: Kind, id: &str) -> Result<(), Error> {
        if kind == Kind::Server {
            let removal = nova::delete_server(self.session, id).await?;
            if let Removal::InUse(message) = removal {
                return Err(Error::Refused { service: kind.service().to_owned(), status: 409, message });
            }
            return Ok(());
        }
        let mut result = kind.collection().delete(self.session, id).await;
        if let Err(Error::Refused { status: 409, message, .. }) = &mut result {
            let ports = self.blocking_ports(kind, id).await.unwrap_or_default();
            if kind == Kind::Subnet
                && let [port] = ports.as_slice()
                && port.device_owner == OVN_MONITOR
            {
                return Collection::PORTS.delete(self.session, &port.id).await;
            }
            let describe = |port: neutron::Port| {
                if port.name.is_empty() { port.id } else { format!("{} ({})", port.id, port.name) }
            };
            if !ports.is_empty() {
                let names = Vec::from_iter(ports.into_iter().take(MAX_NAMED).map(describe));
                message.push_str(&format!(" Ports in the way: {}.", names.join(", ")));
            }
        }
        result
    }

    /// Neutron's message does not name them.
    async fn blocking_ports(&self, kind: Kind, id: &str) -> Result<Vec<neutron::Port>, Error> {
        let mut ports = match kind {
            Kind::SecurityGroup => neutron::ports_of_security_group(self.session, id).await?,
            Kind::Network => neutron::ports_of_network(self.session, id).await?,
            Kind::Subnet => {
                let subnet = self.show(Kind::Subnet, id).await?;
                let network = subnet.and_then(|subnet| subnet.network_id.get().cloned());
                match &network {
                    Some(network) => neutron::ports_of_network(self.session, network).await?,
                    None => Vec::new(),
                }
            }
            _ => Vec::new(),
        };
        // Neutron deletes its DHCP and metadata ports by itself.
        ports.retain(|port| !["network:dhcp", "network:distributed"].contains(&port.device_owner.as_str()));
        Ok(ports)
    }
}
