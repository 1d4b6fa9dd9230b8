//! The history of a run, as observed by the clients and the nemesis.
//!
//! Each event is one line, ordered by one monotonic clock. An operation is two events of one process:
//! `invoke`, written *before* the first byte is sent, and `ok`, `fail` or `info`, written *after* the last
//! byte arrives. `fail` means that the operation certainly had no effect. Any uncertain outcome is `info`,
//! and its process number is never reused.
//!
//! `history.edn` has Jepsen's format, for Knossos or Elle; `history.jsonl` is for this crate's tools. Every
//! line is flushed, so the history survives a kill of the harness.

mod edn;
mod event;
mod recorder;

pub use event::{Draft, Event, Kind, Process, Value, Verb};
pub use recorder::{Recorder, load};
