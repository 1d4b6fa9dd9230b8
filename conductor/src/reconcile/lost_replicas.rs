//! Asks for the return of the replicas that a poll has not found. Apply decides, and the operation looks again before it creates any.

use model::{
    Command, Page,
    command::ContainerHeal,
    container::{Container, RestartPolicy, query},
    defaults,
    id::{ClusterId, OperationId},
    operation, version,
};
use raft::handle::SharedView;

use super::poll::PollResult;
use crate::{error::TaskError, shared::Shared};

/// The most requests after one poll.
const MAX_REQUESTS: usize = 16;

/// A job can end and be removed between two polls.
fn may_have_finished(Container { spec, .. }: &Container) -> bool {
    spec.restart_policy() == RestartPolicy::OnFailure && spec.ports.is_empty() && spec.health_check.is_none()
}

/// Returns whether a later poll must look for them again.
pub(super) async fn heal(
    shared: &Shared,
    view: &SharedView,
    (cluster, epoch): (ClusterId, u64),
    seen: &PollResult,
) -> Result<bool, TaskError> {
    let Some(found) = &seen.containers else { return Ok(false) };
    let is_lost =
        |record: &Container| found.iter().find(|one| one.id == record.id).is_none_or(|one| one.lacks(record.spec.replica_count()));
    let mut lost = query::of_cluster(&**view, cluster, &Page::ALL)?;
    lost.retain(|record| record.may_heal(u64::MAX) && !may_have_finished(record) && is_lost(record));
    if lost.is_empty() || model::meta::cluster_version(&**view)? < version::ROLLOUTS {
        return Ok(false);
    }
    let open = operation::query::open(&**view, cluster)?;
    lost.retain(|record| record.revision <= seen.before.index && record.may_heal(shared.handle.now_ms()));
    lost.retain(|record| open.iter().all(|operation| operation.container.is_some_and(|other| other != record.id)));
    for Container { id, .. } in lost.into_iter().take(MAX_REQUESTS) {
        let (operation, timeout_ms) = (OperationId::new(shared.handle.platform().id()), defaults::CONTAINER_TIMEOUT_MS);
        match shared.write(Command::ContainerHeal(ContainerHeal { id, epoch, operation, timeout_ms })).await? {
            Ok(_) => tracing::warn!(%cluster, container = %id, "creating lost replicas again"),
            Err(refusal) => tracing::debug!(%cluster, container = %id, %refusal.message, "the healing of a container was refused"),
        }
    }
    Ok(true)
}
