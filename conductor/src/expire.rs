//! Leader task that expires overdue records by log time, at most once a second.
//!
//! It also counts open and stuck operations every ten seconds, so that scraping metrics costs no scan.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use model::{
    View,
    command::{Command, Expire},
    operation::{self, stuck::stuck},
    tables::Fault,
};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::{error::TaskError, shared::Shared};

/// Interval between checks.
const INTERVAL: Duration = Duration::from_secs(1);

/// Checks between two counts.
const COUNT_EVERY: u32 = 10;

/// Most open operations scanned for one count.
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
            continue;
        }
        if checks.is_multiple_of(COUNT_EVERY)
            && let Err(error) = count(&shared).await
        {
            tracing::debug!(%error, "failed to count open operations");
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
    // Apply never refuses this; a stale leader's proposal finds nothing due. After a full entry more may be
    // due, so repeat at once.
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
    Ok(())
}
