//! Kills a member and measures how fast its bays get new owners, at what cost, and whether its operations
//! resume.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use itertools::Itertools;
use tokio::time::{Instant, sleep};

use super::{Figure, Figures, Run};
use crate::{
    Error, Wait,
    backend::{Journal, Script},
    chaos::{hang, outside},
    nemesis::{Fault, Target},
    report::number,
    rest::admin::Ownership,
};

/// Time limit for a killed member's bays to get new owners.
const OWNERLESS: Duration = Duration::from_secs(60);
/// Polls are then watched for less than one interval, so that each new owner polls once.
const WATCHED: Duration = Duration::from_secs(20);
/// Time limit for a restarted member to get its share.
const EVEN: Duration = Duration::from_secs(300);
/// The busiest member may then own this multiple of the mean, plus one.
const UNEVEN: f64 = 1.02;
/// The backend's create latency while a busy member is killed.
const SLOW: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(5));
/// The number of creates in flight at the kill: per hundred bays, and at least.
const OPEN: (usize, usize) = (3, 60);
/// Time limit for those creates.
const COMPLETE: Duration = Duration::from_secs(120);

/// Kills a follower while all bays are idle, and returns how many it owned.
pub(super) async fn at_rest(run: &mut Run<'_>, figures: &mut Figures) -> Result<u64, Error> {
    let victim = Target::Follower.find(&run.harness.cluster, &mut run.harness.rng).await?;
    let number_of = run.harness.cluster.member(&victim)?.number;
    let owned = run.harness.cluster.owned_by(number_of).await;
    let before = run.harness.cluster.applied().await;
    run.backend.begin_window();
    let started = Instant::now();
    Fault::Kill.install(&mut run.harness.cluster, &victim, &run.harness.recorder)?;
    reowned(run, &owned).await?;
    figures.put(Figure::Lost, number(owned.len()), 0);
    figures.put(Figure::Reowned, started.elapsed().as_secs_f64(), 2);
    let entries = run.harness.cluster.applied().await.saturating_sub(before);
    figures.put(Figure::Entries, number(entries), 0);
    sleep(WATCHED).await;
    let (listings, twice) = run.backend.look(|_, journal| {
        let polls = owned.iter().map(|(bay, epoch)| {
            let polls = journal.window().get(bay.as_str());
            polls.map_or(0, |polls| polls.polls.iter().filter(|poll| poll.epoch > *epoch).count())
        });
        polls.fold((0, 0), |(listings, twice), of_bay| (listings + of_bay, twice + usize::from(of_bay > 1)))
    });
    figures.put(Figure::Listings, number(listings) / number(owned.len().max(1)), 3);
    figures.put(Figure::Twice, number(twice), 0);
    Fault::Kill.heal(&mut run.harness.cluster, &victim, &run.harness.recorder).await?;
    even_again(run, figures).await?;
    Ok(owned.len() as u64)
}

async fn reowned(run: &Run<'_>, owned: &BTreeMap<String, u64>) -> Result<(), Error> {
    let left = |rows: &[Ownership]| {
        rows.iter().filter(|row| row.member == 0 || owned.get(&row.cluster) == Some(&row.epoch)).count()
    };
    let done = |rows: &Vec<Ownership>| left(rows) == 0 && !rows.is_empty();
    let rows =
        Wait::every_ms(50, OWNERLESS).last(async || Ok(run.harness.cluster.ownership().await), done).await?;
    if done(&rows) {
        Ok(())
    } else {
        Err(Error::late(format!("a new owner for {} bays", left(&rows)), OWNERLESS))
    }
}

