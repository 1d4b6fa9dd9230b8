//! Removes the resources that a poll has found with the cluster's tag but without a record (orphans).
//!
//! Only the owner removes orphans, under its lease and after a linearizable read: a deposed owner with a
//! stale view would mistake its successor's containers for orphans. An orphan created by a late call is found
//! by the next poll.
//!
//! In a Raft group that was restored from a backup, a resource without a record may be a user's work from
//! after the backup. There the owner removes only what it can account for, and reports the rest.

use std::{collections::BTreeSet, sync::Arc};

use drivers_core::{Engine, Error, Mark, ObservedContainer, ObservedWorkload};
use model::{
    cluster::Cluster,
    container::{self, Container},
    id::{ClusterId, OperationId},
    operation,
    peer::Orphan,
    record::{self, Index},
    workload::Workload,
};
use raft::handle::SharedView;

use crate::{
    error::TaskError,
    reconcile::{cluster_view::ClusterView, poll::PollResult},
    shared::Shared,
};

/// Most orphans removed per poll, so that accidentally lost records do not destroy all containers at once.
const MAX_REMOVALS: usize = 16;

/// Returns the keys of a cluster's containers and workloads without reading the records, since manifests are
/// large.
fn keys(view: &SharedView, cluster: ClusterId) -> Result<BTreeSet<Vec<u8>>, TaskError> {
    let containers =
        record::keys_by::<Container>(&**view, Index::ContainerByCluster, cluster.bytes(), 16, usize::MAX)?;
    let workloads =
        record::keys_by::<Workload>(&**view, Index::WorkloadByCluster, cluster.bytes(), 16, usize::MAX)?;
    Ok(containers.into_iter().chain(workloads).collect())
}

/// A possible orphan: a tagged resource that had no record before the poll.
enum Suspect<'a> {
    Container(&'a ObservedContainer),
    Workload(&'a ObservedWorkload),
}

/// A suspect's name and origin.
struct Description {
    what: String,
    /// The epoch under which it was created.
    made_under: u64,
    operation: OperationId,
}

impl Suspect<'_> {
    /// Whether it has a record now.
    fn recorded(&self, view: &SharedView) -> Result<bool, TaskError> {
        Ok(match self {
            Self::Container(seen) => container::query::by_id(&**view, seen.id)?.is_some(),
            Self::Workload(seen) => model::workload::query::by_id(&**view, seen.id)?.is_some(),
        })
    }

    fn describe(&self) -> Description {
        match self {
            Self::Container(seen) => Description {
                what: format!("container {}", seen.id),
                made_under: seen.epoch,
                operation: seen.operation.unwrap_or_default(),
            },
            Self::Workload(seen) => Description {
                what: seen.name.to_string(),
                made_under: seen.epoch,
                operation: seen.operation.unwrap_or_default(),
            },
        }
    }

    /// Whether it may stem from the writes that a restore has lost: an earlier owner created it, for an
    /// operation that the state lacks.
    fn may_be_newer_than_backup(&self, view: &SharedView, epoch: u64) -> Result<bool, TaskError> {
        let Description { made_under, operation, .. } = self.describe();
        Ok(made_under != epoch
            && !self.recorded(view)?
            && operation::query::by_id(&**view, operation)?.is_none())
    }

    fn to_orphan(&self, cluster: &Cluster) -> Orphan {
        let (what, name, id) = match self {
            Self::Container(seen) => ("container", seen.name.clone(), seen.external_id.clone()),
            Self::Workload(seen) => ("workload", seen.name.to_string(), seen.external_id.clone()),
        };
        Orphan { cluster: cluster.id, driver: cluster.driver.clone(), what: what.to_owned(), name, id }
    }

    /// Starts removing it. If it still exists at the next poll, it is removed again.
    async fn remove(&self, engine: &dyn Engine, mark: &Mark) -> Result<(), Error> {
        match self {
            Self::Container(seen) => engine.remove(mark, seen.id).await,
            Self::Workload(seen) => engine.withdraw(mark, seen.id, &seen.name).await.map(|_| ()),
        }
    }
}

fn suspects<'a>(cluster_view: &ClusterView, seen: &'a PollResult) -> Result<Vec<Suspect<'a>>, TaskError> {
    let cluster = cluster_view.cluster.id;
    let known = keys(&seen.before.view, cluster)?;
    let unknown = |id: &[u8; 16]| !known.contains(id.as_slice());
    let containers = seen
        .containers
        .iter()
        .flatten()
        .filter(|found| found.cluster == cluster && unknown(found.id.bytes()));
    let workloads =
        seen.workloads.iter().flatten().filter(|found| found.cluster == cluster && unknown(found.id.bytes()));
    Ok(containers.map(Suspect::Container).chain(workloads.map(Suspect::Workload)).collect())
}

/// Notes the suspects that must stay for the orphan report, and returns the others.
async fn spare<'a>(
    shared: &Shared,
    cluster_view: &ClusterView,
    epoch: u64,
    seen: &PollResult,
    suspects: Vec<Suspect<'a>>,
) -> Result<Vec<Suspect<'a>>, TaskError> {
    if !raft::backup::is_after_restore(epoch) || (seen.containers.is_none() && seen.workloads.is_none()) {
        return Ok(suspects);
    }
    let view = shared.view().await?;
    let mut spared = Vec::new();
    let mut others = Vec::new();
    for suspect in suspects {
        if suspect.may_be_newer_than_backup(&view, epoch)? {
            spared.push(suspect.to_orphan(&cluster_view.cluster));
        } else {
            others.push(suspect);
        }
    }
    shared.spared.set(cluster_view.cluster.id, epoch, spared);
    Ok(others)
}

/// Removes the cluster's orphans. Returns whether there was any suspect, which the next poll must then
/// examine again.
pub(crate) async fn remove_orphans(
    shared: &Arc<Shared>,
    cluster_view: &ClusterView,
    epoch: u64,
    seen: &PollResult,
) -> Result<bool, TaskError> {
    let suspects = suspects(cluster_view, seen)?;
    let found = !suspects.is_empty();
    let suspects = spare(shared, cluster_view, epoch, seen, suspects).await?;
    if suspects.is_empty() {
        return Ok(found);
    }
    let Some(provisioned) = cluster_view.provisioned() else { return Ok(found) };
    let Some(proof) = shared.lease.prove(epoch) else { return Ok(found) };
    let view = shared.fresh_view().await?;
    if shared.epoch_in(&view, cluster_view.cluster.id)? != Some(epoch) {
        return Err(TaskError::Stale);
    }
    let Ok(engine) = shared.connect(&cluster_view.desired, &provisioned).await else { return Ok(found) };
    let mut removed = 0;
    for orphan in suspects {
        if removed >= MAX_REMOVALS || orphan.recorded(&view)? {
            continue;
        }
        let Description { what, made_under, operation } = orphan.describe();
        let mark = Mark { cluster: cluster_view.cluster.id, epoch, operation };
        model::fault_point!("sweep::orphan::before");
        let swept = shared.lease.guard(proof, orphan.remove(&*engine, &mark)).await;
        model::fault_point!("sweep::orphan::after", Ok(found));
        match swept {
            Ok(Ok(())) => {
                shared.metrics.orphan();
                removed += 1;
                tracing::warn!(cluster = %cluster_view.cluster.id, what, made_under, "removed an orphan");
            }
            Ok(Err(error)) => {
                tracing::warn!(cluster = %cluster_view.cluster.id, what, %error, "failed to remove an orphan")
            }
            Err(_) => return Ok(found),
        }
    }
    Ok(found)
}
