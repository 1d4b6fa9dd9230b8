//! Builds the OpenAPI operation of a route: parameters, request body, responses and links.

use schemars::SchemaGenerator;
use serde_json::{Map, Value, json};

use super::{
    classic, current,
    line::{Body, Line},
};
use crate::{
    error::ErrorResponse,
    rest::{
        decode::{
            Fields,
            fields::{Kind, Note},
        },
        reply::{Content, Declared},
        route::{Form, Route, Verb},
        version,
    },
};

pub(super) fn lines() -> impl Iterator<Item = &'static Line> {
    current::LINES.iter().chain(classic::LINES)
}

pub(super) fn body_links() -> impl Iterator<Item = &'static (&'static str, &'static str, &'static str)> {
    current::BODY_LINKS.iter().chain(classic::BODY_LINKS)
}

/// Returns the operation object of a route. `generator` collects the schemas that it refers to.
pub(super) fn operation(route: &Route, routes: &[Route], generator: &mut SchemaGenerator) -> Value {
    let name = name(route);
    let mut operation = Map::new();
    operation.insert("operationId".to_owned(), json!(id(&name)));
    operation.insert("tags".to_owned(), json!([tag(route.path)]));
    let Some(line) = lines().find(|line| line.route == name) else { return Value::Object(operation) };
    operation.insert("summary".to_owned(), json!(line.summary));
    operation.insert("parameters".to_owned(), Value::Array(parameters(route)));
    if let Some(body) = body(line) {
        operation.insert("requestBody".to_owned(), body);
    }
    operation.insert("responses".to_owned(), responses(route, routes, generator));
    if route.is_public() {
        operation.insert("security".to_owned(), json!([]));
    }
    Value::Object(operation)
}

fn name(route: &Route) -> String {
    format!("{} {}", route.verb.word(), route.path)
}

/// Derives the `operationId`.
fn id(name: &str) -> String {
    let word = |char: char| if char.is_ascii_alphanumeric() { char.to_ascii_lowercase() } else { '_' };
    let plain: String = name.chars().filter(|char| !matches!(char, '{' | '}')).map(word).collect();
    let words: Vec<&str> = plain.split('_').filter(|word| !word.is_empty()).collect();
    words.join("_")
}

/// Derives the tag: the route's resource.
fn tag(path: &str) -> &str {
    let rest = path.strip_prefix("/v1/").unwrap_or(path);
    match rest.split('/').find(|word| !word.is_empty()) {
        Some(word) if path.starts_with("/v1/") => word,
        _ => "about",
    }
}

fn parameters(route: &Route) -> Vec<Value> {
    let mut all = Vec::new();
    for name in names(route.path) {
        let schema = if name == "member" {
            json!({ "type": "integer", "minimum": 1 })
        } else {
            json!({ "type": "string", "minLength": 1 })
        };
        all.push(json!({ "name": name, "in": "path", "required": true, "schema": schema }));
    }
    all.extend(route.query.iter().map(|name| json!({ "name": name, "in": "query", "schema": query(name) })));
    if route.form == Form::Public {
        return all;
    }
    let mut header = |name: &str, schema: Value, summary: &str| {
        all.push(json!({ "name": name, "in": "header", "schema": schema, "description": summary }));
    };
    let pattern = format!("^container-infra (latest|1\\.([1-9]|1[0-{}]))$", version::MAX.0 % 10);
    header(
        "OpenStack-API-Version",
        json!({ "type": "string", "pattern": pattern }),
        "The API microversion. Default: 1.1.",
    );
    if route.verb == Verb::Get {
        header(
            "Jeroboam-Consistency",
            json!({ "enum": ["linearizable", "stale"] }),
            "Read consistency; stale allows an outdated local read.",
        );
        header(
            "Jeroboam-Min-Index",
            json!({ "type": "integer", "minimum": 0 }),
            "The log index that the state must contain.",
        );
    } else {
        let key = json!({ "type": "string", "minLength": 1, "maxLength": 255, "pattern": "^[!-~]+$" });
        header("Idempotency-Key", key, "A retry with the same key returns the outcome of the first attempt.");
        header(
            "If-Match",
            json!({ "type": "string", "pattern": "^\"[0-9]{1,18}\"$" }),
            "Applies the request only if the object has this ETag.",
        );
    }
    if route.supports_dry_run() {
        header(
            "Jeroboam-Dry-Run",
            json!({ "enum": ["true", "false"] }),
            "Returns the result without changing anything.",
        );
    }
    all
}

