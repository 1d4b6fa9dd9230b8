//! Runs Cargo with the shared target directory, the right RocksDB and the right flags.

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::{
    command::{Command, which},
    files::{self, cache, checkout, target, variable},
    install, source_times,
};

/// All packages are named, so that libraries keep the features of the other builds.
pub(crate) const WITH_FAULTS: &[&str] = &["--locked", "--workspace", "--features", "jeroboam/faults,drivers/contract"];

/// Installs the compilers, and RocksDB if conda-forge is within reach.
pub(crate) fn prepare() -> Result<()> {
    install::debian(&["g++", "make", "git", "curl", "ca-certificates", "pkg-config", "ccache", "libclang-dev"])?;
    if let Some(version) = prebuilt_rocksdb()?.filter(|_| install::conda_installer().is_some())
        && let Err(error) = install::conda(&format!("rocksdb-{version}"), &[&format!("rocksdb={version}")])
    {
        say!("{error:#}\nRocksDB will be compiled from source");
    }
    install::check_free_space()
}

/// The library's version, unless it must be compiled. That of librocksdb-sys ends in it: 0.19.0+11.8.1.
fn prebuilt_rocksdb() -> Result<Option<String>> {
    let mode = variable("JEROBOAM_ROCKSDB").unwrap_or_else(|| "auto".to_owned());
    ensure!(["auto", "source"].contains(&mode.as_str()), "JEROBOAM_ROCKSDB is {mode:?}; it must be auto or source");
    let lock = files::read("Cargo.lock")?;
    let version = lock.split("name = \"librocksdb-sys\"").nth(1).and_then(|rest| rest.split(['+', '"']).nth(2));
    Ok((mode == "auto").then_some(version.context("Cargo.lock has no RocksDB")?.to_owned()))
}

fn base() -> Command {
    let or = |name, default: String| (name, variable(name).unwrap_or(default));
    // RocksDB's C++ is compiled under a path that differs from clone to clone.
    let cargo = cmd!("cargo").limit(3 * 3600).env("CCACHE_NOHASHDIR", "1").env("CCACHE_SLOPPINESS", "time_macros");
    let ccache = [or("CC", "ccache gcc".to_owned()), or("CXX", "ccache g++".to_owned()), or("CCACHE_DIR", files::home(".cache/ccache"))];
    cargo.envs(if which("ccache").is_some() { &ccache } else { &[] })
}

/// One record serves all profiles, because a file has one time.
fn share_builds() -> Result<()> {
    source_times::align(&checkout(""), &target("sources"))
}

fn with_rocksdb() -> Result<Command> {
    let Some(prefix) = prebuilt_rocksdb()?.map(|version| cache(&format!("rocksdb-{version}"))) else { return Ok(base()) };
    if !files::exists(&format!("{prefix}/complete")) {
        return Ok(base());
    }
    let flags = format!("CARGO_TARGET_{}_UNKNOWN_LINUX_GNU_RUSTFLAGS", std::env::consts::ARCH.to_uppercase());
    Ok(base().env("ROCKSDB_LIB_DIR", &format!("{prefix}/lib")).env(&flags, &format!("-C link-arg=-Wl,-rpath,{prefix}/lib")))
}

/// Cargo for tests and the demo.
pub(crate) fn dev(arguments: &[&str]) -> Result<Command> {
    // These read no build products, so they must not take the target directory from a build in another checkout.
    if !matches!(arguments, ["fmt" | "metadata" | "tree", ..]) {
        share_builds()?;
    }
    // With the real commit in the program, each commit would compile the member and its tests again.
    Ok(with_rocksdb()?.env("JEROBOAM_COMMIT", "development").args(arguments))
}

/// Cargo for packages and measurements. RocksDB is compiled from source: conda-forge's build computes CRC32C in software, and needs conda's
/// C++ runtime. RUSTFLAGS replaces the flags of .cargo/config.toml, so that the result is that of the documented `cargo install`.
pub(crate) fn release(arguments: &[&str]) -> Result<Command> {
    share_builds()?;
    let processor = cfg!(target_arch = "x86_64").then(|| "-C target-feature=+sse4.2,+pclmulqdq".to_owned());
    // The build script would find the commit too, but it does not run again when another checkout takes over the target directory.
    let commit = variable("JEROBOAM_COMMIT").or_else(|| cmd!("git describe --always --abbrev=7 --dirty --exclude *").read().ok());
    let cargo = base().args(arguments).env("JEROBOAM_COMMIT", &commit.unwrap_or_default());
    Ok(cargo.env("RUSTFLAGS", &processor.into_iter().chain(variable("RUSTFLAGS")).collect::<Vec<_>>().join(" ")))
}

