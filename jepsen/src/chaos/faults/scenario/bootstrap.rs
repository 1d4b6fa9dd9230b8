//! Scenarios in which an emptied member starts with `bootstrap = true`. It must refuse to create a second
//! group.

use std::time::Duration;

use tokio::time::sleep;

use super::{Scenario, requests::watch};
use crate::{Error, chaos::faults::run::FaultRun, nemesis::spec::FaultSpec};

/// Enough for the other members to elect a leader.
const ELECTION: Duration = Duration::from_millis(1500);

pub(super) async fn after_wipe(run: &mut FaultRun, scenario: Scenario) -> Result<(), Error> {
    let victim = if scenario == Scenario::SecondHostBootstrap { "n2" } else { "n1" };
    run.create_through(&[victim], "before", 30).await?;
    match scenario {
        Scenario::WipedBootstrapIsolated => {
            run.begin_on(FaultSpec::Partition, victim).await?;
        }
        Scenario::WipedBootstrapAlone => {
            run.begin(FaultSpec::Kill, &["n2", "n3"].map(str::to_owned)).await?;
        }
        // No peer calls a removed member.
        Scenario::RemovedBootstrap => drop(run.harness.cluster.tell("n2", &["member", "remove", "1"]).await?),
        _ => {}
    }
    let wipe = run.begin_on(FaultSpec::StrayBootstrap, victim).await?;
    sleep(ELECTION).await;
    run.end(wipe).await?;
    let acknowledged = watch(run, victim, "after").await?;
    if acknowledged > 0 {
        run.summary.finding(format!(
            "the wiped {victim} founded a second group, which acknowledged {acknowledged} creates"
        ));
        return Ok(());
    }
    // 3 for the record of an earlier group, 4 for a certificate that may not bootstrap.
    let allowed = if scenario == Scenario::SecondHostBootstrap { 3..=4 } else { 3..=3 };
    let exit = run.harness.cluster.member(victim)?.program.unexpected_exit();
    if !exit.and_then(|status| status.code()).is_some_and(|code| allowed.contains(&code)) {
        let outcome = exit.map_or_else(|| "it still runs".to_owned(), |status| status.to_string());
        run.summary.finding(format!("the wiped {victim} did not refuse to bootstrap: {outcome}"));
    }
    Ok(())
}
