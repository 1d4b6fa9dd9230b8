//! Reads and writes the text files of members and tools.

use std::{fs, path::Path};

use crate::Error;

/// Writes a file, creating its directory. Returns its path, as an argument or a setting takes it.
pub(crate) fn write(path: &Path, content: &str) -> Result<String, Error> {
    path.parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::write(path, content))
        .map_err(Error::file("write", path))?;
    Ok(path.display().to_string())
}

/// Reads a file.
pub(crate) fn read(path: &Path) -> Result<String, Error> {
    fs::read_to_string(path).map_err(Error::file("read", path))
}