/// Builds these programs in the dev profile, or else all.
pub(crate) fn build(programs: &[&str]) -> Result<()> {
    let selection = if programs.is_empty() { vec!["--bins"] } else { programs.iter().flat_map(|name| ["--bin", name]).collect() };
    // With the feature that the tests enable, `drivers` and all that depends on it are compiled once for both.
    dev(&["build", "--workspace", "--locked", "--features", "drivers/contract"])?.args(selection).run()
}

/// Builds the member with fault points.
pub(crate) fn build_faulty() -> Result<()> {
    dev(&["build", "--bin", "jeroboam-faulty"])?.args(WITH_FAULTS).run()
}

/// A program of the dev profile.
pub(crate) fn program(name: &str) -> String {
    target(&format!("debug/{name}"))
}

/// The member to test: `JEROBOAM_BINARY`, or the dev build.
pub(crate) fn member() -> String {
    variable("JEROBOAM_BINARY").map_or_else(|| program("jeroboam"), |path| files::argument(&path))
}

pub(crate) struct TestBinary {
    pub executable: String,
    /// The package's directory.
    pub package: String,
    pub target: String,
}

/// Builds the workspace's tests.
pub(crate) fn test_binaries(cargo: Command) -> Result<Vec<TestBinary>> {
    let messages = cargo.args(["--no-run", "--message-format=json-render-diagnostics"]).read_verbosely()?;
    let binary = |message: Value| {
        Some(TestBinary {
            executable: message["executable"].as_str().filter(|_| message["profile"]["test"] == true)?.to_owned(),
            package: message["manifest_path"].as_str()?.trim_end_matches("/Cargo.toml").to_owned(),
            target: message["target"]["name"].as_str()?.to_owned(),
        })
    };
    let binaries: Vec<_> = messages.lines().filter_map(|line| binary(serde_json::from_str(line).ok()?)).collect();
    ensure!(!binaries.is_empty(), "cargo built no test binary");
    Ok(binaries)
}

/// Gives a commit's crates build products of their own: Cargo hashes the wrapper's path into their file names. Otherwise they would
/// replace this checkout's, and `cargo install --git` would take any earlier ones for current.
pub(crate) fn apart(cargo: Command, commit: &str) -> Result<Command> {
    let wrapper = cache(&format!("releases/{commit}/rustc-{commit}"));
    files::write_program(&wrapper, "#!/bin/sh\nexec \"$@\"\n")?;
    Ok(cargo.env("RUSTC_WORKSPACE_WRAPPER", &wrapper))
}

/// Cargo in the sources of an earlier commit, with today's compiled dependencies.
pub(crate) fn in_previous(commit: &str) -> Result<Command> {
    let directory = cache(&format!("releases/{commit}"));
    let variables = [("CARGO_BUILD_BUILD_DIR", target("")), ("CARGO_TARGET_DIR", format!("{directory}/target"))];
    Ok(apart(with_rocksdb()?, commit)?.envs(&variables).directory(&format!("{directory}/source")))
}

/// Builds `jeroboam` as it was at a commit, once, and returns its path.
pub(crate) fn previous(commit: &str) -> Result<String> {
    ensure!(commit.len() >= 7 && commit.bytes().all(|byte| byte.is_ascii_hexdigit()), "{commit} is no commit ID");
    let directory = cache(&format!("releases/{commit}"));
    let (source, binary) = (format!("{directory}/source"), format!("{directory}/jeroboam"));
    if files::exists(&binary) {
        return Ok(binary);
    }
    ensure!(cmd!("git cat-file -e {commit}").succeeds(), "commit {commit} is not in this clone; run: git fetch --unshallow");
    files::clear(&source)?;
    cmd!("git archive -o {source}/all.tar {commit}").quietly()?;
    cmd!("tar -xmf all.tar").directory(&source).quietly()?;
    // The profile and the flags are today's, so that the compiled dependencies can be shared.
    files::copy(".cargo/config.toml", &format!("{source}/.cargo/"))?;
    let manifest = format!("{source}/Cargo.toml");
    let today = sections(&files::read("Cargo.toml")?, |header| header.starts_with("[profile.dev"));
    let today = today.replace("[profile.dev.package]\n", "[profile.dev.package]\nnode.opt-level = 0\n");
    files::write(&manifest, sections(&files::read(&manifest)?, |header| !header.starts_with("[profile.")) + &today)?;
    in_previous(commit)?.args(["build", "--locked", "--workspace", "--bin", "jeroboam"]).run()?;
    files::copy(&format!("{directory}/target/debug/jeroboam"), &format!("{binary}.new"))?;
    files::rename(&format!("{binary}.new"), &binary)?;
    files::remove(&format!("{directory}/target"))?;
    Ok(binary)
}

/// The sections of a TOML file whose headers are wanted.
fn sections(toml: &str, wanted: impl Fn(&str) -> bool) -> String {
    let mut keep = false;
    let lines = toml.split_inclusive('\n').filter(|line| {
        keep = if line.starts_with('[') { wanted(line) } else { keep };
        keep
    });
    lines.collect()
}
