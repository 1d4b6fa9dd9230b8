//! `jeroboam-client`: the tenants' commands without a member.

use std::process::ExitCode;

use clap::{Args, CommandFactory as _, Parser, Subcommand};
use jeroboam_client::{Selection, commands, completion::Completion, credential::Credential, hint};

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
    /// Connect through this cloud in clouds.yaml. OS_CLOUD or the OS_* variables of an openrc file do the
    /// same
    #[arg(long, global = true, value_name = "NAME")]
    os_cloud: Option<String>,
    /// The cloud's region, instead of OS_REGION_NAME
    #[arg(long, global = true, value_name = "REGION")]
    os_region_name: Option<String>,
}

impl Selection for Cloud {
    fn region_name(&self) -> Option<&str> {
        self.os_region_name.as_deref()
    }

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
    let arguments = Vec::from_iter(std::env::args_os());
    let Cli { cloud, command } =
        Cli::try_parse_from(&arguments).unwrap_or_else(|error| hint::explain(error, &arguments).exit());
    let status = match command {
        Command::Tenant(command) => command.run(&cloud),
        Command::Credential(credential) => credential.run(&cloud).map(|()| 0),
        Command::Completion(completion) => completion.run::<Cloud>(Cli::command()).map(|()| 0),
    };
    match status {
        Ok(status) => status.into(),
        Err(error) => {
            jeroboam_client::note!("jeroboam: {error}");
            error.exit_code().into()
        }
    }
}
