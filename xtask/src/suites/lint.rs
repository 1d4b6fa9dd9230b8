//! Formatters and linters. Warnings are errors, and so is a linter that cannot be installed.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use serde_json::Value;

use super::sources;
use crate::{
    cargo,
    command::{search_path, which},
    files, install,
    python::Python,
    steps::Steps,
};

pub(crate) fn all(steps: &Steps) -> Result<()> {
    scripts(steps)?;
    formatting(steps)?;
    clippy(steps)
}

fn install_component(component: &str, program: &str) -> Result<()> {
    if !cmd!("{program} --version").succeeds() && which("rustup").is_some() {
        cmd!("rustup component add {component}").run()?;
    }
    cmd!("{program} --version").run()
}

pub(crate) fn formatting(steps: &Steps) -> Result<()> {
    steps.require("formatting", || {
        install_component("rustfmt", "rustfmt")?;
        cargo::dev(&["fmt", "--all", "--", "--check"])?.run()
    })
}

/// Builds the tests of every target, which clippy compiles (`templates/rustc-for-tests`), and fails on any
/// warning.
pub(crate) fn clippy(steps: &Steps) -> Result<()> {
    steps.require("building the tests, with clippy", || {
        install_component("clippy", "clippy-driver")?;
        let build = || cargo::dev(&["test", "--workspace", "--all-targets", "--no-run", "--locked"]);
        build()?.run()?;
        // Cargo repeats the warnings of the crates that it need not compile again.
        let messages = build()?.args(["--message-format=json"]).read()?;
        let rendered = |line| {
            Some(serde_json::from_str::<Value>(line).ok()?["message"]["rendered"].as_str()?.to_owned())
        };
        let warnings = BTreeSet::from_iter(messages.lines().filter_map(rendered));
        ensure!(warnings.is_empty(), "{}warnings are errors", String::from_iter(warnings));
        Ok(())
    })
}

pub(crate) fn scripts(steps: &Steps) -> Result<()> {
    steps.require("shellcheck", shellcheck)?;
    steps.require("ruff", ruff)?;
    steps.require("Python types", mypy)?;
    steps.require("ansible-lint", ansible)?;
    steps.run("actionlint", workflows)?;
    steps.require("eslint and JavaScript types", javascript)
}

/// Checks every shell script, with or without an extension, except those that predate the check.
fn shellcheck() -> Result<()> {
    install::debian(&["shellcheck"])?;
    let exempt = files::read("scripts/shellcheck-exempt.txt")?;
    let has_shebang = |path: &str| {
        files::read(path).is_ok_and(|text| {
            text.starts_with("#!") && text.lines().next().is_some_and(|line| line.ends_with("sh"))
        })
    };
    let is_script =
        |path: &String| path.ends_with(".sh") || (!files::base_name(path).contains('.') && has_shebang(path));
    let scripts =
        sources(&[])?.into_iter().filter(|path| is_script(path) && exempt.lines().all(|line| line != path));
    cmd!("shellcheck --external-sources --source-path=SCRIPTDIR {scripts...}").run()
}

fn ruff() -> Result<()> {
    let venv = Python::Current.venv("ruff-0.17.8", &["ruff==0.17.8"])?;
    let sources = &sources(&["*.py"])?;
    cmd!("{venv}/bin/ruff check --no-cache --force-exclude {sources...}").run()?;
    cmd!("{venv}/bin/ruff format --no-cache --force-exclude --check {sources...}").run()
}

/// Checks the Python that the product ships, and the generator of clusters. Magnum and its libraries are
/// only on the operator's host.
fn mypy() -> Result<()> {
    let venv = Python::Current.venv("mypy-2.5.0", &["mypy==2.5.0"])?;
    let sources = &sources(&["node/src/*.py", "tests/adoption/*.py"])?;
    cmd!(
        "{venv}/bin/mypy --disallow-untyped-defs --ignore-missing-imports --cache-dir /dev/null {sources...}"
    )
    .run()
}

fn ansible() -> Result<()> {
    let venv = Python::Current.venv("ansible-lint-26.11.1", &["ansible-lint==26.11.1"])?;
    let (_directory, work) = files::temporary()?;
    // It would leave its cache in the checkout.
    cmd!("cp -r deploy/ansible/. {work}").quietly()?;
    let lint = cmd!(
        "{venv}/bin/ansible-lint --offline --strict --profile production --nocolor site.yml roles/jeroboam"
    )
    .directory(&work);
    lint.env("PATH", &format!("{venv}/bin:{}", search_path())).env("LC_ALL", "C.UTF-8").run()
}

/// Only conda-forge has a build of it.
fn workflows() -> Result<()> {
    let actionlint = install::conda("actionlint", &["actionlint=1.7.12"])? + "/bin/actionlint";
    let sources = sources(&[".github/workflows"])?;
    cmd!("{actionlint} {sources...}").run()
}

fn javascript() -> Result<()> {
    let path = install::npm()?;
    let bin = "tests/console/node_modules/.bin";
    cmd!(
        "{bin}/eslint --config tests/console/eslint.config.js --max-warnings 0 api/src/console/assets
         tests/console"
    )
    .env("PATH", &path)
    .run()?;
    cmd!("{bin}/tsc --project tests/console/tsconfig.assets.json").env("PATH", &path).run()?;
    cmd!("{bin}/tsc --project tests/console/tsconfig.json").env("PATH", &path).run()
}
