//! `make check`, `make test` and `make test-full`.

use anyhow::{Context, Result, ensure};

use super::{
    conformance, dependencies, docs, installation, integrations, lint, nextest, recordings, virtual_machine,
};
use crate::{
    cargo::{self, program},
    checkpoint::Checkpoint,
    command::{self, Variables},
    files::{self, cache, target, variable},
    machines, node_image, package,
    services::{clients, keystone::Keystone, kubernetes::Kubernetes},
    skips,
    steps::{Steps, side_by_side},
    wait::Cleanup,
};

const CLIENTS: &[&str] = &["magnum-2.17.0", "openstack-5.0.0"];
/// The only test binary that uses a real Kubernetes or Swarm.
const ON_CLUSTERS: &str = "binary(=drivers-it)";
/// The tests on a real cloud have a step of their own too.
const OTHERS: &str = "not (binary(=drivers-it) | test(real_cloud))";
/// The names of steps that others prepare.
const DRIVERS: &str = "the drivers on Kubernetes and Swarm";
const MATRIX: &str = "crash matrix: 40 cells";
const QUICK_CHAOS: &str = "chaos on real members";

pub(crate) fn check() -> Result<()> {
    let steps = Steps::new(skips::CHECK);
    side_by_side(|| lint::formatting(&steps).and_then(|()| lint::clippy(&steps)), || lint::scripts(&steps))?;
    steps.run("tests", || {
        say!("SKIPPED: each test that takes long or starts members; `make test` runs it");
        nextest::run(&["--profile", "quick"], &vec![("JEROBOAM_TEST_DOCKER", "none".to_owned())])
    })?;
    steps.summarize("check")
}

pub(crate) fn test() -> Result<()> {
    let steps = Steps::new(skips::TEST);
    let (_keystone, variables) =
        lint_and_build(&steps, &["jeroboam", "testkit", "sequences", "simulate", "chaos"])?;
    let campaigns =
        ["kill-leader", "durability", "linearizable", "containers"].map(|name| ["--only", name]).concat();
    let in_real_time = || {
        steps.run("tests", || nextest::run(&[], &variables))?;
        steps.run("chaos: failover, durability, real containers", || {
            chaos(&program("jeroboam"), &variables, &[&["quick"], &campaigns[..]].concat())
        })?;
        // The quickstart mostly waits.
        side_by_side(|| drawn_sequences(&steps, &["--seconds", "60"]), || manual(&steps))
    };
    let in_simulated_time = || simulations(&steps, 20).and_then(|()| former_failures(&steps));
    side_by_side(in_real_time, in_simulated_time)?;
    steps.summarize("test")
}

pub(crate) fn full(selection: &[&str]) -> Result<()> {
    let steps = Steps::new(skips::FULL).resuming(Checkpoint::of_suite("test-full")?);
    steps.check_selection(selection, || full_steps(&steps, Variables::new()))?;
    let (_keystone, variables) = lint_and_build(&steps, &[])?;
    steps.keep_going();
    steps.select(selection);
    full_steps(&steps, variables)?;
    steps.summarize(if selection.is_empty() { "test-full" } else { "a part of test-full" })
}

fn full_steps(steps: &Steps, mut variables: Variables) -> Result<()> {
    // First, because it is the quickest of the steps that `make test` lacks, and any comment can break it.
    steps.run("the developers' manual", docs::rustdoc)?;
    steps.run("examples in the API docs", || {
        cargo::dev(&["test", "--workspace", "--doc", "--locked"])?.run()
    })?;
    steps.run("licenses, duplicates and advisories", dependencies::check)?;
    steps.run("planted bugs", || planted(&[]))?;
    steps.prepare_for(&[MATRIX, QUICK_CHAOS], "a member with fault points", cargo::build_faulty)?;
    steps.prepare_for(&["tests", QUICK_CHAOS], "two clients as published", || {
        clients::install(CLIENTS).map(|()| variables.extend(clients::variables()))
    })?;
    steps.run("tests", || nextest::run(&["-E", OTHERS], &variables))?;
    former_failures(steps)?;
    drawn_sequences(steps, &["--count", "300"])?;
    side_by_side(|| with_real_programs(steps, &variables), || simulations(steps, 200))
}

/// Like the simulations, they use only idle time.
fn former_failures(steps: &Steps) -> Result<()> {
    let tester = program("sequences");
    steps.run("sequences that have failed before", || cmd!("{tester} regressions").in_idle_time().run())
}

fn drawn_sequences(steps: &Steps, limit: &[&str]) -> Result<()> {
    let tester = program("sequences");
    steps.run("drawn sequences", || cmd!("{tester} draw {limit...}").run())
}

