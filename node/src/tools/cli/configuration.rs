//! `jeroboam config`

use clap::Subcommand;
use jeroboam_client::output::Output;

use super::Common;
use crate::{
    Error,
    base::config::{self, Config, Layers, Sources},
    server::{
        control::{self, Request},
        diagnostics::Reloaded,
    },
};

#[derive(Debug, Subcommand)]
pub(super) enum Configuration {
    /// Print the effective configuration and the source of each value; fails if it is invalid
    Show,
    /// Print the configuration reference: every key with its default and description
    Defaults,
    /// Make the local member reload its policy, tokens, limits and log level, as SIGHUP does; fails if it
    /// rejects them
    Reload,
}

impl Configuration {
    pub(super) fn run(&self, common: &Common, output: Output) -> Result<(), Error> {
        match self {
            Self::Defaults => {
                Ok(output.print(&config::show_json(&Layers::load(&Sources::default())?), config::DEFAULTS)?)
            }
            Self::Reload => {
                let reloaded: Reloaded = control::call(&common.running_directory()?, &Request::Reload)?;
                Ok(output.print(&reloaded, &describe(&reloaded))?)
            }
            Self::Show => {
                let sources = common.sources(Vec::new())?;
                let layers = Layers::load(&sources)?;
                output.print(&config::show_json(&layers), &config::show(&layers))?;
                Config::load(&sources)?;
                Ok(())
            }
        }
    }
}

fn describe(reloaded: &Reloaded) -> String {
    let mut text = "reloaded the configuration, the policy and the tokens\n".to_owned();
    for (label, keys) in [
        ("changed", &reloaded.applied),
        ("changed, but in effect only after a restart", &reloaded.restart_required),
    ] {
        if !keys.is_empty() {
            text += &format!("{label}: {}\n", keys.join(", "));
        }
    }
    for warning in &reloaded.warnings {
        text += &format!("warning: {warning}\n");
    }
    text
}
