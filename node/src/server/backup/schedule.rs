//! Scheduled backups and their retention.
//!
//! Every member with a schedule writes its own files, so there is no leader to lose. The file names are the
//! only record: a restart neither repeats nor postpones a backup, and members can share a directory, because
//! each removes only files with its own group and number.
//!
//! A bucket mirrors those files. An old copy is deleted only after the bucket has all newer ones, and its
//! file only after that. While the bucket fails, the directory therefore holds up to twice as many.

use std::{
    fs,
    io::{self, BufReader, ErrorKind},
    os::unix::fs::DirBuilderExt as _,
    path::PathBuf,
    time::Duration,
};

use anyhow::Context as _;
use jiff::{Timestamp, civil::DateTime, tz::Offset};
use storage::backup::Reader;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use super::{Backups, ScheduleState, Target, blocking, bucket::Bucket, file::PARTIAL};
use crate::base::{
    config::{self, Schedule},
    error::one_line,
};

/// The delay after a failure, unless the interval is shorter.
const RETRY_DELAY: Duration = Duration::from_secs(300);

/// The longest that a slow bucket holds up the next backup. A later round goes on with the missing files.
const COPY_TIMEOUT: Duration = Duration::from_hours(1);

/// The shortest pause between two backups, which also keeps their names apart.
const MIN_PAUSE: Duration = Duration::from_secs(1);

/// A backup waits this many seconds for a starting member to become ready.
const READY_SECONDS: u32 = 60;

const TIME_FORMAT: &str = "%Y%m%dT%H%M%SZ";
const SUFFIX: &str = ".backup";

/// Runs a member's schedule.
pub(crate) struct Scheduler {
    backups: Backups,
    files: Files,
    interval: Duration,
    state: ScheduleState,
    bucket: Option<Bucket>,
}

impl Scheduler {
    /// Creates the scheduler, and adds its metrics to the member's.
    ///
    /// # Errors
    /// Fails if the bucket's settings cannot be used.
    pub(crate) fn new(
        backups: Backups,
        schedule: &Schedule,
        state: ScheduleState,
        app: &api::App,
    ) -> Result<Self, config::Error> {
        let prefix = format!("jeroboam-{}-{}-", backups.handle.cluster(), backups.handle.member());
        app.add_metrics(state.metrics.encoder(schedule.interval));
        let files = Files { directory: schedule.directory.clone(), prefix, keep: schedule.keep };
        let bucket = schedule.bucket.as_ref().map(Bucket::open).transpose()?;
        Ok(Self { backups, files, interval: schedule.interval, state, bucket })
    }

    /// Runs `scheduler`, if there is one, until `stop`.
    pub(crate) async fn run(scheduler: Option<Self>, stop: CancellationToken) {
        if let Some(scheduler) = scheduler {
            stop.run_until_cancelled(scheduler.repeat()).await;
        }
    }

    async fn repeat(&self) {
        self.copy_and_wait(self.first_delay().await).await;
        loop {
            self.wait_until_ready().await;
            let began = Instant::now();
            let saved = self.save().await;
            self.state.save_error.set(saved.as_ref().err().map(one_line));
            let delay = match saved {
                Ok(()) => self.interval.saturating_sub(began.elapsed()),
                Err(error) => {
                    let reason = one_line(&error);
                    self.state.metrics.failures.inc();
                    tracing::error!(
                        directory = %self.files.directory.display(),
                        reason,
                        "the scheduled backup failed"
                    );
                    self.interval.min(RETRY_DELAY)
                }
            };
            self.copy_and_wait(delay.max(MIN_PAUSE)).await;
        }
    }

