//! Reads a cluster's resources in the cloud.

use adoption::{Evidence, Resource};
use openstack_client::{Collection, Error, Session, Target};
use serde::Deserialize;
use serde_json::Value;

/// Heat lists all projects' stacks for an administrator. The route of one stack would redirect.
pub(super) async fn read_stack(session: &Session, id: &str, evidence: &mut Evidence) -> Result<(), Error> {
    #[derive(Deserialize)]
    struct List {
        stacks: Vec<Value>,
    }
    let List { stacks } = session.get(Target::HEAT, &format!("/stacks?id={id}")).await?;
    stacks.iter().filter(|stack| stack["id"] == id).for_each(|stack| evidence.add_resource(Resource::Stack, stack));
    Ok(())
}

pub(super) async fn read_resources(session: &Session, evidence: &mut Evidence) -> Result<(), Error> {
    let servers = evidence.servers();
    for (kind, id) in evidence.shared_resources().into_iter().chain(servers.iter().map(|id| (Resource::Server, id.clone()))) {
        let collection = match kind {
            Resource::Network => Collection::NETWORKS,
            Resource::Subnet => Collection::SUBNETS,
            Resource::Router => Collection::ROUTERS,
            Resource::SecurityGroup => Collection::SECURITY_GROUPS,
            Resource::Balancer => Collection::BALANCERS,
            Resource::Server => Collection::SERVERS,
            Resource::Stack | Resource::Port | Resource::FloatingIp => continue,
        };
        collection.show(session, &id, "").await?.iter().for_each(|found| evidence.add_resource(kind, found));
    }
    for server in &servers {
        Collection::PORTS.with(session, "device_id", server).await?.iter().for_each(|port| evidence.add_resource(Resource::Port, port));
    }
    let host = evidence.only("Cluster")["spec"]["controlPlaneEndpoint"]["host"].as_str();
    if let Some(host) = host.filter(|host| host.parse::<std::net::Ipv4Addr>().is_ok()) {
        let addresses = Collection::FLOATING_IPS.with(session, "floating_ip_address", host).await?;
        addresses.iter().for_each(|address| evidence.add_resource(Resource::FloatingIp, address));
    }
    Ok(())
}
