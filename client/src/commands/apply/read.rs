//! Reads the file strictly. No message quotes a value, which may be a secret.

use std::collections::BTreeSet;

use input::yaml::{self, Node};
use serde_json::{Map, Value};

use super::{
    format::{FILE, Field, Type},
    habits,
};
use crate::commands::serving::parse_seconds;

/// Mistakes sort by their line.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Mistake {
    pub(super) line: usize,
    pub(super) cause: String,
}

/// An object of the file.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) value: Value,
    pub(super) node: Node,
}

impl Entry {
    pub(super) fn name(&self) -> &str {
        self.value["name"].as_str().unwrap_or_default()
    }

    /// The line of a field, or else of the object.
    pub(super) fn line(&self, field: &str) -> usize {
        let pair = self.node.pairs().unwrap_or_default().iter().find(|(key, _)| key.text() == Some(field));
        pair.map_or(self.node.line, |(key, _)| key.line)
    }

    pub(super) fn children(&self, field: &str) -> Vec<Self> {
        let values = self.value[field].as_array().into_iter().flatten();
        let nodes = self.node.get(field).and_then(Node::items).unwrap_or_default();
        values.zip(nodes).map(|(value, node)| Self { value: value.clone(), node: node.clone() }).collect()
    }
}

pub(super) fn file(text: &str) -> Result<Entry, Vec<Mistake>> {
    let node =
        yaml::document(text).map_err(|error| vec![Mistake { line: error.line, cause: error.cause }])?;
    let node = node.ok_or_else(|| vec![Mistake { line: 1, cause: "the file is empty".to_owned() }])?;
    if let Some(services) = node.get("services") {
        return Err(vec![Mistake { line: services.line, cause: habits::COMPOSE_FILE.to_owned() }]);
    }
    let mut reader = Reader { text, mistakes: Vec::new() };
    let value = reader.value("the file", &node, Type::Object(FILE));
    if reader.mistakes.is_empty() { Ok(Entry { value, node }) } else { Err(reader.mistakes) }
}

/// Joins the words of a command, as the flags do.
fn command_line(words: &[Node]) -> Result<Value, String> {
    let words: Option<Vec<&str>> = words.iter().map(Node::text).collect();
    let words = words.filter(|words| !words.is_empty()).ok_or("must be text, or a list of words")?;
    if words.first().is_some_and(|first| ["CMD", "CMD-SHELL"].contains(first)) {
        return Err("must begin with the program, without CMD or CMD-SHELL".to_owned());
    }
    shlex::try_join(words).map(Value::from).map_err(|_| "must not have a NUL character".to_owned())
}

struct Reader<'a> {
    text: &'a str,
    mistakes: Vec<Mistake>,
}

