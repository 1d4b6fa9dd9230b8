//! The `--json` flag that every command has.

use clap::{Args, Subcommand};
use serde::Serialize;

use super::table::print;
use crate::Error;

#[expect(missing_docs, reason = "clap would show a doc comment as the help of a command")]
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct Output {
    /// Print JSON
    #[arg(long, global = true)]
    pub json: bool,
}

impl Output {
    /// Prints `value` as one line of JSON with `--json`, and `text` otherwise.
    pub fn print(self, value: &impl Serialize, text: &str) -> Result<(), Error> {
        if !self.json {
            return print(text);
        }
        let line = serde_json::to_string(value)
            .map_err(|error| Error::system("failed to encode the output")(error.into()))?;
        print(&(line + "\n"))
    }
}

// Subcommands that all take `--json`.
#[expect(missing_docs, reason = "clap would show a doc comment as the help of a command")]
#[derive(Debug, Args)]
pub struct Group<C: Subcommand> {
    #[command(subcommand)]
    pub command: C,
    #[command(flatten)]
    pub output: Output,
}
