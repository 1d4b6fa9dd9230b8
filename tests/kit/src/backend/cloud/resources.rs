//! Collections of JSON resources, with the few rules of the real services that clients meet.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::{
    CloudRequest,
    Service::{self, Barbican, Cinder, Glance, Keystone, Neutron, Nova, Octavia},
    response::Reply,
    text,
};
use crate::backend::{
    Outcome,
    world::{done, looked},
};

/// The collections of each service. The key of a single resource is that of its collection without the `s`.
const COLLECTIONS: [(Service, &[&str]); 7] = [
    (Keystone, &["users", "projects", "domains", "trusts", "roles", "services", "endpoints", "credentials"]),
    (Nova, &["flavors", "servers", "server_groups"]),
    (Cinder, &["volumes", "snapshots", "messages"]),
    (Glance, &["images"]),
    (Neutron, &["networks", "subnets", "subnetpools", "routers", "security_groups", "ports", "floatingips"]),
    (Octavia, &["loadbalancers", "providers"]),
    (Barbican, &["secrets"]),
];

/// Resources by the key of their collection, such as `networks`. Nova also reads `keypairs`, and Keystone
/// `application_credentials`.
#[derive(Clone, Debug, Default)]
pub struct Resources {
    collections: BTreeMap<&'static str, Vec<Value>>,
    created: u64,
    /// The most resources on a page of a list.
    pub page_size: Option<usize>,
}

impl Resources {
    /// Returns a collection, oldest first.
    pub fn list(&self, kind: &str) -> &[Value] {
        self.collections.get(kind).map_or(&[], Vec::as_slice)
    }

    /// Returns a collection to change.
    pub fn all(&mut self, kind: &'static str) -> &mut Vec<Value> {
        self.collections.entry(kind).or_default()
    }

    /// Returns all collections, and the number of IDs that were issued.
    pub(crate) fn export(&self) -> (BTreeMap<String, Vec<Value>>, u64) {
        (self.collections.iter().map(|(kind, all)| ((*kind).to_owned(), all.clone())).collect(), self.created)
    }

    /// Takes over the result of [`Self::export`].
    pub(crate) fn import(&mut self, (collections, created): (BTreeMap<String, Vec<Value>>, u64)) {
        self.collections.extend(collections.into_iter().map(|(kind, all)| (&*kind.leak(), all)));
        self.created = created;
    }

    /// Finds a resource by its ID.
    pub fn find(&self, kind: &str, id: &str) -> Option<&Value> {
        self.position(kind, id).map(|index| &self.list(kind)[index])
    }

    /// Finds a resource to change.
    pub fn find_mut(&mut self, kind: &'static str, id: &str) -> Option<&mut Value> {
        self.position(kind, id).map(|index| &mut self.all(kind)[index])
    }

    /// IDs ascend, except those that a test has chosen.
    fn position(&self, kind: &str, id: &str) -> Option<usize> {
        let all = self.list(kind);
        all.binary_search_by_key(&id, |resource| text(resource, "id"))
            .ok()
            .or_else(|| all.iter().position(|resource| resource["id"] == id))
    }

    /// Adds a resource under a new ID, and returns it.
    pub fn add(&mut self, kind: &'static str, mut resource: Value) -> Value {
        self.created += 1;
        let id = format!("00000000-0000-4000-9000-{:012x}", self.created);
        if kind == "secrets" {
            // No client may send its token to this address.
            resource["secret_ref"] = format!("http://127.0.0.1:1/v1/secrets/{id}").into();
            resource["created"] = format!("2026-01-01T00:00:00.{:06}", self.created).into();
        }
        resource["id"] = id.into();
        self.all(kind).push(resource.clone());
        resource
    }

