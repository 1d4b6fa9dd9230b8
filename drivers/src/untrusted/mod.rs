//! Limits on the responses of a cluster's API, which its tenant controls.
//!
//! `select` and `weight` bound the memory that a response takes. `fields` bounds the part of it that reaches the Raft log.

mod fields;
pub(crate) mod select;
pub(crate) mod weight;

pub(crate) use fields::{MAX_NAME, cut};
