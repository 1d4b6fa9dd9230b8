//! The task runner behind the make targets: `cargo xtask` lists its tasks.
//!
//! It does not depend on the product. [`tasks`] declares each task with its packages and services. There is one way to run a program
//! ([`command`]), to install ([`install`]), to start and stop a service ([`daemon`]) and to wait ([`wait`]).

#[macro_use]
mod log;
#[macro_use]
mod command;

mod cargo;
mod daemon;
mod files;
mod install;
mod machines;
mod members;
mod node_image;
mod package;
mod playground;
mod services;
mod steps;
mod suites;
mod tasks;
mod wait;

use std::process::ExitCode;

use anyhow::Result;

use crate::command::{Failed, SKIPPED, Skipped};

fn main() -> ExitCode {
    let Err(error) = run() else { return ExitCode::SUCCESS };
    if let Some(Skipped(reason)) = error.downcast_ref() {
        eprintln!("SKIPPED: {reason}");
        return SKIPPED.into();
    }
    eprintln!("xtask: {error:#}");
    if error.is::<tasks::Usage>() { 2 } else { error.downcast_ref::<Failed>().map_or(1, |failed| failed.status) }.into()
}

fn run() -> Result<()> {
    let arguments = std::env::args_os().skip(1).map(|word| word.into_string().map_err(|word| anyhow::anyhow!("{word:?} is not UTF-8")));
    let arguments = arguments.collect::<Result<Vec<_>>>()?;
    files::enter_checkout()?;
    wait::catch_signals()?;
    tasks::run(&arguments.iter().map(String::as_str).collect::<Vec<_>>())
}