/// Optimizes the crates in which a long campaign spends its time.
pub(crate) fn sequences(arguments: &[&str]) -> Result<()> {
    cargo::build_optimized(
        "sequences",
        "conductor drivers-core drivers-engines drivers-openstack infrastructure openstack-client testkit \
         sequences",
        &[],
    )?;
    let tester = program("sequences");
    let arguments = if arguments.is_empty() { &["draw"] } else { arguments };
    cmd!("{tester} {arguments...}").run()
}

fn with_real_programs(steps: &Steps, variables: &Variables) -> Result<()> {
    tests_on_clusters(steps, variables.clone())?;
    steps.run("the client on nodes of Swarm and of kind's layout", || {
        node_image::swarm(false).and_then(|()| machines::kind_image::build())?;
        let variables = vec![("JEROBOAM_TEST_NODES", "1".to_owned())];
        nextest::run(&["on_real_nodes"], &variables)
    })?;
    steps.run("200 MB through exec", || {
        nextest::run(&["exec::random_bytes"], &vec![("JEROBOAM_TEST_EXEC_MB", "200".to_owned())])
    })?;
    manual(steps)?;
    steps.run("the manual as a book", || docs::book::build(&cache("manual")))?;
    steps.run("the web console in Chromium", || {
        integrations::console(&["pages", "cloud", "dev", "fleet", "keystone"])
    })?;
    steps.run("metrics, alerts and traces", integrations::monitoring)?;
    installations(steps)?;
    for commit in ["a3c8d5e", "bbea2ef", "728cfd8", "e9df1ce"] {
        let upgrade = || chaos(&release()?, variables, &["upgrade", "--previous", &cargo::previous(commit)?]);
        steps.run(&format!("upgrade from {commit}, rollback, upgrade"), upgrade)?;
    }
    steps.run(QUICK_CHAOS, || chaos(&release()?, variables, &["quick"]))?;
    let chaos = program("chaos");
    let campaign =
        |arguments: &str| cmd!("{chaos} --jeroboam").args([release()?]).args(arguments.split(' ')).run();
    steps.run("fault scenarios", || campaign("scenarios"))?;
    steps.run("combined faults: registers, 3 members", || campaign("faults --seeds 0..6"))?;
    steps.run("combined faults: ownership, 5 members", || {
        campaign("faults --seeds 0..3 --members 5 --workload ownership")
    })?;
    steps.run("combined faults: registers, 7 members", || campaign("faults --seeds 0..3 --members 7"))?;
    // Always the same cells, so that the result does not depend on luck; `make chaos` runs all of them.
    steps.run(MATRIX, || cmd!("{chaos} matrix --sample 40 --seed 40").run())?;
    steps.run("interrupted procedures: 60 cases", || {
        let member = release()?;
        let previous = super::chaos::previous_for_procedures()?;
        cmd!("{chaos} --jeroboam {member} procedures --sample 60 --seed 60 {previous}").run()
    })?;
    steps.run("the node image in QEMU", virtual_machine::run)?;
    steps.run("a kubeadm cluster on the test cloud", integrations::kubeadm)?;
    steps.run("the tutorial and the Ansible role on the test cloud", || integrations::setup(&[]))?;
    // Last, because its services stay in Keystone's catalog. The conformance suites use them too, and install
    // OpenTofu for the import.
    let mut _openstack = Cleanup::default();
    steps.prepare("tests on OpenStack", || {
        _openstack = integrations::openstack_up(&["barbican"])?;
        integrations::tests_on_openstack(&[])
    })?;
    steps.run("tempest, OpenTofu and Horizon", || conformance::run(&[]))?;
    steps.run("import from Magnum", integrations::import_magnum)
}

/// The member that the chaos steps run: `JEROBOAM_BINARY`, or the release build, which an earlier run may
/// have left.
fn release() -> Result<String> {
    if variable("JEROBOAM_BINARY").is_some() {
        return Ok(cargo::member());
    }
    let release = cache(installation::RELEASE);
    ensure!(
        is_of_head(&release)?,
        "there is no release build of this commit; select the step \"from git\" too, or set JEROBOAM_BINARY"
    );
    Ok(release)
}

fn is_of_head(binary: &str) -> Result<bool> {
    let head = format!("({:.7}", cmd!("git rev-parse HEAD").read()?);
    Ok(cmd!("{binary} --version").read().is_ok_and(|line| line.contains(&head)))
}

