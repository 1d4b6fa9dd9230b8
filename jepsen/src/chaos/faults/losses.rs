//! The final check of the recorded creates, given the losses that the run has permitted.

use std::collections::BTreeMap;

use futures::future::join_all;

use super::run::{FaultRun, UNRECORDED};
use crate::{
    Error,
    check::{
        Outcome,
        coverage::Coverage,
        health::{self, Reason},
        operation,
        sets::{self, Listed},
    },
    history::Value,
    report::Table,
    rest::baymodel,
};

/// Compares the creates with the health samples and with each member's list. `other` are the name prefixes of
/// other workloads.
pub(super) async fn check(run: &mut FaultRun, recovered: bool, other: &[&str]) -> Result<(), Error> {
    sample_all(run).await;
    let lists = lists(run, recovered, other).await?;
    let events = run.creates.finish()?;
    let samples = run.health.samples();
    let mut operations = operation::pair(&events);
    run.summary.findings(&health::check(&operations, &samples, &run.permitted_losses), &events);

    for create in operations.iter_mut().filter(|one| one.outcome == Outcome::Ok) {
        let Value::Text(name) = &create.input else { continue };
        let is_gone = !lists.is_empty() && lists.values().flatten().all(|listed| *listed.name != **name);
        if let Some(loss) = run.permitted_losses.iter().find(|loss| is_gone && loss.covers(create)) {
            match loss.reason {
                Reason::Accepted => run.losses.accepted += 1,
                Reason::Undetectable => run.losses.undetectable += 1,
            }
            create.outcome = Outcome::Unknown;
        }
    }
    let report = sets::check(&operations, &lists);
    run.summary.findings(&report.findings, &events);
    let accepted = run.losses.accepted;
    let undetectable = run.losses.undetectable;
    let [acknowledged, refused, unknown, lost, twice] =
        [report.acknowledged, report.refused, report.unknown, report.lost, report.twice]
            .map(|count| count as u64);
    let acknowledged = acknowledged + accepted + undetectable;
    let unknown = unknown - accepted - undetectable;
    let mut table = Table::new(
        "creates",
        &["acknowledged", "refused", "unknown", "lost", "duplicated", "accepted loss", "undetectable loss"],
    );
    table.row(
        &[acknowledged, refused, unknown, lost, twice, accepted, undetectable].map(|count| count.to_string()),
    );
    run.summary.table(table);
    let coverage = Coverage::default().with("acknowledged creates", acknowledged, 10).with(
        "healthy samples",
        samples.len() as u64,
        u64::from(recovered),
    );
    run.summary.coverage("creates", coverage);
    Ok(())
}

/// Samples every member now, and returns whether any sample so far shows a healthy member without an
/// acknowledged create.
pub(super) async fn is_hidden(run: &FaultRun) -> bool {
    sample_all(run).await;
    !health::check(&operation::pair(&run.creates.since(0)), &run.health.samples(), &run.permitted_losses)
        .is_empty()
}

async fn sample_all(run: &FaultRun) {
    join_all(run.harness.api_client.roster().all().iter().map(|member| run.health.sample(member))).await;
}

async fn lists(
    run: &FaultRun,
    recovered: bool,
    other: &[&str],
) -> Result<BTreeMap<String, Vec<Listed>>, Error> {
    let members = run.harness.api_client.roster().all();
    let mut lists = BTreeMap::new();
    for (member, list) in members.iter().zip(join_all(members.iter().map(baymodel::list)).await) {
        match list {
            Ok(mut list) => {
                list.retain(|one| {
                    !one.name.starts_with(UNRECORDED)
                        && !other.iter().any(|prefix| one.name.starts_with(prefix))
                });
                lists.insert(member.name.to_string(), list);
            }
            Err(error) if recovered => return Err(error),
            // The failed recovery is a finding already; the other members' lists can still show lost writes.
            Err(_) => {}
        }
    }
    Ok(lists)
}
