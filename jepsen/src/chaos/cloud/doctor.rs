//! Runs `jeroboam doctor` against the real cloud. A working configuration must pass; a wrong password must be
//! reported with its fix.
//!
//! Findings about the host (disk, clocks, certificates) are shown but not checked.

use serde_json::Value;

use super::{Cloud, KEYS, text};
use crate::{
    Error,
    chaos::Options,
    report::{Summary, Table},
};

/// The checks that ask every cloud.
const CHECKS: [&str; 5] = ["keystone", "trustees", "services", "heat", "images"];
/// The one that asks Barbican.
const STORE: &str = "certificate store";
/// The test cloud's image that lacks the required properties.
const UNFIT: &str = "no-distro";
/// A configuration mistake that doctor must detect.
const MISTAKE: (&str, &str) = ("keystone.trustee_domain_admin_password", "not-the-password");

/// Runs this part.
pub(super) async fn run(options: &Options, cloud: &Cloud) -> Result<Summary, Error> {
    let harness = cloud.harness(options, "doctor", &[]).await?;
    let mut summary = Summary::default();

    let findings = harness.cluster.doctor(&[]).await?;
    summary.table(table("jeroboam doctor on a real OpenStack", &findings));
    for check in CHECKS.into_iter().chain(cloud.admin.has(KEYS).then_some(STORE)) {
        let said = about(&findings, check);
        let says = |verdict: &str| said.iter().any(|finding| text(finding, "verdict") == verdict);
        if !says("good") || says("mend") {
            summary.finding(format!("doctor check {check:?} should pass, but reports {said:?}"));
        }
    }
    if about(&findings, "images").iter().any(|finding| text(finding, "found").contains(UNFIT)) {
        summary.finding(format!(
            "doctor lists the image {UNFIT} as usable, although it lacks the required properties"
        ));
    }

    let said = about(&harness.cluster.doctor(&[MISTAKE]).await?, "trustees");
    summary.table(table("jeroboam doctor with a wrong password for the trustee domain", &said));
    if !said.iter().any(|finding| {
        text(finding, "verdict") == "mend" && text(finding, "cure").contains("keystone.trustee_domain")
    }) {
        summary
            .finding(format!("doctor should explain how to fix a wrong {}, but reports {said:?}", MISTAKE.0));
    }

    harness.finish(None, summary).await
}

/// Returns the findings of one check.
fn about(findings: &[Value], check: &str) -> Vec<Value> {
    findings.iter().filter(|finding| text(finding, "about") == check).cloned().collect()
}

fn table(title: &str, findings: &[Value]) -> Table {
    let columns = ["about", "verdict", "found", "cure"];
    let mut table = Table::new(title, &columns);
    for finding in findings {
        table.row(&columns.map(|column| text(finding, column).to_owned()));
    }
    table
}
