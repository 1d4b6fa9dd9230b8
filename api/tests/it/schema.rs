//! Validates every response against the OpenAPI schema of its route and status, field by field.
//!
//! The validator implements only the JSON Schema features that the document uses. It treats objects as closed, although the document leaves
//! them open for clients, so an undocumented field is an error.

use std::sync::OnceLock;

use serde_json::Value;

static DOCUMENT: OnceLock<Value> = OnceLock::new();

/// Stores the document. All servers have the same one, so the first wins.
pub(crate) fn keep(document: Value) {
    DOCUMENT.get_or_init(|| document);
}

/// Returns a response's schema violations. For an undocumented path or method, the response must be an error.
pub(crate) fn complaint(method: &str, path: &str, status: u16, body: &str) -> Option<String> {
    let document = DOCUMENT.get().filter(|_| method != "HEAD")?;
    let answers = operation(document, method, path).map(|operation| &operation["responses"]);
    let described = answers.and_then(|answers| answers.get(status.to_string()));
    let (schema, closed) = match described {
        Some(answer) => (answer.pointer("/content/application~1json/schema"), true),
        None if status < 400 => return Some(format!("the document has no {status}")),
        None => (document.pointer("/components/schemas/Error"), true),
    };
    let schema = schema?;
    let body: Value = match serde_json::from_str(body) {
        Ok(body) => body,
        Err(error) => return Some(error.to_string()),
    };
    let mut place = String::new();
    wrong(document, schema, &body, closed, &mut place)
}

/// Finds the operation of a request. A literal path shadows those with parameters.
fn operation<'d>(document: &'d Value, method: &str, path: &str) -> Option<&'d Value> {
    let path = path.split('?').next()?;
    let path = if path.len() > 1 { path.strip_suffix('/').unwrap_or(path) } else { path };
    let versioned = if path.starts_with("/v1") { path.to_owned() } else { format!("/v1{path}") };
    let paths = document["paths"].as_object()?;
    let fits = |pattern: &str, path: &str| {
        let (pattern, path): (Vec<_>, Vec<_>) = (pattern.split('/').collect(), path.split('/').collect());
        pattern.len() == path.len() && pattern.iter().zip(&path).all(|(pattern, part)| pattern.starts_with('{') || pattern == part)
    };
    let found = paths.get(path).or_else(|| paths.get(&versioned));
    let found = found.or_else(|| paths.iter().find(|(pattern, _)| fits(pattern, path) || fits(pattern, &versioned)).map(|(_, item)| item));
    found?.get(method.to_lowercase())
}

fn wrong(document: &Value, schema: &Value, value: &Value, closed: bool, place: &mut String) -> Option<String> {
    if let Some(name) = schema.get("$ref").and_then(Value::as_str) {
        let named = document.pointer(name.trim_start_matches('#'));
        return named.map_or_else(|| Some(format!("there is no {name}")), |named| wrong(document, named, value, closed, place));
    }
    if let Some(all) = schema.get("anyOf").and_then(Value::as_array) {
        let complaints: Vec<String> = all.iter().map_while(|one| wrong(document, one, value, closed, place)).collect();
        return (complaints.len() == all.len()).then(|| complaints.join(", and "));
    }
    let types: Vec<&str> = match schema.get("type") {
        None => return None,
        Some(Value::Array(types)) => types.iter().filter_map(Value::as_str).collect(),
        Some(one) => one.as_str().into_iter().collect(),
    };
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    if !types.contains(&kind) {
        return Some(format!("{place}: {value} is no {}", types.join(" or ")));
    }
    match value {
        Value::String(text) => {
            formatted(schema, text).then_some(()).map_or_else(|| Some(format!("{place}: {text:?} has another format")), |()| None)
        }
        Value::Array(items) => items
            .iter()
            .enumerate()
            .find_map(|(at, item)| deeper(place, &at.to_string(), |place| wrong(document, schema.get("items")?, item, closed, place))),
        Value::Object(object) => {
            let properties = schema.get("properties").and_then(Value::as_object);
            let required = schema.get("required").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
            let missing = required.into_iter().find(|name| !object.contains_key(*name));
            if let Some(name) = missing {
                return Some(format!("{place}: {name} is missing"));
            }
            object.iter().find_map(|(name, value)| {
                deeper(place, name, |place| {
                    match properties.and_then(|properties| properties.get(name)).or(schema.get("additionalProperties")) {
                        Some(schema) => wrong(document, schema, value, closed, place),
                        None => closed.then(|| format!("{place}: the document does not name it")),
                    }
                })
            })
        }
        _ => None,
    }
}

fn deeper(place: &mut String, name: &str, look: impl FnOnce(&mut String) -> Option<String>) -> Option<String> {
    let length = place.len();
    place.push('/');
    place.push_str(name);
    let complaint = look(place);
    place.truncate(length);
    complaint
}

fn formatted(schema: &Value, text: &str) -> bool {
    match schema.get("format").and_then(Value::as_str) {
        Some("uuid") => uuid::Uuid::try_parse(text).is_ok(),
        Some("date-time") => text.len() >= 20 && text.as_bytes().get(10) == Some(&b'T') && text.ends_with("+00:00"),
        _ => true,
    }
}

#[test]
fn validator_finds_schema_violations() {
    let document: Value = serde_json::from_str(
        r##"{"components": {"schemas": {"A": {"type": "object", "properties": {"n": {"type": ["integer", "null"]},
            "l": {"type": "array", "items": {"$ref": "#/components/schemas/A"}}, "u": {"type": "string", "format": "uuid"}}, "required": ["n"]}}}}"##,
    )
    .unwrap();
    let schema = serde_json::json!({ "$ref": "#/components/schemas/A" });
    let look = |text: &str| wrong(&document, &schema, &serde_json::from_str(text).unwrap(), true, &mut String::new());
    for good in [r#"{"n": 1}"#, r#"{"n": null, "l": [{"n": 2}]}"#, r#"{"n": 1, "u": "00000000-0000-0000-0000-000000000001"}"#] {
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
