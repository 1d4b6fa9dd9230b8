//! Leader task that replicates the configured event retention. If members are configured differently,
//! retention changes with the leader.

use std::{sync::Arc, time::Duration};

use model::{
    command::{Command, EventsKeep},
    event,
    meta::Meta,
};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::{error::TaskError, shared::Shared};

/// Interval between checks.
const INTERVAL: Duration = Duration::from_secs(5);

/// Runs until `stop`.
pub(crate) async fn run(shared: Arc<Shared>, stop: CancellationToken) {
    let Some((keep, backlog)) = shared.settings.events else { return stop.cancelled().await };
    loop {
        if shared.leads()
            && let Err(error) = sync_retention(&shared, EventsKeep { keep, backlog }).await
        {
            tracing::debug!(%error, "failed to check the event retention");
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = sleep(INTERVAL) => {}
        }
    }
}

async fn sync_retention(shared: &Shared, wanted: EventsKeep) -> Result<(), TaskError> {
    let meta = Meta::read(&*shared.view().await?)?;
    if event::bounds(&meta) == (wanted.keep, wanted.backlog) {
        return Ok(());
    }
    if let Err(refusal) = shared.write(Command::EventsKeep(wanted)).await? {
        tracing::warn!(reason = refusal.message, "the configured event retention was refused");
    }
    Ok(())
}
