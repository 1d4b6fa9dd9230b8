//! Reads a cluster's resources in the cloud.

use adoption::{Evidence, Resource};
use http::{HeaderName, HeaderValue, Method};
use input::percent::encoded;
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
    stacks
        .iter()
        .filter(|stack| stack["id"] == id)
        .for_each(|stack| evidence.add_resource(Resource::Stack, stack));
    Ok(())
}

pub(super) async fn read_resources(session: &Session, evidence: &mut Evidence) -> Result<(), Error> {
    let servers = evidence.servers();
    let groups = evidence.server_groups().into_iter().map(|id| (Resource::ServerGroup, id));
    for (kind, id) in evidence
        .shared_resources()
        .into_iter()
        .chain(groups)
        .chain(servers.iter().map(|id| (Resource::Server, id.clone())))
    {
        let collection = match kind {
            Resource::Network => Collection::NETWORKS,
            Resource::Subnet => Collection::SUBNETS,
            Resource::Router => Collection::ROUTERS,
            Resource::SecurityGroup => Collection::SECURITY_GROUPS,
            Resource::Balancer => Collection::BALANCERS,
            Resource::Server => Collection::SERVERS,
            Resource::ServerGroup => Collection::SERVER_GROUPS,
            Resource::Stack | Resource::Port | Resource::FloatingIp => continue,
        };
        collection.show(session, &id, "").await?.iter().for_each(|found| evidence.add_resource(kind, found));
    }
    for server in &servers {
        Collection::PORTS
            .with(session, "device_id", server)
            .await?
            .iter()
            .for_each(|port| evidence.add_resource(Resource::Port, port));
    }
    let host = evidence.only("Cluster")["spec"]["controlPlaneEndpoint"]["host"].as_str();
    if let Some(host) = host.filter(|host| host.parse::<std::net::Ipv4Addr>().is_ok()) {
        let addresses = Collection::FLOATING_IPS.with(session, "floating_ip_address", host).await?;
        addresses.iter().for_each(|address| evidence.add_resource(Resource::FloatingIp, address));
    }
    Ok(())
}

/// Reads the key pair of a cluster's creator, as an administrator may from version 2.10 of Nova's API.
pub(super) async fn public_key(session: &Session, cluster: &Value) -> Result<Option<String>, Error> {
    let Some((name, user)) =
        cluster["keypair"].as_str().zip(cluster["user_id"].as_str()).filter(|(name, _)| !name.is_empty())
    else {
        return Ok(None);
    };
    let version = (HeaderName::from_static("x-openstack-nova-api-version"), HeaderValue::from_static("2.10"));
    let response = session
        .ask(
            Target::NOVA,
            Method::GET,
            &format!("/os-keypairs/{}?user_id={}", encoded(name), encoded(user)),
            None,
            &[version],
        )
        .await?;
    match response.status.as_u16() {
        404 => Ok(None),
        200 => {
            Ok(serde_json::from_slice::<Value>(&response.body).unwrap_or_default()["keypair"]["public_key"]
                .as_str()
                .map(str::to_owned))
        }
        status => {
            Err(Error::Refused { service: Target::NOVA.name.to_owned(), status, message: response.message() })
        }
    }
}
