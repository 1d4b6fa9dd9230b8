//! Validates app definitions against Marathon's published schema.
//!
//! `app.json` follows Marathon's own schema for `POST /v2/apps` and `PUT /v2/apps/<id>` in 1.5 and later:
//! fields, types and bounds. It is stricter in one respect: it rejects unknown fields, which some versions
//! silently drop. Rules that span fields are in [`validate`].

use serde_json::{Map, Value, json};

/// The JSON schema of an app definition.
const APP: &str = include_str!("app.json");

/// A validation error: a JSON pointer and a message.
pub(super) type SchemaError = (String, String);

/// Validates the definition of a new app.
pub(super) fn of_new(body: &Value) -> Vec<SchemaError> {
    let mut wrong = described(body, true);
    if wrong.is_empty() {
        wrong = validate(body);
    }
    wrong
}

/// Validates an update, which may omit fields.
pub(super) fn of_change(body: &Value) -> Vec<SchemaError> {
    let mut wrong = described(body, false);
    if body.get("version").is_some()
        && body.as_object().is_some_and(|fields| fields.keys().any(|key| key != "version" && key != "id"))
    {
        wrong.push((
            "/".to_owned(),
            "The 'version' field may only be combined with the 'id' field.".to_owned(),
        ));
    }
    wrong
}

fn described(body: &Value, whole: bool) -> Vec<SchemaError> {
    let mut schema: Value = serde_json::from_str(APP).unwrap_or_default();
    if !whole {
        schema["required"] = json!([]);
    }
    let mut wrong = Vec::new();
    check(&schema, body, "", &mut wrong);
    wrong
}

fn check(schema: &Value, value: &Value, path: &str, wrong: &mut Vec<SchemaError>) {
    let word = schema["type"].as_str().unwrap_or_default();
    let fits = match word {
        "object" => value.is_object(),
        "array" => value.is_array(),
        "string" => value.is_string(),
        "integer" => value.is_i64() || value.is_u64(),
        "number" => value.is_number(),
        "boolean" => value.is_boolean(),
        _ => false,
    };
    if !fits {
        wrong.push((path.to_owned(), format!("error.expected.{word}")));
        return;
    }
    match value {
        Value::Object(fields) => object(schema, fields, path, wrong),
        Value::Array(rows) => {
            if schema["minItems"].as_u64().is_some_and(|least| (rows.len() as u64) < least) {
                wrong.push((path.to_owned(), "has too few items".to_owned()));
            }
            for (index, row) in rows.iter().enumerate() {
                check(&schema["items"], row, &format!("{path}({index})"), wrong);
            }
        }
        _ => bounds(schema, value, path, wrong),
    }
}

fn object(schema: &Value, fields: &Map<String, Value>, path: &str, wrong: &mut Vec<SchemaError>) {
    for missing in schema["required"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .filter(|key| !fields.contains_key(*key))
    {
        wrong.push((format!("{path}/{missing}"), "error.path.missing".to_owned()));
    }
    for (key, value) in fields {
        let path = format!("{path}/{key}");
        match schema["properties"].get(key).or_else(|| schema.get("values")) {
            Some(schema) => check(schema, value, &path, wrong),
            None => wrong.push((path, "is not described".to_owned())),
        }
    }
}

fn bounds(schema: &Value, value: &Value, path: &str, wrong: &mut Vec<SchemaError>) {
    let mut say = |holds: bool, words: &str| {
        if !holds {
            wrong.push((path.to_owned(), words.to_owned()));
        }
    };
    let number = value.as_f64();
    let bound = |key: &str| schema[key].as_f64();
    say(number.zip(bound("minimum")).is_none_or(|(number, least)| number >= least), "is less than the least");
    say(number.zip(bound("maximum")).is_none_or(|(number, most)| number <= most), "is greater than the most");
    // Marathon's integers have 32 bits.
    let whole = value.as_i64().is_none_or(|number| i32::try_from(number).is_ok());
    say(schema["type"] != "integer" || whole, "error.expected.int");
    let text = value.as_str();
    say(
        schema["minLength"].as_u64().zip(text).is_none_or(|(least, text)| text.len() as u64 >= least),
        "is too short",
    );
    say(schema["enum"].as_array().is_none_or(|words| words.contains(value)), "is none of the words");
    say(
        schema["format"].as_str().zip(text).is_none_or(|(format, text)| fits(format, text)),
        "must fully match the pattern",
    );
}

fn fits(format: &str, text: &str) -> bool {
    let part = |part: &str| {
        let known =
            |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-' || byte == b'.';
        part.bytes().all(known) && !part.starts_with(['-', '.']) && !part.ends_with(['-', '.'])
    };
    match format {
        "path" => {
            text.len() > 1
                && text.starts_with('/')
                && text.split('/').skip(1).all(|one| !one.is_empty() && part(one))
        }
        "port-name" => {
            let rest = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
            text.bytes().next().is_some_and(|byte| byte.is_ascii_lowercase()) && text.bytes().all(rest)
        }
        _ => false,
    }
}

/// Checks the rules that span the fields of a complete definition.
pub(super) fn validate(body: &Value) -> Vec<SchemaError> {
    let mut wrong = Vec::new();
    let mut say = |holds: bool, words: &str| {
        if !holds {
            wrong.push(("/".to_owned(), words.to_owned()));
        }
    };
    let has = |key: &str| body.get(key).is_some();
    say(!(has("cmd") && has("args")), "AppDefinition must not contain both 'cmd' and 'args'");
    say(
        has("cmd") || has("args") || has("container"),
        "AppDefinition must either contain one of 'cmd' or 'args', and/or a 'container'.",
    );
    let docker = body["container"]["type"] != "DOCKER" || body["container"]["docker"].is_object();
    say(docker, "a container of the type DOCKER must say which");
    let mappings = body["container"]["portMappings"].as_array().cloned().unwrap_or_default();
    let modes: Vec<&str> =
        body["networks"].as_array().into_iter().flatten().filter_map(|one| one["mode"].as_str()).collect();
    say(mappings.is_empty() || !modes.contains(&"host"), "portMappings are not allowed with host-networking");
    say(
        !has("portDefinitions") || modes.iter().all(|mode| *mode == "host"),
        "portDefinitions are only allowed with host-networking",
    );
    let mut names: Vec<&str> = mappings.iter().filter_map(|one| one["name"].as_str()).collect();
    let count = names.len();
    names.sort_unstable();
    names.dedup();
    say(names.len() == count, "Port names must be unique.");
    wrong
}

/// Renders validation errors as Marathon does.
pub(super) fn refusal(wrong: &[SchemaError]) -> Value {
    let details: Vec<Value> =
        wrong.iter().map(|(path, words)| json!({"path": path, "errors": [words]})).collect();
    json!({"message": "Object is not valid", "details": details})
}
