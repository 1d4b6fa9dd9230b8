//! The operator API under `/v1/jeroboam/`. Administrators only.

pub(crate) mod control;
pub(crate) mod events;
pub(crate) mod fleet;
pub mod map;
pub(crate) mod members;
pub(crate) mod operations;
pub mod orphans;
pub mod ownership;
pub(crate) mod ownership_summary;
pub mod plan;
pub(crate) mod sinks;
pub(crate) mod status;

use crate::{
    error::Error,
    rest::{call::Call, decode::scalar},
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
fn number(name: &str, text: &str) -> Result<u64, Error> {
    let number = scalar::digits(text).and_then(|number| u64::try_from(number).ok());
    number.ok_or_else(|| Error::invalid(format!("{name} must be the number of a member")))
}
