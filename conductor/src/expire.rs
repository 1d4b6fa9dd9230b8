//! Leader task that expires overdue records by log time, at most once a second.
//!
//! It also counts clusters, open operations and stuck operations every ten seconds, so that scraping metrics costs no scan.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use model::{
    View,
    cluster::Cluster,
    command::{Command, Expire},
    operation::{self, stuck::stuck},
    record,
    tables::{Fault, Visit},
};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::{
    error::TaskError,
    metrics::{Bays, counted_coe},
    shared::Shared,
};

/// Interval between checks.
const INTERVAL: Duration = Duration::from_secs(1);

/// Checks between two counts.
const COUNT_EVERY: u32 = 10;

/// Most clusters, and most open operations, scanned for one count.
const COUNTED_MAX: usize = 20_000;

/// Most records of each kind expired by one entry.
const LIMIT: u32 = 1000;

/// Runs until `stop`.
pub(crate) async fn run(shared: Arc<Shared>, stop: CancellationToken) {
    let mut checks = 0_u32;
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = sleep(INTERVAL) => {}
        }
        if !shared.leads() {
            shared.metrics.set_open(0, BTreeMap::new());
            shared.metrics.set_bays(Bays::new());
            continue;
        }
        if checks.is_multiple_of(COUNT_EVERY)
            && let Err(error) = count(&shared).await
        {
            tracing::debug!(%error, "failed to count clusters and open operations");
        }
        checks = checks.wrapping_add(1);
        if let Err(error) = expire_overdue(&shared).await {
            tracing::debug!(%error, "failed to expire overdue records");
        }
    }
}

async fn expire_overdue(shared: &Shared) -> Result<(), TaskError> {
    let view = shared.view().await?;
    if !operation::query::expire_due(&*view, shared.handle.now_ms())? {
        return Ok(());
    }
    // Apply never refuses this; a stale leader's proposal finds nothing due. After a full entry more may be due, so repeat at once.
    model::fault_point!("expire::entry::before");
    while let Ok(done) = shared.write(Command::Expire(Expire { limit: LIMIT })).await? {
        model::fault_point!("expire::entry::after", Err(raft::Error::Timeout.into()));
        if done.number < u64::from(LIMIT) {
            break;
        }
    }
    Ok(())
}

async fn count(shared: &Shared) -> Result<(), TaskError> {
    let view = shared.view().await?;
    Ok(raft::platform::blocking(|| count_in(shared, &*view))?)
}

fn count_in(shared: &Shared, view: &(impl View + ?Sized)) -> Result<(), Fault> {
    let now_ms = shared.handle.now_ms();
    let open = operation::query::all_open(view, COUNTED_MAX)?;
    let mut found = BTreeMap::new();
    for operation in &open {
        if let Some(stuck) = stuck(view, operation, now_ms)? {
            *found.entry(stuck).or_insert(0) += 1;
        }
    }
    shared.metrics.set_open(open.len(), found);
    shared.metrics.set_bays(bays(view, COUNTED_MAX)?);
    Ok(())
}

/// Counts up to `limit` clusters by status and COE.
fn bays(view: &(impl View + ?Sized), limit: usize) -> Result<Bays, Fault> {
    let (mut bays, mut left) = (Bays::new(), limit);
    record::each(view, &mut |cluster: Cluster| {
        if left == 0 {
            return Visit::Stop;
        }
        left -= 1;
        *bays.entry((cluster.status(), counted_coe(&cluster.coe))).or_default() += 1;
        Visit::Continue
    })?;
    Ok(bays)
}

#[cfg(test)]
mod tests {
    use model::{MemoryTables, cluster::Status, id::ClusterId};
    use uuid::Uuid;

    use super::*;

    #[test]
    fn clusters_are_counted_by_status_and_engine() {
        let mut tables = MemoryTables::default();
        let kinds =
            [(Status::CreateComplete, "swarm-mode"), (Status::CreateComplete, "swarm-mode"), (Status::UpdateFailed, "what-is-this")];
        for (number, (status, coe)) in (1_u128..).zip(kinds) {
            let id = ClusterId::new(Uuid::from_u128(number));
            let cluster = Cluster { id, coe: coe.to_owned(), status: status.into(), ..Cluster::default() };
            record::replace(&mut tables, None, &cluster);
        }
        let all = [((Status::CreateComplete, "swarm-mode"), 2), ((Status::UpdateFailed, "other"), 1)];
        assert_eq!(bays(&tables, 10).unwrap(), Bays::from(all));
        assert_eq!(bays(&tables, 2).unwrap().values().sum::<u64>(), 2, "no more than it is allowed to look at");
    }
}
