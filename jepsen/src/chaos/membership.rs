//! Changes the Raft group's membership under load.
//!
//! The steps are 3 → 5 → 3 voters, two learners, removal of the leader, a lagging member that catches up by
//! snapshot, and a wiped member that rejoins under a new ID. At the end all members, including learners, must
//! have the same state.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Harness, Options, durability::SHORT_LOG, outage};
use crate::{
    Error, Wait,
    check::{coverage::Coverage, sets},
    clock::millis,
    cluster::Joins,
    history::Verb,
    report::{Progress, Summary, Table},
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Writes per second
    #[arg(long, default_value_t = 100)]
    pub rate: u64,
    /// Only the steps that a short sample has time for.
    #[arg(skip)]
    pub short: bool,
}

/// A write may wait this long while members change, and no longer.
const BOUNDED_WAIT: Duration = Duration::from_secs(3);
/// Time limit for a lagging member to fall behind the purge, or to catch up.
const LAG: Duration = Duration::from_secs(60);

/// Time limit for an event to appear in a member's log file.
const SAID: Duration = Duration::from_secs(5);

/// One change of the membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    AddVoter,
    AddLearner,
    PromoteLearner,
    Lag,
    RemoveLeader,
    RemoveFollower,
    Wipe,
}

/// The steps that force a member to catch up by snapshot.
const BY_SNAPSHOT: [Step; 2] = [Step::Lag, Step::Wipe];

const LONG: [Step; 9] = [
    Step::AddVoter,
    Step::AddVoter,
    Step::AddLearner,
    Step::AddLearner,
    Step::Lag,
    Step::RemoveLeader,
    Step::RemoveFollower,
    Step::Wipe,
    Step::PromoteLearner,
];
const SHORT: [Step; 4] = [Step::AddVoter, Step::AddLearner, Step::Lag, Step::RemoveLeader];

/// A step that was done.
struct StepResult {
    step: Step,
    words: String,
    from: u64,
    to: u64,
    /// Whether a member logged that it installed a snapshot.
    snapshot: bool,
}

/// Runs the campaign.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    let mut harness = Harness::set(options, "membership", 3, &SHORT_LOG).await?;
    let (_, load) = harness.start_creates(&harness.api_client, "member", plan.rate);
    let steps = if plan.short { SHORT.as_slice() } else { LONG.as_slice() };
    let progress = Progress::new("membership", steps.len() as u64);
    let mut done = Vec::new();
    for (number, step) in steps.iter().enumerate() {
        progress.at(number as u64, &format!("{step:?}"));
        sleep(Duration::from_millis(500)).await;
        done.push(take(&mut harness, *step).await?);
    }
    sleep(Duration::from_secs(1)).await;
    load.stop().await;
    let summary = judge(&mut harness, &done, steps.len()).await?;
    harness.cluster.stop().await?;
    Ok(summary)
}

async fn take(harness: &mut Harness, step: Step) -> Result<StepResult, Error> {
    let from = harness.recorder.nemesis(Verb::Break, &format!("{step:?}"));
    let (words, snapshot) = match step {
        Step::AddVoter => {
            (format!("{} joined as a voter", harness.cluster.add(Joins::AsVoter).await?), false)
        }
        Step::AddLearner => {
            (format!("{} joined as a learner", harness.cluster.add(Joins::AsLearner).await?), false)
        }
        Step::PromoteLearner => promote(harness).await?,
        Step::Lag => lag(harness).await?,
        Step::RemoveLeader => {
            let leader = harness.cluster.leader(LAG).await?;
            harness.cluster.remove(&leader).await?;
            (format!("{leader}, the leader, was removed"), false)
        }
        Step::RemoveFollower => {
            let name = follower(harness).await?;
            harness.cluster.remove(&name).await?;
            (format!("{name} was removed"), false)
        }
        Step::Wipe => {
            let name = follower(harness).await?;
            let new = harness.cluster.wipe(&name).await?;
            let came = installed(harness, &new, 0).await?;
            (format!("{name} lost its disk and rejoined as {new}{}", how(came)), came)
        }
    };
    let to = harness.recorder.nemesis(Verb::Heal, &words);
    Ok(StepResult { step, words, from, to, snapshot })
}

/// Returns a voter that is not the leader.
async fn follower(harness: &mut Harness) -> Result<String, Error> {
    let leader = harness.cluster.leader(LAG).await?;
    let statuses = harness.cluster.statuses().await;
    let voters =
        statuses.iter().find(|one| one.name == leader).map(|one| one.voters.clone()).unwrap_or_default();
    let others: Vec<String> = statuses
        .into_iter()
        .filter(|one| one.name != leader && voters.contains(&one.member))
        .map(|one| one.name)
        .collect();
    harness.rng.pick(&others).cloned().ok_or_else(|| Error::Setup("there is no follower".to_owned()))
}

