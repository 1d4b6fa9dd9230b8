//! Finds, lists, creates, adopts and removes containers.

use std::{collections::BTreeMap, time::Duration};

use bollard::{
    models::ContainerSummary,
    query_parameters::{
        CreateContainerOptionsBuilder, ListContainersOptionsBuilder, RemoveContainerOptionsBuilder,
    },
};
use drivers_core::{DesiredContainer, Error, Mark, ObservedContainer, TaggedResource, limit, mark};
use futures::{StreamExt, TryStreamExt, stream};
use model::{
    container::serving::MAX_REPLICAS,
    id::{ClusterId, ContainerId},
};

use crate::docker::{
    client::{CallError, Client, with_timeout},
    images, name, observe,
    replicas::{self, Replica},
    spec, volumes,
};

/// Concurrent inspections or removals.
const CONCURRENCY: usize = 8;
/// Attempts after name conflicts, before the create fails as busy.
const MAX_ATTEMPTS: u32 = 15;
/// Pause between those attempts.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Backoff while the engine is creating or removing the container.
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// Returns a replica, if it exists. Fails if a container of that name lacks our labels.
pub(crate) async fn find_replica(
    client: &Client,
    id: ContainerId,
    index: u32,
) -> Result<Option<Replica>, Error> {
    let name = name::replica(id, index);
    match inspect(client, &name).await? {
        None => Ok(None),
        Some(Some(replica)) if replica.observed.id == id => Ok(Some(replica)),
        Some(_) => {
            Err(Error::Refused(format!("container {name} already exists and was not created by Jeroboam")))
        }
    }
}

/// Returns a replica. Fails unless it exists and belongs to the cluster.
pub(crate) async fn find_owned(
    client: &Client,
    cluster: ClusterId,
    id: ContainerId,
    index: u32,
) -> Result<Replica, Error> {
    check_owner(cluster, find_replica(client, id, index).await?.ok_or_else(|| gone(id, index))?)
}

/// Returns the container, if any of its replicas exists.
pub async fn find(client: &Client, id: ContainerId) -> Result<Option<ObservedContainer>, Error> {
    Ok(replicas::combine(find_replicas(client, id).await?))
}

/// Returns all replicas of a container, also staged ones.
async fn find_replicas(client: &Client, id: ContainerId) -> Result<Vec<Replica>, Error> {
    let first = find_replica(client, id, 0).await?;
    let options = ListContainersOptionsBuilder::new().all(true).filters(&name::of_container(id)).build();
    let reported = client.docker()?.list_containers(Some(options)).await.map_err(CallError::from)?;
    // A container from a committed image inherits the labels, but not the name.
    let prefix = format!("/{}-", name::container(id));
    let others = reported
        .into_iter()
        .filter(|other| other.names.iter().flatten().any(|name| name.starts_with(&prefix)));
    let others = Vec::from_iter(others.filter_map(|other| other.id).take(2 * MAX_REPLICAS as usize));
    let others = stream::iter(others)
        .map(|other: String| async move { inspect(client, &other).await })
        .buffered(CONCURRENCY);
    let others: Vec<_> = others.try_collect().await?;
    Ok(first.into_iter().chain(others.into_iter().flatten().flatten()).collect())
}

/// Returns all replicas of a container, also staged ones. Fails unless they belong to the cluster.
pub(crate) async fn owned_replicas(
    client: &Client,
    cluster: ClusterId,
    id: ContainerId,
) -> Result<Vec<Replica>, Error> {
    find_replicas(client, id).await?.into_iter().map(|replica| check_owner(cluster, replica)).collect()
}

/// Returns the error for a missing container.
pub(crate) fn gone(id: ContainerId, index: u32) -> Error {
    if index > 0 {
        return replicas::missing(index);
    }
    Error::Gone(format!("container {} does not exist in the Docker Engine", name::container(id)))
}

fn check_owner(cluster: ClusterId, replica: Replica) -> Result<Replica, Error> {
    if replica.observed.cluster == cluster {
        return Ok(replica);
    }
    Err(Error::Refused(format!(
        "the container {} belongs to the cluster {}",
        replica.observed.id, replica.observed.cluster
    )))
}

/// Lists a cluster's containers, ordered by ID.
pub async fn list(client: &Client, cluster: ClusterId) -> Result<Vec<ObservedContainer>, Error> {
    let reported = tagged(client, cluster).await?;
    if reported.len() > limit::CONTAINERS {
        return Err(Error::Broken(format!(
            "cannot list the cluster's {} containers: the limit is {}",
            reported.len(),
            limit::CONTAINERS
        )));
    }
    let observe_one = |reported: ContainerSummary| async move {
        if let Some(observed) = observe::listed(&reported) {
            return Ok(Some(Replica::only(observed)));
        }
        Ok::<_, Error>(inspect(client, reported.id.as_deref().unwrap_or_default()).await?.flatten())
    };
    let results: Vec<Option<Replica>> =
        stream::iter(reported).map(observe_one).buffer_unordered(CONCURRENCY).try_collect().await?;
    let mut by_id: BTreeMap<ContainerId, Vec<Replica>> = BTreeMap::new();
    for replica in results.into_iter().flatten().filter(|replica| replica.observed.cluster == cluster) {
        by_id.entry(replica.observed.id).or_default().push(replica);
    }
    Ok(by_id.into_values().filter_map(replicas::combine).collect())
}

/// Creates or adopts all replicas of a container.
pub async fn create(
    client: &Client,
    mark: &Mark,
    desired: &DesiredContainer,
    network: Option<&str>,
) -> Result<ObservedContainer, Error> {
    let mut all = Vec::new();
    for index in 0..desired.spec.replica_count() {
        all.push(create_replica(client, mark, desired, index, network).await?);
    }
    replicas::combine(all).ok_or_else(|| Error::Refused("a container needs at least one replica".to_owned()))
}

