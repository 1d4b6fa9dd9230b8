//! Scenarios in which a member has no quorum and must say so.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{
    Scenario,
    requests::{create_once, describe, status, succeeded},
};
use crate::{
    Error,
    chaos::faults::run::FaultRun,
    check::coverage::Coverage,
    nemesis::spec::FaultSpec,
    report::Table,
    rest::{Endpoint, Request, admin},
};

/// A member without a quorum must fail `/readyz` within this time.
const UNREADY_WITHIN: Duration = Duration::from_secs(2);
/// `/readyz` is polled this long, so that a member that becomes ready again is caught.
const OBSERVATION: Duration = Duration::from_secs(4);
/// The latency up to which a refusal counts as immediate.
const AT_ONCE: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(50);

/// HAProxy must avoid an isolated member after this time: [`UNREADY_WITHIN`], two of its health checks, and a
/// margin.
const REROUTED_WITHIN: Duration = Duration::from_millis(3500);
/// The latency up to which a request counts as routed to a healthy member.
const REROUTED_LATENCY: Duration = Duration::from_secs(1);
/// Clients of this API wait this long for a response.
const CLIENT_PATIENCE: Duration = Duration::from_secs(30);
/// Requests come in bursts. With single requests, `balance leastconn` would avoid a member merely because one
/// is stuck there.
const BURST: usize = 9;
const BURSTS: usize = 12;
const BURST_INTERVAL: Duration = Duration::from_millis(500);

/// A follower, then the leader, loses contact with both other members: they are killed, or it is cut off.
pub(super) async fn minority(run: &mut FaultRun, scenario: Scenario) -> Result<(), Error> {
    let mut table = Table::new(
        "a member without a quorum, in ms",
        &["role", "last ready after", "write refused in", "read refused in"],
    );
    for role in ["follower", "leader"] {
        let load = run.start_creates(role, 20);
        sleep(Duration::from_secs(1)).await;
        let [leader, follower, third] = run.roles().await?;
        let (member, others) =
            if role == "leader" { (leader, [follower, third]) } else { (follower, [leader, third]) };
        match scenario {
            Scenario::LostQuorum => run.begin(FaultSpec::Kill, &others).await?,
            _ => run.begin_on(FaultSpec::Partition, &member).await?,
        };
        let times = expect_unavailable(run, &member, role).await?;
        table.row(&[&[role.to_owned()][..], &times.map(|time| time.as_millis().to_string())].concat());
        if !run.recover().await? {
            break;
        }
        FaultRun::stop_clients(load).await?;
    }
    run.summary.table(table);
    Ok(())
}

/// Checks a member that has just lost its quorum. Returns the last time it was ready, and the latencies of a
/// write and a read.
async fn expect_unavailable(run: &mut FaultRun, member: &str, role: &str) -> Result<[Duration; 3], Error> {
    let endpoint = run.endpoint(member)?;
    let started = Instant::now();
    let readiness = async {
        let mut last_ready = Duration::ZERO;
        while started.elapsed() < OBSERVATION {
            let asked = started.elapsed();
            if admin::is_ready(&endpoint).await {
                last_ready = asked;
            }
            sleep(POLL).await;
        }
        last_ready
    };
    let requests = async {
        sleep(UNREADY_WITHIN).await;
        let name = format!("minority-{role}");
        let limit = OBSERVATION - UNREADY_WITHIN;
        let read = async {
            let sent = Instant::now();
            (endpoint.send(&Request::get("/v1/baymodels?limit=1"), limit).await, sent.elapsed())
        };
        tokio::join!(create_once(&run.harness.recorder, &endpoint, &name, limit), read)
    };
    let (last_ready, (write, read)) = tokio::join!(readiness, requests);

    let mut problems = Vec::new();
    if last_ready > UNREADY_WITHIN {
        problems.push(format!("is still ready after {} ms", last_ready.as_millis()));
    }
    for (request, (attempt, latency)) in [("write", &write), ("read", &read)] {
        if status(attempt) != Some(503) || *latency > AT_ONCE {
            problems.push(format!(
                "does not refuse a {request} at once: {} after {} ms",
                describe(attempt),
                latency.as_millis()
            ));
        }
    }
    if admin::counters(&endpoint, ["raft_has_leader"]).await? != [0] {
        problems.push("reports raft_has_leader 1".to_owned());
    }
    if run.harness.cluster.tell(member, &["status"]).await.is_ok() {
        problems.push("lets `jeroboam status` exit with 0".to_owned());
    }
    for problem in problems {
        run.summary.finding(format!("{member}, a {role} without a quorum, {problem}"));
    }
    Ok([last_ready, write.1, read.1])
}

