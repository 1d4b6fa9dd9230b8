//! The listeners of load balancers. Each load balancer has one with its own ID and status, and may have a
//! second that its user has added. Its field `lacks` lists the parts that a user has deleted.

use serde_json::{Value, json};

use super::{Cloud, CloudRequest, Service::Octavia, response::Reply, text};
use crate::backend::world::looked;

/// Ends the IDs of the listener and the pool that a user has added.
pub(super) const OF_USER: &str = "-of-user";

pub(super) fn lacks(balancer: &Value, part: &str) -> bool {
    balancer["lacks"][part] == true
}

impl Cloud {
    /// Deletes the `listener`, the `pool` or the `healthmonitor` of the first load balancer. The pool takes
    /// its members and its monitor with it, and nothing leads to a pool without its listener.
    pub fn delete_balancer_part(&mut self, part: &str) -> Option<()> {
        let balancer = self.resources.all("loadbalancers").first_mut()?;
        for part in ["listener", "pool", "healthmonitor"].into_iter().skip_while(|other| *other != part) {
            balancer["lacks"][part] = true.into();
        }
        if lacks(balancer, "pool") {
            balancer["members"] = json!([]);
        }
        Some(())
    }

    fn create_balancer_part(&mut self, part: &str, parent: &str, body: &Value) -> Option<Reply> {
        let id = text(&body[part], parent);
        let balancer = self.resources.find_mut("loadbalancers", id)?;
        if balancer["provisioning_status"] != "ACTIVE" || !lacks(balancer, part) {
            return Some(
                Octavia.error(409, &format!("Load Balancer {id} is immutable, or has that {part}.")),
            );
        }
        balancer["lacks"][part] = false.into();
        if part == "listener" {
            balancer["listeners"][0] = body[part].clone();
        }
        let mut reply = self.transition("loadbalancers", id, ["PENDING_UPDATE", "ACTIVE"]);
        reply.0.body = json!({part: {"id": id}});
        Some(reply)
    }

    /// Gives the first load balancer a second listener and pool, as a tenant would for an ingress. Both are
    /// listed first, and the pool's members are the load balancer's `members_of_user`.
    pub fn add_user_pool(&mut self) -> Option<()> {
        let balancer = self.resources.all("loadbalancers").first_mut()?;
        if balancer["members_of_user"].is_null() {
            let id = format!("{}{OF_USER}", balancer["id"].as_str()?);
            balancer["pools"].as_array_mut()?.insert(0, json!({"id": id}));
            balancer["members_of_user"] = json!([]);
        }
        Some(())
    }

    pub(super) fn listeners(&mut self, request: &CloudRequest) -> Option<Reply> {
        Some(match (request.method(), &request.path()[..]) {
            ("GET", ["lbaas", "listeners"]) => {
                let mut listeners = Vec::new();
                if let Some(balancer) =
                    self.resources.find("loadbalancers", request.parameter("load_balancer_id")?)
                {
                    let mut own = balancer["listeners"][0].clone();
                    own["id"] = balancer["id"].clone();
                    own["protocol"] = "TCP".into();
                    own["default_pool_id"] = balancer["id"].clone();
                    own["loadbalancers"] = json!([{"id": balancer["id"]}]);
                    own["provisioning_status"] = balancer["provisioning_status"].clone();
                    if balancer["members_of_user"].is_array() {
                        let mut added = own.clone();
                        added["id"] = balancer["pools"][0]["id"].clone();
                        added["default_pool_id"] = added["id"].clone();
                        added["protocol_port"] = 443.into();
                        listeners.push(added);
                    }
                    if lacks(balancer, "pool") {
                        own["default_pool_id"] = Value::Null;
                    }
                    listeners.extend((!lacks(balancer, "listener")).then_some(own));
                }
                looked(json!({"listeners": listeners}))
            }
            ("POST", ["lbaas", "listeners"]) => {
                self.create_balancer_part("listener", "loadbalancer_id", &request.body)?
            }
            ("POST", ["lbaas", "pools"]) => {
                self.create_balancer_part("pool", "listener_id", &request.body)?
            }
            ("POST", ["lbaas", "healthmonitors"]) => {
                self.create_balancer_part("healthmonitor", "pool_id", &request.body)?
            }
            ("GET", ["lbaas", "pools", id]) => {
                let has_monitor = !lacks(self.resources.find("loadbalancers", id)?, "healthmonitor");
                looked(json!({"pool": {"id": id, "healthmonitor_id": has_monitor.then_some(id)}}))
            }
            ("PUT", ["lbaas", "listeners", id]) => {
                let balancer = self.resources.find_mut("loadbalancers", id)?;
                if balancer["provisioning_status"] != "ACTIVE" {
                    return Some(
                        Octavia
                            .error(409, &format!("Load Balancer {id} is immutable and cannot be updated.")),
                    );
                }
                balancer["listeners"][0]["allowed_cidrs"] = request.body["listener"]["allowed_cidrs"].clone();
                self.transition("loadbalancers", id, ["PENDING_UPDATE", "ACTIVE"])
            }
            _ => return None,
        })
    }
}