/// The unique name decides races: after a conflict, the loser adopts the winner's container.
async fn create_replica(
    client: &Client,
    mark: &Mark,
    desired: &DesiredContainer,
    index: u32,
    network: Option<&str>,
) -> Result<Replica, Error> {
    let body = spec::body(mark, desired, index, network)?;
    let options = CreateContainerOptionsBuilder::new().name(&name::replica(desired.id, index)).build();
    let docker = client.docker()?;
    let image = body.image.as_deref().unwrap_or_default();
    let mut pulled = false;
    for _ in 0..MAX_ATTEMPTS {
        if let Some(replica) = find_replica(client, desired.id, index).await? {
            return check_owner(mark.cluster, replica);
        }
        if let Some(login) = &desired.spec.registry
            && index == 0
            && !pulled
        {
            with_timeout(limit::PULL, "pull the image", images::pull(&docker, image, Some(login))).await?;
            pulled = true;
        }
        volumes::check_owner(client, mark, desired).await?;
        // The image may have been pulled only now.
        let mut body = body.clone();
        volumes::add_declared(client, mark, desired.id, index, None, &mut body).await?;
        model::fault_point!("docker::container::before");
        let created = docker.create_container(Some(options.clone()), body).await;
        model::fault_point!("docker::container::made", Err(Error::Timeout("the answer was lost".to_owned())));
        match created.map_err(CallError::from) {
            Ok(_) => {}
            // The name is taken by a container that is not visible yet, or any more.
            Err(CallError::Response(409, _)) => tokio::time::sleep(POLL_INTERVAL).await,
            Err(CallError::Response(404, message)) if pulled => return Err(Error::Refused(message)),
            Err(CallError::Response(404, message)) => {
                images::pull_if_missing(&docker, image, message).await?;
                pulled = true;
            }
            Err(failure) => return Err(failure.into()),
        }
    }
    Err(Error::Busy {
        reason: format!(
            "the name of container {} is in use by a container that is being created or removed",
            desired.id
        ),
        retry_after: RETRY_AFTER,
    })
}

/// Removes all replicas of a container.
pub(crate) async fn remove_replicas(
    client: &Client,
    cluster: ClusterId,
    id: ContainerId,
) -> Result<(), Error> {
    let replicas = owned_replicas(client, cluster, id).await?;
    let ids = replicas.into_iter().map(|replica| replica.observed.external_id).collect();
    remove_all(client, ids).await?;
    Ok(())
}

/// Removes a container by Docker's ID. A missing container is not an error.
pub async fn remove(client: &Client, external_id: &str) -> Result<(), Error> {
    let options = RemoveContainerOptionsBuilder::new().force(true).v(true).build();
    let removed = client.docker()?.remove_container(external_id, Some(options)).await;
    model::fault_point!("docker::container::removed", Err(Error::Timeout("the answer was lost".to_owned())));
    match removed.map_err(CallError::from) {
        Ok(()) | Err(CallError::Response(404, _)) => Ok(()),
        Err(CallError::Response(409, reason)) => Err(Error::Busy { reason, retry_after: RETRY_AFTER }),
        Err(failure) => Err(failure.into()),
    }
}

/// Removes all containers with the cluster's label, even those with invalid other labels, and returns their
/// number.
pub async fn sweep(client: &Client, cluster: ClusterId) -> Result<usize, Error> {
    let reported = tagged(client, cluster).await?;
    let ids = reported.into_iter().filter_map(|container| container.id).collect();
    remove_all(client, ids).await
}

async fn remove_all(client: &Client, ids: Vec<String>) -> Result<usize, Error> {
    let count = ids.len();
    let remove = |id: String| async move { remove(client, &id).await };
    stream::iter(ids).map(remove).buffer_unordered(CONCURRENCY).try_collect::<Vec<()>>().await?;
    Ok(count)
}

/// Lists the containers of all clusters.
pub async fn list_tagged(client: &Client) -> Result<Vec<TaggedResource>, Error> {
    let options = ListContainersOptionsBuilder::new().all(true).filters(&name::of_any_cluster()).build();
    let reported = client.docker()?.list_containers(Some(options)).await.map_err(CallError::from)?;
    let row = |reported: ContainerSummary| {
        let cluster = reported.labels?.get(mark::CLUSTER)?.parse().ok()?;
        let name =
            reported.names.unwrap_or_default().first().map(|name| name.trim_start_matches('/').to_owned());
        Some(TaggedResource { cluster, what: "container", name: name.unwrap_or_default(), id: reported.id? })
    };
    Ok(reported.into_iter().filter_map(row).collect())
}

async fn tagged(client: &Client, cluster: ClusterId) -> Result<Vec<ContainerSummary>, Error> {
    let options = ListContainersOptionsBuilder::new().all(true).filters(&name::of_cluster(cluster)).build();
    client.docker()?.list_containers(Some(options)).await.map_err(|failure| CallError::from(failure).into())
}

/// Returns `None` if the container does not exist, and `Some(None)` if it is not ours.
async fn inspect(client: &Client, name: &str) -> Result<Option<Option<Replica>>, Error> {
    let reported = match client.docker()?.inspect_container(name, None).await.map_err(CallError::from) {
        Ok(reported) => Box::new(reported),
        Err(CallError::Response(404, _)) => return Ok(None),
        Err(failure) => return Err(failure.into()),
    };
    let now = if reported.restart_count > Some(0) { client.now().await? } else { None };
    Ok(Some(Replica::of(*reported, &client.host(), now)))
}
