//! `jeroboam snapshot`

use clap::Args;
use jeroboam_client::output::Output;

use super::Common;
use crate::{
    Error,
    server::control::{Request, SnapshotTaken},
};

/// Takes a snapshot on one member and purges the log entries that it no longer needs.
#[derive(Debug, Args)]
pub(super) struct Snapshot {
    #[command(flatten)]
    output: Output,
}

impl Snapshot {
    pub(super) fn run(&self, common: &Common) -> Result<(), Error> {
        let done: SnapshotTaken = common.call(&Request::Snapshot)?;
        Ok(self.output.print(
            &done,
            &format!("snapshot at log index {}; the log begins at {}\n", done.snapshot, done.purged + 1),
        )?)
    }
}
