//! Writes files that only their owner can read, completely or not at all.

use std::{
    fs::File,
    io::{self, Write as _},
    os::unix::fs::{MetadataExt as _, fchown},
    path::Path,
};

use tempfile::NamedTempFile;

/// An existing file is an error.
pub(crate) fn create(path: &Path, text: &str) -> io::Result<()> {
    write(path, text, |file, path| Ok(file.persist_noclobber(path)?))
}

/// An existing file is replaced.
pub(crate) fn replace(path: &Path, text: &str) -> io::Result<()> {
    write(path, text, |file, path| Ok(file.persist(path)?))
}

/// Replaces a file that must exist, and keeps its owner and mode.
pub(crate) fn rewrite(path: &Path, text: &str) -> io::Result<()> {
    let former = path.metadata()?;
    write(&path.canonicalize()?, text, |file, path| {
        fchown(file.as_file(), Some(former.uid()), Some(former.gid()))?;
        file.as_file().set_permissions(former.permissions())?;
        Ok(file.persist(path)?)
    })
}

fn write(
    path: &Path,
    text: &str,
    persist: impl FnOnce(NamedTempFile, &Path) -> io::Result<File>,
) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let directory = path.parent().unwrap_or(&path);
    let mut file = NamedTempFile::new_in(directory)?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    persist(file, &path)?;
    File::open(directory)?.sync_all()
}
