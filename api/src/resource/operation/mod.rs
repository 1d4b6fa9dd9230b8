//! Operations: their progress and failures, and the actions cancel, pause, resume and retry.

pub mod blocked;
pub(crate) mod current;
mod operations;
mod retry_rules;
pub(crate) mod times;
