//! Tells which nodes a request would change, before it is accepted: `change` selects them, `forecast`
//! describes them for a dry run, and `scaling` translates for the cluster autoscaler.
//!
//! It touches nothing. Any member runs it on the rows that the API has read.

pub(crate) mod change;
pub(crate) mod divergence;
pub(crate) mod forecast;
pub(crate) mod permitted;
pub mod scaling;
