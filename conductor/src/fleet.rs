//! Leader task that drives [fleet upgrades](model::catalog::fleet). It keeps no state, so any leader continues them.

use std::{sync::Arc, time::Duration};

use drivers::registry::CATALOG;
use model::{
    Command, Fault, View,
    catalog::{
        self, CatalogEntry,
        fleet::{self, Eligibility, Fleet, State},
    },
    cluster,
    command::{FleetAdvance, WaveMember},
    driver::Subject,
    id::ClusterId,
    nodegroup, template,
};
use tokio::time::sleep;

use crate::{error::TaskError, shared::Shared};

const INTERVAL: Duration = Duration::from_secs(10);

/// Runs forever.
pub(crate) async fn run(shared: Arc<Shared>) {
    loop {
        sleep(INTERVAL).await;
        if shared.leads() {
            round(&shared).await.unwrap_or_else(|error| tracing::debug!(%error, "failed to advance the fleet upgrades"));
        }
    }
}

async fn round(shared: &Shared) -> Result<(), TaskError> {
    let entries = catalog::entries(&*shared.view().await?)?;
    for (entry, fleet) in entries.iter().filter_map(|entry| Some((entry, entry.fleet.as_ref()?))) {
        let has_results = fleet.has_results(&*shared.view().await?)?;
        let candidates =
            if fleet.state() == State::Running && fleet.wave.is_empty() { candidates(shared, entry, fleet).await? } else { Vec::new() };
        if has_results || !candidates.is_empty() {
            let advance = FleetAdvance { template: entry.template, expected_revision: entry.revision, candidates };
            // After a refusal, the next round reads the entry again.
            shared.write_in_any_project(Command::FleetAdvance(advance)).await.map(drop)?;
        }
    }
    Ok(())
}

async fn candidates(shared: &Shared, entry: &CatalogEntry, fleet: &Fleet) -> Result<Vec<WaveMember>, TaskError> {
    let (platform, mut due) = (shared.handle.platform(), Vec::new());
    let clusters = fleet::clusters(&*shared.view().await?, entry)?;
    for cluster in clusters {
        if due.len() == fleet.wave_size() {
            break;
        }
        if is_due(&*shared.view().await?, entry, cluster, platform.wall.now_ms())? {
            due.push(WaveMember { cluster, operation: platform.id().into() });
        }
        tokio::task::yield_now().await;
    }
    Ok(due)
}

/// Adds the driver's checks, which apply does not know.
fn is_due(view: &dyn View, entry: &CatalogEntry, id: ClusterId, wall_ms: u64) -> Result<bool, Fault> {
    let Some(cluster) = cluster::query::by_id(view, id)? else { return Ok(false) };
    if !matches!(fleet::eligibility(view, entry, &cluster, wall_ms)?, Eligibility::Due(_)) {
        return Ok(false);
    }
    let Some(driver) = CATALOG.iter().find(|driver| driver.name() == cluster.driver) else { return Ok(true) };
    let spec = |id| Ok::<_, Fault>(template::query::by_id(view, id)?.unwrap_or_default().spec);
    let (from, to) = (spec(cluster.template_id)?, spec(entry.successor.unwrap_or_default())?);
    let masters = nodegroup::query::counts(&nodegroup::query::of_cluster(view, id)?).masters;
    let subject = Subject { cluster: &cluster.wanted, template: &from };
    Ok(driver.maintains_clusters() && driver.check_upgrade(subject, masters).and(driver.check_template(subject, &to)).is_ok())
}
