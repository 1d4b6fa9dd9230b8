//! Leader task that plans and proposes cluster assignments, for one term at a time.
//!
//! It wakes when clusters, owners or members change, every tenth of a lease to detect silent members, and
//! when such a member's lease expires. Among many assignments, clusters with open operations come first.
//! Apply rechecks every assignment (expected epoch, incarnation), so a plan made from a stale view has no
//! effect. One term's loop ends before the next begins.
//!
//! Drains and pins are planned on every wake-up, imbalance every ten seconds; once started, balancing
//! continues until nothing is left to move. An operator's rebalance request stays in the log until then, so
//! it survives a leader change. Planned moves wait until every member has had time to request a lease from
//! this leader; before that, healthy members would appear silent.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use model::{
    Done, MemberId,
    command::{Assign, Assignment, Balance, Command},
    operation, ownership,
};
use raft::{Changed, Changes};
use tokio::{
    task::coop::consume_budget,
    time::{Instant, sleep, sleep_until},
};
use tokio_util::sync::CancellationToken;

use crate::{
    error::TaskError,
    metrics::Bays,
    ownership::{
        cache::StateCache,
        candidates::{self, prefer_members_with_key},
        grants::Grants,
        handover::Handovers,
        plan::{Candidate, Goal, LeaseStatus, Plan},
    },
    shared::Shared,
};

/// Delay before planning: too short for users to notice, and it batches a burst of creates into few entries.
const GATHER: std::time::Duration = std::time::Duration::from_millis(20);

/// Changes that count as one operation of tokio's budget, so that a large backlog does not block the worker
/// thread.
const CHUNK: usize = 16;

/// Runs the balancer whenever this member is the leader, until `stop`.
pub(crate) async fn run(shared: Arc<Shared>, grants: Arc<Grants>, stop: CancellationToken) {
    let mut leadership = shared.handle.leadership();
    while !stop.is_cancelled() {
        let now = leadership.borrow_and_update().clone();
        if now.leader != Some(shared.member()) {
            tokio::select! {
                () = stop.cancelled() => return,
                changed = leadership.changed() => if changed.is_err() { return },
            }
            continue;
        }
        let over = async {
            while leadership.changed().await.is_ok() {
                let then = leadership.borrow_and_update();
                if then.leader != now.leader || then.term != now.term {
                    return;
                }
            }
        };
        tracing::info!(term = now.term, "became the leader; assigning clusters to members");
        grants.begin(now.term);
        let leader = LeaderTerm { term: now.term, grants: &grants, in_doubt: AtomicBool::new(false) };
        tokio::select! {
            () = stop.cancelled() => {}
            () = over => {}
            () = term(&shared, &leader) => {}
        }
        grants.end();
        shared.metrics.set_overview(0, 0, 0);
        shared.metrics.set_bays(Bays::new());
    }
}

/// State of one leadership term.
struct LeaderTerm<'a> {
    /// Sent with every assignment; apply skips assignments that enter the log in another term.
    term: u64,
    /// Leases granted in this term.
    grants: &'a Grants,
    /// Whether a proposal of assignments has an unknown outcome.
    in_doubt: AtomicBool,
}

/// Runs one term, restarting after errors. Cancel safe: it ends by being dropped.
async fn term(shared: &Shared, leader: &LeaderTerm<'_>) {
    let mut pause = shared.settings.lease / 20;
    loop {
        match run_loop(shared, leader).await {
            Ok(()) => return,
            Err(error) => tracing::debug!(%error, "cluster assignment was interrupted"),
        }
        sleep(pause).await;
        pause = (pause * 2).min(shared.settings.lease);
    }
}

async fn run_loop(shared: &Shared, leader: &LeaderTerm<'_>) -> Result<(), TaskError> {
    let mut changes = shared.handle.changes();
    let mut balancer = Balancer {
        cache: StateCache::default(),
        handovers: Handovers::default(),
        balanced: Instant::now(),
        balancing: None,
    };
    balancer.cache.reload(&*shared.fresh_view().await?)?;
    loop {
        balancer.plan_and_apply(shared, leader).await?;
        if !wait_for_changes(shared, leader.grants, &mut balancer, &mut changes).await? {
            return Ok(());
        }
    }
}

