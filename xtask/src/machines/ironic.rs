//! Ironic with fake hardware, and a compute host with Nova's ironic driver. `testcloud/bare_metal.py` enrolls
//! the machine.

use anyhow::Result;

use super::run_directory;
use crate::{
    command::Variables,
    files::{self, cache},
    install, python,
    services::openstack::Process,
};

pub(super) const PORT: &str = "15531";

/// Ironic, and those of its requirements that OpenStack's environment lacks.
const PYTHON: &[&str] = &[
    "ironic==39.0.0",
    "cheroot==11.1.2",
    "construct==2.10.70",
    "ifaddr==0.2.0",
    "jaraco.functools==4.6.0",
    "lark==1.3.1",
    "more-itertools==11.2.1",
    "pycdlib==1.23.0",
    "sushy==5.14.0",
    "zeroconf==0.154.1",
];

#[rustfmt::skip]
pub(super) const PROCESSES: &[Process] = &[
    // It starts with the first service, so that Nova need not wait for it.
    ("neutron", "ironic", "${bin}/python -m testcloud.ironic_server --config-file ${etc}/ironic/ironic.conf"),
    ("nova", "nova-compute-ironic", "${bin}/nova-compute --config-file ${etc}/nova/nova.conf --config-file ${etc}/nova/ironic.conf"),
];

pub(super) fn python_packages() -> String {
    cache("machines/programs/ironic")
}

fn database() -> String {
    format!("{}/ironic.db", run_directory())
}

/// For `templates/test-cloud-ironic`.
pub(super) fn variables() -> Variables {
    vec![("TEST_CLOUD_IRONIC_DATABASE", database()), ("TEST_CLOUD_IRONIC_PORT", PORT.to_owned())]
}

pub(super) fn install(venv: &str) -> Result<()> {
    install::debian(&["genisoimage"])?;
    python::beside(venv, &python_packages(), PYTHON)
}

pub(super) fn create_database() -> Result<()> {
    let packages = python_packages();
    let database = database();
    if files::exists(&database) {
        return Ok(());
    }
    let create = cmd!("{packages}/bin/ironic-dbsync --config-file /dev/null create_schema")
        .env("PYTHONPATH", &packages);
    create.env("OS_DATABASE__CONNECTION", &format!("sqlite:///{database}")).quietly()
}
