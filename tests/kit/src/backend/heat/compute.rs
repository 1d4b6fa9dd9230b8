//! Nova's view of the stacks' servers, its flavors, and the availability zones.
//!
//! A deleted server disappears from Nova at once, and stays in its stack until an update removes it.

use serde_json::{Value, json};

use super::{Heat, Server, Stack};
use crate::backend::{
    Outcome,
    ask::parameter,
    world::{Answer, Effect, done, looked},
};

/// A request about servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ComputeRequest {
    /// `GET …/servers/detail`, of those whose name matches.
    List(String),
    /// `GET …/servers/{id}`.
    Show(String),
    /// `POST …/servers/{id}/action` with `forceDelete`.
    Delete(String),
    /// `GET …/flavors/{id}`; `detail` lists none.
    Flavor(String),
    /// Cinder's `GET …/os-availability-zone`.
    Zones,
}

impl ComputeRequest {
    pub(super) fn read((method, parts, query): (&str, &[&str], &str), body: impl Fn() -> Value) -> Option<Self> {
        Some(match (method, parts) {
            ("GET", ["compute", "v2.1", "servers", "detail"]) => Self::List(parameter(query, "name").unwrap_or_default()),
            ("GET", ["compute", "v2.1", "servers", id]) => Self::Show((*id).to_owned()),
            ("POST", ["compute", "v2.1", "servers", id, "action"]) if body().get("forceDelete").is_some() => Self::Delete((*id).to_owned()),
            ("GET", ["compute", "v2.1", "flavors", id]) => Self::Flavor((*id).to_owned()),
            ("GET", ["volume", "v3", _, "os-availability-zone"]) => Self::Zones,
            _ => return None,
        })
    }

    /// Returns the verb recorded in the journal.
    #[must_use]
    pub fn verb(&self) -> &'static str {
        match self {
            Self::List(_) => "nova.list",
            Self::Show(_) => "nova.show",
            Self::Delete(_) => "nova.delete",
            Self::Flavor(_) => "nova.flavor",
            Self::Zones => "cinder.zones",
        }
    }

    /// Returns the name or id that the request refers to.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::List(key) | Self::Show(key) | Self::Delete(key) | Self::Flavor(key) => key,
            Self::Zones => "",
        }
    }
}

impl Heat {
    pub(super) fn compute(&mut self, request: &ComputeRequest) -> (Answer, Effect) {
        let shown = |(stack, server): (&Stack, &Server)| json!({"id": server.id, "status": "ACTIVE", "image": {"id": server.image}, "metadata": {"jeroboam.cluster": stack.cluster()}});
        let all = self.stacks.values().flat_map(|stack| stack.masters().chain(stack.minions()).map(move |server| (stack, server)));
        let mut existing = all.filter(|(_, server)| !self.deleted_servers.contains(&server.id));
        match request {
            ComputeRequest::List(pattern) => {
                let matching = existing.filter(|(stack, _)| pattern.trim_start_matches('^').starts_with(&stack.name));
                looked(json!({"servers": matching.map(shown).collect::<Vec<_>>()}))
            }
            ComputeRequest::Show(id) => {
                existing.find(|(_, server)| server.id == *id).map_or_else(missing, |found| looked(json!({"server": shown(found)})))
            }
            ComputeRequest::Delete(id) if existing.any(|(_, server)| server.id == *id) => {
                self.deleted_servers.insert(id.clone());
                done(202, Value::Null, Outcome::Changed, id.clone())
            }
            ComputeRequest::Flavor(id) if id == "detail" => looked(json!({"flavors": []})),
            ComputeRequest::Flavor(id) if !self.retired_flavors.contains(id) => looked(json!({"flavor": {"id": id, "name": id}})),
            ComputeRequest::Delete(_) | ComputeRequest::Flavor(_) => missing(),
            ComputeRequest::Zones => looked(json!({"availabilityZoneInfo": [{"zoneName": "nova", "zoneState": {"available": true}}]})),
        }
    }
}

fn missing() -> (Answer, Effect) {
    (Answer::plain(404, json!({"itemNotFound": {"code": 404, "message": "not found"}})), Effect { outcome: Outcome::Nothing, name: None })
}
