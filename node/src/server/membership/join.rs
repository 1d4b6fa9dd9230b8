//! Remembers an unfinished join in the data directory, so that a later start finishes it.
//!
//! Raft's membership cannot tell such a learner from one that an operator has demoted.

use std::sync::Arc;

use storage::{Disk, Store};

use super::{directory_error, plan::StartMode};
use crate::{Error, base::config::Config};

const MARKER: &str = "JOINING";

/// A join whose member has yet to catch up, or to become a voter.
#[derive(derive_more::Debug)]
#[debug("Join(..)")]
pub(crate) struct Join {
    disk: Arc<dyn Disk>,
    /// Whether this start has begun it.
    pub(crate) is_new: bool,
    /// Whether it ends with a promotion.
    pub(crate) promote: bool,
}

impl Join {
    /// Marks a new join durably, or resumes an earlier one. With discovery, every start counts as one.
    pub(super) fn begin(config: &Config, store: &Store, mode: &StartMode) -> Result<Option<Self>, Error> {
        let disk = store.directory.disk();
        let is_new = matches!(mode, StartMode::Join(_));
        if is_new {
            disk.replace(MARKER, b"this member has not finished joining\n").map_err(directory_error)?;
        }
        if config.discovery.is_none() && !Self::is_marked(store)? {
            return Ok(None);
        }
        Ok(Some(Self { disk, is_new, promote: config.cluster.promote }))
    }

    /// Returns whether the store's member has an unfinished join.
    pub(crate) fn is_marked(store: &Store) -> Result<bool, Error> {
        Ok(store.directory.disk().read(MARKER, 0, 1).map_err(directory_error)?.is_some())
    }

    pub(crate) fn finish(self) {
        if let Err(error) = raft::platform::blocking(|| self.disk.remove(MARKER)) {
            tracing::warn!(
                %error,
                "failed to record the end of the join; the next start requests promotion again"
            );
        }
    }
}
