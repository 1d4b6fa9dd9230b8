//! Gives each Kubernetes stack of the fake cloud an API, as its masters would: with the cluster's CA, and all
//! its servers as ready nodes.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    net::Ipv4Addr,
};

use super::{
    Tls,
    cloud::{Cloud, Server, Stack},
    kubernetes::{FakeKubernetes, Kubernetes, Node},
};
use crate::Error;

/// The running APIs with their nodes, and CA, by the ID of their stack.
#[derive(Debug, Default)]
pub struct Masters {
    apis: BTreeMap<String, (FakeKubernetes, Option<Vec<Node>>, String)>,
}

impl Masters {
    /// Starts, updates and stops APIs to match the stacks.
    pub fn reconcile(&mut self, cloud: &mut Cloud) -> Result<(), Error> {
        self.apis.retain(|id, _| cloud.stacks_mut().any(|stack| stack.id == *id));
        for stack in cloud.stacks_mut() {
            let [Some(certificate), Some(key)] =
                ["ca_certificate", "ca_key"].map(|name| stack.parameters.get(name)?.as_str())
            else {
                continue;
            };
            let (api, registered, authority) = match self.apis.entry(stack.id.clone()) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => entry.insert((FakeKubernetes::start()?, None, String::new())),
            };
            if authority != certificate {
                api.listener.set_tls(&Tls::issue(certificate, key, Ipv4Addr::LOCALHOST.into())?)?;
                certificate.clone_into(authority);
            }
            stack.api_address = Some(api.listener.url());
            let nodes = nodes(stack);
            if registered.as_ref() != Some(&nodes) {
                api.with(|kubernetes| {
                    kubernetes.set_nodes(&nodes);
                    report_versions(kubernetes, &nodes);
                });
                *registered = Some(nodes);
            }
        }
        Ok(())
    }

    /// Returns the API at this URL.
    pub fn api(&self, url: &str) -> Option<&FakeKubernetes> {
        self.apis.values().map(|(api, ..)| api).find(|api| api.listener.url() == url)
    }
}

/// A node whose image has a name such as `kubernetes-v1.34.3` reports that version. So does the API of such a
/// master.
fn report_versions(kubernetes: &mut Kubernetes, nodes: &[Node]) {
    for Node { name, boot: image, .. } in nodes {
        let Some((_, number)) = image.split_once("-v1.") else { continue };
        let version = format!("v1.{number}");
        let status = serde_json::json!({"status": {"nodeInfo": {"kubeletVersion": version}}});
        kubernetes.patch(&format!("/api/v1/nodes/{name}"), &status);
        if name.starts_with("master") {
            kubernetes.release = version;
        }
    }
}

fn nodes(stack: &Stack) -> Vec<Node> {
    let node = |(name, server): (String, &Server)| Node {
        name,
        uid: server.id.clone(),
        address: Some(server.address.clone()),
        boot: server.image.clone(),
    };
    stack.named_servers().map(node).collect()
}
