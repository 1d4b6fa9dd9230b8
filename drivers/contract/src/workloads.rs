//! Checks for workloads: adoption, fencing, updates, deletion and interruption.

use std::time::Duration;

use drivers_core::{
    Class, DesiredWorkload, Error, Mark, ObservedEngine, ObservedWorkload, Progress, WorkloadName,
};
use futures::future::join_all;
use model::{
    id::WorkloadId,
    workload::{WorkloadKind, WorkloadStatus},
};
use serde_json::{Value, json};
use tokio::time::Instant;
use uuid::Uuid;

use crate::{CheckResult, Fixture, ensure, fails, succeeds, until};

/// Timeout for one workload change. Pods may take 30 s to terminate.
const PATIENCE: Duration = Duration::from_secs(90);

/// Checks that a workload is created once, is listed by its cluster, rejects a stale owner, and is deleted
/// completely.
pub async fn workloads(fixture: &Fixture) -> CheckResult {
    for (number, kind) in (1_u8..).zip(WorkloadKind::ALL) {
        one(fixture, number, kind).await?;
    }
    race(fixture).await?;
    foreign_objects(fixture).await
}

impl Fixture {
    /// Returns the workload ID at this offset from the seed.
    fn workload(&self, number: u8) -> WorkloadId {
        WorkloadId::new(self.id(number).uuid())
    }

    /// Returns a workload of this kind with `size` replicas.
    pub(super) fn wanted(&self, number: u8, kind: WorkloadKind, size: u32) -> DesiredWorkload {
        let name = format!("contract-{number}");
        let containers = json!([
            {
                "name": "c",
                "image": self.image,
                "command": ["sh", "-c", "trap 'exit 0' TERM; while true; do sleep 0.1; done"],
            },
        ]);
        let labels = json!({"contract": name});
        let desired = match kind {
            WorkloadKind::Pod => json!({"containers": containers, "terminationGracePeriodSeconds": 1}),
            WorkloadKind::Service => json!({"ports": [{"port": 80 + size}], "selector": labels}),
            WorkloadKind::ReplicationController => {
                let pod = json!({"containers": containers, "terminationGracePeriodSeconds": 1});
                json!({
                    "replicas": size,
                    "selector": labels,
                    "template": {"metadata": {"labels": labels}, "spec": pod},
                })
            }
        };
        // Most fields of a pod are immutable, but annotations are not.
        let metadata = json!({"name": name, "annotations": {"size": size.to_string()}});
        let manifest =
            json!({"apiVersion": "v1", "kind": kind.word(), "metadata": metadata, "spec": desired});
        DesiredWorkload {
            id: self.workload(number),
            name: WorkloadName { kind, namespace: "default".to_owned(), name },
            manifest,
        }
    }

    /// Repeats `apply` until it is done.
    pub(super) async fn applied(
        &self,
        mark: &Mark,
        wanted: &DesiredWorkload,
    ) -> Result<ObservedWorkload, Error> {
        let end = Instant::now() + PATIENCE;
        loop {
            let again = match self.engine.apply(mark, wanted).await {
                Ok(Progress::Done(observed)) => return Ok(observed),
                Ok(Progress::Working { poll_after }) => poll_after,
                Err(Error::Busy { retry_after, .. }) => retry_after,
                Err(error) => return Err(error),
            };
            if Instant::now() > end {
                return Err(Error::Timeout("it is never done".to_owned()));
            }
            tokio::time::sleep(again).await;
        }
    }

    /// Repeats `withdraw` until it is done.
    pub(super) async fn withdrawn(&self, mark: &Mark, wanted: &DesiredWorkload) -> CheckResult {
        let end = Instant::now() + PATIENCE;
        loop {
            let again = match self.engine.withdraw(mark, wanted.id, &wanted.name).await {
                Ok(Progress::Done(())) => return Ok(()),
                Ok(Progress::Working { poll_after }) => poll_after,
                Err(Error::Busy { retry_after, .. }) => retry_after,
                Err(error) => return Err(format!("withdraw must succeed, but: {error:?}")),
            };
            ensure(Instant::now() < end, "what is withdrawn goes")?;
            tokio::time::sleep(again).await;
        }
    }

