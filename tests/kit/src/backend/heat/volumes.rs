//! Scripted Cinder volumes, and Nova's attachments of them to stack machines.
//!
//! Like stack actions, volume actions are asynchronous. As in the real services, names are not unique, only an available volume can be
//! attached or deleted, and an unknown type or an exhausted quota is reported immediately.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use super::{PROJECT, Pace, text};
use crate::backend::{
    Outcome,
    ask::parameter,
    world::{Answer, Effect, done, looked},
};

/// Gigabytes that all volumes may have together.
const QUOTA: u64 = 1000;
/// The one type.
const TYPE: &str = "fast";
/// The user message for a volume whose creation failed.
const TROUBLE: &str = "schedule allocate volume:Could not find any available weighted backend.";

/// A request for volumes.
#[derive(Clone, Debug, PartialEq)]
pub enum VolumeRequest {
    /// `GET …/volumes/detail`, of those with all of these metadata.
    List(Map<String, Value>),
    /// `POST …/volumes`.
    Create(Value),
    /// `GET …/volumes/{id}`.
    Show(String),
    /// `GET …/messages`, of one volume.
    Messages(String),
    /// `DELETE …/volumes/{id}`.
    Delete(String),
    /// `POST …/servers/{id}/os-volume_attachments`: the server, and the volume.
    Attach(String, String),
    /// `DELETE …/servers/{id}/os-volume_attachments/{volume}`.
    Detach(String, String),
}

impl VolumeRequest {
    /// Reads a request, and the project that it is for.
    pub(super) fn read((method, parts, query): (&str, &[&str], &str), body: impl Fn() -> Value) -> Option<(String, Self)> {
        let owned = |word: &str| word.to_owned();
        let (project, ask) = match (method, parts) {
            ("GET", ["volume", "v3", project, "volumes", "detail"]) => {
                let metadata = parameter(query, "metadata").and_then(|metadata| serde_json::from_str(&metadata).ok());
                (*project, Self::List(metadata.unwrap_or_default()))
            }
            ("POST", ["volume", "v3", project, "volumes"]) => (*project, Self::Create(body())),
            ("GET", ["volume", "v3", project, "volumes", id]) => (*project, Self::Show(owned(id))),
            ("GET", ["volume", "v3", project, "messages"]) => {
                (*project, Self::Messages(parameter(query, "resource_uuid").unwrap_or_default()))
            }
            ("DELETE", ["volume", "v3", project, "volumes", id]) => (*project, Self::Delete(owned(id))),
            ("POST", ["compute", "v2.1", "servers", server, "os-volume_attachments"]) => {
                let volume = body().pointer("/volumeAttachment/volumeId").and_then(Value::as_str).map(owned);
                (PROJECT, Self::Attach(owned(server), volume.unwrap_or_default()))
            }
            ("DELETE", ["compute", "v2.1", "servers", server, "os-volume_attachments", volume]) => {
                (PROJECT, Self::Detach(owned(server), owned(volume)))
            }
            _ => return None,
        };
        Some((owned(project), ask))
    }

    /// Returns the verb recorded in the journal.
    #[must_use]
    pub fn verb(&self) -> &'static str {
        match self {
            Self::List(_) => "cinder.list",
            Self::Create(_) => "cinder.create",
            Self::Show(_) => "cinder.show",
            Self::Messages(_) => "cinder.messages",
            Self::Delete(_) => "cinder.delete",
            Self::Attach(..) => "nova.attach",
            Self::Detach(..) => "nova.detach",
        }
    }

    /// Returns whether the request is mutating.
    #[must_use]
    pub fn changes(&self) -> bool {
        !matches!(self, Self::List(_) | Self::Show(_) | Self::Messages(_))
    }

    /// Returns the volume that the request refers to.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::List(_) => "",
            Self::Create(body) => body.pointer("/volume/name").and_then(Value::as_str).unwrap_or_default(),
            Self::Show(id) | Self::Messages(id) | Self::Delete(id) | Self::Attach(_, id) | Self::Detach(_, id) => id,
        }
    }
}

/// A volume.
#[derive(Clone, Debug)]
pub struct Volume {
    /// The volume's name.
    pub name: String,
    /// The Cinder status.
    pub status: &'static str,
    /// The machine that has it, gets it or gives it back.
    pub server: Option<String>,
    project: String,
    size: u64,
    metadata: Map<String, Value>,
    /// The time at which the current action ends.
    due: u64,
    fails: bool,
}

/// All volumes, by id.
#[derive(Clone, Debug, Default)]
pub struct Volumes {
    all: BTreeMap<String, Volume>,
    next: u64,
}

impl Volumes {
    /// Returns the existing volumes.
    #[must_use]
    pub fn all(&self) -> &BTreeMap<String, Volume> {
        &self.all
    }

    /// Creates a foreign volume in a project and returns its id.
    pub fn plant(&mut self, project: &str) -> String {
        let (name, project) = ("planted".to_owned(), project.to_owned());
        self.add(Volume { name, status: "available", server: None, project, size: 1, metadata: Map::new(), due: 0, fails: false })
    }

    fn add(&mut self, volume: Volume) -> String {
        self.next += 1;
        let id = format!("00000000-0000-4000-9000-{:012x}", self.next);
        self.all.insert(id.clone(), volume);
        id
    }

