//! Finishes a membership change that was interrupted by a change of leader, or whose caller has gone away.
//!
//! A joint configuration that stays needs a quorum of both sets of voters, and so tolerates fewer failures
//! than either.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};

use crate::{member_core::MemberCore, membership::change::finish};

/// The time limit for the writes of one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs until the member stops.
pub(crate) async fn run(core: Arc<MemberCore>) {
    let shared = &core.shared;
    loop {
        sleep(shared.settings.election_max).await;
        if shared.liveness.leadership.borrow().leader != Some(shared.identity.member) {
            continue;
        }
        let Ok(_one_at_a_time) = shared.membership.changing.try_lock() else { continue };
        if let Err(error) = finish(&core, Instant::now() + ATTEMPT_TIMEOUT).await {
            tracing::debug!(?error, "failed to finish a membership change; retrying");
        }
    }
}
