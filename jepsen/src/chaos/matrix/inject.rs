//! Drives a member to a fault point, and recovers it after the fault.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{
    cell::{Cell, Outcomes},
    expiring::{ExpiringBays, LEAD},
    lifecycle::{self, LifecycleHandle},
    point::{ArmTarget, Trigger},
    runner::{CellRunner, KEPT},
};
use crate::{
    Error, Wait,
    rest::{Endpoint, admin, baymodel},
};

/// Time limit for one attempt to reach a point.
const HIT: Duration = Duration::from_secs(8);
/// The owner is paused for this long around the bay's deadline.
const EXPIRES: Duration = Duration::from_secs(4);
/// Attempts at one cell: a leader may change between the order and the moment.
const ATTEMPTS: u32 = 3;
/// Time limit for a lifecycle's container to start.
const RUNS: Duration = Duration::from_secs(60);
/// Time limit for an orphan to be removed.
const SWEPT: Duration = Duration::from_secs(30);
/// Entries that a member must miss to need a snapshot.
const MISSED: usize = 260;
/// Entries after which a purge is certain, however few there were before.
const PURGED: usize = KEPT + 20;

/// A lifecycle that pauses while its container runs.
type Held = Option<(LifecycleHandle, lifecycle::LifecycleState)>;

impl CellRunner {
    /// Runs a cell and records its violations.
    pub(super) async fn inject(&mut self, cell: &Cell, outcomes: &Outcomes) -> Result<(), Error> {
        self.ready(cell.number).await?;
        for _ in 0..ATTEMPTS {
            self.room().await;
            self.forget_logs();
            let reached = match cell.point.trigger {
                Trigger::Install | Trigger::Restart => self.at_start(cell).await?,
                _ => self.while_running(cell, outcomes).await?,
            };
            if reached || self.triggered_late(cell).await? {
                outcomes.note(cell.number, |outcome| outcome.reached = true);
                break;
            }
        }
        outcomes.note(cell.number, |outcome| outcome.tried = true);
        Ok(())
    }

    /// Disarms the point. A member may have reached it after the wait ended, and be stopped there.
    async fn triggered_late(&mut self, cell: &Cell) -> Result<bool, Error> {
        let victim = self.hit(cell.point.name);
        match &victim {
            Some(victim) => self.heal(cell, victim).await?,
            None => {
                self.free().await?;
                self.ready(cell.number).await?;
            }
        }
        Ok(victim.is_some())
    }

    /// Orders are given to members that run.
    async fn while_running(&mut self, cell: &Cell, outcomes: &Outcomes) -> Result<bool, Error> {
        let trigger = cell.point.trigger;
        let held = matches!(trigger, Trigger::Drain | Trigger::Observation | Trigger::Orphan);
        let mut handle = None;
        if held {
            let mut begun = self.begin(cell.number, true);
            let Some(progress) = Self::wait_for_state(&mut begun, |progress| progress.container.is_some(), RUNS).await else {
                return Ok(false);
            };
            handle = Some((begun, progress));
        }
        let members = self.select_members(cell.point.target).await?;
        if !self.arm(cell, &members).await? {
            release(handle);
            return Ok(false);
        }
        let hit = match (trigger, &handle) {
            (Trigger::Snapshot, _) => self.by_snapshot(cell, &members).await,
            (Trigger::Expiry, _) => self.by_expiry(cell).await?,
            (Trigger::End, _) => self.by_end(cell).await,
            (Trigger::Vote, _) => self.by_vote(cell).await?,
            (Trigger::Drain, Some((_, progress))) => return self.by_drain(cell, progress.bay.clone().unwrap_or_default(), handle).await,
            (Trigger::Observation, Some((_, progress))) => {
                self.outside.stop(progress.container.as_deref().unwrap_or_default());
                self.hit_within(cell.point.name, HIT * 2).await
            }
            (Trigger::Orphan, Some((_, progress))) => {
                return self.by_orphan(cell, progress.bay.clone().unwrap_or_default(), handle, outcomes).await;
            }
            _ => {
                let handle = self.begin(cell.number, false);
                self.hit_during(cell.point.name, handle, RUNS).await
            }
        };
        if let Some(victim) = &hit {
            self.heal(cell, victim).await?;
        }
        release(handle);
        Ok(hit.is_some())
    }

