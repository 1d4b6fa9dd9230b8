//! Holds the observations of the clusters that are changing, between the calls of their operations.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use infrastructure::Cache;
use model::id::ClusterId;

/// Beyond this, a cluster's passes read everything.
const MAX_CLUSTERS: usize = 1000;

#[derive(Debug, Default)]
pub(super) struct Caches(Mutex<BTreeMap<ClusterId, (u64, Cache)>>);

impl Caches {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<ClusterId, (u64, Cache)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Under another epoch, another member may have changed the resources.
    pub(super) fn take(&self, cluster: ClusterId, epoch: u64) -> Cache {
        self.lock().remove(&cluster).filter(|(own, _)| *own == epoch).map(|(_, cache)| cache).unwrap_or_default()
    }

    pub(super) fn put(&self, cluster: ClusterId, epoch: u64, cache: Cache, now_ms: u64) {
        let mut caches = self.lock();
        caches.retain(|_, (_, cache)| cache.is_useful(now_ms));
        if cache.is_useful(now_ms) && caches.len() < MAX_CLUSTERS {
            caches.insert(cluster, (epoch, cache));
        }
    }
}
