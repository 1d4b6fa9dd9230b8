//! Reloads certificates and keys without a restart.
//!
//! Files are polled rather than watched, because tools replace them in many ways: in place, by renaming, or by switching a symlink. An
//! inconsistent set, such as a new certificate with the old key, is logged and ignored until the files change again. Open connections keep
//! their certificates.

use std::{path::PathBuf, time::Duration};

use futures::future::{OptionFuture, join, join_all};
use tokio_util::sync::CancellationToken;

use crate::{Error, barbican};

/// A set of files to reload when they change.
pub(crate) struct ReloadJob {
    /// A description for the log.
    pub(crate) what: &'static str,
    /// The files to poll.
    pub(crate) files: Vec<PathBuf>,
    /// The poll interval.
    pub(crate) interval: Duration,
    /// Loads the files.
    pub(crate) load: Box<dyn Fn() -> Result<(), Error> + Send + Sync>,
}

/// Polls the files, and Barbican if it holds the master keys, until `stop`.
pub(crate) async fn run(jobs: Vec<ReloadJob>, keys: Option<barbican::KeyPoller>, stop: CancellationToken) {
    let files = join_all(jobs.iter().map(poll));
    let keys = OptionFuture::from(keys.map(barbican::KeyPoller::run));
    tokio::select! {
        () = stop.cancelled() => {}
        _ = join(files, keys) => {}
    }
}

async fn poll(job: &ReloadJob) {
    let mut seen = read(&job.files).await;
    // The files may have changed since startup read them: joining can take minutes.
    if let Err(error) = (job.load)() {
        tracing::warn!(what = job.what, %error, "failed to reload; keeping the version loaded at startup");
    }
    loop {
        tokio::time::sleep(job.interval).await;
        let now = read(&job.files).await;
        if now == seen {
            continue;
        }
        seen = now;
        match (job.load)() {
            Ok(()) => tracing::info!(what = job.what, "reloaded changed files"),
            Err(error) => tracing::warn!(what = job.what, %error, "failed to reload changed files; keeping the previous version"),
        }
    }
}

async fn read(files: &[PathBuf]) -> Vec<Option<Vec<u8>>> {
    let mut contents = Vec::new();
    for file in files {
        contents.push(tokio::fs::read(file).await.ok());
    }
    contents
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    };

    use super::*;

    #[tokio::test]
    async fn files_reload_once_at_start_and_then_on_change() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("a.pem");
        std::fs::write(&file, "one").unwrap();
        let taken = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&taken);
        let load = move || {
            count.fetch_add(1, Ordering::SeqCst);
            Ok(())
        };
        let interval = Duration::from_millis(5);
        let job = ReloadJob { what: "a test", files: vec![file.clone()], interval, load: Box::new(load) };
        let stop = CancellationToken::new();
        let task = tokio::spawn(run(vec![job], None, stop.clone()));
        let until = async |wanted: usize| {
            while taken.load(Ordering::SeqCst) < wanted {
                tokio::time::sleep(interval).await;
            }
        };
        tokio::time::sleep(interval * 10).await;
        assert_eq!(taken.load(Ordering::SeqCst), 1);
        std::fs::write(&file, "two").unwrap();
        until(2).await;
        let new = directory.path().join("new.pem");
        std::fs::write(&new, "three").unwrap();
        std::fs::rename(&new, &file).unwrap();
        until(3).await;
        stop.cancel();
        task.await.unwrap();
    }
}
