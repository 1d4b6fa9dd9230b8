//! Renews this member's lease: every quarter of its duration, and at once after a leader change or a new
//! assignment.
//!
//! Renewals and grants run on Raft's runtime. On the application runtime, a burst of work would let the lease
//! expire, and the reassigned clusters would be the next member's burst. A member whose application runtime
//! has stopped altogether must still lose its clusters, so renewals end when that runtime has not run a probe
//! for [`STALLED_LEASES`].
//!
//! A member whose master keys do not decrypt the stored secrets requests no lease either, so that it owns
//! nothing.

use std::{sync::Arc, time::Duration};

use model::peer::{Grant, GrantRequest, method};
use prost::Message;
use raft::platform::Executor;
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout_at},
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use crate::shared::Shared;

/// Minimum interval between requests.
const PAUSE: Duration = Duration::from_millis(100);

/// The time, in leases, after which an application runtime that runs no task counts as stopped.
const STALLED_LEASES: u32 = 6;

/// Measures how long a task waits for a runtime.
#[derive(Default)]
struct Watchdog {
    probe: Option<Probe>,
}

/// An empty task.
struct Probe {
    task: AbortOnDropHandle<()>,
    spawned: Instant,
}

impl Watchdog {
    /// Returns the age of the probe that `executor` has not run yet, or starts the next probe.
    fn stalled_for(&mut self, executor: &Executor) -> Duration {
        if let Some(probe) = &self.probe
            && !probe.task.is_finished()
        {
            return probe.spawned.elapsed();
        }
        let task = AbortOnDropHandle::new(executor.spawn(async {}));
        self.probe = Some(Probe { task, spawned: Instant::now() });
        Duration::ZERO
    }
}

/// Compares this member's master keys with the active one. A member without any is left to [the
/// planner](super::candidates).
#[derive(Default)]
struct KeyCheck {
    /// The last result.
    has_key: Option<bool>,
}

impl KeyCheck {
    async fn passes(&mut self, shared: &Shared) -> bool {
        let Some(keyring) = &shared.settings.keyring else { return true };
        // After a start, the local state may be from before a rotation.
        if self.has_key.is_none() && shared.fresh_view().await.is_err() {
            return false;
        }
        let Ok(key) = shared.active_key().await else { return false };
        let has_key = key.is_empty() || keyring.names().contains(&key);
        let was_reported = self.has_key == Some(false);
        self.has_key = Some(has_key);
        if !has_key && !was_reported {
            tracing::error!(
                key,
                "this member lacks the master key of the stored secrets, and owns no cluster until it has \
                 that key"
            );
        }
        has_key
    }
}

/// Renews until `stop`; `renew_now` triggers a renewal. After `leaving` it keeps renewing for running steps
/// but declines new clusters.
pub(crate) async fn run(
    shared: Arc<Shared>,
    renew_now: Arc<Notify>,
    leaving: CancellationToken,
    stop: CancellationToken,
) {
    let mut leadership = shared.handle.leadership();
    let every = shared.settings.lease / 4;
    let mut watchdog = Watchdog::default();
    let mut keys = KeyCheck::default();
    let mut has_lease = false;
    while !stop.is_cancelled() {
        let began = Instant::now();
        let stalled = watchdog.stalled_for(&shared.handle.platform().rest);
        if stalled > shared.settings.lease * STALLED_LEASES {
            if has_lease {
                tracing::error!(?stalled, "the worker threads do not respond, so the lease is not renewed");
            }
        } else if stop.run_until_cancelled(keys.passes(&shared)).await == Some(true)
            && let Err(reason) = request_lease(&shared, leaving.is_cancelled()).await
        {
            tracing::debug!(%reason, "failed to renew the lease");
        }
        let had_lease = has_lease;
        has_lease = !shared.lease.left().is_zero();
        if had_lease && !has_lease {
            shared.metrics.lapsed();
            tracing::warn!("lease expired; this member reconciles no cluster until the leader renews it");
        }
        let wait = if shared.lease.left() > every { every } else { every / 4 };
        tokio::select! {
            () = stop.cancelled() => return,
            () = sleep(wait) => {}
            () = renew_now.notified() => {}
            changed = leadership.changed() => if changed.is_err() { return },
        }
        tokio::time::sleep_until(began + PAUSE).await;
    }
}

/// Tells the leader to assign no more clusters to this member. The current lease stays valid.
pub(crate) async fn leave(shared: &Shared) {
    if let Err(reason) = request_lease(shared, true).await {
        tracing::debug!(%reason, "failed to notify the leader of the shutdown");
    }
}

async fn request_lease(shared: &Shared, leaving: bool) -> Result<(), String> {
    let Some(leader) = shared.handle.leadership().borrow().leader else {
        return Err("no leader is known".to_owned());
    };
    // Taken before sending: the leader counts from the arrival, which is later.
    let sent = Instant::now();
    let deadline = sent + shared.settings.lease / 2;
    model::fault_point!("lease::renewal::before");
    let request = GrantRequest { incarnation: shared.handle.incarnation(), leaving };
    let call = shared.handle.call(leader, method::GRANT, request.encode_to_vec().into(), deadline);
    let answer = timeout_at(deadline, call)
        .await
        .map_err(|_| "the request timed out".to_owned())?
        .map_err(|error| error.to_string())?;
    model::fault_point!("lease::renewal::after", Err("the answer was lost".to_owned()));
    let grant = Grant::decode(answer).map_err(|error| error.to_string())?;
    // Only a state at least as new as the grant shows which clusters it covers.
    shared.handle.wait_applied(grant.index, deadline).await.map_err(|error| error.to_string())?;
    let lease = shared.settings.lease.min(Duration::from_millis(grant.lease_ms));
    shared.lease.granted(sent, lease, grant.index);
    Ok(())
}
