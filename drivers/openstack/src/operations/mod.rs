//! One call of an operation: it `edit`s the intended nodes, commits them, makes a pass over the cloud, and
//! gives its `verdict`. The conductor repeats the call until that is final.
//!
//! It may do all that the lower layers offer. It adds and removes `workers` itself, and leaves giving up a
//! master to `masters`.

pub(crate) mod delete;
pub(crate) mod early;
pub(crate) mod edit;
pub(crate) mod hibernation;
pub(crate) mod relabel;
pub(crate) mod restored;
pub(crate) mod room;
pub(crate) mod verdict;
pub(crate) mod workers;

use std::time::Duration;

use drivers_core::{Error, Mark, Progress};
use infrastructure::{Entry, State as EntryState};

use self::edit::Edit;
use crate::{
    base::{Verdict, errors::require},
    definitions::{access, checks, definition, resolve},
    kubernetes::{admission, adopted_nodes},
    masters::{membership, recovery},
    owner::{OwnedCluster, Purpose, audit, listener, overdue},
    records::{groups, keys, state::State},
};
/// While only boots are awaited, the cloud is read this often.
const RECHECK_MS: u64 = 30_000;
const REPAIR_RECHECK_MS: u64 = 5000;
/// The pause after a pass that the next one can build on at once.
const SOON: Duration = Duration::from_millis(50);
/// The pause while only boots are awaited. Such a call reads the ledger and not the cloud, which is cheap for
/// a small cluster.
const BOOT_POLL: Duration = Duration::from_millis(250);
const MAX_QUICK_SLOTS: usize = 20;

/// The time between two attempts to exempt booting nodes from admission webhooks, and the limit of one. The
/// API is often down then.
const EXEMPTION_INTERVAL_MS: u64 = 10_000;
const EXEMPTION_TIME: Duration = Duration::from_secs(4);

/// Fails unless the records are current, and clears up after the operation before this one.
pub(crate) async fn take_over(owned: &mut OwnedCluster<'_>, operation: &str) -> Result<(), Error> {
    let is_first_call = owned.state.head.operation != operation;
    if is_first_call {
        owned.require_control().await?;
    }
    audit::require_current(owned).await?;
    if is_first_call {
        recovery::end_overlaps(owned).await?;
    }
    Ok(())
}

/// Makes one call. Returns the cluster's records once the edit is complete.
pub(crate) async fn run(
    mut owned: OwnedCluster<'_>,
    mark: &Mark,
    edit: Edit<'_>,
) -> Result<Progress<State>, Error> {
    let operation = mark.operation.to_string();
    let purpose = if matches!(edit, Edit::Create) { Purpose::Whole } else { Purpose::Change };
    take_over(&mut owned, &operation).await?;
    overdue::excuse_silence(&mut owned.state, &operation, owned.now_ms);
    overdue::judge(&mut owned).await;
    owned.state.begin(&operation, owned.now_ms)?;
    owned.state.head.objection = None;

    let mut is_incomplete = false;
    // An operation that is rolling a master back must not replace it again.
    if owned.state.head.abort.is_none() {
        configure(&mut owned, edit).await?;
        match Box::pin(edit::apply(&mut owned, edit)).await {
            Ok(has_further_part) => is_incomplete = has_further_part,
            // Both make a pass, because the gate may be waiting for a repair.
            Err(Error::Busy { reason, retry_after }) if edit.can_wait() => {
                owned.state.head.objection = Some(reason);
                owned.pass(purpose).await?;
                return Ok(Progress::Working { poll_after: retry_after });
            }
            Err(objection @ Error::Busy { .. }) => {
                owned.pass(purpose).await?;
                return Err(objection);
            }
            Err(error) => return Err(error),
        }
    }
    if let Err(error) = Box::pin(membership::admit_successors(&mut owned)).await {
        owned.state.head.objection = Some(error.to_string());
    }
    owned.choose_founders()?;
    exempt_booting_nodes(&owned).await;
    let poll_after = pass_if_due(&mut owned, purpose).await?;

    // The cluster is awake with its first master, whatever becomes of the other nodes.
    if matches!(edit, Edit::Hibernation(hibernation::Part::Start(_))) && owned.state.head.sleep.is_none() {
        return Ok(Progress::Done(owned.state));
    }
    match verdict::of(&owned.state) {
        Verdict::Failed(reason) => fail(&mut owned, reason).await,
        Verdict::Done if !is_incomplete => Box::pin(complete(owned)).await,
        Verdict::Done | Verdict::Working(_) => Ok(Progress::Working { poll_after }),
    }
}

