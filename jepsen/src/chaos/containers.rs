//! Runs real containers while their bay's owner is killed at random moments.
//!
//! Docker's listing is sampled throughout (never two containers for one object) and compared with the API at
//! the end: no container may be orphaned, stuck, or in a state other than the acknowledged one.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tokio::time::{sleep, timeout};

use super::{Harness, Options};
use crate::{
    Error, Wait,
    check::{
        Finding, Outcome, coverage,
        coverage::Coverage,
        inventory::{self, Wanted},
        operation,
    },
    docker,
    history::Verb,
    lock,
    nemesis::Target,
    report::{Progress, Summary, Table},
    rest::{bay, container},
    workload::{
        Load,
        containers::{Containers, ExpectedState},
        load::Stop,
    },
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Number of kills
    #[arg(long, default_value_t = 50)]
    pub kills: u64,
    /// Clients, each with one container at a time
    #[arg(long, default_value_t = 4)]
    pub clients: usize,
}

/// Time limit for creating a bay.
const BAY: Duration = Duration::from_secs(60);
/// Time limit for all operations to finish after the last kill.
const SETTLE_LIMIT: Duration = Duration::from_secs(60);
/// Time limit for one action, including retries. Faults keep coming, and each costs a lease, a margin and the
/// wait for calls in flight.
const RETRY_LIMIT: Duration = Duration::from_secs(180);
/// Time limit for the next acknowledged action of any client.
const PROGRESS: Duration = Duration::from_secs(120);
/// This many kills hit each kind of action at least once, however short it is.
const ENOUGH: u64 = 50;
/// The action that each kill waits for, in rotation. Kills at random moments alone can miss all short
/// actions.
const AIMS: [Option<Verb>; 8] =
    [None, Some(Verb::Create), None, Some(Verb::Start), None, Some(Verb::Stop), None, Some(Verb::Delete)];
/// Time limit for one attempt at an action.
const ATTEMPT: Duration = Duration::from_secs(20);

/// Docker's listing, sampled.
#[derive(Clone, Debug, Default)]
struct Sampler {
    samples: Arc<AtomicU64>,
    findings: Arc<Mutex<Vec<Finding>>>,
}

impl Sampler {
    async fn run(self, bay: String, stop: Stop) {
        while !stop.is_cancelled() {
            if let Ok(seen) = docker::containers(&bay).await {
                self.samples.fetch_add(1, Ordering::Relaxed);
                let mut findings = lock(&self.findings);
                for finding in inventory::check_sample(&seen) {
                    if !findings.iter().any(|one| one.key == finding.key) {
                        findings.push(finding);
                    }
                }
            }
            sleep(Duration::from_millis(150)).await;
        }
    }
}

/// Runs the campaign.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    docker::fit(&options.image).await?;
    let mut harness = Harness::set(options, "containers", 3, &[]).await?;
    let bay = make_bay(&mut harness).await?;
    let outcome = kill_owners(options, &mut harness, &bay, plan).await;
    docker::sweep(&bay).await?;
    let summary = outcome?;
    harness.cluster.stop().await?;
    Ok(summary)
}

/// Creates a bay on the Docker Engine, waits for it and returns its uuid.
pub(super) async fn make_bay(harness: &mut Harness) -> Result<String, Error> {
    let model = harness.create_template("chaos-bay").await?;
    let bay = harness.create_bay("chaos", &model).await?;
    let created = async || match bay::status(&harness.api_client.roster().first()?, &bay).await?.as_str() {
        "CREATE_FAILED" => Err(Error::Setup("failed to create the bay".to_owned())),
        status => Ok(status == "CREATE_COMPLETE"),
    };
    Wait::every_ms(100, BAY).until("the bay to be created", created).await?;
    Ok(bay)
}

