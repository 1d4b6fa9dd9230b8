//! Operations: their progress and failures, and the actions cancel, pause, resume and retry.

pub(crate) mod current;
pub mod held;
mod operations;
mod retry_rules;
pub(crate) mod times;
