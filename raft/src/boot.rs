//! Member lifecycle: bootstrap, join, restart and shutdown.

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use model::{MemberId, member::Member as MemberRecord};
use openraft::{
    Config, ServerState, SnapshotPolicy,
    async_runtime::watch::WatchReceiver,
    errors::{InitializeError, RaftError},
};
use storage::Store;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use uuid::Uuid;

use crate::{
    Consistency, Error, Handle, JoinToken, Leadership, PeerTls, Settings,
    addresses::Addresses,
    liveness::{election, heartbeat, uplink},
    member_core::{MemberCore, Raft},
    membership::{self, removal, resume, upgrade},
    platform::Platform,
    read::reader,
    shared::{Parts, Shared},
    store::{
        compaction, conflict, disk_monitor, divergence,
        log_store::LogStore,
        rebootstrap, repair,
        repair_state::Phase,
        state_machine::{StateMachine, read_applied},
        survey,
    },
    tasks::{Tasks, supervised},
    transport::{Network, PeerServer, Peers, PeersParts, accept},
    write::{batcher, clock, dispatcher},
};

/// Time limit for the member's tasks to end at shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay between attempts to record the first member.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// A new log begins with this many entries that have no timestamp: the membership and the first leader's
/// blank entry.
const FIRST_ENTRIES: u64 = 2;

/// Everything needed to start a member.
pub struct Boot {
    /// The open data directory (or simulated disk), which holds the member id and the Raft group id.
    pub store: Store,
    /// Wall clock, RNG, network and runtimes.
    pub platform: Platform,
    /// Timeouts and limits.
    pub settings: Settings,
    /// Peer certificates; `None` disables TLS between members.
    pub tls: Option<PeerTls>,
    /// `host:port` to listen on for other members.
    pub listen: String,
    /// The advertised addresses, recorded in the membership on joining; see [`Handle::set_address`].
    pub addresses: Addresses,
}

/// A running member. Dropping it does not stop it: call [`Member::stop`].
#[derive(derive_more::Debug)]
#[debug("Member({handle:?}, ..)")]
pub struct Member {
    handle: Handle,
}

/// Starts the first member of a new Raft group as its only voter. The store must be empty and belong to
/// member 1.
///
/// # Errors
/// [`Error::Refused`] if the store is not empty; [`Error::Storage`] if members of an existing group connect
/// within [`Settings::bootstrap_wait`]; [`Error::Fatal`] if Raft cannot start.
pub async fn bootstrap(boot: Boot, deadline: Instant) -> Result<Member, Error> {
    if boot.store.identity().member != 1 || boot.store.log.vote().is_some() {
        return Err(Error::Refused(String::from(
            "cannot bootstrap: a new Raft group needs member 1 with an empty data directory",
        )));
    }
    let addresses = boot.addresses.clone();
    let member = start(boot, Admission::Founding).await?;
    let core = member.handle.core.clone();
    let id = core.shared.identity.member;
    if let Ok(reason) = timeout(core.shared.settings.bootstrap_wait, member.fatal()).await {
        member.end().await;
        return Err(Error::Storage(reason));
    }
    match core.raft.initialize(BTreeMap::from([(id.0, addresses.into())])).await {
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
        Err(error) => return Err(Error::Fatal(error.to_string())),
    }
    timeout_at(deadline, record_first_member(core)).await.map_err(|_| Error::Timeout)?;
    Ok(member)
}

/// Starts an existing member from its data directory.
///
/// # Errors
/// [`Error::Fatal`] if Raft cannot start, for example because the log is damaged.
pub async fn restart(boot: Boot) -> Result<Member, Error> {
    let member = start(boot, Admission::Settled).await?;
    let core = member.handle.core.clone();
    if core.shared.identity.member == MemberId(1) {
        // The bootstrap may have been interrupted before the first member was recorded.
        core.shared.tasks.spawn(record_first_member(core.clone()));
    }
    Ok(member)
}

/// Starts a new member and adds it as a learner. The store must have the token's group id and member id.
/// Idempotent.
///
/// # Errors
/// [`Error::Refused`] if the token is invalid or expired; [`Error::Unreachable`] or [`Error::NotNow`] at the
/// deadline.
pub async fn join(mut boot: Boot, token: &JoinToken, deadline: Instant) -> Result<Member, Error> {
    let identity = boot.store.identity();
    if identity.cluster != token.cluster || identity.member != token.member.0 {
        let message = format!(
            "the join token is for member {} of Raft group {}, but the data directory belongs to another \
             member",
            token.member, token.cluster
        );
        return Err(Error::Refused(message));
    }
    let addresses = boot.addresses.clone();
    if let Some(founding) = token.founding {
        boot.store.directory.set_founding(founding).map_err(Error::storage)?;
    }
    let member = start(boot, Admission::Pending).await?;
    match membership::ask_to_join(&member.handle.core, token, &addresses, deadline).await {
        Ok(()) => participate(member).await,
        Err(error) => {
            member.stop().await;
            Err(error)
        }
    }
}

