//! Finds, lists, creates, adopts and removes containers.

use std::time::Duration;

use bollard::{
    models::ContainerSummary,
    query_parameters::{CreateContainerOptionsBuilder, ListContainersOptionsBuilder, RemoveContainerOptionsBuilder},
};
use futures::{StreamExt, TryStreamExt, stream};
use model::id::{ClusterId, ContainerId};

use crate::{
    desired::DesiredContainer,
    docker::{
        client::{CallError, Client},
        images, name, observe, spec, volumes,
    },
    error::Error,
    limit,
    mark::{self, Mark},
    observed::{ObservedContainer, TaggedResource},
};

/// Concurrent inspections or removals.
const CONCURRENCY: usize = 8;
/// Attempts after name conflicts, before the create fails as busy.
const MAX_ATTEMPTS: u32 = 15;
/// Pause between those attempts.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Backoff while the engine is creating or removing the container.
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// Returns the container, if it exists. Fails if a container of that name lacks our labels.
pub(crate) async fn find(client: &Client, id: ContainerId) -> Result<Option<ObservedContainer>, Error> {
    let name = name::container(id);
    let observed = inspect(client, &name).await?;
    match observed {
        None => Ok(None),
        Some(Some(observed)) if observed.id == id => Ok(Some(observed)),
        Some(_) => Err(Error::Refused(format!("container {name} already exists and was not created by Jeroboam"))),
    }
}

/// Returns the container. Fails unless it exists and belongs to the mark's cluster.
pub(crate) async fn find_owned(client: &Client, mark: &Mark, id: ContainerId) -> Result<ObservedContainer, Error> {
    let observed = find(client, id).await?.ok_or_else(|| gone(id))?;
    check_owner(mark, observed)
}

/// Returns the error for a missing container.
pub(crate) fn gone(id: ContainerId) -> Error {
    Error::Gone(format!("container {} does not exist in the Docker Engine", name::container(id)))
}

fn check_owner(mark: &Mark, observed: ObservedContainer) -> Result<ObservedContainer, Error> {
    if observed.cluster == mark.cluster {
        return Ok(observed);
    }
    Err(Error::Refused(format!("the container {} belongs to the cluster {}", observed.id, observed.cluster)))
}

/// Lists a cluster's containers, ordered by ID.
pub(crate) async fn list(client: &Client, cluster: ClusterId) -> Result<Vec<ObservedContainer>, Error> {
    let reported = tagged(client, cluster).await?;
    if reported.len() > limit::CONTAINERS {
        return Err(Error::Broken(format!("cannot list the cluster's {} containers: the limit is {}", reported.len(), limit::CONTAINERS)));
    }
    let observe_one = |reported: ContainerSummary| async move {
        if let Some(observed) = observe::listed(&reported) {
            return Ok(Some(observed));
        }
        Ok::<_, Error>(inspect(client, reported.id.as_deref().unwrap_or_default()).await?.flatten())
    };
    let results: Vec<Option<ObservedContainer>> =
        stream::iter(reported).map(observe_one).buffer_unordered(CONCURRENCY).try_collect().await?;
    let mut observed: Vec<ObservedContainer> = results.into_iter().flatten().filter(|observed| observed.cluster == cluster).collect();
    observed.sort_by_key(|observed| observed.id);
    Ok(observed)
}

