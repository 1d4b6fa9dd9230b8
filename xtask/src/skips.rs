//! The skips that each suite expects. Any other fails it, because a test that has stopped running would
//! otherwise go unnoticed.

use anyhow::{Result, ensure};

use crate::files;

/// Parts of reasons. The last three depend on the host.
const EVERYWHERE: &[&str] = &[
    "`make kubelet` runs it",
    "`make measure` runs it",
    "`make openstack` has",
    "JEROBOAM_TEST_CASES is not set",
    "JEROBOAM_TEST_MARATHON is not set",
    "JEROBOAM_TEST_NODES is not set",
    "installing actionlint",
    "this machine is on no network",
    "this machine writes no core dumps",
];
const WITHOUT_CLUSTERS: &[&str] = &[
    "JEROBOAM_TEST_KUBERNETES names no kubeconfig",
    "JEROBOAM_TEST_SWARM is not set",
    "no cloud (JEROBOAM_TEST_OPENSTACK)",
];

/// Groups of such parts.
pub(crate) type Expected = &'static [&'static [&'static str]];

pub(crate) const CHECK: Expected = &[
    EVERYWHERE,
    WITHOUT_CLUSTERS,
    &["`make test` runs it", "no Docker Engine to test against", "no Keystone ("],
];
pub(crate) const TEST: Expected = &[EVERYWHERE, WITHOUT_CLUSTERS];
pub(crate) const FULL: Expected = &[
    EVERYWHERE,
    // `make kubelet` and `make openstack` run these.
    &[
        "its nodes are hollow",
        "this version has no policy/v1",
        "1.34 takes its place",
        "has no endpoint for Octavia",
    ],
    &["the advisory database cannot be reached"],
];
/// The hand-built programs are optional.
pub(crate) const OPENSTACK: Expected = &[EVERYWHERE, &["TEST_CLOUD_PROGRAMS named no directory"]];

/// Returns the reasons of the skips in a step's log.
pub(crate) fn reasons(log: &str) -> impl Iterator<Item = &str> {
    let found =
        log.lines().filter_map(|line| line.split_once("SKIPPED").or_else(|| line.split_once("... ignored")));
    found.map(|(_, reason)| reason.trim_start_matches([':', ',', ' ']))
}

/// Returns the first skip in a log that the suite does not expect.
pub(crate) fn unexpected(expected: Expected, log: &str) -> Option<&str> {
    reasons(log).find(|reason| !expected.iter().copied().flatten().any(|part| reason.contains(part)))
}

/// Whether the user accepts any skip, as on a host without root.
pub(crate) fn are_allowed() -> Result<bool> {
    let mode = files::variable("JEROBOAM_SKIPS").unwrap_or_else(|| "expected".to_owned());
    ensure!(
        ["expected", "any"].contains(&mode.as_str()),
        "JEROBOAM_SKIPS is {mode:?}; it must be expected or any"
    );
    Ok(mode == "any")
}
