//! The work that a cluster's operation must not keep out, because it may be waiting for it: repairs, and the
//! nodes of a queued resize.
//!
//! A running step does it between its own calls, and otherwise the worker does. So the provisioner's records
//! never have two writers.

use std::time::Duration;

use drivers_core::{DesiredCluster, Error, provision::EarlyGrowth};
use model::{
    cluster,
    id::OperationId,
    nodegroup::queue::{self, Growth},
    operation::{self, Kind},
};
use tokio::time::Instant;

use crate::{error::TaskError, reconcile::pacer::Pacer, shared::Shared};

/// The times between two repairs during a step: while the API is down, and otherwise.
const URGENT: Duration = Duration::from_secs(8);
const ROUTINE: Duration = Duration::from_secs(60);
/// The first comes sooner, because a new node fails if it lacks something for long.
const FIRST: Duration = Duration::from_secs(20);

/// The repairs during one attempt at a step.
pub(crate) struct Repairs {
    /// The time of the last, or else of the attempt's start.
    last: Instant,
    interval: Duration,
}

impl Repairs {
    pub(crate) fn begin() -> Self {
        Self { last: Instant::now(), interval: FIRST }
    }

    pub(crate) async fn make_if_due(
        &mut self,
        shared: &Shared,
        pacer: &mut Pacer<'_>,
        (epoch, desired): (u64, &DesiredCluster),
        is_api_down: bool,
    ) -> Result<(), Error> {
        if self.last.elapsed() >= if is_api_down { URGENT } else { self.interval } {
            pacer.renew().await?;
            repair(shared, epoch, desired).await;
            *self = Self { last: Instant::now(), interval: ROUTINE };
        }
        Ok(())
    }
}

/// Lets the provisioner repair the cluster and look for the cause of an outage.
pub(crate) async fn repair(shared: &Shared, epoch: u64, desired: &DesiredCluster) {
    let repair = async {
        let provisioner = shared.registry.provisioner(desired)?;
        match provisioner.upkeep() {
            Some(upkeep) => upkeep.repair_in_operation(epoch, desired).await,
            None => Ok(()),
        }
    };
    if let Err(error) = Box::pin(repair).await {
        tracing::debug!(cluster = %desired.id, %error, "failed to check the cloud for drift");
    }
}

/// Lets the provisioner build the nodes that a queued resize adds, if the running operation replaces nodes.
pub(crate) async fn grow(shared: &Shared, epoch: u64, desired: &DesiredCluster) {
    let Ok(Some((running, Growth { queued, additions }))) = queued_growth(shared, desired).await else {
        return;
    };
    let grow = async {
        let provisioner = shared.registry.provisioner(desired)?;
        let growth = EarlyGrowth { running, queued, additions: &additions };
        provisioner.require_nodes(desired)?.grow_early(epoch, desired, growth).await
    };
    let grown: Result<(), Error> = Box::pin(grow).await;
    if let Err(error) = grown {
        tracing::debug!(cluster = %desired.id, %error, "failed to add the nodes of a queued resize");
    }
}

/// Also returns the running operation.
async fn queued_growth(
    shared: &Shared,
    desired: &DesiredCluster,
) -> Result<Option<(OperationId, Growth)>, TaskError> {
    let view = shared.view().await?;
    let Some(cluster) = cluster::query::by_id(&*view, desired.id)? else { return Ok(None) };
    let Some(growth) = queue::growth(&*view, &cluster)? else { return Ok(None) };
    let Some(running) = cluster.operation else { return Ok(None) };
    let replaces_nodes = operation::query::by_id(&*view, running)?.is_some_and(|running| {
        matches!(running.kind(), Kind::ClusterUpgrade | Kind::ClusterChange | Kind::ClusterHeal)
    });
    Ok(replaces_nodes.then_some((running, growth)))
}