/// Makes the configuration of a new cluster, and brings that of any up to date with its labels.
async fn configure(owned: &mut OwnedCluster<'_>, edit: Edit<'_>) -> Result<(), Error> {
    let OwnedCluster { settings, desired, .. } = *owned;
    let state = &mut owned.state;
    if matches!(edit, Edit::Create) && state.config.is_none() {
        checks::check(desired, groups::master_count(desired))?;
        let config = resolve::config(&owned.session, settings, desired, state.head.public_key.take()).await?;
        let needs_tunnel = settings.tunnels && resolve::is_private(desired, &config);
        let (new_keys, tunnel) = keys::generate(needs_tunnel)?;
        state.config = Some(config);
        state.tunnel = tunnel;
        owned.new_keys = Some(new_keys);
    }
    // Once a master has booted with the present options, a rollback no longer returns to the earlier ones.
    let trial = &state.require_config()?.trial;
    let has_passed_trial = state.booted_masters().any(|master| master.machine.definition == *trial);
    let config = require(state.config.as_mut())?;
    if has_passed_trial {
        config.proven = None;
        config.proven_proxies = None;
    }
    access::follow_ranges(config, settings, desired, Some(&state.head.operation))?;
    resolve::refresh(settings, desired, config).await?;
    config.trial = match config.proven {
        Some(_) => Some(definition::of_masters(desired)?),
        None => None,
    };
    Ok(())
}

/// If this fails and matters, the node's boot reports the webhook.
async fn exempt_booting_nodes(owned: &OwnedCluster<'_>) {
    let Some(exemption) = admission::needed(owned.settings, &owned.state) else { return };
    if !owned.caches.start_exemption(owned.desired.id, owned.now_ms, EXEMPTION_INTERVAL_MS) {
        return;
    }
    let applied = async { exemption.apply(&owned.api().await?, EXEMPTION_TIME).await };
    if let Err(error) = applied.await {
        let cluster = &owned.uuid;
        tracing::debug!(%cluster, %error, "failed to exempt new nodes from admission webhooks; will retry");
    }
}

/// Saves the records, and makes a pass unless the last one is recent and has left nothing to do. Returns the
/// pause before the next call.
async fn pass_if_due(owned: &mut OwnedCluster<'_>, purpose: Purpose) -> Result<Duration, Error> {
    let mut poll_after = owned.settings.cloud.poll;
    // The boots may depend on a repair that has begun, as that of a deleted load balancer.
    let is_being_built = |entry: &Entry| matches!(entry.state, EntryState::Intended | EntryState::Created);
    let is_repairing =
        owned.state.ledger.entries().any(|entry| entry.role.node().is_none() && is_being_built(entry));
    let recheck_ms = if is_repairing { REPAIR_RECHECK_MS } else { RECHECK_MS };
    if owned.state.head.has_settled_within(recheck_ms, owned.now_ms) {
        owned.save().await?;
    } else if owned.pass(purpose).await? {
        poll_after = SOON;
    }
    // With an objection, each call asks the cluster's API too.
    let awaits_only_boots = owned.state.head.settled_ms.is_some() && owned.state.head.objection.is_none();
    if awaits_only_boots && owned.state.slots.len() <= MAX_QUICK_SLOTS {
        poll_after = poll_after.min(BOOT_POLL);
    }
    Ok(poll_after)
}

/// Ends the operation, unless it can first roll back a master. It does that only once.
async fn fail(owned: &mut OwnedCluster<'_>, reason: String) -> Result<Progress<State>, Error> {
    if owned.state.head.abort.is_some() || !recovery::roll_back(owned).await? {
        return Err(Error::Refused(reason));
    }
    owned.state.head.abort = Some(reason);
    owned.save().await?;
    Ok(Progress::Working { poll_after: SOON })
}

async fn complete(mut owned: OwnedCluster<'_>) -> Result<Progress<State>, Error> {
    if listener::is_awaited(&mut owned).await? {
        return Ok(Progress::Working { poll_after: owned.settings.cloud.poll });
    }
    let state = &owned.state;
    let has_new_nodes = state.slots.values().any(|slot| slot.operation == state.head.operation);
    if state.head.origin.is_some() && has_new_nodes {
        // Before the conductor drains their predecessors, whose pods may select nodes by these labels.
        adopted_nodes::label_new_nodes(&owned.api().await?, state).await?;
    }
    Ok(Progress::Done(owned.state))
}
