//! The object kinds, their create, update and delete requests, and the expected reads.

use std::fmt;

use reqwest::Method;
use serde_json::{Value, json};

use super::fixture::Fixture;
use crate::{
    RandomSource,
    rest::{Reply, Request},
};

/// A kind of object that clients write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Baymodel,
    Template,
    Node,
    Quota,
    Container,
    Bay,
    Cluster,
    Federation,
    Group,
}

/// The kind of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verb {
    Make,
    Change,
    Remove,
}

/// A write, its expected status, and the state that reads must then return.
#[derive(Clone, Debug)]
pub(super) struct Write {
    pub(super) verb: Verb,
    pub(super) request: Request,
    pub(super) status: u16,
    pub(super) shows: Shows,
}

/// The expected result of a read.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Shows {
    /// These fields with these values, and any others.
    These(Value),
    /// That it is not there.
    Gone,
    /// That it is going, or is not there.
    Going,
    /// An object without this field.
    Without(&'static str),
}

/// An object as its client left it.
#[derive(Clone, Debug)]
pub(super) struct Object {
    /// The object's URL path.
    pub(super) path: String,
    /// For a container, whether it was started.
    pub(super) runs: bool,
}

impl fmt::Display for Kind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Baymodel => "baymodels",
            Self::Template => "cluster templates",
            Self::Node => "nodes",
            Self::Quota => "quotas",
            Self::Container => "containers",
            Self::Bay => "bays",
            Self::Cluster => "clusters",
            Self::Federation => "federations",
            Self::Group => "node groups",
        })
    }
}

impl Kind {
    /// All kinds. Some builds of the product lack the last two.
    pub(super) const ALL: [Self; 9] = [
        Self::Baymodel,
        Self::Template,
        Self::Node,
        Self::Quota,
        Self::Container,
        Self::Bay,
        Self::Cluster,
        Self::Federation,
        Self::Group,
    ];

    /// Returns the kind's relative frequency. Kinds with asynchronous operations stay busy for longer.
    pub(super) fn weight(self) -> u64 {
        match self {
            Self::Baymodel | Self::Template | Self::Node | Self::Quota => 20,
            Self::Container | Self::Federation => 6,
            Self::Bay | Self::Cluster | Self::Group => 3,
        }
    }

    /// Returns the maximum number of objects per client.
    pub(super) fn most(self) -> usize {
        if matches!(self, Self::Bay | Self::Cluster | Self::Group) { 2 } else { 6 }
    }

    /// Returns whether requests use the newest API version instead of the oldest.
    fn newest(self) -> bool {
        matches!(self, Self::Cluster | Self::Group)
    }

    /// Returns the object, if any, that must be complete before this one is changed.
    pub(super) fn rests_on(self, object: Option<&Object>, fixture: &Fixture) -> Option<String> {
        match self {
            Self::Bay | Self::Cluster => object.map(|object| object.path.clone()),
            Self::Group => Some(format!("/v1/clusters/{}", fixture.grove)),
            _ => None,
        }
    }

    fn collection(self, fixture: &Fixture) -> String {
        let parent = if self == Self::Group { format!("/clusters/{}", fixture.grove) } else { String::new() };
        format!("/v1{parent}/{}", self.to_string().replace(' ', ""))
    }

    /// Returns the path of a new object, from its create response.
    pub(super) fn path(self, made: &Reply, request: &Request, fixture: &Fixture) -> Option<String> {
        let uuid = match self {
            Self::Quota => format!("{}/Cluster", request.body.as_ref()?.get("project_id")?.as_str()?),
            _ => made.body.get("uuid")?.as_str()?.to_owned(),
        };
        Some(format!("{}/{uuid}", self.collection(fixture)))
    }

    /// Builds the request that reads the object.
    pub(super) fn read(self, path: &str) -> Request {
        self.ask(Method::GET, path, None)
    }

    fn ask(self, method: Method, path: impl Into<String>, body: Option<Value>) -> Request {
        Request { method, path: path.into(), body, if_match: None, key: None, newest: self.newest() }
    }

