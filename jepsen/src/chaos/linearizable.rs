//! Checks that a history of register operations under kills is linearizable.
//!
//! Two independent checkers read the same history: the index checker verifies the order claimed by revisions,
//! and the search checker ignores revisions.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Harness, Options};
use crate::{
    Error,
    check::{coverage, coverage::Coverage, index, operation, search},
    history::Event,
    nemesis::chaos,
    report::{Progress, Summary, Table},
    workload::{
        Load,
        registers::{Registers, Shape},
    },
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Minimum number of operations
    #[arg(long = "ops", value_name = "OPS", default_value_t = 100_000)]
    pub operations: u64,
    /// Clients, in groups of eight that share registers
    #[arg(long, default_value_t = 24)]
    pub clients: usize,
    /// Minimum number of faults
    #[arg(long, default_value_t = 12)]
    pub faults: u64,
}

/// Runs the campaign.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    let mut harness = Harness::set(options, "linearizable", 3, &super::durability::SHORT_LOG).await?;
    let shape = Shape { clients: plan.clients, operations: u64::MAX, pause: Duration::from_millis(2) };
    let registers = Registers::new(harness.api_client.clone(), harness.recorder.clone(), shape);
    let mut load = Load::default();
    registers.run(&mut load, &harness.rng.fork("registers"));
    let progress = Progress::new("linearizable", plan.operations);
    let mut rng = harness.rng.fork("nemesis");
    let begun = registers.clone();
    let finished = |faults| {
        progress.at(begun.begun(), &format!("{faults} faults"));
        begun.begun() >= plan.operations && faults >= plan.faults
    };
    let recorder = harness.recorder.clone();
    let done = chaos::until(&mut harness.cluster, &recorder, &mut rng, options.lease(), finished).await?;
    sleep(Duration::from_secs(1)).await;
    load.stop().await;
    progress.at(registers.begun(), "reading every register from every member, then checking");
    let answered = registers.read_all(&harness.rng).await;
    let mut summary = Summary::default();
    harness.final_checks(&mut summary).await?;
    let events = recorder.finish()?;
    let members = harness.cluster.names().len() as u64;
    judge(&events, &mut summary);
    summary.coverage(
        "linearizable",
        covered(&events, &done, plan).with("final reads completed", answered, registers.made() * members),
    );
    harness.cluster.stop().await?;
    Ok(summary)
}

/// Checks a history, live or from a file, with both checkers.
pub fn judge(events: &[Event], summary: &mut Summary) {
    let mut table = Table::new(
        "linearizability of registers",
        &["checker", "operations", "registers", "unknown outcomes", "violations", "seconds"],
    );
    let started = Instant::now();
    let by_index = index::check(events);
    summary.findings(&by_index.findings, events);
    table.row(&[
        "index checker".to_owned(),
        by_index.operations.to_string(),
        by_index.objects.to_string(),
        format!("{} placed, {} replayed", by_index.unknown_seen, by_index.replayed),
        by_index.findings.len().to_string(),
        format!("{:.2}", started.elapsed().as_secs_f64()),
    ]);
    if by_index.without_revision > 0 {
        summary.finding(format!("{} reads without a revision", by_index.without_revision));
    }
    let started = Instant::now();
    let searched = search::check(events);
    summary.findings(&searched.findings, events);
    table.row(&[
        format!("search (at most {} states)", searched.configurations),
        searched.operations.to_string(),
        searched.objects.to_string(),
        format!(
            "{} observed, {} unobserved, {} refusals relaxed",
            searched.unknown_seen, searched.unknown_unseen, searched.relaxed
        ),
        searched.findings.len().to_string(),
        format!("{:.2}", started.elapsed().as_secs_f64()),
    ]);
    summary.table(table);
    summary.coverage(
        "checkers",
        Coverage::default().with(
            "registers searched",
            (searched.objects - searched.given_up) as u64,
            searched.objects as u64,
        ),
    );
}

fn covered(events: &[Event], done: &[chaos::Done], plan: Plan) -> Coverage {
    let operations = operation::pair(events);
    let judged = operations.iter().filter(|one| one.ended != u64::MAX).count() as u64;
    let leaders = done.iter().filter(|one| one.stopped_leader).count() as u64;
    let busy = done.iter().filter(|one| coverage::in_flight(&operations, one.at) > 0).count() as u64;
    let compacted = done.iter().filter(|one| one.compacted).count() as u64;
    let last = done.last().map_or(u64::MAX, |one| one.at);
    let after = operations.iter().filter(|one| one.began > last && one.ended != u64::MAX).count();
    Coverage::default()
        .with("operations", judged, plan.operations)
        .with("faults", done.len() as u64, plan.faults)
        .with("leaders stopped", leaders, plan.faults.div_ceil(4))
        .with("faults that hit operations in flight", busy, plan.faults.div_ceil(2))
        // A handful of faults may all hit members that have missed nothing when they come back.
        .with("log purges while a member was down", compacted, u64::from(plan.faults >= 8))
        .with("operations after the last fault", after as u64, 100)
}