/// Returns the parameter names of a path.
fn names(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'))
}

/// Returns the schema of a query parameter.
fn query(name: &str) -> Value {
    match name {
        "limit" => json!({ "type": "integer", "minimum": 1 }),
        "sort_dir" => json!({ "enum": ["asc", "desc"] }),
        "force" | "rollback" | "all_tenants" | "stuck" | "follow" | "problem" | "timestamps"
        | "upgradable" => {
            json!({ "type": "boolean" })
        }
        "since" | "until" => json!({ "type": "string", "format": "date-time" }),
        "without" | "drain" | "replica" => json!({ "type": "integer", "minimum": 1 }),
        "member" | "tail" => json!({ "type": "integer", "minimum": 0 }),
        "goal" => json!({ "enum": ["now", "even"] }),
        "state" => json!({ "enum": ["open", "succeeded", "failed", "superseded", "unknown", "cancelled"] }),
        _ => json!({ "type": "string" }),
    }
}

fn body(line: &Line) -> Option<Value> {
    let (schema, required) = match line.body {
        Body::None => return None,
        Body::Patch => (json!({ "$ref": "#/components/schemas/Patch" }), true),
        Body::Fields(read) => (fields(&Fields::known(read)), true),
        Body::Optional(read) => (fields(&Fields::known(read)), false),
    };
    Some(json!({ "required": required, "content": { "application/json": { "schema": schema } } }))
}

/// Returns the schema of a JSON Patch.
pub(super) fn patch_schema() -> Value {
    json!({
        "type": "array",
        "maxItems": 1000,
        "items": {
            "type": "object",
            "properties": {
                "op": { "enum": ["add", "replace", "remove"] },
                "path": {
                    "type": "string",
                    "pattern": "^/[A-Za-z0-9_-]+(/[A-Za-z0-9_-]+)?$",
                    "maxLength": 1024,
                },
                "value": { "type": ["string", "integer", "boolean", "object", "array"] },
            },
            "required": ["op", "path"],
            "additionalProperties": false,
        },
    })
}

fn fields(notes: &[Note]) -> Value {
    let properties: Map<String, Value> = notes.iter().map(|note| (note.key.clone(), field(note))).collect();
    let required: Vec<&str> =
        notes.iter().filter(|note| note.mandatory).map(|note| note.key.as_str()).collect();
    json!({ "type": "object", "properties": properties, "required": required, "additionalProperties": false })
}

fn field(note: &Note) -> Value {
    let kind = |name: &str| if note.mandatory { json!(name) } else { json!([name, "null"]) };
    match &note.kind {
        Kind::Any => json!({}),
        Kind::Text { min, max } => json!({ "type": kind("string"), "minLength": min, "maxLength": max }),
        Kind::Integer { min, max } => json!({ "type": kind("integer"), "minimum": min, "maximum": max }),
        Kind::Boolean => json!({ "type": kind("boolean") }),
        Kind::Choice(words) => {
            let mut all: Vec<Value> = words.iter().map(|word| json!(word)).collect();
            if !note.mandatory {
                all.push(Value::Null);
            }
            json!({ "enum": all })
        }
        Kind::Dictionary => {
            json!({
                "type": kind("object"),
                "additionalProperties": { "type": ["string", "number", "boolean"] },
            })
        }
        Kind::Names { max } => {
            json!({ "type": kind("array"), "maxItems": max, "items": { "type": ["string", "integer"] } })
        }
        Kind::Texts { max } => {
            json!({ "type": kind("array"), "maxItems": max, "items": { "type": "string" } })
        }
        Kind::Object(notes) => {
            let mut schema = fields(notes);
            schema["type"] = kind("object");
            schema
        }
        Kind::Objects { max, fields: notes } => {
            json!({ "type": kind("array"), "maxItems": max, "items": fields(notes) })
        }
    }
}

