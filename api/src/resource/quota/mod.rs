//! `/v1/quotas`: how many objects of each kind a project may have.

pub(crate) mod current;
pub(crate) mod defaults;
pub(crate) mod import;
mod operations;
