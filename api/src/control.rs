//! The interface through which the embedding process executes the commands of the CLI.

use std::fmt::Debug;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use model::{Actor, Command, command::IdempotencyKey};
use raft::Write;
use serde_json::Value;

use crate::Condition;

/// The sender of a command.
#[derive(Clone, Debug)]
pub struct Operator {
    /// The actor recorded in events.
    pub actor: Actor,
    /// The command's idempotency key, valid for one write.
    pub key: Option<IdempotencyKey>,
}

impl Operator {
    /// Builds a write attributed to this operator.
    pub fn write(&self, command: Command) -> Write {
        Write { command, actor: Some(self.actor.clone()), key: self.key.clone() }
    }
}

/// Executes CLI commands.
#[async_trait]
pub trait Control: Debug + Send + Sync {
    /// Executes a command and returns its response, which may be a refusal.
    ///
    /// # Errors
    /// Fails if `command` is not a known command.
    async fn execute(&self, command: Value, operator: &Operator) -> Result<Value, serde_json::Error>;

    /// Returns the conditions of all members, the most urgent first. It does not wait.
    fn conditions(&self) -> Vec<Condition>;

    /// Returns the age in seconds of the newest scheduled backup of a member that responds. It does not wait.
    fn newest_backup_s(&self) -> Option<u64>;

    /// Starts a backup, and returns its bytes.
    ///
    /// # Errors
    /// The reason why none can be taken now.
    async fn backup(&self, operator: &Operator)
    -> Result<BoxStream<'static, std::io::Result<Bytes>>, String>;
}
