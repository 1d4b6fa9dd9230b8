//! The fields that an adoption reads in the objects of Kubernetes, Cluster API, Magnum and OpenStack.
//!
//! A field is required if its owner always sends it. Any other is optional, and the inspection names it if it
//! is needed. Unknown fields are dropped, so an object is never written back from these types.
#![expect(missing_docs, reason = "fields without a comment have their owner's name and meaning")]

pub mod cluster_api;
pub mod kubernetes;
mod objects;
pub mod openstack;
mod versions;

use std::fmt;

use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

pub use self::objects::{Objects, only};
use crate::Error;

/// An object does not have the expected form. The parser's error is no source, because it quotes the value,
/// which may be a secret.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Invalid {
    #[error("{object} lacks the field {field}")]
    Missing { object: String, field: String },
    #[error("{object} has an unexpected value in the field {field}")]
    Unexpected { object: String, field: String },
}

/// Parses an object, which `title` names in an error. A field that is null counts as missing.
///
/// # Errors
/// Names the first field that is missing or of another type.
pub fn parse<T: DeserializeOwned>(title: &str, object: &Value) -> Result<T, Invalid> {
    serde_path_to_error::deserialize(without_nulls(object)).map_err(|error| {
        let object = title.to_owned();
        let path = error.path().to_string();
        let message = error.inner().to_string();
        match message.strip_prefix("missing field `").and_then(|rest| rest.strip_suffix('`')) {
            Some(name) if path == "." => Invalid::Missing { object, field: name.to_owned() },
            Some(name) => Invalid::Missing { object, field: format!("{path}.{name}") },
            None => Invalid::Unexpected { object, field: path },
        }
    })
}

fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(without_nulls).collect(),
        Value::Object(fields) => {
            let set = fields.iter().filter(|(_, field)| !field.is_null());
            set.map(|(name, field)| (name.clone(), without_nulls(field))).collect()
        }
        _ => value.clone(),
    }
}

/// A string for which empty and missing mean the same, as in Go and in much of OpenStack. A message shows
/// both as `unknown`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(transparent)]
pub struct Text(pub(crate) String);

impl Text {
    /// Returns the string, unless it is empty.
    pub fn get(&self) -> Option<&str> {
        if self.0.is_empty() { None } else { Some(&self.0) }
    }

    /// Returns the string, even if it is empty.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether it is set to this string. Two missing values are not equal.
    pub fn is(&self, other: &str) -> bool {
        self.get() == Some(other)
    }

    pub(crate) fn owned(&self) -> Option<String> {
        self.get().map(str::to_owned)
    }

    pub(crate) fn required(&self, pointer: &'static str) -> Result<String, Error> {
        self.owned().ok_or(Error::Lacks(pointer))
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.get().unwrap_or("unknown"))
    }
}

/// Shows a number in a message as JSON would.
pub(crate) fn shown(number: Option<usize>) -> String {
    number.map_or_else(|| "null".to_owned(), |number| number.to_string())
}
