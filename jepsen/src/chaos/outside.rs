//! Compares the scripted backend's final state and journal with the API's lists.

use super::{Harness, containers::check_acknowledged};
use std::{collections::BTreeSet, path::Path, time::Duration};

use crate::{
    Error, Wait,
    backend::{Backend, Journal},
    check::{Finding, coverage::Coverage, effects, inventory},
    report::{Cells, Summary, Table},
    rest::{
        Roster,
        bay::{self, Bays},
        container,
    },
    workload::containers::Containers,
};

/// Lists the bays on the first member that responds.
pub(super) async fn list(roster: &Roster) -> Option<Bays> {
    roster.ask_any(|member| async move { bay::list(&member).await }).await
}

/// Like [`list`], but fails if no member responds.
pub(super) async fn must_list(roster: &Roster) -> Result<Bays, Error> {
    list(roster).await.ok_or_else(|| Error::Setup("failed to list the bays on any member".to_owned()))
}

/// Counts the listed bays that have this status and are `wanted`, by uuid.
pub(super) async fn count(harness: &Harness, status: &str, wanted: impl Fn(&String) -> bool) -> usize {
    list(harness.api_client.roster())
        .await
        .unwrap_or_default()
        .all
        .iter()
        .filter(|bay| bay.status == status && wanted(&bay.uuid))
        .count()
}

/// Waits until exactly this many bays have this status.
pub(super) async fn all_reach(
    harness: &Harness,
    status: &str,
    bays: usize,
    limit: Duration,
) -> Result<(), Error> {
    let reached = Wait::every_ms(200, limit)
        .last(async || Ok(count(harness, status, |_| true).await), |count| *count == bays)
        .await?;
    if reached == bays {
        Ok(())
    } else {
        Err(Error::late(format!("{bays} bays to reach {status} ({reached} did)"), limit))
    }
}

/// Counts a member's changes that have arrived but have not been evaluated.
pub(super) fn open_calls(journal: &Journal, member: u64) -> usize {
    let by =
        |call: &&crate::backend::Call| call.caller.as_ref().is_some_and(|caller| caller.member == member);
    journal.calls().iter().filter(|call| call.changes && call.judged.is_none()).filter(by).count()
}

/// Checks that complete bays have exactly one network, and that unlisted bays have no resources.
pub(super) fn left_of(bays: &Bays, backend: &Backend) -> Vec<Finding> {
    let known: BTreeSet<String> = bays.all.iter().map(|bay| bay.uuid.clone()).collect();
    let live =
        bays.all.iter().filter(|bay| bay.status == "CREATE_COMPLETE").map(|bay| bay.uuid.clone()).collect();
    let (networks, clusters) = backend.look(|world, _| (world.networks(), world.clusters()));
    effects::check_left(&networks, &clusters, &live, &known)
}

/// Waits until the backend has the networks of this many bays.
pub(super) async fn networks_exist(backend: &Backend, bays: usize, limit: Duration) -> Result<(), Error> {
    Wait::every_ms(100, limit)
        .until("the bays to be created", async || Ok(backend.look(|world, _| world.networks().len()) >= bays))
        .await
}

/// Compares a bay's listed containers with the backend, and with the responses to their clients.
pub(super) async fn check_containers(
    roster: &Roster,
    backend: &Backend,
    bay: &str,
    clients: &Containers,
) -> Result<Vec<Finding>, Error> {
    let wanted = container::list(&roster.first()?, bay).await?;
    let seen = backend.look(|world, _| world.inventory(bay));
    Ok([inventory::check_end(&seen, &wanted), check_acknowledged(&clients.expected_states(), &wanted)]
        .concat())
}

/// Checks that every complete bay with this prefix has exactly one network, and that unlisted bays have no
/// resources.
pub(super) async fn left(
    roster: &Roster,
    backend: &Backend,
    prefix: &str,
    summary: &mut Summary,
) -> Result<(), Error> {
    let bays = must_list(roster).await?;
    let known: BTreeSet<String> = bays.all.iter().map(|bay| bay.uuid.clone()).collect();
    let live = |bay: &&bay::Bay| bay.name.starts_with(prefix) && bay.status == "CREATE_COMPLETE";
    let live = bays.all.iter().filter(live).map(|bay| bay.uuid.clone()).collect();
    // Bays of other runs are being deleted meanwhile; they are checked at the end.
    let (networks, clusters) = backend.look(|world, _| (world.networks(), world.clusters()));
    let clusters = clusters.intersection(&known).cloned().collect();
    summary.findings(&effects::check_left(&networks, &clusters, &live, &known), &[]);
    Ok(())
}

/// Waits until no bay is listed and the backend is empty.
pub(super) async fn gone(roster: &Roster, backend: &Backend, limit: Duration) -> Result<(), Error> {
    let gone = async || {
        Ok(list(roster).await.is_some_and(|list| list.all.is_empty())
            && backend.look(|world, _| world.clusters().is_empty()))
    };
    Wait::every_ms(200, limit).until("all bays and their backend resources to be deleted", gone).await
}

/// Checks the journal, reports its counts and writes it to the directory.
pub(super) fn judge(
    backend: &Backend,
    directory: &Path,
    summary: &mut Summary,
) -> Result<effects::Report, Error> {
    backend.write(directory)?;
    let fence = backend.script().fence;
    let (report, owners, nameless) = backend.look(|_, journal| {
        (effects::check(journal.calls(), fence), journal.changes_of_owner(), journal.nameless())
    });
    summary.findings(&report.findings, &[]);
    let title = format!("backend journal, fence {}", if fence { "on" } else { "off" });
    let cells: Cells<'_> = &[
        ("owner changes", &owners),
        ("changes", &report.changes),
        ("effective", &report.effective),
        ("unanswered", &report.unanswered),
        ("created twice", &report.doubled),
        ("created after deletion", &report.resurrected),
        ("stale attempted", &report.stale_attempted),
        ("stale applied", &report.stale_effective),
    ];
    summary.table(Table::of_one_row(&title, cells));
    if nameless > 0 {
        summary.finding(format!("{nameless} calls had no caller headers"));
    }
    summary.coverage("backend", Coverage::default().with("calls with an effect", report.effective, 1));
    Ok(report)
}
