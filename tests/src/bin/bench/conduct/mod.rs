//! Measures the conductor: how many clusters a Raft group keeps polled, on backends that respond at once.

pub(crate) mod capacity;
mod changes;
pub(crate) mod fleet;
mod group;
mod quota;
mod takeover;
mod tenants;

use std::time::{Duration, Instant};

use crate::Result;

/// Returns the leader's value, and the mean of the others.
fn leader_and_others(values: &[f64], leader: usize) -> (f64, f64) {
    let own = values.get(leader).copied().unwrap_or_default();
    (own, (values.iter().sum::<f64>() - own) / values.len().saturating_sub(1).max(1) as f64)
}

fn wait_until(condition: &str, limit: Duration, done: impl Fn() -> bool) -> Result<()> {
    let end = Instant::now() + limit;
    while !done() {
        if Instant::now() > end {
            return Err(format!("timed out waiting until {condition}").into());
        }
        crate::pause(Duration::from_millis(200));
    }
    Ok(())
}