impl Member {
    /// Returns a handle to this member.
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// Waits until the member stops and returns the reason; see [`Handle::fatal`].
    pub async fn fatal(&self) -> String {
        self.handle.fatal().await
    }

    /// Shuts down gracefully: transfers leadership, waits for pending writes, stops Raft and all tasks, and
    /// flushes. Bounded by [`Settings::transfer_timeout`] plus a few seconds.
    pub async fn stop(self) {
        let core = &self.handle.core;
        let shared = &core.shared;
        let limit = shared.settings.transfer_timeout;
        let leads = core.raft.server_metrics().borrow_watched().state == ServerState::Leader;
        let alone = core.raft.server_metrics().borrow_watched().membership_config.voter_ids().count() < 2;
        if leads && !alone && shared.fatal.get().is_none() {
            let deadline = Instant::now() + limit;
            if let Err(error) = membership::transfer_leader(core, None, deadline).await {
                tracing::warn!(%error, "failed to transfer leadership before shutdown");
            }
        }
        let finished = async {
            while shared.write.pending.load().writes > 0 {
                sleep(Duration::from_millis(5)).await;
            }
        };
        if timeout(limit, finished).await.is_err() {
            tracing::warn!(
                writes = shared.write.pending.load().writes,
                "writes were still pending at shutdown"
            );
        }
        self.end().await;
    }

    /// Stops Raft and all tasks without transferring leadership. Tests use this to simulate a crash.
    pub async fn abort(self) {
        self.end().await;
    }

    async fn end(self) {
        let core = &self.handle.core;
        let shared = &core.shared;
        if timeout(STOP_TIMEOUT, core.raft.shutdown()).await.is_err() {
            tracing::warn!("timed out waiting for Raft to shut down");
        }
        shared.fatal.close("it is stopping");
        shared.write.pending.fail("it is stopping");
        shared.read.queue.fail("it is stopping");
        shared.tasks.stop(STOP_TIMEOUT).await;
        let flushed = async {
            shared.store.log.save_clock(shared.write.clock.now_ms()).await?;
            shared.store.log.flush().await?;
            shared.store.state.flush().await
        };
        if let Err(error) = flushed.await {
            tracing::warn!(
                %error,
                "failed to flush the data directory at shutdown; the next start replays the log"
            );
        }
    }
}

/// Whether a starting member is known to belong to its Raft group.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Admission {
    /// It creates the group.
    Founding,
    Settled,
    /// The token may already have been used. The member would then be a wiped voter, whose vote could elect a
    /// leader without the committed entries.
    Pending,
}

/// Allows a started member to vote and follow, unless it needs repair. Raft requests wait until then.
async fn participate(member: Member) -> Result<Member, Error> {
    if let Err(error) = repair::check(&member.handle.core).await {
        member.end().await;
        return Err(error);
    }
    Ok(member)
}

/// Starts the member on Raft's runtime.
async fn start(boot: Boot, admission: Admission) -> Result<Member, Error> {
    let executor = boot.platform.raft.clone();
    let tasks = Arc::new(Tasks::new(executor.clone(), boot.platform.rng.number()));
    let started = executor.spawn(tasks.clone().seeded(start_on_runtime(boot, tasks, admission)));
    started.await.map_err(|error| Error::Fatal(format!("the startup task failed: {error}")))?
}

