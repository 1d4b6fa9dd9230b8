//! `jeroboam-client`: the tenants' commands without a member.

use std::process::ExitCode;

use clap::{Args, CommandFactory as _, Parser, Subcommand};
use jeroboam_client::{Selection, commands, completion::Completion, credential::Credential};

/// Manage clusters and containers through the API of Jeroboam.
#[derive(Parser)]
#[command(version, propagate_version = true, max_term_width = 110)]
struct Cli {
    #[command(flatten)]
    cloud: Cloud,
    #[command(subcommand)]
    command: Command,
}

#[derive(Args)]
struct Cloud {
    /// Connect through this cloud in clouds.yaml. OS_CLOUD or the OS_* variables of an openrc file do the same
    #[arg(long, global = true, value_name = "NAME")]
    os_cloud: Option<String>,
}

impl Selection for Cloud {
    fn cloud_name(&self) -> Option<&str> {
        self.os_cloud.as_deref()
    }
}

#[derive(Subcommand)]
enum Command {
    #[command(flatten)]
    Tenant(Box<commands::Command>),
    Credential(Credential),
    /// Print a completion script for a shell
    Completion(Completion),
}

fn main() -> ExitCode {
    let Cli { cloud, command } = Cli::parse();
    let status = match command {
        Command::Tenant(command) => command.run(&cloud),
        Command::Credential(credential) => credential.run(&cloud).map(|()| 0),
        Command::Completion(completion) => completion.run::<Cloud>(Cli::command()).map(|()| 0),
    };
    status.inspect_err(|error| eprintln!("jeroboam: {error}")).unwrap_or_else(|error| error.exit_code()).into()
}
