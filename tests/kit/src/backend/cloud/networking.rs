//! Neutron's rules for creating and deleting. Addresses come from 10.0.0.0/16 and fd00::/64 whatever the
//! subnet, and are never reused.

use serde_json::{Value, json};

use super::{Cloud, CloudRequest, Quirk, Service::Neutron, response::Reply, text};
use crate::backend::{
    Outcome,
    world::{done, looked},
};

const INTERFACE: &str = "network:router_interface";
/// The fields in which two rules must differ.
const RULE_FIELDS: [&str; 7] = [
    "direction",
    "ethertype",
    "protocol",
    "port_range_min",
    "port_range_max",
    "remote_ip_prefix",
    "remote_group_id",
];

impl Cloud {
    /// Returns `None` for a request that the plain collections serve.
    pub(super) fn networking(&mut self, request: &CloudRequest) -> Option<Reply> {
        let changed = |id: &str| done(200, json!({}), Outcome::Changed, id.to_owned());
        let body = &request.body;
        let path = request.path();
        match (request.method(), &path[..]) {
            ("GET", ["quotas", _, "details"]) => {
                let usage = |(kind, limit): (&&str, &u64)| {
                    (kind.trim_end_matches('s').to_owned(), json!({"limit": limit, "used": self.used(kind)}))
                };
                Some(looked(json!({"quota": self.quotas.iter().map(usage).collect::<Value>()})))
            }
            ("POST", ["security-group-rules"]) => {
                Some(self.add_rules(body["security_group_rules"].as_array()?))
            }
            ("DELETE", ["security-group-rules", id]) => {
                self.retain_rules(|rule| rule["id"] != *id);
                Some(changed(id))
            }
            ("POST", [kind]) => self.create_in_neutron(&kind.replace('-', "_"), body),
            ("PUT", [kind @ ("routers" | "ports"), id]) => {
                let kind = if *kind == "ports" { "ports" } else { "routers" };
                let resource = self.resources.find_mut(kind, id)?.as_object_mut()?;
                resource.extend(body[kind.trim_end_matches('s')].as_object()?.clone());
                Some(changed(id))
            }
            ("PUT", ["routers", id, action]) => Some(
                self.change_interface(id, action, text(body, "subnet_id")).unwrap_or_else(|| changed(id)),
            ),
            ("PUT", ["floatingips", id]) => {
                Some(self.association_error(&body["floatingip"]).unwrap_or_else(|| {
                    let address = self.resources.find_mut("floatingips", id);
                    address
                        .map(|address| address["port_id"] = body["floatingip"]["port_id"].clone())
                        .map_or_else(|| Neutron.not_found(id), |()| changed(id))
                }))
            }
            ("DELETE", [kind, id]) => self.release(kind, id),
            _ => None,
        }
    }

