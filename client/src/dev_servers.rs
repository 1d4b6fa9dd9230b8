//! The development servers that this user is running, so that the tenants' commands find one without flags.
//!
//! Each locks a file with its URL and token. A file without a lock is that of a killed server,
//! whose port may be another program's by now, so its token is not used.

use std::{
    fs::{self, DirBuilder, File, TryLockError},
    io::{self, Write as _},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

const SUFFIX: &str = ".json";
/// A server locks its file before it writes it, so an empty file without a lock may be that of a server which
/// is starting.
const EMPTY: u64 = 0;

/// One server.
#[derive(Serialize, Deserialize)]
pub struct Entry {
    /// Its API.
    pub url: String,
    /// Its static token.
    pub token: String,
    /// Without symbolic links.
    pub data_dir: PathBuf,
}

fn directory() -> Option<PathBuf> {
    let state = match std::env::var_os("XDG_STATE_HOME").map(PathBuf::from) {
        Some(path) if path.is_absolute() => path,
        _ => std::env::home_dir()?.join(".local/state"),
    };
    Some(state.join("jeroboam/dev"))
}

fn files(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let paths = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.filter(|path| path.to_string_lossy().ends_with(SUFFIX))
}

fn is_locked(path: &Path) -> bool {
    File::open(path).is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Lists a server until the result is dropped, and removes the files of killed ones.
pub fn add(entry: &Entry) -> io::Result<NamedTempFile> {
    let directory = directory().ok_or_else(|| io::Error::other("there is no home directory"))?;
    DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
    for path in files(&directory) {
        let is_written = fs::metadata(&path).is_ok_and(|file| file.len() != EMPTY);
        if is_written && !is_locked(&path) {
            // Another server may have removed it first.
            let _gone = fs::remove_file(path);
        }
    }
    let mut file = tempfile::Builder::new().prefix("server-").suffix(SUFFIX).tempfile_in(&directory)?;
    file.as_file().lock()?;
    file.write_all(&serde_json::to_vec(entry)?)?;
    Ok(file)
}

/// Returns the servers whose file is locked.
pub fn running() -> Vec<Entry> {
    let Some(directory) = directory() else { return Vec::new() };
    let read = |path: PathBuf| serde_json::from_slice(&fs::read(path).ok()?).ok();
    files(&directory).filter(|path| is_locked(path)).filter_map(read).collect()
}
