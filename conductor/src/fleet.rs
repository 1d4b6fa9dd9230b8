//! Leader task that drives [fleet upgrades](model::catalog::fleet). It keeps no state, so any leader
//! continues them.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use drivers_core::Registry;
use model::{
    Command, Fault, View,
    catalog::{
        self, CatalogEntry,
        fleet::{self, Eligibility, Fleet, State},
    },
    cluster::{self, Cluster},
    command::{FleetAdvance, WaveMember},
    id::ClusterId,
    template,
};
use tokio::time::sleep;

use crate::{error::TaskError, shared::Shared};

const INTERVAL: Duration = Duration::from_secs(10);

/// Runs forever.
pub(crate) async fn run(shared: Arc<Shared>) {
    loop {
        sleep(INTERVAL).await;
        if shared.leads()
            && let Err(error) = round(&shared).await
        {
            tracing::debug!(%error, "failed to advance the fleet upgrades");
        }
    }
}

async fn round(shared: &Shared) -> Result<(), TaskError> {
    let entries = catalog::entries(&*shared.view().await?)?;
    for entry in &entries {
        let Some(fleet) = &entry.fleet else { continue };
        let has_results = fleet.has_results(&*shared.view().await?, shared.handle.now_ms())?;
        let candidates = if fleet.state() == State::Running && fleet.wave.is_empty() {
            candidates(shared, entry, fleet).await?
        } else {
            Vec::new()
        };
        if has_results || !candidates.is_empty() {
            let advance =
                FleetAdvance { template: entry.template, expected_revision: entry.revision, candidates };
            // After a refusal, the next round reads the entry again.
            drop(shared.write_in_any_project(Command::FleetAdvance(advance)).await?);
        }
    }
    Ok(())
}

async fn candidates(
    shared: &Shared,
    entry: &CatalogEntry,
    fleet: &Fleet,
) -> Result<Vec<WaveMember>, TaskError> {
    let platform = shared.handle.platform();
    let mut due = BTreeMap::<String, Vec<ClusterId>>::new();
    let clusters = fleet::clusters(&*shared.view().await?, entry)?;
    for id in clusters {
        tokio::task::yield_now().await;
        let view = shared.view().await?;
        if let Some(cluster) = cluster::query::by_id(&*view, id)?
            && is_due(&shared.registry, &*view, entry, &cluster, platform.wall.now_ms())?
        {
            due.entry(cluster.project_id).or_default().push(id);
        }
    }
    let wave = in_turns(due.into_values().collect(), fleet);
    Ok(wave.into_iter().map(|cluster| WaveMember { cluster, operation: platform.id().into() }).collect())
}

/// Takes one cluster of each project in turn. Each wave starts with another project, so one that cancels its
/// upgrades cannot fill them all.
fn in_turns<T: Copy>(mut projects: Vec<Vec<T>>, fleet: &Fleet) -> Vec<T> {
    let first = (fleet.waves as usize).checked_rem(projects.len()).unwrap_or_default();
    projects.rotate_left(first);
    let turn = |turn: usize| projects.iter().filter_map(move |clusters| clusters.get(turn).copied());
    (0..fleet.wave_size()).flat_map(turn).take(fleet.wave_size()).collect()
}

/// Adds the driver's checks, which apply does not know.
fn is_due(
    registry: &Registry,
    view: &dyn View,
    entry: &CatalogEntry,
    cluster: &Cluster,
    wall_ms: u64,
) -> Result<bool, Fault> {
    if !matches!(fleet::eligibility(view, entry, cluster, wall_ms)?, Eligibility::Due(_)) {
        return Ok(false);
    }
    let Some(driver) = registry.capabilities(&cluster.driver) else { return Ok(true) };
    let to = template::query::by_id(view, entry.successor.unwrap_or_default())?.unwrap_or_default().spec;
    fleet::driver_can_upgrade(view, driver, cluster, &to)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn projects_take_turns_in_a_wave_and_at_its_start() {
        let limits = fleet::Limits { first_wave: 3, max_wave: 3, max_failures: 0 };
        let wave =
            |waves| in_turns(vec![vec![1, 2, 3, 4], vec![9]], &Fleet { limits, waves, ..Fleet::default() });
        assert_eq!([0, 1].map(wave), [[1, 9, 2], [9, 1, 2]]);
    }
}
