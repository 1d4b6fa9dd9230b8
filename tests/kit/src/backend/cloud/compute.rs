//! Nova's servers, flavors and key pairs.
//!
//! A deleted server disappears from Nova at once, and stays in its stack until an update removes it.

use std::collections::HashSet;

use serde_json::{Value, json};

use super::{Cloud, CloudRequest, Server, Service::Nova, Stack, identity::has_role, response::Reply, text};
use crate::backend::{
    Outcome,
    world::{done, looked},
};

fn render((stack, server): (&Stack, &Server)) -> Value {
    json!({
        "id": server.id,
        "status": "ACTIVE",
        "image": {"id": server.image},
        "metadata": {"jeroboam.cluster": stack.cluster()},
    })
}

impl Cloud {
    fn servers_of_stacks(&self) -> impl Iterator<Item = (&Stack, &Server)> {
        let all = self
            .stacks
            .values()
            .flat_map(|stack| stack.masters().chain(stack.minions()).map(move |server| (stack, server)));
        all.filter(|(_, server)| !self.deleted_servers.contains(&server.id))
    }

    pub(super) fn server_ids(&self) -> HashSet<&str> {
        let own = self.resources.list("servers").iter().map(|server| text(server, "id"));
        self.servers_of_stacks().map(|(_, server)| server.id.as_str()).chain(own).collect()
    }

    pub(super) fn server(&self, id: &str) -> Option<Value> {
        self.servers_of_stacks()
            .find(|(_, server)| server.id == id)
            .map(render)
            .or_else(|| self.resources.find("servers", id).cloned())
    }

    pub(super) fn compute(&mut self, request: &CloudRequest, caller: &Value) -> Option<Reply> {
        Some(match (request.method(), &request.path()[..]) {
            ("GET", ["servers", "detail"]) => {
                let prefix = request.parameter("name").unwrap_or_default().trim_start_matches('^');
                let servers = self.servers_of_stacks().filter(|(stack, _)| prefix.starts_with(&stack.name));
                looked(json!({"servers": servers.map(render).collect::<Value>()}))
            }
            (_, ["servers", id, ..]) if self.server(id).is_none() => Nova.not_found(id),
            ("GET", ["servers", id]) => looked(json!({"server": self.server(id)})),
            ("POST", ["servers", id, "action"]) if request.changes() => {
                self.deleted_servers.insert((*id).to_owned());
                done(202, Value::Null, Outcome::Changed, (*id).to_owned())
            }
            ("POST", ["servers", id, "os-volume_attachments"]) => {
                self.attach(id, text(&request.body["volumeAttachment"], "volumeId"))
            }
            ("DELETE", ["servers", id, "os-volume_attachments", volume]) => self.detach(id, volume),
            ("GET", ["flavors", id])
                if *id != "detail"
                    && self.resources.list("flavors").is_empty()
                    && !self.retired_flavors.contains(*id) =>
            {
                looked(json!({"flavor": {"id": id, "name": id}}))
            }
            ("GET", ["os-keypairs"]) => {
                let own = self
                    .resources
                    .list("keypairs")
                    .iter()
                    .filter(|pair| pair["user_id"] == caller["user"]["id"]);
                looked(json!({
                    "keypairs": own.map(|pair| json!({"keypair": {"name": pair["name"]}})).collect::<Value>(),
                }))
            }
            ("GET", ["os-keypairs", name]) => {
                // Nova's policy lets only an administrator name another user.
                let is_admin = has_role(caller, "admin");
                let user =
                    request.parameter("user_id").filter(|_| is_admin).unwrap_or(text(&caller["user"], "id"));
                let own = self
                    .resources
                    .list("keypairs")
                    .iter()
                    .find(|pair| pair["name"] == *name && pair["user_id"] == user);
                own.map_or_else(|| Nova.not_found(name), |pair| looked(json!({"keypair": pair})))
            }
            _ => return None,
        })
    }
}