    async fn placed(&self) -> Result<Vec<WorkloadId>, String> {
        Ok(succeeds("list", self.engine.workloads(self.cluster).await)?
            .into_iter()
            .map(|observed| observed.id)
            .collect())
    }
}

/// Checks one workload's lifecycle under successive owners.
async fn one(fixture: &Fixture, number: u8, kind: WorkloadKind) -> CheckResult {
    let engine = &fixture.engine;
    let wanted = fixture.wanted(number, kind, 1);
    let look = async || succeeds("look", engine.workload(wanted.id, &wanted.name).await);
    ensure(look().await?.is_none(), "what was not made is not there")?;
    fixture.withdrawn(&fixture.mark(6), &wanted).await?;
    let created = succeeds("apply", fixture.applied(&fixture.mark(7), &wanted).await)?;
    ensure(
        created.id == wanted.id && created.cluster == fixture.cluster && created.name == wanted.name,
        "it carries its ids and its name",
    )?;
    ensure(
        created.epoch == 7 && created.operation == Some(fixture.mark(7).operation),
        "it carries epoch and operation",
    )?;
    ensure(!created.external_id.is_empty(), "it has an id of the engine's")?;

    let again = succeeds("apply again", fixture.applied(&fixture.mark(8), &wanted).await)?;
    ensure(
        again.external_id == created.external_id && again.epoch == 8,
        "a second apply adopts what is there, under its own epoch",
    )?;
    let larger = fixture.wanted(number, kind, 2);
    let changed = succeeds("apply of another manifest", fixture.applied(&fixture.mark(9), &larger).await)?;
    ensure(
        changed.external_id == created.external_id,
        "another manifest changes what is there and makes no second",
    )?;
    match engine.apply(&fixture.mark(8), &wanted).await {
        Ok(_) => {}
        Err(error) => ensure(error.class() == Class::Refused, "a late apply is refused or absorbed")?,
    }
    let observed = look().await?.ok_or("does not hold: what was applied is there")?;
    ensure(
        observed.external_id == created.external_id && observed.epoch == 9,
        "a late apply leaves what a newer owner did",
    )?;
    let late = engine.withdraw(&fixture.mark(8), wanted.id, &wanted.name).await;
    ensure(fails("a late withdrawal", late)?.class() == Class::Refused, "a late withdrawal is refused")?;

    until(60, "what was applied runs", || async {
        Ok(look().await?.is_some_and(|observed| observed.status == WorkloadStatus::Running))
    })
    .await?;
    if kind == WorkloadKind::ReplicationController {
        ensure(
            look().await?.and_then(|observed| observed.ready) == Some(2),
            "as many pods are ready as the newer manifest wants",
        )?;
    }
    ensure(fixture.placed().await?.contains(&wanted.id), "the list shows it")?;
    fixture.withdrawn(&fixture.mark(9), &wanted).await?;
    ensure(
        look().await?.is_none() && !fixture.placed().await?.contains(&wanted.id),
        "what was withdrawn is not there",
    )?;
    fixture.withdrawn(&fixture.mark(9), &wanted).await
}

