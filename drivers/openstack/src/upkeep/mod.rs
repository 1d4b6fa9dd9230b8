//! The owner's work on an idle cluster: it repairs drift, finishes or undoes the rest of an interrupted
//! operation, and checks the `health`. A `resync` derives outdated records anew. An operation keeps out none
//! of the repairs that it may be waiting for.
//!
//! It may do all that the lower layers offer. But it deletes no node that has booted, and builds no server
//! but that of a master whose predecessor an operation has deleted.

pub(crate) mod address;
mod adopted;
pub(crate) mod condition;
mod etcd_health;
mod etcd_space;
mod health;
mod objects;
pub(crate) mod resync;
mod stopped_restore;

use drivers_core::{DesiredCluster, Error, limit};
use infrastructure::{Change, Entry, Inspection, Role, State as EntryState, spec::Network};
use model::cluster::adoption::Need;

use self::health::Outlook;
use crate::{
    base::{errors::require, settings::Settings, stage},
    definitions::{access, dual_stack},
    kubernetes::{admission, adopted_nodes, api::Api, control, members, node_labels},
    masters::{membership, recovery, remove},
    owner::{OwnedCluster, Purpose, audit, cloud::Cloud, listener, overdue},
    records::{
        head::Upkeep,
        rows,
        slot::{Boot, Slot},
        state::State,
    },
};
/// Unfinished work gets a round after each of this many polls, and then ever more rarely.
const QUICK_ROUNDS: u32 = 30;
const BACKOFF_MS: u64 = 10_000;
const MAX_BACKOFF_MS: u64 = 3_600_000;
/// A resource that could not be created again gets new attempts after this many rounds.
const RETRY_ROUNDS: u32 = 20;
/// The most passes of one round.
const MAX_PASSES: usize = 4;

/// Makes one round, and describes its repairs. If the cloud fails, the objects in the cluster are updated
/// nevertheless.
pub(crate) async fn keep_up(
    cloud: &Cloud,
    epoch: u64,
    desired: &DesiredCluster,
) -> Result<Vec<String>, Error> {
    if !stage::permits(desired, Need::Workers) {
        return Ok(Vec::new());
    }
    let settings = &cloud.settings;
    Box::pin(control::check_control(settings, desired)).await?;
    let round = Box::pin(async {
        let mut owned = OwnedCluster::load(cloud, epoch, desired).await?;
        Box::pin(make_round(&mut owned)).await
    });
    let result = limit::with_timeout(limit::PROVISION, "respond to a check for drift", round).await;
    if result.is_err() && desired.ledger.store()?.is_current(desired.id, epoch).await {
        let without_cloud = Box::pin(async {
            let state = rows::read(desired).await?;
            let api = Api::new(settings, desired, &state).await?;
            update_objects(settings, &api, &state, epoch).await
        });
        if let Err(error) = without_cloud.await {
            let cluster = desired.id;
            tracing::warn!(%cluster, %error, "failed to update api_url and the webhooks in the cluster");
        }
    }
    result
}

/// Makes the repairs that an operation may be waiting for. That operation neither begins nor stores its
/// settings.
pub(crate) async fn repair_in_operation(owned: &mut OwnedCluster<'_>) -> Result<(), Error> {
    audit::require_current(owned).await?;
    // Without a configuration, a pass deletes everything.
    owned.state.require_config()?;
    if !owned.state.head.initialized || owned.state.head.is_asleep() {
        return Ok(());
    }
    let inspection = inspect(owned, false).await?;
    let is_unconfirmed = |entry: &Entry| matches!(entry.state, EntryState::Intended | EntryState::Created);
    let is_rebuilding =
        owned.state.ledger.entries().any(|entry| entry.role.node().is_none() && is_unconfirmed(entry));
    if is_rebuilding || !inspection.missing.is_empty() || address::awaited_role(&owned.state).is_some() {
        owned.pass(Purpose::Aside).await?;
    }
    let checked = Box::pin(health::check_in_operation(owned, &inspection)).await;
    owned.save().await?;
    checked
}

/// Repairs the parts of resources, and inspects the rest.
async fn inspect(owned: &OwnedCluster<'_>, is_idle: bool) -> Result<Inspection, Error> {
    let spec = owned.spec_of(&owned.state)?;
    Ok(owned.reconciler().repair(&owned.owner, &spec, &owned.state.ledger, is_idle).await)
}

