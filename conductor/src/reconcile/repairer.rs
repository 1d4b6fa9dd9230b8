//! Lets the provisioner repair drift and look for the cause of an outage: once an hour, and sooner while the
//! cluster is unhealthy or the provisioner asks for it.

use std::{collections::BTreeSet, time::Duration};

use drivers_core::DesiredCluster;
use tokio::time::Instant;

use super::{cluster_view::Scope, poll::PollResult};
use crate::{cluster::care, error::TaskError, shared::Shared};

/// A repair makes about ten calls to the cloud.
const INTERVAL: Duration = Duration::from_secs(3600);
/// The least time between two repairs, unless the provisioner asks for one.
const FIRST_BACKOFF: Duration = Duration::from_secs(30);
/// The pause after the next repairs while the symptoms stay the same. A user is likely to be trying remedies,
/// and should see their effect.
const ATTENTIVE_BACKOFF: Duration = Duration::from_secs(60);
/// After this many, the pause doubles with each further one.
const ATTENTIVE_REPAIRS: u32 = 15;

/// The schedule of one cluster's repairs.
#[derive(Debug, Default)]
pub(crate) struct Repairer {
    routine: Option<Instant>,
    last: Option<Instant>,
    /// The repairs since the cluster was last healthy, or had other symptoms.
    attempts: u32,
    /// Those of the last repair.
    symptoms: BTreeSet<String>,
}

impl Repairer {
    /// Whether a repair is due, which then counts as made. `random` spreads the first repairs of a new
    /// owner's clusters.
    fn take_turn(
        &mut self,
        now: Instant,
        is_healthy: bool,
        symptoms: BTreeSet<String>,
        random: impl FnOnce() -> u64,
    ) -> bool {
        let routine =
            *self.routine.get_or_insert_with(|| now + Duration::from_secs(random() % INTERVAL.as_secs()));
        // The end of an outage counts too, because it outdates the causes that were found.
        let has_changed = symptoms != self.symptoms;
        let is_well = is_healthy && symptoms.is_empty();
        if is_well || has_changed {
            self.attempts = 0;
        }
        let backoff = match self.attempts {
            0 | 1 => FIRST_BACKOFF,
            attempts => ATTENTIVE_BACKOFF
                .saturating_mul(2_u32.saturating_pow(attempts.saturating_sub(ATTENTIVE_REPAIRS))),
        };
        let has_waited = self.last.is_none_or(|last| now.duration_since(last) >= backoff);
        let is_due = now >= routine || ((has_changed || !is_well) && has_waited);
        if is_due {
            let attempts = self.attempts.saturating_add(1);
            *self = Self { routine: Some(now + INTERVAL), last: Some(now), attempts, symptoms };
        }
        is_due
    }

    /// Follows a poll during an operation of the cluster that has no step running.
    pub(crate) async fn run_in_operation(
        &mut self,
        shared: &Shared,
        desired: &DesiredCluster,
        epoch: u64,
        seen: &PollResult,
    ) -> Result<(), TaskError> {
        let Some(proof) = shared.lease.prove(epoch) else { return Ok(()) };
        if shared.epoch_in(&shared.view().await?, desired.id)? != Some(epoch) {
            return Err(TaskError::Stale);
        }
        let symptoms = seen.symptoms();
        let is_due =
            !symptoms.is_empty() && self.take_turn(Instant::now(), false, symptoms, || shared.rng.number());
        let work = async {
            if is_due {
                care::repair(shared, epoch, desired).await;
            }
            care::grow(shared, epoch, desired).await;
        };
        let caller = shared.caller(desired.id, epoch, "repair");
        if Box::pin(shared.lease.guard(proof, caller.makes(work))).await.is_err() {
            tracing::debug!(cluster = %desired.id, "the lease expired during a repair");
        }
        Ok(())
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
        if !self.take_turn(Instant::now(), seen.healthy(), seen.symptoms(), || shared.rng.number()) && !is_due
        {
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

    /// Returns the seconds at which polls every 10 s cause a repair. An empty symptom is none.
    fn turns(seconds: u64, symptom: impl Fn(u64) -> &'static str) -> Vec<u64> {
        let mut repairer = Repairer::default();
        let start = Instant::now();
        let mut takes_turn = |at: u64| {
            let symptoms = BTreeSet::from_iter(symptom(at).split_terminator(' ').map(str::to_owned));
            repairer.take_turn(start + Duration::from_secs(at), symptoms.is_empty(), symptoms, || 4200)
        };
        (0..seconds).step_by(10).filter(|at| takes_turn(*at)).collect()
    }

    #[test]
    fn repairs_are_hourly_and_back_off_while_they_do_not_help() {
        assert_eq!(turns(8000, |_| ""), [600, 4200, 7800]);
        let outage = turns(12_000, |at| if at < 100 { "" } else { "api" });
        assert_eq!(outage[..3], [100, 130, 190]);
        assert_eq!(outage[15..], [970, 1090, 1330, 1810, 2770, 4690, 8290, 11_890]);
        let flapping = turns(130, |at| if at % 20 == 0 { "" } else { "api" });
        assert_eq!(flapping, [10, 40, 70, 100]);
    }

    #[test]
    fn a_new_symptom_ends_the_backoff() {
        let turns = turns(5100, |at| if at < 5000 { "dns" } else { "api dns" });
        assert_eq!(turns[turns.len() - 3..], [5000, 5030, 5090]);
    }
}