    /// Checks a new resource, and completes those that need more than an ID.
    fn create_in_neutron(&mut self, kind: &str, body: &Value) -> Option<Reply> {
        let mut new = body[kind.trim_end_matches('s')].clone();
        let references = [
            ("networks", &new["network_id"]),
            ("subnets", &new["fixed_ips"][0]["subnet_id"]),
            ("security_groups", &new["security_groups"][0]),
        ];
        if let Some(refusal) =
            self.quota_error(Neutron, kind).or_else(|| self.missing(Neutron, 404, &references))
        {
            return Some(refusal);
        }
        let network = self.resources.find("networks", text(&new, "network_id")).cloned().unwrap_or_default();
        let (kind, created) = match kind {
            "subnets"
                if self
                    .resources
                    .list(kind)
                    .iter()
                    .any(|old| old["network_id"] == new["network_id"] && old["cidr"] == new["cidr"]) =>
            {
                return Some(Neutron.error(400, "Requested subnet overlaps with another subnet."));
            }
            "networks" if self.quirks.contains(&Quirk::NoPortSecurity) => {
                new["port_security_enabled"] = false.into();
                ("network", self.resources.add("networks", new))
            }
            // The default policy leaves this field to the network's owner (`neutron/conf/policies/port.py`).
            "ports" if network["shared"] == true && new["port_security_enabled"].is_boolean() => {
                return Some(Neutron.error(
                    403,
                    "(rule:create_port and rule:create_port:port_security_enabled) is disallowed by policy",
                ));
            }
            "ports"
                if *new.get("port_security_enabled").unwrap_or(&network["port_security_enabled"])
                    == false
                    && new["security_groups"][0].is_string() =>
            {
                return Some(
                    Neutron.error(400, "Port security must be enabled in order to use security groups."),
                );
            }
            "ports" if self.has_port(|old| has_same_address(old, &new)) => {
                return Some(Neutron.error(409, "IP address already allocated in subnet."));
            }
            "ports" => ("port", self.add_port(new)),
            "security_groups" => {
                let has_egress = !self.quirks.contains(&Quirk::NoDefaultEgress);
                let egress = has_egress.then(|| json!({"id": "egress", "direction": "egress"}));
                new["security_group_rules"] = egress.into_iter().collect();
                ("security_group", self.resources.add("security_groups", new))
            }
            "floatingips" => {
                if let Some(refusal) = self.association_error(&new) {
                    return Some(refusal);
                }
                new["floating_ip_address"] = self.next_floating_ip.to_string().into();
                self.next_floating_ip = (self.next_floating_ip.to_bits() + 1).into();
                ("floatingip", self.resources.add("floatingips", new))
            }
            _ => return None,
        };
        Some(done(201, json!({kind: created}), Outcome::Made, text(&created, "id").to_owned()))
    }

    fn next_address(&mut self, subnet: &str) -> String {
        self.next += 1;
        if self.resources.find("subnets", subnet).is_some_and(|subnet| subnet["ip_version"] == 6) {
            return format!("fd00::{:x}", self.next);
        }
        format!("10.0.{}.{}", self.next / 250, self.next % 250 + 2)
    }

    /// Creates a port on the subnets in its `fixed_ips`, and returns it.
    pub fn add_port(&mut self, mut port: Value) -> Value {
        let subnet = self.resources.find("subnets", text(&port["fixed_ips"][0], "subnet_id"));
        port["network_id"] = subnet.unwrap_or(&port)["network_id"].clone();
        let requested = [&port["fixed_ips"][0]].into_iter().chain(port["fixed_ips"].get(1));
        let addresses = Vec::from_iter(requested.map(|fixed| {
            let address = fixed["ip_address"]
                .as_str()
                .map_or_else(|| self.next_address(text(fixed, "subnet_id")), str::to_owned);
            json!({"subnet_id": fixed["subnet_id"], "ip_address": address})
        }));
        let has_slaac = self.quirks.contains(&Quirk::Slaac) && port["device_owner"].is_null();
        let slaac = has_slaac
            .then(|| json!({"subnet_id": "slaac", "ip_address": format!("2001:db8::{:x}", self.next)}));
        port["fixed_ips"] = slaac.into_iter().chain(addresses).collect();
        self.resources.add("ports", port)
    }

    pub(super) fn has_port(&self, fits: impl Fn(&Value) -> bool) -> bool {
        self.resources.list("ports").iter().any(fits)
    }

    fn association_error(&self, address: &Value) -> Option<Reply> {
        let Some(port) = self.resources.find("ports", text(address, "port_id")) else {
            return Some(Neutron.not_found("The port"));
        };
        if !self.has_port(|other| other["device_owner"] == INTERFACE && subnet_of(other) == subnet_of(port)) {
            return Some(Neutron.error(404, "External network is not reachable from subnet."));
        }
        let is_taken = self.resources.list("floatingips").iter().any(|other| other["port_id"] == port["id"]);
        is_taken
            .then(|| Neutron.error(409, "That fixed IP already has a floating IP on the external network."))
    }

