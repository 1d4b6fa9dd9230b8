//! Limits on the responses of a cluster's API, which its tenant controls.
//!
//! `select` and `weight` bound the memory that a response takes. `fields` bounds the part of it that reaches
//! the Raft log.

mod fields;
pub mod select;
pub mod weight;

pub use fields::{MAX_NAME, cut};
