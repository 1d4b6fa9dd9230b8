//! Deduplication of retries.
//!
//! The *origin window* covers a member's own retries: a proposal that is forwarded twice, because the first
//! leader stopped responding, is applied once. The *idempotency key* covers a client's retries through any
//! member. Both return the first outcome, and both are replicated.

pub mod key;
pub mod origin;
pub(crate) mod queue;

pub use key::IdempotencyRecord;
pub use origin::{ORIGIN_SPAN, ORIGIN_WINDOW, ProposalRecord};