    /// Finishes the actions that are due, and detaches the volumes of deleted machines.
    pub(super) fn settle(&mut self, now: u64, servers: &BTreeSet<String>) {
        self.all.retain(|_, volume| volume.status != "deleting" || volume.due > now);
        for volume in self.all.values_mut() {
            let gone = volume.server.as_ref().is_some_and(|server| !servers.contains(server));
            volume.status = match volume.status {
                _ if gone => "available",
                "creating" if volume.due <= now && volume.fails => "error",
                "creating" | "detaching" if volume.due <= now => "available",
                "attaching" if volume.due <= now => "in-use",
                status => status,
            };
            if volume.status == "available" {
                volume.server = None;
            }
        }
    }

    pub(super) fn execute(&mut self, ask: &VolumeRequest, pace: Pace, servers: &BTreeSet<String>) -> (Answer, Effect) {
        let due = pace.now.saturating_add(pace.takes);
        match ask {
            VolumeRequest::List(metadata) => {
                let fits = |volume: &Volume| metadata.iter().all(|(key, value)| volume.metadata.get(key) == Some(value));
                let fitting = self.all.iter().filter(|(_, volume)| volume.project == PROJECT && fits(volume));
                looked(json!({"volumes": fitting.map(|(id, volume)| volume.shown(id)).collect::<Vec<_>>()}))
            }
            VolumeRequest::Create(body) => self.create(body, (due, pace.fails)),
            VolumeRequest::Messages(id) => {
                let troubled = self.all.get(id).is_some_and(|volume| volume.status == "error");
                let message = troubled.then(|| json!({"resource_uuid": id, "user_message": TROUBLE}));
                looked(json!({"messages": message.into_iter().collect::<Vec<_>>()}))
            }
            VolumeRequest::Show(id) => match self.all.get(id) {
                Some(volume) => looked(json!({"volume": volume.shown(id)})),
                None => missing(id),
            },
            VolumeRequest::Delete(id) if self.all.get(id).is_some_and(|volume| volume.status == "error") => {
                self.lead(id, ("error", "deleting"), None, due)
            }
            VolumeRequest::Delete(id) => self.lead(id, ("available", "deleting"), None, due),
            VolumeRequest::Attach(server, _) | VolumeRequest::Detach(server, _) if !servers.contains(server) => missing(server),
            VolumeRequest::Attach(server, id) => self.lead(id, ("available", "attaching"), Some(server), due),
            VolumeRequest::Detach(server, id) if self.all.get(id).is_none_or(|volume| volume.server.as_ref() != Some(server)) => {
                missing(id)
            }
            VolumeRequest::Detach(server, id) => self.lead(id, ("in-use", "detaching"), Some(server), due),
        }
    }

    fn create(&mut self, body: &Value, (due, fails): (u64, bool)) -> (Answer, Effect) {
        let wish = body.get("volume").cloned().unwrap_or_default();
        let (name, kind, size) = (text(&wish, "name"), text(&wish, "volume_type"), wish.get("size").and_then(Value::as_u64).unwrap_or(0));
        if !kind.is_empty() && kind != TYPE {
            return refusal("itemNotFound", 404, &format!("Volume type with name {kind} could not be found."));
        }
        if size == 0 {
            return refusal("badRequest", 400, "Invalid input received: Invalid volume size provided for create request");
        }
        if self.all.values().map(|volume| volume.size).sum::<u64>() + size > QUOTA {
            return refusal(
                "overLimit",
                413,
                "VolumeSizeExceedsAvailableQuota: Requested volume or snapshot exceeds allowed gigabytes quota.",
            );
        }
        let metadata = wish.get("metadata").and_then(Value::as_object).cloned().unwrap_or_default();
        let volume =
            Volume { name: name.clone(), status: "creating", server: None, project: PROJECT.to_owned(), size, metadata, due, fails };
        let id = self.add(volume.clone());
        done(202, json!({"volume": volume.shown(&id)}), Outcome::Made, name)
    }

    /// Begins to lead a volume from one state to the next.
    fn lead(&mut self, id: &str, (from, to): (&str, &'static str), server: Option<&String>, due: u64) -> (Answer, Effect) {
        let Some(volume) = self.all.get_mut(id) else { return missing(id) };
        if volume.status != from {
            return refusal("badRequest", 400, &format!("Invalid volume: Volume status must be {from}, but is {}", volume.status));
        }
        (volume.status, volume.server, volume.due) = (to, server.cloned(), due);
        let outcome = if to == "deleting" { Outcome::Removed } else { Outcome::Changed };
        done(if to == "attaching" { 200 } else { 202 }, json!({"volumeAttachment": {"volumeId": id}}), outcome, volume.name.clone())
    }
}

impl Volume {
    fn shown(&self, id: &str) -> Value {
        let attachments: Vec<Value> = self.server.iter().map(|server| json!({"server_id": server, "volume_id": id})).collect();
        json!({
            "id": id, "name": self.name, "size": self.size, "status": self.status, "metadata": self.metadata, "attachments": attachments,
            "created_at": "2026-01-01T00:00:00.000000", "os-vol-tenant-attr:tenant_id": self.project,
        })
    }
}

fn missing(which: &str) -> (Answer, Effect) {
    refusal("itemNotFound", 404, &format!("{which} could not be found."))
}

/// Builds an error response in the format of Cinder and Nova, keyed by its kind.
fn refusal(kind: &str, status: u16, message: &str) -> (Answer, Effect) {
    let body = json!({ kind: {"code": status, "message": message} });
    (Answer::plain(status, body), Effect { outcome: Outcome::Nothing, name: None })
}
