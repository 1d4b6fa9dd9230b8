//! Writes the files that members and tools are given.

use std::{fs, path::Path};

use crate::Error;

/// Writes a file, creating its directory. Returns its path, as an argument or a setting takes it.
pub(crate) fn write(path: &Path, content: &str) -> Result<String, Error> {
    path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, content)).map_err(Error::file("write", path))?;
    Ok(path.display().to_string())
}
