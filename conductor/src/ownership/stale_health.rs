//! Leader task that marks the health of unpolled clusters as unknown.
//!
//! A cluster with no owner, or with a silent one that cannot be replaced, would keep showing its last health.
//! The next poll by an owner restores it. Silence is measured from this term's grants, so a new leader starts
//! counting from zero.

use std::{sync::Arc, time::Duration};

use model::{
    MemberId, View,
    cluster::{self, Health},
    command::{Command, HealthLapse, Lapsed},
    ownership::{self, Ownership},
    tables::Fault,
};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::{error::TaskError, ownership::grants::Grants, shared::Shared};

/// Interval between checks.
const INTERVAL: Duration = Duration::from_secs(5);

/// Most clusters in one entry.
const BATCH: usize = 256;

/// Runs until `stop`.
pub(crate) async fn run(shared: Arc<Shared>, grants: Arc<Grants>, stop: CancellationToken) {
    // The current term, and when this task first saw it.
    let mut vacant: Option<(u64, Instant)> = None;
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = sleep(INTERVAL) => {}
        }
        let Some(term) = grants.term() else {
            vacant = None;
            continue;
        };
        let since = match vacant {
            Some((known, since)) if known == term => since,
            _ => Instant::now(),
        };
        vacant = Some((term, since));
        if let Err(error) = mark_unknown(&shared, &grants, since).await {
            tracing::debug!(%error, "failed to check for clusters with stale health");
        }
    }
}

async fn mark_unknown(shared: &Shared, grants: &Grants, since: Instant) -> Result<(), TaskError> {
    let view = shared.view().await?;
    let lapsed = raft::platform::blocking(|| find_stale(shared, grants, since, &*view))?;
    for batch in lapsed.chunks(BATCH) {
        let lapse = HealthLapse { clusters: batch.to_vec() };
        if let Err(refusal) = shared.write(Command::HealthLapse(lapse)).await? {
            tracing::debug!(reason = refusal.message, "cannot mark stale health as unknown yet");
        }
    }
    Ok(())
}

fn find_stale(
    shared: &Shared,
    grants: &Grants,
    since: Instant,
    view: &dyn View,
) -> Result<Vec<Lapsed>, Fault> {
    let patience = shared.settings.unseen;
    let mut lapsed = Vec::new();
    if since.elapsed() >= patience {
        let now_ms = shared.handle.now_ms();
        let patience_ms = u64::try_from(patience.as_millis()).unwrap_or(u64::MAX);
        for row in ownership::query::unowned(view, usize::MAX)? {
            if row.since_ms.saturating_add(patience_ms) <= now_ms {
                lapsed.extend(stale_entry(view, &row, "it has no owner")?);
            }
        }
    }
    for member in model::member::query::all(view)? {
        if grants.silence(member.id()).is_some_and(|silence| silence >= patience) {
            let why = format!("its owner, member {}, is unresponsive", member.number);
            for row in ownership::query::by_member(view, MemberId(member.number), usize::MAX)? {
                lapsed.extend(stale_entry(view, &row, &why)?);
            }
        }
    }
    Ok(lapsed)
}

/// Returns the update for a cluster, unless its health is already unknown.
fn stale_entry(view: &dyn View, row: &Ownership, why: &str) -> Result<Option<Lapsed>, Fault> {
    let Some(cluster) = cluster::query::by_id(view, row.cluster)? else { return Ok(None) };
    let health = cluster.observed.and_then(|observed| observed.health);
    let claims = health.is_some_and(|health| health != i32::from(Health::Unknown));
    Ok(claims.then(|| Lapsed {
        cluster: row.cluster,
        epoch: row.epoch,
        reason: format!("the cluster is not being polled: {why}"),
    }))
}
