//! Every task, with the packages and services that it needs.

use std::fmt;

use anyhow::{Context, Result, ensure};

use crate::{
    cargo,
    command::Variables,
    files, install, machines, node_image, package, playground,
    services::{
        clients, docker,
        keystone::Keystone,
        kubernetes::Kubernetes,
        openstack::{self, OpenStack},
    },
    steps::Steps,
    suites::{
        adoption, boot, chaos, conformance, dependencies, docs, helm, installation, integrations, lint,
        measure, recordings, test, virtual_machine,
    },
    wait::Cleanup,
};

/// The arguments do not fit the task.
#[derive(Debug)]
pub(crate) struct Usage;

impl fmt::Display for Usage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("invalid arguments")
    }
}

impl std::error::Error for Usage {}

/// Provided before a task runs. Services that run only during a part of it install their own packages.
enum Need {
    Compilers,
    Packages(&'static [&'static str]),
    /// Running until the task ends.
    Docker,
}
use Need::{Compilers, Docker, Packages};

/// The programs that Rust tests and chaos campaigns run.
const TOOLS: Need = Packages(&[
    "docker-registry",
    "e2fsprogs",
    "faketime",
    "haproxy",
    "iproute2",
    "iptables",
    "jq",
    "openssl",
    "perl",
    "procps",
    "python3",
    "systemd",
]);
const DPKG: Need = Packages(&["dpkg-dev"]);
const NODES: Need =
    Packages(&["containernetworking-plugins", "iproute2", "jq", "openssl", "python3", "systemd"]);

struct Task {
    /// The name and the arguments. A task without arguments refuses any.
    usage: &'static str,
    /// On two cores, with everything compiled and installed. Only suites have one.
    duration: &'static str,
    summary: &'static str,
    needs: &'static [Need],
    run: fn(&[&str]) -> Result<()>,
}

