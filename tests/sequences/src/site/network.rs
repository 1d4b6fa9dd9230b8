//! The path from the API's floating IP to a master.

use serde_json::{Value, json};

use super::{Site, items, nodes::Guest, tenant::Effect, text};

/// The address of the pool member that a user adds.
pub(super) const USER_MEMBER: &str = "198.51.100.7";

fn is_enabled(part: &Value) -> bool {
    part["admin_state_up"] != false
}

impl Site {
    pub(super) fn balancer(&self) -> Option<&Value> {
        self.cloud
            .resources
            .list("loadbalancers")
            .iter()
            .find(|balancer| balancer["vip_address"] == self.endpoint.0)
    }

    pub(super) fn pool(&self) -> impl Iterator<Item = &Value> {
        self.balancer().into_iter().flat_map(|balancer| items(&balancer["members"]))
    }

    pub(crate) fn add_user_network(&mut self) {
        let resources = &mut self.cloud.resources;
        let network = resources.add("networks", json!({"name": "campus", "port_security_enabled": false}));
        let ipv4 = resources
            .add("subnets", json!({"name": "lab", "network_id": network["id"], "cidr": "10.0.0.0/16"}));
        let ipv6 = resources
            .add("subnets", json!({"network_id": network["id"], "cidr": "fd00::/64", "ip_version": 6}));
        let interface = self.cloud.add_port(
            json!({"device_owner": "network:router_interface", "fixed_ips": [{"subnet_id": ipv4["id"]}]}),
        );
        let all = [("networks", network), ("subnets", ipv4), ("subnets", ipv6), ("ports", interface)];
        self.protected.extend(all.map(|(kind, resource)| (kind, text(&resource["id"]).to_owned())));
    }

    pub(super) fn port_at(&self, address: &str) -> Option<&Value> {
        self.cloud.resources.list("ports").iter().find(|port| port["fixed_ips"][0]["ip_address"] == address)
    }

    /// Those that the cluster has created.
    pub(super) fn security_groups(&self) -> impl Iterator<Item = &Value> {
        let is_own = |group: &&Value| {
            ["jeroboam", "k8s-cluster"].iter().any(|prefix| text(&group["name"]).starts_with(prefix))
        };
        self.cloud.resources.list("security_groups").iter().filter(is_own)
    }

    fn can_hold_virtual_ip(&self, master: &Guest) -> bool {
        let permits = |port: &Value| {
            port["security_groups"].is_null()
                || port["allowed_address_pairs"][0]["ip_address"] == self.endpoint.0
        };
        master.file("keepalived.template").contains(&format!(" {}/32", self.endpoint.0))
            && self.port_at(&master.address).is_some_and(permits)
    }

    fn forwards_to(&self, master: &Guest) -> bool {
        master.address == self.endpoint.0
            || self.can_hold_virtual_ip(master)
            || self.pool().any(|member| {
                member["address"] == master.address
                    && member["provisioning_status"] != "ERROR"
                    && is_enabled(member)
            }) && self
                .balancer()
                .is_some_and(|found| is_enabled(found) && is_enabled(&found["listeners"][0]))
    }

    /// The master that answers the nodes. A load balancer in `ERROR` keeps forwarding, as after the loss of
    /// one of two amphorae.
    pub(super) fn internal_master(&self) -> Option<&Guest> {
        let mut rules = self.security_groups().flat_map(|group| items(&group["security_group_rules"]));
        let is_open = self.has_quorum()
            && (rules.any(|rule| rule["port_range_min"] == 6443) || self.security_groups().next().is_none());
        self.masters().find(|master| {
            is_open && self.runs_etcd(master) && self.forwards_to(master) && !self.clock.has_expired(master)
        })
    }

    /// The master that answers users and members.
    pub(crate) fn serving_master(&self) -> Option<&Guest> {
        self.api_address_at_port().filter(|_| !self.has_effect(&Effect::Routing))?;
        self.internal_master()
    }

    pub(super) fn api_address(&self) -> Option<&Value> {
        let all = self.cloud.resources.list("floatingips");
        all.iter().find(|address| address["floating_ip_address"] == self.endpoint.1)
    }

    /// The API's floating IP, if it leads to the API.
    pub(super) fn api_address_at_port(&self) -> Option<&Value> {
        let port = self.port_at(&self.endpoint.0)?;
        self.api_address().filter(|address| address["port_id"] == port["id"])
    }

    /// Users and members reach the API at any floating IP of its port, if its certificate has that.
    pub(super) fn follow_address(&mut self) {
        if !self.endpoint.0.is_empty() {
            self.set_endpoint(&self.endpoint.0.clone());
        }
    }

    /// Whether the API is down, although the masters work and the owner could restore the way to them.
    pub(crate) fn needs_only_repair(&self) -> bool {
        let master_works = |master: &Guest| self.runs_etcd(master) && self.runs_kubelet(master);
        !self.api_works()
            && self.faults.is_empty()
            && self.adoption.is_none()
            && self.has_quorum()
            && self.masters().all(master_works)
            && self.expected_findings().is_empty()
    }

    /// Whether the security groups admit other users' ranges to this port than those that the label lists.
    pub(crate) fn admits_other_than(&self, port: u16, label: &str) -> bool {
        let rules = self.security_groups().flat_map(|group| items(&group["security_group_rules"]));
        let ranges = Vec::from_iter(
            rules.filter(|rule| rule["port_range_min"] == port).map(|rule| text(&rule["remote_ip_prefix"])),
        );
        ["198.18.0.0/24", "198.51.100.0/24", "203.0.113.0/24"]
            .iter()
            .any(|range| ranges.contains(range) != label.contains(range))
    }

    /// Whether nodes reach the members.
    pub(super) fn has_egress(&self) -> bool {
        self.has_egress_rules() && !self.has_effect(&Effect::Routing)
    }

    pub(super) fn has_egress_rules(&self) -> bool {
        self.security_groups().all(|group| {
            items(&group["security_group_rules"]).iter().any(|rule| rule["direction"] == "egress")
        })
    }

    pub(crate) fn api_works(&self) -> bool {
        self.serving_master().is_some()
    }

    /// Whether the API could fail over to every master.
    pub(crate) fn balancer_is_sound(&self) -> bool {
        self.balancer().is_none_or(|balancer| balancer["provisioning_status"] != "ERROR")
            && self.masters().all(|master| self.forwards_to(master))
    }

    pub(super) fn pool_has_user_member(&self) -> bool {
        self.pool().any(|member| member["address"] == USER_MEMBER)
    }

    /// Sets the API's address in the subnet, as the first master does.
    pub(super) fn set_endpoint(&mut self, fixed: &str) -> Option<()> {
        let port = self.port_at(fixed)?;
        let address = self
            .cloud
            .resources
            .list("floatingips")
            .iter()
            .find(|address| address["port_id"] == port["id"])?;
        self.endpoint = (fixed.to_owned(), text(&address["floating_ip_address"]).to_owned());
        Some(())
    }
}
