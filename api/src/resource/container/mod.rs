//! Containers of clusters whose engine speaks the Docker API; only the classic API has them.
//!
//! A request never contacts an engine. It proposes a command and waits for the resulting operation. Live data
//! (status, logs, command output) comes from the cluster's owner.

pub(crate) mod classic;
pub(crate) mod collected;
pub(crate) mod execution;
pub(crate) mod fault;
mod host;
pub(crate) mod logs;
pub(crate) mod operations;
pub(crate) mod outcome;
pub(crate) mod owner;
mod relay;
mod serving;
pub(crate) mod session;
mod spec;
pub(crate) mod state;
mod update;
pub(crate) mod volume;
