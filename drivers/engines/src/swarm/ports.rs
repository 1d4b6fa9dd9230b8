//! The nodes on which services publish their ports.

use bollard::models::{Node, NodeSpecAvailabilityEnum as Availability};
use drivers_core::{DesiredContainer, Error, ObservedContainer};
use model::container::serving::Endpoint;

use super::services::manager_error;
use crate::docker::Client;

async fn nodes(manager: &Client) -> Result<Vec<Node>, Error> {
    manager.docker()?.list_nodes(None).await.map_err(|failure| manager_error(failure.into()))
}

/// Refuses replicas that would wait forever for a node on which their port is free.
pub(super) async fn check_room(manager: &Client, desired: &DesiredContainer) -> Result<(), Error> {
    let wanted = desired.spec.replica_count();
    if desired.spec.ports.is_empty() || wanted == 1 {
        return Ok(());
    }
    let is_active =
        |node: &&Node| node.spec.as_ref().and_then(|spec| spec.availability) == Some(Availability::ACTIVE);
    let active = nodes(manager).await?.iter().filter(is_active).count();
    if u32::try_from(active).is_ok_and(|active| active < wanted) {
        return Err(Error::Refused(format!(
            "{wanted} replicas with published ports need as many nodes, but the swarm has {active}"
        )));
    }
    Ok(())
}

/// Replaces the node IDs in the containers' endpoints with the nodes' names and addresses.
pub(super) async fn locate(manager: &Client, containers: Vec<&mut ObservedContainer>) -> Result<(), Error> {
    let serving = containers.into_iter().filter_map(|container| container.serving.as_mut());
    let endpoints: Vec<&mut Endpoint> = serving.flat_map(|serving| &mut serving.endpoints).collect();
    if endpoints.is_empty() {
        return Ok(());
    }
    let nodes = nodes(manager).await?;
    for endpoint in endpoints {
        let node = nodes.iter().find(|node| node.id.as_ref() == Some(&endpoint.node));
        let address =
            node.and_then(|node| node.status.as_ref()?.addr.as_ref()?.parse::<std::net::IpAddr>().ok());
        // Some managers know themselves only as 0.0.0.0.
        endpoint.host = match address {
            Some(address) if !address.is_unspecified() => address.to_string(),
            _ => manager.host(),
        };
        let name = node.and_then(|node| node.description.as_ref()?.hostname.as_deref()).unwrap_or_default();
        endpoint.node = name.chars().take(255).collect();
    }
    Ok(())
}