#[rustfmt::skip]
const TASKS: &[Task] = &[
    Task { usage: "demo", duration: "1 min", summary: "three members run a container; the leader is killed, and nothing is lost",
        needs: &[Compilers, Docker], run: |_| integrations::demo() },
    Task { usage: "lint", duration: "1 min", summary: "formatters and linters, with warnings as errors; compiles the tests",
        needs: &[Compilers], run: |_| lint::all(&Steps::new(&[])) },
    Task { usage: "deny", duration: "1 min", summary: "the dependencies' licenses, duplicates, sources and security advisories",
        needs: &[Packages(&["git"])], run: |_| dependencies::check() },
    Task { usage: "check", duration: "3 min", summary: "before every commit: lints, and the quick tests that need no external service",
        needs: &[Compilers, TOOLS], run: |_| test::check() },
    Task { usage: "test", duration: "15 min", summary: "as in CI: also Docker, Keystone, the manual, and samples of simulation and chaos",
        needs: &[Compilers, TOOLS, Docker], run: |_| test::test() },
    Task { usage: "test-full [STEP…]", duration: "2 h", summary: "also Kubernetes, Swarm, OpenStack, larger samples, planted bugs, upgrades and packages",
        needs: &[Compilers, TOOLS, DPKG, Docker], run: test::full },
    Task { usage: "test-console [pages] [cloud] [dev] [fleet] [keystone] [scale]", duration: "7 min", summary: "the web console in Chromium",
        needs: &[Compilers], run: integrations::console },
    Task { usage: "chaos [CAMPAIGN [OPTION…]]", duration: "2 h", summary: "the chaos campaigns on real members; `chaos --help` lists them",
        needs: &[Compilers, TOOLS, Docker], run: chaos::run },
    Task { usage: "sequences [COMMAND…]", duration: "15 min", summary: "Drawn sequences of operations and faults on a simulated cloud: all pairs of actions",
        needs: &[Compilers], run: test::sequences },
    Task { usage: "fuzz [REQUESTS [OPTION…]]", duration: "30 min", summary: "100,000 requests generated from the OpenAPI document, in three roles",
        needs: &[Compilers], run: chaos::fuzz },
    Task { usage: "planted [BUG…]", duration: "8 min", summary: "plants known bugs in a test build, and shows the check that finds each",
        needs: &[Compilers], run: test::planted },
    Task { usage: "kubelet", duration: "5 min", summary: "the Kubernetes client against a real kubelet: 1.20, or JEROBOAM_KUBERNETES_VERSION=1.34",
        needs: &[Compilers, Docker], run: |_| integrations::kubelet() },
    Task { usage: "helm [test [BINARY] | up [BINARY] | in COMMAND… | down]", duration: "15 min", summary: "the Helm chart on a one-node Kubernetes",
        needs: &[Compilers, NODES, Packages(&["busybox-static", "containerd", "iptables", "runc"])], run: helm::task },
    Task { usage: "boot [swarm-mode] [kubernetes]", duration: "5 min", summary: "the nodes' boot scripts for host programs, in containers",
        needs: &[NODES, Packages(&["curl", "gcc"]), Docker], run: boot::run },
    Task { usage: "test-node-image", duration: "8 min", summary: "builds the node image, and boots it in QEMU to the end of cloud-init",
        needs: &[], run: |_| virtual_machine::run() },
    Task { usage: "test-kubeadm", duration: "4 min", summary: "a Kubernetes cluster boots with kubeadm on the test cloud, and serves a Deployment",
        needs: &[Compilers], run: |_| integrations::kubeadm() },
    Task { usage: "test-setup [STEP…]", duration: "25 min", summary: "the tutorial, the Ansible role and doctor's trial on the test cloud; steps use a running one",
        needs: &[Compilers, DPKG], run: integrations::setup },
    Task { usage: "test-other-cloud strict|older [STEP…]", duration: "25 min", summary: "the tutorial with add-ons on the strict or the older test cloud; steps use a running one",
        needs: &[Compilers, DPKG], run: integrations::other_cloud },
    Task { usage: "test-openstack [OPTION…]", duration: "3 h", summary: "drivers and members on a real OpenStack; then clusters on the test cloud",
        needs: &[Compilers, TOOLS], run: integrations::openstack },
    Task { usage: "conformance [tempest] [opentofu] [horizon] | --record-magnum | --install", duration: "5 min", summary: "Magnum's tempest plugin, OpenTofu and Horizon",
        needs: &[Compilers], run: conformance::run },
    Task { usage: "monitoring", duration: "3 min", summary: "metrics, alerts, the dashboard and traces against a real Prometheus",
        needs: &[Compilers, Packages(&["iproute2"])], run: |_| integrations::monitoring() },
    Task { usage: "import-magnum", duration: "4 min", summary: "imports templates and quotas from a real Magnum, and compares both sides",
        needs: &[Compilers], run: |_| integrations::import_magnum() },
    Task { usage: "test-adoption [COUNT [FIRST-SEED] | --again]", duration: "30 min", summary: "draws 200 clusters of Magnum's Cluster API drivers, adopts them, and compares old and new nodes",
        needs: &[Compilers, Packages(&["python3"])], run: adoption::run },
    Task { usage: "test-install deb|image|git [DIRECTORY]", duration: "1 min", summary: "installs as a user would, and kills the leader of three members",
        needs: &[Compilers, Docker], run: test_install },
    Task { usage: "check-docs [links] [contents] [config] [quickstart]", duration: "1 min", summary: "checks the manual",
        needs: &[Compilers], run: docs::check },
    Task { usage: "bench [BENCHMARK [OPTION…]]", duration: "90 min", summary: "beside etcd and Magnum, and with thousands of clusters; `bench --help` lists all",
        needs: &[Compilers], run: measure::bench },
    Task { usage: "measure", duration: "5 min", summary: "prints the cost of requests, consensus and failover inside one process",
        needs: &[Compilers], run: |_| measure::in_process() },

    Task { usage: "up", duration: "", summary: "starts three members and a load balancer on this machine",
        needs: &[Compilers, Packages(&["haproxy"])], run: |_| playground::up() },
    Task { usage: "down", duration: "", summary: "stops them, and deletes their data and their clusters",
        needs: &[], run: |_| playground::down() },
    Task { usage: "package [DIRECTORY]", duration: "", summary: "builds a Debian package and an OCI image into dist/",
        needs: &[Compilers, DPKG], run: |arguments| package::build(&directory(arguments, "dist")?) },
    Task { usage: "release [DIRECTORY]", duration: "", summary: "builds all files of a release into dist/release, with SBOMs and checksums",
        needs: &[Compilers, DPKG], run: |arguments| package::release::build(&directory(arguments, "dist/release")?) },
    Task { usage: "manual [DIRECTORY]", duration: "", summary: "builds the manual as HTML into dist/manual",
        needs: &[], run: |arguments| docs::book::build(&directory(arguments, "dist/manual")?) },
    Task { usage: "doc", duration: "", summary: "builds the developers' manual",
        needs: &[Compilers], run: |_| docs::rustdoc() },
    Task { usage: "cargo ARGUMENT…", duration: "", summary: "runs Cargo with the target directory and the RocksDB of the other tasks",
        needs: &[Compilers], run: |arguments| cargo::dev(arguments)?.exec() },
    Task { usage: "build-faulty", duration: "", summary: "builds the member with fault points",
        needs: &[Compilers], run: |_| cargo::build_faulty() },
    Task { usage: "build-previous [COMMIT]", duration: "", summary: "builds the member of a commit, by default a3c8d5e, and prints its path",
        needs: &[Compilers], run: |arguments| cargo::previous(optional(arguments)?.unwrap_or("a3c8d5e")).map(|path| println!("{path}")) },
    Task { usage: "node-image swarm [--rebuild] | kubernetes [DIRECTORY] | kind", duration: "", summary: "builds a node image for the driver local",
        needs: &[Packages(&["ca-certificates"]), Docker], run: node_image },
    Task { usage: "config-reference", duration: "", summary: "generates docs/reference/configuration.md",
        needs: &[], run: |_| docs::write_reference() },
    Task { usage: "command-reference", duration: "", summary: "generates docs/reference/commands.md",
        needs: &[Compilers], run: |_| docs::write_commands() },
    Task { usage: "vectors", duration: "", summary: "records the decisions of oslo.policy in api/tests/policy",
        needs: &[], run: |_| recordings::policy_vectors(false) },
    Task { usage: "record-compat COMMIT", duration: "", summary: "records a release for the compatibility gate",
        needs: &[Compilers], run: |arguments| recordings::compatibility(optional(arguments)?.ok_or(Usage)?) },
    Task { usage: "docker up | clear LABEL | down", duration: "", summary: "a Docker Engine with the tests' image",
        needs: &[], run: docker },
    Task { usage: "keystone up | env | down", duration: "", summary: "a real Keystone",
        needs: &[], run: keystone },
    Task { usage: "kubernetes up [kubelet] | env | stop PART | start PART | down", duration: "", summary: "a real Kubernetes; parts are api and node-N",
        needs: &[], run: kubernetes },
    Task { usage: "openstack up [SERVICE…] | env | down", duration: "", summary: "a real OpenStack; barbican, octavia and magnum start only by name",
        needs: &[], run: openstack },
    Task { usage: "clients install [NAME…] | env", duration: "", summary: "the published clients of jepsen/clients",
        needs: &[], run: clients },
    Task { usage: "machines up | in COMMAND… | members [BINARY] | magnum | down | …", duration: "", summary: "the test cloud; see docs/internals/testing.md",
        needs: &[], run: machines::task },
];

pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let ([] | ["help" | "--help" | "-h"]) = arguments else { return run_task(arguments[0], &arguments[1..]) };
    println!(
        "usage: cargo xtask TASK\n\nSuites, with their approximate duration on two cores once everything is \
         compiled and installed:"
    );
    for (index, Task { usage, duration, summary, .. }) in TASKS.iter().enumerate() {
        if duration.is_empty() && !TASKS[index - 1].duration.is_empty() {
            println!("\nTools and services:");
        }
        let separator = if usage.len() > 24 { format!("\n{:26}", "") } else { String::new() };
        println!("  {usage:24}{separator} {duration:>6}  {summary}");
    }
    Ok(())
}

fn run_task(name: &str, arguments: &[&str]) -> Result<()> {
    let task = TASKS.iter().find(|task| task.usage.split(' ').next() == Some(name));
    let task =
        task.ok_or(Usage).with_context(|| format!("there is no task {name}; `cargo xtask` lists them"))?;
    let run = || {
        ensure!(task.usage != name || arguments.is_empty(), Usage);
        let provide = |need: &Need| match need {
            Compilers => cargo::prepare().map(|()| Cleanup::default()),
            Packages(packages) => install::debian(packages).map(|()| Cleanup::default()),
            Docker => docker::up(),
        };
        let _services = task.needs.iter().map(provide).collect::<Result<Vec<_>>>()?;
        (task.run)(arguments)
    };
    run().map_err(|error| {
        if error.is::<Usage>() { error.context(format!("usage: cargo xtask {}", task.usage)) } else { error }
    })
}