/// Checks eight concurrent applies, and interrupted calls.
async fn race(fixture: &Fixture) -> CheckResult {
    let engine = &fixture.engine;
    let wanted = fixture.wanted(11, WorkloadKind::Service, 1);
    let marks: Vec<Mark> = (1..=8).map(|epoch| fixture.mark(epoch)).collect();
    let mut winners = Vec::new();
    for response in join_all(marks.iter().map(|mark| engine.apply(mark, &wanted))).await {
        match response {
            Ok(Progress::Done(observed)) => winners.push(observed.external_id),
            Ok(Progress::Working { .. }) => {}
            Err(error) => {
                let class = error.class();
                ensure(
                    class == Class::Busy || class == Class::Refused,
                    "a racing apply succeeds, is busy, or meets a newer owner",
                )?;
            }
        }
    }
    winners.dedup();
    ensure(winners.len() <= 1, "eight racing applies make one")?;
    let observed = succeeds("apply after the race", fixture.applied(&fixture.mark(9), &wanted).await)?;
    ensure(winners.first().is_none_or(|winner| *winner == observed.external_id), "the next owner adopts it")?;
    fixture.withdrawn(&fixture.mark(9), &wanted).await?;

    for moment in 0..10 {
        let former = fixture.mark(2 * moment + 10);
        let successor = fixture.mark(2 * moment + 11);
        let cancel_after = Duration::from_micros(1500 * moment);
        drop(tokio::time::timeout(cancel_after, engine.apply(&former, &wanted)).await);
        let created = succeeds("apply after a death", fixture.applied(&successor, &wanted).await)?;
        ensure(
            fixture.placed().await? == [wanted.id] && created.epoch == successor.epoch,
            "an apply that was cut short leaves one",
        )?;
        drop(tokio::time::timeout(cancel_after, engine.withdraw(&former, wanted.id, &wanted.name)).await);
        fixture.withdrawn(&successor, &wanted).await?;
    }
    ensure(fixture.placed().await?.is_empty(), "nothing is left")
}

/// Checks that an object with the same name but another ID or cluster is neither changed nor deleted.
async fn foreign_objects(fixture: &Fixture) -> CheckResult {
    let engine = &fixture.engine;
    let mine = fixture.wanted(21, WorkloadKind::Service, 1);
    let created = succeeds("apply", fixture.applied(&fixture.mark(1), &mine).await)?;
    let other = DesiredWorkload { id: fixture.workload(22), ..mine.clone() };
    let refused = |response: Result<Progress<ObservedWorkload>, Error>| {
        fails("a stranger's apply", response).map(|error| error.class() == Class::Refused)
    };
    ensure(refused(engine.apply(&fixture.mark(2), &other).await)?, "nobody takes over what has another id")?;
    let stranger = Mark { cluster: Uuid::from_u128(fixture.seed.wrapping_add(98)).into(), ..fixture.mark(2) };
    ensure(refused(engine.apply(&stranger, &mine).await)?, "nobody takes over what is another cluster's")?;
    ensure(
        succeeds("look", engine.workload(other.id, &other.name).await)?.is_none(),
        "what has another id is not shown",
    )?;
    succeeds("a stranger's withdrawal", engine.withdraw(&fixture.mark(2), other.id, &other.name).await)?;
    succeeds("another cluster's withdrawal", engine.withdraw(&stranger, mine.id, &mine.name).await)?;
    let observed = succeeds("look", engine.workload(mine.id, &mine.name).await)?;
    ensure(
        observed.is_some_and(|observed| observed.external_id == created.external_id),
        "and it is still there",
    )?;
    let invalid =
        DesiredWorkload { manifest: invalid_manifest(), ..fixture.wanted(23, WorkloadKind::Service, 1) };
    let error = fails("a senseless apply", fixture.applied(&fixture.mark(1), &invalid).await)?;
    ensure(error.class() == Class::Refused, "a senseless manifest is refused")?;
    fixture.withdrawn(&fixture.mark(1), &mine).await?;
    ensure(fixture.placed().await?.is_empty(), "what was refused leaves nothing behind")
}

fn invalid_manifest() -> Value {
    json!({"kind": "Service", "metadata": {"name": "contract-23"}, "spec": {"ports": [{"port": -1}]}})
}

/// Checks that an engine reports its health per component, and each node's readiness.
pub async fn machines(fixture: &Fixture) -> Result<ObservedEngine, String> {
    super::observation(fixture).await?;
    let observed = succeeds("look", fixture.engine.look().await)?;
    ensure(
        observed.health.is_some() && observed.health_reason.contains_key("api"),
        "it says how it is, part by part",
    )?;
    let told = |node: &drivers_core::ObservedNode| {
        observed.health_reason.contains_key(&format!("{}.Ready", node.name))
    };
    ensure(observed.nodes.iter().all(told), "it says of each machine whether that is ready")?;
    Ok(observed)
}