    /// Writes enough entries first, because a new Raft group has nothing that it may purge.
    async fn by_snapshot(&mut self, cell: &Cell, members: &[String]) -> Option<String> {
        self.begin(cell.number, false);
        let writes = self.writes("purged", PURGED);
        // The member also purges its log by itself during the writes.
        tokio::select! {
            hit = self.hit_within(cell.point.name, RUNS) => return hit,
            () = writes => {}
        }
        let told: Vec<Endpoint> =
            self.harness.api_client.roster().all().into_iter().filter(|one| members.iter().any(|name| **name == *one.name)).collect();
        tokio::select! {
            hit = self.hit_within(cell.point.name, HIT * 2) => hit,
            () = compact(&told, RUNS) => None,
        }
    }

    /// Pauses the owner, which would otherwise fail the expired operation itself before the leader does.
    async fn by_expiry(&mut self, cell: &Cell) -> Result<Option<String>, Error> {
        if let Some(expiring) = &mut self.expiring {
            expiring.begin();
        }
        let started = Instant::now();
        while started.elapsed() < LEAD {
            if let Some(owner) = self.owner_of_the_next_to_expire().await? {
                self.harness.cluster.member(&owner)?.program.pause()?;
                let hit = self.hit_within(cell.point.name, EXPIRES).await;
                self.harness.cluster.member(&owner)?.program.resume_if_running()?;
                if hit.is_some() {
                    return Ok(hit);
                }
            }
            if let Some(victim) = self.hit_within(cell.point.name, Duration::from_millis(100)).await {
                return Ok(Some(victim));
            }
        }
        Ok(None)
    }

    /// Returns the owner of a bay that is about to expire, or `None` if there is no such bay or the leader owns it.
    async fn owner_of_the_next_to_expire(&mut self) -> Result<Option<String>, Error> {
        let Some(bay) = self.expiring.as_ref().and_then(ExpiringBays::nearly_over) else { return Ok(None) };
        let leader = self.harness.cluster.leader(HIT).await?;
        let owner = self.harness.cluster.busiest_owner(|cluster| cluster == bay).await;
        Ok(owner.filter(|owner| *owner != leader))
    }

    async fn by_end(&mut self, cell: &Cell) -> Option<String> {
        if let Some(backend) = &self.backend {
            backend.blink(true);
        }
        let handle = self.begin(cell.number, false);
        let hit = self.hit_during(cell.point.name, handle, RUNS).await;
        if let Some(backend) = &self.backend {
            backend.blink(false);
        }
        hit
    }

    async fn by_vote(&mut self, cell: &Cell) -> Result<Option<String>, Error> {
        self.begin(cell.number, false);
        let started = Instant::now();
        while started.elapsed() < HIT {
            // The member that gets the request may be the one that dies.
            timeout(Duration::from_secs(3), self.harness.cluster.transfer()).await.map(drop).unwrap_or(());
            if let Some(victim) = self.hit_within(cell.point.name, Duration::from_millis(300)).await {
                return Ok(Some(victim));
            }
        }
        Ok(None)
    }

    async fn by_drain(&mut self, cell: &Cell, bay: String, handle: Held) -> Result<bool, Error> {
        let owner = self.harness.cluster.busiest_owner(|cluster| cluster == bay).await;
        let Some(owner) = owner else {
            release(handle);
            return Ok(false);
        };
        self.harness.cluster.drain(&owner, true).await?;
        let hit = self.hit_within(cell.point.name, HIT).await;
        if let Some(victim) = &hit {
            self.heal(cell, victim).await?;
        }
        self.harness.cluster.drain(&owner, false).await?;
        release(handle);
        Ok(hit.is_some())
    }

