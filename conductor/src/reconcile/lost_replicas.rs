//! Asks for the return of the replicas that a poll has not found. Apply decides, and the operation looks
//! again before it creates any.

use drivers_core::ObservedContainer;
use model::{
    Command, cluster::Cluster, command::ContainerHeal, container::Container, defaults, id::OperationId,
};

use crate::{error::TaskError, shared::Shared};

/// The most requests after one poll.
const MAX_REQUESTS: usize = 16;

/// Returns whether the container lacks replicas that should return, now or after its backoff.
pub(super) fn is_lost(record: &Container, found: &[ObservedContainer]) -> bool {
    record.may_heal(u64::MAX)
        && found
            .iter()
            .find(|one| one.id == record.id)
            .is_none_or(|one| one.lacks(record.spec.replica_count()))
}

pub(super) async fn heal(
    shared: &Shared,
    cluster: &Cluster,
    epoch: u64,
    mut lost: Vec<Container>,
) -> Result<(), TaskError> {
    if cluster.operation.is_some() {
        return Ok(());
    }
    lost.retain(|record| record.may_heal(shared.handle.now_ms()));
    for Container { id, cluster, .. } in lost.into_iter().take(MAX_REQUESTS) {
        let operation = OperationId::new(shared.handle.platform().id());
        let timeout_ms = defaults::CONTAINER_TIMEOUT_MS;
        let heal = ContainerHeal { id, epoch, operation, timeout_ms };
        match shared.write(Command::ContainerHeal(heal)).await? {
            Ok(_) => tracing::warn!(%cluster, container = %id, "creating lost replicas again"),
            Err(refusal) => {
                tracing::debug!(
                    %cluster,
                    container = %id,
                    %refusal.message,
                    "the healing of a container was refused"
                )
            }
        }
    }
    Ok(())
}
