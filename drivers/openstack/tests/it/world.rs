//! Resources of all services, stored as JSON, with the few rules of the real services that clients meet.

use std::collections::{BTreeMap, BTreeSet};

use http::Method;
use serde_json::{Map, Value, json};

use crate::cloud::PROJECT;

/// The path of each resource type, and its singular and plural keys.
const KINDS: [(&str, &str, &str); 11] = [
    ("/network/v2.0/networks", "network", "networks"),
    ("/network/v2.0/subnets", "subnet", "subnets"),
    ("/network/v2.0/floatingips", "floatingip", "floatingips"),
    ("/volume/v3/p1/volumes", "volume", "volumes"),
    ("/volume/v3/p1/messages", "message", "messages"),
    ("/balancer/v2/lbaas/loadbalancers", "loadbalancer", "loadbalancers"),
    ("/v3/users", "user", "users"),
    ("/v3/OS-TRUST/trusts", "trust", "trusts"),
    ("/keys/v1/secrets", "secret", "secrets"),
    ("/image/v2/images", "", "images"),
    ("/compute/v2.1/flavors", "flavor", "flavors"),
];

/// A request.
pub(crate) struct MockRequest {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) query: BTreeMap<String, String>,
    pub(crate) body: Value,
    pub(crate) accept: String,
    pub(crate) user: String,
}

type Answer = (u16, Value);

/// The state of the fake cloud.
#[derive(Default)]
pub(crate) struct World {
    /// Resources by plural key.
    things: BTreeMap<&'static str, Vec<Value>>,
    made: u64,
    pub(crate) journal: Vec<String>,
    /// Users whose tokens are revoked.
    pub(crate) ended: BTreeSet<String>,
    /// The longest page of a list; 0: all.
    pub(crate) page: usize,
    pub(crate) keypairs: BTreeSet<String>,
}

fn refusal(status: u16, message: &str) -> Answer {
    (status, json!({ "NeutronError": { "type": "Refused", "message": message, "detail": "" } }))
}

fn gone() -> Answer {
    refusal(404, "there is no such thing")
}

fn text<'a>(thing: &'a Value, key: &str) -> &'a str {
    thing[key].as_str().unwrap_or_default()
}

impl World {
    pub(crate) fn all(&mut self, kind: &'static str) -> &mut Vec<Value> {
        self.things.entry(kind).or_default()
    }

    pub(crate) fn answer(&mut self, asked: &MockRequest) -> Answer {
        if let Some(name) = asked.path.strip_prefix("/compute/v2.1/os-keypairs/") {
            return if self.keypairs.contains(name) { (200, json!({ "keypair": { "name": name } })) } else { gone() };
        }
        if let Some(rest) = asked.path.strip_prefix("/compute/v2.1/servers/") {
            return self.attachments(asked, rest);
        }
        let Some((root, one, several)) = KINDS.into_iter().rfind(|(root, ..)| asked.path.starts_with(root)) else {
            panic!("nobody answers {} {}", asked.method, asked.path)
        };
        let rest: Vec<&str> = asked.path.strip_prefix(root).unwrap_or_default().split('/').filter(|part| !part.is_empty()).collect();
        match (asked.method.as_str(), rest.as_slice()) {
            ("GET", [] | ["detail"]) => self.list(several, &asked.query),
            ("POST", []) => self.make(one, several, asked),
            ("GET", [id]) => match self.find(several, id) {
                Some(thing) if one.is_empty() => (200, thing.clone()),
                Some(thing) => (200, json!({ one: thing })),
                None => gone(),
            },
            ("GET", [id, "payload"]) => self.payload(id, &asked.accept),
            ("PATCH", [id]) => self.change(several, id, &asked.body[one]),
            ("DELETE", [id]) => self.remove(several, id),
            _ => panic!("nobody answers {} {}", asked.method, asked.path),
        }
    }

    /// Which volumes the one machine has, `s1`.
    fn attachments(&mut self, asked: &MockRequest, rest: &str) -> Answer {
        let parts: Vec<&str> = rest.split('/').collect();
        match (asked.method.as_str(), parts.as_slice()) {
            ("POST", ["s1", "os-volume_attachments"]) => {
                let id = text(&asked.body["volumeAttachment"], "volumeId");
                let Some(volume) = self.find("volumes", id) else { return gone() };
                if volume["status"] != "available" {
                    return (400, json!({ "badRequest": { "code": 400, "message": "the volume is not free" } }));
                }
                volume["status"] = json!("in-use");
                volume["attachments"] = json!([{ "server_id": "s1" }]);
                (200, json!({ "volumeAttachment": { "volumeId": id } }))
            }
            ("DELETE", ["s1", "os-volume_attachments", id]) => match self.find("volumes", id) {
                Some(volume) if volume["status"] == "in-use" => {
                    volume["status"] = json!("available");
                    volume["attachments"] = json!([]);
                    (202, Value::Null)
                }
                _ => gone(),
            },
            _ => gone(),
        }
    }