    /// Brings the bucket up to date, and returns when the next backup is due.
    async fn copy_and_wait(&self, delay: Duration) {
        let due = Instant::now() + delay;
        while let Some(bucket) = &self.bucket {
            let copied = timeout(COPY_TIMEOUT, self.copy(bucket)).await.context("the uploads have timed out");
            let error = copied.flatten().err().map(|error| one_line(&error));
            self.state.copy_error.set(error.clone());
            let Some(reason) = error else { break };
            self.state.metrics.failures.inc();
            tracing::error!(reason, "failed to copy the scheduled backups to the bucket");
            if Instant::now() + RETRY_DELAY >= due {
                break;
            }
            sleep(RETRY_DELAY).await;
        }
        sleep_until(due).await;
    }

    async fn copy(&self, bucket: &Bucket) -> anyhow::Result<()> {
        let files = self.files.clone();
        // The backup itself reports an unreadable directory.
        let all = blocking(move || files.list()).await.unwrap_or_default();
        let newest = Timestamp::from_second(self.state.metrics.last_success.get()).unwrap_or_default();
        let Retention { kept, outdated } = Retention::of(all, newest, self.files.keep);
        for path in &kept {
            bucket.copy(path).await?;
        }
        for path in &outdated {
            bucket.delete(path).await?;
            tokio::fs::remove_file(path).await?;
        }
        Ok(())
    }

    /// Returns the time until the newest file is one interval old. Without a whole one, a backup is due
    /// now, and reports an unreadable directory.
    async fn first_delay(&self) -> Duration {
        let files = self.files.clone();
        let now = timestamp(self.backups.handle.platform().wall.now_ms());
        let Ok(newest) = blocking(move || files.newest_if_whole(now)).await else { return MIN_PAUSE };
        self.state.metrics.last_success.set(newest.as_second());
        self.interval.saturating_sub(now.duration_since(newest).try_into().unwrap_or_default())
    }

