//! The OpenStack releases that the tests run.

use anyhow::Result;

use crate::python::Python;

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
    Python::Old.pinned(OLDER_VENV, "scripts/openstack/requirements-2024.1.txt")
}
