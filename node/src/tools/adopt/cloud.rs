//! Reads a cluster's resources in the cloud.

use std::net::Ipv4Addr;

use adoption::{
    Evidence, Resource,
    foreign::{self, Objects, Text, cluster_api::Machine, only, openstack::MagnumCluster},
};
use anyhow::{Context as _, Result};
use drivers_openstack::Listener;
use http::{HeaderName, HeaderValue, Method};
use input::percent::encoded;
use openstack_client::{Collection, Error, Session, Target};
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize)]
struct StackList {
    stacks: Vec<Value>,
}

#[derive(Deserialize)]
struct KeyPairResponse {
    keypair: KeyPair,
}

#[derive(Deserialize)]
struct KeyPair {
    public_key: String,
}

/// Heat lists all projects' stacks for an administrator. The route of one stack would redirect.
pub(super) async fn stack(session: &Session, id: &str) -> Result<Option<Value>> {
    let StackList { stacks } = session.get(Target::HEAT, &format!("/stacks?id={id}")).await?;
    Ok(stacks.into_iter().find(|stack| stack["id"] == id))
}

/// Adds the resources that the objects name, the servers' ports, and the listener and the floating IP of the API.
pub(super) async fn read_resources(
    session: &Session,
    objects: &Objects,
    evidence: &mut Evidence,
) -> Result<()> {
    let servers = Vec::from_iter(objects.machines.iter().filter_map(Machine::server));
    let mut named = Vec::new();
    if let Some(infrastructure) = only(&objects.openstack_clusters) {
        named.extend(infrastructure.shared_resources());
    }
    named.extend(objects.server_groups().into_iter().map(|id| (Resource::ServerGroup, id)));
    named.extend(servers.iter().map(|id| (Resource::Server, *id)));
    for (kind, id) in named {
        let collection = match kind {
            Resource::Network => Collection::NETWORKS,
            Resource::Subnet => Collection::SUBNETS,
            Resource::Router => Collection::ROUTERS,
            Resource::SecurityGroup => Collection::SECURITY_GROUPS,
            Resource::Balancer => Collection::BALANCERS,
            Resource::Server => Collection::SERVERS,
            Resource::ServerGroup => Collection::SERVER_GROUPS,
            Resource::Stack | Resource::Port | Resource::Listener | Resource::FloatingIp => continue,
        };
        if let Some(found) = collection.show(session, id, "").await? {
            evidence.add_resource(kind, &found);
        }
    }
    for server in servers {
        for port in Collection::PORTS.with(session, "device_id", server).await? {
            evidence.add_resource(Resource::Port, &port);
        }
    }
    let Some(cluster) = only(&objects.clusters) else { return Ok(()) };
    let of_balancer =
        only(&objects.openstack_clusters).map(|found| &found.status.api_server_load_balancer.id);
    if let Some(balancer) = of_balancer.and_then(Text::get)
        && let Some(port) = cluster.spec.control_plane_endpoint.port
        && let Some(Listener { id, allowed_cidrs, .. }) = Listener::find(session, balancer, port).await?
    {
        evidence.add_resource(Resource::Listener, &json!({"id": id, "allowed_cidrs": allowed_cidrs}));
    }
    let host = cluster.spec.control_plane_endpoint.host.as_str();
    if host.parse::<Ipv4Addr>().is_ok() {
        for address in Collection::FLOATING_IPS.with(session, "floating_ip_address", host).await? {
            evidence.add_resource(Resource::FloatingIp, &address);
        }
    }
    Ok(())
}

/// Reads the key pair of a cluster's creator, as an administrator may from version 2.10 of Nova's API.
pub(super) async fn public_key(session: &Session, cluster: &MagnumCluster) -> Result<Option<String>> {
    let Some(name) = cluster.keypair.get() else { return Ok(None) };
    let Some(user) = cluster.user_id.get() else { return Ok(None) };
    let version = (HeaderName::from_static("x-openstack-nova-api-version"), HeaderValue::from_static("2.10"));
    let path = format!("/os-keypairs/{}?user_id={}", encoded(name), encoded(user));
    let response = session.ask(Target::NOVA, Method::GET, &path, None, &[version]).await?;
    match response.status.as_u16() {
        404 => Ok(None),
        200 => {
            let title = format!("Nova's response for the key pair {name}");
            let body =
                serde_json::from_slice(&response.body).with_context(|| format!("{title} is no JSON"))?;
            let KeyPairResponse { keypair } = foreign::parse(&title, &body)?;
            Ok(Some(keypair.public_key))
        }
        status => {
            let service = Target::NOVA.name.to_owned();
            Err(Error::Refused { service, status, message: response.message() }.into())
        }
    }
}

/// Whether any project has a server that the members have created for this cluster.
pub(super) async fn has_marked_server(session: &Session, cluster: &str) -> Result<bool> {
    let name = format!("^jeroboam-{cluster}-");
    let servers = Collection::SERVERS.list(session, &[("all_tenants", "true"), ("name", &name)]).await?;
    let is_marked =
        |server: &Value| server["name"].as_str().is_some_and(|found| found.starts_with(&name[1..]));
    Ok(servers.iter().any(is_marked))
}
