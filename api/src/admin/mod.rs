//! The operator API under `/v1/jeroboam/`. Administrators only.
//!
//! The public items are the logic that it shares with the requests of the command line.

pub(crate) mod control;
pub(crate) mod events;
pub(crate) mod fleet;
pub mod map;
pub mod members;
pub mod operations;
pub mod orphans;
pub mod ownership;
pub(crate) mod ownership_summary;
pub mod plan;
pub(crate) mod sinks;
pub(crate) mod status;

use model::{View, id::ClusterId};

use crate::{
    error::Error,
    rest::{
        call::{Call, require_one},
        decode::scalar,
    },
};

/// The policy rule of every operator route.
pub(crate) const RULE: &str = "jeroboam:admin";

/// The largest list size.
const LIMIT: usize = 1000;

/// Parses `limit`, capped at [`LIMIT`].
pub(crate) fn limit(call: &Call<'_>) -> Result<usize, Error> {
    let Some(text) = call.query.get("limit") else { return Ok(LIMIT) };
    let limit = scalar::digits(text)
        .filter(|limit| *limit > 0)
        .ok_or_else(|| Error::invalid("limit must be a positive integer"))?;
    Ok(usize::try_from(limit).unwrap_or(LIMIT).min(LIMIT))
}

/// Parses a member number from a query parameter.
fn optional_number(call: &Call<'_>, name: &str) -> Result<Option<u64>, Error> {
    let Some(text) = call.query.get(name) else { return Ok(None) };
    let number = scalar::digits(text).and_then(|number| u64::try_from(number).ok());
    let number = number.ok_or_else(|| Error::invalid(format!("{name} must be the number of a member")))?;
    Ok(Some(number))
}

/// Resolves the cluster in a request. An ID may belong to a deleted cluster.
fn require_cluster_id(view: &dyn View, name: &str) -> Result<ClusterId, Error> {
    require_one(operations::find_cluster_id(view, name)?, "cluster", name)
}
