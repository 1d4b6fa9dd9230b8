//! `jeroboam snapshot`

use clap::Args;

use super::{Common, table::print};
use crate::{
    Error,
    control::{Request, SnapshotTaken},
};

/// Takes a snapshot on one member and purges the log entries that it no longer needs.
#[derive(Debug, Args)]
pub(super) struct Snapshot {}

impl Snapshot {
    #[expect(clippy::unused_self, reason = "the same shape as all commands")]
    pub(super) fn run(&self, common: &Common) -> Result<(), Error> {
        let done: SnapshotTaken = common.call(&Request::Snapshot)?;
        print(&format!("snapshot at log index {}; the log begins at {}\n", done.snapshot, done.purged + 1))
    }
}
