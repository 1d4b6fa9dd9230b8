//! Installs OVN, Open vSwitch and the Python packages that only the test cloud needs.

use anyhow::{Context, Result};

use crate::{
    files::{self, cache},
    install, python,
};

/// Debian 12's OVN is older than those that Neutron is tested with.
const RELEASE: &str = "trixie";
const PYTHON: &[&str] = &["ovn-octavia-provider==11.0.0", "pyuwsgi==2.0.31"];
const PROGRAMS: &[&str] = &[
    "bin/ovn-appctl",
    "bin/ovn-controller",
    "bin/ovn-nbctl",
    "bin/ovn-northd",
    "bin/ovn-sbctl",
    "bin/ovn-trace",
    "bin/ovs-appctl",
    "bin/ovs-ofctl",
    "bin/ovs-vsctl",
    "bin/ovsdb-client",
    "bin/ovsdb-tool",
    "lib/openvswitch-switch/ovs-vswitchd",
    "sbin/ovsdb-server",
];

pub(super) fn root() -> String {
    cache("machines/programs/ovn")
}

/// For `PYTHONPATH`. OpenStack's environment has all that these packages require.
pub(crate) fn python_packages() -> String {
    cache("machines/programs/ovn-python")
}

pub(crate) fn install() -> Result<()> {
    install::debian(&["ethtool"])?;
    let root = root();
    // With no package counted as installed, apt also fetches the release's C library.
    let arguments = [
        "install",
        "--download-only",
        "--no-install-recommends",
        "-oDir::State::status=/dev/null",
        "ovn-central",
        "ovn-host",
    ];
    install::once(&root, RELEASE, || install::unpack(&root, RELEASE, &arguments))?;
    write_launchers(&root)
}

/// For the current release. The older one's environment has its own provider.
pub(crate) fn install_python(venv: &str) -> Result<()> {
    python::beside(venv, &python_packages(), PYTHON)
}

/// The programs need a newer C library than the machine may have, so they run through their own release's
/// loader.
fn write_launchers(root: &str) -> Result<()> {
    let libraries = format!("{root}/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    let loader =
        files::list(&libraries).into_iter().find(|path| files::base_name(path).starts_with("ld-linux"));
    let loader = loader.with_context(|| format!("{libraries} has no loader"))?;
    PROGRAMS.iter().try_for_each(|program| {
        let launcher = format!(
            "#!/bin/sh\nexec '{loader}' --library-path '{libraries}' '{root}/usr/{program}' \"$@\"\n"
        );
        files::write_program(&cache(&format!("machines/bin/{}", files::base_name(program))), &launcher)
    })
}
