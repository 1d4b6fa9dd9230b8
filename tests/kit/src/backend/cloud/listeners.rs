//! The listeners of load balancers. Each load balancer has one with its own ID and status, and may have a
//! second that its user has added.

use serde_json::json;

use super::{Cloud, CloudRequest, Service::Octavia, response::Reply};
use crate::backend::world::looked;

/// Ends the IDs of the listener and the pool that a user has added.
pub(super) const OF_USER: &str = "-of-user";

impl Cloud {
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
                    listeners.push(own);
                }
                looked(json!({"listeners": listeners}))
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
