//! Compares an object of the file with the API's, and formats the difference.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::format::{Change, Field, Type};

/// Returns the declared fields of an API's object that have a value.
pub(super) fn declared(fields: &[Field], object: &Value) -> Value {
    let value = |field: &Field| match (field.kind, &object[field.name]) {
        (_, value) if value.is_null() || *value == json!({}) || *value == json!([]) => None,
        (Type::Text, value) if value == "" => None,
        (Type::List(fields), Value::Array(items)) => {
            Some(items.iter().map(|item| declared(fields, item)).collect())
        }
        (_, value) => Some(value.clone()),
    };
    fields.iter().filter_map(|field| Some((field.name, value(field)?))).collect()
}

/// Returns the fields that the file gives and that differ, with their new values.
pub(super) fn differences<'a>(fields: &'a [Field], wanted: &Value, live: &Value) -> Vec<(&'a Field, Value)> {
    let mut found = Vec::new();
    for field in fields {
        let given = &wanted[field.name];
        if field.change == Change::Ignored || given.is_null() {
            continue;
        }
        let new = if field.name == "labels" {
            // Labels are inherited, so the file need not have all.
            let merged = entries(&live["labels"]).chain(entries(given));
            merged.map(|(key, text)| (key, text.clone())).collect()
        } else {
            given.clone()
        };
        if !is_met(field, &new, &live[field.name]) {
            found.push((field, new));
        }
    }
    found
}

pub(super) fn entries(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    value.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value))
}

fn is_met(field: &Field, wanted: &Value, live: &Value) -> bool {
    match (field.kind, field.name) {
        (Type::Object(fields), _) => differences(fields, wanted, live).is_empty(),
        (Type::List(fields), _) => {
            let wanted = wanted.as_array().map(Vec::as_slice).unwrap_or_default();
            let live = live.as_array().map(Vec::as_slice).unwrap_or_default();
            wanted.len() == live.len()
                && wanted.iter().zip(live).all(|(wanted, live)| differences(fields, wanted, live).is_empty())
        }
        // The API leaves these defaults out, and stores a synonym as the main word.
        (Type::Dictionary, _) if live.is_null() => *wanted == json!({}),
        (_, "replicas") if live.is_null() => wanted == 1,
        (_, "restart_policy") if live.is_null() => wanted == "no",
        (_, "restart_policy") if wanted == "unless-stopped" => live == "always",
        (_, "cpus") => wanted.as_str().map(str::parse::<f64>) == live.as_str().map(str::parse),
        _ => wanted == live,
    }
}

/// Formats the change of the field at `path`. Null stands for no value.
pub(super) fn lines(path: &str, old: &Value, new: &Value) -> Vec<String> {
    if old.is_object() || new.is_object() {
        let mut keys = BTreeSet::from_iter(entries(new).map(|(key, _)| key));
        // A health check keeps the fields that the file omits.
        if path != "health_check" {
            keys.extend(entries(old).map(|(key, _)| key));
        }
        return keys
            .into_iter()
            .flat_map(|key| lines(&format!("{path}.{key}"), &old[key], &new[key]))
            .collect();
    }
    let mut lines = Vec::new();
    if old != new && !old.is_null() {
        lines.push(format!("-     {path}: {}", shown(path, old)));
    }
    if old != new && !new.is_null() {
        lines.push(format!("+     {path}: {}", shown(path, new)));
    }
    lines
}

fn shown(path: &str, value: &Value) -> String {
    let has_login = path.ends_with("_proxy") && value.as_str().is_some_and(|url| url.contains('@'));
    let is_secret = has_login
        || path.starts_with("environment.")
        || path.ends_with("password")
        || path.ends_with("passwd");
    if is_secret { "(hidden)".to_owned() } else { value.to_string() }
}
