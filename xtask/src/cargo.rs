//! Runs Cargo with the shared target directory, the right RocksDB and the right flags.

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::{
    command::Command,
    files::{self, cache, checkout, target, variable},
    install, rocksdb, source_times,
};

/// All packages are named, so that libraries keep the features of the other builds.
pub(crate) const WITH_FAULTS: &[&str] = &["--locked", "--workspace", "--features", "jeroboam/faults"];

/// Installs the compilers, and RocksDB if conda-forge is within reach.
pub(crate) fn prepare() -> Result<()> {
    install::debian(&["g++", "make", "git", "curl", "ca-certificates", "pkg-config", "libclang-dev"])?;
    rocksdb::download()?;
    install::check_free_space()
}

fn base() -> Command {
    // Huge pages save the compiler's allocator, jemalloc, more than half of its page faults.
    cmd!("cargo")
        .limit(3 * 3600)
        .env("MALLOC_CONF", &variable("MALLOC_CONF").unwrap_or("thp:always,metadata_thp:always".to_owned()))
}

/// One record serves all profiles, because a file has one time.
fn share_builds() -> Result<()> {
    source_times::align(&checkout(""), &target("sources"))
}

/// Cargo for tests and the demo.
pub(crate) fn dev(arguments: &[&str]) -> Result<Command> {
    // These read no build products, so they must not take the target directory from a build in another
    // checkout.
    if matches!(arguments, ["fmt" | "metadata" | "tree", ..]) {
        return Ok(base().args(arguments));
    }
    for_dev(base().args(with_all_features(arguments)))
}

/// Adds the environment of [`dev`] to Cargo, or to a program that runs it.
pub(crate) fn for_dev(cargo: Command) -> Result<Command> {
    share_builds()?;
    // Seeding from the processor's jitter would be most of a short test's time. Many tests wait, so more run
    // at once than there are cores.
    let threads = variable("RUST_TEST_THREADS")
        .unwrap_or(std::thread::available_parallelism()?.get().max(6).to_string());
    let cargo = cargo.env("AWS_LC_SYS_NO_JITTER_ENTROPY", "1").env("RUST_TEST_THREADS", &threads);
    // With the real commit in the program, each commit would compile the member and its tests again.
    Ok(rocksdb::for_tests(cargo)?
        .env("JEROBOAM_COMMIT", "development")
        .env("RUSTC_WORKSPACE_WRAPPER", &wrapper_for_tests()?))
}

/// Cargo tells wrappers apart by their paths, so the path depends on the content and not on the checkout.
fn wrapper_for_tests() -> Result<String> {
    let linter = if cmd!("clippy-driver --version").succeeds() { "clippy-driver" } else { "env" };
    let script = files::template("rustc-for-tests", &[("linter", linter)])?;
    let path = cache(&format!("rustc-for-tests-{:.8}", cmd!("sha256sum").input(script.clone()).read()?));
    if !files::read(&path).is_ok_and(|current| current == script) {
        files::write_program(&path, &script)?;
    }
    Ok(path)
}

/// Adds the package `all-features` to a selection of packages, so that their dependencies are not compiled
/// again with fewer features.
fn with_all_features<'a>(arguments: &[&'a str]) -> Vec<&'a str> {
    let builds =
        matches!(arguments, ["build" | "b" | "check" | "c" | "clippy" | "test" | "t" | "nextest", ..]);
    let mut options = arguments.iter().take_while(|argument| builds && **argument != "--");
    let Some(place) = options.position(|option| option.starts_with("-p") || option.starts_with("--package"))
    else {
        return arguments.to_vec();
    };
    [&arguments[..place], &["--package=all-features"], &arguments[place..]].concat()
}

/// Cargo for packages and measurements.
pub(crate) fn release(arguments: &[&str]) -> Result<Command> {
    rocksdb::for_release(as_user(arguments)?)
}

