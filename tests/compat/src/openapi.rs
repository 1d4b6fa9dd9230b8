//! Flattens an OpenAPI document into lines that a compatible change can only add to.
//!
//! The tests of `api` compare every response with this document, so it stands for the behaviour. Schema names
//! are left out: clients do not see them.

use serde_json::Value;

use crate::Lines;

/// Deeper nesting than this is a recursive schema.
const MAX_DEPTH: usize = 12;

/// Every route, with each of its parameters, status codes and response headers.
pub(crate) fn routes(document: &Value) -> Lines {
    let mut lines = Lines::new();
    for (route, operation) in operations(document) {
        for parameter in items(&operation["parameters"]).map(|parameter| resolve(document, parameter)) {
            if parameter["in"] != "path" {
                lines.insert(format!("{route} {} {}", text(&parameter["in"]), text(&parameter["name"])));
            }
        }
        for (status, response) in successes(document, operation) {
            lines.insert(format!("{route} {status}"));
            lines.extend(
                entries(&response["headers"]).map(|(name, _)| format!("{route} {status} header {name}")),
            );
        }
        lines.insert(route);
    }
    lines
}

/// Every field of every request and successful response, with its type.
pub(crate) fn fields(document: &Value) -> Lines {
    let mut flattener = Flattener { document, lines: Lines::new(), request: false };
    for (route, operation) in operations(document) {
        let request = ("request", resolve(document, &operation["requestBody"]));
        for (part, body) in successes(document, operation).chain([request]) {
            flattener.request = part == "request";
            for (_, content) in entries(&body["content"]) {
                flattener.schema(&format!("{route} {part} "), &content["schema"], 0);
            }
        }
    }
    flattener.lines
}

struct Flattener<'a> {
    document: &'a Value,
    lines: Lines,
    request: bool,
}

impl<'a> Flattener<'a> {
    fn schema(&mut self, path: &str, schema: &'a Value, depth: usize) {
        if depth > MAX_DEPTH {
            return;
        }
        let schema = resolve(self.document, schema);
        for variant in ["oneOf", "anyOf", "allOf"].iter().flat_map(|key| items(&schema[key])) {
            self.schema(path, variant, depth + 1);
        }
        if schema["items"].is_object() {
            self.schema(&format!("{path}[]"), &schema["items"], depth + 1);
        }
        let types = items(&schema["type"]).chain([&schema["type"]]).filter_map(Value::as_str);
        self.lines.extend(types.filter(|name| *name != "null").map(|name| format!("{path}: {name}")));
        for (name, property) in entries(&schema["properties"]) {
            let path = format!("{path}.{name}");
            let before = self.lines.len();
            self.schema(&path, property, depth + 1);
            if self.lines.len() == before && resolve(self.document, property)["type"].is_null() {
                self.lines.insert(format!("{path}: any"));
            }
            if self.request && items(&schema["required"]).all(|required| required != name) {
                self.lines.insert(format!("{path}: optional"));
            }
        }
    }
}

/// The operations by method and path, without the names of path parameters.
fn operations(document: &Value) -> impl Iterator<Item = (String, &Value)> {
    entries(&document["paths"]).flat_map(|(path, item)| {
        let path = path
            .split('/')
            .map(|part| if part.starts_with('{') { "{}" } else { part })
            .collect::<Vec<_>>()
            .join("/");
        let methods = entries(item).filter(|(_, operation)| operation["responses"].is_object());
        methods.map(move |(method, operation)| (format!("{} {path}", method.to_uppercase()), operation))
    })
}

fn successes<'a>(document: &'a Value, operation: &'a Value) -> impl Iterator<Item = (&'a str, &'a Value)> {
    let responses = entries(&operation["responses"]).filter(|(status, _)| status.starts_with('2'));
    responses.map(|(status, response)| (status, resolve(document, response)))
}

fn resolve<'a>(document: &'a Value, value: &'a Value) -> &'a Value {
    value["$ref"]
        .as_str()
        .and_then(|reference| document.pointer(reference.strip_prefix('#')?))
        .unwrap_or(value)
}

fn entries(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    value.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value))
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn document(schema_name: &str, schema: &Value) -> Value {
        let body = json!({
            "content": {
                "application/json": {"schema": {"$ref": format!("#/components/schemas/{schema_name}")}},
            },
        });
        json!({
            "paths": {"/v1/things/{id}": {"put": {"requestBody": body, "responses": {"200": body}}}},
            "components": {"schemas": {schema_name: schema}},
        })
    }

    #[test]
    fn breaking_changes_lose_a_line_and_compatible_ones_do_not() {
        let old = fields(&document("Thing", &json!({"properties": {"a": {"type": "string"}}})));
        let lost =
            |name, schema| old.difference(&fields(&document(name, &schema))).cloned().collect::<Vec<_>>();
        assert_eq!(
            lost("Renamed", json!({"properties": {"a": {"type": ["string", "null"]}, "b": {}}})),
            [""; 0]
        );
        assert_eq!(
            lost("Thing", json!({"properties": {"a": {"type": "string"}}, "required": ["a"]})),
            ["PUT /v1/things/{} request .a: optional"]
        );
        assert_eq!(lost("Thing", json!({"properties": {"a": {"type": "integer"}}})).len(), 2);
        assert_eq!(lost("Thing", json!({"properties": {}})).len(), 3);
    }
}
