//! Backups of a running member: on request through the control socket (`stream`) or the API (`http`), or into
//! a directory at an interval (`schedule`), from where they may be copied to S3 (`bucket`).
//!
//! [`raft::backup`] takes the consistent view and restores it. A member writes one backup at a time, on a
//! blocking thread, so that neither requests nor Raft wait for it.

mod bucket;
mod file;
pub(crate) mod http;
mod metrics;
pub(crate) mod progress;
mod schedule;
mod state;
pub(crate) mod stream;

use std::{
    io::{self, Write},
    sync::Arc,
    time::Duration,
};

use anyhow::{Result, anyhow, bail};
use raft::{Handle, backup::Backup};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;

pub(crate) use bucket::Bucket;
pub(crate) use file::{Reserve, Target};
pub(crate) use schedule::Scheduler;
pub(crate) use state::{BackupAge, ScheduleState};

use crate::base::config::Config;

/// The time limit for confirming that this member's state is current.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// A backup waits this long for the previous one to end.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts the backups of one member.
#[derive(Clone, Debug)]
pub(crate) struct Backups {
    handle: Handle,
    reserve: Reserve,
    turn: Arc<Semaphore>,
}

/// A backup whose view has been taken.
struct Started {
    backup: Backup,
    turn: OwnedSemaphorePermit,
}

impl Backups {
    pub(crate) fn new(handle: Handle, config: &Config) -> Self {
        let reserve = Reserve { data_dir: config.member.data_dir.clone(), bytes: config.raft.space_reserve };
        Self { handle, reserve, turn: Arc::new(Semaphore::new(1)) }
    }

    async fn start(&self) -> Result<Started> {
        let Ok(Ok(turn)) = timeout(QUEUE_TIMEOUT, self.turn.clone().acquire_owned()).await else {
            bail!("this member is still writing another backup; try again later, or on another member");
        };
        let backup =
            Backup::begin(&self.handle, Instant::now() + READ_TIMEOUT).await.map_err(
                |error| match error {
                    raft::Error::Timeout | raft::Error::NoLeader { .. } => {
                        anyhow!("no quorum confirms that this member's state is current")
                    }
                    other => other.into(),
                },
            )?;
        Ok(Started { backup, turn })
    }
}

impl Started {
    /// Writes the backup on a blocking thread, and returns the output. Dropping the future ends the thread at
    /// its next write.
    async fn write<W: Write + Send + 'static>(self, output: W) -> Result<(storage::backup::Summary, W)> {
        let Self { backup, turn } = self;
        let stop = CancellationToken::new();
        let _stop_on_drop = stop.clone().drop_guard();
        blocking(move || {
            let mut output = Stoppable { output, stop };
            let summary = backup.write(&mut output)?;
            output.flush()?;
            drop(turn);
            anyhow::Ok((summary, output.output))
        })
        .await
    }
}

/// Runs file operations off the runtime's workers; a backup directory may be on a network file system that
/// hangs.
async fn blocking<T: Send + 'static, E: Into<anyhow::Error>>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(move || work().map_err(Into::into)).await?
}

struct Stoppable<W> {
    output: W,
    stop: CancellationToken,
}

impl<W: Write> Write for Stoppable<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.stop.is_cancelled() {
            Err(io::Error::other("the member is stopping"))
        } else {
            self.output.write(bytes)
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}