async fn kill_owners(
    options: &Options,
    harness: &mut Harness,
    bay: &str,
    plan: Plan,
) -> Result<Summary, Error> {
    let api_client = harness.api_client.with_attempt(ATTEMPT).with_retry_limit(RETRY_LIMIT);
    let containers = Containers::new(api_client, harness.recorder.clone(), bay, &options.image);
    let sampler = Sampler::default();
    let mut load = Load::default();
    let mut watch = Load::default();
    containers.run(&mut load, plan.clients, &harness.rng.fork("containers"));
    watch.add(sampler.clone().run(bay.to_owned(), watch.stop_signal()));
    let progress = Progress::new("containers", plan.kills);
    let mut moments = Vec::new();
    for (number, aim) in (0..plan.kills).zip(AIMS.into_iter().cycle()) {
        progress.at(number, "kill -9 of the bay's owner");
        moments.push(kill(harness, &containers, aim).await?);
    }
    load.stop().await;
    progress.at(plan.kills, "waiting for operations to finish, then checking");
    let end = rest(harness, bay, &containers).await?;
    watch.stop().await;

    let mut summary = Summary::default();
    harness.final_checks(&mut summary).await?;
    let events = harness.recorder.finish()?;
    let operations = operation::pair(&events);
    let twice = lock(&sampler.findings).clone();
    let refusals = containers.refusals();
    for findings in [&twice, &end, &refusals] {
        summary.findings(findings, &events);
    }
    let unknown = operations.iter().filter(|one| one.outcome == Outcome::Unknown).count();
    if unknown > 0 {
        summary.finding(format!("{unknown} actions had no outcome within {} s", RETRY_LIMIT.as_secs()));
    }
    let done = |verb| operations.iter().filter(|one| one.f == verb && one.outcome == Outcome::Ok).count();
    let kept = containers.expected_states().values().filter(|fate| **fate != ExpectedState::Gone).count();
    let [created, started, stopped, deleted] =
        [Verb::Create, Verb::Start, Verb::Stop, Verb::Delete].map(done);
    let columns = [
        "kills",
        "created",
        "started",
        "stopped",
        "deleted",
        "kept",
        "duplicates",
        "wrong final state",
        "unknown",
    ];
    let mut table = Table::new("containers under kill -9 of the bay's owner", &columns);
    table.values(&[
        &moments.len(),
        &created,
        &started,
        &stopped,
        &deleted,
        &kept,
        &twice.len(),
        &end.len(),
        &unknown,
    ]);
    summary.table(table);
    let struck = |verb| {
        let of_verb: Vec<_> = operations.iter().filter(|one| one.f == verb).cloned().collect();
        moments.iter().filter(|at| coverage::in_flight(&of_verb, **at) > 0).count() as u64
    };
    let each = plan.kills / ENOUGH;
    let busy = moments.iter().filter(|at| coverage::in_flight(&operations, **at) > 0).count() as u64;
    summary.coverage(
        "containers",
        Coverage::default()
            .with("kills", moments.len() as u64, plan.kills)
            .with("kills with actions in flight", busy, plan.kills.div_ceil(2))
            .with("kills with a create in flight", struck(Verb::Create), each)
            .with("kills with a start in flight", struck(Verb::Start), each)
            .with("kills with a stop in flight", struck(Verb::Stop), each)
            .with("kills with a delete in flight", struck(Verb::Delete), each)
            .with("containers created", done(Verb::Create) as u64, plan.kills / 2)
            .with("Docker samples", sampler.samples.load(Ordering::Relaxed), plan.kills * 5),
    );
    Ok(summary)
}

/// Kills the owner at a random moment and restarts it, within its lease half of the time and after the
/// takeover otherwise. The next kill waits for progress; otherwise members that never complete anything would
/// pass.
async fn kill(harness: &mut Harness, containers: &Containers, aim: Option<Verb>) -> Result<u64, Error> {
    let before = containers.done();
    Wait::every_ms(20, PROGRESS)
        .until("an action after the last kill", async || Ok(containers.done() > before))
        .await?;
    sleep(Duration::from_millis(harness.rng.between(0, 1500))).await;
    let victim = Target::Owner.find(&harness.cluster, &mut harness.rng).await?;
    if let Some(verb) = aim {
        // The coverage check reports a kind that no kill has hit.
        timeout(ATTEMPT, containers.until_in_flight(verb)).await.unwrap_or(());
    }
    let down = harness.downtime(0..1500, 6000..7500);
    harness.kill_for(&victim, down).await
}

/// Compares Docker's listing with the API's until they agree or time runs out.
async fn rest(harness: &Harness, bay: &str, containers: &Containers) -> Result<Vec<Finding>, Error> {
    let wait = Wait::every_ms(500, SETTLE_LIMIT);
    harness.cluster.settled(SETTLE_LIMIT).await?;
    let compare = async || {
        let mut findings = Vec::new();
        for member in harness.api_client.roster().all() {
            let wanted = container::list(&member, bay).await?;
            let seen = docker::containers(bay).await?;
            findings.extend(inventory::check_end(&seen, &wanted));
            findings.extend(check_acknowledged(&containers.expected_states(), &wanted));
        }
        Ok(findings)
    };
    wait.last(compare, Vec::is_empty).await
}

/// Checks that each container is in the state that its last acknowledged action implies.
pub(super) fn check_acknowledged(
    expected_states: &BTreeMap<String, ExpectedState>,
    wanted: &[Wanted],
) -> Vec<Finding> {
    let status = |uuid: &str| wanted.iter().find(|one| one.uuid == uuid).map(|one| one.status.as_str());
    let broken = expected_states.iter().filter(|(uuid, fate)| !fate.allows(status(uuid)));
    let words = |uuid, fate| {
        format!("the client's last acknowledgement implies {fate:?}, but the API reports {:?}", status(uuid))
    };
    broken.map(|(uuid, fate)| Finding::about("as acknowledged", uuid, words(uuid.as_str(), fate))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn container_state_differing_from_its_response_is_detected() {
        let wanted = [Wanted { uuid: "a".into(), status: "Running".into() }];
        let told = |fate| check_acknowledged(&BTreeMap::from([("a".to_owned(), fate)]), &wanted).len();
        assert_eq!((told(ExpectedState::Runs), told(ExpectedState::Open)), (0, 0));
        assert_eq!((told(ExpectedState::Stopped), told(ExpectedState::Gone)), (1, 1));
    }
}
