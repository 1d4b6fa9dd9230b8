//! The OpenAPI 3.1 document (`GET /openapi.json`) and its HTML viewer (`GET /docs`).
//!
//! The document is built on first use from three sources: the route table (paths, methods, query parameters, authentication); the body
//! readers, which report the fields they read ([`crate::rest::decode::Fields::known`]); and the response schemas in [`current`] and
//! [`classic`]. The tests check every response they receive against those schemas, field by field.
//!
//! A derive macro would not fit: bodies are decoded leniently (numbers and booleans as strings, all errors at once), and most responses
//! are serialized manually because they vary by microversion.
//!
//! The viewer is one self-contained file, so it works without internet access.

mod classic;
mod current;
mod line;
mod notation;
mod operation;

use std::sync::LazyLock;

use axum::body::Body;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{HeaderName, StatusCode, header};
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

use crate::{
    error::Error,
    rest::{call::Call, reply::Reply, router::ROUTES},
};
use line::{Line, Named};

/// The viewer. Its only script is between the tags in [`SCRIPT`].
const PAGE: &str = include_str!("docs.html");
const SCRIPT: (&str, &str) = ("<script>", "</script>");

const POLICY: HeaderName = HeaderName::from_static("content-security-policy");

static DOCUMENT: LazyLock<Bytes> = LazyLock::new(|| Bytes::from(document_of_all().to_string()));

/// The viewer's Content Security Policy: run its own script and fetch the document.
static PAGE_POLICY: LazyLock<String> = LazyLock::new(|| {
    let script = PAGE.split_once(SCRIPT.0).and_then(|(_, rest)| rest.split_once(SCRIPT.1)).map_or("", |(script, _)| script);
    let digest = STANDARD.encode(Sha256::digest(script));
    format!(
        "default-src 'none'; connect-src 'self'; style-src 'unsafe-inline'; script-src 'sha256-{digest}'; frame-ancestors 'none'; base-uri 'none'"
    )
});

/// `GET /openapi.json`
pub(crate) async fn document(_: &Call<'_>) -> Result<Reply, Error> {
    Ok(Reply::of(StatusCode::OK, "application/json", Body::from(DOCUMENT.clone())).with(header::CACHE_CONTROL, "no-cache"))
}

/// `GET /docs`
pub(crate) async fn page(_: &Call<'_>) -> Result<Reply, Error> {
    Ok(Reply::of(StatusCode::OK, "text/html; charset=utf-8", Body::from(PAGE))
        .with(POLICY, &PAGE_POLICY)
        .with(header::CACHE_CONTROL, "no-cache"))
}

fn lines() -> impl Iterator<Item = &'static Line> {
    current::LINES.iter().chain(classic::LINES)
}

fn named() -> impl Iterator<Item = &'static Named> {
    current::SCHEMAS.iter().chain(classic::SCHEMAS)
}

fn body_links() -> impl Iterator<Item = &'static (&'static str, &'static str, &'static str)> {
    current::BODY_LINKS.iter().chain(classic::BODY_LINKS)
}

fn document_of_all() -> Value {
    let mut paths: Map<String, Value> = Map::new();
    for route in ROUTES {
        let described = operation::operation(route);
        let path = paths.entry(route.path).or_insert_with(|| json!({}));
        if let Some(path) = path.as_object_mut() {
            path.insert(route.verb.word().to_lowercase(), described);
        }
    }
    let mut schemas: Map<String, Value> =
        named().map(|(name, fields)| ((*name).to_owned(), notation::object(fields).unwrap_or_default())).collect();
    schemas.insert("Patch".to_owned(), operation::patch_schema());
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Jeroboam",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "The OpenStack container-infra (Magnum) API, current and classic, with Jeroboam's extensions.",
        },
        "servers": [{ "url": "./" }],
        "security": [{ "token": [] }],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": { "token": { "type": "apiKey", "in": "header", "name": "X-Auth-Token" } },
        },
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_route_has_exactly_one_entry() {
        let routes: BTreeSet<String> = ROUTES.iter().map(|route| format!("{} {}", route.verb.word(), route.path)).collect();
        let described: BTreeSet<String> = lines().map(|line| line.route.to_owned()).collect();
        assert_eq!(routes, described);
        assert_eq!(described.len(), lines().count(), "no line stands there twice");
        assert!(lines().all(|line| line.summary.ends_with('.')));
    }

    #[test]
    fn schemas_parse_and_references_resolve() {
        for (name, fields) in named() {
            assert!(notation::object(fields).is_some(), "{name}");
        }
        let document = document_of_all();
        let mut names = BTreeSet::new();
        references(&document, &mut names);
        for name in &names {
            assert!(document.pointer(name.trim_start_matches('#')).is_some(), "{name}");
        }
        for (name, _) in named() {
            assert!(names.contains(&format!("#/components/schemas/{name}")), "nothing needs {name}");
        }
    }

    fn references(value: &Value, names: &mut BTreeSet<String>) {
        match value {
            Value::Object(object) => {
                names.extend(object.get("$ref").and_then(Value::as_str).map(str::to_owned));
                object.values().for_each(|value| references(value, names));
            }
            Value::Array(list) => list.iter().for_each(|value| references(value, names)),
            _ => {}
        }
    }

    #[test]
    fn links_name_existing_routes_and_fields() {
        let document = document_of_all();
        for (from, to, field) in body_links() {
            let at = |route: &str| {
                let (verb, path) = route.split_once(' ').unwrap();
                &document["paths"][path][verb.to_lowercase()]
            };
            let properties = &at(to)["requestBody"]["content"]["application/json"]["schema"]["properties"];
            assert!(at(from).is_object() && properties.get(*field).is_some(), "{from} {to} {field}");
        }
    }

    #[test]
    fn page_loads_no_external_resources() {
        for word in ["http://", "https://", "//cdn", " src=", "@import", "url("] {
            assert!(!PAGE.contains(word), "{word}");
        }
        assert_eq!(PAGE.matches(SCRIPT.0).count(), 1);
    }
}
