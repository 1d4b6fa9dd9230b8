//! The choices that hold for the life of a test cloud.

use anyhow::{Result, bail, ensure};

use super::{namespace, run_directory};
use crate::{command::Variables, files};

/// A variable with two values.
pub(super) struct Choice {
    variable: &'static str,
    off: &'static str,
    on: &'static str,
}

pub(super) const OVN: Choice = Choice { variable: "TEST_CLOUD_NETWORK", off: "bridges", on: "ovn" };
pub(super) const ZONES: Choice = Choice { variable: "TEST_CLOUD_ZONES", off: "0", on: "1" };
pub(super) const LIBVIRT: Choice = Choice { variable: "TEST_CLOUD_LIBVIRT", off: "0", on: "1" };
pub(super) const IRONIC: Choice = Choice { variable: "TEST_CLOUD_IRONIC", off: "0", on: "1" };
const ALL: [Choice; 4] = [OVN, ZONES, LIBVIRT, IRONIC];

impl Choice {
    fn file(&self) -> String {
        format!("{}/options/{}", run_directory(), self.variable)
    }

    /// As the running cloud was started, or else as the environment asks.
    pub(super) fn is_on(&self) -> bool {
        let value = if namespace::exists() { files::read(&self.file()).ok() } else { files::variable(self.variable) };
        value.as_deref() == Some(self.on)
    }

    fn value(&self) -> &'static str {
        if self.is_on() { self.on } else { self.off }
    }
}

/// Refuses an unknown value, and one that the running cloud does not have.
pub(super) fn check() -> Result<()> {
    for choice in ALL {
        let (Choice { variable, off, on }, value) = (&choice, choice.value());
        match files::variable(variable) {
            Some(asked) if asked != *off && asked != *on => bail!("{variable} must be {off} or {on}"),
            Some(asked) => ensure!(asked == value, "the test cloud runs with {variable}={value}; stop it with: cargo xtask machines down"),
            None => {}
        }
    }
    for choice in [LIBVIRT, IRONIC] {
        ensure!(!choice.is_on() || OVN.is_on(), "{}=1 needs TEST_CLOUD_NETWORK=ovn", choice.variable);
    }
    Ok(())
}

pub(super) fn save() -> Result<()> {
    ALL.iter().try_for_each(|choice| files::write(&choice.file(), choice.value()))
}

/// Tells the plug-ins and the tests what this cloud has.
pub(super) fn variables() -> Variables {
    ALL.iter().map(|choice| (choice.variable, choice.value().to_owned())).collect()
}