fn optional<'a>(arguments: &[&'a str]) -> Result<Option<&'a str>> {
    ensure!(arguments.len() <= 1, Usage);
    Ok(arguments.first().copied())
}

/// The only argument, or else `default` in the checkout.
fn directory(arguments: &[&str], default: &str) -> Result<String> {
    Ok(optional(arguments)?.map_or_else(|| files::checkout(default), files::argument))
}

/// For `env $(cargo xtask SERVICE env) COMMAND`.
fn print(variables: Variables) -> Result<()> {
    variables.iter().for_each(|(name, value)| println!("{name}={value}"));
    Ok(())
}

fn test_install(arguments: &[&str]) -> Result<()> {
    let (method, rest) = arguments.split_first().ok_or(Usage)?;
    installation::test(method, &directory(rest, "dist")?)
}

fn node_image(arguments: &[&str]) -> Result<()> {
    match arguments {
        ["swarm"] | ["swarm", "--rebuild"] => {
            node_image::swarm(arguments.len() > 1).map(|()| println!("{}", node_image::SWARM))
        }
        ["kind"] => machines::kind_image::build().map(|()| println!("{}", machines::kind_image::NAME)),
        ["kubernetes", rest @ ..] => {
            node_image::kubernetes(optional(rest)?).map(|()| println!("{}", node_image::KUBERNETES))
        }
        _ => Err(Usage.into()),
    }
}

fn docker(arguments: &[&str]) -> Result<()> {
    match arguments {
        ["up"] => docker::up().map(Cleanup::cancel),
        ["clear", label] => docker::clear(label),
        ["down"] => docker::down(),
        _ => Err(Usage.into()),
    }
}

fn keystone(arguments: &[&str]) -> Result<()> {
    match (Keystone::shared()?, arguments) {
        (keystone, ["up"]) => keystone.up().map(Cleanup::cancel),
        (keystone, ["env"]) => print(keystone.variables()),
        (keystone, ["down"]) => keystone.down(),
        _ => Err(Usage.into()),
    }
}

fn kubernetes(arguments: &[&str]) -> Result<()> {
    match (Kubernetes::shared()?, arguments) {
        (kubernetes, ["up"] | ["up", "kubelet"]) => kubernetes.up(arguments.len() > 1).map(Cleanup::cancel),
        (kubernetes, ["env"]) => print(kubernetes.variables()),
        (kubernetes, ["stop", part]) if kubernetes.daemon(part).runs() => kubernetes.daemon(part).kill(),
        (kubernetes, ["start", part]) => kubernetes.start_part(part),
        (kubernetes, ["down"]) => kubernetes.down(),
        _ => Err(Usage.into()),
    }
}

fn openstack(arguments: &[&str]) -> Result<()> {
    match (OpenStack::shared()?, arguments) {
        (cloud, ["up", names @ ..]) => {
            cloud.up(if names.is_empty() { openstack::USUAL } else { names }).map(Cleanup::cancel)
        }
        (cloud, ["env"]) => print(cloud.variables()),
        (cloud, ["down"]) => cloud.down(),
        _ => Err(Usage.into()),
    }
}

fn clients(arguments: &[&str]) -> Result<()> {
    match arguments {
        ["install", names @ ..] => clients::install(names),
        ["env"] => print(clients::variables()),
        _ => Err(Usage.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_make_target_names_a_task() {
        let makefile = files::read(&files::checkout("Makefile")).unwrap();
        let calls: Vec<_> =
            makefile.split("$(XTASK) ").skip(1).filter_map(|rest| rest.split_whitespace().next()).collect();
        assert!(calls.len() > 20);
        for name in calls.into_iter().filter(|name| *name != "help") {
            assert!(TASKS.iter().any(|task| task.usage.split(' ').next() == Some(name)), "{name}");
        }
    }

    #[test]
    fn unknown_tasks_and_surplus_arguments_are_refused() {
        for arguments in [&["tset"][..], &["test", "quota"], &["keystone", "start"], &["docker"]] {
            assert!(run(arguments).unwrap_err().is::<Usage>(), "{arguments:?}");
        }
    }
}
