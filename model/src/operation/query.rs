//! Queries for operations.

use std::collections::BTreeMap;

use crate::{
    container::{self, Container},
    context::Context,
    id::{ClusterId, OperationId},
    idempotency::key,
    meta::Meta,
    operation::{Kind, Operation, Subject, history::each_by_time},
    record::{self, Index, index_prefix},
    scope::Scope,
    tables::{Fault, KeyRange, View, Visit},
    version::Gate,
    workload,
};

/// Returns an operation by ID.
pub fn by_id(view: &(impl View + ?Sized), id: OperationId) -> Result<Option<Operation>, Fault> {
    record::get(view, id.bytes())
}

/// Returns up to `limit` retained operations of a cluster, in order of acceptance.
pub fn of_cluster(
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    limit: usize,
) -> Result<Vec<Operation>, Fault> {
    record::list_by(view, Index::OperationByCluster, cluster.bytes(), limit)
}

/// Returns the open operations of a cluster in order of acceptance: the order in which they run.
pub fn open(view: &(impl View + ?Sized), cluster: ClusterId) -> Result<Vec<Operation>, Fault> {
    record::list_by(view, Index::OperationOpenByCluster, cluster.bytes(), usize::MAX)
}

/// Counts a cluster's open operations, up to `limit`.
pub fn open_count(view: &(impl View + ?Sized), cluster: ClusterId, limit: usize) -> Result<usize, Fault> {
    Ok(record::keys_by::<Operation>(view, Index::OperationOpenByCluster, cluster.bytes(), 16, limit)?.len())
}

/// Counts the open operations of each cluster that has any.
pub fn open_counts(view: &(impl View + ?Sized)) -> Result<BTreeMap<ClusterId, u32>, Fault> {
    let prefix = index_prefix(Index::OperationOpenByCluster, &[]);
    let mut counts: BTreeMap<ClusterId, u32> = BTreeMap::new();
    view.scan(KeyRange::prefix(&prefix), &mut |row, _| {
        if let Some((cluster, _)) = row.get(prefix.len()..).and_then(|rest| rest.split_first_chunk::<16>()) {
            *counts.entry(ClusterId::new(uuid::Uuid::from_bytes(*cluster))).or_default() += 1;
        }
        Visit::Continue
    })?;
    Ok(counts)
}

/// Returns whether an open operation will change the container.
pub(crate) fn is_changing(context: &Context<'_>, container: &Container) -> Result<bool, Fault> {
    let changes =
        |operation: &Operation| !(operation.kind().executes() && context.is_open(Gate::ConcurrentExecutes));
    let operations = open(context.tables, container.cluster)?;
    Ok(operations.iter().any(|operation| operation.container == Some(container.id) && changes(operation)))
}

/// Returns whether an operation is in a scope: that of its cluster's project, or of its container's or
/// workload's.
pub fn is_visible(
    view: &(impl View + ?Sized),
    operation: &Operation,
    scope: Scope<'_>,
) -> Result<bool, Fault> {
    if scope.sees(&operation.owner_id) {
        return Ok(true);
    }
    Ok(match operation.subject() {
        Subject::Cluster => false,
        Subject::Container(id) => {
            container::query::by_id(view, id)?.is_some_and(|container| scope.sees(&container.project_id))
        }
        Subject::Workload(id) => {
            workload::query::by_id(view, id)?.is_some_and(|workload| scope.sees(&workload.project_id))
        }
    })
}

/// Returns up to `limit` open operations of all clusters, by cluster and in order of acceptance.
pub fn all_open(view: &(impl View + ?Sized), limit: usize) -> Result<Vec<Operation>, Fault> {
    record::list_by(view, Index::OperationOpenByCluster, &[], limit)
}

/// Returns up to `limit` forced deletions with leftovers, in order of acceptance.
pub fn with_leftovers(view: &(impl View + ?Sized), limit: usize) -> Result<Vec<Operation>, Fault> {
    record::list_by(view, Index::OperationByLeft, &[], limit)
}

/// Returns the open deletion of a cluster itself.
pub fn open_deletion(view: &(impl View + ?Sized), cluster: ClusterId) -> Result<Option<Operation>, Fault> {
    Ok(open(view, cluster)?.into_iter().find(|operation| operation.kind() == Kind::ClusterDelete))
}

/// Returns the keys of the operations that are due in a time index, earliest first.
pub(super) fn due(
    view: &(impl View + ?Sized),
    index: Index,
    at_ms: u64,
    limit: usize,
) -> Result<Vec<[u8; 16]>, Fault> {
    let mut keys = Vec::new();
    if limit == 0 {
        return Ok(keys);
    }
    each_by_time(view, index, &mut |time, id| {
        if time > at_ms {
            return Visit::Stop;
        }
        keys.push(id);
        if keys.len() < limit { Visit::Continue } else { Visit::Stop }
    })?;
    Ok(keys)
}

/// Returns whether an `Expire` at log time `at_ms` would find an overdue operation, an expired key or an
/// expired operation.
pub fn expire_due(view: &(impl View + ?Sized), at_ms: u64) -> Result<bool, Fault> {
    let meta = Meta::read(view)?;
    Ok(!due(view, Index::OperationByDeadline, at_ms, 1)?.is_empty()
        || !due(view, Index::OperationByForget, at_ms, 1)?.is_empty()
        || key::due(view, at_ms, meta.key_floor_ms)?)
}
