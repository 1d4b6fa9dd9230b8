//! Checks for provisioners.

use std::{sync::Arc, time::Duration};

use drivers_core::{Class, DesiredCluster, Error, Mark, Phase, Progress, Provisioned, Provisioner, Registry};
use futures::future::join_all;
use model::id::OperationId;
use uuid::Uuid;

use crate::{CheckResult, Fixture, ensure, fails, succeeds};

/// The most repetitions of a call that is still working.
pub(super) const PATIENCE: u32 = 600;

/// Checks that repeated and concurrent creates yield one cluster, that its tag finds it, and that deletion
/// removes all of it and nothing else.
///
/// `specs` are two clusters that do not exist yet, with a driver and a COE from the registry. `image` is as
/// in [`Fixture`].
pub async fn provisioner(
    registry: &Registry,
    specs: [&DesiredCluster; 2],
    image: &str,
    seed: u128,
) -> CheckResult {
    let [one, other] = specs;
    let provisioner = succeeds("finding the driver", registry.provisioner(one))?;
    let mark = |desired: &DesiredCluster, epoch| Mark {
        cluster: desired.id,
        epoch,
        operation: OperationId::new(Uuid::from_u128(seed)),
    };
    ensure(succeeds("look", provisioner.look(one).await)?.is_none(), "what was not made is not there")?;
    let error = fails("an update of what is not there", provisioner.update(&mark(one, 1), one).await)?;
    ensure(error.class() == Class::Gone, "an update of what is not there is gone")?;
    succeeds("delete of what is not there", gone(&provisioner, &mark(one, 1), one).await)?;

    let marks: Vec<Mark> = (1..=6).map(|epoch| mark(one, epoch)).collect();
    let mut created = Vec::new();
    for race in join_all(marks.iter().map(|mark| ready(&provisioner, mark, one))).await {
        created.push(succeeds("a racing create", race)?);
    }
    let observed =
        succeeds("look", provisioner.look(one).await)?.ok_or("does not hold: what was made is there")?;
    ensure(
        created.iter().all(|created| created.backend_id == observed.backend_id),
        "six racing creates make one cluster",
    )?;
    ensure(
        observed.phase == Phase::Ready && observed.api_address.is_some(),
        "it is ready and has an address",
    )?;
    let again = succeeds("create again", ready(&provisioner, &mark(one, 9), one).await)?;
    ensure(again == observed, "a later create adopts what is there")?;
    let updated = succeeds("update", provisioner.update(&mark(one, 9), one).await)?;
    ensure(updated == Progress::Done(observed.clone()), "an update without a difference changes nothing")?;

    let beside = succeeds("create beside it", ready(&provisioner, &mark(other, 1), other).await)?;
    ensure(beside.backend_id != observed.backend_id, "another cluster is another")?;
    let home = with_sample(registry, one, &observed, image, seed.wrapping_add(1)).await?;
    let neighbour = with_sample(registry, other, &beside, image, seed.wrapping_add(1000)).await?;
    let tags =
        async |desired: &DesiredCluster| succeeds("list what is tagged", tagged(&provisioner, desired).await);
    ensure(tags(one).await? > 0 && tags(other).await? > 0, "what carries a cluster's tag is listed")?;

    succeeds("delete", gone(&provisioner, &mark(one, 9), one).await)?;
    ensure(succeeds("look", provisioner.look(one).await)?.is_none(), "what was deleted is gone")?;
    ensure(tags(one).await? == 0, "nothing carries its tag any more")?;
    ensure(succeeds("list", home.count_samples().await)? == 0, "what ran there is gone with it")?;
    ensure(succeeds("list", neighbour.count_samples().await)? == 1, "what runs in another cluster is not")?;
    ensure(succeeds("look", provisioner.look(other).await)? == Some(beside), "nor is the other cluster")?;
    interrupted(&provisioner, one, &mark).await?;
    succeeds("delete again", gone(&provisioner, &mark(one, 9), one).await)?;
    succeeds("delete the other", gone(&provisioner, &mark(other, 1), other).await)
}

/// Checks creates and deletes that are cancelled at any point, and repeated by a new owner.
async fn interrupted(
    provisioner: &Arc<dyn Provisioner>,
    desired: &DesiredCluster,
    mark: &impl Fn(&DesiredCluster, u64) -> Mark,
) -> CheckResult {
    for moment in 0..10 {
        let former = mark(desired, 2 * moment + 10);
        let successor = mark(desired, 2 * moment + 11);
        let cancel_after = Duration::from_millis(3 * moment);
        drop(tokio::time::timeout(cancel_after, provisioner.create(&former, desired)).await);
        let created = succeeds("create after a death", ready(provisioner, &successor, desired).await)?;
        let observed = succeeds("look", provisioner.look(desired).await)?;
        ensure(observed == Some(created), "a create that was cut short leaves one cluster")?;
        drop(tokio::time::timeout(cancel_after, provisioner.delete(&former, desired)).await);
        succeeds("delete after a death", gone(provisioner, &successor, desired).await)?;
        ensure(
            succeeds("look", provisioner.look(desired).await)?.is_none(),
            "a deletion that was cut short is completed",
        )?;
    }
    Ok(())
}

/// Starts a sample container or pod in a cluster.
async fn with_sample(
    registry: &Registry,
    desired: &DesiredCluster,
    observed: &Provisioned,
    image: &str,
    seed: u128,
) -> Result<Fixture, String> {
    let engine = succeeds("connect", registry.connect(desired, observed))?;
    let fixture = Fixture { engine, image: image.to_owned(), cluster: desired.id, seed };
    succeeds("having something run there", fixture.run_sample(1).await)?;
    Ok(fixture)
}

/// Counts the resources with the cluster's tag.
pub(super) async fn tagged(
    provisioner: &Arc<dyn Provisioner>,
    desired: &DesiredCluster,
) -> Result<usize, Error> {
    Ok(provisioner.tagged().await?.iter().filter(|thing| thing.cluster == desired.id).count())
}

/// Repeats `create` until it is done.
pub(super) async fn ready(
    provisioner: &Arc<dyn Provisioner>,
    mark: &Mark,
    desired: &DesiredCluster,
) -> Result<Provisioned, Error> {
    for _ in 0..PATIENCE {
        match provisioner.create(mark, desired).await {
            Ok(Progress::Done(observed)) => return Ok(observed),
            Ok(Progress::Working { poll_after: wait }) | Err(Error::Busy { retry_after: wait, .. }) => {
                tokio::time::sleep(wait).await
            }
            Err(error) => return Err(error),
        }
    }
    Err(Error::Timeout("it is never ready".to_owned()))
}

/// Repeats `delete` until it is done.
pub(super) async fn gone(
    provisioner: &Arc<dyn Provisioner>,
    mark: &Mark,
    desired: &DesiredCluster,
) -> Result<(), Error> {
    for _ in 0..PATIENCE {
        match provisioner.delete(mark, desired).await {
            Ok(Progress::Done(())) => return Ok(()),
            Ok(Progress::Working { poll_after: wait }) | Err(Error::Busy { retry_after: wait, .. }) => {
                tokio::time::sleep(wait).await
            }
            Err(error) => return Err(error),
        }
    }
    Err(Error::Timeout("it is never gone".to_owned()))
}
