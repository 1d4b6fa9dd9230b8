//! Lets the provisioner of an idle cluster repair drift: once an hour, and sooner while the cluster is
//! unhealthy or the provisioner asks for it.

use std::time::Duration;

use drivers_core::DesiredCluster;
use tokio::time::Instant;

use super::{cluster_view::Scope, poll::PollResult};
use crate::{error::TaskError, shared::Shared};

/// A repair makes about ten calls to the cloud.
const INTERVAL: Duration = Duration::from_secs(3600);
/// The pause after a repair while the cluster is unhealthy. It doubles with each further one.
const FIRST_BACKOFF: Duration = Duration::from_secs(30);

/// The schedule of one cluster's repairs.
#[derive(Debug, Default)]
pub(crate) struct Repairer {
    routine: Option<Instant>,
    last: Option<Instant>,
    /// The repairs since the cluster was last healthy.
    attempts: u32,
}

impl Repairer {
    /// Whether a repair is due, which then counts as made. `random` spreads the first repairs of a new
    /// owner's clusters.
    fn take_turn(&mut self, now: Instant, is_healthy: bool, random: impl FnOnce() -> u64) -> bool {
        let routine =
            *self.routine.get_or_insert_with(|| now + Duration::from_secs(random() % INTERVAL.as_secs()));
        if is_healthy {
            self.attempts = 0;
        }
        let backoff = FIRST_BACKOFF.saturating_mul(2_u32.saturating_pow(self.attempts.saturating_sub(1)));
        let is_due = now >= routine
            || (!is_healthy && self.last.is_none_or(|last| now.duration_since(last) >= backoff));
        if is_due {
            *self = Self {
                routine: Some(now + INTERVAL),
                last: Some(now),
                attempts: self.attempts.saturating_add(1),
            };
        }
        is_due
    }

    /// Follows a poll of a cluster without an open operation. Returns whether it has called the provisioner.
    pub(crate) async fn run(
        &mut self,
        shared: &Shared,
        desired: &DesiredCluster,
        epoch: u64,
        seen: &PollResult,
    ) -> Result<bool, TaskError> {
        let provisioner = shared.registry.provisioner(desired).ok();
        let Some(upkeep) = provisioner.as_ref().and_then(|provisioner| provisioner.upkeep()) else {
            return Ok(false);
        };
        let Some(proof) = shared.lease.prove(epoch) else { return Ok(false) };
        let is_due = seen.condition.as_ref().is_some_and(|condition| condition.is_due);
        if !self.take_turn(Instant::now(), seen.healthy(), || shared.rng.number()) && !is_due {
            return Ok(false);
        }
        let view = shared.view().await?;
        if shared.epoch_in(&view, desired.id)? != Some(epoch) {
            return Err(TaskError::Stale);
        }
        let Some(whole) = shared.cluster_view(&*view, desired.id, Scope::Spec)? else { return Ok(false) };
        if whole.cluster.operation.is_some() {
            return Ok(false);
        }
        let desired = &whole.desired;
        drop(view);
        let caller = shared.caller(desired.id, epoch, "repair");
        match Box::pin(shared.lease.guard(proof, caller.makes(upkeep.repair(epoch, desired)))).await {
            Ok(Ok(results)) => {
                for result in &results {
                    tracing::warn!(cluster = %desired.id, result, "checked the cloud for drift");
                }
            }
            Ok(Err(error)) => {
                tracing::warn!(cluster = %desired.id, %error, "failed to check the cloud for drift")
            }
            Err(_) => tracing::debug!(cluster = %desired.id, "the lease expired during a repair"),
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds at which polls every 10 s cause a repair.
    fn turns(seconds: u64, is_healthy: impl Fn(u64) -> bool) -> Vec<u64> {
        let mut repairer = Repairer::default();
        let start = Instant::now();
        (0..seconds)
            .step_by(10)
            .filter(|at| repairer.take_turn(start + Duration::from_secs(*at), is_healthy(*at), || 4200))
            .collect()
    }

    #[test]
    fn repairs_are_hourly_and_back_off_while_they_do_not_help() {
        assert_eq!(turns(8000, |_| true), [600, 4200, 7800]);
        assert_eq!(turns(12_000, |at| at < 100), [100, 130, 190, 310, 550, 1030, 1990, 3910, 7510, 11_110]);
        assert_eq!(turns(130, |at| at % 20 == 0), [10, 50, 90], "a flapping cluster");
    }
}
