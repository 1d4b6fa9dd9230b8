//! `jeroboam doctor` with the configuration of a member that runs on this cloud: it finds nothing to mend there. With a wrong password it does, and
//! says how.
//!
//! What it says of this machine (disk, clocks, certificates) is shown and not judged.

use serde_json::Value;

use super::{
    Cloud,
    services::{KEYS, text},
};
use crate::{
    Error,
    chaos::Options,
    report::{Summary, Table},
};

/// The checks that ask every cloud.
const CHECKS: [&str; 5] = ["keystone", "trustees", "services", "heat", "images"];
/// The one that asks Barbican.
const STORE: &str = "certificate store";
/// The image of the tests' cloud that does not say what is in it.
const UNFIT: &str = "no-distro";
/// What an operator can get wrong.
const MISTAKE: (&str, &str) = ("keystone.trustee_domain_admin_password", "not-the-password");

/// Runs this part.
pub(super) async fn run(options: &Options, cloud: &Cloud) -> Result<Summary, Error> {
    let mut stage = cloud.stage(options, "doctor", &[]).await?;
    let mut summary = Summary::default();

    let findings = stage.cluster.doctor(&[]).await?;
    summary.table(table("jeroboam doctor on a real OpenStack", &findings));
    for check in CHECKS.into_iter().chain(cloud.admin.has(KEYS).then_some(STORE)) {
        let said = about(&findings, check);
        let says = |verdict: &str| said.iter().any(|finding| text(finding, "verdict") == verdict);
        if !says("good") || says("mend") {
            summary.finding(format!("the doctor's check {check:?} should find all well, and says {said:?}"));
        }
    }
    if about(&findings, "images").iter().any(|finding| text(finding, "found").contains(UNFIT)) {
        summary.finding(format!("the doctor takes the image {UNFIT} for one that says what is in it"));
    }

    let said = about(&stage.cluster.doctor(&[MISTAKE]).await?, "trustees");
    summary.table(table("the same with a wrong password for the domain of trustees", &said));
    if !said.iter().any(|finding| text(finding, "verdict") == "mend" && text(finding, "cure").contains("keystone.trustee_domain")) {
        summary.finding(format!("the doctor should say how a wrong {} is mended, and says {said:?}", MISTAKE.0));
    }

    stage.last_questions(&mut summary).await?;
    stage.cluster.stop().await?;
    Ok(summary)
}

/// What one check says.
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
