//! Formatters and linters. Warnings are errors, and so is a linter that cannot be installed.

use anyhow::Result;

use super::sources;
use crate::{cargo, command::which, files, install, steps::Steps};

pub(crate) fn all(steps: &Steps) -> Result<()> {
    scripts(steps)?;
    rust(steps)
}

pub(crate) fn rust(steps: &Steps) -> Result<()> {
    let with = |component: &str, command: &str, arguments: &[&str]| {
        if !cmd!("cargo {command} --version").succeeds() && which("rustup").is_some() {
            cmd!("rustup component add {component}").run()?;
        }
        cargo::dev(&[command])?.args(arguments).run()
    };
    steps.require("formatting", || with("rustfmt", "fmt", &["--all", "--", "--check"]))?;
    steps.require("clippy", || with("clippy", "clippy", &["--workspace", "--all-targets", "--locked", "--", "-D", "warnings"]))
}

pub(crate) fn scripts(steps: &Steps) -> Result<()> {
    steps.require("shellcheck", shellcheck)?;
    steps.require("ruff", ruff)?;
    steps.require("eslint and JavaScript types", javascript)
}

/// Checks every shell script, with or without an extension, except those that predate the check.
fn shellcheck() -> Result<()> {
    install::debian(&["shellcheck"])?;
    let exempt = files::read("scripts/shellcheck-exempt.txt")?;
    let has_shebang = |path: &str| {
        files::read(path).is_ok_and(|text| text.starts_with("#!") && text.lines().next().is_some_and(|line| line.ends_with("sh")))
    };
    let is_script = |path: &String| path.ends_with(".sh") || (!files::base_name(path).contains('.') && has_shebang(path));
    let scripts = sources(&[])?.into_iter().filter(|path| is_script(path) && exempt.lines().all(|line| line != path));
    cmd!("shellcheck --external-sources --source-path=SCRIPTDIR {scripts...}").run()
}

fn ruff() -> Result<()> {
    let (venv, sources) = (install::python("ruff-0.17.8", &["ruff==0.17.8"])?, &sources(&["*.py"])?);
    cmd!("{venv}/bin/ruff check --no-cache --force-exclude {sources...}").run()?;
    cmd!("{venv}/bin/ruff format --no-cache --force-exclude --check {sources...}").run()
}

fn javascript() -> Result<()> {
    install::npm()?;
    let bin = "tests/console/node_modules/.bin";
    cmd!("{bin}/eslint --config tests/console/eslint.config.js --max-warnings 0 api/src/console/assets tests/console").run()?;
    cmd!("{bin}/tsc --project tests/console/tsconfig.assets.json").run()?;
    cmd!("{bin}/tsc --project tests/console/tsconfig.json").run()
}
