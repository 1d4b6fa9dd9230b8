//! Magnum's tempest plugin, OpenTofu and magnum-ui against three members behind a real Keystone:
//! tests/conformance/README.md.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::selection;
use crate::{
    cargo,
    command::{Command, Skipped},
    daemon::Daemon,
    files::{self, cache, checkout},
    install, members,
    python::Python,
    services::{keystone::PASSWORD, openstack::OpenStack},
    steps::in_parallel,
    wait::Cleanup,
};

struct Run {
    venv: String,
    directory: String,
    cloud: OpenStack,
}

fn install_python() -> Result<String> {
    Python::Current.pinned("conformance/python", "tests/conformance/requirements.txt")
}

/// For `tests/machines/clients.py`, which runs without a network.
pub(crate) fn install_clients() -> Result<()> {
    install_python()?;
    Python::Current.pinned("conformance/rally", "tests/conformance/requirements-rally.txt").map(drop)
}

pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    if arguments == ["--install"] {
        return install_clients();
    }
    let record = arguments == ["--record-magnum"];
    let suites =
        if record { vec!["tempest"] } else { selection(arguments, &["tempest", "opentofu", "horizon"])? };
    let venv = install_python()?;
    let run = Run { venv, directory: cache("conformance/run"), cloud: OpenStack::shared()? };
    let stop = || Daemon::all(&run.directory).iter().try_for_each(Daemon::kill);
    stop()?;
    files::clear(&run.directory)?;
    ensure!(
        !record || !run.cloud.daemon("magnum").runs(),
        "a Magnum is running already; to stop it: cargo xtask openstack down"
    );
    let magnum: &[&str] = if record { &["magnum", "magnum-conductor"] } else { &[] };
    let _cloud = run.cloud.up(&[&["neutron", "glance", "nova"], magnum].concat())?;
    let _members = Cleanup::new(stop);
    let port =
        if record { run.cloud.port("magnum").context("Magnum has no port")? } else { run.start_members()? };
    let _catalog = Cleanup::new(|| run.python("prepare.py").args(["unregister"]).run());
    run.python("prepare.py").args(["register", &format!("http://127.0.0.1:{port}/v1")]).run()?;

    // The suites mostly wait, and use different projects, so they run at the same time.
    let log = |suite: &&str| format!("{}/{suite}.log", run.directory);
    let results = in_parallel(&suites, suites.len(), log, |suite| {
        run.suite(suite, if record { "record" } else { "check" })
    });
    let mut failed = Vec::new();
    for (suite, result) in suites.iter().zip(results) {
        let is_summary = |line: &&str| {
            let counts = line.split_once(" of ").is_some_and(|(count, _)| count.parse::<u32>().is_ok());
            counts
                || ["Apply complete", "Destroy complete", "No changes", "passed in "]
                    .iter()
                    .any(|start| line.starts_with(start))
        };
        match result {
            Ok(()) => {
                files::read(&log(suite))?.lines().filter(is_summary).for_each(|line| say!("{suite}: {line}"))
            }
            Err(error) => match error.downcast_ref() {
                Some(Skipped(reason)) => say!("SKIPPED: {reason}"),
                None => {
                    say!("{}\n{error:#}", files::tail(&log(suite), 40));
                    failed.push(*suite);
                }
            },
        }
    }
    ensure!(failed.is_empty(), "failed: {}; the logs are in {}", failed.join(" "), run.directory);
    Ok(())
}

impl Run {
    fn python(&self, script: &str) -> Command {
        let venv = &self.venv;
        let script = checkout(&format!("tests/conformance/{script}"));
        cmd!("{venv}/bin/python {script}").env("PYTHONWARNINGS", "ignore").envs(&self.cloud.variables())
    }

    /// Returns the API port of the last member. It starts as a follower, so writes are forwarded.
    fn start_members(&self) -> Result<u16> {
        cargo::build(&["jeroboam", "testkit"])?;
        let directory = &self.directory;
        let port = files::port_variable("JEROBOAM_CONFORMANCE_PORT", 15560)?;
        let config = members::configure(directory, &self.cloud.keystone.url(), "")?;
        let mut settings = members::start_fake_heat(directory)?;
        // The tempest plugin expects exactly one conductor.
        settings["api.one_service"] = json!("true");
        let group = json!({"config": config, "settings": settings});
        members::start(&cargo::member(), directory, [port + 2, port + 4, port + 6], group)?;
        Ok(port + 6)
    }

    fn suite(&self, suite: &str, mode: &str) -> Result<()> {
        let began = Instant::now();
        let directory = format!("{}/{suite}", self.directory);
        files::create_directory(&directory)?;
        match suite {
            "tempest" => self
                .python("run_tempest.py")
                .args([mode, &checkout("tests/conformance/magnum-passes.txt")])
                .directory(&directory)
                .run(),
            "horizon" => self.python("run_horizon.py").directory(&directory).run(),
            _ => self.opentofu(&directory),
        }?;
        say!("passed in {} s", began.elapsed().as_secs());
        Ok(())
    }

    fn opentofu(&self, directory: &str) -> Result<()> {
        let prefix = install::conda(
            "conformance/opentofu",
            &["opentofu=1.11.5", "terraform-provider-openstack=1.31.0"],
        )?;
        let url = self.cloud.keystone.url();
        let helper = format!("'{}/bin/python' '{}'", self.venv, checkout("tests/conformance/node_group.py"));
        let tofu = |[nodes, group, most]: [&str; 3], arguments: &[&str]| {
            let tofu = cmd!(
                "env OS_AUTH_URL={url} OS_USERNAME=demo OS_PROJECT_NAME=demo OS_PASSWORD={PASSWORD}
                 OS_USER_DOMAIN_NAME=Default OS_PROJECT_DOMAIN_NAME=Default OS_REGION_NAME=here
                 TF_CLI_CONFIG_FILE=/dev/null TF_CLI_ARGS=-no-color TF_INPUT=0
                 TF_VAR_node_group_command={helper} TF_VAR_node_count={nodes} TF_VAR_group_node_count={group}
                 TF_VAR_group_max_node_count={most} PYTHONWARNINGS=ignore {prefix}/bin/tofu {arguments...}"
            );
            tofu.without(&["OS_", "TF_"]).envs(&self.cloud.variables()).directory(directory).run()
        };
        files::copy("tests/conformance/main.tf", &format!("{directory}/"))?;
        // The group's second size is above its first maximum.
        let sizes = [["1", "1", "2"], ["2", "3", "4"]];
        // With -plugin-dir no registry is contacted.
        tofu(sizes[0], &["init", &format!("-plugin-dir={prefix}/plugins")])?;
        for size in sizes {
            tofu(size, &["apply", "-auto-approve"])?;
            tofu(size, &["plan", "-detailed-exitcode"])?;
        }
        tofu(sizes[1], &["destroy", "-auto-approve"])
    }
}