fn responses(route: &Route, routes: &[Route], generator: &mut SchemaGenerator) -> Value {
    let mut declared = (route.responses)();
    declared.sort_by_key(|one| one.status);
    let mut responses = Map::new();
    for same_status in declared.chunk_by(|one, other| one.status == other.status) {
        if let Some(first) = same_status.first() {
            responses.insert(first.status.to_string(), response(same_status, generator));
        }
    }
    let links = links(route, routes);
    for status in ["201", "202"] {
        if !links.is_empty()
            && let Some(Value::Object(response)) = responses.get_mut(status)
        {
            response.insert("links".to_owned(), Value::Object(links.clone()));
        }
    }
    let content = json!({ "application/json": { "schema": generator.subschema_for::<ErrorResponse<'_>>() } });
    responses.insert(
        "default".to_owned(),
        json!({ "description": "The request failed; the body gives the reason.", "content": content }),
    );
    Value::Object(responses)
}

/// Returns the response object of one status, which may have any of these bodies.
fn response(alternatives: &[Declared], generator: &mut SchemaGenerator) -> Value {
    let mut content = Map::new();
    let mut schemas = Vec::new();
    for alternative in alternatives {
        match alternative.content {
            Content::None => {}
            Content::Json(schema) => schemas.push(schema(generator)),
            Content::Raw(media_type) => {
                content.insert(media_type.to_owned(), json!({}));
            }
        }
    }
    let schema = match schemas.as_slice() {
        [] => None,
        [only] => Some(json!(only)),
        several => Some(json!({ "anyOf": several })),
    };
    if let Some(schema) = schema {
        content.insert("application/json".to_owned(), json!({ "schema": schema }));
    }
    if content.is_empty() {
        return json!({ "description": "Success, without a body." });
    }
    json!({ "description": "The response body.", "content": content })
}

/// Returns the links from a response's uuid to the routes below its path and to the bodies that take it.
fn links(route: &Route, routes: &[Route]) -> Map<String, Value> {
    let mut links = Map::new();
    if route.verb != Verb::Post || route.path.contains('{') {
        return links;
    }
    let below = format!("{}/{{", route.path);
    for other in routes.iter().filter(|other| other.path.starts_with(&below)) {
        let parameters: Vec<&str> = names(other.path).collect();
        let [first] = parameters[..] else { continue };
        // Certificates are addressed by cluster and quotas by project, so their responses have no uuid to
        // follow.
        if route.path.ends_with(&format!("{first}s")) {
            let id = id(&name(other));
            links.insert(
                id.clone(),
                json!({ "operationId": id, "parameters": { first: "$response.body#/uuid" } }),
            );
        }
    }
    for (_, to, field) in body_links().filter(|(from, _, _)| *from == name(route)) {
        let id = id(to);
        links.insert(
            id.clone(),
            json!({ "operationId": id, "requestBody": { *field: "$response.body#/uuid" } }),
        );
    }
    links
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::router::ROUTES;

    #[test]
    fn operation_ids_are_unique_identifiers() {
        assert_eq!(
            id("POST /v1/clusters/{cluster}/actions/resize"),
            "post_v1_clusters_cluster_actions_resize"
        );
        let ids: std::collections::BTreeSet<String> = ROUTES.iter().map(|route| id(&name(route))).collect();
        assert_eq!(ids.len(), ROUTES.len());
        assert_eq!(
            (tag("/v1/clusters/{cluster}"), tag("/"), tag("/readyz"), tag("/v1")),
            ("clusters", "about", "about", "about")
        );
    }

    #[test]
    fn responses_are_selected_by_status() {
        let of = |wanted: &str| {
            responses(
                ROUTES.iter().find(|route| name(route) == wanted).unwrap(),
                ROUTES,
                &mut SchemaGenerator::default(),
            )
        };
        let body = |name: &str| json!({ "$ref": format!("#/$defs/{name}") });
        let update = of("PATCH /v1/clusters/{cluster}");
        assert_eq!(update.as_object().unwrap().keys().collect::<Vec<_>>(), ["200", "202", "default"]);
        assert_eq!(update["200"]["content"]["application/json"]["schema"], body("Planned"));
        assert_eq!(update["202"]["content"]["application/json"]["schema"], body("Accepted"));
        let quota = &of("GET /v1/quotas/{project}/{resource}")["200"]["content"]["application/json"]["schema"]
            ["anyOf"];
        assert_eq!((&quota[0], &quota[1]["type"]), (&body("Quota"), &json!("object")));
        assert_eq!(
            of("DELETE /v1/clusters/{cluster}")["204"],
            json!({ "description": "Success, without a body." })
        );
        assert_eq!(of("GET /docs")["200"]["content"], json!({ "text/html; charset=utf-8": {} }));
    }
}
