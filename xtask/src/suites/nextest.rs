//! Runs Rust tests with nextest, as `.config/nextest.toml` says.

use anyhow::{Context, Result};
use serde_json::Value;

use crate::{
    cargo,
    command::{Variables, which},
    files::{self, cache},
    install,
};

const VERSION: &str = "0.9.132";

/// Takes the machine's nextest if it is new enough, or else conda-forge's. Without conda, it is compiled.
fn program() -> Result<String> {
    if let Some(own) =
        which("cargo-nextest").filter(|own| cmd!("{own} nextest show-config version").succeeds())
    {
        return Ok(own);
    }
    let root = cache("nextest");
    let (_build, build) = files::temporary()?;
    if install::conda_installer().is_some() {
        install::conda("nextest", &[&format!("cargo-nextest={VERSION}")])?;
    } else {
        let compile = || {
            cmd!("cargo install --locked --debug --target-dir {build} --root {root} cargo-nextest@{VERSION}")
                .quietly()
        };
        install::once(&root, VERSION, compile)?;
    }
    Ok(root + "/bin/cargo-nextest")
}

/// The log gets the output of passing tests, which may have skipped themselves, and the reasons of those with
/// `#[ignore]`.
pub(super) fn run(selection: &[&str], variables: &Variables) -> Result<()> {
    let program = program()?;
    let nextest = |command: &str| {
        cargo::for_dev(cmd!("{program} nextest {command} --workspace --locked --color never"))
    };
    let list = nextest("list")?
        .args(["--run-ignored", "only", "--message-format", "json"])
        .args(selection)
        .read_verbosely()?;
    let list: Value = serde_json::from_str(&list)?;
    for suite in list["rust-suites"].as_object().into_iter().flat_map(|suites| suites.values()) {
        let binary = suite["binary-path"].as_str().context("nextest lists a suite without its binary")?;
        let tests = suite["testcases"].as_object().into_iter().flatten();
        for (name, _) in tests.filter(|(_, test)| test["filter-match"]["status"] == "matches") {
            // nextest does not know the reason. The binary prints it instead of running the test.
            cmd!("{binary} --exact {name}").run()?;
        }
    }
    nextest("run")?
        .args(["--success-output", "immediate", "--no-output-indent"])
        .args(selection)
        .envs(variables)
        .run()
}
