//! Flags that become fields of a request. The API reads numbers and booleans from strings, so values are sent
//! as they were typed.

use std::collections::BTreeSet;

use clap::Args;
use serde_json::{Map, Value, json};

use crate::Error;

pub(super) type Pair = (String, String);

pub(super) fn parse_pair(text: &str) -> Result<Pair, String> {
    let (key, value) = text.split_once('=').filter(|(key, _)| !key.is_empty()).ok_or("must be KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

fn given_twice(key: &str) -> Error {
    Error::Usage(format!("{key} is given twice"))
}

/// Adds `pairs` to the fields of `object`, whose null fields count as absent.
pub(super) fn extend(mut object: Value, pairs: &[Pair]) -> Result<Value, Error> {
    for (key, value) in pairs {
        if !object[key].is_null() {
            return Err(given_twice(key));
        }
        object[key] = value.as_str().into();
    }
    Ok(object)
}

/// Returns null without pairs, so that the server's default applies.
pub(super) fn dictionary(pairs: &[Pair]) -> Result<Value, Error> {
    if pairs.is_empty() { Ok(Value::Null) } else { extend(Map::new().into(), pairs) }
}

/// Returns `None` without items, so that the server's default applies.
pub(super) fn unless_empty<T>(items: &[T]) -> Option<&[T]> {
    if items.is_empty() { None } else { Some(items) }
}

/// Adds labels to a new object. Unlike by Magnum's default, it keeps those that it inherits.
pub(super) fn with_merged_labels(mut object: Value, labels: &[Pair]) -> Result<Value, Error> {
    if labels.is_empty() {
        return Ok(object);
    }
    let labels = dictionary(&super::labels::split(labels))?;
    if !object["labels"].is_null() {
        return Err(given_twice("labels"));
    }
    object["labels"] = labels;
    if object.get("merge_labels").is_none() {
        object["merge_labels"] = true.into();
    }
    Ok(object)
}

/// Joins words to a command line that the API splits into the same words.
pub(super) fn command_line(words: &[String]) -> Result<Option<String>, Error> {
    let line = shlex::try_join(words.iter().map(String::as_str))
        .map_err(|error| Error::Usage(format!("the command: {error}")))?;
    Ok((!words.is_empty()).then_some(line))
}

#[derive(Debug, Args)]
pub(crate) struct Patch {
    /// A new value, as in flavor_id=m1.large. labels/KEY=VALUE sets one entry, and a JSON value sets a whole
    /// dictionary or list
    #[arg(value_name = "FIELD=VALUE", value_parser = parse_pair, required_unless_present = "remove")]
    values: Vec<Pair>,
    /// Reset a field to its default, or remove an entry such as labels/KEY
    #[arg(long, value_name = "FIELD")]
    remove: Vec<String>,
}

impl Patch {
    pub(super) fn body(&self) -> Result<Value, Error> {
        let mut seen = BTreeSet::new();
        for path in self.values.iter().map(|(path, _)| path).chain(&self.remove) {
            if !seen.insert(path) {
                return Err(given_twice(path));
            }
        }
        let mut patch = Vec::new();
        for (path, value) in &self.values {
            // In Magnum's dialect, only `add` accepts both new and existing entries, and only `replace` both
            // empty and set fields.
            let verb = if path.contains('/') { "add" } else { "replace" };
            patch.push(json!({"op": verb, "path": format!("/{path}"), "value": value}));
        }
        for path in &self.remove {
            patch.push(json!({"op": "remove", "path": format!("/{path}")}));
        }
        Ok(patch.into())
    }
}