async fn make_round(owned: &mut OwnedCluster<'_>) -> Result<Vec<String>, Error> {
    if owned.state.head.is_asleep() {
        return Ok(Vec::new());
    }
    let Some(config) = &mut owned.state.config else { return Ok(Vec::new()) };
    access::follow_ranges(config, owned.settings, owned.desired, None)?;
    if let Some(origin) = &mut owned.state.head.origin {
        origin.kept_up_in = stage::of(owned.desired).map(|stage| stage.word().to_owned());
    }
    if let Err(error) = audit::refresh(owned).await {
        if let Err(error) = Box::pin(cure_etcd_without_cloud(owned)).await {
            tracing::debug!(cluster = %owned.uuid, %error, "failed to check etcd's space");
        }
        return Err(error);
    }
    if !owned.state.head.initialized || audit::is_frozen(owned) {
        return keep_in_touch(owned).await;
    }
    owned.save().await?;
    let rounds = owned.state.head.upkeep.map_or(0, |upkeep| upkeep.rounds);

    let has_dropped_masters = remove::unbuilt(owned).await;
    let inspection = repair_drift(owned, rounds).await?;
    let has_work =
        has_dropped_masters || !inspection.missing.is_empty() || is_unfinished(&owned.state, owned.now_ms);
    // The resource of an abandoned request may still appear. That is worth a pass, but no earlier round.
    if has_work || owned.state.ledger.entries().any(|entry| entry.state == EntryState::Abandoned) {
        finish_work(owned).await?;
    }

    // One failure stops none of the other updates.
    let mut updated = listener::update(owned).await;
    let api = owned.ready_api().await;
    updated = updated.and(Box::pin(stopped_restore::finish(owned, api.as_ref())).await);
    if let Some(api) = &api {
        updated = updated.and(Box::pin(update_objects(owned.settings, api, &owned.state, owned.epoch)).await);
    }
    let outlook = Box::pin(health::check(owned, &inspection, updated, api.as_ref(), rounds)).await;
    let awaits_listener = owned.state.require_config()?.range_change.is_some();

    let backoff_ms = if has_work || outlook == Outlook::Repairing {
        Some(BACKOFF_MS * u64::from(rounds.saturating_sub(QUICK_ROUNDS)))
    } else if outlook == Outlook::Unsure || awaits_listener {
        Some(BACKOFF_MS.saturating_mul(2_u64.saturating_pow(rounds)))
    } else {
        None
    };
    schedule_next_round(&mut owned.state, backoff_ms, rounds, owned.now_ms);
    owned.save().await?;
    let repairs = inspection.repairs.into_iter().map(|result| match result {
        Ok(role) => format!("repaired the {role}"),
        Err(problem) => problem.to_string(),
    });
    Ok(repairs.collect())
}

/// A new owner cannot compare its records with a cloud that is down. Unless the members have been restored, a
/// full etcd need not wait for that.
async fn cure_etcd_without_cloud(owned: &mut OwnedCluster<'_>) -> Result<(), Error> {
    let head = &owned.state.head;
    if !head.initialized || audit::is_frozen(owned) || audit::is_suspect(head, owned.desired, owned.epoch) {
        return Ok(());
    }
    // The search also fails for a former owner.
    if !owned.desired.ledger.store()?.is_current(owned.desired.id, owned.epoch).await {
        return Ok(());
    }
    let api = owned.api().await?;
    etcd_space::cure_if_full(owned, &api).await?;
    owned.save().await
}

/// The round of a cluster that is frozen, or has never run. It only keeps the members and the cluster able to
/// reach each other: restored members may have moved, and a resync reads the cluster's Nodes.
async fn keep_in_touch(owned: &mut OwnedCluster<'_>) -> Result<Vec<String>, Error> {
    owned.state.head.upkeep = None;
    owned.save().await?;
    if !owned.state.head.initialized {
        return Ok(Vec::new());
    }
    let admitted = listener::update(owned).await;
    let update =
        async { update_objects(owned.settings, &owned.api().await?, &owned.state, owned.epoch).await };
    match admitted.and(Box::pin(update).await) {
        Ok(()) => Ok(Vec::new()),
        Err(error) => Ok(vec![error.to_string()]),
    }
}

async fn repair_drift(owned: &mut OwnedCluster<'_>, rounds: u32) -> Result<Inspection, Error> {
    let mut inspection = inspect(owned, true).await?;
    inspection.missing.extend(address::awaited_role(&owned.state));
    if rounds.is_multiple_of(RETRY_ROUNDS) {
        let retries = Vec::from_iter(inspection.missing.iter().cloned().map(Change::Retry));
        owned.state.change(owned.now_ms, &retries)?;
    }
    follow_ipv6_subnet(owned, inspection.missing.contains(&Role::Ipv6Subnet)).await?;
    Ok(inspection)
}

