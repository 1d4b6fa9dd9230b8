//! Validates every response against the OpenAPI schema of its route and status, field by field.
//!
//! The validator implements only the JSON Schema features that the document uses. [`unsupported`] names any
//! other, so that none is ignored. It treats objects as closed, although the document leaves them open for
//! clients, so an undocumented field is an error.

use std::sync::OnceLock;

use serde_json::{Value, json};

static DOCUMENT: OnceLock<Value> = OnceLock::new();

/// Stores the document. All servers have the same one, so the first wins.
pub(crate) fn keep(document: &[u8]) {
    DOCUMENT.get_or_init(|| serde_json::from_slice(document).unwrap());
}

/// Returns a response's schema violations. For an undocumented path or method, the response must be an error.
pub(crate) fn complaint(method: &str, path: &str, status: u16, body: &str) -> Option<String> {
    let document = DOCUMENT.get().filter(|_| method != "HEAD")?;
    let answers = operation(document, method, path).map(|operation| &operation["responses"]);
    let described = answers.and_then(|answers| answers.get(status.to_string()));
    let schema = match described {
        Some(answer) => {
            answer.pointer("/content/application~1json")?.get("schema").unwrap_or(&Value::Bool(true))
        }
        None if status < 400 => return Some(format!("the document has no {status}")),
        None => document.pointer("/components/schemas/Error").expect("the document has no Error"),
    };
    match serde_json::from_str(body) {
        Ok(body) => wrong(document, schema, &body, &mut String::new()),
        Err(error) => Some(error.to_string()),
    }
}

/// Returns the first keyword or format in a schema, or in one that it refers to, that the validator does not
/// implement.
pub(crate) fn unsupported(document: &Value, schema: &Value) -> Option<String> {
    let Some(keywords) = schema.as_object() else {
        return (*schema != true).then(|| format!("the schema {schema}"));
    };
    let any_of = |schemas: Vec<&Value>| schemas.into_iter().find_map(|schema| unsupported(document, schema));
    let combines = ["$ref", "anyOf", "oneOf"].iter().any(|keyword| keywords.contains_key(*keyword));
    if combines && keywords.keys().filter(|keyword| *keyword != "description").count() > 1 {
        return Some(format!("further keywords next to a reference or alternatives in {schema}"));
    }
    keywords.iter().find_map(|(keyword, value)| match keyword.as_str() {
        "$ref" => unsupported(
            document,
            value.as_str().and_then(|name| resolve(document, name)).unwrap_or(&Value::Null),
        ),
        "anyOf" | "oneOf" => any_of(value.as_array().unwrap().iter().collect()),
        "properties" => any_of(value.as_object().unwrap().values().collect()),
        "items" | "additionalProperties" => unsupported(document, value),
        "format" => {
            has_format(value.as_str().unwrap(), &Value::Null).is_none().then(|| format!("the format {value}"))
        }
        "type" | "enum" | "const" | "required" | "minimum" | "maximum" | "minItems" | "maxItems"
        | "description" => None,
        _ => Some(format!("the keyword {keyword}")),
    })
}

fn resolve<'d>(document: &'d Value, reference: &str) -> Option<&'d Value> {
    document.pointer(reference.strip_prefix('#')?)
}

/// Finds the operation of a request. A literal path shadows those with parameters.
fn operation<'d>(document: &'d Value, method: &str, path: &str) -> Option<&'d Value> {
    let path = path.split('?').next()?;
    let path = if path.len() > 1 { path.strip_suffix('/').unwrap_or(path) } else { path };
    let versioned = if path.starts_with("/v1") { path.to_owned() } else { format!("/v1{path}") };
    let paths = document["paths"].as_object()?;
    let fits = |pattern: &str, path: &str| {
        let mut parts = path.split('/');
        pattern
            .split('/')
            .all(|wanted| parts.next().is_some_and(|part| wanted == part || wanted.starts_with('{')))
            && parts.next().is_none()
    };
    let found = paths.get(path).or_else(|| paths.get(&versioned));
    let found = found.or_else(|| {
        paths
            .iter()
            .find(|(pattern, _)| fits(pattern, path) || fits(pattern, &versioned))
            .map(|(_, item)| item)
    });
    found?.get(method.to_lowercase())
}

fn wrong(document: &Value, schema: &Value, value: &Value, place: &mut String) -> Option<String> {
    if let Some(name) = schema.get("$ref").and_then(Value::as_str) {
        return resolve(document, name).map_or_else(
            || Some(format!("there is no {name}")),
            |named| wrong(document, named, value, place),
        );
    }
    if let Some(all) = schema.get("anyOf").or(schema.get("oneOf")).and_then(Value::as_array) {
        let complaints: Vec<String> =
            all.iter().filter_map(|one| wrong(document, one, value, place)).collect();
        return match all.len() - complaints.len() {
            0 => Some(complaints.join(", and ")),
            2.. if schema.get("oneOf").is_some() => {
                Some(format!("{place}: {value} matches several alternatives"))
            }
            _ => None,
        };
    }
    if let Some(complaint) = wrong_value(schema, value) {
        return Some(format!("{place}: {value} {complaint}"));
    }
    match value {
        Value::Array(items) => {
            let schema = schema.get("items")?;
            items.iter().enumerate().find_map(|(at, item)| {
                deeper(place, &at.to_string(), |place| wrong(document, schema, item, place))
            })
        }
        Value::Object(object) => {
            let mut required = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
            if let Some(name) = required.find(|name| !object.contains_key(*name)) {
                return Some(format!("{place}: {name} is missing"));
            }
            object.iter().find_map(|(name, value)| {
                deeper(place, name, |place| {
                    match schema["properties"].get(name).or(schema.get("additionalProperties")) {
                        Some(schema) => wrong(document, schema, value, place),
                        // A schema without a type stands for any JSON.
                        None => schema.get("type").map(|_| format!("{place}: the document does not name it")),
                    }
                })
            })
        }
        _ => None,
    }
}

