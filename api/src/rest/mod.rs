//! HTTP plumbing shared by all resources: routing, request limits, body decoding, pagination and responses.
//!
//! The resources build on these modules.

pub(crate) mod body;
pub(crate) mod call;
mod confinement;
pub(crate) mod decode;
pub(crate) mod dry_run;
pub(crate) mod guard;
pub(crate) mod headers;
mod json;
pub(crate) mod link;
pub(crate) mod listing;
pub(crate) mod memory;
pub(crate) mod page;
pub(crate) mod patch;
mod position;
pub(crate) mod query;
pub(crate) mod reply;
pub(crate) mod request;
pub(crate) mod route;
pub(crate) mod scan;
pub(crate) mod sequence;
pub(crate) mod time;
pub(crate) mod version;
