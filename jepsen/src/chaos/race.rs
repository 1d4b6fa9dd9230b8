//! Races concurrent creates against kills and against a quota.
//!
//! Every accepted bay must be created exactly once, even if its owner or the leader is killed a moment later.
//! The scripted backend is slow enough that creates are in flight at the kill, and its journal shows how
//! often each resource was created.

use std::time::Duration;

use itertools::Itertools;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{Harness, Options, outside};
use crate::{
    Error, RandomSource, Wait,
    backend::{Backend, Journal, Script},
    check::coverage::Coverage,
    clock::{millis, nanos},
    nemesis::{Fault, Target},
    report::{Progress, Summary, Table, quantile},
    rest::{
        Answer, ApiClient, Roster,
        bay::{self, Bay},
        baymodel,
    },
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Runs per victim; the quota race runs a quarter as often
    #[arg(long, default_value_t = 20)]
    pub runs: u64,
}

/// Bays of one run.
const BAYS: usize = 40;
/// Clients that create them.
const CLIENTS: usize = 8;
/// Accepted bays after which the victim dies.
const AFTER: usize = 15;
/// Bays that a project may have: the product's default.
const QUOTA: usize = 20;
/// Creations at once against it.
const CROWD: usize = 200;
/// Time limit for one create, including retries.
const RETRY_LIMIT: Duration = Duration::from_secs(60);
/// Time limit for bays to complete or be deleted.
const SETTLE_LIMIT: Duration = Duration::from_secs(120);

/// One run.
#[derive(Clone, Copy, Debug, Default)]
struct Trial {
    accepted: usize,
    complete: usize,
    twice: usize,
    /// Accepted after the victim was dead.
    after: usize,
    /// Calls of the victim that the backend had received and not carried out when it died.
    open: usize,
    /// The time from the kill to the last completion.
    took: u64,
}

/// Runs both parts.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    let mut summary = Summary::default();
    summary.add("creates under kills", deaths(options, plan).await);
    summary.add("creates against a quota", crowds(options, plan.runs.div_ceil(4)).await);
    Ok(summary)
}

/// Returns a script that delays creates, so that some are in flight at the kill.
fn slow() -> Script {
    Script { change: (Duration::from_millis(100), Duration::from_millis(600)), ..Script::default() }
}

async fn deaths(options: &Options, plan: Plan) -> Result<Summary, Error> {
    let tuning = [("api.default_quota", "1000000")];
    let (mut harness, backend) =
        Harness::with_backend(options, "race", 3, &tuning, (slow(), Journal::default())).await?;
    let model = harness.create_template("race").await?;
    let title = format!("{BAYS} bays from {CLIENTS} clients; kill -9 after {AFTER} accepted creates");
    let columns = [
        "victim",
        "runs",
        "accepted",
        "complete",
        "duplicated",
        "accepted after the kill",
        "last complete median",
        "worst",
    ];
    let mut table = Table::new(&title, &columns);
    let mut summary = Summary::default();
    for victim in [Target::Owner, Target::Leader] {
        let trials = shoot(&mut harness, &backend, (&model, victim), plan.runs, &mut summary).await?;
        row(&mut table, victim, &trials);
        let busy = trials.iter().filter(|trial| trial.open > 0 || victim == Target::Leader).count() as u64;
        let after = trials.iter().filter(|trial| trial.after > 0).count() as u64;
        let coverage = Coverage::default()
            .with("kills", trials.len() as u64, plan.runs)
            // A single kill may come after all accepted creates have finished.
            .with("kills with creates in flight", busy, plan.runs / 2)
            .with("kills followed by accepted creates", after, plan.runs.div_ceil(2));
        summary.coverage(&victim.to_string(), coverage);
    }
    summary.table(table);
    summary.note("last complete: time from the kill until the last bay is complete, in ms");
    outside::gone(harness.api_client.roster(), &backend, SETTLE_LIMIT).await?;
    harness.finish(Some(&backend), summary).await
}

async fn shoot(
    harness: &mut Harness,
    backend: &Backend,
    (model, victim): (&str, Target),
    runs: u64,
    summary: &mut Summary,
) -> Result<Vec<Trial>, Error> {
    let progress = Progress::new("race", runs);
    let mut trials = Vec::new();
    for number in 0..runs {
        progress.at(number, &format!("{BAYS} bays, kill -9 of the {victim}"));
        let prefix = format!("{victim}-{number}-");
        let trial = one(harness, backend, (model, victim), &prefix, summary).await?;
        for (what, count) in [("accepted", trial.accepted), ("complete", trial.complete)] {
            if count != BAYS {
                summary.finding(format!("run {number}, kill of the {victim}: {count} of {BAYS} bays {what}"));
            }
        }
        trials.push(trial);
    }
    Ok(trials)
}

