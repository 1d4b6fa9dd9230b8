//! Fatal errors of the conductor, and errors that only interrupt one of its tasks.

use model::Fault;

/// A fatal error: ends the conductor and the process.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The state cannot be read, so this member can no longer follow the log.
    #[error("the conductor cannot read the state: {0}")]
    State(#[from] Fault),
    /// A task panicked or was aborted.
    #[error("a conductor task failed: {0}")]
    Task(String),
}

/// Interrupts one worker, step or background task, never the process.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TaskError {
    /// The epoch is over: another member owns the cluster, or will.
    #[error("this member is no longer the owner")]
    Stale,
    /// The Raft log is unavailable.
    #[error(transparent)]
    Log(#[from] raft::Error),
    /// The state cannot be read.
    #[error(transparent)]
    State(#[from] Fault),
}