async fn start_on_runtime(boot: Boot, tasks: Arc<Tasks>, admission: Admission) -> Result<Member, Error> {
    let Boot { store, platform, settings, tls, listen, addresses } = boot;
    let Store { log, state, snapshots, directory } = store;
    let config = config(&settings, directory.identity().cluster)?;
    let cannot_listen =
        |error: io::Error| Error::Refused(format!("cannot listen for members on {listen}: {error}"));
    let listener = platform.network.listen(&listen).await.map_err(cannot_listen)?;
    let applied = read_applied(state.applied()).map_err(Error::storage)?;
    let mut clock = clock::stored(&log, &applied)?;
    // The bootstrap may have been interrupted before the first command.
    if clock.at_ms == 0 && directory.identity().member == 1 && log.last_index() < FIRST_ENTRIES {
        clock.at_ms = platform.wall.now_ms();
    }
    let shared =
        Arc::new(Shared::new(Parts { directory, settings, platform, log, state, applied, clock, tasks }));
    let identity = shared.identity;
    let settings = &shared.settings;
    let peers = Arc::new(Peers::new(PeersParts {
        platform: shared.platform.clone(),
        tls: tls.clone(),
        cluster: identity.cluster,
        member: identity.member,
        advertised: addresses.peer.clone(),
        connect_within: settings.rpc_timeout(),
        max_message: settings.max_message_bytes,
    }));
    let machine = StateMachine::new(shared.clone(), snapshots.clone()).map_err(Error::storage)?;
    let network = Network::new(peers.clone(), shared.clone());
    let raft =
        Raft::new(identity.member.0, Arc::new(config), network, LogStore::new(shared.clone()), machine)
            .await
            .map_err(|fatal| Error::Fatal(shared.fatal.get().unwrap_or_else(|| fatal.to_string())))?;
    let core =
        Arc::new(MemberCore { shared: shared.clone(), raft, peers, snapshots, started: Instant::now() });
    let alone =
        core.raft.with_raft_state(|state| state.membership_state.effective().nodes().count() == 1).await;
    let is_founder =
        admission == Admission::Founding || (admission == Admission::Settled && alone == Ok(true));
    rebootstrap::establish_founding(&core, is_founder)?;
    let server = PeerServer {
        cluster: identity.cluster,
        member: identity.member,
        tls,
        max_message: settings.max_message_bytes,
        max_connections: settings.max_connections,
        core: Arc::downgrade(&core),
        tasks: shared.tasks.clone(),
    };
    spawn_tasks(&core, accept(Arc::new(server), listener));
    let member = Member { handle: Handle::new(core.clone()) };
    let member = if admission == Admission::Pending { member } else { participate(member).await? };
    if let Some(recorded) = core.addresses(identity.member)
        && recorded.peer != addresses.peer
    {
        let advice = format!("jeroboam member set-address {} {}", identity.member, addresses.peer);
        tracing::warn!(
            recorded = recorded.peer,
            "the other members dial this member at a different address; on a running member, run: {advice}"
        );
    }
    let incarnation = shared.incarnation();
    tracing::info!(
        member = %identity.member,
        cluster = %identity.cluster,
        incarnation,
        peer = addresses.peer,
        "the member is up"
    );
    Ok(member)
}

fn spawn_tasks(core: &Arc<MemberCore>, accept: impl Future<Output = ()> + Send + 'static) {
    let shared = &core.shared;
    let tasks = &shared.tasks;
    let on_panic = || {
        let shared = shared.clone();
        move |message: String| shared.fail(&message)
    };
    tasks.spawn(supervised("accept", accept, on_panic()));
    tasks.spawn(supervised("leadership", follow_leadership(core.clone()), on_panic()));
    tasks.spawn(supervised("watch", watch_for_termination(core.clone()), on_panic()));
    tasks.spawn(supervised("removal", removal::log_removal(core.clone()), on_panic()));
    tasks.spawn(supervised("repair", repair::run(core.clone()), on_panic()));
    tasks.spawn(supervised("survey", survey::run(core.clone()), on_panic()));
    tasks.spawn(supervised("conflict", conflict::announce(core.clone()), on_panic()));
    tasks.spawn(supervised("membership", resume::run(core.clone()), on_panic()));
    tasks.spawn(supervised("uplink", uplink::run(core.clone()), on_panic()));
    tasks.spawn(supervised("clock", clock::run(shared.clone()), on_panic()));
    tasks.spawn(supervised("election", election::run(core.clone()), on_panic()));
    tasks.spawn(supervised("heartbeat", heartbeat::run(core.clone()), on_panic()));
    tasks.spawn(supervised("dispatcher", dispatcher::run(core.clone()), on_panic()));
    tasks.spawn(supervised("batcher", batcher::run(core.clone()), on_panic()));
    tasks.spawn(supervised("compaction", compaction::run(core.clone()), on_panic()));
    tasks.spawn(supervised("divergence", divergence::run(core.clone()), on_panic()));
    tasks.spawn_on(&shared.platform.rest, supervised("reader", reader::run(core.clone()), on_panic()));
    tasks.spawn_on(
        &shared.platform.rest,
        supervised("disk monitor", disk_monitor::run(shared.clone()), on_panic()),
    );
}