/// Clients without retries use HAProxy while a follower, then the leader, is cut off from the other members
/// but not from HAProxy.
pub(super) async fn balancer(run: &mut FaultRun) -> Result<(), Error> {
    let (balancer, front) = run.harness.start_balancer().await?;
    let mut table = Table::new(
        "creates through HAProxy",
        &["isolated", "sent", "failed", "slowest, ms", "slowest after rerouting, ms"],
    );
    for role in ["follower", "leader"] {
        let [leader, follower, _] = run.roles().await?;
        let partition =
            run.begin_on(FaultSpec::Partition, if role == "leader" { &leader } else { &follower }).await?;
        let outcomes = send_bursts(run, &front, role).await;
        run.end(partition).await?;

        let failures: Vec<&String> = outcomes.iter().filter_map(|outcome| outcome.failure.as_ref()).collect();
        let slowest = |from| {
            outcomes.iter().filter(|one| one.sent >= from).map(|one| one.latency).max().unwrap_or_default()
        };
        let overall = slowest(Duration::ZERO).as_millis();
        let rerouted = slowest(REROUTED_WITHIN);
        if let Some(first) = failures.first() {
            run.summary.finding(format!(
                "with the {role} isolated, {} creates through HAProxy failed: {first}",
                failures.len()
            ));
        }
        if rerouted > REROUTED_LATENCY {
            run.summary.finding(format!(
                "HAProxy does not route around the isolated {role}: a create took {} ms",
                rerouted.as_millis()
            ));
        }
        let late = outcomes.iter().filter(|outcome| outcome.sent >= REROUTED_WITHIN).count() as u64;
        run.summary.coverage(role, Coverage::default().with("creates after rerouting", late, BURST as u64));
        let counts = [
            outcomes.len().to_string(),
            failures.len().to_string(),
            overall.to_string(),
            rerouted.as_millis().to_string(),
        ];
        table.row(&[&[role.to_owned()][..], &counts].concat());
        if !run.recover().await? {
            break;
        }
        // HAProxy needs one health check to use the member again.
        sleep(2 * BURST_INTERVAL).await;
    }
    run.summary.table(table);
    balancer.stop().await
}

/// One create through HAProxy.
struct BalancedCreate {
    /// Its start, counted from the partition.
    sent: Duration,
    latency: Duration,
    failure: Option<String>,
}

async fn send_bursts(run: &FaultRun, front: &Endpoint, prefix: &str) -> Vec<BalancedCreate> {
    let started = Instant::now();
    let mut bursts = JoinSet::new();
    for burst in 0..BURSTS {
        let recorder = Arc::clone(&run.harness.recorder);
        let front = front.clone();
        let prefix = prefix.to_owned();
        let sent = started.elapsed();
        bursts.spawn(async move {
            let names: Vec<String> = (0..BURST).map(|number| format!("{prefix}-{burst}-{number}")).collect();
            let attempts =
                join_all(names.iter().map(|name| create_once(&recorder, &front, name, CLIENT_PATIENCE)))
                    .await;
            let outcome = |(attempt, latency)| BalancedCreate {
                sent,
                latency,
                failure: (!succeeded(&attempt)).then(|| describe(&attempt)),
            };
            attempts.into_iter().map(outcome).collect::<Vec<_>>()
        });
        sleep(BURST_INTERVAL).await;
    }
    bursts.join_all().await.into_iter().flatten().collect()
}