/// Reports a deleted IPv6 subnet, and takes the one that the user has created in place of a borrowed one.
async fn follow_ipv6_subnet(owned: &mut OwnedCluster<'_>, is_missing: bool) -> Result<(), Error> {
    let state = &mut owned.state;
    let warning = "the IPv6 subnet was deleted, so no node can be added until it is back";
    state.head.note("warning.ipv6", is_missing.then(|| warning.to_owned()));
    let config = require(state.config.as_mut())?;
    if !is_missing || !matches!(config.network, Network::Existing { .. }) {
        return Ok(());
    }
    let Ok(Some(found)) = dual_stack::resolve(&owned.session, owned.desired, &config.network).await else {
        return Ok(());
    };
    config.dual_stack = Some(found);
    let former = state.ledger.live(&Role::Ipv6Subnet).map(|entry| Change::Forget(entry.serial));
    state.change(owned.now_ms, former.as_slice())
}

/// Whether an operation has left work behind.
fn is_unfinished(state: &State, now_ms: u64) -> bool {
    let needs_pass = |entry: &Entry| match entry.state {
        EntryState::Intended | EntryState::Created | EntryState::Condemned => true,
        // An operation may have ended between the removal of a node and its first pass.
        EntryState::Ready => entry.role.node().is_some_and(|node| !state.slots.contains_key(node)),
        EntryState::Borrowed | EntryState::Abandoned => false,
    };
    let needs_server = |slot: &Slot| {
        slot.boot == Boot::Waiting
            || recovery::rollback_ms(state, slot).is_some_and(|due_ms| due_ms <= now_ms)
    };
    let has_restored =
        state.head.restore.as_ref().is_some_and(|restore| restore.is_unfinished && !restore.is_pending);
    has_restored || state.ledger.entries().any(needs_pass) || state.slots.values().any(needs_server)
}

async fn finish_work(owned: &mut OwnedCluster<'_>) -> Result<(), Error> {
    recovery::end_overlaps(owned).await?;
    overdue::judge(owned).await;
    owned.choose_founders()?;
    if let Err(error) = Box::pin(membership::admit_successors(owned)).await {
        tracing::debug!(cluster = %owned.uuid, %error, "a new master has to wait for the next round");
    }
    for _ in 0..MAX_PASSES {
        recovery::roll_back(owned).await?;
        let has_progressed = owned.pass(Purpose::Upkeep).await?;
        if !has_progressed {
            break;
        }
    }
    Ok(())
}

/// Asks for a round before the hourly one, after the backoff or for the next rollback.
fn schedule_next_round(state: &mut State, backoff_ms: Option<u64>, rounds: u32, now_ms: u64) {
    let after_backoff = backoff_ms.map(|backoff_ms| now_ms + backoff_ms.min(MAX_BACKOFF_MS));
    let rollbacks = state.masters().filter_map(|slot| recovery::rollback_ms(state, slot));
    let due_ms = rollbacks.chain(after_backoff).min();
    state.head.upkeep = due_ms.map(|due_ms| Upkeep { due_ms, rounds: rounds.saturating_add(1) });
}

/// Updates the owner's objects in the cluster.
async fn update_objects(settings: &Settings, api: &Api<'_>, state: &State, epoch: u64) -> Result<(), Error> {
    let may_be_outdated = audit::freeze_reason(&state.head, api.desired).is_some()
        || audit::is_suspect(&state.head, api.desired, epoch);
    let webhooks = async {
        // Such records cannot tell whether a node still needs its exemption.
        if may_be_outdated { Ok(()) } else { admission::reconcile(settings, api, state).await }
    };
    let published = limit::with_timeout(limit::LOOK, "store api_url", members::publish(settings, api));
    let (webhooks, published) = tokio::join!(webhooks, published);
    let adopted = Box::pin(adopted_nodes::update(api, state)).await;
    let relabelled = if may_be_outdated { Ok(()) } else { Box::pin(relabel_nodes(api, state)).await };
    webhooks.and(published).and(adopted).and(relabelled)
}

/// Fails while Nodes are left, so that the next round comes soon.
async fn relabel_nodes(api: &Api<'_>, state: &State) -> Result<(), Error> {
    for _ in 0..MAX_PASSES {
        if node_labels::reconcile(api, state).await? {
            return Ok(());
        }
    }
    Err(Error::Broken("some Nodes lack the labels and taints of their group".to_owned()))
}