fn config(settings: &Settings, cluster: Uuid) -> Result<Config, Error> {
    if settings.heartbeat.is_zero()
        || settings.heartbeat >= settings.election_min
        || settings.election_min >= settings.election_max
    {
        return Err(Error::Refused(String::from(
            "invalid Raft timeouts: 0 < heartbeat < election_min < election_max must hold",
        )));
    }
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    Config {
        cluster_name: cluster.to_string(),
        // The timers are in `election` and `heartbeat`. To openraft, these three are then only the timeout of
        // a heartbeat, the timeout of a vote, and how long a leader without a quorum accepts proposals.
        enable_tick: false,
        enable_elect: false,
        enable_heartbeat: false,
        heartbeat_interval: millis(settings.rpc_timeout()),
        election_timeout_min: millis(settings.rpc_timeout() * 2),
        election_timeout_max: millis(settings.rpc_timeout() * 3),
        install_snapshot_timeout: millis(settings.snapshot_timeout),
        max_payload_entries: settings.max_append_entries,
        replication_lag_threshold: settings.lag_threshold,
        // `store::compaction` triggers snapshots and purges.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        // A restarted leader would campaign at once, before `repair` and `survey` have checked its data.
        enable_leader_restore: Some(false),
        // A follower that has lost entries is sent them again; `repair` keeps it from voting meanwhile.
        allow_log_reversion: Some(true),
        backoff: Some(String::from("20ms 40ms ...300ms")),
        ..Config::default()
    }
    .validate()
    .map_err(|error| Error::Refused(format!("invalid Raft timeouts: {error}")))
}

/// Publishes leadership changes.
async fn follow_leadership(core: Arc<MemberCore>) {
    let mut metrics = core.raft.server_metrics();
    let mut removed = core.peers.removal().removed();
    let mut phase = core.shared.store.repair.subscribe();
    let own = core.shared.identity.member;
    loop {
        let (leader, term) = {
            let current = metrics.borrow_and_update();
            core.peers.set_addresses(&current.membership_config);
            core.shared.store.space.set_voters(own.0, current.membership_config.voter_ids().collect());
            (current.current_leader.map(MemberId), current.vote.leader_id.term)
        };
        // A member that is removed or in conflict has no leader, so it forwards nothing and gets no lease.
        let is_removed = *removed.borrow_and_update();
        let is_in_conflict = *phase.borrow_and_update() == Phase::Conflict;
        let leader = if is_removed || is_in_conflict { None } else { leader };
        if leader == Some(own) {
            core.shared.write.clock.lead(term);
        }
        core.shared.liveness.leadership.send_if_modified(|known| {
            if known.leader == leader && known.term == term {
                return false;
            }
            *known = Leadership { leader, term, since: Instant::now() };
            true
        });
        tokio::select! {
            changed = metrics.changed() => if changed.is_err() { return },
            Ok(()) = removed.changed() => {}
            Ok(()) = phase.changed() => {}
        }
    }
}

/// Stops the member when openraft terminates.
async fn watch_for_termination(core: Arc<MemberCore>) {
    let mut metrics = core.raft.metrics();
    let shared = &core.shared;
    let ended = metrics.wait_until(|metrics| metrics.running_state.is_err()).await;
    match ended {
        Ok(metrics) => match &metrics.running_state {
            Err(openraft::errors::Fatal::Stopped) => shared.fatal.close("it is stopping"),
            Err(fatal) => shared.fatal.set(format!("Raft has stopped: {fatal}")),
            Ok(()) => {}
        },
        Err(_) => shared.fatal.set("Raft has stopped: its task panicked"),
    }
    shared.fail("");
}

/// Sets the cluster version of a new Raft group and records its first member, once that member is the leader.
async fn record_first_member(core: Arc<MemberCore>) {
    let shared = &core.shared;
    let own = shared.identity.member;
    loop {
        let deadline = Instant::now() + Duration::from_secs(5);
        if let Ok(reading) = core.read(Consistency::Linearizable, deadline).await {
            match model::record::all::<MemberRecord>(&*reading.view) {
                Ok(members)
                    if members.is_empty()
                        && model::meta::Meta::read(&*reading.view).is_ok_and(|meta| meta.members == 0) =>
                {
                    let addresses = core.addresses(own).unwrap_or_default();
                    let Addresses { peer, api, name } = addresses;
                    let record = MemberRecord {
                        name,
                        peer_address: peer,
                        api_address: api,
                        ..MemberRecord::default()
                    };
                    // The version comes first, so that a start that is interrupted between the two entries
                    // repeats both.
                    let recorded = async {
                        upgrade::finalize(&core, None, deadline).await?;
                        membership::join_member(&core, record, deadline).await
                    };
                    match recorded.await {
                        Ok(_) => return,
                        Err(error) => tracing::debug!(%error, "failed to record the first member; retrying"),
                    }
                }
                Ok(_) => return,
                Err(fault) => {
                    shared.fatal.set(format!("the state cannot be read: {fault}"));
                    return;
                }
            }
        }
        sleep(RETRY_INTERVAL).await;
    }
}
