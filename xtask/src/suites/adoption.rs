//! Drawn clusters of Magnum's Cluster API drivers: renders them, adopts them, and judges the result. See
//! docs/internals/adoption-tests.md.

use anyhow::{Context, Result};

use crate::{
    cargo,
    command::which,
    files::{self, cache},
    install,
    machines::programs,
    python::{self, Python},
    tasks::Usage,
};

const VARIABLE: &str = "TEST_CLOUD_CLUSTER_API";
/// These three follow `RELEASES` in `tests/adoption/catalog.py`.
const KUBERNETES: &str = "1.34.0";
const OLDER_KUBERNETES: &str = "1.31.4";
const DRIVERS: [(&str, &[&str]); 2] =
    [("magnum-capi-helm", &["1.2.0", "1.4.0"]), ("magnum-cluster-api", &["0.28.0", "0.34.2", "0.38.2"])];

/// Returns a directory with links to the programs.
fn install_programs() -> Result<String> {
    install::debian(&["etcd-server", "openssl"])?;
    let current = programs::kubernetes(KUBERNETES)?;
    let older = install::conda("adoption/older", &[&format!("kubernetes-node={OLDER_KUBERNETES}")])?;
    let directory = cache("adoption/programs");
    for (name, path) in [
        ("etcd", which("etcd").context("etcd is not on the path")?),
        ("helm", format!("{}/bin/helm", programs::tools()?)),
        ("kube-apiserver", format!("{current}/bin/kube-apiserver")),
        ("kubectl", format!("{current}/bin/kubectl")),
        (&format!("kubeadm-{KUBERNETES}"), format!("{current}/bin/kubeadm")),
        (&format!("kubeadm-{OLDER_KUBERNETES}"), format!("{older}/bin/kubeadm")),
    ] {
        files::link(&path, &format!("{directory}/{name}"))?;
    }
    Ok(directory)
}

/// Returns a directory with one for each release.
fn install_drivers(venv: &str) -> Result<String> {
    let directory = cache("adoption/drivers");
    for (driver, versions) in DRIVERS {
        for version in versions {
            let package = format!("{driver}=={version}");
            python::beside(venv, &format!("{directory}/{driver}-{version}"), &[&package])?;
        }
    }
    Ok(directory)
}

pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let seeds = match *arguments {
        ["--again"] => None,
        [] => Some(["200", "0"]),
        [count] => Some([count, "0"]),
        [count, first] => Some([count, first]),
        _ => return Err(Usage.into()),
    };
    let Some(provided) = files::variable(VARIABLE).map(|path| files::argument(&path)) else {
        skip!("{VARIABLE} names no directory with Cluster API; see docs/internals/adoption-tests.md");
    };
    let venv = Python::Current.pinned("adoption/venv", "tests/adoption/requirements.txt")?;
    let programs = install_programs()?;
    let cases = cache("adoption/cases");
    let script =
        |name: &str| cmd!("{venv}/bin/python tests/adoption/{name}.py --cases {cases} --programs {programs}");
    if let Some([count, first]) = seeds {
        let drivers = install_drivers(&venv)?;
        files::clear(&cases)?;
        let options = ["--provided", &provided, "--drivers", &drivers, "--count", count, "--first", first];
        script("render").args(options).run()?;
    }
    let adopt =
        cargo::dev(&["test", "-p", "jeroboam", "--test", "node-it", "adopt::drawn", "--", "--nocapture"])?;
    adopt.env("JEROBOAM_TEST_CASES", &cases).run()?;
    script("judge").run()
}
