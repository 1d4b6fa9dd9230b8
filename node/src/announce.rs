//! A member that has started says so in the log: its incarnation, addresses, drivers and version. The leader gives it bays from then on,
//! and none that it held before count any more. A member that has just joined asks, once it has caught up, to vote.
//!
//! The drivers include the ID of the member's Docker Engine. The engine can start late or be replaced, so the member announces again when
//! that ID changes.

use std::time::Duration;

use drivers::{Caller, Registry};
use model::{Command, command::MemberStarted, id::ClusterId, member::Member};
use raft::{Handle, handle::Write, seam::Seams};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::config::Config;

/// One attempt.
const ATTEMPT: Duration = Duration::from_secs(5);
const CATCH_UP: Duration = Duration::from_secs(30);

/// Between attempts.
const PAUSE: Duration = Duration::from_millis(200);

/// How long the first announcement waits for the Docker Engine's ID.
const ENGINE_WAIT: Duration = Duration::from_secs(2);
/// Between queries for that ID.
const ENGINE_POLL: Duration = Duration::from_secs(10);

/// The member's record, without the drivers, which [`run`] adds.
pub(crate) fn record(config: &Config, handle: &Handle, seams: &Seams, opens_secrets: bool) -> Member {
    Member {
        number: handle.member().0,
        name: config.member.name.clone(),
        peer_address: config.peer.advertise.clone(),
        api_address: config.api.advertise.clone(),
        incarnation: handle.incarnation(),
        opens_secrets,
        version_max: model::version::VERSION,
        zone: config.member.zone.clone(),
        weight: config.member.weight,
        program: env!("CARGO_PKG_VERSION").to_owned(),
        started_ms: seams.wall.now_ms(),
        ..Member::default()
    }
}

/// Announces the member, asks to vote if `promote`, and keeps the announced drivers current until it is stopped.
pub(crate) async fn run(handle: Handle, record: Member, registry: Registry, promote: bool, stop: CancellationToken) {
    let work = async {
        if timeout(ENGINE_WAIT, query_engines(&handle, &registry)).await.is_err() {
            tracing::warn!("the Docker Engine does not respond; its ID will be announced later");
        }
        let record = Member { drivers: registry.names(), ..record };
        say(&handle, record.clone()).await;
        let promotion = async {
            if promote {
                vote(&handle).await;
            }
        };
        tokio::join!(promotion, follow_engine(&handle, &registry, record));
    };
    tokio::select! {
        () = work => {}
        () = stop.cancelled() => {}
    }
}

/// The query is for no bay, so its caller has the nil id and no epoch.
async fn query_engines(handle: &Handle, registry: &Registry) {
    let (member, incarnation) = (handle.member(), handle.incarnation());
    let caller = Caller { member, incarnation, cluster: ClusterId::default(), epoch: 0, operation: None, step: "engine-id" };
    caller.makes(registry.refresh_engine_ids()).await;
}

async fn follow_engine(handle: &Handle, registry: &Registry, mut record: Member) {
    loop {
        sleep(ENGINE_POLL).await;
        query_engines(handle, registry).await;
        let drivers = registry.names();
        if drivers != record.drivers {
            tracing::info!(?drivers, "the Docker Engine's ID has changed");
            record.drivers = drivers;
            say(handle, record.clone()).await;
        }
    }
}

async fn say(handle: &Handle, record: Member) {
    let command = Command::MemberStarted(MemberStarted { member: record });
    loop {
        let said = handle.write(Write::system(command.clone()), Instant::now() + ATTEMPT).await;
        model::fault_point!("node::start::announced");
        match said {
            Ok(written) => match written.outcome.into_result() {
                Ok(_) => return tracing::info!(index = written.index, "the cluster knows that this member has started"),
                // The first member of a cluster is counted a moment after it leads; a removed one never again.
                Err(refusal) => tracing::info!(reason = refusal.message, "the cluster does not know this member yet"),
            },
            Err(error) if error.retryable() => tracing::debug!(%error, "the start is not announced yet"),
            Err(error) => return tracing::error!(%error, "the start cannot be announced; this member gets no bays"),
        }
        sleep(PAUSE).await;
    }
}

async fn vote(handle: &Handle) {
    loop {
        match handle.promote(handle.member(), Instant::now() + CATCH_UP).await {
            Ok(()) => return tracing::info!("this member votes"),
            Err(raft::Error::Refused(reason)) => {
                return tracing::warn!(reason, "this member stays a learner; see: jeroboam member promote");
            }
            Err(error) => tracing::info!(%error, "this member does not vote yet"),
        }
        sleep(PAUSE).await;
    }
}
