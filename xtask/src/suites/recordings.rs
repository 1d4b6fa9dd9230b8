//! Recorded results that tests compare the product with.

use anyhow::{Context, Result, ensure};

use crate::{
    cargo,
    files::{self, cache, checkout},
    install,
    wait::Cleanup,
};

/// Lets the real oslo.policy decide the cases of `api/tests/policy`, and records or checks the result.
pub(crate) fn policy_vectors(check: bool) -> Result<()> {
    let path = "api/tests/policy/vectors.json";
    let venv = install::python("policy/venv-6.0.1", &["oslo.policy==6.0.1"])?;
    let fresh = cmd!("{venv}/bin/python api/tests/policy/vectors.py").read_verbosely()?;
    if !check {
        return files::write(path, fresh);
    }
    ensure!(
        fresh == files::read(path)?,
        "oslo.policy's decisions differ from {path}; to record them, run: cargo xtask vectors"
    );
    Ok(())
}

/// Records the fixture of a commit's cluster version. If that has one, the commit is a later release, and
/// gets one under its own name.
pub(crate) fn compatibility(commit: &str) -> Result<()> {
    let version = cmd!("git show {commit}:model/src/version.rs").read()?;
    let version = version
        .lines()
        .find_map(|line| line.strip_prefix("pub const VERSION: u32 = ")?.strip_suffix(';'))
        .context("no cluster version")?;
    let mut name = version;
    let mut fixture = checkout(&format!("tests/compat/fixtures/v{version}"));
    if files::exists(&fixture) && commit != "HEAD" {
        name = commit;
        fixture = checkout(&format!("tests/compat/fixtures/{commit}"));
    }
    ensure!(!files::exists(&fixture), "{fixture} exists, and a recorded version never changes");
    let (binary, source, tests) = if commit == "HEAD" {
        ensure!(
            cmd!("git diff --quiet HEAD").succeeds(),
            "there are uncommitted changes; a fixture must belong to a commit"
        );
        (cargo::program("jeroboam"), checkout(""), cargo::dev(&["test", "--workspace"])?)
    } else {
        (
            cargo::previous(commit)?,
            cache(&format!("releases/{commit}/source")),
            cargo::in_previous(commit)?.args(["test", "--package", "model"]),
        )
    };
    cargo::build(&["jeroboam", "record-compat"])?;
    let unfinished = Cleanup::new(|| cmd!("rm -rf {fixture}").privileged().run());
    // RocksDB writes the host name into its files.
    let recorder = cargo::program("record-compat");
    cmd!(
        "unshare --uts sh -c 'hostname fixture && exec \"$@\"' - {recorder} {binary} {source}/Makefile {name}"
    )
    .privileged()
    .run()?;
    cmd!("chown -R --reference=Cargo.toml {fixture}").privileged().run()?;
    // A later release applies entries as its cluster version does.
    if name == version {
        let model = cargo::test_binary(tests.args(["--test", "*it"]), "model")?;
        let (_directory, histories) = files::temporary()?;
        cmd!("{model} --quiet --skip golden::")
            .env("JEROBOAM_GOLDEN", &histories)
            .directory(&source)
            .run()?;
        let logs = files::list(&histories).into_iter().map(std::fs::read).collect::<Result<Vec<_>, _>>()?;
        files::write(&format!("{fixture}/golden.log"), logs.concat())?;
        cmd!("gzip -9n {fixture}/golden.log").run()?;
    }
    unfinished.cancel();
    cmd!("du -ah {fixture}").run()
}