fn row(table: &mut Table, victim: Target, trials: &[Trial]) {
    let sum = |of: fn(&Trial) -> usize| trials.iter().map(of).sum::<usize>().to_string();
    let took: Vec<u64> = trials.iter().map(|trial| trial.took).collect();
    let [median, worst] = [50, 100].map(|percent| format!("{:.0}", millis(quantile(&took, percent))));
    let [accepted, complete, twice, after] =
        [sum(|one| one.accepted), sum(|one| one.complete), sum(|one| one.twice), sum(|one| one.after)];
    table.values(&[&victim, &trials.len(), &accepted, &complete, &twice, &after, &median, &worst]);
}

/// The uuids of the accepted bays of one run.
type Acknowledged = watch::Sender<Vec<String>>;

async fn create(
    api_client: ApiClient,
    told: Acknowledged,
    model: String,
    names: Vec<String>,
    mut rng: RandomSource,
) {
    for name in names {
        let request = bay::create(&name, &model, rng.key());
        if let Answer::Done(reply) = api_client.send(&request).await {
            told.send_modify(|uuids| uuids.push(baymodel::uuid(&reply).unwrap_or_default().to_owned()));
        }
        sleep(Duration::from_millis(rng.between(0, 100))).await;
    }
}

async fn one(
    harness: &mut Harness,
    backend: &Backend,
    (model, victim): (&str, Target),
    prefix: &str,
    summary: &mut Summary,
) -> Result<Trial, Error> {
    let told = Acknowledged::default();
    let mut clients = JoinSet::new();
    for client in 0..CLIENTS {
        let names = (0..BAYS / CLIENTS).map(|number| format!("{prefix}{client}-{number}")).collect();
        let api_client = harness.api_client.with_retry_limit(RETRY_LIMIT);
        let rng = harness.rng.fork(&format!("{prefix}{client}"));
        clients.spawn(create(api_client, told.clone(), model.to_owned(), names, rng));
    }
    let enough = async {
        told.subscribe().wait_for(|uuids| uuids.len() >= AFTER).await.map(|uuids| uuids.clone()).ok()
    };
    let first = tokio::time::timeout(RETRY_LIMIT, enough).await.ok().flatten();
    let first = first.ok_or_else(|| Error::late(format!("{AFTER} accepted creates"), RETRY_LIMIT))?;
    let name = find(harness, victim, &first).await?;
    let number = harness.cluster.member(&name)?.number;
    let at = Fault::Kill.install(&mut harness.cluster, &name, &harness.recorder)?;
    let accepted = || told.borrow().len();
    let before = accepted();
    let open = backend.look(|_, journal| outside::open_calls(journal, number));
    let down = harness.downtime(0..1500, 7000..8000);
    let roster = harness.api_client.roster().clone();
    let healing = async {
        sleep(down).await;
        Fault::Kill.heal(&mut harness.cluster, &name, &harness.recorder).await
    };
    let ending = async {
        while clients.join_next().await.is_some() {}
        complete(&roster, prefix, accepted()).await
    };
    let (healed, bays) = tokio::join!(healing, ending);
    healed?;
    let took = harness.recorder.clock().now().saturating_sub(at);
    let trial = judge(&bays, accepted(), summary);
    outside::left(&roster, backend, prefix, summary).await?;
    remove(harness, &bays).await;
    Ok(Trial { after: trial.accepted.saturating_sub(before), open, took: took.max(nanos(down)), ..trial })
}

/// Finds the leader, or the owner of most of these bays. A newly accepted bay gets its owner a moment later.
async fn find(harness: &Harness, victim: Target, bays: &[String]) -> Result<String, Error> {
    if victim == Target::Leader {
        return harness.cluster.leader(RETRY_LIMIT).await;
    }
    let busiest = async || Ok(harness.cluster.busiest_owner(|bay| bays.iter().any(|one| one == bay)).await);
    Wait::every_ms(5, RETRY_LIMIT).find("a bay to have an owner", busiest).await
}

