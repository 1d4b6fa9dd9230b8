//! *Freezes* a cluster whose records are older than the cloud, as after a restore or a recovery of the
//! members. Nothing changes it until a resync.
//!
//! Both give the cluster a new epoch, so each epoch searches once for resources that the ledger lacks, before
//! it changes anything.

use drivers_core::{DesiredCluster, Error};
use infrastructure::Survey;

use super::{OwnedCluster, ranges};
use crate::{
    base::{errors::failed, text::summary},
    records::{
        head::{Audit, Head, Sleep},
        state::State,
    },
};
/// Names the request that brings the records in line.
pub(crate) fn remedy(desired: &DesiredCluster) -> String {
    format!("run `jeroboam cluster resync {0}` (POST /v1/clusters/{0}/actions/resync)", desired.id)
}

/// Returns the reason why the cluster must not be changed.
pub(crate) fn freeze_reason(head: &Head, desired: &DesiredCluster) -> Option<String> {
    let strays = head.audit.as_ref()?.strays.as_ref()?;
    Some(format!(
        "the cluster is frozen, because the cloud has resources that are newer than its records \
         ({strays}); {}",
        remedy(desired)
    ))
}

pub(crate) fn is_frozen(owned: &OwnedCluster<'_>) -> bool {
    freeze_reason(&owned.state.head, owned.desired).is_some()
}

/// Whether the members may have been restored since the last search.
pub(crate) fn is_suspect(head: &Head, desired: &DesiredCluster, epoch: u64) -> bool {
    let searched_epoch = head.audit.as_ref().map_or(0, |audit| audit.epoch);
    desired.ledger.store().is_ok_and(|store| store.may_span_restore(searched_epoch, epoch))
}

fn first_unknown_serial(state: &State) -> u64 {
    let open_from = state.head.audit.as_ref().and_then(|audit| audit.open_from);
    open_from.unwrap_or(state.ledger.next_serial())
}

/// Searches unless this epoch has, and fails if the cluster is frozen.
pub(crate) async fn require_current(owned: &mut OwnedCluster<'_>) -> Result<(), Error> {
    if owned.state.head.audit.as_ref().map_or(0, |audit| audit.epoch) != owned.epoch {
        search(owned).await?;
    }
    match freeze_reason(&owned.state.head, owned.desired) {
        Some(reason) => Err(Error::Refused(reason)),
        None => Ok(()),
    }
}

/// Searches unless this epoch has, and has left no question open.
pub(crate) async fn refresh(owned: &mut OwnedCluster<'_>) -> Result<(), Error> {
    let last = owned.state.head.audit.clone().unwrap_or_default();
    if last.epoch != owned.epoch || last.open_from.is_some() {
        search(owned).await?;
    }
    Ok(())
}

async fn search(owned: &mut OwnedCluster<'_>) -> Result<(), Error> {
    let mut audit = Audit { epoch: owned.epoch, ..Audit::default() };
    if owned.state.config.is_none() {
        // The cluster is new, or all of it is being deleted anyway.
        owned.state.head.audit = Some(audit);
        return Ok(());
    }
    let first = first_unknown_serial(&owned.state);
    let found = owned.reconciler().strays(&owned.state.ledger, first).await;
    let found = found.map_err(failed("the cluster's resources"))?;
    let mut names = found.names();
    let head = &owned.state.head;
    let is_open = head.audit.as_ref().is_some_and(|last| last.strays.is_some());
    // At other times, such a difference is drift, which a repair ends.
    if is_open || is_suspect(head, owned.desired, owned.epoch) {
        names.extend(ranges::differences(owned).await?.iter().map(ranges::Difference::name));
        if is_starting_to_wake(&owned.state) {
            names.push("the masters of a wake-up, which may have started".to_owned());
        }
    }
    let names = summary(names.into_iter(), ", ");
    if !names.is_empty() {
        audit.strays = Some(names);
    } else if found.unsearched.is_some() {
        // The service that was missed may have those that the last search has found.
        audit.strays = owned.state.head.audit.take().and_then(|last| last.strays);
    }
    if audit.strays.is_some() || found.unsearched.is_some() {
        audit.open_from = Some(first);
    }
    owned.state.head.audit = Some(audit);
    owned.save().await
}

/// Whether masters are about to start from a hibernation's snapshot. If such records are old, the masters may
/// have served since, and another attempt would discard their data.
pub(crate) fn is_starting_to_wake(state: &State) -> bool {
    let is_unfinished = state.head.sleep == Some(Sleep::Waking) && state.restoring().is_some();
    is_unfinished && state.masters().any(|slot| slot.server.is_some()) && !state.cannot_start_etcd()
}

/// Reads all resources, and ends the freeze. The caller must record them before it saves.
pub(crate) async fn survey(owned: &mut OwnedCluster<'_>) -> Result<Survey, Error> {
    let first = first_unknown_serial(&owned.state);
    let survey = owned.reconciler().survey(&owned.state.ledger, first).await;
    owned.state.head.audit = Some(Audit { epoch: owned.epoch, ..Audit::default() });
    survey.map_err(failed("the cluster's resources"))
}
