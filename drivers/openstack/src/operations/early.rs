//! Builds the workers of a queued resize while another operation runs, which may be waiting for them.
//!
//! Until such a node has booted, the running operation does not see it: it neither waits for it nor counts on
//! it. The queued operation takes over those that are left.

use drivers_core::{Error, provision::EarlyGrowth};

use super::workers;
use crate::{
    owner::{OwnedCluster, Purpose, audit, overdue},
    records::slot::Boot,
};

pub(crate) async fn grow(mut owned: OwnedCluster<'_>, growth: EarlyGrowth<'_>) -> Result<(), Error> {
    // The first call of the running operation would take these nodes for its own.
    if owned.state.head.operation != growth.running.to_string() {
        return Ok(());
    }
    owned.require_control().await?;
    audit::require_current(&mut owned).await?;
    for group in &owned.desired.groups {
        if let Some(&count) = growth.additions.get(&group.id) {
            workers::add_early(&mut owned, group, count, growth.queued).await?;
        }
    }
    if owned.state.slots.values().any(|slot| slot.is_early && slot.boot == Boot::Waiting) {
        overdue::judge(&mut owned).await;
        owned.pass(Purpose::Aside).await?;
    }
    Ok(())
}
