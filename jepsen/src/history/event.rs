//! One event of a history.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use testkit::shared_str;

/// Whether an operation begins or how it ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// Begins: nothing has been sent yet.
    Invoke,
    /// Happened.
    Ok,
    /// Certainly did not happen.
    Fail,
    /// The outcome is unknown. Also used for all nemesis events.
    Info,
}

/// The source of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Process {
    /// A client; one operation at a time.
    Client(u64),
    /// The fault injector.
    Nemesis,
}

/// The kind of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verb {
    /// Read a register.
    Read,
    /// Set a register.
    Write,
    /// Set a register if it still has the revision that was read before.
    Cas,
    /// Create an object with a unique name.
    Create,
    /// Start a container.
    Start,
    /// Stop a container.
    Stop,
    /// Delete an object.
    Delete,
    /// The nemesis breaks something.
    Break,
    /// The nemesis repairs something.
    Heal,
}

/// The value of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Value {
    /// Not known yet, or nothing.
    Nil,
    /// A register's value.
    Number(u64),
    /// From, to.
    Swap(u64, u64),
    /// A name, or the description of a fault.
    Text(#[serde(with = "shared_str")] Arc<str>),
}

/// An event that has no index or timestamp yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Draft {
    /// Begin or end.
    #[serde(rename = "type")]
    pub kind: Kind,
    /// The source of an event.
    pub process: Process,
    /// The operation's verb.
    pub f: Verb,
    /// The independent object it concerns, when there is one.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "shared_str::optional")]
    pub key: Option<Arc<str>>,
    /// With which value.
    pub value: Value,
    /// The member that sent the last response.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "shared_str::optional")]
    pub member: Option<Arc<str>>,
    /// The object's revision in the response (`ETag`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// The revision demanded by `If-Match`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect: Option<u64>,
    /// The log index at which the response was served (`Jeroboam-Index`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub served: Option<u64>,
    /// The reason for a failure or an unknown outcome.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "shared_str::optional")]
    pub error: Option<Arc<str>>,
}

impl Draft {
    /// Creates an event with only the required fields.
    pub fn new(kind: Kind, process: Process, f: Verb, value: Value) -> Self {
        Self {
            kind,
            process,
            f,
            key: None,
            value,
            member: None,
            revision: None,
            expect: None,
            served: None,
            error: None,
        }
    }

    /// Sets the object.
    #[must_use]
    pub fn on(mut self, key: &Arc<str>) -> Self {
        self.key = Some(Arc::clone(key));
        self
    }
}

/// A line of a history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The position in the history, from 0 without gaps. Never contradicts `time`.
    pub index: u64,
    /// Nanoseconds since the start of the run.
    pub time: u64,
    /// The line itself.
    #[serde(flatten)]
    pub line: Draft,
}