/// Cargo as in the documented `cargo install`: it compiles RocksDB itself, and RUSTFLAGS replaces the flags
/// of .cargo/config.toml.
pub(crate) fn as_user(arguments: &[&str]) -> Result<Command> {
    share_builds()?;
    let processor = cfg!(target_arch = "x86_64").then(|| "-C target-feature=+sse4.2,+pclmulqdq".to_owned());
    // The build script would find the commit too, but it does not run again when another checkout takes over
    // the target directory.
    let commit = variable("JEROBOAM_COMMIT")
        .or_else(|| cmd!("git describe --always --abbrev=7 --dirty --exclude *").read().ok());
    let cargo = base().args(arguments).env("JEROBOAM_COMMIT", &commit.unwrap_or_default());
    Ok(cargo
        .env("RUSTFLAGS", &processor.into_iter().chain(variable("RUSTFLAGS")).collect::<Vec<_>>().join(" ")))
}

/// Builds these programs in the dev profile, or else all.
pub(crate) fn build(programs: &[&str]) -> Result<()> {
    let selection = if programs.is_empty() {
        vec!["--bins"]
    } else {
        programs.iter().flat_map(|name| ["--bin", name]).collect()
    };
    dev(&["build", "--workspace", "--locked"])?.args(selection).run()
}