fn installations(steps: &Steps) -> Result<()> {
    let release = cache(installation::RELEASE);
    let dist = files::checkout("dist");
    let install =
        |method| steps.run(&format!("installation from {method}"), || installation::test(method, &dist));
    steps.run("installation from git", || {
        files::remove(&release).and_then(|()| installation::test("git", &dist))
    })?;
    steps.run("packages", || {
        // Without uncommitted changes, a second build would take a quarter of an hour to give the same
        // program.
        if is_of_head(&release)? && cmd!("git status --porcelain").read()?.is_empty() {
            return package::pack(&release, &dist);
        }
        package::build(&dist).and_then(|()| files::copy(&target("release/jeroboam"), &release))
    })?;
    ["deb", "image"].into_iter().try_for_each(install)
}

/// Also starts Keystone, and returns its variables. Everything but Cargo runs beside the builds, which often
/// leave a core idle.
fn lint_and_build(steps: &Steps, programs: &[&str]) -> Result<(Cleanup<'static>, Variables)> {
    let keystone = Keystone::shared()?;
    let mut cleanup = Cleanup::default();
    let build = || {
        lint::formatting(steps)?;
        lint::clippy(steps)?;
        steps.prepare("building", || cargo::build(programs))
    };
    side_by_side(build, || {
        lint::scripts(steps)?;
        steps.require("a Keystone for the tests", || keystone.up().map(|started| cleanup = started))?;
        steps.run("the decisions of oslo.policy", || recordings::policy_vectors(true))
    })?;
    Ok((cleanup, keystone.variables()))
}

/// Kubernetes runs only during the tests that use it, because it is never idle, and its load makes others
/// time out.
fn tests_on_clusters(steps: &Steps, mut variables: Variables) -> Result<()> {
    let mut _kubernetes = Cleanup::default();
    steps.prepare_for(&[DRIVERS], "a Kubernetes for the tests", || {
        let mut kubernetes = Kubernetes::shared()?;
        if let Err(error) = kubernetes.install(&["kubemark"]) {
            say!("{error:#}\nSKIPPED: that Kubernetes cannot be built here; 1.34 takes its place");
            kubernetes = Kubernetes::of_version("1.34")?;
        }
        _kubernetes = kubernetes.up(false)?;
        variables.extend(kubernetes.variables());
        Ok(())
    })?;
    steps.prepare_for(&[DRIVERS], "an image for Swarm nodes", || node_image::swarm(false))?;
    variables.push(("JEROBOAM_TEST_SWARM", "1".to_owned()));
    steps.run(DRIVERS, || nextest::run(&["-E", ON_CLUSTERS], &variables))
}

fn manual(steps: &Steps) -> Result<()> {
    steps.run("the manual: links and quickstart", || docs::check(&[]))
}

/// They use only the processor time that other steps leave while those wait.
fn simulations(steps: &Steps, seeds: u32) -> Result<()> {
    [("whole", "the whole product", seeds), ("power", "power loss", 5 * seeds)].into_iter().try_for_each(
        |(kind, subject, seeds)| {
            let simulate = program("simulate");
            let range = format!("0..{seeds}");
            steps.run(&format!("simulation: {seeds} seeds of {subject}"), || {
                cmd!("{simulate} {kind} --seeds {range}").in_idle_time().run()
            })
        },
    )
}

/// A run that proved nothing (status 2), as on a busy machine, is repeated once. A run that found a violation
/// is not.
fn chaos(member: &str, variables: &Variables, arguments: &[&str]) -> Result<()> {
    let chaos = program("chaos");
    let run = || cmd!("{chaos} --jeroboam {member} {arguments...}").envs(variables).run();
    let first = run();
    if command::status(&first) != 2 {
        return first;
    }
    say!("the verdict is unknown; running once more");
    run()
}

/// Applies the patch to a copy of the sources, and shows the check that finds each bug.
pub(crate) fn planted(bugs: &[&str]) -> Result<()> {
    let copy = cache("planted");
    let messages = cache("logs/planted.json");
    let planted = program("planted");
    cargo::build(&["planted"])?;
    files::clear(&copy)?;
    // With their times, so that Cargo compiles only the patched crates again.
    cmd!("cp -a --parents -t {copy}").args(super::sources(&[])?).run()?;
    cmd!("git apply -p0 tests/planted-bugs.patch")
        .directory(&copy)
        .run()
        .context("the head of the patch says how to update it")?;
    let build = [
        "build",
        "--manifest-path",
        &format!("{copy}/Cargo.toml"),
        "--test",
        "*-it",
        "--bin",
        "sequences",
        "--message-format=json-render-diagnostics",
    ];
    files::write(&messages, cargo::dev(&build)?.args(cargo::WITH_FAULTS).read_verbosely()?)?;
    let result = cmd!("{planted} {messages} {bugs...}").run();
    // That build has replaced the member and the tester, which later steps run.
    result.and(cargo::build(&["jeroboam", "sequences"]))
}
