//! Measures the rate and cost of many concurrent creates.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Figure, Figures, Run, figures::number};
use crate::{
    Error,
    chaos::{Harness, failover::made, hang, outside},
    cluster::Cluster,
    rest::baymodel,
};

/// Time limit for all bays to complete.
const COMPLETE: Duration = Duration::from_secs(1800);

/// Creates the baymodel for all bays.
pub(super) async fn model(harness: &mut Harness) -> Result<String, Error> {
    let key = harness.rng.key();
    made(harness, baymodel::create("scale", 0, key)).await
}

/// Creates the bays and waits until they are complete.
pub(super) async fn measure(run: &mut Run<'_>, figures: &mut Figures) -> Result<(), Error> {
    figures.lease(run.options.lease().as_secs_f64());
    let (before, entries, calls) = (processors(run)?, applied(&run.harness.cluster).await, calls(run));
    let started = Instant::now();
    hang::create_all(&run.harness.api_client, &mut run.harness.rng, &run.model, "scale-", run.bays).await?;
    let accepted = started.elapsed();
    while !all_complete(run).await {
        if started.elapsed() > COMPLETE {
            return Err(Error::late("all bays to reach CREATE_COMPLETE", COMPLETE));
        }
        sleep(Duration::from_millis(250)).await;
    }
    let complete = started.elapsed();
    let spent = processors(run)?;
    let entries = applied(&run.harness.cluster).await.saturating_sub(entries);
    let calls = self::calls(run).saturating_sub(calls);
    let bays = number(run.bays);
    figures.put(Figure::Accepted, bays * 60.0 / accepted.as_secs_f64(), 0);
    figures.put(Figure::Completed, bays * 60.0 / complete.as_secs_f64(), 0);
    for (figure, spent, before) in [(Figure::ConductCpu, spent.0, before.0), (Figure::CreateCpu, spent.1, before.1)] {
        figures.put(figure, spent.saturating_sub(before).as_secs_f64() * 1e3 / bays, 2);
    }
    figures.put(Figure::CreateEntries, number(usize::try_from(entries).unwrap_or(usize::MAX)) / bays, 2);
    figures.put(Figure::CreateCalls, number(calls) / bays, 2);
    Ok(())
}

/// Returns the members' CPU time for requests and the conductor, and in total.
fn processors(run: &Run<'_>) -> Result<(Duration, Duration), Error> {
    Ok((run.harness.cluster.cpu_of_conducting()?, run.harness.cluster.cpu()?))
}

/// Checks the backend first, because listing this many bays is expensive.
async fn all_complete(run: &Run<'_>) -> bool {
    if run.backend.look(|world, _| world.networks().len()) < run.bays {
        return false;
    }
    let list = outside::list(run.harness.api_client.roster()).await.unwrap_or_default();
    list.all.iter().filter(|bay| bay.status == "CREATE_COMPLETE").count() >= run.bays
}

/// Counts the backend calls of operations, excluding polls of idle bays.
fn calls(run: &Run<'_>) -> usize {
    run.backend.look(|_, journal| usize::try_from(journal.of_operations()).unwrap_or(usize::MAX))
}

/// Records the highest resident memory of any member.
pub(super) fn memory(run: &mut Run<'_>, figures: &mut Figures) -> Result<(), Error> {
    let sizes = run.harness.cluster.members().iter().map(|member| member.program.resident_bytes());
    let most = sizes.collect::<Result<Vec<_>, _>>()?.into_iter().max().unwrap_or(0);
    figures.put(Figure::Memory, number(usize::try_from(most >> 20).unwrap_or(usize::MAX)), 0);
    Ok(())
}

/// Returns the highest applied index of any member.
pub(super) async fn applied(cluster: &Cluster) -> u64 {
    cluster.statuses().await.iter().map(|one| one.applied).max().unwrap_or(0)
}
