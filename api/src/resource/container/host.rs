//! The hosts on which containers publish their ports.

use std::collections::{BTreeMap, btree_map::Entry};

use model::{
    View,
    cluster::Cluster,
    command::ContainerCreate,
    container::{Container, port::ASSIGNED, serving::Endpoint},
    member, node,
};

use crate::{auth::Identity, error::Error, resource::cluster::driver::capabilities, rest::call::Call};

/// Protects the ports of a member's host, if the new container publishes its own there.
///
/// # Errors
/// 403 if it names a member's port, or if a Keystone tenant names a port that another service of that host
/// may need.
pub(super) fn protect(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    cluster: &Cluster,
    create: &mut ContainerCreate,
) -> Result<(), Error> {
    if create.spec.ports.is_empty()
        || !capabilities(call, &cluster.driver).is_some_and(|driver| driver.shares_host(&cluster.coe))
    {
        return Ok(());
    }
    let addresses =
        member::query::all(view)?.into_iter().flat_map(|member| [member.api_address, member.peer_address]);
    let recorded = addresses.filter_map(|address| address.rsplit(':').next()?.parse::<u16>().ok());
    let reserved = std::collections::BTreeSet::from_iter(
        recorded.chain(call.app.settings.own_ports.iter().copied()).map(u32::from),
    );
    let is_tenant = matches!(call.app.identity, Identity::Keystone(_)) && !call.admin;
    let named = create.spec.ports.iter().filter(|port| port.host_port != 0);
    for number in named.flat_map(|port| port.host_port..port.host_port + create.spec.replica_count()) {
        if is_tenant && !ASSIGNED.contains(&number) {
            let (first, last) = ASSIGNED.into_inner();
            return Err(Error::forbidden(format!(
                "this cluster runs on a member's host; host_port must be from {first} to {last}, or omitted"
            )));
        }
        if reserved.contains(&number) {
            return Err(Error::forbidden(format!(
                "a member uses the host port {number}; choose another, or omit host_port"
            )));
        }
    }
    create.shares_host = true;
    create.reserved_ports = reserved.into_iter().collect();
    Ok(())
}

/// Replaces the addresses by which a swarm knows its nodes with the recorded ones, which are their floating
/// IPs if they have any.
pub(super) fn locate(view: &(impl View + ?Sized), containers: &mut [Container]) -> Result<(), Error> {
    let mut clusters = BTreeMap::new();
    for container in containers {
        let cluster = container.cluster;
        for endpoint in on_nodes(container) {
            let nodes = match clusters.entry(cluster) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(unknown) => unknown.insert(node::query::addresses(view, cluster)?),
            };
            if let Some(address) = nodes.get(&endpoint.node) {
                endpoint.host.clone_from(address);
            }
        }
    }
    Ok(())
}

/// Returns the endpoints that name a node of their cluster.
pub(super) fn on_nodes(container: &mut Container) -> impl Iterator<Item = &mut Endpoint> {
    container
        .serving
        .iter_mut()
        .flat_map(|serving| &mut serving.endpoints)
        .filter(|endpoint| !endpoint.node.is_empty())
}
