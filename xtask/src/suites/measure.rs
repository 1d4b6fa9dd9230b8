//! Benchmarks. docs/reference/benchmarks.md gives their methods.

use anyhow::Result;

use crate::{cargo, files, install, machines::programs, services::openstack::OpenStack};

/// The release whose instructions per request are to be halved.
const BASELINE: &str = "728cfd8";

/// `JEROBOAM_BINARY` names a release build to measure instead of this clone's.
pub(crate) fn bench(arguments: &[&str]) -> Result<()> {
    let member = match files::variable("JEROBOAM_BINARY") {
        Some(path) => files::argument(&path),
        None => cargo::release(&["build", "--release", "--locked", "--package", "jeroboam"])?
            .run()
            .map(|()| files::target("release/jeroboam"))?,
    };
    if arguments.first() == Some(&"instructions") {
        install::debian(&["valgrind"])?;
        let is_given = arguments.iter().any(|argument| argument.starts_with("--baseline"));
        let baseline = (!is_given)
            .then(|| cargo::previous_release(BASELINE).map(|path| format!("--baseline={path}")))
            .transpose()?;
        // Under valgrind the members are so slow that the load generator needs no optimization.
        cargo::build(&["bench"])?;
        return run(&member, &[arguments, baseline.as_deref().as_slice()].concat());
    }
    // The load generator is optimised in the dev profile too.
    // These share the cores with the servers that a benchmark measures.
    cargo::build_optimized("bench", "fleet load", &["--config=profile.dev.package.'*'.opt-level=1"])?;
    run(&member, arguments)?;
    // Magnum's services would disturb the other benchmarks.
    if arguments.is_empty() { run(&member, &["peer"]) } else { Ok(()) }
}

fn run(member: &str, arguments: &[&str]) -> Result<()> {
    let bench = cargo::program("bench");
    let cloud = OpenStack::shared()?;
    let started = (arguments.first() == Some(&"peer"))
        .then(|| cloud.up(&["neutron", "glance", "nova", "magnum"]))
        .transpose()?;
    let variables = started.as_ref().map(|_| cloud.variables()).unwrap_or_default();
    let etcd = files::variable("BENCH_ETCD")
        .map_or_else(|| programs::etcd().map(|root| format!("{root}/usr/bin/etcd")), Ok)?;
    cmd!("{bench} {arguments...} --jeroboam {member}")
        .env("BENCH_ETCD", &etcd)
        .envs(&variables)
        .limit(6 * 3600)
        .run()
}

/// These tests print times and check nothing, so the other suites leave them out.
pub(crate) fn in_process() -> Result<()> {
    let tests = || {
        cargo::release(&[
            "test",
            "--release",
            "--locked",
            "--package",
            "api",
            "--package",
            "raft",
            "--test",
            "*-it",
        ])
    };
    tests()?.args(["cost", "--", "--ignored", "--nocapture"]).run()?;
    tests()?.args(["speed", "--", "--ignored", "--nocapture", "--test-threads=1"]).run()
}
