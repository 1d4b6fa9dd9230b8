//! Finds backend resources tagged with a cluster that does not exist, left by a forced deletion, a very late
//! call or manual changes.
//!
//! They are reported to operators and never removed: a deleted cluster has no owner, and the resources may
//! belong to another installation that shares the endpoint.
//!
//! After a restore the report also has the containers and workloads that known clusters got after the backup
//! ([`Spared`]).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use drivers_core::{Error, Provisioner, TaggedResource};
use model::{
    cluster::Cluster,
    id::ClusterId,
    peer::{Orphan, OrphanReport},
    record,
    tables::Visit,
};
use tokio::time::timeout;

use crate::{error::TaskError, shared::Shared};

/// Most orphans in one report.
const MAX_SHOWN: usize = 1000;

/// The resources without a record that this member's last polls left in place, by cluster.
#[derive(Debug, Default)]
pub(crate) struct Spared(Mutex<BTreeMap<ClusterId, SparedList>>);

#[derive(Clone, Debug)]
struct SparedList {
    /// The epoch of the poll.
    epoch: u64,
    orphans: Vec<Orphan>,
}

impl Spared {
    /// Replaces a cluster's list.
    pub(crate) fn set(&self, cluster: ClusterId, epoch: u64, mut orphans: Vec<Orphan>) {
        if orphans.is_empty() {
            self.clusters().remove(&cluster);
        } else {
            orphans.truncate(MAX_SHOWN);
            self.clusters().insert(cluster, SparedList { epoch, orphans });
        }
    }

    fn clusters(&self) -> MutexGuard<'_, BTreeMap<ClusterId, SparedList>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the spared resources of the clusters that this member still owns, and forgets the others.
async fn spared(shared: &Shared) -> Result<Vec<Orphan>, TaskError> {
    let view = shared.view().await?;
    let lists = shared.spared.clusters().clone();
    let mut current = Vec::new();
    for (cluster, SparedList { epoch, orphans }) in lists {
        match shared.epoch_in(&view, cluster)? {
            Some(owned) if owned == epoch => current.extend(orphans),
            Some(_) => {}
            None => shared.spared.set(cluster, epoch, Vec::new()),
        }
    }
    Ok(current)
}

/// Lists the orphans of every driver of this member.
pub(crate) async fn find(shared: &Shared) -> Result<OrphanReport, TaskError> {
    // Read before and after listing, so that a cluster created or deleted meanwhile is not reported.
    let mut known = clusters(shared).await?;
    let mut found = Vec::new();
    let mut unseen = Vec::new();
    for (driver, provisioner) in shared.registry.provisioners() {
        match list_tagged(provisioner).await {
            Ok(things) => found.extend(things.into_iter().map(|thing| (driver, thing))),
            Err(error) => unseen.push(format!("{driver}: {error}")),
        }
    }
    known.extend(clusters(shared).await?);
    let orphans = found.into_iter().filter(|(_, thing)| !known.contains(&thing.cluster));
    let mut things: Vec<Orphan> = orphans.map(|(driver, thing)| to_orphan(driver, thing)).collect();
    things.extend(spared(shared).await?);
    things.sort();
    things.truncate(MAX_SHOWN);
    Ok(OrphanReport { things, unseen })
}

async fn list_tagged(provisioner: &Arc<dyn Provisioner>) -> Result<Vec<TaggedResource>, Error> {
    let bound = drivers_core::limit::LOOK + Duration::from_secs(1);
    timeout(bound, provisioner.tagged()).await.map_err(|_| {
        Error::Timeout(format!("listing tagged resources timed out after {} s", bound.as_secs()))
    })?
}

async fn clusters(shared: &Shared) -> Result<BTreeSet<ClusterId>, TaskError> {
    let view = shared.fresh_view().await?;
    let mut ids = BTreeSet::new();
    let mut insert = |cluster: Cluster| {
        ids.insert(cluster.id);
        Visit::Continue
    };
    raft::platform::blocking(|| record::each(&*view, &mut insert))?;
    Ok(ids)
}

fn to_orphan(driver: &str, thing: TaggedResource) -> Orphan {
    Orphan {
        cluster: thing.cluster,
        driver: driver.to_owned(),
        what: thing.what.to_owned(),
        name: thing.name,
        id: thing.id,
    }
}
