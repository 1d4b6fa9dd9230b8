//! Drives a member to a fault point, and recovers it after the fault.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{
    cell::Cell,
    expiring::{ExpiringBays, LEAD},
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

impl CellRunner {
    /// Runs a cell and records its violations.
    pub(super) async fn inject(&mut self, cell: &Cell) -> Result<(), Error> {
        self.ready(cell.number).await?;
        for _ in 0..ATTEMPTS {
            self.room().await;
            self.forget_logs();
            let reached = match cell.point.trigger {
                Trigger::Install | Trigger::Restart => self.at_start(cell).await?,
                _ => self.while_running(cell).await?,
            };
            if reached || self.triggered_late(cell).await? {
                self.outcomes.note(cell.number, |outcome| outcome.reached = true);
                break;
            }
        }
        self.outcomes.note(cell.number, |outcome| outcome.tried = true);
        Ok(())
    }

    /// Disarms the point. A member may have reached it after the wait ended, and be stopped there.
    async fn triggered_late(&mut self, cell: &Cell) -> Result<bool, Error> {
        let hit = self.hit(cell.point.name);
        if hit.is_none() {
            self.free().await?;
            self.ready(cell.number).await?;
        }
        self.heal_if_hit(cell, hit).await
    }

    /// Orders are given to members that run.
    async fn while_running(&mut self, cell: &Cell) -> Result<bool, Error> {
        let trigger = cell.point.trigger;
        let mut held = matches!(trigger, Trigger::Drain | Trigger::Observation | Trigger::Orphan)
            .then(|| self.begin(cell.number, true));
        let running =
            if let Some(held) = &mut held { held.running(RUNS).await } else { Some(Default::default()) };
        let Some((bay, container)) = running else { return Ok(false) };
        let members = self.select_members(cell.point.target).await?;
        if !self.arm(cell, &members).await? {
            return Ok(false);
        }
        let hit = match trigger {
            Trigger::Snapshot => self.by_snapshot(cell, &members).await,
            Trigger::Expiry => self.by_expiry(cell).await?,
            Trigger::End => self.by_end(cell).await,
            Trigger::Vote => self.by_vote(cell).await?,
            Trigger::Drain => return self.by_drain(cell, &bay).await,
            Trigger::Observation => {
                self.outside.stop(&container);
                self.hit_within(cell.point.name, HIT * 2).await
            }
            Trigger::Orphan => return self.by_orphan(cell, &bay).await,
            _ => self.by_lifecycle(cell).await,
        };
        self.heal_if_hit(cell, hit).await
    }

    /// Restores the member that has reached the point. Returns whether there is one.
    async fn heal_if_hit(&mut self, cell: &Cell, hit: Option<String>) -> Result<bool, Error> {
        let Some(victim) = hit else { return Ok(false) };
        self.heal(cell, &victim).await.map(|()| true)
    }

    /// Waits for the point to be reached during a new lifecycle or shortly after it.
    async fn by_lifecycle(&mut self, cell: &Cell) -> Option<String> {
        let mut handle = self.begin(cell.number, false);
        let over = async { while handle.progress.changed().await.is_ok() {} };
        tokio::select! {
            hit = self.hit_within(cell.point.name, RUNS) => return hit,
            () = over => {}
        }
        self.hit_within(cell.point.name, Duration::from_millis(700)).await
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
        let told: Vec<Endpoint> = self
            .harness
            .api_client
            .roster()
            .all()
            .into_iter()
            .filter(|one| members.iter().any(|name| **name == *one.name))
            .collect();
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

    /// Returns the owner of a bay that is about to expire, or `None` if there is no such bay or the leader
    /// owns it.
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
        let hit = self.by_lifecycle(cell).await;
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

    async fn by_drain(&mut self, cell: &Cell, bay: &str) -> Result<bool, Error> {
        let Some(owner) = self.harness.cluster.busiest_owner(|cluster| cluster == bay).await else {
            return Ok(false);
        };
        self.harness.cluster.drain(&owner, true).await?;
        let hit = self.hit_within(cell.point.name, HIT).await;
        let reached = self.heal_if_hit(cell, hit).await?;
        self.harness.cluster.drain(&owner, false).await?;
        Ok(reached)
    }

    async fn by_orphan(&mut self, cell: &Cell, bay: &str) -> Result<bool, Error> {
        let uuid = orphan(&mut self.rng);
        self.outside.plant_orphan(bay, &uuid);
        let hit = self.hit_within(cell.point.name, HIT * 2).await;
        let reached = self.heal_if_hit(cell, hit).await?;
        let swept = async || {
            let known = self.listed(bay).await;
            Ok(self.outside.seen(bay).await?.iter().all(|one| known.contains(&one.container)))
        };
        if !Wait::every_ms(100, SWEPT).holds(swept).await? {
            self.outcomes.found(
                cell.number,
                format!("the orphan {uuid} of bay {bay} still exists after {} s", SWEPT.as_secs()),
            );
        }
        Ok(reached)
    }

    /// Orders are given to a member that is started: one that was down, for so long that it needs a snapshot
    /// if that is the way.
    async fn at_start(&mut self, cell: &Cell) -> Result<bool, Error> {
        let target =
            if cell.point.trigger == Trigger::Install { ArmTarget::Follower } else { cell.point.target };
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
        self.heal_if_hit(cell, hit.map(|_| victim)).await
    }

    /// Writes and purges enough that a member at index `stood` can only catch up by snapshot.
    async fn write_and_purge(&mut self, victim: &str, stood: u64) -> Result<(), Error> {
        self.writes("missed", MISSED).await;
        let purged = async || {
            self.harness.cluster.compact().await;
            Ok(self
                .harness
                .cluster
                .statuses()
                .await
                .iter()
                .filter(|one| one.name != victim)
                .all(|one| one.purged > stood))
        };
        Wait::every_ms(100, RUNS)
            .until(&format!("the other members to purge their logs beyond index {stood}"), purged)
            .await
    }

    /// Writes `entries` entries through any member. Concurrent writes would share entries.
    fn writes(&mut self, name: &str, entries: usize) -> impl Future<Output = ()> + use<> {
        let api_client = self.harness.api_client.clone();
        let requests: Vec<_> = (0..entries)
            .map(|number| baymodel::create(&format!("{name}-{number}"), 1, self.rng.key()))
            .collect();
        async move {
            for request in &requests {
                api_client.send(request).await;
            }
        }
    }
}

/// Repeatedly asks members to snapshot and purge. Each request is awaited, because a dropped one is cancelled
/// midway.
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

/// Returns the uuid of a container that was never created.
fn orphan(rng: &mut crate::RandomSource) -> String {
    let key = rng.key();
    let part = |from: usize, to: usize| key.get(from..to).unwrap_or_default().to_owned();
    format!("{}-{}-4{}-8{}-{}", part(0, 8), part(8, 12), part(13, 16), part(17, 20), part(20, 32))
}