impl Reader<'_> {
    fn refuse(&mut self, node: &Node, cause: String) {
        self.mistakes.push(Mistake { line: node.line, cause });
    }

    fn value(&mut self, name: &str, node: &Node, kind: Type) -> Value {
        self.typed(name, node, kind).unwrap_or_else(|cause| {
            self.refuse(node, format!("{name} {cause}"));
            Value::Null
        })
    }

    fn typed(&mut self, name: &str, node: &Node, kind: Type) -> Result<Value, String> {
        let text = node.text().unwrap_or_default();
        match kind {
            _ if node.custom_tag().is_some() => {
                Err("starts with a YAML tag (!); put the value in quotes".into())
            }
            Type::TextOrEmpty if node.is_null() => {
                Err("has no value; give one, or \"\" for an empty one".into())
            }
            _ if node.is_null() => Err("has no value; give one".into()),
            Type::Text | Type::Numeral | Type::Command | Type::Memory if node.text() == Some("") => {
                Err("must not be empty; to unset it, write null".into())
            }
            Type::Numeral | Type::Memory if node.to_json().is_ok_and(|value| value.is_number()) => {
                Ok(text.into())
            }
            Type::Memory => Ok(habits::memory(self.text(node)?.as_str().unwrap_or_default()).into()),
            Type::Command if let Some(words) = node.items() => command_line(words),
            Type::Text | Type::TextOrEmpty | Type::Numeral | Type::Command => self.text(node),
            Type::Seconds(min, max) if text.ends_with(char::is_alphabetic) => match parse_seconds(text)? {
                seconds if (u64::from(min)..=u64::from(max)).contains(&seconds) => Ok(seconds.into()),
                _ => Err(format!("must be from {min} to {max} seconds")),
            },
            Type::Choice(words) if words.contains(&text) => Ok(text.into()),
            Type::Choice(words) => Err(format!("must be one of {}", words.join(", "))),
            Type::Flag => match node.to_json() {
                Ok(flag @ Value::Bool(_)) => Ok(flag),
                _ => Err("must be true or false, without quotes".into()),
            },
            Type::Integer(min, max) | Type::Seconds(min, max) => match text.parse::<u32>() {
                // 010 is 8 or 10, depending on the version of YAML, so both readings must agree.
                Ok(number) if (min..=max).contains(&number) && node.to_json() == Ok(number.into()) => {
                    Ok(number.into())
                }
                _ => Err(format!("must be an integer from {min} to {max}, without quotes or leading zeros")),
            },
            Type::List(fields) => Ok(self.list(name, node.items().ok_or("must be a list")?, fields)),
            Type::Dictionary if node.items().is_some() => {
                Err("must be a mapping; write `KEY: VALUE` instead of `- KEY=VALUE`".into())
            }
            _ if node.pairs().is_none() => Err("must be a mapping, as in `key: value`".into()),
            Type::Object(fields) => Ok(self.object(node, fields)),
            Type::Dictionary => {
                self.check_keys(node, None);
                let can_unset = name == "labels";
                let entry = |(key, value): (&str, &Node)| {
                    if can_unset && value.is_written_null() {
                        return (key.to_owned(), Value::Null);
                    }
                    // An odd key may be a misplaced secret.
                    let subject = if super::variables::is_name(key) { key } else { "an entry" };
                    let value = self.value(&format!("{subject} of {name}"), value, Type::TextOrEmpty);
                    (key.to_owned(), value)
                };
                Ok(node.entries().into_iter().map(entry).collect())
            }
        }
    }

    /// Null unsets a field.
    fn field(&mut self, field: &Field, node: &Node) -> Value {
        let name = field.name;
        let is_empty_object =
            matches!(field.kind, Type::Object(_)) && node.pairs().is_some_and(<[_]>::is_empty);
        if field.can_unset && (node.is_written_null() || is_empty_object) {
            return Value::Null;
        }
        if field.can_unset && node.is_null() {
            self.refuse(node, format!("{name} has no value; give one, or null to unset it"));
            return Value::Null;
        }
        self.value(name, node, field.kind)
    }

    fn text(&self, node: &Node) -> Result<Value, String> {
        let text = node.text().ok_or("must be text")?;
        // YAML takes typographic quotes and odd spaces around an unquoted value as part of it.
        let first = text.chars().next();
        let trailing_space = text.chars().last().filter(|last| last.is_whitespace());
        let mut hints =
            first.into_iter().chain(trailing_space).map(|end| input::syntax_hint(&end.to_string()));
        if let Some(hint) = hints.find(|hint| !hint.is_empty()) {
            let line = self.text.lines().nth(node.line.saturating_sub(1)).unwrap_or_default();
            let quoted =
                [format!("'{text}'"), Value::from(text).to_string(), super::write::json(&text.into())];
            if line.contains(&format!(" {text}")) && !quoted.iter().any(|quoted| line.contains(quoted)) {
                return Err(format!(
                    "starts or ends with an unexpected character{hint}, or put the value in quotes"
                ));
            }
        }
        node.to_json()
            .ok()
            .filter(Value::is_string)
            .ok_or_else(|| "must be text, not a number or a boolean; put it in quotes".into())
    }

    fn list(&mut self, name: &str, items: &[Node], fields: &'static [Field]) -> Value {
        if fields.iter().any(|field| field.name == "name" && field.is_required) {
            let mut seen = BTreeSet::new();
            for item_name in items.iter().filter_map(|item| item.get("name")) {
                if !seen.insert(item_name.text()) {
                    self.refuse(item_name, format!("an earlier item of {name} has the same name"));
                }
            }
        }
        items.iter().map(|item| self.item(name, item, fields)).collect()
    }

    fn item(&mut self, list: &str, node: &Node, fields: &'static [Field]) -> Value {
        let name = format!("an item of {list}");
        let Some(text) = node.text().filter(|_| habits::SHORT_FORMS.contains(&list)) else {
            return self.value(&name, node, Type::Object(fields));
        };
        habits::short_item(list, text).unwrap_or_else(|cause| {
            self.refuse(node, format!("{name}: {cause}"));
            Value::Null
        })
    }

    fn object(&mut self, node: &Node, fields: &[Field]) -> Value {
        self.check_keys(node, Some(fields));
        let entries = node.entries();
        let mut object = Map::new();
        for field in fields {
            if let Some(value) = entries.get(field.name) {
                object.insert(field.name.to_owned(), self.field(field, value));
            } else if field.is_required {
                self.refuse(node, format!("{} is missing", field.name));
            }
        }
        object.into()
    }

    fn check_keys(&mut self, node: &Node, fields: Option<&[Field]>) {
        let mut seen = BTreeSet::new();
        for (key, value) in node.pairs().unwrap_or_default() {
            let cause = match (key.text(), fields) {
                (None | Some(""), _) => "a key must be text".to_owned(),
                (Some(name), _) if !seen.insert(name) => format!("{name} is given twice"),
                (Some("<<"), _) if !node.entries().contains_key("<<") => {
                    for merged in value.items().unwrap_or(std::slice::from_ref(value)) {
                        self.check_keys(merged, fields);
                    }
                    continue;
                }
                (Some(name), Some(fields)) if fields.iter().all(|field| field.name != name) => {
                    let names = Vec::from_iter(fields.iter().map(|field| field.name));
                    match habits::advice(name) {
                        Some(advice) => format!("unknown field {name:?}; {advice}"),
                        None => format!("unknown field {name:?}; the fields are {}", names.join(", ")),
                    }
                }
                _ => continue,
            };
            self.refuse(key, cause);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_value_may_also_be_a_part_of_its_neighbor() {
        let read = file(r#"{"clusters": [{"name": "a “b", "keypair": "“b"}]}"#).unwrap();
        assert_eq!(read.value["clusters"][0]["keypair"], "“b");
    }

    fn container(fields: &str) -> Result<Value, String> {
        let read = file(&format!("clusters: [{{name: a, containers: [{{name: b, {fields}}}]}}]"));
        let read = read.map_err(|mistakes| String::from_iter(mistakes.into_iter().map(|one| one.cause)))?;
        Ok(read.value["clusters"][0]["containers"][0].clone())
    }

    #[test]
    fn a_habit_from_compose_is_read_or_gets_the_right_form() {
        for (habit, form) in [
            (
                "ports: ['8080:80', 53/udp]",
                "ports: [{container_port: 80, host_port: 8080, protocol: tcp}, {container_port: 53, protocol: udp}]",
            ),
            (
                "volumes: ['data:/data:ro', '/a,size=5']",
                "volumes: [{mount_path: /data, name: data, read_only: true}, {mount_path: /a, size: 5}]",
            ),
            ("command: [sh, -c, 'a && b', 5]", "command: sh -c 'a && b' 5"),
            ("cpus: 0.5, user: 1000, memory: 1.5g", "cpus: '0.5', user: '1000', memory: 1536m"),
            (
                "health_check: {command: a, interval: 30s}, stop_timeout: 2m",
                "health_check: {command: a, interval: 30}, stop_timeout: 120",
            ),
            ("health_check: {}", "health_check: null"),
        ] {
            assert_eq!(container(habit).unwrap(), container(form).unwrap());
        }
        for (habit, advice) in [
            ("restart: always", "restart_policy"),
            ("environment: [A=b]", "KEY: VALUE"),
            ("health_check: {command: [CMD, a]}", "without CMD"),
            ("volumes: ['./src:/src']", "a directory of the host"),
            ("ports: ['127.0.0.1:80:80']", "30080:80"),
            ("memory: ''", "write null"),
        ] {
            assert!(container(habit).unwrap_err().contains(advice), "{habit}");
        }
        assert!(file("version: '3'\nservices: {}").unwrap_err()[0].cause.contains("Docker Compose"));
    }

    #[test]
    fn a_mistake_is_named_with_its_line() {
        for (line, cause) in [
            ("  nodes: 1", "unknown field"),
            ("  <<: {nodes: 1}", "unknown field"),
            ("  name: b", "given twice"),
            ("- name: a", "same name"),
            ("- keypair: a", "name is missing"),
            ("  labels: {kube_tag: 1.30}", "in quotes"),
            ("  labels: {a: b, a: c}", "given twice"),
            ("  labels: [a=b]", "mapping"),
            ("  keypair: !secret a", "tag"),
            ("  keypair: “a”", "typographic"),
            ("  keypair: #a", "no value"),
            ("  node_count: 010", "integer"),
            ("  node_count: 1.000", "integer"),
            ("  master_lb_enabled: 'no'", "true or false"),
        ] {
            let mistakes = file(&format!("clusters:\n- name: a\n{line}\n")).unwrap_err();
            assert!(
                matches!(&mistakes[..], [Mistake { line: 3, cause: message }] if message.contains(cause)),
                "{line}: {mistakes:?}"
            );
        }
    }
}
