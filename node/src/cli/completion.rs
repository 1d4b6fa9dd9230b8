//! `jeroboam completion`

use clap::{Args, CommandFactory as _};
use clap_complete::Shell;

use super::output::Output;
use crate::Error;

/// Prints a completion script, for example: jeroboam completion bash > /etc/bash_completion.d/jeroboam
#[derive(Debug, Args)]
pub(super) struct Completion {
    /// The shell
    shell: Shell,
    /// Instead, print the names of the objects that complete this command line. The script for Bash calls this
    #[arg(long, value_name = "LINE")]
    names: Option<String>,
    #[command(flatten)]
    output: Output,
}

impl Completion {
    pub(super) fn run(&self) -> Result<(), Error> {
        if let Some(line) = &self.names {
            let names = super::tenant::complete(super::Cli::command(), line).unwrap_or_default();
            return self.output.print(&names, &names.iter().map(|name| format!("{name}\n")).collect::<String>());
        }
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut super::Cli::command(), "jeroboam", &mut script);
        if self.shell == Shell::Bash {
            script.extend(include_bytes!("names.sh"));
        }
        let script = String::from_utf8_lossy(&script);
        self.output.print(&serde_json::json!({"shell": self.shell.to_string(), "script": script}), &script)
    }
}