async fn promote(harness: &mut Harness) -> Result<(String, bool), Error> {
    let statuses = harness.cluster.statuses().await;
    let learners =
        statuses.iter().max_by_key(|one| one.applied).map(|one| one.learners.clone()).unwrap_or_default();
    let learner = statuses.iter().find(|one| learners.contains(&one.member)).map(|one| one.name.clone());
    let name = learner.ok_or_else(|| Error::Setup("there is no learner".to_owned()))?;
    harness.cluster.promote(&name).await?;
    Ok((format!("learner {name} was promoted to voter"), false))
}

/// Keeps a follower down until the others have purged the entries it needs, so that it must catch up by
/// snapshot.
async fn lag(harness: &mut Harness) -> Result<(String, bool), Error> {
    let name = follower(harness).await?;
    let applied = |statuses: &[crate::rest::admin::Status]| {
        statuses.iter().find(|one| one.name == name).map_or(0, |one| one.applied)
    };
    let stood = applied(&harness.cluster.statuses().await);
    harness.cluster.member(&name)?.program.kill().await?;
    let started = Instant::now();
    // Allow for entries written between the last poll and the kill, far fewer than a second's worth.
    let beyond = stood + 400;
    while harness.cluster.statuses().await.iter().any(|one| one.purged <= beyond) {
        if started.elapsed() > LAG {
            return Err(Error::late(
                format!("the other members to purge their logs beyond index {beyond}"),
                LAG,
            ));
        }
        sleep(Duration::from_millis(500)).await;
        harness.cluster.compact().await;
    }
    let before = installs(harness, &name)?;
    harness.cluster.restart(&name).await?;
    let target = harness.cluster.applied().await;
    let caught_up = async || Ok(applied(&harness.cluster.statuses().await) >= target);
    Wait::every_ms(50, LAG).until(&format!("{name} to catch up by snapshot"), caught_up).await?;
    let came = installed(harness, &name, before).await?;
    Ok((format!("{name} was at index {stood}, behind the purged logs; it caught up{}", how(came)), came))
}

fn how(by_snapshot: bool) -> &'static str {
    if by_snapshot { " by snapshot" } else { ", not by snapshot" }
}

/// Returns whether a member has installed more than `before` snapshots. Its log may show that a moment after
/// it has caught up.
async fn installed(harness: &mut Harness, name: &str, before: usize) -> Result<bool, Error> {
    Wait::every_ms(100, SAID).holds(async || Ok(installs(harness, name)? > before)).await
}

/// Counts the snapshot installs in a member's log file.
fn installs(harness: &mut Harness, name: &str) -> Result<usize, Error> {
    Ok(harness.cluster.member(name)?.program.read_log().matches("the snapshot is installed").count())
}

async fn judge(harness: &mut Harness, done: &[StepResult], steps: usize) -> Result<Summary, Error> {
    let mut summary = Summary::default();
    harness.final_checks(&mut summary).await?;
    let (operations, report) = harness.check_creates(&mut summary).await?;
    let moments = outage::acknowledged(&operations);
    let mut table = Table::new("membership under load", &["step", "result", "took ms", "longest gap ms"]);
    for one in done {
        let gap = outage::longest(&moments, one.from, one.to);
        if gap > crate::clock::nanos(BOUNDED_WAIT) {
            summary.finding(format!("{:?}: no write was acknowledged for {:.0} ms", one.step, millis(gap)));
        }
        let [took, gap] = [one.to.saturating_sub(one.from), gap].map(|time| format!("{:.0}", millis(time)));
        table.values(&[&format!("{:?}", one.step), &one.words, &took, &gap]);
    }
    summary.table(table);
    let sets::Report { acknowledged, lost, twice, .. } = &report;
    let failed = report.failed();
    let members = harness.cluster.names().len();
    summary.note(format!(
        "acknowledged {acknowledged}, lost {lost}, duplicated {twice}, failed {failed}; digests equal on \
         {members} members"
    ));
    let snapshots = done.iter().filter(|one| BY_SNAPSHOT.contains(&one.step) && one.snapshot).count() as u64;
    let needed = done.iter().filter(|one| BY_SNAPSHOT.contains(&one.step)).count() as u64;
    summary.coverage(
        "membership",
        Coverage::default()
            .with("steps", done.len() as u64, steps as u64)
            .with("members that installed a snapshot", snapshots, needed)
            .with("writes acknowledged", report.acknowledged as u64, 100),
    );
    Ok(summary)
}
