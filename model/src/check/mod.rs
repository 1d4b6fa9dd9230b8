//! The invariants of the state, as executable checks.
//!
//! They read the whole state, so use them in tests, in simulations and on a stopped member, never in a
//! request. Quota limits are not checked, because a limit may be lowered below the current usage.

mod clusters;
mod counters;
mod indexes;
mod maintenance;
mod operations;
mod secrets;

use crate::tables::{Fault, View};

/// Returns a description of each violated invariant.
pub fn check(view: &(impl View + ?Sized)) -> Result<Vec<String>, Fault> {
    let mut violations = Vec::new();
    indexes::check(view, &mut violations)?;
    clusters::check(view, &mut violations)?;
    operations::check(view, &mut violations)?;
    maintenance::check(view, &mut violations)?;
    counters::check(view, &mut violations)?;
    secrets::check(view, &mut violations)?;
    Ok(violations)
}