/// The balancer's working state, rebuilt after an error.
struct Balancer {
    cache: StateCache,
    handovers: Handovers,
    /// Time of the last balance check.
    balanced: Instant,
    /// The goal of the balancing in progress.
    balancing: Option<Goal>,
}

/// Waits until there may be something to plan. Returns false if the member has stopped.
async fn wait_for_changes(
    shared: &Shared,
    grants: &Grants,
    balancer: &mut Balancer,
    changes: &mut Changes,
) -> Result<bool, TaskError> {
    let tick = Instant::now() + shared.settings.lease / 10;
    let idle = sleep_until(grants.next_loss().map_or(tick, |loss| loss.min(tick)));
    tokio::pin!(idle);
    // The notifications to follow once it is time to plan. A plan without them would repeat the assignments
    // of the last one.
    let mut backlog = None;
    while backlog != Some(0) {
        let changed = tokio::select! {
            biased;
            () = &mut idle, if backlog.is_none() => {
                backlog = Some(changes.backlog());
                continue;
            }
            () = balancer.handovers.progress() => continue,
            changed = changes.recv() => changed,
        };
        backlog = backlog.map(|left: usize| (left - 1).min(changes.backlog()));
        let view = shared.view().await?;
        let mut relevant = false;
        match changed {
            Changed::Some(committed) => {
                for chunk in committed.changes.chunks(CHUNK) {
                    for change in chunk {
                        relevant |= balancer.cache.follow(&*view, *change)?;
                    }
                    consume_budget().await;
                }
            }
            Changed::Lagged => {
                // The reload covers the notifications that are still queued.
                *changes = shared.handle.changes();
                balancer.cache.reload(&*shared.view().await?)?;
                break;
            }
            Changed::Closed => return Ok(false),
        }
        if relevant {
            // A burst of creates becomes one entry.
            let soon = (Instant::now() + GATHER).min(idle.deadline());
            idle.as_mut().reset(soon);
        }
    }
    Ok(true)
}

impl Balancer {
    async fn plan_and_apply(&mut self, shared: &Shared, leader: &LeaderTerm<'_>) -> Result<(), TaskError> {
        shared.metrics.set_bays(self.cache.counts.totals());
        if !resolve_in_doubt(shared, leader).await? {
            return Ok(()); // do not plan or readmit members while a proposal is in doubt
        }
        if shared.settings.auto_finalize && self.cache.version < model::VERSION {
            finalize_upgrade(shared).await?;
        }
        let goal = self.goal(shared, leader).await?;
        let mut candidates = candidates::of(
            &self.cache.members,
            leader.grants,
            shared.member(),
            shared.settings.leader_weight,
        );
        let active_key = shared.active_key().await?;
        prefer_members_with_key(&mut candidates, &self.cache.members, &active_key);
        let patience = shared.settings.lease + shared.settings.margin;
        let clusters = self.cache.entries(patience);
        let mut plan = clusters.plan(&candidates, goal);
        // A silent member's future load is unknown, so balancing cannot be declared complete.
        let silent = candidates.iter().any(|candidate| candidate.lease_status == LeaseStatus::Silent);
        if goal >= Goal::Bounded && !plan.balances() && !plan.recovers() && !silent {
            self.balancing = None;
            if goal == Goal::Even {
                finish_rebalance(shared, self.cache.rebalance).await?;
            }
        }
        if plan.needs_several_entries() {
            let open = operation::query::open_counts(&*shared.view().await?)?;
            plan.put_first(|cluster| open.contains_key(&cluster));
        }
        if !plan.assign.is_empty() {
            tracing::info!(plan = plan.summary(), "assigning clusters");
            propose(shared, leader, &plan).await?;
        }
        self.readmit_lost(leader.grants, &candidates, &plan);
        self.handovers.request(&shared.handle, &plan.handover, &self.cache, shared.settings.live_read);
        shared.metrics.set_overview(self.cache.unowned(), plan.stuck.len(), plan.unmet.len());
        Ok(())
    }

