//! The API's resources, one directory each.
//!
//! In each directory, `operations` holds the logic and does not deal with JSON. `current` and `classic`
//! translate between the model and the JSON of the current API and of the classic API of 2014.

mod accepted;
pub(crate) mod caller;
pub(crate) mod catalog;
pub(crate) mod certificate;
pub(crate) mod cluster;
pub(crate) mod container;
pub(crate) mod credential;
pub(crate) mod federation;
mod import;
pub(crate) mod keypair;
pub(crate) mod mservice;
pub(crate) mod node;
pub(crate) mod nodegroup;
pub(crate) mod operation;
pub(crate) mod quota;
pub(crate) mod snapshot;
pub(crate) mod stats;
pub(crate) mod template;
pub(crate) mod workload;