    pub(super) fn execute(&mut self, request: &CloudRequest) -> Option<Reply> {
        let service = request.service;
        let path = request.path();
        let path = path.strip_prefix(&["OS-TRUST"]).or(path.strip_prefix(&["lbaas"])).unwrap_or(&path);
        let (_, kinds) = COLLECTIONS.iter().find(|(owner, _)| *owner == service)?;
        let name = path.first()?.trim_start_matches("os-").replace('-', "_");
        let kind = *kinds.iter().find(|kind| **kind == name)?;
        let key = kind.trim_end_matches('s');
        let (id, rest) = match (request.method(), path) {
            ("GET", [_] | [_, "detail"]) => return Some(self.page(kind, request)),
            ("POST", [_]) if matches!(service, Barbican | Glance) => {
                return Some(self.create(service, kind, &request.body));
            }
            ("POST", [_]) => return Some(self.create(service, kind, &request.body[key])),
            (_, [_, id, rest @ ..]) => (*id, rest),
            _ => return None,
        };
        let Some(resource) = self.find_mut(kind, id) else { return Some(service.not_found(id)) };
        Some(match (request.method(), rest) {
            ("GET", []) if service == Glance => looked(resource.clone()),
            ("GET", []) => looked(json!({key: resource})),
            ("PUT", ["file"]) if resource["status"] == "queued" => {
                resource["size"] = request.header("content-length").parse::<u64>().ok()?.into();
                resource["status"] = "active".into();
                done(204, Value::Null, Outcome::Changed, id.to_owned())
            }
            ("GET", ["os-extra_specs"]) => looked(
                json!({"extra_specs": resource["extra_specs"].as_object().cloned().unwrap_or_default()}),
            ),
            ("GET", ["payload"]) if request.header("accept") == "text/plain" => {
                looked(resource["payload"].clone())
            }
            ("GET", ["payload"]) => service.error(406, "Wrong payload content-type."),
            ("PATCH", []) => {
                let mut changes = request.body[key].as_object()?.clone();
                // Keystone keeps the options of a user that the request does not name.
                if let Some(Value::Object(options)) = changes.remove("options") {
                    options.into_iter().for_each(|(name, value)| resource["options"][name] = value);
                }
                resource.as_object_mut()?.extend(changes);
                done(200, json!({key: resource}), Outcome::Changed, id.to_owned())
            }
            ("DELETE", []) if text(resource, "provisioning_status").starts_with("PENDING") => {
                service.error(409, &format!("Load Balancer {id} is immutable and cannot be updated."))
            }
            ("DELETE", []) => {
                self.all(kind).retain(|resource| resource["id"] != id);
                self.all("trusts").retain(|trust| kind != "users" || trust["trustee_user_id"] != id);
                done(204, Value::Null, Outcome::Removed, id.to_owned())
            }
            _ => return None,
        })
    }

    fn page(&self, kind: &str, request: &CloudRequest) -> Reply {
        let is_visible = |resource: &Value| {
            resource
                .get(super::block_storage::PROJECT_KEY)
                .is_none_or(|project| project.as_str() == request.project.as_deref())
        };
        // The values of a repeated filter are alternatives.
        let filters: Vec<_> = request.query.chunk_by(|left, right| left.0 == right.0).collect();
        let passes = |resource: &Value, values: &[(String, String)]| {
            let key = values[0].0.as_str();
            let field = &resource[&values[0].0];
            values.iter().any(|(_, wanted)| matches(key, field, wanted))
        };
        let fits =
            |resource: &&Value| filters.iter().all(|values| passes(resource, values)) && is_visible(resource);
        let mut rows: Vec<&Value> = self.list(kind).iter().filter(fits).collect();
        if let Some(marker) = request.parameter("marker") {
            let Some(last) = rows.iter().position(|row| row["id"] == marker) else {
                return request.service.not_found(marker);
            };
            rows.drain(..=last);
        }
        let size = self.page_size.unwrap_or(usize::MAX);
        // No client may send its token to this address.
        let links = Vec::from_iter(
            (rows.len() > size).then(|| json!({"rel": "next", "href": "http://127.0.0.1:1/elsewhere"})),
        );
        rows.truncate(size);
        looked(json!({kind: rows, format!("{kind}_links"): links}))
    }

    fn create(&mut self, service: Service, kind: &'static str, resource: &Value) -> Reply {
        if !resource.is_object() {
            return service.error(400, "The request body is invalid.");
        }
        let is_same =
            |other: &Value| other["name"] == resource["name"] && other["domain_id"] == resource["domain_id"];
        if kind == "users" && self.list(kind).iter().any(is_same) {
            return service.error(409, "Duplicate entry found.");
        }
        let mut resource = resource.clone();
        if service == Glance {
            resource["status"] = "queued".into();
        }
        let created = self.add(kind, resource);
        let body = match service {
            Barbican => json!({"secret_ref": created["secret_ref"]}),
            Glance => created.clone(),
            _ => json!({kind.trim_end_matches('s'): created}),
        };
        done(201, body, Outcome::Made, text(&created, "id").to_owned())
    }
}

/// Whether a resource's field passes one filter of a query.
fn matches(key: &str, field: &Value, wanted: &str) -> bool {
    match (key, field) {
        ("marker" | "limit" | "fields", _) => true,
        ("fixed_ips", Value::Array(all)) => {
            wanted.split_once('=').is_some_and(|(key, value)| all.iter().any(|one| one[key] == value))
        }
        (_, Value::Array(values)) => values.iter().any(|value| value == wanted),
        (_, Value::Bool(value)) => *value == wanted.eq_ignore_ascii_case("true"),
        (_, Value::Object(values)) => serde_json::from_str::<Map<_, _>>(wanted)
            .is_ok_and(|wanted| wanted.iter().all(|(key, value)| values.get(key) == Some(value))),
        (_, value) => value == wanted,
    }
}
