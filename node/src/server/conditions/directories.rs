//! Checks that the directories in which a member writes are there and writable.

use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use api::{Condition, Severity};
use futures::future::join_all;
use rustix::fs::{Access, access};
use tokio::{
    task::{JoinHandle, spawn_blocking},
    time::timeout,
};

use super::kind::{self, Refine as _};
use crate::base::config::Config;

/// A file system that takes longer counts as hanging.
const TIMEOUT: Duration = Duration::from_secs(10);

const REMEDY: &str = "mount or create it, and let the member's user write there";
/// An empty directory in its place would hide the loss.
const REMEDY_FOR_DATA: &str = "put it back, or repair its file system; if it is lost, replace the member";

/// The directories of one member.
pub(super) struct Directories(Vec<Directory>);

struct Directory {
    key: &'static str,
    path: PathBuf,
    /// Whether the member creates it when it is missing.
    is_created: bool,
    /// The check that has not returned. It is awaited again, so that a hanging file system holds one thread.
    pending: Option<JoinHandle<io::Result<()>>>,
}

impl Directories {
    pub(super) fn new(config: &Config) -> Self {
        let audit = config.audit.file.as_ref().and_then(|file| std::path::absolute(&file.path).ok());
        let all = [
            ("member.data_dir", Some(config.member.data_dir.as_path()), false),
            ("cluster.record_dir", config.cluster.record_dir.as_deref(), false),
            ("backup.directory", config.backup.as_ref().map(|schedule| schedule.directory.as_path()), true),
            ("audit.file", audit.as_deref().and_then(Path::parent), false),
        ];
        let directory = |(key, path, is_created): (_, Option<&Path>, _)| {
            Some(Directory { key, path: std::path::absolute(path?).ok()?, is_created, pending: None })
        };
        Self(all.into_iter().filter_map(directory).collect())
    }

    pub(super) async fn check(&mut self) -> Vec<Condition> {
        join_all(self.0.iter_mut().map(Directory::check)).await.into_iter().flatten().collect()
    }
}

impl Directory {
    async fn check(&mut self) -> Option<Condition> {
        let path = self.path.clone();
        let is_created = self.is_created;
        let pending = self.pending.get_or_insert_with(|| spawn_blocking(move || probe(&path, is_created)));
        let reason = match timeout(TIMEOUT, pending).await {
            Ok(ended) => {
                self.pending = None;
                ended.map_err(io::Error::other).flatten().err()?.to_string()
            }
            Err(_) => "its file system does not respond".to_owned(),
        };
        let problem =
            format!("the directory {} of {} cannot be used: {reason}", self.path.display(), self.key);
        let (severity, remedy) = if self.key == "member.data_dir" {
            (Severity::Alarm, REMEDY_FOR_DATA)
        } else {
            (Severity::Warning, REMEDY)
        };
        Some(kind::DIRECTORY.raise(severity, problem, remedy).about(self.key))
    }
}

fn probe(path: &Path, is_created: bool) -> io::Result<()> {
    let existing = path.parent().filter(|_| is_created && !path.exists()).unwrap_or(path);
    if !existing.metadata()?.is_dir() {
        return Err(io::ErrorKind::NotADirectory.into());
    }
    Ok(access(existing, Access::WRITE_OK | Access::EXEC_OK)?)
}
