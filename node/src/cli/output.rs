//! The `--json` flag that every command has.

use clap::{Args, Subcommand};
use serde::Serialize;

use super::table::print;
use crate::Error;

// A doc comment here or on `Group` could become the help text of a command.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(super) struct Output {
    /// Print JSON
    #[arg(long, global = true)]
    pub(super) json: bool,
}

impl Output {
    /// Prints `value` as one line of JSON with `--json`, and `text` otherwise.
    pub(super) fn print(self, value: &impl Serialize, text: &str) -> Result<(), Error> {
        if !self.json {
            return print(text);
        }
        let line = serde_json::to_string(value).map_err(|error| Error::system("failed to encode the output")(error.into()))?;
        print(&(line + "\n"))
    }
}

// Subcommands that all take `--json`.
#[derive(Debug, Args)]
pub(super) struct Group<C: Subcommand> {
    #[command(subcommand)]
    pub(super) command: C,
    #[command(flatten)]
    pub(super) output: Output,
}
