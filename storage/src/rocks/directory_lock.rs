//! The exclusive lock on a data directory.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::path::Path;

use rustix::fs::{FlockOperation, flock};

use crate::error::Error;
use crate::rocks::files;

const LOCK: &str = "LOCK";

/// Locks the directory's `LOCK` file with `flock` until it is dropped.
pub(crate) struct DirectoryLock(File);

impl DirectoryLock {
    /// Takes the lock without waiting, and writes this process's ID into the file.
    pub(crate) fn acquire(root: &Path) -> Result<Self, Error> {
        let path = root.join(LOCK);
        let mut file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .read(true)
            .write(true)
            .open(&path)
            .map_err(files::failed("opening", &path))?;
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {}
            Err(rustix::io::Errno::WOULDBLOCK) => {
                let process = fs::read_to_string(&path).unwrap_or_default();
                return Err(Error::Locked {
                    directory: root.display().to_string().into(),
                    holder: process.trim().into(),
                });
            }
            Err(error) => return Err(Error::io(format!("locking {}", path.display()), &error.into())),
        }
        file.set_len(0)
            .and_then(|()| writeln!(file, "process {}", std::process::id()))
            .map_err(files::failed("writing", &path))?;
        Ok(Self(file))
    }

    pub(crate) const fn file(&self) -> &File {
        &self.0
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // Closing the file is not enough: a child process that is being spawned shares the descriptor until
        // it calls exec.
        if let Err(error) = flock(&self.0, FlockOperation::Unlock) {
            tracing::warn!(%error, "failed to unlock the data directory");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drop_unlocks_while_a_copy_of_the_descriptor_is_open() {
        let directory = tempfile::tempdir().unwrap();
        let lock = DirectoryLock::acquire(directory.path()).unwrap();
        let _inherited = lock.file().try_clone().unwrap();
        assert!(matches!(DirectoryLock::acquire(directory.path()), Err(Error::Locked { .. })));
        drop(lock);
        DirectoryLock::acquire(directory.path()).unwrap();
    }
}
