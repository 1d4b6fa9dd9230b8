//! Disks fill up while a tenant creates large templates.
//!
//! The free space is halved step by step until creates are refused, so the scenario does not depend on the
//! alarm's threshold. A filler file takes most of the space: the tenant stays far below any quota, and only
//! the space alarm can refuse its creates.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Map, Value};
use tokio::time::{Instant, sleep};

use super::requests::{describe, status, succeeded};
use crate::{
    Error,
    chaos::faults::run::{FaultRun, UNRECORDED},
    cluster::Joins,
    nemesis::spec::FaultSpec,
    rest::{Attempt, Endpoint, Request, baymodel},
};

/// The free space of each step, in MiB.
const STEPS: [u64; 9] = [2048, 1024, 512, 256, 128, 64, 32, 16, 0];
/// Half of the default `member.space_reserve_bytes`.
const BELOW_RESERVE: u64 = 512 << 20;
/// The time that the members get to notice each step.
const STEP: Duration = Duration::from_secs(3);
const CREATE_INTERVAL: Duration = Duration::from_millis(300);
/// The limit for the alarm to clear after the space is back.
const CLEARED_WITHIN: Duration = Duration::from_secs(30);
const REQUEST: Duration = Duration::from_secs(5);
/// 60 kB of labels.
const LABELS: usize = 240;
const LABEL_BYTES: usize = 245;

/// Members stay up, creates are refused, reads and deletes work, and the alarm clears itself.
pub(super) async fn fill_and_release(run: &mut FaultRun) -> Result<(), Error> {
    let load = run.start_creates("before", 30);
    sleep(Duration::from_secs(1)).await;
    FaultRun::stop_clients(load).await?;
    let members = run.harness.api_client.roster().all();
    let mut templates = Vec::new();
    for member in &members {
        let reply = member.ask(&large_template(run), REQUEST).await?;
        templates.push(baymodel::uuid(&reply).unwrap_or_default().to_owned());
    }

    let refused = fill_until_refused(run, &members).await?;
    // A snapshot makes each member write, as its own timers would sooner or later.
    run.harness.cluster.compact().await;
    sleep(STEP).await;
    if refused {
        for (member, template) in members.iter().zip(&templates) {
            check_alarmed_member(run, member, template).await;
        }
    } else {
        run.summary.finding("creates were not refused for lack of space before the disks were full");
    }
    run.injector.end_all(&mut run.harness.cluster).await?;
    if let Some(exit) = run.injector.exits().first() {
        let count = run.injector.exits().len();
        run.summary
            .finding(format!("{count} members exited on a full disk; {}: {}", exit.member, exit.message));
        return Ok(());
    }
    await_cleared(run, &members).await;
    Ok(())
}

/// A learner is not needed for a commit, so its lack of space must not stop the voters.
pub(super) async fn low_learner(run: &mut FaultRun) -> Result<(), Error> {
    let voters = run.harness.api_client.roster().all();
    run.create_through(&run.harness.cluster.names(), "before", 10).await?;
    let learner = run.add_member(Joins::AsLearner, 0).await?;
    run.begin_on(FaultSpec::FullDisk { leave: BELOW_RESERVE }, &learner).await?;
    let started = Instant::now();
    for voter in voters.iter().cycle().take_while(|_| started.elapsed() < 2 * STEP) {
        let attempt = voter.send(&large_template(run), REQUEST).await;
        if refused_for_space(&attempt) {
            run.summary.finding(format!(
                "{} refuses a create because the learner {learner} is low on space: {}",
                voter.name,
                describe(&attempt)
            ));
            return Ok(());
        }
        sleep(CREATE_INTERVAL).await;
    }
    run.create_through(&voters.iter().map(|voter| &voter.name).collect::<Vec<_>>(), "after", 10).await
}

/// Returns whether a create was refused for lack of space.
async fn fill_until_refused(run: &mut FaultRun, members: &[Endpoint]) -> Result<bool, Error> {
    let names = run.harness.cluster.names();
    for megabytes in STEPS {
        run.begin(FaultSpec::FullDisk { leave: megabytes << 20 }, &names).await?;
        let started = Instant::now();
        for member in members.iter().cycle().take_while(|_| started.elapsed() < STEP) {
            let attempt = member.send(&large_template(run), REQUEST).await;
            if refused_for_space(&attempt) {
                run.summary.note(format!("first refusal with {megabytes} MiB free: {}", describe(&attempt)));
                // Keeps the free space well under the threshold, even when a member deletes an old file.
                run.begin(FaultSpec::FullDisk { leave: (megabytes << 20) * 3 / 4 }, &names).await?;
                return Ok(true);
            }
            sleep(CREATE_INTERVAL).await;
        }
    }
    Ok(false)
}

type Expectation = fn(&Attempt) -> bool;

async fn check_alarmed_member(run: &mut FaultRun, member: &Endpoint, template: &str) {
    let read = baymodel::read(template);
    let delete = Request::change(Method::DELETE, read.path.clone(), None, run.harness.rng.key());
    let checks: [(&str, Request, Expectation); 5] = [
        ("stay ready, or no balancer would send it deletes", Request::get("/readyz"), succeeded),
        ("refuse a create", large_template(run), refused_for_space),
        ("serve a read", read.clone(), succeeded),
        ("serve a delete", delete, succeeded),
        ("have deleted the template", read, |attempt| status(attempt) == Some(404)),
    ];
    for (duty, request, is_right) in checks {
        let attempt = member.send(&request, REQUEST).await;
        if !is_right(&attempt) {
            run.summary.finding(format!(
                "during the space alarm {} must {duty}: {}",
                member.name,
                describe(&attempt)
            ));
        }
    }
}

async fn await_cleared(run: &mut FaultRun, members: &[Endpoint]) {
    let started = Instant::now();
    for member in members {
        loop {
            let attempt = member.send(&large_template(run), REQUEST).await;
            if succeeded(&attempt) {
                break;
            }
            if started.elapsed() > CLEARED_WITHIN {
                let limit = CLEARED_WITHIN.as_secs();
                return run.summary.finding(format!(
                    "{limit} s after the space is back, {} responds {}",
                    member.name,
                    describe(&attempt)
                ));
            }
            sleep(CREATE_INTERVAL).await;
        }
    }
    run.summary.note(format!(
        "all members accepted creates {:.1} s after the space was back",
        started.elapsed().as_secs_f64()
    ));
}

/// An error response that names the cause, as opposed to a crash, a quota or a missing leader.
fn refused_for_space(attempt: &Attempt) -> bool {
    let Attempt::Answered(reply) = attempt else { return false };
    let text = reply.body.to_string().to_lowercase();
    reply.status == 507
        || (reply.status >= 400 && reply.status != 500 && (text.contains("space") || text.contains("disk")))
}

fn large_template(run: &mut FaultRun) -> Request {
    let key = run.harness.rng.key();
    let mut request = baymodel::create(&format!("{UNRECORDED}{key}"), 0, key);
    let labels: Map<String, Value> =
        (0..LABELS).map(|number| (format!("l{number}"), "x".repeat(LABEL_BYTES).into())).collect();
    if let Some(body) = &mut request.body {
        body["labels"] = labels.into();
    }
    request
}
