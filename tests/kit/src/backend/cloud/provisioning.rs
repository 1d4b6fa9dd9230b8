//! Servers and load balancers that are created without a stack, and the project's quotas. Their actions end
//! later, as the pace says.

use serde_json::{Value, json};

use super::{
    Cloud, CloudRequest, Quirk,
    Service::{self, Nova, Octavia},
    hypervisors::list_zones,
    response::Reply,
    text,
};
use crate::backend::{
    Outcome,
    world::{done, looked},
};

const NO_HOST: &str = "No valid host was found. There are not enough hosts available.";
const DELETED: &str = "DELETED";

impl Cloud {
    pub(super) fn used(&self, kind: &str) -> u64 {
        self.resources.list(kind).len() as u64
    }

    pub(super) fn quota_error(&self, service: Service, kind: &str) -> Option<Reply> {
        let is_full = self.quotas.get(kind).is_some_and(|limit| self.used(kind) >= *limit);
        is_full.then(|| {
            service.error(
                if service == Service::Neutron { 409 } else { 403 },
                &format!("Quota exceeded for {kind}."),
            )
        })
    }

    /// Refuses the first ID that its collection lacks.
    pub(super) fn missing(
        &self,
        service: Service,
        status: u16,
        references: &[(&str, &Value)],
    ) -> Option<Reply> {
        let id = references
            .iter()
            .find_map(|(kind, id)| id.as_str().filter(|id| self.resources.find(kind, id).is_none()))?;
        Some(service.error(status, &format!("{id} could not be found.")))
    }

