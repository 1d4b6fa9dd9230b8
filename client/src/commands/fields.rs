//! Flags that become fields of a request. The API reads numbers and booleans from strings, so values are sent
//! as they were typed.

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
        if !std::mem::replace(&mut object[key], value.as_str().into()).is_null() {
            return Err(given_twice(key));
        }
    }
    Ok(object)
}

/// Returns null without pairs, so that the server's default applies.
pub(super) fn dictionary(pairs: &[Pair]) -> Result<Value, Error> {
    if pairs.is_empty() { Ok(Value::Null) } else { extend(Map::new().into(), pairs) }
}

/// Adds labels to a new object. Unlike by Magnum's default, it keeps those that it inherits.
pub(super) fn with_merged_labels(mut object: Value, labels: &[Pair]) -> Result<Value, Error> {
    if !labels.is_empty() {
        if !std::mem::replace(&mut object["labels"], dictionary(&super::labels::split(labels))?).is_null() {
            return Err(given_twice("labels"));
        }
        object["merge_labels"] = object.get("merge_labels").cloned().unwrap_or(true.into());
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
        let paths = Vec::from_iter(self.values.iter().map(|(path, _)| path).chain(&self.remove));
        if let Some((_, path)) = paths.iter().enumerate().find(|(index, path)| paths[..*index].contains(path))
        {
            return Err(given_twice(path));
        }
        // In Magnum's dialect, only `add` accepts both new and existing entries, and only `replace` both
        // empty and set fields.
        let verb = |path: &str| if path.contains('/') { "add" } else { "replace" };
        let set = self
            .values
            .iter()
            .map(|(path, value)| json!({"op": verb(path), "path": format!("/{path}"), "value": value}));
        Ok(set
            .chain(self.remove.iter().map(|path| json!({"op": "remove", "path": format!("/{path}")})))
            .collect())
    }
}
