//! Comparison of JSON values, where an added field is no difference.

use serde_json::Value;

use crate::Lines;

/// Describes each value in `old` that `new` lacks or has changed.
pub(crate) fn differences(path: &str, old: &Value, new: &Value) -> Vec<String> {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            let compare = |(key, old)| match new.get(key) {
                Some(new) => differences(&format!("{path}.{key}"), old, new),
                None => vec![format!("{path}.{key} is missing")],
            };
            old.iter().flat_map(compare).collect()
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => old
            .iter()
            .zip(new)
            .enumerate()
            .flat_map(|(at, (old, new))| differences(&format!("{path}[{at}]"), old, new))
            .collect(),
        _ if old == new => Vec::new(),
        _ => vec![format!("{path} was {old} and is {new}")],
    }
}

/// Adds the path of every field in `value` to `lines`.
pub(crate) fn fields(path: &str, value: &Value, lines: &mut Lines) {
    match value {
        Value::Object(object) => {
            for (key, value) in object {
                let path = format!("{path}.{key}");
                fields(&path, value, lines);
                lines.insert(path);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| fields(&format!("{path}[]"), item, lines)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_additions_are_allowed() {
        let old = json!({"a": [{"b": 1, "c": null}]});
        assert_eq!(differences("", &old, &json!({"a": [{"b": 1, "c": null, "d": 2}], "e": 3})), [""; 0]);
        assert_eq!(
            differences("", &old, &json!({"a": [{"b": "1"}]})),
            [".a[0].b was 1 and is \"1\"", ".a[0].c is missing"]
        );
        assert_eq!(differences("", &old, &json!({"a": []})).len(), 1);
    }
}
