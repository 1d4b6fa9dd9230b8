//! A project's share of the store for snapshots.
//!
//! The size of a snapshot is known only once it is stored, so the running attempts can exceed the quota for
//! their duration.

use drivers_core::Error;
use model::{
    Page, Scope, cluster,
    snapshot::{self, Snapshot},
};

use crate::{error::TaskError, shared::Shared};

/// The clusters that are read between two yields.
const PAGE: usize = 16;

/// Fails if the project has no room for a snapshot of `bytes`.
pub(super) async fn check(shared: &Shared, snapshot: &Snapshot, bytes: u64) -> Result<(), Error> {
    let (quota, _) = shared.settings.snapshot_quota;
    // A full quota must not block an upgrade or a hibernation.
    let limit = if snapshot.trigger().is_awaited() { quota.saturating_mul(2) } else { quota };
    let used = used(shared, snapshot).await.map_err(|error| Error::Broken(error.to_string()))?;
    match used {
        Some(used) if used.saturating_add(bytes) > limit => Err(Error::Refused(format!(
            "the snapshot does not fit into the project's quota of {} MiB, of which {} MiB are used; delete \
             snapshots, or ask the operator to raise drivers.openstack.snapshot_quota_bytes",
            quota >> 20,
            used >> 20
        ))),
        _ => Ok(()),
    }
}

/// Returns the size of the snapshots that count against the quota, or `None` if this one does not.
async fn used(shared: &Shared, snapshot: &Snapshot) -> Result<Option<u64>, TaskError> {
    let view = shared.fresh_view().await?;
    let (_, coverage) = shared.settings.snapshot_quota;
    let own = cluster::query::by_id(&*view, snapshot.cluster)?.unwrap_or_default();
    if !coverage.includes(&*view, &own)? {
        return Ok(None);
    }
    let mut used = 0;
    let mut page = Page::first(PAGE);
    loop {
        let clusters = cluster::query::list(&*view, Scope::Project(&own.project_id), &page)?;
        let Some(last) = clusters.last() else { return Ok(Some(used)) };
        page.after = Some(last.serial);
        for cluster in &clusters {
            if coverage.includes(&*view, cluster)? {
                let stored = snapshot::of_cluster(&*view, cluster.id)?
                    .into_iter()
                    .filter_map(|snapshot| snapshot.contents);
                used = stored.map(|contents| contents.bytes).fold(used, u64::saturating_add);
            }
        }
        tokio::task::yield_now().await;
    }
}