    /// Chooses the goal of this planning round.
    async fn goal(&mut self, shared: &Shared, leader: &LeaderTerm<'_>) -> Result<Goal, TaskError> {
        if !leader.grants.old_leases_expired() {
            return Ok(Goal::Urgent);
        }
        let requested = self.cache.rebalance != 0 && self.balancing != Some(Goal::Even);
        if requested || self.balanced.elapsed() >= shared.settings.balance {
            self.cache.weigh_changed(&*shared.view().await?)?;
            self.balanced = Instant::now();
            self.balancing =
                if requested { Some(Goal::Even) } else { self.balancing.or(Some(Goal::Bounded)) };
        }
        Ok(self.balancing.unwrap_or(Goal::Requested))
    }

    /// Lets lost members request leases again if they own nothing, or if no other member can take their
    /// clusters. Otherwise they would be refused forever: a leader that was paused finds all members silent,
    /// and the only member with a driver has no successor. The cache shows this plan's assignments only once
    /// their changes arrive.
    fn readmit_lost(&self, grants: &Grants, candidates: &[Candidate], plan: &Plan) {
        let lost = candidates.iter().filter(|candidate| candidate.lease_status == LeaseStatus::Lost);
        let lost: BTreeSet<MemberId> = lost.map(|candidate| candidate.member).collect();
        let owners = self.cache.owners_among(&lost);
        let losing: BTreeSet<MemberId> = plan.assign.iter().filter_map(|one| one.from).collect();
        for member in lost {
            if !owners.contains(&member) || !losing.contains(&member) {
                grants.readmit(member);
            }
        }
    }
}

/// Resolves a proposal with an unknown outcome and returns whether that succeeded.
///
/// The proposal may still be committed, and a member that loses clusters by it must not get a lease before
/// then. A later entry of this leader is applied after it, so writing an empty assignment acts as a barrier.
async fn resolve_in_doubt(shared: &Shared, leader: &LeaderTerm<'_>) -> Result<bool, TaskError> {
    if leader.in_doubt.load(Ordering::Relaxed) {
        let barrier = Assign { assignments: Vec::new(), term: leader.term };
        let is_refused = shared.write(Command::Assign(barrier)).await?.is_err();
        leader.in_doubt.store(is_refused, Ordering::Relaxed);
    }
    Ok(!leader.in_doubt.load(Ordering::Relaxed))
}

/// Raises the cluster version if all members support the new one.
async fn finalize_upgrade(shared: &Shared) -> Result<(), TaskError> {
    match shared.handle.finalize_upgrade(None, shared.deadline()).await {
        Ok(previous) => tracing::info!(previous, version = model::VERSION, "finalized the upgrade"),
        Err(raft::Error::Refused(reason)) => tracing::debug!(reason, "the upgrade cannot be finalized yet"),
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

/// Marks a rebalance request as fulfilled. Repeating this before the change arrives is harmless.
async fn finish_rebalance(shared: &Shared, request: u64) -> Result<(), TaskError> {
    if request == 0 {
        return Ok(());
    }
    let fulfilled = Command::Balance(Balance { fulfilled: request });
    if shared.write(fulfilled).await?.is_ok() {
        tracing::info!(request, "rebalance finished");
    }
    Ok(())
}

async fn propose(shared: &Shared, leader: &LeaderTerm<'_>, plan: &Plan) -> Result<(), TaskError> {
    for command in plan.commands(leader.term) {
        let proposed = command.assignments.clone();
        model::fault_point!("owner::assignment::before");
        leader.in_doubt.store(true, Ordering::Relaxed);
        let assigned = shared.write(Command::Assign(command)).await?;
        model::fault_point!("owner::assignment::after", Err(raft::Error::Timeout.into()));
        leader.in_doubt.store(false, Ordering::Relaxed);
        match assigned {
            Ok(done) => count(shared, &proposed, &done).await?,
            Err(refusal) => tracing::warn!(%refusal.message, "assignments were refused"),
        }
    }
    Ok(())
}

/// Counts an entry's moves by reason, except those that apply skipped as outdated.
async fn count(shared: &Shared, proposed: &[Assignment], done: &Done) -> Result<(), TaskError> {
    let view = shared.view().await?;
    let all_applied = usize::try_from(done.number) == Ok(proposed.len());
    for assignment in proposed {
        if all_applied || ownership::query::is_current(&*view, assignment.cluster, done.revision)? {
            shared.metrics.moved(assignment.reason());
        }
    }
    Ok(())
}
