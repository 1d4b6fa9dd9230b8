//! Enforces deadlines by log time, so that no status stays in progress forever, even without an owner.

use crate::{
    cluster,
    context::Context,
    idempotency::key,
    operation::{
        Failure, Kind, Operation, State,
        blocked::{self, Blocked},
        end::{End, end},
        history, leftover,
    },
    record::{self, Index},
    tables::Fault,
    version::Gate,
};

/// Ends overdue operations, and deletes expired idempotency keys and operations of deleted clusters. Handles
/// at most `limit` of each, and returns the total.
pub(super) fn expire(context: &mut Context<'_>, limit: usize) -> Result<usize, Fault> {
    let due = history::due_keys(context, Index::OperationByDeadline, limit)?;
    for id in &due {
        // An operation that was queued has a new deadline if the one before it has just ended.
        if let Some(operation) = record::get::<Operation>(context.tables, id)?
            && operation.deadline_ms <= context.at_ms
        {
            let how = overdue(context, &operation)?;
            end(context, &operation, how)?;
        }
    }
    let keys = key::expire(context, limit)?;
    Ok(due.len() + keys + history::expire(context, limit)?)
}

/// Returns the result of an overdue operation. A forced deletion succeeds regardless. Any other reports its
/// last failed attempt, which says more than the timeout.
fn overdue(context: &Context<'_>, operation: &Operation) -> Result<End, Fault> {
    let seconds = operation.deadline_ms.saturating_sub(operation.accepted_ms).div_ceil(1000);
    if operation.force && operation.kind() == Kind::ClusterDelete {
        let left = match cluster::query::by_id(context.tables, operation.cluster)? {
            Some(cluster) => leftover::recorded(context, &cluster, false)?,
            None => Vec::new(),
        };
        return Ok(End {
            state: State::Succeeded,
            reason: leftover::summary(context, &left),
            left,
            ..End::default()
        });
    }
    let trouble = operation.last_failed_attempt();
    let failure = trouble.map_or(Failure::Late, |trouble| trouble.failure());
    let awaited =
        if context.is_open(Gate::TimeoutsKeepTheirCause) { awaited(context, operation)? } else { None };
    let cause = awaited.or_else(|| trouble.map(|trouble| trouble.reason.clone()));
    let reason = match cause {
        Some(cause) => format!("timed out after {seconds} s: {cause}"),
        None => format!("timed out after {seconds} s"),
    };
    // An at-most-once operation that was started may have run.
    let state = if operation.kind().at_most_once() && operation.open_step().is_some() {
        State::Unknown
    } else {
        State::Failed
    };
    Ok(End { state, failure, reason: Some(reason), ..End::default() })
}

fn awaited(context: &Context<'_>, operation: &Operation) -> Result<Option<String>, Fault> {
    Ok(match blocked::reason(context.tables, operation)? {
        Some(Blocked::Full { group, down, .. }) => Some(format!(
            "no batch could start, because nodes of {group} are not ready: {}; replace them first",
            down[..down.len().min(3)].join(", ")
        )),
        Some(Blocked::Paused { .. }) => Some("it was paused".to_owned()),
        Some(Blocked::Queued) => Some("it was queued behind another operation".to_owned()),
        None => operation.open_step().and_then(|step| step.progress.clone()),
    })
}
