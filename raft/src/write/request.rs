//! The request and result types of a write.

use model::{Actor, Applied, Command, IdempotencyKey, Outcome, outcome::Answer};

use crate::Error;

/// A command to be written.
#[derive(Clone, Debug)]
pub struct Write {
    /// The command to apply.
    pub command: Command,
    /// The requester; `None` for the system itself.
    pub actor: Option<Actor>,
    /// Makes a repeated request return the outcome of the first.
    pub key: Option<IdempotencyKey>,
}

impl Write {
    /// Creates a write on behalf of the system.
    pub const fn system(command: Command) -> Self {
        Self { command, actor: None, key: None }
    }
}

/// A write that was applied.
#[derive(Clone, Debug)]
pub struct Written {
    /// The log index of the write, already visible in this member's state.
    pub index: u64,
    /// The result of applying the command, which may be a refusal.
    pub outcome: Outcome,
    /// The wall-clock time of the proposal, which apply stores as the time of its changes.
    pub wall_ms: u64,
}

impl Written {
    /// A refusal promises that the command had no effect, and clients do not retry it. An indeterminate
    /// outcome is therefore an error.
    pub(crate) fn from_apply(
        index: u64,
        Applied { outcome, indeterminate, wall_ms, .. }: Applied,
    ) -> Result<Self, Error> {
        match outcome.answer {
            Some(Answer::Refused(refusal)) if indeterminate => Err(Error::NotNow(refusal.message)),
            _ => Ok(Self { index, outcome, wall_ms }),
        }
    }
}
