//! Tests that the catalog keeps up with the manual.

use std::{collections::BTreeMap, fs};

/// A line that begins like this makes its section look like a procedure.
const SIGNS: [&str; 10] = [
    "1. ",
    "**1. ",
    "| Task |",
    "| Goal |",
    "systemctl ",
    "sudo -u ",
    "jeroboam member ",
    "jeroboam secrets ",
    "jeroboam backup ",
    "jeroboam pki ",
];

/// The sections that look like procedures and are not in the catalog. A file's name stands for all its
/// sections.
const LEFT_OUT: &[&str] = &[
    // They change no member of a running group.
    "diagnostics.md",
    "from-magnum.md#Migration",
    "install.md",
    "troubleshooting.md#",
    "operations.md#Load balancer",
    "drivers.md#How a driver is selected",
    // They change tenants' clusters.
    "adoption.md",
    "drivers.md#Move the members",
    "drivers.md#CA rotation",
    "backup.md#Restored to before a CA rotation",
    // They only choose among procedures of the catalog.
    "operations.md#The membership record",
    "runbook.md#JeroboamDown",
    "runbook.md#JeroboamQuorumLost",
    "runbook.md#JeroboamStateDiverged",
    // `cargo xtask test-setup` runs them.
    "setup.md",
    // The tests `conditions` and `tenant::master_key` in node/tests run both procedures.
    "operations.md#A missing master key",
    // They need Kubernetes, or Keystone and Barbican.
    "helm.md",
    "security.md#The encryption key in Barbican",
];

#[test]
fn every_procedure_of_the_manual_is_in_the_catalog_or_left_out_for_a_reason() {
    let mut sections = BTreeMap::<String, bool>::new();
    for file in fs::read_dir("../docs/operating").unwrap().map(Result::unwrap) {
        let mut heading = "";
        for line in fs::read_to_string(file.path()).unwrap().lines() {
            heading = line.strip_prefix("##").map_or(heading, |rest| rest.trim_start_matches(['#', ' ']));
            *sections.entry(format!("{}#{heading}", file.file_name().display())).or_default() |=
                SIGNS.iter().any(|sign| line.starts_with(sign));
        }
    }
    let listed: Vec<_> =
        super::catalog::all().iter().flat_map(|procedure| procedure.sections).chain(LEFT_OUT).collect();
    let covers = |entry: &str, section: &str| section == entry || section.starts_with(&format!("{entry}#"));
    for entry in &listed {
        assert!(sections.keys().any(|section| covers(entry, section)), "the manual has no section {entry}");
    }
    sections
        .retain(|section, is_procedure| *is_procedure && !listed.iter().any(|entry| covers(entry, section)));
    assert!(sections.is_empty(), "add these to catalog.rs or to LEFT_OUT: {:?}", sections.keys());
}