/// Builds a program in the dev profile, but with these packages optimized.
pub(crate) fn build_optimized(program: &str, packages: &str, options: &[&str]) -> Result<()> {
    let settings = |name| {
        ["opt-level=3", "incremental=false", "codegen-units=1"]
            .map(|setting| format!("--config=profile.dev.package.{name}.{setting}"))
    };
    dev(&["build", "--workspace", "--locked", "--bin", program])?
        .args(packages.split(' ').flat_map(settings))
        .args(options)
        .run()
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

/// Builds tests, and returns the path of the test binary of the package in this directory.
pub(crate) fn test_binary(cargo: Command, package: &str) -> Result<String> {
    let messages = cargo.args(["--no-run", "--message-format=json-render-diagnostics"]).read_verbosely()?;
    let binary = |message: Value| {
        let is_wanted = message["manifest_path"].as_str()?.ends_with(&format!("/{package}/Cargo.toml"))
            && message["profile"]["test"] == true;
        message["executable"].as_str().filter(|_| is_wanted).map(str::to_owned)
    };
    messages
        .lines()
        .find_map(|line| binary(serde_json::from_str(line).ok()?))
        .with_context(|| format!("{package} has no test binary"))
}

/// Gives a commit's crates build products of their own: Cargo hashes the wrapper's path into their file
/// names. Otherwise they would replace this checkout's, and `cargo install --git` would take any earlier ones
/// for current.
pub(crate) fn apart(cargo: Command, commit: &str) -> Result<Command> {
    let wrapper = cache(&format!("releases/{commit}/rustc-{commit}"));
    files::write_program(&wrapper, "#!/bin/sh\nexec \"$@\"\n")?;
    Ok(cargo.env("RUSTC_WORKSPACE_WRAPPER", &wrapper))
}

/// Cargo in the sources of an earlier commit, with today's compiled dependencies.
pub(crate) fn in_previous(commit: &str) -> Result<Command> {
    let directory = cache(&format!("releases/{commit}"));
    let variables =
        [("CARGO_BUILD_BUILD_DIR", target("")), ("CARGO_TARGET_DIR", format!("{directory}/target"))];
    Ok(apart(rocksdb::for_tests(base())?, commit)?.envs(&variables).directory(&format!("{directory}/source")))
}

/// Builds `jeroboam` as it was at a commit, once, and returns its path.
pub(crate) fn previous(commit: &str) -> Result<String> {
    ensure!(
        commit.len() >= 7 && commit.bytes().all(|byte| byte.is_ascii_hexdigit()),
        "{commit} is no commit ID"
    );
    let directory = cache(&format!("releases/{commit}"));
    let source = format!("{directory}/source");
    let binary = format!("{directory}/jeroboam");
    if files::exists(&binary) {
        return Ok(binary);
    }
    extract(commit, &source)?;
    // The profile and the flags are today's, so that the compiled dependencies can be shared.
    files::copy(".cargo/config.toml", &format!("{source}/.cargo/"))?;
    let manifest = format!("{source}/Cargo.toml");
    let today = sections(&files::read("Cargo.toml")?, |header| header.starts_with("[profile.dev"));
    files::write(
        &manifest,
        sections(&files::read(&manifest)?, |header| !header.starts_with("[profile.")) + &today,
    )?;
    in_previous(commit)?.args(["build", "--locked", "--workspace", "--bin", "jeroboam"]).run()?;
    files::copy(&format!("{directory}/target/debug/jeroboam"), &format!("{binary}.new"))?;
    files::rename(&format!("{binary}.new"), &binary)?;
    files::remove(&format!("{directory}/target"))?;
    Ok(binary)
}

/// Like [`previous`], but in the commit's own release profile, and with the RocksDB and the flags of
/// [`release`].
pub(crate) fn previous_release(commit: &str) -> Result<String> {
    let work = cache(&format!("releases/{commit}/optimized"));
    let binary = cache(&format!("releases/{commit}/jeroboam-release"));
    if !files::exists(&binary) {
        extract(commit, &format!("{work}/source"))?;
        let cargo = release(&[
            "build",
            "--release",
            "--locked",
            "--package",
            "jeroboam",
            "--bin",
            "jeroboam",
            "--target-dir",
            &work,
        ])?;
        cargo.env("JEROBOAM_COMMIT", commit).directory(&format!("{work}/source")).limit(6 * 3600).run()?;
        files::rename(&format!("{work}/release/jeroboam"), &binary)?;
        files::remove(&work)?;
    }
    Ok(binary)
}

fn extract(commit: &str, source: &str) -> Result<()> {
    ensure!(
        cmd!("git cat-file -e {commit}").succeeds(),
        "commit {commit} is not in this clone; run: git fetch --unshallow"
    );
    files::clear(source)?;
    cmd!("git archive -o {source}/all.tar {commit}").quietly()?;
    cmd!("tar -xmf all.tar").directory(source).quietly()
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn tree(selection: &str) -> BTreeSet<String> {
        let tree = cmd!("cargo tree --frozen --prefix none --format")
            .args(["{p} {f}"])
            .args(selection.split(' '))
            .read()
            .unwrap();
        tree.lines().map(|line| line.trim_end_matches("(*)").trim().to_owned()).collect()
    }

    #[test]
    fn one_package_gets_the_features_of_the_whole_workspace() {
        let all = tree("--workspace");
        let own = tree("--package all-features");
        let missing =
            Vec::from_iter(all.difference(&own).filter(|line| line.contains(' ') && !line.contains(" (/")));
        assert!(
            missing.is_empty() && own.is_subset(&all),
            "add these to tests/all-features/Cargo.toml: {missing:?}"
        );
        assert_eq!(
            with_all_features(&["test", "-p", "api", "--", "-p"]),
            ["test", "--package=all-features", "-p", "api", "--", "-p"]
        );
        for unchanged in [&["run", "-p", "demo"][..], &["test", "--", "-p"], &["clean", "-p", "api"]] {
            assert_eq!(with_all_features(unchanged), unchanged);
        }
    }

    #[test]
    fn a_test_build_lints_the_code_outside_its_tests() {
        let wrapper = wrapper_for_tests().unwrap();
        let (_directory, work) = files::temporary().unwrap();
        let compile = cmd!(
            "sh -c '\"$@\" 2>&1' sh {wrapper} rustc - --test --emit=metadata --out-dir {work}
             --deny=clippy::unwrap_used"
        );
        let output = compile
            .input("pub fn first(text: &str) -> char { text.chars().next().unwrap() }".to_owned())
            .read()
            .unwrap();
        assert!(output.contains("warning: used `unwrap()`"), "{output}");
    }

    #[test]
    fn dependencies_point_one_way() {
        let names = |package: &str, prefixes: &[&str]| {
            let lines = tree(&format!("--edges normal --package {package}")).into_iter();
            let names = lines.filter_map(|line| line.split(' ').next().map(str::to_owned));
            Vec::from_iter(names.filter(|name| prefixes.iter().any(|prefix| name.starts_with(prefix))))
        };
        assert_eq!(names("conductor", &["drivers", "api", "kube", "bollard"]), ["drivers-core"]);
        assert_eq!(names("api", &["drivers", "conductor", "api"]), ["api"]);
        assert_eq!(names("drivers", &["raft", "storage", "model"]), ["model"]);
        assert_eq!(names("jeroboam-client", &["librocksdb", "model", "input"]), ["input"]);
    }
}
