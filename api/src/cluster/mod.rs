//! Clusters, which the API of 2014 calls by another name. Both vocabularies show the same rows.

pub(crate) mod actions;
pub(crate) mod admission;
pub(crate) mod classic;
pub(crate) mod current;
pub(crate) mod driver;
pub(crate) mod events;
pub(crate) mod labels;
pub(crate) mod operations;
pub(crate) mod privileged;
pub(crate) mod several;
mod shape;
pub(crate) mod trust;

pub use shape::NODES_MAX;
pub(crate) use shape::{name, write_differences};
