//! One project floods a member that has little memory, while another project works through the same member.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep_until};

use super::requests::{REQUEST, describe, succeeded};
use crate::{
    Error,
    chaos::faults::run::{FaultRun, MEMORY_CAP, UNRECORDED},
    check::coverage::Coverage,
    clock::{millis, nanos},
    cluster::TENANT_TOKENS,
    nemesis::{flood::State, spec::FaultSpec},
    report::{Table, quantile},
    rest::{Attempt, Endpoint, Request, baymodel},
};

const FLOOD_REQUESTS: u32 = 2000;
/// The other project's reads, and as many creates. They end before `api.body_timeout` frees the first bodies.
const SAMPLES: u32 = 300;
const INTERVAL: Duration = Duration::from_millis(25);
const P99_TARGET_MS: f64 = 100.0;

/// The member must stay up, and the other project must be served quickly.
pub(super) async fn flood(run: &mut FaultRun) -> Result<(), Error> {
    let victim = run.leader().await?;
    run.create_through(&[&victim], "before", 10).await?;
    let tenant = Endpoint::new(
        &victim,
        &format!("http://{}", run.harness.cluster.member(&victim)?.address),
        TENANT_TOKENS[1],
    )?;
    let create =
        |number: u32| baymodel::create(&format!("{UNRECORDED}{number}"), 0, format!("tenant-{number}"));
    let template = tenant.ask(&create(SAMPLES), REQUEST).await?;
    let read = baymodel::read(baymodel::uuid(&template).unwrap_or_default());

    let fault = run.begin_on(FaultSpec::MemoryFlood(FLOOD_REQUESTS), &victim).await?;
    let (reads, creates) = tokio::join!(measure(&tenant, |_| read.clone()), measure(&tenant, create));
    let (states, connected) =
        run.injector.flood(fault).map(|flood| (flood.states(), flood.connected())).unwrap_or_default();
    run.summary.note(format!("the {FLOOD_REQUESTS} unfinished requests: {states:?}"));
    let program = &mut run.harness.cluster.member(&victim)?.program;
    if let Some(status) = program.unexpected_exit() {
        let cap = MEMORY_CAP >> 20;
        let last = program.last_line();
        run.summary.finding(format!(
            "{victim}, capped at {cap} MiB, ended with {status} after {connected} unfinished requests: {last}"
        ));
        return run.end(fault).await;
    }
    run.summary.note(format!(
        "{victim} had at most {} MiB resident, of {} MiB",
        program.peak_resident_bytes()? >> 20,
        MEMORY_CAP >> 20
    ));
    run.summary
        .coverage("flood", Coverage::default().with("unfinished requests", connected, FLOOD_REQUESTS.into()));
    if let Some(state) = states
        .keys()
        .find(|state| matches!(state, State::Answered(status) if ![408, 429, 503].contains(status)))
    {
        run.summary
            .finding(format!("an unfinished request was neither held nor refused for overload: {state:?}"));
    }

    let mut table = Table::new(
        "another project during the flood, in ms",
        &["request", "sent", "failed", "median", "p99", "slowest"],
    );
    for (kind, outcomes) in [("read", reads), ("create", creates)] {
        let failures: Vec<&Attempt> =
            outcomes.iter().map(|(attempt, _)| attempt).filter(|attempt| !succeeded(attempt)).collect();
        let latencies: Vec<u64> = outcomes.iter().map(|(_, latency)| nanos(*latency)).collect();
        let [median, p99, slowest] = [50, 99, 100].map(|percent| millis(quantile(&latencies, percent)));
        let figures = [median, p99, slowest].map(|figure| format!("{figure:.1}"));
        table.row(&[[kind.to_owned(), SAMPLES.to_string(), failures.len().to_string()], figures].concat());
        if let Some(first) = failures.first() {
            run.summary.finding(format!(
                "{} {kind}s of another project failed during the flood: {}",
                failures.len(),
                describe(first)
            ));
        }
        if run.targets && p99 >= P99_TARGET_MS {
            run.summary.missed(format!(
                "another project's {kind}s have a p99 of {p99:.0} ms; the target is {P99_TARGET_MS} ms"
            ));
        }
    }
    run.summary.table(table);
    Ok(())
}

/// Sends requests at a fixed rate, so that a stall counts against every request that falls into it.
async fn measure(endpoint: &Endpoint, request: impl Fn(u32) -> Request) -> Vec<(Attempt, Duration)> {
    let started = Instant::now();
    let send = async |number| {
        let due = started + INTERVAL * number;
        sleep_until(due).await;
        (endpoint.send(&request(number), REQUEST).await, due.elapsed())
    };
    join_all((0..SAMPLES).map(send)).await
}
