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
    let given =
        fields.iter().filter(|field| field.change != Change::Ignored && !wanted[field.name].is_null());
    let targets = given.map(|field| match field.name {
        // Labels are inherited, so the file need not have all.
        "labels" => (
            field,
            entries(&live["labels"])
                .chain(entries(&wanted["labels"]))
                .map(|(key, text)| (key, text.clone()))
                .collect(),
        ),
        name => (field, wanted[name].clone()),
    });
    targets.filter(|(field, new)| !is_met(field, new, &live[field.name])).collect()
}

pub(super) fn entries(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    value.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value))
}

fn is_met(field: &Field, wanted: &Value, live: &Value) -> bool {
    match (field.kind, field.name) {
        (Type::Object(fields), _) => differences(fields, wanted, live).is_empty(),
        (Type::List(fields), _) => {
            let [wanted, live] =
                [wanted, live].map(|list| list.as_array().map(Vec::as_slice).unwrap_or_default());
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
        let replaced = entries(old).filter(|_| path != "health_check");
        let keys = BTreeSet::from_iter(replaced.chain(entries(new)).map(|(key, _)| key));
        return keys
            .into_iter()
            .flat_map(|key| lines(&format!("{path}.{key}"), &old[key], &new[key]))
            .collect();
    }
    let line = |(sign, value): (char, &Value)| {
        let has_login = path.ends_with("_proxy") && value.as_str().is_some_and(|url| url.contains('@'));
        let is_secret = has_login
            || path.starts_with("environment.")
            || path.ends_with("password")
            || path.ends_with("passwd");
        format!("{sign}     {path}: {}", if is_secret { "(hidden)".to_owned() } else { value.to_string() })
    };
    [('-', old), ('+', new)]
        .into_iter()
        .filter(|(_, value)| old != new && !value.is_null())
        .map(line)
        .collect()
}