    /// Builds a create. `value` must be unique.
    pub(super) fn make(self, fixture: &Fixture, name: &str, value: u64) -> Write {
        let model = || {
            json!({
                "name": name,
                "image_id": "i",
                "keypair_id": "chaos",
                "coe": "swarm",
                "labels": {"v": value.to_string()},
            })
        };
        let (body, status, shows) = match self {
            Self::Baymodel | Self::Template => {
                (model(), 201, json!({"name": name, "labels": {"v": value.to_string()}}))
            }
            Self::Node => {
                (json!({"type": "virt", "image_id": name}), 201, json!({"type": "virt", "image_id": name}))
            }
            Self::Quota => {
                let quota = json!({"project_id": name, "resource": "Cluster", "hard_limit": value});
                (quota.clone(), 201, quota)
            }
            Self::Container => {
                let body = json!({
                    "name": name,
                    "image": fixture.image,
                    "bay_uuid": fixture.home,
                    "command": "sleep 1000",
                });
                (body, 201, json!({"name": name, "bay_uuid": fixture.home}))
            }
            Self::Bay | Self::Cluster => {
                let (template, status) =
                    if self == Self::Bay { ("baymodel_id", 201) } else { ("cluster_template_id", 202) };
                let body = json!({"name": name, template: fixture.model, "node_count": machines(value)});
                (body, status, json!({"name": name, "node_count": machines(value)}))
            }
            Self::Federation => (
                json!({"name": name, "hostcluster_id": fixture.home, "properties": {"dns-zone": name}}),
                202,
                json!({"name": name, "properties": {"dns-zone": name}}),
            ),
            Self::Group => {
                let body = json!({
                    "name": name,
                    "node_count": 1,
                    "role": "spare",
                    "max_node_count": machines(value),
                });
                (body.clone(), 202, body)
            }
        };
        let request = self.ask(Method::POST, self.collection(fixture), Some(body));
        Write { verb: Verb::Make, request, status, shows: Shows::These(shows) }
    }

    /// Changes an object; `name` and `value` are different each time.
    pub(super) fn change(self, object: &Object, name: &str, value: u64, rng: &mut RandomSource) -> Write {
        let patch = |fields: &[(&str, Value)]| {
            let one = |(path, value): &(&str, Value)| json!({"op": "replace", "path": path, "value": value});
            self.ask(Method::PATCH, &object.path, Some(fields.iter().map(one).collect()))
        };
        let (request, status, shows) = match self {
            Self::Baymodel | Self::Template => {
                let label = value.to_string();
                let shows = json!({"name": name, "labels": {"v": label}});
                (patch(&[("/name", json!(name)), ("/labels/v", json!(label))]), 200, shows)
            }
            Self::Node => (patch(&[("/image_id", json!(name))]), 200, json!({"image_id": name})),
            Self::Quota => {
                let quota = json!({"hard_limit": value});
                (self.ask(Method::PATCH, &object.path, Some(quota.clone())), 202, quota)
            }
            Self::Container if rng.percent(40) => {
                (patch(&[("/name", json!(name))]), 200, json!({"name": name}))
            }
            Self::Container => {
                let (act, status) = if object.runs { ("stop", "Stopped") } else { ("start", "Running") };
                (
                    self.ask(Method::PUT, format!("{}/{act}", object.path), None),
                    200,
                    json!({"status": status}),
                )
            }
            Self::Bay => (
                patch(&[("/node_count", json!(machines(value)))]),
                200,
                json!({"node_count": machines(value)}),
            ),
            Self::Cluster if rng.percent(50) => (
                patch(&[("/node_count", json!(machines(value)))]),
                202,
                json!({"node_count": machines(value)}),
            ),
            Self::Cluster => {
                let size = json!({"node_count": machines(value)});
                (
                    self.ask(Method::POST, format!("{}/actions/resize", object.path), Some(size.clone())),
                    202,
                    size,
                )
            }
            Self::Federation => (
                patch(&[("/properties/dns-zone", json!(name))]),
                202,
                json!({"properties": {"dns-zone": name}}),
            ),
            Self::Group => (
                patch(&[("/max_node_count", json!(machines(value)))]),
                202,
                json!({"max_node_count": machines(value)}),
            ),
        };
        Write { verb: Verb::Change, request, status, shows: Shows::These(shows) }
    }

    /// Removes an object.
    pub(super) fn remove(self, object: &Object) -> Write {
        let shows = match self {
            Self::Bay | Self::Cluster | Self::Group => Shows::Going,
            // A project without its own quota gets the default, which has no id.
            Self::Quota => Shows::Without("id"),
            _ => Shows::Gone,
        };
        Write {
            verb: Verb::Remove,
            request: self.ask(Method::DELETE, &object.path, None),
            status: 204,
            shows,
        }
    }
}

/// Maps a value to a node count of at least 1.
fn machines(value: u64) -> u64 {
    1 + value % 40
}

impl Shows {
    /// Returns whether a response matches.
    pub(super) fn holds(&self, reply: &Reply) -> bool {
        let field = |name: &str| reply.body.get(name);
        match self {
            Self::These(fields) => reply.status == 200 && holds(&reply.body, fields),
            Self::Gone => reply.status == 404,
            Self::Going => {
                reply.status == 404 || field("status").and_then(Value::as_str) == Some("DELETE_IN_PROGRESS")
            }
            Self::Without(name) => reply.status == 200 && field(name).is_none(),
        }
    }
}

/// Returns whether `shown` contains everything in `wanted`.
fn holds(shown: &Value, wanted: &Value) -> bool {
    match wanted {
        Value::Object(fields) => {
            fields.iter().all(|(name, wanted)| shown.get(name).is_some_and(|shown| holds(shown, wanted)))
        }
        _ => shown == wanted,
    }
}
