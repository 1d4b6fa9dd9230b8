//! The OpenStack releases that the tests run.

use anyhow::{Result, ensure};

use crate::install;

/// Keystone and the other services of the older release share this virtual environment.
pub(super) const OLDER_VENV: &str = "openstack/venv-2024.1";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Release {
    Current,
    /// 2024.1, without Heat, Barbican and Magnum. Only the test cloud knows how to start it.
    Older,
}

/// Returns the virtual environment.
pub(super) fn install_older() -> Result<String> {
    // PyPI has some of these versions only as C sources.
    install::debian(&["gcc", "python3-dev"])?;
    let python = cmd!("python3 --version").read()?;
    ensure!(
        python.starts_with("Python 3.11."),
        "OpenStack 2024.1 needs Debian 12's Python 3.11, not {python}"
    );
    install::python_pinned(OLDER_VENV, "scripts/openstack/requirements-2024.1.txt")
}