    async fn wait_until_ready(&self) {
        for _ in 0..READY_SECONDS {
            if self.backups.handle.unready().is_none() {
                return;
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    async fn save(&self) -> anyhow::Result<()> {
        let began = Instant::now();
        let started = self.backups.start().await?;
        let created = timestamp(started.backup.header().created_ms);
        let path = self.files.path(created);
        let files = self.files.clone();
        let reserve = self.backups.reserve.clone();
        let target = blocking(move || {
            let mut target = files.create(created)?;
            target.respect(&reserve)?;
            io::Result::Ok(target)
        })
        .await?;
        let (summary, target) = started.write(target).await?;
        blocking(move || target.finish()).await?;
        self.state.metrics.last_success.set(created.as_second());
        self.state.metrics.last_duration.set(began.elapsed().as_secs_f64());
        self.state.metrics.last_size.set(summary.bytes);
        tracing::info!(
            file = %path.display(),
            index = summary.header.index,
            bytes = summary.bytes,
            "saved a scheduled backup"
        );
        let keep = self.files.keep * if self.bucket.is_some() { 2 } else { 1 };
        let files = Files { keep, ..self.files.clone() };
        if let Err(error) = blocking(move || files.prune(created)).await {
            self.state.metrics.failures.inc();
            tracing::error!(reason = one_line(&error), "failed to remove old backups");
        }
        Ok(())
    }
}

fn timestamp(unix_ms: u64) -> Timestamp {
    i64::try_from(unix_ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok()).unwrap_or_default()
}

/// One member's files in the backup directory.
#[derive(Clone)]
struct Files {
    directory: PathBuf,
    prefix: String,
    keep: usize,
}

impl Files {
    fn path(&self, created: Timestamp) -> PathBuf {
        self.directory.join(format!("{}{}{SUFFIX}", self.prefix, created.strftime(TIME_FORMAT)))
    }

    fn names(&self) -> io::Result<Vec<String>> {
        fs::read_dir(&self.directory)?
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
            .collect()
    }

    /// Lists the finished backups, oldest first.
    fn list(&self) -> io::Result<Vec<(Timestamp, PathBuf)>> {
        let created = |name: &str| {
            let time =
                DateTime::strptime(TIME_FORMAT, name.strip_prefix(&self.prefix)?.strip_suffix(SUFFIX)?)
                    .ok()?;
            Offset::UTC.to_timestamp(time).ok()
        };
        let mut found: Vec<_> = self
            .names()?
            .iter()
            .filter_map(|name| Some((created(name)?, self.directory.join(name))))
            .collect();
        found.sort();
        Ok(found)
    }

    /// Returns the time of the newest backup, and fails if there is none or it is damaged.
    fn newest_if_whole(&self, now: Timestamp) -> anyhow::Result<Timestamp> {
        // A file from before the clock went back has no known age.
        let newest = self.list()?.into_iter().rfind(|(created, _)| *created <= now);
        let (created, path) = newest.context("there is no backup")?;
        let verified = Reader::open(BufReader::new(fs::File::open(&path)?)).and_then(Reader::verify);
        if let Err(error) = &verified {
            tracing::error!(file = %path.display(), %error, "the newest backup is damaged; taking another");
        }
        verified?;
        Ok(created)
    }

    /// Starts a new file, after removing those that a crash left unfinished.
    fn create(&self, created: Timestamp) -> io::Result<Target> {
        // Not recursive: a missing parent is likely a file system that is not mounted.
        match fs::DirBuilder::new().mode(0o700).create(&self.directory) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }
        let own = format!(".{}", self.prefix);
        for name in self.names()?.iter().filter(|name| name.starts_with(&own) && name.ends_with(PARTIAL)) {
            fs::remove_file(self.directory.join(name))?;
        }
        Target::create(&self.path(created), false)
    }

    /// Removes the outdated backups. `newest` is the time of the one that was just saved.
    fn prune(&self, newest: Timestamp) -> io::Result<()> {
        Retention::of(self.list()?, newest, self.keep).outdated.into_iter().try_for_each(fs::remove_file)
    }
}

/// A member's backups, divided by whether they stay.
struct Retention {
    kept: Vec<PathBuf>,
    outdated: Vec<PathBuf>,
}

impl Retention {
    /// Keeps the last `keep` of a list that is sorted by time. After the clock has gone back, some files are
    /// dated after `newest`. Those count separately, or they would displace every later backup but one.
    fn of(mut all: Vec<(Timestamp, PathBuf)>, newest: Timestamp, keep: usize) -> Self {
        let later = all.split_off(all.partition_point(|(created, _)| *created <= newest));
        let mut retention = Self { kept: Vec::new(), outdated: Vec::new() };
        for files in [all, later] {
            let mut newest_first = files.into_iter().rev().map(|(_, path)| path);
            retention.kept.extend(newest_first.by_ref().take(keep));
            retention.outdated.extend(newest_first);
        }
        retention
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_removes_only_own_old_files() {
        let directory = tempfile::tempdir().unwrap();
        let files =
            Files { directory: directory.path().to_owned(), prefix: "jeroboam-g-1-".to_owned(), keep: 2 };
        let foreign =
            [".jeroboam-g-2-x.partial", "jeroboam-g-1-mine.backup", "jeroboam-g-11-19700101T000001Z.backup"];
        for name in foreign.iter().chain(&[".jeroboam-g-1-x.partial"]) {
            fs::write(directory.path().join(name), "").unwrap();
        }
        // The clock has gone back before the last backup.
        for second in [7, 8, 9, 1, 2, 3] {
            files.create(timestamp(second * 1000)).unwrap().finish().unwrap();
        }
        files.prune(timestamp(3000)).unwrap();
        let mut names = files.names().unwrap();
        names.retain(|name| !foreign.contains(&name.as_str()));
        names.sort();
        assert_eq!(names, [2, 3, 8, 9].map(|second| format!("jeroboam-g-1-19700101T00000{second}Z.backup")));
        assert_eq!(files.names().unwrap().len(), foreign.len() + 4);
    }
}
