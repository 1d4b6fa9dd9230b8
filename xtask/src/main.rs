//! The task runner behind the make targets: `cargo xtask` lists its tasks.
//!
//! It does not depend on the product. [`tasks`] declares each task with its packages and services. There is
//! one way to run a program ([`command`]), to install ([`install`]), to start and stop a service ([`daemon`])
//! and to wait ([`wait`]).

#[macro_use]
mod log;
#[macro_use]
mod command;

mod cargo;
mod checkpoint;
mod daemon;
mod files;
mod install;
mod machines;
mod members;
mod node_image;
mod package;
mod playground;
mod python;
mod rocksdb;
mod services;
mod skips;
mod source_times;
mod steps;
mod suites;
mod tasks;
mod wait;

use std::process::ExitCode;

use anyhow::Result;

use crate::command::Skipped;

fn main() -> ExitCode {
    let result = run();
    if let Err(error) = &result {
        error
            .downcast_ref()
            .map_or_else(|| eprintln!("xtask: {error:#}"), |Skipped(reason)| eprintln!("SKIPPED: {reason}"));
    }
    if result.as_ref().is_err_and(anyhow::Error::is::<tasks::Usage>) { 2 } else { command::status(&result) }
        .into()
}

fn run() -> Result<()> {
    let arguments = std::env::args_os()
        .skip(1)
        .map(|word| word.into_string().map_err(|word| anyhow::anyhow!("{word:?} is not UTF-8")));
    let arguments = arguments.collect::<Result<Vec<_>>>()?;
    files::enter_checkout()?;
    wait::catch_signals()?;
    tasks::run(&arguments.iter().map(String::as_str).collect::<Vec<_>>())
}
