//! Nova's scheduler, and the actions that need a server's host.
//!
//! Tests set `locked` or `compute_is_down` on a server, and `no_host` on a flavor.

use serde_json::{Value, json};

use super::{Cloud, CloudRequest, Service::Nova, response::Reply, text};
use crate::backend::{
    Outcome,
    world::{done, looked},
};

const TASK: &str = "OS-EXT-STS:task_state";

/// A zone counts as available while its hosts are enabled, even if they are down
/// (`nova/availability_zones.py`).
pub(super) fn list_zones<'a>(names: impl Iterator<Item = &'a str>) -> Reply {
    let zones = names.map(|name| json!({"zoneName": name, "zoneState": {"available": true}}));
    looked(json!({"availabilityZoneInfo": Value::from_iter(zones)}))
}

impl Cloud {
    /// Selects a host for a member of a server group. The weigher counts only the members that have spawned
    /// (`nova/scheduler/weights/affinity.py`), so simultaneous requests get the same one.
    pub(super) fn select_host(&self, group: &Value) -> Option<String> {
        let members = |host: &String| {
            let is_there = |server: &&Value| {
                server["group"] == *group && server["hostId"] == *host && server["status"] != "BUILD"
            };
            if group.is_null() { 0 } else { self.resources.list("servers").iter().filter(is_there).count() }
        };
        (0..self.hosts).map(|number| format!("host-{number}")).min_by_key(members)
    }

    /// The cores of all servers.
    pub fn used_cores(&self) -> u64 {
        self.resources.list("servers").iter().filter_map(|server| server["flavor"]["vcpus"].as_u64()).sum()
    }

    /// Ends the outages of `nova-compute`, which then works off its queue.
    pub fn start_computes(&mut self) {
        for server in self.resources.all("servers") {
            server["compute_is_down"] = false.into();
            if server[TASK] == "powering-off" {
                server["status"] = "SHUTOFF".into();
                server[TASK] = Value::Null;
            }
        }
    }

    /// The refusals are those of the decorators in `nova/compute/api.py`.
    pub(super) fn act_on_host(&mut self, request: &CloudRequest) -> Option<Reply> {
        let ("POST", ["servers", id, "action"]) = (request.method(), &request.path()[..]) else {
            return None;
        };
        let server = self.resources.find_mut("servers", id).filter(|server| server["networks"].is_array())?;
        let is_down = server["compute_is_down"] == true;
        Some(match request.body.as_object()?.keys().next()?.as_str() {
            "os-getConsoleOutput" if is_down => Nova.error(500, "Unexpected API Error: MessagingTimeout"),
            "os-getConsoleOutput" => looked(json!({"output": text(server, "console")})),
            _ if server["locked"] == true => Nova.error(409, &format!("Instance {id} is locked")),
            "os-stop"
                if !server[TASK].is_null() || !["ACTIVE", "ERROR"].contains(&text(server, "status")) =>
            {
                Nova.error(409, &format!("Cannot 'stop' instance {id} while it is in its present state"))
            }
            "os-stop" => {
                let (field, value) = if is_down { (TASK, "powering-off") } else { ("status", "SHUTOFF") };
                server[field] = value.into();
                done(202, Value::Null, Outcome::Changed, (*id).to_owned())
            }
            _ => return None,
        })
    }
}
