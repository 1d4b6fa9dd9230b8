//! Helm values: merging, and placeholders such as `${cluster_id}`.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

/// The placeholders of all values.
pub(super) const PLACEHOLDERS: [&str; 6] =
    ["auth_url", "cluster_id", "pod_cidr", "project_id", "volume_zone", "webhook_cert_directory"];
/// The placeholder for the label's value in `label_values`.
pub(super) const VALUE: &str = "value";

/// The longest label value that reaches a chart.
pub(super) const MAX_VALUE: usize = 128;

/// Merges as Helm merges values files: mappings key by key, and anything else by replacement.
pub(super) fn merge(base: &mut Map<String, Value>, overrides: Map<String, Value>) {
    for (key, value) in overrides {
        match (base.get_mut(&key), value) {
            (Some(Value::Object(inner)), Value::Object(value)) => merge(inner, value),
            (_, value) => {
                base.insert(key, value);
            }
        }
    }
}

/// Removes the values that `overrides` would replace, so that they win whichever is merged last.
pub(super) fn yield_to(base: &mut Map<String, Value>, overrides: &Map<String, Value>) {
    base.retain(|key, value| match (value, overrides.get(key)) {
        (Value::Object(inner), Some(Value::Object(overrides))) => {
            yield_to(inner, overrides);
            !inner.is_empty()
        }
        (_, replacement) => replacement.is_none(),
    });
}

/// Returns the values as the last field of a manifest's line.
pub(super) fn encode(values: Map<String, Value>) -> String {
    // Heat would replace %index% with the master's index.
    Value::Object(values).to_string().replace('%', "\\u0025")
}

/// Replaces the placeholders in all strings. Fails for an unknown one.
pub(super) fn expand(
    values: &Map<String, Value>,
    known: &BTreeMap<&str, &str>,
) -> Result<Map<String, Value>, String> {
    values.iter().map(|(key, value)| Ok((key.clone(), expand_value(value, known)?))).collect()
}

fn expand_value(value: &Value, known: &BTreeMap<&str, &str>) -> Result<Value, String> {
    Ok(match value {
        Value::String(text) => expand_text(text, known)?.into(),
        Value::Array(items) => {
            Value::Array(items.iter().map(|item| expand_value(item, known)).collect::<Result<_, _>>()?)
        }
        Value::Object(values) => expand(values, known)?.into(),
        other => other.clone(),
    })
}

fn expand_text(text: &str, known: &BTreeMap<&str, &str>) -> Result<String, String> {
    input::placeholders::expand(text, "a placeholder lacks its }; write $${ for a literal ${", |name| {
        let replacement = known.get(name).ok_or_else(|| {
            let names = Vec::from_iter(known.keys().copied()).join(", ");
            format!("unknown placeholder ${{{name}}}; use one of {names}")
        })?;
        Ok((*replacement).to_owned())
    })
}

/// Whether a text can be a chart's name, a version or an image tag.
pub(super) fn is_word(text: &str) -> bool {
    is_inert(text) && !text.contains([':', '/', '@'])
}

/// Whether a text means nothing to YAML, a command line or a Go template. JSON quoting is not enough, because
/// charts paste values into their manifests unquoted, and pass some through `tpl`.
pub(super) fn is_inert(text: &str) -> bool {
    text.len() <= MAX_VALUE
        && text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && !text.ends_with(':')
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "._+-:/@".contains(letter))
}
