//! Recorded results that tests compare the product with.

use anyhow::{Context, Result, ensure};

use crate::{
    cargo,
    files::{self, cache, checkout},
    python::Python,
    wait::Cleanup,
};

/// Lets the real oslo.policy decide the cases of `api/tests/policy`, and records or checks the result.
pub(crate) fn policy_vectors(check: bool) -> Result<()> {
    let path = "api/tests/policy/vectors.json";
    let venv = Python::Current.venv("policy/venv-6.0.1", &["oslo.policy==6.0.1"])?;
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

/// Records the fixture of a release, and the golden log of its cluster version if that has none. The recorder
/// refuses a commit that is not in its list of releases.
pub(crate) fn compatibility(commit: &str) -> Result<()> {
    let version = cmd!("git show {commit}:model/src/version.rs").read()?;
    let version = version
        .lines()
        .find_map(|line| line.strip_prefix("pub const VERSION: u32 = ")?.strip_suffix(';'))
        .context("no cluster version")?;
    let fixture = checkout(&format!("tests/compat/fixtures/{commit}"));
    ensure!(!files::exists(&fixture), "{fixture} exists, and a recorded release never changes");
    let binary = cargo::previous(commit)?;
    let source = cache(&format!("releases/{commit}/source"));
    cargo::build(&["record-compat"])?;
    let unfinished = Cleanup::new(|| cmd!("rm -rf {fixture}").privileged().run());
    // RocksDB writes the host name into its files.
    let recorder = cargo::program("record-compat");
    cmd!(
        "unshare --uts sh -c 'hostname fixture && exec \"$@\"' - {recorder} {binary}
         {source}/Makefile {commit}"
    )
    .privileged()
    .run()?;
    cmd!("chown -R --reference=Cargo.toml {fixture}").privileged().run()?;
    // All releases with one cluster version apply entries alike.
    let golden_log = checkout(&format!("tests/compat/fixtures/v{version}/golden.log"));
    if !files::exists(&format!("{golden_log}.gz")) {
        let tests = cargo::in_previous(commit)?.args(["test", "--package", "model", "--test", "*it"]);
        let model = cargo::test_binary(tests, "model")?;
        let (_directory, histories) = files::temporary()?;
        cmd!("{model} --quiet --skip golden::")
            .env("JEROBOAM_GOLDEN", &histories)
            .directory(&source)
            .run()?;
        let logs = files::list(&histories).into_iter().map(std::fs::read).collect::<Result<Vec<_>, _>>()?;
        files::write(&golden_log, logs.concat())?;
        cmd!("gzip -9n {golden_log}").run()?;
    }
    unfinished.cancel();
    cmd!("du -ah {fixture}").run()
}