    fn find(&mut self, several: &'static str, id: &str) -> Option<&mut Value> {
        self.all(several).iter_mut().find(|thing| text(thing, "id") == id)
    }

    fn list(&mut self, several: &'static str, query: &BTreeMap<String, String>) -> Answer {
        let fits = |thing: &Value, key: &str, wanted: &str| match key {
            "marker" | "limit" => true,
            "tags" => thing["tags"].as_array().is_some_and(|tags| tags.iter().any(|tag| tag == wanted)),
            "router:external" => thing[key] == json!(true),
            // Cinder reads the literal that a client writes.
            "metadata" => {
                let wanted: Map<String, Value> = serde_json::from_str(wanted).unwrap();
                wanted.iter().all(|(key, value)| thing["metadata"][key] == *value)
            }
            key => text(thing, key) == wanted,
        };
        let things = self.all(several).iter().filter(|thing| query.iter().all(|(key, wanted)| fits(thing, key, wanted)));
        let mut things: Vec<Value> = things.cloned().collect();
        if let Some(marker) = query.get("marker") {
            let place = things.iter().position(|thing| text(thing, "id") == marker).unwrap();
            things.drain(..=place);
        }
        let mut links = Vec::new();
        if self.page > 0 && things.len() > self.page {
            things.truncate(self.page);
            // Another host: the token must not be sent there.
            links.push(json!({ "rel": "next", "href": "http://192.0.2.1/elsewhere" }));
        }
        (200, json!({ several: things, format!("{several}_links"): links }))
    }

    fn make(&mut self, one: &str, several: &'static str, asked: &MockRequest) -> Answer {
        let mut thing = if several == "secrets" { asked.body.clone() } else { asked.body[one].clone() };
        if let Some(refused) = self.refused(several, &thing) {
            return refused;
        }
        self.made += 1;
        let id = format!("id-{}", self.made);
        thing["id"] = json!(id);
        let extra = match several {
            "volumes" => json!({ "status": "available" }),
            "secrets" => {
                let created = format!("2026-01-01T00:00:{:02}", self.made);
                json!({ "secret_ref": format!("http://192.0.2.1/v1/secrets/{id}"), "created": created })
            }
            "users" => json!({}),
            "trusts" => json!({ "trustor_user_id": asked.user }),
            _ => json!({ "project_id": PROJECT }),
        };
        thing.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        let shown = thing.clone();
        self.all(several).push(thing);
        match several {
            "secrets" => (201, json!({ "secret_ref": shown["secret_ref"] })),
            "volumes" => (202, json!({ one: shown })),
            _ => (201, json!({ one: shown })),
        }
    }

    /// Rejects the creations that the real services reject.
    fn refused(&mut self, several: &'static str, thing: &Value) -> Option<Answer> {
        if several == "volumes" && thing["size"].as_u64() > Some(100) {
            return Some((413, json!({ "overLimit": { "code": 413, "message": "VolumeSizeExceedsAvailableQuota" } })));
        }
        let twice = |there: &Value| there["name"] == thing["name"] && there["domain_id"] == thing["domain_id"];
        (several == "users" && self.all(several).iter().any(twice)).then(|| refusal(409, "it is there already"))
    }

    fn change(&mut self, several: &'static str, id: &str, body: &Value) -> Answer {
        let Some(thing) = self.find(several, id) else { return gone() };
        thing.as_object_mut().unwrap().extend(body.as_object().unwrap().clone());
        (200, json!({ "user": thing }))
    }

    fn payload(&mut self, id: &str, accept: &str) -> Answer {
        assert_eq!(accept, "text/plain", "the real one refuses everything else");
        self.find("secrets", id).map_or_else(gone, |secret| (200, secret["payload"].clone()))
    }

    fn remove(&mut self, several: &'static str, id: &str) -> Answer {
        let Some(thing) = self.find(several, id).cloned() else { return gone() };
        if several == "volumes" && thing["status"] != "available" {
            return (400, json!({ "badRequest": { "code": 400, "message": "the volume is attached" } }));
        }
        if several == "loadbalancers" && text(&thing, "provisioning_status").starts_with("PENDING") {
            return (409, json!({ "faultcode": "Client", "faultstring": "it is immutable", "debuginfo": null }));
        }
        self.all(several).retain(|thing| text(thing, "id") != id);
        if several == "users" {
            self.all("trusts").retain(|trust| text(trust, "trustee_user_id") != id);
        }
        (if several == "volumes" { 202 } else { 204 }, Value::Null)
    }
}
