//! Exempts the trustees of earlier releases from Keystone's rules for passwords, once after each start.
//! Otherwise a rule for expiry would stop each cluster's add-ons on its own day.

use std::time::Duration;

use drivers_core::{Caller, Registry};
use model::id::ClusterId;
use raft::Handle;
use tokio::time::sleep;

/// The delay before each attempt. The first lets a starting member serve its requests first.
const DELAYS: [Duration; 4] =
    [Duration::from_secs(30), Duration::from_secs(300), Duration::from_secs(1800), Duration::from_secs(7200)];

pub(super) async fn exempt(handle: &Handle, registry: &Registry) {
    let Ok(trusts) = registry.trusts() else { return };
    for delay in DELAYS {
        sleep(delay).await;
        // The calls concern no cluster.
        let caller = Caller {
            member: handle.member(),
            incarnation: handle.incarnation(),
            cluster: ClusterId::default(),
            epoch: 0,
            operation: None,
            step: "exempt-trustees",
        };
        match caller.makes(trusts.exempt_trustees()).await {
            Ok(0) => return,
            Ok(count) => {
                return tracing::info!(count, "exempted trustees from Keystone's rules for passwords");
            }
            Err(error) => {
                tracing::warn!(%error, "the passwords of older clusters' trustees may still expire")
            }
        }
    }
}
