//! Keeps the state of changing clusters between the calls of their operations, where its loss only costs
//! further requests.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use infrastructure::Cache;
use model::id::ClusterId;

/// Beyond this, a cluster's passes read everything.
const MAX_CLUSTERS: usize = 1000;

/// What a cluster's passes have read under one epoch.
#[derive(Debug)]
struct Observed {
    epoch: u64,
    cache: Cache,
}

#[derive(Debug, Default)]
pub(crate) struct Caches {
    observations: Mutex<BTreeMap<ClusterId, Observed>>,
    /// The times of the recent attempts to exempt booting nodes from admission webhooks.
    exemptions: Mutex<BTreeMap<ClusterId, u64>>,
}

impl Caches {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<ClusterId, Observed>> {
        self.observations.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the cluster's last attempt at an exemption is `interval_ms` old. If so, another counts as
    /// made.
    pub(crate) fn start_exemption(&self, cluster: ClusterId, now_ms: u64, interval_ms: u64) -> bool {
        let mut attempts = self.exemptions.lock().unwrap_or_else(PoisonError::into_inner);
        attempts.retain(|_, last_ms| now_ms.abs_diff(*last_ms) < interval_ms);
        if attempts.contains_key(&cluster) {
            return false;
        }
        attempts.insert(cluster, now_ms);
        true
    }

    /// Under another epoch, another member may have changed the resources.
    pub(crate) fn take(&self, cluster: ClusterId, epoch: u64) -> Cache {
        match self.lock().remove(&cluster) {
            Some(observed) if observed.epoch == epoch => observed.cache,
            _ => Cache::default(),
        }
    }

    pub(crate) fn put(&self, cluster: ClusterId, epoch: u64, cache: Cache, now_ms: u64) {
        let mut caches = self.lock();
        caches.retain(|_, observed| observed.cache.is_useful(now_ms));
        if cache.is_useful(now_ms) && caches.len() < MAX_CLUSTERS {
            caches.insert(cluster, Observed { epoch, cache });
        }
    }
}
