//! The owner's work on an idle cluster: it repairs drift, finishes or undoes the rest of an interrupted
//! operation, and checks the health.
//!
//! It deletes no node that has booted, and builds no server but that of a master whose predecessor an
//! operation has deleted.

use drivers_core::{DesiredCluster, Error, limit};
use infrastructure::{Change, Entry, Reconciler, State as EntryState};
use model::cluster::adoption::Need;
use serde::{Deserialize, Serialize};

use super::{
    OpenStack, Settings, admission,
    adopted::{self, handover},
    api::Api,
    health::{ADDRESS, BALANCER},
    members, owner,
    state::{Boot, Head, State},
    step::{Purpose, Step},
};

/// Unfinished work gets a round after each of this many polls, and then ever more rarely.
const QUICK_ROUNDS: u32 = 30;
const BACKOFF_MS: u64 = 10_000;
const MAX_BACKOFF_MS: u64 = 3_600_000;
/// A resource that could not be created again gets new attempts after this many rounds.
const RETRY_ROUNDS: u32 = 20;
/// The most passes of one round.
const MAX_PASSES: usize = 4;

/// Asks for a round before the hourly one.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Upkeep {
    pub due_ms: u64,
    /// The consecutive rounds that have asked for another.
    pub rounds: u32,
}

impl Head {
    /// Drops the findings that an operation may end, and asks for a round after it.
    pub(super) fn expect_change(&mut self) {
        self.findings.retain(|part, _| part == BALANCER || part == ADDRESS);
        self.upkeep = Some(Upkeep::default());
    }
}

impl State {
    fn is_unfinished(&self, now_ms: u64) -> bool {
        let is_changing =
            |state| matches!(state, EntryState::Intended | EntryState::Created | EntryState::Condemned);
        // An operation may have ended between the removal of a node and its first pass.
        let is_unwanted = |entry: &Entry| {
            entry.state == EntryState::Ready
                && entry.role.node().is_some_and(|node| !self.slots.contains_key(node))
        };
        self.ledger.entries().any(|entry| is_changing(entry.state) || is_unwanted(entry))
            || self.head.restore.as_ref().is_some_and(|restore| restore.is_unfinished && !restore.is_pending)
            || self.slots.values().any(|slot| {
                slot.boot == Boot::Waiting || self.fallback_ms(slot).is_some_and(|due_ms| due_ms <= now_ms)
            })
    }
}

/// Updates the owner's objects in the cluster. Records that may be old cannot tell whether a node still needs
/// its exemption from webhooks.
async fn update_objects(settings: &Settings, api: &Api<'_>, state: &State, epoch: u64) -> Result<(), Error> {
    let is_current = state.head.hold(api.desired).is_none() && !state.head.is_suspect(api.desired, epoch);
    let webhooks =
        async { if is_current { admission::reconcile(settings, api, state).await } else { Ok(()) } };
    let (webhooks, members) = tokio::join!(
        webhooks,
        limit::with_timeout(limit::LOOK, "store api_url", members::publish(settings, api))
    );
    webhooks.and(members).and(Box::pin(state.update_adopted(api)).await)
}

impl OpenStack {
    /// Makes one round, and describes its repairs. If the cloud fails, the objects in the cluster are updated
    /// nevertheless.
    pub(super) async fn keep_up(&self, epoch: u64, cluster: &DesiredCluster) -> Result<Vec<String>, Error> {
        if !adopted::permits(cluster, Need::Workers) {
            return Ok(Vec::new());
        }
        Box::pin(handover::check_control(&self.settings, cluster)).await?;
        let round = Box::pin(async { Box::pin(Step::load(self, epoch, cluster).await?.make_round()).await });
        let result = limit::with_timeout(limit::PROVISION, "respond to a check for drift", round).await;
        let without_cloud = async {
            let state = owner::read(cluster).await?;
            update_objects(&self.settings, &Api::new(&self.settings, cluster, &state).await?, &state, epoch)
                .await
        };
        if result.is_err()
            && cluster.ledger.store()?.is_current(cluster.id, epoch).await
            && let Err(error) = Box::pin(without_cloud).await
        {
            tracing::warn!(cluster = %cluster.id, %error, "failed to update api_url and the webhooks in the cluster");
        }
        result
    }
}