    /// Returns the refusal, if any.
    fn change_interface(&mut self, router: &str, action: &str, subnet: &str) -> Option<Reply> {
        if let Some(refusal) =
            self.missing(Neutron, 404, &[("routers", &router.into()), ("subnets", &subnet.into())])
        {
            return Some(refusal);
        }
        let is_interface = |port: &Value| port["device_id"] == router && subnet_of(port) == subnet;
        let is_on_subnet = |address: &Value| {
            self.resources
                .find("ports", text(address, "port_id"))
                .is_some_and(|port| subnet_of(port) == subnet)
        };
        match (action, self.has_port(is_interface)) {
            ("add_router_interface", true) => {
                return Some(Neutron.error(400, "Router already has a port on subnet."));
            }
            ("add_router_interface", false) => {
                self.add_port(json!({
                    "device_id": router,
                    "device_owner": INTERFACE,
                    "fixed_ips": [{"subnet_id": subnet}],
                }));
            }
            (_, false) => return Some(Neutron.not_found("The interface")),
            _ if self.resources.list("floatingips").iter().any(is_on_subnet) => {
                return Some(Neutron.error(
                    409,
                    "Router interface cannot be deleted, as it is required by one or more floating IPs.",
                ));
            }
            // `_confirm_router_interface_not_in_use` in `neutron/db/extraroute_db.py`.
            _ if self
                .resources
                .find("routers", router)
                .is_some_and(|router| router["routes"][0].is_object()) =>
            {
                return Some(Neutron.error(
                    409,
                    "Router interface cannot be deleted, as it is required by one or more routes.",
                ));
            }
            _ => self.resources.all("ports").retain(|port| !is_interface(port)),
        }
        None
    }

    fn add_rules(&mut self, rules: &[Value]) -> Reply {
        let id = rules.first().map_or("", |rule| text(rule, "security_group_id"));
        let first = self.next;
        self.next += rules.len() as u64;
        let Some(Value::Array(existing)) =
            self.resources.find_mut("security_groups", id).map(|group| &mut group["security_group_rules"])
        else {
            return Neutron.not_found(id);
        };
        if rules
            .iter()
            .any(|rule| existing.iter().any(|old| RULE_FIELDS.iter().all(|field| old[field] == rule[field])))
        {
            return Neutron.error(409, "Security group rule already exists.");
        }
        for (mut rule, number) in rules.iter().cloned().zip(first..) {
            rule["id"] = format!("rule-{number}").into();
            existing.push(rule);
        }
        done(201, json!({}), Outcome::Changed, id.to_owned())
    }

    /// Deletes the other rules of all security groups.
    pub fn retain_rules(&mut self, keep: impl Fn(&Value) -> bool) {
        let groups = self.resources.all("security_groups").iter_mut();
        groups
            .filter_map(|group| group.get_mut("security_group_rules")?.as_array_mut())
            .for_each(|rules| rules.retain(&keep));
    }

    /// Prepares a deletion, or returns its refusal.
    pub(super) fn release(&mut self, kind: &str, id: &str) -> Option<Reply> {
        let holds = |port: &Value| match kind {
            "networks" => port["network_id"] == id,
            "subnets" => subnet_of(port) == id,
            "routers" => port["device_id"] == id,
            _ => port["security_groups"][0] == id,
        };
        match kind {
            "ports" => {
                let addresses = self.resources.all("floatingips").iter_mut();
                addresses
                    .filter(|address| address["port_id"] == id)
                    .for_each(|address| address["port_id"] = Value::Null);
            }
            _ if self.has_port(holds) => {
                return Some(Neutron.error(409, &format!("{id} is in use by one or more ports.")));
            }
            "networks" => self.resources.all("subnets").retain(|subnet| subnet["network_id"] != id),
            "security-groups" => self.retain_rules(|rule| rule["remote_group_id"] != id),
            _ => {}
        }
        None
    }
}

fn has_same_address(old: &Value, new: &Value) -> bool {
    new["fixed_ips"][0]["ip_address"].is_string() && old["fixed_ips"][0] == new["fixed_ips"][0]
}

fn subnet_of(port: &Value) -> &str {
    let all = port["fixed_ips"].as_array().into_iter().flatten();
    all.map(|address| text(address, "subnet_id")).find(|subnet| *subnet != "slaac").unwrap_or_default()
}
