//! The backup of the members that a commit needs. With only an older one, a restore would leave the cluster
//! in neither Magnum nor Jeroboam.

use std::{
    fs::File,
    io::{BufReader, Write as _},
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, Result, anyhow};
use futures::StreamExt as _;
use raft::platform::{OsWallClock, WallClock as _};
use storage::backup::Reader;
use tokio::{sync::OnceCell, time::timeout};

use super::members::Members;
use crate::server::backup::Target;

/// For the start and for each part. A member may first wait for another backup and for a quorum.
const SILENCE_LIMIT: Duration = Duration::from_secs(90);

/// One file for all clusters of a run. They were managed before it began.
#[derive(Debug)]
pub(crate) struct Backup {
    path: PathBuf,
    saved: OnceCell<Result<(), String>>,
}

impl Backup {
    /// The name has the time, because a repeated run must not replace the backup of an earlier one.
    pub(crate) fn in_directory(directory: &Path) -> Self {
        let name = format!("jeroboam-before-commit-{}.backup", OsWallClock.now_ms());
        Self { path: directory.join(name), saved: OnceCell::new() }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Only the first call does the work.
    pub(super) async fn save(&self, members: &Members) -> Result<()> {
        let save = || async { self.download(members).await.map_err(|error| format!("{error:#}")) };
        self.saved.get_or_init(save).await.clone().map_err(|reason| {
            anyhow!("{}: {reason}; choose another --backup-dir, or give --no-backup", self.path.display())
        })
    }

    async fn download(&self, members: &Members) -> Result<()> {
        let silent = "the members have stopped responding";
        let mut target = Target::create(&self.path, false)?;
        let mut body = timeout(SILENCE_LIMIT, members.0.open("/jeroboam/backup")).await.context(silent)??;
        while let Some(part) = timeout(SILENCE_LIMIT, body.next()).await.context(silent)? {
            target.write_all(&part?)?;
        }
        target.finish()?;
        let verified = Reader::open(BufReader::new(File::open(&self.path)?)).and_then(Reader::verify);
        if verified.is_err() {
            std::fs::remove_file(&self.path)?;
        }
        verified?;
        Ok(())
    }
}
