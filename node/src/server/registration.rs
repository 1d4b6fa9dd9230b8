//! Registers a started member in the Raft log: its incarnation, addresses, drivers and version.
//!
//! From then on the leader assigns it clusters, and assignments to its earlier incarnations are void. A
//! member that is joining also requests promotion to voter once it has caught up.
//!
//! The drivers include the ID of the member's Docker Engine. The engine can start late or be replaced, so the
//! member registers again when that ID changes, and when its conditions withdraw a driver or give it back.

use std::time::Duration;

use drivers_core::{Caller, Registry, engine_id};
use model::{Command, command::MemberStarted, id::ClusterId, member::Member};
use raft::{Handle, handle::Write, platform::Platform};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::{
    base::config::Config,
    server::{conditions::Conditions, membership::Join},
};

/// The timeout of one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);

/// The delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A new leader refuses a promotion until it has heard from enough voters, so this many refusals pass without
/// a warning.
const QUIET_REFUSALS: u32 = 25;
/// The delay after each further one.
const REFUSAL_DELAY: Duration = Duration::from_secs(10);

/// A start requests its promotion for this long. Catching up does not count.
const PROMOTION_LIMIT: Duration = Duration::from_hours(1);

/// The first registration waits this long for the Docker Engine's ID.
const ENGINE_WAIT: Duration = Duration::from_secs(2);
/// The poll interval for that ID.
const ENGINE_POLL: Duration = Duration::from_secs(10);

/// Builds the member's record, without the drivers, which [`run`] adds.
pub(crate) fn record(config: &Config, handle: &Handle, platform: &Platform, opens_secrets: bool) -> Member {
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
        started_ms: platform.wall.now_ms(),
        ..Member::default()
    }
}

/// Registers the member, finishes its `join`, and keeps the registered drivers current until `stop`.
pub(crate) async fn run(
    handle: Handle,
    record: Member,
    registry: Registry,
    conditions: Conditions,
    join: Option<Join>,
    stop: CancellationToken,
) {
    let work = async {
        if timeout(ENGINE_WAIT, query_engines(&handle, &registry)).await.is_err() {
            tracing::warn!("the Docker Engine does not respond; its ID will be registered later");
        }
        let record = Member { drivers: registry.names(), ..record };
        register(&handle, record.clone()).await;
        let promotion = async {
            let Some(join) = join else { return };
            // An unfinished join makes the next start ask again.
            if !join.promote || request_promotion(&handle, &conditions).await.is_ok() {
                join.finish();
            }
        };
        let trustees = super::trustees::exempt(&handle, &registry);
        tokio::join!(promotion, follow_drivers(&handle, &registry, &conditions, record), trustees);
    };
    tokio::select! {
        () = work => {}
        () = stop.cancelled() => {}
    }
}

/// The query concerns no cluster, so its caller has the nil ID and no epoch.
async fn query_engines(handle: &Handle, registry: &Registry) {
    let member = handle.member();
    let incarnation = handle.incarnation();
    let caller = Caller {
        member,
        incarnation,
        cluster: ClusterId::default(),
        epoch: 0,
        operation: None,
        step: "engine-id",
    };
    caller.makes(registry.refresh_engine_ids()).await;
}

async fn follow_drivers(handle: &Handle, registry: &Registry, conditions: &Conditions, mut record: Member) {
    loop {
        sleep(ENGINE_POLL).await;
        query_engines(handle, registry).await;
        let withdrawn = conditions.withdrawn_drivers();
        let drivers = without(registry.names(), &withdrawn);
        if drivers != record.drivers {
            tracing::info!(?drivers, ?withdrawn, "the drivers that this member offers have changed");
            record.drivers = drivers;
            register(handle, record.clone()).await;
        }
    }
}

/// Removes withdrawn drivers and servers from the names that a member announces.
fn without(mut names: Vec<String>, withdrawn: &[String]) -> Vec<String> {
    names.retain(|name| !withdrawn.contains(name));
    for (driver, _) in withdrawn.iter().map(|name| engine_id::split(name)) {
        // A cluster that names no server needs only the driver, so that goes with its last server.
        let has_server =
            names.iter().any(|name| matches!(engine_id::split(name), (own, Some(_)) if own == driver));
        if !has_server {
            names.retain(|name| name != driver);
        }
    }
    names
}

async fn register(handle: &Handle, record: Member) {
    let command = Command::MemberStarted(MemberStarted { member: record });
    loop {
        let result = handle.write(Write::system(command.clone()), Instant::now() + ATTEMPT_TIMEOUT).await;
        model::fault_point!("node::start::announced");
        match result {
            Ok(written) => match written.outcome.into_result() {
                Ok(_) => return tracing::info!(index = written.index, "member registered"),
                // A bootstrapping member is recorded shortly after it becomes leader; a removed member never
                // is.
                Err(refusal) => tracing::info!(reason = refusal.message, "registration rejected; retrying"),
            },
            Err(error) if error.retryable() => tracing::debug!(%error, "registration failed; retrying"),
            Err(error) => {
                return tracing::error!(
                    %error,
                    "failed to register; this member will be assigned no clusters"
                );
            }
        }
        sleep(RETRY_DELAY).await;
    }
}

/// The leader has refused the promotion for [`PROMOTION_LIMIT`].
struct StillRefused;

async fn request_promotion(handle: &Handle, conditions: &Conditions) -> Result<(), StillRefused> {
    let was_voter = handle.status().voters.contains_key(&handle.member());
    let mut refusals = 0;
    while !handle.removed() {
        match handle.promote(handle.member(), Instant::now() + CATCH_UP_TIMEOUT).await {
            Ok(()) if was_voter => break,
            Ok(()) => {
                tracing::info!("promoted to voter");
                break;
            }
            Err(raft::Error::Refused(_)) if refusals < QUIET_REFUSALS => refusals += 1,
            Err(raft::Error::Refused(reason)) => {
                refusals += 1;
                conditions.report_refused_promotion(reason.clone());
                if REFUSAL_DELAY * (refusals - QUIET_REFUSALS) > PROMOTION_LIMIT {
                    tracing::error!(reason, "promotion to voter was refused; this member stays a learner");
                    return Err(StillRefused);
                }
                tracing::warn!(reason, "promotion to voter was refused; retrying");
                sleep(REFUSAL_DELAY).await;
            }
            Err(error) => tracing::info!(%error, "promotion to voter failed; retrying"),
        }
        sleep(RETRY_DELAY).await;
    }
    Ok(())
}