/// Checks the keywords that do not descend into the value.
fn wrong_value(schema: &Value, value: &Value) -> Option<String> {
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    let types: Vec<&str> = schema["type"]
        .as_array()
        .into_iter()
        .flatten()
        .chain([&schema["type"]])
        .filter_map(Value::as_str)
        .collect();
    if !types.is_empty() && !types.contains(&kind) {
        return Some(format!("is no {}", types.join(" or ")));
    }
    let number = value.as_f64();
    let length = value.as_array().map(|items| items.len() as f64);
    schema.as_object()?.iter().find_map(|(keyword, wanted)| {
        let holds = match keyword.as_str() {
            "format" if !value.is_null() && has_format(wanted.as_str()?, value) != Some(true) => {
                return Some("has another format".to_owned());
            }
            "const" => value == wanted,
            "enum" => wanted.as_array()?.contains(value),
            "minimum" => number? >= wanted.as_f64()?,
            "maximum" => number? <= wanted.as_f64()?,
            "minItems" => length? >= wanted.as_f64()?,
            "maxItems" => length? <= wanted.as_f64()?,
            _ => true,
        };
        (!holds).then(|| format!("violates {keyword} {wanted}"))
    })
}

fn deeper(
    place: &mut String,
    name: &str,
    look: impl FnOnce(&mut String) -> Option<String>,
) -> Option<String> {
    let length = place.len();
    place.push('/');
    place.push_str(name);
    let complaint = look(place);
    place.truncate(length);
    complaint
}

/// Returns `None` for an unknown format.
fn has_format(format: &str, value: &Value) -> Option<bool> {
    let text = value.as_str().unwrap_or_default();
    let at_most = |max: u64| value.as_u64().is_some_and(|number| number <= max);
    Some(match format {
        "uuid" => uuid::Uuid::try_parse(text).is_ok(),
        "date-time" => text.len() >= 20 && text.as_bytes().get(10) == Some(&b'T') && text.ends_with("+00:00"),
        "uint16" => at_most(u16::MAX.into()),
        "uint32" => at_most(u32::MAX.into()),
        "uint" | "uint64" => value.is_u64(),
        "int64" => value.is_i64(),
        _ => return None,
    })
}

#[test]
fn validator_finds_schema_violations() {
    let document: Value = serde_json::from_str(
        r##"{"components": {"schemas": {"A": {"type": "object", "properties": {"n": {"type": ["integer", "null"]},
            "l": {"type": "array", "items": {"$ref": "#/components/schemas/A"}}, "u": {"type": "string", "format": "uuid"}}, "required": ["n"]}}}}"##,
    )
    .unwrap();
    let schema = json!({ "$ref": "#/components/schemas/A" });
    let look =
        |text: &str| wrong(&document, &schema, &serde_json::from_str(text).unwrap(), &mut String::new());
    for good in [
        r#"{"n": 1}"#,
        r#"{"n": null, "l": [{"n": 2}]}"#,
        r#"{"n": 1, "u": "00000000-0000-0000-0000-000000000001"}"#,
    ] {
        assert_eq!(look(good), None, "{good}");
    }
    for (bad, place) in [
        ("{}", "n is missing"),
        ("[]", "no object"),
        (r#"{"n": "1"}"#, "/n: "),
        (r#"{"n": 1, "l": [{"n": 2}, {}]}"#, "/l/1: n is missing"),
        (r#"{"n": 1, "x": 1}"#, "/x: the document does not name it"),
        (r#"{"n": 1, "u": "no"}"#, "another format"),
    ] {
        assert!(look(bad).is_some_and(|complaint| complaint.contains(place)), "{bad}: {:?}", look(bad));
    }
}

#[test]
fn validator_checks_values_bounds_and_alternatives() {
    for (schema, good, bad) in [
        (json!({ "const": "a" }), json!("a"), json!("b")),
        (json!({ "enum": ["a", null] }), json!(null), json!("b")),
        (json!({ "minimum": 0 }), json!(0), json!(-1)),
        (json!({ "maximum": 9 }), json!(9), json!(10)),
        (json!({ "minItems": 1 }), json!([1]), json!([])),
        (json!({ "maxItems": 1 }), json!([1]), json!([1, 2])),
        (json!({ "format": "uint32" }), json!(u32::MAX), json!(1_u64 << 32)),
        (json!({ "anyOf": [{ "minimum": 5 }, { "const": 7 }] }), json!(7), json!(4)),
        (json!({ "oneOf": [{ "minimum": 5 }, { "const": 7 }] }), json!(6), json!(7)),
    ] {
        let check = |value| wrong(&Value::Null, &schema, value, &mut String::new());
        assert_eq!((unsupported(&Value::Null, &schema), check(&good)), (None, None), "{schema}");
        assert!(check(&bad).is_some(), "{schema}");
    }
}

#[test]
fn validator_names_what_it_does_not_implement() {
    let document = json!({ "A": { "items": { "pattern": "a" } } });
    for (schema, name) in [
        (json!({ "properties": { "a": { "$ref": "#/A" } } }), "pattern"),
        (json!({ "anyOf": [{ "format": "email" }] }), "email"),
        (json!({ "additionalProperties": false }), "false"),
        (json!({ "oneOf": [], "required": ["a"] }), "further keywords"),
    ] {
        assert!(unsupported(&document, &schema).is_some_and(|found| found.contains(name)), "{schema}");
    }
}