/// Creates or adopts a container. The unique name decides races: after a conflict, the loser adopts the winner's container.
pub(crate) async fn create(
    client: &Client,
    mark: &Mark,
    desired: &DesiredContainer,
    network: Option<&str>,
) -> Result<ObservedContainer, Error> {
    let body = spec::body(mark, desired, network)?;
    let options = CreateContainerOptionsBuilder::new().name(&name::container(desired.id)).build();
    let docker = client.docker()?;
    let mut pulled = false;
    for _ in 0..MAX_ATTEMPTS {
        if let Some(observed) = find(client, desired.id).await? {
            return check_owner(mark, observed);
        }
        volumes::check_owner(client, mark, desired).await?;
        model::fault_point!("docker::container::before");
        let created = docker.create_container(Some(options.clone()), body.clone()).await;
        model::fault_point!("docker::container::made", Err(Error::Timeout("the answer was lost".to_owned())));
        match created.map_err(CallError::from) {
            Ok(_) => {}
            // The name is taken by a container that is not visible yet, or any more.
            Err(CallError::Response(409, _)) => tokio::time::sleep(POLL_INTERVAL).await,
            Err(CallError::Response(404, message)) if pulled => return Err(Error::Refused(message)),
            Err(CallError::Response(404, message)) => {
                images::pull_if_missing(&docker, body.image.as_deref().unwrap_or_default(), message).await?;
                pulled = true;
            }
            Err(failure) => return Err(failure.into()),
        }
    }
    Err(Error::Busy {
        reason: format!("the name of container {} is in use by a container that is being created or removed", desired.id),
        retry_after: RETRY_AFTER,
    })
}

/// Removes a container by Docker's ID. A missing container is not an error.
pub(crate) async fn remove(client: &Client, external_id: &str) -> Result<(), Error> {
    let options = RemoveContainerOptionsBuilder::new().force(true).v(true).build();
    let removed = client.docker()?.remove_container(external_id, Some(options)).await;
    model::fault_point!("docker::container::removed", Err(Error::Timeout("the answer was lost".to_owned())));
    match removed.map_err(CallError::from) {
        Ok(()) | Err(CallError::Response(404, _)) => Ok(()),
        Err(CallError::Response(409, reason)) => Err(Error::Busy { reason, retry_after: RETRY_AFTER }),
        Err(failure) => Err(failure.into()),
    }
}

/// Removes all containers with the cluster's label, even those with invalid other labels, and returns their number.
pub(crate) async fn sweep(client: &Client, cluster: ClusterId) -> Result<usize, Error> {
    let reported = tagged(client, cluster).await?;
    let ids: Vec<String> = reported.into_iter().filter_map(|reported| reported.id).collect();
    let count = ids.len();
    let remove = |id: String| async move { remove(client, &id).await };
    stream::iter(ids).map(remove).buffer_unordered(CONCURRENCY).try_collect::<Vec<()>>().await?;
    Ok(count)
}

/// Lists the containers of all clusters.
pub(crate) async fn list_tagged(client: &Client) -> Result<Vec<TaggedResource>, Error> {
    let options = ListContainersOptionsBuilder::new().all(true).filters(&name::of_any_cluster()).build();
    let reported = client.docker()?.list_containers(Some(options)).await.map_err(|failure| Error::from(CallError::from(failure)))?;
    let row = |reported: ContainerSummary| {
        let cluster = reported.labels?.get(mark::CLUSTER)?.parse().ok()?;
        let name = reported.names.unwrap_or_default().first().map(|name| name.trim_start_matches('/').to_owned());
        Some(TaggedResource { cluster, what: "container", name: name.unwrap_or_default(), id: reported.id? })
    };
    Ok(reported.into_iter().filter_map(row).collect())
}

async fn tagged(client: &Client, cluster: ClusterId) -> Result<Vec<ContainerSummary>, Error> {
    let options = ListContainersOptionsBuilder::new().all(true).filters(&name::of_cluster(cluster)).build();
    client.docker()?.list_containers(Some(options)).await.map_err(|failure| CallError::from(failure).into())
}

/// Returns `None` if the container does not exist, and `Some(None)` if it is not ours.
async fn inspect(client: &Client, name: &str) -> Result<Option<Option<ObservedContainer>>, Error> {
    match client.docker()?.inspect_container(name, None).await.map_err(CallError::from) {
        Ok(reported) => Ok(Some(observe::container(reported))),
        Err(CallError::Response(404, _)) => Ok(None),
        Err(failure) => Err(failure.into()),
    }
}