    async fn by_orphan(&mut self, cell: &Cell, bay: String, handle: Held, outcomes: &Outcomes) -> Result<bool, Error> {
        let uuid = orphan(&mut self.rng);
        self.outside.plant_orphan(&bay, &uuid);
        let hit = self.hit_within(cell.point.name, HIT * 2).await;
        if let Some(victim) = &hit {
            self.heal(cell, victim).await?;
        }
        let swept = async || Ok(lifecycle::unknown(&self.outside, &bay, &self.listed(&bay).await).await?.is_empty());
        if !Wait::every_ms(100, SWEPT).holds(swept).await? {
            outcomes.found(cell.number, format!("the orphan {uuid} of bay {bay} still exists after {} s", SWEPT.as_secs()));
        }
        release(handle);
        Ok(hit.is_some())
    }

    /// Orders are given to a member that is started: one that was down, for so long that it needs a snapshot if that is the way.
    async fn at_start(&mut self, cell: &Cell) -> Result<bool, Error> {
        let target = if cell.point.trigger == Trigger::Install { ArmTarget::Follower } else { cell.point.target };
        let Some(victim) = self.select_members(target).await?.into_iter().next() else { return Ok(false) };
        let stood = self.harness.cluster.applied().await;
        self.harness.cluster.member(&victim)?.program.kill().await?;
        self.begin(cell.number, false);
        if cell.point.trigger == Trigger::Install {
            self.write_and_purge(&victim, stood).await?;
        }
        self.forget_logs();
        let program = &mut self.harness.cluster.member(&victim)?.program;
        program.set_environment("JEROBOAM_FAULTS", Some(&cell.order()));
        program.start()?;
        program.set_environment("JEROBOAM_FAULTS", None);
        let hit = self.hit_within(cell.point.name, HIT * 2).await;
        if hit.is_some() {
            self.heal(cell, &victim).await?;
        }
        Ok(hit.is_some())
    }

    /// Writes and purges enough that a member at index `stood` can only catch up by snapshot.
    async fn write_and_purge(&mut self, victim: &str, stood: u64) -> Result<(), Error> {
        self.writes("missed", MISSED).await;
        let purged = async || {
            self.harness.cluster.compact().await;
            Ok(self.harness.cluster.statuses().await.iter().filter(|one| one.name != victim).all(|one| one.purged > stood))
        };
        Wait::every_ms(100, RUNS).until(&format!("the other members to purge their logs beyond index {stood}"), purged).await
    }

    /// Writes `entries` entries concurrently through any member.
    fn writes(&mut self, name: &str, entries: usize) -> impl Future<Output = ()> + use<> {
        let api_client = self.harness.api_client.clone();
        let requests: Vec<_> = (0..entries).map(|number| baymodel::create(&format!("{name}-{number}"), 1, self.rng.key())).collect();
        async move {
            futures::future::join_all(requests.iter().map(|request| api_client.send(request))).await;
        }
    }
}

/// Repeatedly asks members to snapshot and purge. Each request is awaited, because a dropped one is cancelled midway.
async fn compact(members: &[Endpoint], limit: Duration) {
    let started = Instant::now();
    while started.elapsed() < limit {
        for member in members {
            // The member may die or stop during this request.
            admin::compact(member).await.unwrap_or(());
        }
        sleep(Duration::from_millis(100)).await;
    }
}

fn release(handle: Held) {
    if let Some((handle, _)) = handle {
        handle.go.send_replace(true);
    }
}

/// Returns the uuid of a container that was never created.
fn orphan(rng: &mut crate::RandomSource) -> String {
    let key = rng.key();
    let part = |from: usize, to: usize| key.get(from..to).unwrap_or_default().to_owned();
    format!("{}-{}-4{}-8{}-{}", part(0, 8), part(8, 12), part(13, 16), part(17, 20), part(20, 32))
}
