//! Online backups, and their restore into a new Raft group.
//!
//! A backup holds the state's rows and nothing of Raft: no log, vote or membership. [`storage::backup`]
//! defines the file.

mod restore;

use std::{io::Write, sync::Arc};

use model::meta::Meta;
use storage::{
    StateView,
    backup::{Header, Summary},
};
use tokio::time::Instant;

pub use restore::{NewGroup, Restored, is_after_restore, restore};

use crate::{Error, Handle};

/// The state at one log index, ready to be written as a backup. The member keeps applying entries while this
/// lives.
pub struct Backup {
    view: Arc<StateView>,
    header: Header,
}

impl Backup {
    /// Takes a view that includes every write that any member acknowledged before this call.
    ///
    /// # Errors
    /// As a linearizable [`Handle::read`].
    pub async fn begin(handle: &Handle, deadline: Instant) -> Result<Self, Error> {
        let shared = &handle.core.shared;
        let created_ms = shared.platform.wall.now_ms();
        let index = handle.read_index(deadline).await?;
        handle.wait_applied(index, deadline).await?;
        let view = shared.store.state.view().map_err(Error::storage)?;
        let meta = Meta::read(&*view).map_err(Error::storage)?;
        let header = Header {
            group: handle.cluster().to_string(),
            member: handle.member().0,
            index: view.index(),
            cluster_version: model::version::of(&meta),
            created_ms,
            program: env!("CARGO_PKG_VERSION").to_owned(),
            master_key: meta.wrapped_by,
            last_member: meta.members,
        };
        Ok(Self { view, header })
    }

    /// Returns the backup's header.
    pub const fn header(&self) -> &Header {
        &self.header
    }

    /// Writes the backup. Blocks while it reads the whole state, so it needs a thread of its own.
    ///
    /// # Errors
    /// As [`storage::backup::write`].
    pub fn write(self, output: impl Write) -> Result<Summary, storage::Error> {
        storage::backup::write(&self.view, self.header, output)
    }
}
