//! Takes values from the environment and from env files, so that secrets stay out of the file.

use std::path::Path;

use serde_json::{Map, Value};

use super::{
    diff::entries,
    habits,
    read::{Entry, Mistake},
};
use crate::commands::container::environment::read_file;

/// The fields of a container that may have variables.
const FIELDS: [&str; 3] = ["image", "environment", "registry"];

pub(super) fn is_name(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Replaces each `${NAME}` and `${NAME:-DEFAULT}`. `$${` stands for the text `${`.
fn expand(text: &str, lookup: &impl Fn(&str) -> Option<String>) -> Result<String, String> {
    const FORM: &str = "has an invalid variable; write ${NAME} or ${NAME:-DEFAULT}, or $${ for the text ${";
    input::placeholders::expand(text, FORM, |inside| {
        let (name, default) = match inside.split_once(":-") {
            Some((name, default)) => (name, Some(default)),
            None => (inside, None),
        };
        if !is_name(name) || default.is_some_and(|default| default.contains("${")) {
            return Err(FORM.to_owned());
        }
        // An empty password is more likely an accident than a wish.
        let value = lookup(name).filter(|value| !value.is_empty()).or(default.map(str::to_owned));
        value.ok_or_else(|| format!("needs the variable {name}, which is empty or not exported"))
    })
}

/// Returns the texts of a field that is one, or a mapping of them.
fn texts(value: &mut Value) -> Vec<&mut String> {
    match value {
        Value::String(text) => vec![text],
        Value::Object(fields) => fields.values_mut().flat_map(texts).collect(),
        _ => Vec::new(),
    }
}

/// Edits an exported container, so that none of its values is read as a variable.
pub(super) fn escape(container: &mut Value) {
    for field in FIELDS {
        for text in container.get_mut(field).into_iter().flat_map(texts) {
            *text = text.replace("${", "$${");
        }
    }
}

/// Fills in the variables of all containers.
pub(super) struct Variables<'a> {
    /// Env files are relative to it.
    pub(super) directory: &'a Path,
    /// Whether `${NAME}` is a variable.
    pub(super) expands: bool,
    pub(super) mistakes: Vec<Mistake>,
    pub(super) warnings: Vec<Mistake>,
}

impl Variables<'_> {
    pub(super) fn fill(&mut self, file: &mut Entry) {
        for (position, cluster) in file.children("clusters").iter().enumerate() {
            for (place, container) in cluster.children("containers").into_iter().enumerate() {
                self.warnings.extend(habits::warnings(&container, self.expands));
                file.value["clusters"][position]["containers"][place] = self.container(container);
            }
        }
    }

    fn container(&mut self, container: Entry) -> Value {
        let mut value = container.value.clone();
        let mut refuse = |field, cause| self.mistakes.push(Mistake { line: container.line(field), cause });
        let lookup =
            |name: &str| crate::environment().find(|(other, _)| other == name).map(|(_, value)| value);
        for field in FIELDS.into_iter().filter(|_| self.expands) {
            for text in value.get_mut(field).into_iter().flat_map(texts) {
                match expand(text, &lookup) {
                    Ok(expanded) => *text = expanded,
                    Err(cause) => refuse(field, format!("{field} {cause}")),
                }
            }
        }
        let path = value.as_object_mut().and_then(|fields| fields.shift_remove("env_file"));
        if let Some(Value::String(path)) = path {
            let mut all = read_file(&self.directory.join(path)).unwrap_or_else(|error| {
                refuse("env_file", error.to_string());
                Map::new()
            });
            all.extend(entries(&value["environment"]).map(|(name, text)| (name.to_owned(), text.clone())));
            value["environment"] = all.into();
        }
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(text: &str) -> Result<String, String> {
        expand(text, &|name| {
            [("A", "${B}"), ("EMPTY", "")].iter().find(|pair| pair.0 == name).map(|pair| pair.1.into())
        })
    }

    #[test]
    fn a_value_is_expanded_once_and_an_escaped_one_not_at_all() {
        assert_eq!(expanded("${A}-${B:-b}${EMPTY:-}$A$$").unwrap(), "${B}-b$A$$");
        for text in ["${A}", "$${A}", "$$${", "${", "a${A}${A", "$"] {
            let mut container = serde_json::json!({"environment": {"KEY": text}});
            escape(&mut container);
            assert_eq!(expanded(container["environment"]["KEY"].as_str().unwrap()).unwrap(), text);
        }
        for text in ["${B}", "${EMPTY}", "${}", "${A", "${A-b}", "${1}", "${A:?secret}", "${B:-${A}}"] {
            assert!(expanded(text).is_err_and(|cause| !cause.contains("secret")), "{text}");
        }
    }
}
