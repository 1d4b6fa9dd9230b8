//! Tracks handovers in progress and limits their concurrency.
//!
//! An owner responds by releasing the cluster, which shows in the cache. An owner busy with a long step is
//! reminded and does not delay other handovers.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use model::{
    id::ClusterId,
    peer::{ReleaseRequest, method},
};
use prost::Message;
use raft::Handle;
use tokio::time::Instant;

use crate::ownership::{cache::StateCache, plan::Move};

/// Most handovers in progress, not counting slow ones. Each pauses one cluster's work briefly.
const AT_A_TIME: usize = 16;

/// Most handovers in progress, including slow ones.
const ASKED_MAX: usize = 256;

/// Time without a release after which the owner is reminded and the handover counts as slow.
pub(crate) const REMIND: Duration = Duration::from_secs(2);

/// The handovers that this leader has requested.
#[derive(Default)]
pub(crate) struct Handovers {
    requested: BTreeMap<ClusterId, Requested>,
    calls: FuturesUnordered<BoxFuture<'static, ()>>,
}

struct Requested {
    epoch: u64,
    first: Instant,
    last: Instant,
}

impl Handovers {
    /// Requests as many of `moves` as the limits allow, and forgets those that are done or no longer planned.
    pub(crate) fn request(
        &mut self,
        handle: &Handle,
        moves: &[Move],
        cache: &StateCache,
        patience: Duration,
    ) {
        let planned: BTreeMap<ClusterId, u64> = moves.iter().map(|one| (one.cluster, one.epoch)).collect();
        let goes_on =
            |cluster: &ClusterId, requested: &Requested| planned.get(cluster) == Some(&requested.epoch);
        self.requested.retain(|cluster, requested| {
            cache.is_owned(*cluster, requested.epoch) && goes_on(cluster, requested)
        });
        let now = Instant::now();
        let mut quick =
            self.requested.values().filter(|requested| now.duration_since(requested.first) < REMIND).count();
        for one in moves {
            let full = quick >= AT_A_TIME || self.requested.len() >= ASKED_MAX;
            match self.requested.get_mut(&one.cluster) {
                Some(requested) if now.duration_since(requested.last) < REMIND => continue,
                Some(requested) => requested.last = now,
                None if full => continue,
                None => {
                    quick += 1;
                    self.requested.insert(one.cluster, Requested { epoch: one.epoch, first: now, last: now });
                }
            }
            self.calls.push(Box::pin(call(handle.clone(), one.clone(), now + patience)));
        }
    }

    /// Drives the RPCs. Resolves when one ends, and never if there is none. Cancel safe.
    pub(crate) async fn progress(&mut self) {
        if self.calls.next().await.is_none() {
            std::future::pending().await
        }
    }
}

async fn call(handle: Handle, one: Move, deadline: Instant) {
    let Some(from) = one.from else { return };
    let request = ReleaseRequest { cluster: one.cluster, epoch: one.epoch, reason: one.reason.into() };
    if let Err(error) = handle.call(from, method::RELEASE, request.encode_to_vec().into(), deadline).await {
        tracing::debug!(cluster = %one.cluster, member = %from, %error, "handover request failed");
    }
}
