//! `jeroboam config`

use clap::Subcommand;

use super::{Common, table::print};
use crate::{
    Error,
    config::{self, Config, Layers},
};

#[derive(Debug, Subcommand)]
pub(super) enum Configuration {
    /// Print the effective configuration and the source of each value; fails if it is invalid
    Show,
    /// Print the configuration reference: every key with its default and description
    Defaults,
}

impl Configuration {
    pub(super) fn run(&self, common: &Common) -> Result<(), Error> {
        match self {
            Self::Defaults => print(config::DEFAULTS),
            Self::Show => {
                let sources = common.sources(Vec::new())?;
                print(&config::show(&Layers::load(&sources)?))?;
                Config::load(&sources)?;
                Ok(())
            }
        }
    }
}
