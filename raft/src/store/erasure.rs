//! Erases specs that were stored in plain text from this member's files, once the state has them encrypted.
//!
//! Copies stay in the state's old files, in the snapshot that links those files, and in the log. Each is
//! rewritten or purged in that order.

use model::meta::Meta;

use super::compaction;
use crate::{Error, member_core::MemberCore};

/// The progress of this process. After a restart, a log that still has such entries starts the erasure again.
#[derive(Debug, Default)]
pub(super) struct Erasure {
    /// The value of [`Meta::plaintext_until`] at the last call.
    until: Option<u64>,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Done,
    State,
    Log,
}

impl Erasure {
    /// Makes the next step, if there is one. It is called periodically.
    pub(super) async fn advance(&mut self, core: &MemberCore) -> Result<(), Error> {
        let store = &core.shared.store;
        let until = Meta::read(&*store.state.view().map_err(Error::storage)?)
            .map_err(Error::storage)?
            .plaintext_until;
        let is_in_log = store.log.purged().map_or(0, |purged| purged.index) < until;
        let previous = self.until.replace(until);
        if previous != Some(until) {
            // It begins at the next call. More specs may follow, and the views that can read the old ones end
            // meanwhile.
            self.stage = if is_in_log || previous.is_some() { Stage::State } else { Stage::Done };
            return Ok(());
        }
        match self.stage {
            Stage::Done => {}
            Stage::State => {
                store.state.compact().await.map_err(Error::storage)?;
                core.snapshots.build().await.map_err(Error::storage)?;
                compaction::purge(core, true, 0).await?;
                self.stage = Stage::Log;
            }
            // A leader delays a purge while it sends those entries.
            Stage::Log if is_in_log => compaction::purge(core, true, 0).await?,
            Stage::Log => {
                store.log.compact().await.map_err(Error::storage)?;
                tracing::info!(until, "erased the plain text of encrypted specs");
                self.stage = Stage::Done;
            }
        }
        Ok(())
    }
}
