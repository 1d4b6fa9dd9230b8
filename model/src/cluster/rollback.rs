//! A change of size that has failed is taken back, where that was asked for (Magnum's `PATCH /v1/clusters/{cluster}?rollback=True`).
//!
//! The entry that ends the change accepts an operation that leads to the size from before, so only events tell of `UPDATE_FAILED`. It is a change
//! of size like any other, under the words `ROLLBACK_*`: machines that had gone do not come back, new ones take their places. What was called off has
//! not failed, and is not taken back; nor is a rollback.

use crate::{
    cluster::{
        Cluster, Status,
        create::{begin, set_group_status, timeout_ms},
        query,
        resize::{about, condemned},
    },
    context::Context,
    nodegroup,
    operation::{self, Operation, Request, Roll, State},
    record,
    tables::Fault,
};

/// Begins the way back from an operation that has just ended, if there is to be one.
pub(super) fn follow(context: &mut Context<'_>, ended: &Operation) -> Result<(), Fault> {
    let (State::Failed, Some(id), Some(node_count)) = (ended.state(), ended.rollback, ended.previous_node_count) else { return Ok(()) };
    let Some(cluster) = query::by_id(context.tables, ended.cluster)? else { return Ok(()) };
    let group = nodegroup::query::of_cluster(context.tables, cluster.id)?.into_iter().find(|group| about(ended.group, group));
    let taken = record::exists::<Operation>(context.tables, id.bytes())?;
    let Some(group) = group.filter(|_| !taken) else { return Ok(()) };
    let half_gone = ended.roll.as_ref().map(|roll| roll.batch.clone()).unwrap_or_default();
    let condemned = condemned(context, &group, (node_count, &[]), half_gone)?;
    let begun = begin(context, &cluster, Status::RollbackInProgress, id);
    // It stays when the rollback has succeeded: why the bay is not as it was asked for.
    let cluster = Cluster { status_reason: ended.reason.clone(), ..begun.clone() };
    record::replace(context.tables, Some(&begun), &cluster);
    set_group_status(context, &cluster, Status::RollbackInProgress, ended.reason.as_deref(), |other| other.id == group.id)?;
    let request = Request {
        node_count: Some(node_count),
        rollback_of: Some(ended.id),
        group: ended.group,
        roll: (!condemned.is_empty()).then(|| Roll::new(0, condemned)),
        ..Request::new(id, &cluster, ended.kind(), timeout_ms(&cluster.wanted))
    };
    operation::accept(context, request)
}