/// Returns a run's bays once all accepted ones are complete, or at the time limit.
async fn complete(roster: &Roster, prefix: &str, accepted: usize) -> Vec<Bay> {
    let started = Instant::now();
    let mut bays = Vec::new();
    while started.elapsed() < SETTLE_LIMIT {
        if let Some(list) = outside::list(roster).await {
            bays = list.all.into_iter().filter(|bay| bay.name.starts_with(prefix)).collect();
            if bays.iter().filter(|bay| bay.status == "CREATE_COMPLETE").count() >= accepted {
                break;
            }
        }
        sleep(Duration::from_millis(50)).await;
    }
    bays
}

fn judge(bays: &[Bay], accepted: usize, summary: &mut Summary) -> Trial {
    for bay in bays.iter().filter(|bay| bay.status != "CREATE_COMPLETE") {
        summary.finding(format!("{} ({}) ended as {}", bay.name, bay.uuid, bay.status));
    }
    let twice = bays
        .iter()
        .counts_by(|bay| &bay.name)
        .into_iter()
        .filter(|(_, count)| *count > 1)
        .sorted()
        .collect_vec();
    if !twice.is_empty() {
        summary.finding(format!("accepted twice: {twice:?}"));
    }
    let complete = bays.iter().filter(|bay| bay.status == "CREATE_COMPLETE").count();
    Trial { accepted, complete, twice: twice.len(), ..Trial::default() }
}

async fn remove(harness: &mut Harness, bays: &[Bay]) {
    let api_client = harness.api_client.with_retry_limit(RETRY_LIMIT);
    let requests: Vec<_> = bays.iter().map(|bay| bay::delete(&bay.uuid, harness.rng.key())).collect();
    // The final checks verify the deletions against the lists and the backend.
    futures::future::join_all(requests.iter().map(|request| api_client.send(request))).await;
}

/// Repeatedly races concurrent creates against the quota.
async fn crowds(options: &Options, rounds: u64) -> Result<Summary, Error> {
    let script = (Script::default(), Journal::default());
    let (mut harness, backend) = Harness::with_backend(options, "quota", 3, &[], script).await?;
    let model = harness.create_template("quota").await?;
    let mut summary = Summary::default();
    let mut table = Table::new(
        &format!("{CROWD} concurrent creates across all members, quota {QUOTA}"),
        &["round", "accepted", "refused", "failed", "complete"],
    );
    let progress = Progress::new("quota", rounds);
    for round in 0..rounds {
        progress.at(round, &format!("{CROWD} concurrent creates"));
        let [accepted, refused, failed, complete] =
            crowd(&mut harness, &backend, &model, round, &mut summary).await?;
        table.values(&[&round, &accepted, &refused, &failed, &complete]);
    }
    summary.table(table);
    summary.coverage("quota", Coverage::default().with("rounds", rounds, 1));
    harness.finish(Some(&backend), summary).await
}

async fn crowd(
    harness: &mut Harness,
    backend: &Backend,
    model: &str,
    round: u64,
    summary: &mut Summary,
) -> Result<[usize; 4], Error> {
    let api_client = harness.api_client.with_retry_limit(RETRY_LIMIT);
    let requests: Vec<_> = (0..CROWD)
        .map(|number| bay::create(&format!("q{round}-{number}"), model, harness.rng.key()))
        .collect();
    let answers = futures::future::join_all(requests.iter().map(|request| api_client.send(request))).await;
    let accepted = answers.iter().filter(|answer| matches!(answer, Answer::Done(_))).count();
    let refused = answers
        .iter()
        .filter(|answer| matches!(answer, Answer::Refused(reply) if reply.status == 403))
        .count();
    let failed = CROWD - accepted - refused;
    if accepted != QUOTA || failed > 0 {
        let other = answers.iter().find(|answer| {
            !matches!(answer, Answer::Done(_)) && !matches!(answer, Answer::Refused(one) if one.status == 403)
        });
        summary.finding(format!(
            "round {round}: {accepted} accepted, {refused} refused, {failed} failed; quota {QUOTA}; {other:?}"
        ));
    }
    let roster = harness.api_client.roster().clone();
    let bays = complete(&roster, &format!("q{round}-"), accepted).await;
    let trial = judge(&bays, accepted, summary);
    outside::left(&roster, backend, &format!("q{round}-"), summary).await?;
    remove(harness, &bays).await;
    outside::gone(&roster, backend, SETTLE_LIMIT).await?;
    Ok([accepted, refused, failed, trial.complete])
}
