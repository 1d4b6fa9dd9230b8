//! Volumes of containers in a swarm.
//!
//! A swarm neither tracks nor moves volumes, so a container with volumes is pinned to a node at creation, and
//! waits while that node is down. Volumes are removed through each node's own engine, as for exec; those on
//! an unreachable node stay until the node is deleted.
//!
//! Named volumes are rejected, because each node would have its own copy. Cinder volumes are attached to the
//! node that is chosen here, before the container is created.

use std::{sync::Arc, time::Duration};

use bollard::models::{NodeSpecAvailabilityEnum as Availability, NodeState};
use drivers_core::{DesiredContainer, Error, Mark};
use model::id::ContainerId;
use tokio::time::Instant;

use super::{address::NodeClients, nodes::own_id, services::manager_error};
use crate::docker::{Client, volumes, with_timeout};

/// Timeout for a call to one node.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause between attempts to remove a volume that a stopping container still uses.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Backoff while no suitable node is available.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// A ready node and the client for its engine.
struct Machine {
    id: String,
    name: String,
    takes_work: bool,
    engine: Arc<Client>,
}

/// Lists the ready nodes that have a usable address, ordered by ID.
async fn machines(manager: &Arc<Client>, clients: &NodeClients) -> Result<Vec<Machine>, Error> {
    let docker = manager.docker()?;
    let own = own_id(manager).await?;
    let nodes = docker.list_nodes(None).await.map_err(|failure| manager_error(failure.into()))?;
    let recorded = clients.recorded().await?;
    let mut machines = Vec::with_capacity(nodes.len());
    for node in nodes {
        if node.status.as_ref().and_then(|status| status.state) != Some(NodeState::READY) {
            continue;
        }
        let Some(id) = node.id.clone() else { continue };
        let engine = if own.as_ref() == Some(&id) {
            Arc::clone(manager)
        } else {
            let Some(client) = clients.of(manager, &node, &recorded)? else { continue };
            client
        };
        let takes_work = node.spec.and_then(|desired| desired.availability) == Some(Availability::ACTIVE);
        let name = node.description.and_then(|description| description.hostname).unwrap_or_default();
        machines.push(Machine { id, name, takes_work, engine });
    }
    machines.sort_by(|a, b| a.id.cmp(&b.id));
    Ok(machines)
}

/// Chooses the node that has the container's volumes, or else spreads containers by their ID. Returns `None`
/// if it has no volumes.
async fn choose_node(
    manager: &Arc<Client>,
    clients: &NodeClients,
    desired: &DesiredContainer,
) -> Result<Option<Machine>, Error> {
    if desired.spec.volumes.is_empty() {
        return Ok(None);
    }
    if desired.spec.volumes.iter().any(|volume| volume.name.is_some()) {
        let message = "named volumes are not supported in swarm mode, because each node would have its own \
                       copy; omit the name";
        return Err(Error::Refused(message.to_owned()));
    }
    let mut machines = machines(manager, clients).await?;
    if let Some(name) = &desired.machine {
        let away = || Error::Busy {
            reason: format!("node {name}, which has the container's volumes, is down"),
            retry_after: RETRY_AFTER,
        };
        return machines.into_iter().find(|machine| machine.name == *name).map(Some).ok_or_else(away);
    }
    machines.retain(|machine| machine.takes_work);
    if machines.is_empty() {
        let reason = "the swarm has no active node with a reachable engine".to_owned();
        return Err(Error::Busy { reason, retry_after: RETRY_AFTER });
    }
    let number = desired.id.bytes().last().map_or(0, |byte| usize::from(*byte));
    Ok(Some(machines.swap_remove(number % machines.len())))
}

/// Returns the swarm ID of the chosen node.
pub(super) async fn place(
    manager: &Arc<Client>,
    clients: &NodeClients,
    desired: &DesiredContainer,
) -> Result<Option<String>, Error> {
    Ok(choose_node(manager, clients, desired).await?.map(|machine| machine.id))
}

/// Returns the host name of the chosen node.
pub(super) async fn home(
    manager: &Arc<Client>,
    clients: &NodeClients,
    desired: &DesiredContainer,
) -> Result<Option<String>, Error> {
    Ok(choose_node(manager, clients, desired).await?.map(|machine| machine.name))
}

/// Removes a removed container's volumes from all reachable nodes, and waits until `end` for volumes in use.
pub(super) async fn clear(
    manager: &Arc<Client>,
    clients: &NodeClients,
    mark: &Mark,
    id: ContainerId,
    end: Instant,
) -> Result<(), Error> {
    for machine in machines(manager, clients).await? {
        loop {
            let clear = volumes::clear(&machine.engine, mark, id);
            match with_timeout(NODE_TIMEOUT, "remove the volumes", clear).await {
                Err(Error::Busy { .. }) if Instant::now() < end => tokio::time::sleep(POLL_INTERVAL).await,
                Ok(()) | Err(Error::Broken(_) | Error::Timeout(_)) => break,
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}