/// Asks for an even share for all, as an operator does after a repair, and waits until it is there.
async fn even_again(run: &mut Run<'_>, figures: &mut Figures) -> Result<(), Error> {
    let started = Instant::now();
    let wait = Wait::every_ms(1000, EVEN);
    run.harness.cluster.rebalance().await?;
    let is_even = async || {
        let counts = run.harness.cluster.ownership().await.iter().counts_by(|row| row.member);
        let most = counts.values().max().copied().unwrap_or(0);
        let mean = number(counts.values().sum::<usize>()) / number(run.shape.members());
        Ok(counts.len() == run.shape.members() && number(most) <= mean * UNEVEN + 1.0)
    };
    wait.until("the restarted member to get an even share", is_even).await?;
    figures.put(Figure::Even, started.elapsed().as_secs_f64(), 1);
    Ok(())
}

/// Kills a member that does not lead while the backend is busy with creations of its; how many of them were
/// open.
pub(super) async fn at_work(run: &mut Run<'_>, figures: &mut Figures) -> Result<u64, Error> {
    run.backend.play(Script { change: SLOW, ..Script::default() });
    let more = (run.bays * OPEN.0 / 100).max(OPEN.1);
    let victim = Target::Follower.find(&run.harness.cluster, &mut run.harness.rng).await?;
    let uuids =
        hang::create_all(&run.harness.api_client, &mut run.harness.rng, &run.model, "open-", more).await?;
    let open = under_way(run, &victim, &uuids).await?;
    let started = Instant::now();
    let wait = Wait::every_ms(250, COMPLETE);
    Fault::Kill.install(&mut run.harness.cluster, &victim, &run.harness.recorder)?;
    Wait::every_ms(20, OWNERLESS)
        .until("the new owners to resume the killed member's creates", async || Ok(gone_on(run, &open)))
        .await?;
    figures.put(Figure::Open, number(open.len()), 0);
    figures.put(Figure::GoOn, started.elapsed().as_secs_f64(), 2);
    let wanted: BTreeSet<&String> = uuids.iter().collect();
    let count =
        async || Ok(outside::count(&run.harness, "CREATE_COMPLETE", |uuid| wanted.contains(uuid)).await);
    let complete = wait.last(count, |complete| *complete == uuids.len()).await?;
    if complete != uuids.len() {
        return Err(Error::late(
            format!("{} bays to reach CREATE_COMPLETE ({complete} did)", uuids.len()),
            COMPLETE,
        ));
    }
    figures.put(Figure::Complete, started.elapsed().as_secs_f64(), 1);
    run.backend.play(Script::default());
    Fault::Kill.heal(&mut run.harness.cluster, &victim, &run.harness.recorder).await?;
    Ok(open.len() as u64)
}

/// Waits until the victim has calls in flight, and returns their bays and epochs.
async fn under_way(
    run: &mut Run<'_>,
    victim: &str,
    uuids: &[String],
) -> Result<BTreeMap<String, u64>, Error> {
    let number = run.harness.cluster.member(victim)?.number;
    let ours: BTreeSet<&str> = uuids.iter().map(String::as_str).collect();
    let open = |journal: &Journal| -> BTreeMap<String, u64> {
        let pending = journal.calls().iter().filter(|call| call.judged.is_none());
        let callers =
            pending.filter_map(|call| call.caller.as_ref()).filter(|caller| caller.member == number);
        let callers = callers.filter(|caller| ours.contains(&*caller.cluster));
        callers.map(|caller| (caller.cluster.to_string(), caller.epoch)).collect()
    };
    let open = Wait::every_ms(20, SLOW.1 * 2)
        .last(async || Ok(run.backend.look(|_, journal| open(journal))), |open| !open.is_empty())
        .await?;
    if open.is_empty() {
        Err(Error::Setup("the member to be killed had no create in flight".to_owned()))
    } else {
        Ok(open)
    }
}

/// Returns whether each of these bays has had a call in a later epoch.
fn gone_on(run: &Run<'_>, open: &BTreeMap<String, u64>) -> bool {
    let later = |journal: &Journal, (bay, epoch): (&String, &u64)| journal.fence(bay) > *epoch;
    run.backend.look(|_, journal| open.iter().all(|one| later(journal, one)))
}
