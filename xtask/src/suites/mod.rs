//! The suites of tests and measurements.

pub(crate) mod adoption;
pub(crate) mod boot;
pub(crate) mod chaos;
pub(crate) mod conformance;
pub(crate) mod dependencies;
pub(crate) mod docs;
pub(crate) mod helm;
pub(crate) mod installation;
pub(crate) mod integrations;
pub(crate) mod lint;
pub(crate) mod measure;
mod nextest;
pub(crate) mod recordings;
pub(crate) mod test;
pub(crate) mod virtual_machine;

use std::fmt::Debug;

use anyhow::{Result, ensure};

/// Checks a value, and says so.
fn expect<T: PartialEq<U> + Debug, U: Debug>(subject: &str, found: T, expected: U) -> Result<()> {
    ensure!(found == expected, "{subject}: expected {expected:?}, found {found:?}");
    say!("ok: {subject}");
    Ok(())
}

/// The parts that the arguments name, or else all.
fn selection<'a>(arguments: &[&'a str], all: &[&'a str]) -> Result<Vec<&'a str>> {
    ensure!(arguments.iter().all(|name| all.contains(name)), crate::tasks::Usage);
    Ok(if arguments.is_empty() { all } else { arguments }.to_vec())
}

/// The checkout's files that git does not ignore.
pub(crate) fn sources(patterns: &[&str]) -> Result<Vec<String>> {
    let listed = cmd!("git ls-files -z --cached --others --exclude-standard {patterns...}").read()?;
    // Git still lists a file whose deletion is not staged.
    Ok(listed.split('\0').filter(|path| crate::files::exists(path)).map(str::to_owned).collect())
}
