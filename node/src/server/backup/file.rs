//! Writes a backup file atomically: it appears under its name only when it is complete and synced.

use std::{
    ffi::OsString,
    fs::{self, File},
    io::{self, ErrorKind, Write},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use tempfile::NamedTempFile;

/// The suffix of an unfinished file. Its name begins with a dot and the final name.
pub(super) const PARTIAL: &str = ".partial";

/// The free space that a backup must leave on a member's file system, so that it never raises the space alarm
/// or stops the member.
#[derive(Clone, Debug)]
pub(crate) struct Reserve {
    pub(crate) data_dir: PathBuf,
    pub(crate) bytes: u64,
}

/// An unfinished backup file with mode 0600. Dropping it removes it.
#[derive(Debug)]
pub(crate) struct Target {
    file: NamedTempFile,
    path: PathBuf,
    replace: bool,
    /// 0 on another file system than the member's.
    reserve: u64,
}

impl Target {
    /// Starts the file at `path`. An existing one is an error unless `replace` is set, and stays intact until
    /// [`Self::finish`].
    pub(crate) fn create(path: &Path, replace: bool) -> io::Result<Self> {
        match fs::symlink_metadata(path) {
            // Renaming over a device or a link would destroy it instead of writing to it.
            Ok(existing) if !existing.is_file() => {
                return Err(io::Error::other("it is not a regular file; name a new file"));
            }
            Ok(_) if !replace => {
                return Err(io::Error::new(ErrorKind::AlreadyExists, "the file exists; --force replaces it"));
            }
            _ => {}
        }
        let ends_with_slash = path.as_os_str().as_encoded_bytes().ends_with(b"/");
        let name = match path.file_name() {
            Some(name) if !ends_with_slash => name,
            _ => return Err(io::Error::other("it names a directory; name a new file")),
        };
        let mut prefix = OsString::from(".");
        prefix.push(name);
        prefix.push(".");
        fs::metadata(directory(path))?;
        let file = tempfile::Builder::new().prefix(&prefix).suffix(PARTIAL).tempfile_in(directory(path))?;
        Ok(Self { file, path: path.to_owned(), replace, reserve: 0 })
    }

    /// Makes writes fail before they use up a member's reserve.
    pub(crate) fn respect(&mut self, reserve: &Reserve) -> io::Result<()> {
        if self.file.as_file().metadata()?.dev() == fs::metadata(&reserve.data_dir)?.dev() {
            self.reserve = reserve.bytes;
        }
        Ok(())
    }

    /// Syncs the file and gives it its name, durably.
    pub(crate) fn finish(self) -> io::Result<()> {
        self.file.as_file().sync_all()?;
        if self.replace {
            self.file.persist(&self.path)?;
        } else {
            self.file.persist_noclobber(&self.path)?;
        }
        File::open(directory(&self.path))?.sync_all()
    }

    fn require_space(&self, bytes: u64) -> io::Result<()> {
        let space = rustix::fs::fstatvfs(self.file.as_file())?;
        let reserve = self.reserve.min(space.f_blocks.saturating_mul(space.f_frsize) / 2);
        if space.f_blocks > 0 && space.f_bavail.saturating_mul(space.f_frsize) < reserve.saturating_add(bytes)
        {
            let reason = "the backup would use the member's reserve of free space \
                          (member.space_reserve_bytes); write it to another disk";
            return Err(io::Error::new(ErrorKind::StorageFull, reason));
        }
        Ok(())
    }
}

impl Write for Target {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.reserve > 0 {
            self.require_space(bytes.len() as u64)?;
        }
        self.file.as_file_mut().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn directory(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfinished_file_leaves_the_old_one_and_nothing_else() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("b");
        fs::write(&path, "old").unwrap();
        assert_eq!(Target::create(&path, false).unwrap_err().kind(), ErrorKind::AlreadyExists);
        Target::create(&path, true).unwrap().write_all(b"new").unwrap();
        assert_eq!(
            (fs::read_to_string(&path).unwrap().as_str(), fs::read_dir(directory.path()).unwrap().count()),
            ("old", 1)
        );
        let mut target = Target::create(&path, true).unwrap();
        target.write_all(b"new").unwrap();
        target.finish().unwrap();
        assert_eq!(
            (fs::read_to_string(&path).unwrap().as_str(), fs::metadata(&path).unwrap().mode() & 0o777),
            ("new", 0o600)
        );
    }

    #[test]
    fn file_that_appears_meanwhile_is_not_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("b");
        let target = Target::create(&path, false).unwrap();
        fs::write(&path, "other").unwrap();
        assert_eq!(target.finish().unwrap_err().kind(), ErrorKind::AlreadyExists);
        assert_eq!(fs::read_to_string(&path).unwrap(), "other");
    }
}
