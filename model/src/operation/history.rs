//! Retention of ended operations, so that a waiting client still finds the result.
//!
//! A cluster keeps its last [`KEPT`] and those of the last [`RECENT_MS`]. After its deletion they are kept
//! for [`AFTER_DELETION_MS`].

use crate::{
    Change,
    context::Context,
    id::ClusterId,
    operation::{Operation, leftover, query},
    record::{self, Index, index_prefix},
    tables::{Fault, KeyRange, Visit},
};

/// Ended operations that are kept for a cluster.
pub(crate) const KEPT: usize = 64;

/// The minimum retention of an ended operation: one minute of log time, in milliseconds.
pub(crate) const RECENT_MS: u64 = 60 * 1000;

/// The retention of a deleted cluster's operations: one hour of log time, in milliseconds.
pub(crate) const AFTER_DELETION_MS: u64 = 60 * 60 * 1000;

/// The maximum number of rows beyond [`KEPT`] that one entry examines.
const SCAN_LIMIT: usize = 32;

/// Deletes a cluster's surplus ended operations. One whose call may still take effect stays, because its
/// successor must wait for that.
pub(crate) fn prune(context: &mut Context<'_>, cluster: ClusterId) -> Result<(), Fault> {
    let rows = record::keys_by::<Operation>(
        context.tables,
        Index::OperationByCluster,
        cluster.bytes(),
        16,
        KEPT + SCAN_LIMIT,
    )?;
    let surplus = rows.len().saturating_sub(KEPT);
    for key in rows.iter().take(surplus) {
        let operation: Option<Operation> = record::get(context.tables, key)?;
        if let Some(operation) = operation
            && operation.ended_ms.is_some_and(|ended| ended.saturating_add(RECENT_MS) <= context.at_ms)
            && !operation.steps.iter().any(|step| step.may_still_act(context.at_ms))
        {
            record::delete(context.tables, &operation);
            context.changes.push(Change::Operation(operation.id, operation.cluster));
        }
    }
    Ok(())
}

/// Schedules the expiry of a deleted cluster's operations; later for those with leftovers.
pub(crate) fn retain_after_deletion(context: &mut Context<'_>, cluster: ClusterId) -> Result<(), Fault> {
    for previous in query::of_cluster(context.tables, cluster, usize::MAX)? {
        let kept = if previous.left.is_empty() { AFTER_DELETION_MS } else { leftover::KEPT_MS };
        let operation = Operation { forget_ms: context.at_ms.saturating_add(kept), ..previous.clone() };
        record::replace(context.tables, Some(&previous), &operation);
    }
    Ok(())
}

/// Deletes the operations that are retained for a cluster which was handed back, and is now adopted again.
pub(crate) fn forget(context: &mut Context<'_>, cluster: ClusterId) -> Result<(), Fault> {
    for operation in query::of_cluster(context.tables, cluster, usize::MAX)? {
        record::delete(context.tables, &operation);
    }
    Ok(())
}

/// Deletes up to `limit` expired operations of deleted clusters.
pub(crate) fn expire(context: &mut Context<'_>, limit: usize) -> Result<usize, Fault> {
    let due = due_keys(context, Index::OperationByForget, limit)?;
    for key in &due {
        if let Some(operation) = record::get::<Operation>(context.tables, key)? {
            record::delete(context.tables, &operation);
        }
    }
    Ok(due.len())
}

/// Returns the keys of the operations that are due in `index`, earliest first.
pub(super) fn due_keys(context: &Context<'_>, index: Index, limit: usize) -> Result<Vec<[u8; 16]>, Fault> {
    query::due(context.tables, index, context.at_ms, limit)
}

impl Operation {
    /// Splits a row of a time index into its time and ID.
    pub(super) fn time_row(row: &[u8]) -> Option<(u64, [u8; 16])> {
        let (time, id) = row.get(2..)?.split_first_chunk::<8>()?;
        Some((u64::from_be_bytes(*time), <[u8; 16]>::try_from(id).ok()?))
    }
}

/// Visits the rows of a time index, earliest first.
pub(super) fn each_by_time(
    view: &(impl crate::tables::View + ?Sized),
    index: Index,
    visit: &mut dyn FnMut(u64, [u8; 16]) -> Visit,
) -> Result<(), Fault> {
    view.scan(KeyRange::prefix(&index_prefix(index, &[])), &mut |row, _| match Operation::time_row(row) {
        Some((time, id)) => visit(time, id),
        None => Visit::Continue,
    })
}
