//! Checks of the manual.

pub(crate) mod book;
mod quickstart;

use anyhow::{Context, Result};

use super::{selection, sources};
use crate::{cargo, files, python::Python};

const REFERENCE: &str = "docs/reference/configuration.md";

fn links() -> Result<()> {
    let python = Python::Current.interpreter()?;
    cmd!("{python} tests/docs/check_links.py").args(sources(&["*.md"])?).run()
}

pub(crate) fn check(arguments: &[&str]) -> Result<()> {
    selection(arguments, &["links", "contents", "config", "quickstart"])?.into_iter().try_for_each(|check| {
        match check {
            "links" => links(),
            "contents" => book::pages().map(drop),
            "config" => cmd!("diff -u {REFERENCE} -")
                .input(reference()?)
                .run()
                .context("to update the page, run: cargo xtask config-reference"),
            _ => quickstart::check(),
        }
    })
}

fn reference() -> Result<String> {
    cmd!("awk -f tests/docs/config-reference.awk node/src/base/config/default.toml").read_verbosely()
}

pub(crate) fn write_reference() -> Result<()> {
    files::write(REFERENCE, reference()?)
}

/// The test that compares the page with the program's help also writes it.
pub(crate) fn write_commands() -> Result<()> {
    cargo::dev(&["test", "--locked", "--package", "jeroboam", "--lib", "cli::reference"])?
        .env("JEROBOAM_PAGES", "write")
        .run()
}

pub(crate) fn rustdoc() -> Result<()> {
    cargo::dev(&["doc", "--workspace", "--no-deps", "--locked"])?.env("RUSTDOCFLAGS", "-D warnings").run()?;
    say!("open {}", files::target("doc/node/index.html"));
    Ok(())
}
