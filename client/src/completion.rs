//! `jeroboam completion`

use clap::{Args, FromArgMatches};
use clap_complete::Shell;

use crate::{Error, Selection, commands, output::Output, program};

/// Prints a completion script, for example: jeroboam completion bash > /etc/bash_completion.d/jeroboam
#[derive(Debug, Args)]
pub struct Completion {
    /// The shell
    shell: Shell,
    /// Instead, print the names of the objects that complete this command line. The script for Bash calls
    /// this
    #[arg(long, value_name = "LINE")]
    names: Option<String>,
    #[command(flatten)]
    output: Output,
}

impl Completion {
    /// Completes the commands of `root`, whose global flags are `S`.
    pub fn run<S: Selection + FromArgMatches>(&self, mut root: clap::Command) -> Result<(), Error> {
        if let Some(line) = &self.names {
            let names = commands::complete::<S>(root, line).unwrap_or_default();
            let text: String = names.iter().map(|name| format!("{name}\n")).collect();
            return self.output.print(&names, &text);
        }
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut root, program(), &mut script);
        let mut script = String::from_utf8_lossy(&script).into_owned();
        if self.shell == Shell::Bash {
            let function = script.split('(').next().unwrap_or_default().to_owned();
            script += &include_str!("names.sh")
                .replace("_jeroboam", &function)
                .replace(" jeroboam", &format!(" {}", program()));
        }
        self.output.print(&serde_json::json!({"shell": self.shell.to_string(), "script": script}), &script)
    }
}
