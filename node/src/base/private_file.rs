//! Writes files that only their owner can read, completely or not at all.

use std::{
    fs::File,
    io::{self, Write as _},
    path::Path,
};

use tempfile::{NamedTempFile, PersistError};

/// An existing file is an error.
pub(crate) fn create(path: &Path, text: &str) -> io::Result<()> {
    write(path, text, |file, path| file.persist_noclobber(path))
}

/// An existing file is replaced.
pub(crate) fn replace(path: &Path, text: &str) -> io::Result<()> {
    write(path, text, |file, path| file.persist(path))
}

fn write(
    path: &Path,
    text: &str,
    persist: fn(NamedTempFile, &Path) -> Result<File, PersistError>,
) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let directory = path.parent().unwrap_or(&path);
    let mut file = NamedTempFile::new_in(directory)?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    persist(file, &path)?;
    File::open(directory)?.sync_all()
}
