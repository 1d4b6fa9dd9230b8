//! Measures the rate and cost of many concurrent creates.

use std::time::Duration;

use tokio::time::Instant;

use super::{Figure, Figures, Run};
use crate::{
    Error, Wait,
    chaos::{hang, outside},
    report::number,
};

/// Time limit for all bays to complete.
const COMPLETE: Duration = Duration::from_secs(1800);

/// Creates the bays and waits until they are complete.
pub(super) async fn measure(run: &mut Run<'_>, figures: &mut Figures) -> Result<(), Error> {
    figures.lease = run.options.lease().as_secs_f64();
    let before = processors(run)?;
    let entries = run.harness.cluster.applied().await;
    let calls = calls(run);
    let started = Instant::now();
    let wait = Wait::every_ms(250, COMPLETE);
    hang::create_all(&run.harness.api_client, &mut run.harness.rng, &run.model, "scale-", run.bays).await?;
    let accepted = started.elapsed();
    wait.until("all bays to reach CREATE_COMPLETE", async || Ok(all_complete(run).await)).await?;
    let complete = started.elapsed();
    let spent = processors(run)?;
    let entries = run.harness.cluster.applied().await.saturating_sub(entries);
    let calls = self::calls(run).saturating_sub(calls);
    let bays = number(run.bays);
    figures.put(Figure::Accepted, bays * 60.0 / accepted.as_secs_f64(), 0);
    figures.put(Figure::Completed, bays * 60.0 / complete.as_secs_f64(), 0);
    for (figure, spent, before) in
        [(Figure::ConductCpu, spent.0, before.0), (Figure::CreateCpu, spent.1, before.1)]
    {
        figures.put(figure, spent.saturating_sub(before).as_secs_f64() * 1e3 / bays, 2);
    }
    figures.put(Figure::CreateEntries, number(entries) / bays, 2);
    figures.put(Figure::CreateCalls, number(calls) / bays, 2);
    Ok(())
}

/// Returns the members' CPU time for requests and the conductor, and in total.
fn processors(run: &Run<'_>) -> Result<(Duration, Duration), Error> {
    Ok((run.harness.cluster.cpu_of_conducting()?, run.harness.cluster.cpu()?))
}

/// Checks the backend first, because listing this many bays is expensive.
async fn all_complete(run: &Run<'_>) -> bool {
    run.backend.look(|world, _| world.networks().len()) >= run.bays
        && outside::count(&run.harness, "CREATE_COMPLETE", |_| true).await >= run.bays
}

/// Counts the backend calls of operations, excluding polls of idle bays.
fn calls(run: &Run<'_>) -> u64 {
    run.backend.look(|_, journal| journal.of_operations())
}

/// Records the highest resident memory of any member.
pub(super) fn memory(run: &mut Run<'_>, figures: &mut Figures) -> Result<(), Error> {
    let sizes = run.harness.cluster.members().iter().map(|member| member.program.resident_bytes());
    let most = sizes.collect::<Result<Vec<_>, _>>()?.into_iter().max().unwrap_or(0);
    figures.put(Figure::Memory, number(most >> 20), 0);
    Ok(())
}
