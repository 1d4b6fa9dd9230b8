//! Lets a long suite resume: records the steps that have passed on the present sources, until the whole suite
//! has.

use anyhow::Result;

use crate::{files, source_times};

/// The passed steps of one suite.
pub(crate) struct Checkpoint {
    /// Has a file for each step, with the fingerprint and the step's log.
    directory: String,
    checkout: String,
    fingerprint: String,
}

impl Checkpoint {
    pub(crate) fn of_suite(suite: &str) -> Result<Self> {
        Self::new(files::cache(&format!("passed/{suite}")), files::checkout(""))
    }

    pub(crate) fn new(directory: String, checkout: String) -> Result<Self> {
        Ok(Self { directory, fingerprint: fingerprint(&checkout)?, checkout })
    }

    fn path(&self, step: &str) -> String {
        format!("{}/{}", self.directory, step.replace(' ', "-"))
    }

    /// Returns the log of a step that has passed.
    pub(crate) fn passed(&self, step: &str) -> Option<String> {
        Some(files::read(&self.path(step)).ok()?.strip_prefix(&self.fingerprint)?.to_owned())
    }

    /// Records nothing if the sources have been edited during the run, because the step may have tested
    /// either version.
    pub(crate) fn record(&self, step: &str, log: &str) -> Result<()> {
        if fingerprint(&self.checkout)? == self.fingerprint {
            files::write(&self.path(step), self.fingerprint.clone() + log)
        } else {
            Ok(())
        }
    }

    pub(crate) fn forget(&self, step: &str) -> Result<()> {
        files::remove(&self.path(step))
    }

    /// Makes the next run start at the beginning.
    pub(crate) fn clear(&self) -> Result<()> {
        files::remove(&self.directory)
    }
}

/// Returns a digest of the sources, the compiler, the variables that select tests, and a member that the user
/// has provided.
fn fingerprint(checkout: &str) -> Result<String> {
    let selects = |name: &str| {
        ["JEROBOAM_", "TEST_CLOUD_", "PROPTEST_", "RUSTFLAGS"].iter().any(|prefix| name.starts_with(prefix))
    };
    let variables = std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(selects));
    let member = files::variable("JEROBOAM_BINARY")
        .map(|path| cmd!("git hash-object").args([files::argument(&path)]).read())
        .transpose()?;
    let inputs = (
        source_times::hashes(checkout)?,
        cmd!("rustc -V").read()?,
        std::collections::BTreeMap::from_iter(variables),
        member,
    );
    Ok(cmd!("git hash-object --stdin").input(format!("{inputs:?}")).read()? + "\n")
}