    /// Gives a resource one status now, and another when the action ends. That replaces any action in
    /// progress.
    pub(super) fn transition(
        &mut self,
        kind: &'static str,
        id: &str,
        [meanwhile, result]: [&'static str; 2],
    ) -> Reply {
        self.transitions.retain(|(_, _, other, _)| other != id);
        self.transitions.insert((self.pace.now.saturating_add(self.pace.takes), kind, id.to_owned(), result));
        let field = if kind == "servers" { "status" } else { "provisioning_status" };
        self.resources.find_mut(kind, id).into_iter().for_each(|resource| resource[field] = meanwhile.into());
        done(202, json!({kind.trim_end_matches('s'): {"id": id}}), Outcome::Changed, id.to_owned())
    }

    /// Deletes a server or a load balancer at once, as a user would.
    pub fn destroy(&mut self, kind: &'static str, id: &str) {
        self.transitions.insert((0, kind, id.to_owned(), DELETED));
        self.settle_transitions();
    }

    pub(super) fn settle_transitions(&mut self) {
        while self.transitions.first().is_some_and(|(due, ..)| *due <= self.pace.now) {
            let Some((_, kind, id, status)) = self.transitions.pop_first() else { return };
            let Some(resource) = self.resources.find_mut(kind, &id) else { continue };
            resource[if kind == "servers" { "status" } else { "provisioning_status" }] = status.into();
            if (kind, status) == ("servers", "ERROR") {
                resource["fault"] = json!({"message": NO_HOST});
            }
            if status == DELETED {
                let vip = text(resource, "vip_port_id").to_owned();
                let networks = resource["networks"].take();
                self.resources.all(kind).retain(|resource| resource["id"] != id);
                self.release("ports", &vip);
                self.resources.all("ports").retain(|port| port["id"] != vip);
                self.bind_ports(&networks, &"".into());
            }
        }
    }

    fn bind_ports(&mut self, networks: &Value, server: &Value) {
        for network in networks.as_array().into_iter().flatten() {
            self.resources
                .find_mut("ports", text(network, "port"))
                .into_iter()
                .for_each(|port| port["device_id"] = server.clone());
        }
    }

    fn build(&mut self, kind: &'static str, resource: Value, meanwhile: &'static str) -> Reply {
        let fails = self.pace.fails || resource["hostId"] == "";
        let created = self.resources.add(kind, resource);
        self.transition(kind, text(&created, "id"), [meanwhile, if fails { "ERROR" } else { "ACTIVE" }])
    }

    pub(super) fn own_servers(&mut self, request: &CloudRequest) -> Option<Reply> {
        Some(match (request.method(), &request.path()[..]) {
            ("GET", ["limits"]) => {
                let limit = self.quotas.get("servers").map_or(json!(-1), |limit| json!(limit));
                let unset = if self.quirks.contains(&Quirk::UnifiedLimits) { 0 } else { -1 };
                looked(json!({"limits": {"absolute": {
                    "maxTotalInstances": limit,
                    "totalInstancesUsed": self.used("servers"),
                    "maxTotalCores": self.quotas.get("cores").map_or(json!(unset), |limit| json!(limit)),
                    "totalCoresUsed": self.used_cores(),
                    "maxServerGroups": unset,
                    "totalServerGroupsUsed": self.used("server_groups"),
                }}}))
            }
            ("GET", ["os-availability-zone"]) => list_zones(self.zones.keys().copied()),
            ("GET", ["servers", "detail"]) if request.parameter("name").is_none() => {
                self.resources.execute(request)?
            }
            ("POST", ["servers"]) if request.header("openstack-api-version") < "compute 2.52" => {
                Nova.error(400, "Additional properties are not allowed ('tags' was unexpected)")
            }
            ("POST", ["servers"]) => self.create_server(&request.body),
            ("POST", ["servers", id, "action"]) if request.changes() => {
                let server =
                    self.resources.find_mut("servers", id).filter(|server| server["networks"].is_array())?;
                if std::mem::replace(&mut server["OS-EXT-STS:task_state"], "deleting".into()) != "deleting" {
                    self.transition("servers", id, ["ACTIVE", DELETED]);
                }
                done(202, Value::Null, Outcome::Changed, (*id).to_owned())
            }
            _ => return None,
        })
    }

    fn create_server(&mut self, body: &Value) -> Reply {
        let server = &body["server"];
        let port = &body["server"]["networks"][0]["port"];
        let disks = server["block_device_mapping_v2"].as_array().map_or(&[][..], Vec::as_slice);
        let volumes =
            || disks.iter().filter(|disk| disk["source_type"] == "volume").map(|disk| &disk["uuid"]);
        let mut references = vec![("ports", port), ("server_groups", &body["os:scheduler_hints"]["group"])];
        references.extend(volumes().map(|id| ("volumes", id)));
        if let Some(refusal) =
            self.quota_error(Nova, "servers").or_else(|| self.missing(Nova, 400, &references))
        {
            return refusal;
        }
        let has = |kind, id: &Value, field, value| {
            self.resources
                .find(kind, id.as_str().unwrap_or_default())
                .is_some_and(|found| text(found, field) == value)
        };
        if !has("ports", port, "device_id", "") {
            return Nova.error(409, &format!("Port {port} is still in use."));
        }
        if !volumes().all(|id| has("volumes", id, "status", "available"))
            || (!disks.is_empty() && disks.iter().all(|disk| disk["boot_index"] != 0))
        {
            return Nova.error(400, "Block Device Mapping is Invalid.");
        }
        let flavor = self.resources.find("flavors", text(server, "flavorRef")).unwrap_or(&Value::Null);
        let group = &body["os:scheduler_hints"]["group"];
        if self
            .quotas
            .get("cores")
            .is_some_and(|limit| self.used_cores() + flavor["vcpus"].as_u64().unwrap_or(0) > *limit)
        {
            return Nova.error(403, "Quota exceeded for cores.");
        }
        let mut new = server.clone();
        let has_host =
            flavor["no_host"] != true && self.zones.get(text(server, "availability_zone")) != Some(&false);
        new["OS-EXT-AZ:availability_zone"] = server["availability_zone"].as_str().unwrap_or("nova").into();
        new["hostId"] = self.select_host(group).filter(|_| has_host).unwrap_or_default().into();
        new["flavor"] =
            json!({"original_name": flavor["name"], "vcpus": flavor["vcpus"], "ram": flavor["ram"]});
        new["group"] = group.clone();
        new["scheduler_hints"] = body["os:scheduler_hints"].clone();
        new["image"] = json!({"id": server["imageRef"]});
        let reply = self.build("servers", new, "BUILD");
        let id = &reply.0.body["server"]["id"];
        if let Some(group) = self.resources.find_mut("server_groups", group.as_str().unwrap_or_default()) {
            group["members"] =
                group["members"].as_array().into_iter().flatten().chain([id]).cloned().collect();
        }
        self.bind_ports(&server["networks"], id);
        for volume in
            self.resources.all("volumes").iter_mut().filter(|volume| volumes().any(|id| volume["id"] == *id))
        {
            volume["status"] = "in-use".into();
            volume["attachments"] = json!([{"server_id": id}]);
        }
        reply
    }

    /// A load balancer has one pool with the same ID, and holds that pool's `members`.
    pub(super) fn load_balancing(&mut self, request: &CloudRequest) -> Option<Reply> {
        let path = request.path();
        let new = &request.body["loadbalancer"];
        if (request.method(), &path[..]) == ("POST", &["lbaas", "loadbalancers"])
            && new["listeners"].is_array()
        {
            return Some(
                self.missing(Octavia, 400, &[("subnets", &new["vip_subnet_id"])])
                    .unwrap_or_else(|| self.create_balancer(new.clone())),
            );
        }
        if path == ["lbaas", "flavors"] {
            return Some(looked(json!({"flavors": self.resources.list("balancer_flavors")})));
        }
        let (id, field) = match path.get(2)?.strip_suffix(super::listeners::OF_USER) {
            Some(id) => (id, "members_of_user"),
            None => (path[2], "members"),
        };
        let balancer =
            self.resources.find_mut("loadbalancers", id).filter(|balancer| balancer["pools"].is_array())?;
        let status = text(balancer, "provisioning_status");
        Some(match (request.method(), path[1]) {
            ("GET", "pools") => {
                let mut members = balancer[field].clone();
                if super::listeners::lacks(balancer, "healthmonitor") {
                    for member in members.as_array_mut()? {
                        member["operating_status"] = "NO_MONITOR".into();
                    }
                }
                looked(json!({"members": members}))
            }
            ("PUT", "pools") if status == "ACTIVE" => {
                let mut members = request.body["members"].clone();
                for member in
                    members.as_array_mut()?.iter_mut().filter(|_| self.quirks.contains(&Quirk::MembersFail))
                {
                    let works = |old: &Value| {
                        old["address"] == member["address"] && old["provisioning_status"] != "ERROR"
                    };
                    if !balancer[field].as_array()?.iter().any(works) {
                        member["provisioning_status"] = "ERROR".into();
                    }
                }
                balancer[field] = members;
                self.transition("loadbalancers", id, ["PENDING_UPDATE", "ACTIVE"])
            }
            ("DELETE", _) if request.parameter("cascade").is_none() => {
                Octavia.error(400, "Cannot delete Load Balancer with children")
            }
            ("DELETE", _) if !status.starts_with("PENDING") => {
                self.transition("loadbalancers", id, ["PENDING_DELETE", DELETED])
            }
            ("PUT" | "DELETE", _) => {
                Octavia.error(409, &format!("Load Balancer {id} is immutable and cannot be updated."))
            }
            _ => return None,
        })
    }

    fn create_balancer(&mut self, mut new: Value) -> Reply {
        let algorithm = text(&new["listeners"][0]["default_pool"], "lb_algorithm");
        if self.quirks.contains(&Quirk::OvnByDefault) && algorithm != "SOURCE_IP_PORT" {
            return Octavia.error(
                501,
                &format!("Provider 'ovn' does not support a requested option: {algorithm} algorithm"),
            );
        }
        if new["vip_address"].is_string()
            && self.has_port(|port| port["fixed_ips"][0]["ip_address"] == new["vip_address"])
        {
            return Octavia.error(409, "IP address already allocated in subnet.");
        }
        let address = json!({"subnet_id": new["vip_subnet_id"], "ip_address": new["vip_address"]});
        let port = self.add_port(json!({"device_owner": "Octavia", "fixed_ips": [address]}));
        new["vip_port_id"] = port["id"].clone();
        new["vip_address"] = port["fixed_ips"][0]["ip_address"].clone();
        new["members"] = json!([]);
        let reply = self.build("loadbalancers", new, "PENDING_CREATE");
        self.resources
            .all("loadbalancers")
            .last_mut()
            .into_iter()
            .for_each(|balancer| balancer["pools"] = json!([{"id": balancer["id"]}]));
        reply
    }
}
