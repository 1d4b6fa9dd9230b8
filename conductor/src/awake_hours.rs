//! The owner's task that hibernates and wakes clusters on their [schedules](labels::awake_hours).

use std::{sync::Arc, time::Duration};

use labels::awake_hours::{self, Action};
use model::{Command, cluster, command::ClusterHibernation, id::ClusterId, ownership};
use tokio::time::sleep;

use crate::{error::TaskError, shared::Shared};

const TICK: Duration = Duration::from_secs(20);
/// The most operations that one member starts in a tick. Many schedules name the same hour, and the cloud
/// should not get all their servers at once.
const MAX_STARTS: usize = 20;

/// Runs forever.
pub(crate) async fn run(shared: Arc<Shared>) {
    while shared.registry.provisioners().any(|(_, provisioner)| provisioner.hibernation().is_some()) {
        sleep(TICK).await;
        if let Err(error) = request_due(&shared).await {
            tracing::debug!(%error, "failed to check the schedules of hibernation");
        }
    }
    std::future::pending().await
}

async fn request_due(shared: &Shared) -> Result<(), TaskError> {
    let owned = ownership::query::by_member(&*shared.view().await?, shared.member(), usize::MAX)?;
    let mut starts = 0;
    for row in owned.iter().filter(|row| shared.is_mine(row)) {
        if let Some(request) = due(shared, row.cluster).await? {
            match shared.write_in_any_project(Command::ClusterHibernation(request)).await? {
                Ok(_) => starts += 1,
                Err(refusal) => {
                    tracing::debug!(cluster = %row.cluster, refusal.message, "a scheduled request was refused");
                }
            }
        }
        if starts == MAX_STARTS {
            break;
        }
        tokio::task::yield_now().await;
    }
    Ok(())
}

async fn due(shared: &Shared, id: ClusterId) -> Result<Option<ClusterHibernation>, TaskError> {
    let Some(cluster) = cluster::query::by_id(&*shared.view().await?, id)? else { return Ok(None) };
    let platform = shared.handle.platform();
    Ok(awake_hours::due(&cluster, platform.wall.now_ms()).map(|action| ClusterHibernation {
        id,
        // This keeps the request from undoing a user's.
        expected_revision: cluster.revision,
        operation: platform.id().into(),
        wakes: action == Action::Wake,
    }))
}
