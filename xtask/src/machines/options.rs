//! The choices that hold for the life of a test cloud.

use anyhow::{Result, bail, ensure};

use super::{namespace, run_directory};
use crate::{command::Variables, files};

/// A variable that is 0 or 1.
pub(super) struct Choice {
    variable: &'static str,
}

pub(super) const ZONES: Choice = Choice { variable: "TEST_CLOUD_ZONES" };
pub(super) const LIBVIRT: Choice = Choice { variable: "TEST_CLOUD_LIBVIRT" };
pub(super) const IRONIC: Choice = Choice { variable: "TEST_CLOUD_IRONIC" };
pub(super) const STRICT: Choice = Choice { variable: "TEST_CLOUD_STRICT" };
pub(super) const OLDER: Choice = Choice { variable: "TEST_CLOUD_OLDER" };
const ALL: [Choice; 5] = [ZONES, LIBVIRT, IRONIC, STRICT, OLDER];

impl Choice {
    fn file(&self) -> String {
        format!("{}/options/{}", run_directory(), self.variable)
    }

    /// As the running cloud was started, or else as the environment asks.
    pub(super) fn is_on(&self) -> bool {
        let value =
            if namespace::exists() { files::read(&self.file()).ok() } else { files::variable(self.variable) };
        value.as_deref() == Some("1")
    }

    fn value(&self) -> &'static str {
        if self.is_on() { "1" } else { "0" }
    }
}

/// Refuses an unknown value, one that the running cloud does not have, and choices that do not combine.
pub(super) fn check() -> Result<()> {
    for choice in ALL {
        let variable = choice.variable;
        let value = choice.value();
        match files::variable(variable) {
            Some(asked) if asked != "0" && asked != "1" => bail!("{variable} must be 0 or 1"),
            Some(asked) => ensure!(
                asked == value,
                "the test cloud runs with {variable}={value}; stop it with: cargo xtask machines down"
            ),
            None => {}
        }
    }
    for other in [LIBVIRT, IRONIC, STRICT] {
        ensure!(
            !(OLDER.is_on() && other.is_on()),
            "{}=1 needs the current OpenStack release; unset it or {}",
            other.variable,
            OLDER.variable
        );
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