impl Step<'_> {
    async fn make_round(&mut self) -> Result<Vec<String>, Error> {
        if self.state.config.is_none() {
            return Ok(Vec::new());
        }
        super::require(self.state.config.as_mut())?.follow_ranges(self.settings, self.desired, None)?;
        self.audit(true).await?;
        if self.refuse_if_held().is_err() || !self.state.head.initialized {
            self.state.head.upkeep = None;
            self.save().await?;
            // Restored members may have moved, and a resync reads the cluster's Nodes.
            let admitted = if self.state.head.initialized { self.update_listener().await } else { Ok(()) };
            let update = Box::pin(async {
                update_objects(self.settings, &self.api().await?, &self.state, self.epoch).await
            });
            let failure = if self.state.head.initialized { admitted.and(update.await).err() } else { None };
            return Ok(Vec::from_iter(failure.map(|error| error.to_string())));
        }
        self.save().await?;
        let has_dropped = self.drop_unbuilt_masters().await;
        let spec = self.spec_of(&self.state)?;
        let rounds = self.state.head.upkeep.map_or(0, |upkeep| upkeep.rounds);
        let inspection = Reconciler::new(&self.session, &self.cluster)
            .repair(&self.owner, &spec, &self.state.ledger, self.now_ms)
            .await;
        if rounds.is_multiple_of(RETRY_ROUNDS) {
            self.state.change(
                self.now_ms,
                &Vec::from_iter(inspection.missing.iter().cloned().map(Change::Retry)),
            )?;
        }
        self.follow_ipv6_subnet(&inspection).await?;
        let has_work = has_dropped || !inspection.missing.is_empty() || self.state.is_unfinished(self.now_ms);
        if has_work || self.state.ledger.entries().any(|entry| entry.state == EntryState::Abandoned) {
            self.finish_work().await?;
        }
        let admitted = self.update_listener().await;
        let api = self.ready_api().await;
        let mut updated = admitted.and(Box::pin(self.finish_stopped_restore(api.as_ref())).await);
        if let Some(api) = &api {
            updated =
                updated.and(Box::pin(update_objects(self.settings, api, &self.state, self.epoch)).await);
        }
        let is_unsure = self.check_health(&inspection, updated, api.as_ref(), rounds).await
            || self.state.require_config()?.range_change.is_some();
        let backoff_ms = match has_work {
            true => Some(BACKOFF_MS * u64::from(rounds.saturating_sub(QUICK_ROUNDS))),
            false => is_unsure.then(|| BACKOFF_MS.saturating_mul(2_u64.saturating_pow(rounds))),
        };
        let fallbacks = self.state.masters().filter_map(|slot| self.state.fallback_ms(slot));
        let due_ms =
            fallbacks.chain(backoff_ms.map(|backoff_ms| self.now_ms + backoff_ms.min(MAX_BACKOFF_MS))).min();
        self.state.head.upkeep = due_ms.map(|due_ms| Upkeep { due_ms, rounds: rounds.saturating_add(1) });
        self.save().await?;
        let results = inspection.repairs.into_iter();
        Ok(results
            .map(|result| {
                result.map_or_else(|problem| problem.to_string(), |role| format!("repaired the {role}"))
            })
            .collect())
    }

    async fn finish_work(&mut self) -> Result<(), Error> {
        self.end_holds().await?;
        self.judge_overdue_nodes().await;
        for _ in 0..MAX_PASSES {
            self.go_back().await?;
            if !self.pass(Purpose::Upkeep).await? {
                break;
            }
        }
        Ok(())
    }
}
