//! The OpenAPI 3.1 document (`GET /openapi.json`) and its HTML viewer (`GET /docs`).
//!
//! The document is built on first use from three sources: the route table (paths, methods, query parameters,
//! authentication); the body readers, which report the fields they read
//! ([`crate::rest::decode::Fields::known`]); and the handlers' return types, from which the statuses and
//! response schemas are derived ([`crate::rest::reply`]). [`current`] and [`classic`] add a summary and name
//! the reader of each route. The tests check every response they receive against the document, field by
//! field.
//!
//! Request schemas are not derived, because bodies are decoded leniently: numbers and booleans as strings,
//! and all errors at once.
//!
//! The viewer is one self-contained file, so it works without internet access.

mod classic;
mod current;
mod line;
mod operation;

use std::sync::LazyLock;

use axum::body::Body;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::{HeaderName, header};
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

use crate::{
    error::Error,
    rest::{
        call::Call,
        reply::{MediaType, Raw, Reply},
        route::Route,
    },
};

const DESCRIPTION: &str =
    "The OpenStack container-infra (Magnum) API, current and classic, with Jeroboam's extensions.";

/// The viewer. Its only script is between the tags in [`SCRIPT`].
const PAGE: &str = include_str!("docs.html");
const SCRIPT: (&str, &str) = ("<script>", "</script>");

const POLICY: HeaderName = HeaderName::from_static("content-security-policy");

/// The viewer's Content Security Policy: run its own script and fetch the document.
static PAGE_POLICY: LazyLock<String> = LazyLock::new(|| {
    let script = PAGE
        .split_once(SCRIPT.0)
        .and_then(|(_, rest)| rest.split_once(SCRIPT.1))
        .map_or("", |(script, _)| script);
    let digest = STANDARD.encode(Sha256::digest(script));
    format!(
        "default-src 'none'; connect-src 'self'; style-src 'unsafe-inline'; script-src 'sha256-{digest}'; \
         frame-ancestors 'none'; base-uri 'none'"
    )
});

/// JSON without a schema.
pub(crate) enum AnyJson {}

impl MediaType for AnyJson {
    const NAME: &'static str = "application/json";
}

pub(crate) enum Html {}

impl MediaType for Html {
    const NAME: &'static str = "text/html; charset=utf-8";
}

/// `GET /docs`
pub(crate) async fn page(_: &Call<'_>) -> Result<Reply<Raw<Html>>, Error> {
    Ok(Reply::raw(Body::from(PAGE)).with(POLICY, &PAGE_POLICY).with(header::CACHE_CONTROL, "no-cache"))
}

pub(crate) fn document(routes: &[Route]) -> Value {
    let settings = SchemaSettings::draft2020_12()
        .for_serialize()
        .with(|settings| settings.definitions_path = "/components/schemas".into());
    let mut generator = settings.into_generator();
    let mut paths: Map<String, Value> = Map::new();
    for route in routes {
        let described = operation::operation(route, routes, &mut generator);
        let path = paths.entry(route.path).or_insert_with(|| json!({}));
        if let Some(path) = path.as_object_mut() {
            path.insert(route.verb.word().to_lowercase(), described);
        }
    }
    let mut schemas = generator.take_definitions(true);
    schemas.insert("Patch".to_owned(), operation::patch_schema());
    let mut document = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Jeroboam",
            "version": env!("CARGO_PKG_VERSION"),
            "description": DESCRIPTION,
        },
        "servers": [{ "url": "./" }],
        "security": [{ "token": [] }],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": { "token": { "type": "apiKey", "in": "header", "name": "X-Auth-Token" } },
        },
    });
    unwrap_descriptions(&mut document);
    document
}

/// Joins the wrapped lines of all descriptions, which keep the line breaks of their doc comments. A transform
/// of the generator would miss the schemas that are inlined into responses.
fn unwrap_descriptions(value: &mut Value) {
    match value {
        Value::Object(object) => {
            for (key, value) in object {
                match value {
                    Value::String(text) if key == "description" => *text = unwrap_lines(text),
                    _ => unwrap_descriptions(value),
                }
            }
        }
        Value::Array(list) => {
            for value in list {
                unwrap_descriptions(value);
            }
        }
        _ => {}
    }
}

/// Joins the lines of each paragraph and of each item of a list.
fn unwrap_lines(text: &str) -> String {
    let mut joined = String::with_capacity(text.len());
    for line in text.lines().map(str::trim) {
        let starts_block = line.is_empty() || line.starts_with("* ") || joined.ends_with('\n');
        if !joined.is_empty() {
            joined.push(if starts_block { '\n' } else { ' ' });
        }
        joined.push_str(line);
    }
    joined
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{
        operation::{body_links, lines},
        *,
    };
    use crate::router::ROUTES;

    #[test]
    fn each_route_has_exactly_one_entry() {
        let routes: BTreeSet<String> =
            ROUTES.iter().map(|route| format!("{} {}", route.verb.word(), route.path)).collect();
        let described: BTreeSet<String> = lines().map(|line| line.route.to_owned()).collect();
        assert_eq!(routes, described);
        assert_eq!(described.len(), lines().count(), "no line stands there twice");
        assert!(lines().all(|line| line.summary.ends_with('.')));
    }

    #[test]
    fn schemas_parse_and_references_resolve() {
        let document = document(ROUTES);
        let mut names = BTreeSet::new();
        references(&document, &mut names);
        for name in &names {
            assert!(document.pointer(name.trim_start_matches('#')).is_some(), "{name}");
        }
        for name in document["components"]["schemas"].as_object().unwrap().keys() {
            assert!(names.contains(&format!("#/components/schemas/{name}")), "nothing needs {name}");
            // The generator numbers the second type with a name, and which is second depends on the order of
            // the routes.
            assert!(
                !name.ends_with(|last: char| last.is_ascii_digit()),
                "two types have the schema name of {name}"
            );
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
    fn descriptions_break_only_between_paragraphs_and_items() {
        assert_eq!(unwrap_lines("a\nb\n\nc\n* d\n  e\n* f"), "a b\n\nc\n* d e\n* f");
        let mut schema = json!({"oneOf": [{"properties": {"description": {"description": "a\nb"}}}]});
        unwrap_descriptions(&mut schema);
        assert_eq!(schema["oneOf"][0]["properties"]["description"]["description"], "a b");
    }

    #[test]
    fn links_name_existing_routes_and_fields() {
        let document = document(ROUTES);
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
