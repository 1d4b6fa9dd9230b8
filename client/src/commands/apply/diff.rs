//! Compares an object of the file with the API's, and formats the difference.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::format::{Change, Field, Omitted, Type};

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

/// Returns the fields that `wanted` has and that differ, with their new values. Null unsets a field.
pub(super) fn differences<'a>(fields: &'a [Field], wanted: &Value, live: &Value) -> Vec<(&'a Field, Value)> {
    let compared = fields.iter().filter(|field| field.change != Change::Ignored);
    let given = compared.filter_map(|field| Some((field, wanted.get(field.name)?.clone())));
    given.filter(|(field, new)| !is_met(field, new, &live[field.name])).collect()
}

pub(super) fn entries(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    value.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value))
}

pub(super) fn items(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// The API leaves out an empty value and most defaults.
fn or_default(field: &Field, value: &Value) -> Value {
    let is_blank = value == "" && !matches!(field.kind, Type::TextOrEmpty);
    let is_empty = value.is_null() || is_blank || *value == json!({}) || *value == json!([]);
    if is_empty { field.default() } else { value.clone() }
}

/// Whether `live` is the object that all of `wanted` describes.
pub(super) fn is_same(fields: &[Field], wanted: &Value, live: &Value) -> bool {
    let mut compared = fields.iter().filter(|field| field.change != Change::Ignored);
    compared.all(|field| is_met(field, &wanted[field.name], &live[field.name]))
}

pub(super) fn is_met(field: &Field, wanted: &Value, live: &Value) -> bool {
    let wanted = or_default(field, wanted);
    let live = or_default(field, live);
    match (field.kind, field.name) {
        _ if wanted.is_null() => live.is_null() || field.omitted == Omitted::Assigned,
        (Type::Object(fields), _) => !live.is_null() && is_same(fields, &wanted, &live),
        (Type::List(fields), _) => {
            let wanted = items(&wanted);
            let live = items(&live);
            wanted.len() == live.len()
                && wanted.iter().zip(live).all(|(wanted, live)| is_same(fields, wanted, live))
        }
        // The API stores a synonym as the main word.
        (_, "restart_policy") if wanted == "unless-stopped" => live == "always",
        (_, "cpus") => wanted.as_str().map(str::parse::<f64>) == live.as_str().map(str::parse),
        _ => wanted == live,
    }
}

/// Formats the change of the field at `path`. Null stands for no value.
pub(super) fn lines(path: &str, old: &Value, new: &Value) -> Vec<String> {
    if old.is_object() || new.is_object() {
        let keys = BTreeSet::from_iter(entries(new).chain(entries(old)).map(|(key, _)| key));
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
