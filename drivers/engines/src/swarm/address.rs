//! Addresses of the engines on a swarm's other nodes.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use bollard::models::Node;
use drivers_core::{DesiredCluster, Error, ledger::LedgerHandle};
use http::uri::Authority;
use manifest::AddressPolicy;
use model::id::ClusterId;

use crate::docker::{Client, DockerConnector};

/// The nodes' addresses in the cluster's records, by their names.
type Recorded = BTreeMap<String, String>;

/// Gives the clients for the engines on one swarm's nodes.
#[derive(Clone, Debug)]
pub(super) struct NodeClients {
    connector: Arc<DockerConnector>,
    cluster: ClusterId,
    /// Has no store if the members reach the addresses that the swarm reports.
    records: LedgerHandle,
}

impl NodeClients {
    /// Only a swarm in a cloud has a ledger.
    pub(super) fn new(connector: Arc<DockerConnector>, cluster: &DesiredCluster) -> Self {
        // The members then have a route to the private network, and need none to the floating IPs.
        let records =
            if cluster.has_private_balancer() { LedgerHandle::default() } else { cluster.ledger.clone() };
        Self { connector, cluster: cluster.id, records }
    }

    /// Scans the cluster's nodes, so a call that needs no node's engine leaves it out.
    pub(super) async fn recorded(&self) -> Result<Recorded, Error> {
        let Ok(store) = self.records.store() else { return Ok(Recorded::new()) };
        store.node_addresses(self.cluster).await
    }

    /// Returns `None` if the node has no usable address.
    pub(super) fn of(
        &self,
        manager: &Client,
        node: &Node,
        recorded: &Recorded,
    ) -> Result<Option<Arc<Client>>, Error> {
        let address = host_of(node, recorded).and_then(|host| node_endpoint(manager.address(), host));
        address.map(|address| self.connector.client(&address, manager.access())).transpose()
    }
}

/// Prefers the recorded address, because a swarm in a cloud knows only those of its private network.
fn host_of<'a>(node: &'a Node, recorded: &'a Recorded) -> Option<&'a str> {
    let name = node.description.as_ref().and_then(|description| description.hostname.as_ref());
    let reported = node.status.as_ref().and_then(|status| status.addr.as_ref());
    name.and_then(|name| recorded.get(name)).or(reported).map(String::as_str)
}

/// Returns the Docker address of another node, with the manager's scheme and port. The tenant controls the
/// manager that reports `host`, so it must be an IP address, and may be a loopback address only if the
/// manager's is.
fn node_endpoint(manager: &str, host: &str) -> Option<String> {
    let (scheme, authority) =
        manager.split_once("://").filter(|(scheme, _)| matches!(*scheme, "tcp" | "http" | "https"))?;
    let port = authority.parse::<Authority>().ok()?.port_u16()?;
    let host: IpAddr = host.parse().ok()?;
    let both_loopback =
        host.is_loopback() && authority.parse::<SocketAddr>().is_ok_and(|manager| manager.ip().is_loopback());
    (both_loopback || AddressPolicy::default().allows(host))
        .then(|| format!("{scheme}://{}", SocketAddr::new(host, port)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_address_uses_the_managers_scheme_and_port() {
        assert_eq!(node_endpoint("tcp://10.0.0.1:2375", "10.0.0.2").as_deref(), Some("tcp://10.0.0.2:2375"));
        assert_eq!(node_endpoint("http://host:80", "fd00::2").as_deref(), Some("http://[fd00::2]:80"));
        assert_eq!(
            node_endpoint("https://10.0.0.1:2376", "10.0.0.2").as_deref(),
            Some("https://10.0.0.2:2376")
        );
        for (manager, host) in [("unix:///run/docker.sock", "10.0.0.2"), ("tcp://10.0.0.1:2375", "")] {
            assert_eq!(node_endpoint(manager, host), None);
        }
    }

    #[test]
    fn a_node_is_reached_at_its_recorded_address_or_else_at_the_reported_one() {
        let recorded = BTreeMap::from([("minion-000000".to_owned(), "203.0.113.7".to_owned())]);
        for (name, expected) in [("minion-000000", "203.0.113.7"), ("minion-000001", "10.0.0.5")] {
            let node = serde_json::json!({"Description": {"Hostname": name}, "Status": {"Addr": "10.0.0.5"}});
            assert_eq!(host_of(&serde_json::from_value(node).unwrap(), &recorded), Some(expected));
        }
    }

    #[test]
    fn only_a_load_balancer_without_a_floating_ip_shows_a_route_to_the_private_network() {
        for (has_balancer, label, expected) in
            [(true, "false", true), (true, "true", false), (false, "false", false)]
        {
            let mut cluster = DesiredCluster::default();
            cluster.spec.master_lb_enabled = has_balancer;
            cluster.spec.labels.insert("master_lb_floating_ip_enabled".to_owned(), label.to_owned());
            assert_eq!(cluster.has_private_balancer(), expected, "{has_balancer} {label}");
        }
    }

    #[test]
    fn a_manager_cannot_redirect_the_member_to_its_own_host() {
        for host in ["127.0.0.1", "::1", "::ffff:127.0.0.1", "0.0.0.0", "169.254.169.254", "localhost"] {
            assert_eq!(node_endpoint("tcp://10.0.0.1:2375", host), None, "{host}");
        }
        assert_eq!(node_endpoint("tcp://127.0.0.1:1", "127.0.0.2").as_deref(), Some("tcp://127.0.0.2:1"));
    }
}
