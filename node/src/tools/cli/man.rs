//! `jeroboam man`

use std::path::PathBuf;

use clap::{Args, CommandFactory as _};
use jeroboam_client::output::Output;

use crate::Error;

/// Writes a man page for each command, for example: jeroboam man /usr/local/share/man/man1
#[derive(Debug, Args)]
pub(super) struct Man {
    /// The directory for the pages; it is created if needed
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    #[command(flatten)]
    output: Output,
}

impl Man {
    pub(super) fn run(&self) -> Result<(), Error> {
        std::fs::create_dir_all(&self.directory)
            .and_then(|()| clap_mangen::generate_to(super::Cli::command(), &self.directory))
            .map_err(Error::system(format!("failed to write man pages to {}", self.directory.display())))?;
        Ok(self.output.print(&serde_json::json!({"directory": self.directory.to_string_lossy()}), "")?)
    }
}
