//! The first checksum mismatch in any database of a data directory.
//!
//! Most reads serve one request, and their errors reach only its client. The mismatch is recorded here, so
//! that the member stops.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::error::Error;
use crate::paths;
use crate::rocks::files;

/// Shared by a data directory and its open databases.
pub(crate) struct Corruption {
    first: OnceLock<Error>,
    marker: PathBuf,
}

impl Corruption {
    pub(crate) fn new(root: &Path) -> Self {
        Self { first: OnceLock::new(), marker: root.join(paths::VERIFY) }
    }

    /// Records a mismatch, and makes the next start verify the whole state: a start reads too little to meet
    /// it again.
    pub(crate) fn report(&self, error: &Error) {
        self.first.get_or_init(|| {
            if let Err(error) = files::replace(&self.marker, format!("{error}\n").as_bytes()) {
                tracing::error!(%error, "failed to record a checksum mismatch for the next start");
            }
            error.clone()
        });
    }

    pub(crate) fn get(&self) -> Option<Error> {
        self.first.get().cloned()
    }
}
