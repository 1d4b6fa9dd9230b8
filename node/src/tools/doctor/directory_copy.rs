//! A private, temporary copy of a data directory.
//!
//! Opening a store takes its lock, raises its incarnation and replays its log. On a copy, the server's own
//! code can do all that without touching the original. Table files are large and never modified, so they are
//! linked instead of copied.

use std::{
    fs::{self, Permissions},
    io::{self, ErrorKind},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink},
    path::{Path, PathBuf},
};

use rustix::fs::{Access, access};
use tempfile::TempDir;

/// The member's own files beside its databases are smaller. An operator's, such as a backup, may not be.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// The copy, which is deleted when this is dropped.
pub(super) struct DirectoryCopy(TempDir);

impl DirectoryCopy {
    /// Creates an empty copy.
    pub(super) fn new() -> io::Result<Self> {
        let create = |parent| {
            tempfile::Builder::new()
                .prefix("jeroboam-doctor-")
                .permissions(Permissions::from_mode(0o700))
                .tempdir_in(parent)
        };
        // A container with a read-only root can write only to the second.
        create(std::env::temp_dir())
            .or_else(|error| create(PathBuf::from("/dev/shm")).map_err(|_| error))
            .map(Self)
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    /// Copies the identity, the markers and the databases. A missing directory is an empty one.
    pub(super) fn fill(&self, original: &Path) -> io::Result<()> {
        let entries = match fs::read_dir(std::path::absolute(original)?) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            entries => entries.map_err(at(original))?,
        };
        for entry in entries {
            let entry = entry?;
            let from = entry.path();
            let to = self.path().join(entry.file_name());
            let name = entry.file_name().to_string_lossy().into_owned();
            let Ok(metadata) = from.metadata() else { continue };
            if metadata.is_dir() && (name == "log" || name.starts_with("state-")) {
                copy_database(&from, &to)?;
            } else if metadata.is_file()
                && metadata.len() <= MAX_FILE_BYTES
                && name.chars().all(|c| c.is_ascii_uppercase() || c == '_')
            {
                // These two are written in place, and the others are replaced.
                if name == "LOCK" || name == "WATERMARK" {
                    require_writable(&from)?;
                }
                fs::copy(&from, to).map_err(at(&from))?;
            }
        }
        Ok(())
    }
}

fn copy_database(from: &Path, to: &Path) -> io::Result<()> {
    require_writable(from)?;
    fs::create_dir(to)?;
    for entry in fs::read_dir(from).map_err(at(from))? {
        let entry = entry?;
        let from = entry.path();
        let to = to.join(entry.file_name());
        if from.extension().is_some_and(|extension| extension == "sst") {
            symlink(&from, to)?;
        } else if from.is_file() {
            fs::copy(&from, to).map_err(at(&from))?;
        }
    }
    Ok(())
}

fn require_writable(path: &Path) -> io::Result<()> {
    access(path, Access::WRITE_OK).map_err(|error| at(path)(error.into()))
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// Returns whether a process holds the directory's lock. Trying the lock instead could make a starting member
/// fail.
pub(super) fn is_locked(directory: &Path) -> bool {
    let lock = directory.join("LOCK");
    let Ok(metadata) = lock.metadata() else { return false };
    let Ok(holder) = fs::read_to_string(&lock) else { return false };
    let Ok(locks) = fs::read_to_string("/proc/locks") else { return false };
    let process = holder.trim().trim_start_matches("process ");
    let inode = format!(":{}", metadata.ino());
    locks.lines().any(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [_, "FLOCK", _, _, owner, file, ..] = fields.as_slice() else { return false };
        *owner == process && file.ends_with(&inode)
    })
}
