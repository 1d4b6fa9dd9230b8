//! Creates, lists and removes a cluster's network.
//!
//! Docker allows duplicate network names, but not duplicate bridge interface names. So the interface is also
//! named after the cluster, and the loser of a race adopts the winner's network. Keeping the oldest would not
//! suffice: a network gets its timestamp before it is visible, so two callers could keep different ones.
//!
//! If several networks carry the label anyway (created by hand, or on an engine without that rule), the
//! oldest stays and unused younger ones are removed.

use std::time::Duration;

use bollard::{
    models::{Ipam, IpamConfig, Network, NetworkCreateRequest},
    query_parameters::ListNetworksOptionsBuilder,
};
use drivers_core::{Error, Mark, TaggedResource, mark};
use model::{id::ClusterId, network::Cidr};

use crate::docker::{
    client::{CallError, Client},
    name,
};

/// The option that names the bridge interface.
const INTERFACE: &str = "com.docker.network.bridge.name";
const MTU_OPTION: &str = "com.docker.network.driver.mtu";
/// Docker assumes 1500, but the tunnels of a cloud leave less, and it then drops large packets.
const MTU: &str = "1400";
/// Attempts after conflicts, before the create fails as busy.
const MAX_ATTEMPTS: u32 = 15;
/// Pause between those attempts.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A cluster's network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// Docker's ID.
    pub id: String,
    /// The epoch under which it was created.
    pub epoch: Option<u64>,
    created: Option<jiff::Timestamp>,
}

/// Lists the networks with the cluster's label, oldest first.
pub async fn list(client: &Client, cluster: ClusterId) -> Result<Vec<Found>, Error> {
    let options = ListNetworksOptionsBuilder::new().filters(&name::of_cluster(cluster)).build();
    let reported = client.docker()?.list_networks(Some(options)).await.map_err(CallError::from)?;
    let mut found: Vec<Found> = reported.into_iter().filter_map(read).collect();
    // A network with an unparsable timestamp counts as the youngest.
    found.sort_by(|a, b| {
        (a.created.is_none(), a.created, &a.id).cmp(&(b.created.is_none(), b.created, &b.id))
    });
    Ok(found)
}

/// Lists the networks of all clusters.
pub async fn list_tagged(client: &Client) -> Result<Vec<TaggedResource>, Error> {
    let options = ListNetworksOptionsBuilder::new().filters(&name::of_any_cluster()).build();
    let reported = client.docker()?.list_networks(Some(options)).await.map_err(CallError::from)?;
    let row = |reported: Network| {
        let cluster = reported.labels?.get(mark::CLUSTER)?.parse().ok()?;
        Some(TaggedResource {
            cluster,
            what: "network",
            name: reported.name.unwrap_or_default(),
            id: reported.id?,
        })
    };
    Ok(reported.into_iter().filter_map(row).collect())
}

/// Creates or adopts the cluster's network.
pub async fn create(client: &Client, mark: &Mark) -> Result<Found, Error> {
    create_as(client, mark, spec(mark)).await
}

/// Creates or adopts the network on a cluster's own node.
pub(super) async fn create_on_node(client: &Client, mark: &Mark, range: Cidr) -> Result<Found, Error> {
    create_as(client, mark, on_nodes(spec(mark), range)).await
}

/// Returns the request for the network that spans a swarm.
pub(crate) fn overlay(mark: &Mark, range: Cidr) -> NetworkCreateRequest {
    on_nodes(NetworkCreateRequest { driver: Some("overlay".to_owned()), options: None, ..spec(mark) }, range)
}

/// A range that a swarm chooses may be that of its own nodes.
fn on_nodes(mut request: NetworkCreateRequest, range: Cidr) -> NetworkCreateRequest {
    request.options.get_or_insert_default().insert(MTU_OPTION.to_owned(), MTU.to_owned());
    let config = IpamConfig { subnet: Some(range.trunc().to_string()), ..IpamConfig::default() };
    NetworkCreateRequest { ipam: Some(Ipam { config: Some(vec![config]), ..Ipam::default() }), ..request }
}

async fn create_as(client: &Client, mark: &Mark, request: NetworkCreateRequest) -> Result<Found, Error> {
    let docker = client.docker()?;
    let mut last = String::new();
    for _ in 0..MAX_ATTEMPTS {
        let mut found = list(client, mark.cluster).await?.into_iter();
        if let Some(oldest) = found.next() {
            return remove_duplicates(client, oldest, found).await;
        }
        model::fault_point!("docker::network::before");
        let created = docker.create_network(request.clone()).await;
        model::fault_point!("docker::network::made", Err(Error::Timeout("the answer was lost".to_owned())));
        match created.map_err(CallError::from) {
            Ok(_) => {}
            // The interface or the name is taken by a network that is not visible yet, or any more.
            Err(CallError::Response(403 | 409, message)) => {
                last = message;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            // The request refers to nothing that could be missing, so the engine's address pools are
            // exhausted.
            Err(CallError::Response(404, message)) => return Err(Error::Refused(message)),
            Err(failure) => return Err(failure.into()),
        }
    }
    Err(Error::Busy {
        reason: format!("failed to create or find the cluster's network: {last}"),
        retry_after: POLL_INTERVAL,
    })
}

fn spec(mark: &Mark) -> NetworkCreateRequest {
    NetworkCreateRequest {
        name: name::network(mark.cluster),
        driver: Some("bridge".to_owned()),
        labels: Some(mark.labels().into_iter().map(|(key, value)| (key.to_owned(), value)).collect()),
        options: Some([(INTERFACE.to_owned(), name::interface(mark.cluster))].into()),
        ..NetworkCreateRequest::default()
    }
}

/// Removes unused duplicates and returns the oldest network.
async fn remove_duplicates(
    client: &Client,
    oldest: Found,
    others: impl Iterator<Item = Found>,
) -> Result<Found, Error> {
    for younger in others {
        match remove(client, &younger.id).await {
            Ok(()) | Err(Error::Refused(_) | Error::State(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(oldest)
}

/// Removes a network by Docker's ID. A missing network is not an error; Docker refuses to remove one with
/// running containers.
pub async fn remove(client: &Client, id: &str) -> Result<(), Error> {
    match client.docker()?.remove_network(id).await.map_err(CallError::from) {
        Ok(()) | Err(CallError::Response(404, _)) => Ok(()),
        Err(failure) => Err(failure.into()),
    }
}

fn read(reported: Network) -> Option<Found> {
    let labels = reported.labels.unwrap_or_default();
    let epoch = labels.get(mark::EPOCH).and_then(|epoch| epoch.parse().ok());
    Some(Found {
        id: reported.id?,
        epoch,
        created: reported.created.and_then(|created| created.parse().ok()),
    })
}
