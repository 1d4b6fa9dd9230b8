//! The listeners of load balancers. Each load balancer holds one, which has its ID and its status.

use serde_json::{Value, json};

use super::{Cloud, CloudRequest, Service::Octavia, response::Reply};
use crate::backend::world::looked;

impl Cloud {
    pub(super) fn listeners(&mut self, request: &CloudRequest) -> Option<Reply> {
        Some(match (request.method(), &request.path()[..]) {
            ("GET", ["lbaas", "listeners"]) => {
                let listener = |balancer: &Value| {
                    let mut listener = balancer["listeners"][0].clone();
                    listener["id"] = balancer["id"].clone();
                    listener["loadbalancers"] = json!([{"id": balancer["id"]}]);
                    listener["provisioning_status"] = balancer["provisioning_status"].clone();
                    listener
                };
                let balancer = self.resources.find("loadbalancers", request.parameter("load_balancer_id")?);
                looked(json!({"listeners": Value::from_iter(balancer.map(listener))}))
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
