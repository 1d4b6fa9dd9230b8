//! Reloads certificates and keys without a restart.
//!
//! Files are polled rather than watched, because tools replace them in many ways: in place, by renaming, or
//! by switching a symlink. A set that a start would refuse, such as a new certificate with the old key, is
//! logged and ignored. It is tried again at every poll, because the obstacle may be the clock or the Raft
//! group's state. Open connections keep their certificates.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use futures::future::{join, join_all};
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use crate::{
    Error,
    base::{error::one_line, last_error::LastError},
};

/// The descriptions of the jobs whose failure makes a restart unsafe.
pub(crate) const MASTER_KEYS: &str = "master keys";
pub(crate) const PEER_CERTIFICATES: &str = "peer certificates";

/// The time that a tool is assumed to need for replacing files that belong together.
const REPLACEMENT_TIME: Duration = Duration::from_millis(500);

/// Puts checked files into use. It cannot fail, so several jobs can take effect together or not at all.
pub(crate) type Apply = Box<dyn FnOnce() + Send>;

/// A set of files to reload when they change, and at a configuration reload.
#[derive(Clone, derive_more::Debug)]
#[debug("ReloadJob({what:?}, ..)")]
pub(crate) struct ReloadJob {
    /// A description for the log.
    pub(crate) what: &'static str,
    /// The reason why the present files are not in use.
    pub(crate) refusal: LastError,
    files: Vec<PathBuf>,
    interval: Duration,
    prepare: Arc<dyn Fn() -> Result<Apply, Error> + Send + Sync>,
}

impl ReloadJob {
    /// Creates a job that polls `files` every `interval`. `prepare` reads and checks them without changing
    /// anything.
    pub(crate) fn new<A: FnOnce() + Send + 'static>(
        what: &'static str,
        files: Vec<PathBuf>,
        interval: Duration,
        prepare: impl Fn() -> Result<A, Error> + Send + Sync + 'static,
    ) -> Self {
        Self {
            what,
            refusal: LastError::default(),
            files,
            interval,
            prepare: Arc::new(move || prepare().map(|apply| Box::new(apply) as Apply)),
        }
    }

    pub(crate) fn reads(&self, path: &Path) -> bool {
        self.files.iter().any(|file| file == path)
    }

    /// Reads and checks the files. It blocks.
    ///
    /// # Errors
    /// Fails if they must not replace the version in use.
    pub(crate) fn prepare(&self) -> Result<Apply, Error> {
        let prepared = (self.prepare)();
        self.refusal.set(prepared.as_ref().err().map(ToString::to_string));
        prepared
    }

    async fn load(&self) -> anyhow::Result<()> {
        let job = self.clone();
        let apply = spawn_blocking(move || job.prepare()).await??;
        apply();
        Ok(())
    }
}

/// Calls `load`, and again after a pause if it refuses certificates. A start may come between the copies of a
/// new key and of its certificate, and has no earlier version to keep.
///
/// # Errors
/// Returns the error of the last attempt.
pub(crate) async fn load_at_start<T>(load: impl Fn() -> Result<T, Error>) -> Result<T, Error> {
    match load() {
        Err(Error::Certificates(_)) => {
            tokio::time::sleep(REPLACEMENT_TIME).await;
            load()
        }
        result => result,
    }
}

/// Polls the files until `stop`. `poll_others` does the same for sources that are not files.
pub(crate) async fn run(jobs: Vec<ReloadJob>, poll_others: impl Future, stop: CancellationToken) {
    let poll_files = join_all(jobs.iter().map(poll));
    tokio::select! {
        () = stop.cancelled() => {}
        _ = join(poll_files, poll_others) => {}
    }
}

async fn poll(job: &ReloadJob) {
    // The first round always loads: the files may have changed since startup read them, and joining can take
    // minutes.
    let mut seen = None;
    let mut failure = None;
    loop {
        let now = Some(read(&job.files).await);
        if now != seen || failure.is_some() || job.refusal.get().is_some() {
            let result = job.load().await.err().map(|error| one_line(&error));
            match &result {
                None if seen.is_some() => tracing::info!(what = job.what, "reloaded changed files"),
                Some(error) if now != seen || result != failure => {
                    tracing::warn!(
                        what = job.what,
                        %error,
                        "failed to reload changed files; keeping the previous version"
                    );
                }
                _ => {}
            }
            seen = now;
            failure = result;
        }
        tokio::time::sleep(job.interval).await;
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
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_start_outlasts_the_replacement_of_a_key_and_its_certificate() {
        let began = tokio::time::Instant::now();
        let replaced_after = |time: Duration| {
            let mismatch = || Error::Certificates("the key does not match".to_owned());
            move || if began.elapsed() < time { Err(mismatch()) } else { Ok(()) }
        };
        load_at_start(replaced_after(Duration::from_millis(100))).await.unwrap();
        let error = load_at_start(replaced_after(Duration::from_secs(60))).await.unwrap_err();
        assert_eq!(error.to_string(), "the key does not match");
    }

    #[tokio::test]
    async fn files_reload_once_at_start_and_then_on_change() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("a.pem");
        std::fs::write(&file, "one").unwrap();
        let taken = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&taken);
        let load = move || {
            count.fetch_add(1, Ordering::SeqCst);
            Ok(|| ())
        };
        let interval = Duration::from_millis(5);
        let job = ReloadJob::new("a test", vec![file.clone()], interval, load);
        let stop = CancellationToken::new();
        let task = tokio::spawn(run(vec![job], async {}, stop.clone()));
        let until = async |wanted: usize| {
            while taken.load(Ordering::SeqCst) < wanted {
                tokio::time::sleep(interval).await;
            }
        };
        until(1).await;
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
