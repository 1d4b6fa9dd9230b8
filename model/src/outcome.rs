//! The result of a command: success or a refusal. Both are replicated.
//!
//! Three kinds of failure are kept apart. A [`Refusal`] (over quota, wrong status, stale epoch) is
//! deterministic and stored for retries. An error is the failure of an external system. A
//! [`crate::tables::Fault`] stops the member.

use prost::Message;

/// The result of a proposal.
#[derive(Clone, PartialEq, Message)]
pub struct Outcome {
    /// `None` only in a corrupt message.
    #[prost(oneof = "Answer", tags = "1, 2")]
    pub answer: Option<Answer>,
    /// The log index at which the proposal was first applied, also for a deduplicated retry.
    #[prost(uint64, tag = "3")]
    pub index: u64,
}

/// Success or refusal.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Answer {
    /// The command succeeded.
    #[prost(message, tag = "1")]
    Done(Done),
    /// The command was refused.
    #[prost(message, tag = "2")]
    Refused(Refusal),
}

/// The result of a successful command.
#[derive(Clone, PartialEq, Message)]
pub struct Done {
    /// The 16-byte ID of the created or changed object; empty if there is none.
    #[prost(bytes = "vec", tag = "1")]
    pub object: Vec<u8>,
    /// The object's new revision (the log index of the last change).
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    /// The 16-byte ID of the accepted operation; empty if no work remains.
    #[prost(bytes = "vec", tag = "3")]
    pub operation: Vec<u8>,
    /// A command-specific number, such as a new member's ID.
    #[prost(uint64, tag = "4")]
    pub number: u64,
}

/// A deterministic rejection of a command.
#[derive(Clone, PartialEq, Message)]
pub struct Refusal {
    /// The category, which determines the HTTP status.
    #[prost(enumeration = "Class", tag = "1")]
    pub class: i32,
    /// A stable, node-readable code, such as `quota-exceeded`.
    #[prost(string, tag = "2")]
    pub code: String,
    /// A human-readable description of the problem and its remedy.
    #[prost(string, tag = "3")]
    pub message: String,
    /// The object's current revision, if the refusal is a revision conflict.
    #[prost(uint64, tag = "4")]
    pub revision: u64,
}

/// The category of a refusal. `api/src/error.rs` maps it to an HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Class {
    /// The request is invalid: 400.
    Invalid = 0,
    /// The token is not valid: 401.
    Unauthenticated = 1,
    /// The caller lacks permission: 403.
    Forbidden = 2,
    /// The object does not exist or is not visible to the caller: 404.
    Missing = 3,
    /// The request conflicts with the current state: 409.
    Conflict = 4,
    /// Over quota: 403.
    OverQuota = 5,
    /// `If-Match` named another revision: 412.
    Precondition = 6,
    /// The idempotency key was used with another request: 422.
    KeyReused = 7,
    /// Temporarily unavailable: 503 with `Retry-After`.
    Busy = 8,
    /// An old epoch: the sender is no longer the owner. Never reaches a client.
    Stale = 9,
    /// Internal error: 500.
    Broken = 10,
}

impl Outcome {
    /// Creates the outcome of a command that succeeded at `index`.
    pub fn done(index: u64, done: Done) -> Self {
        Self { answer: Some(Answer::Done(done)), index }
    }
    /// Creates the outcome of a command that was refused at `index`.
    pub fn refused(index: u64, refusal: Refusal) -> Self {
        Self { answer: Some(Answer::Refused(refusal)), index }
    }
    /// Converts the outcome into a `Result`.
    pub fn into_result(self) -> Result<Done, Refusal> {
        match self.answer {
            Some(Answer::Done(done)) => Ok(done),
            Some(Answer::Refused(refusal)) => Err(refusal),
            None => Err(Refusal::new(
                Class::Broken,
                "empty-outcome",
                "the stored outcome of this command is corrupt",
            )),
        }
    }
}

impl Refusal {
    /// Creates a refusal without a revision.
    pub fn new(class: Class, code: &str, message: impl Into<String>) -> Self {
        Self { class: class.into(), code: code.to_owned(), message: message.into(), revision: 0 }
    }
}
