//! Calls a cluster's API as its owner would: at the recorded address, with a certificate of the cluster's CA.

use std::time::Duration;

use adoption::{
    Evidence,
    description::{OWNER, OWNER_ANNOTATION, autoscaler_paths},
    foreign::kubernetes::{self, COMPONENTS, ConfigMap, Node, StaticPod},
};
use anyhow::{Result, anyhow};
use certificates::CertificateAuthority;
use drivers_cloud::addresses;
use drivers_core::{
    Access, Identity, Mark,
    engine::{Drain, NodeDrain},
    limit,
    untrusted::select::Fields,
};
use drivers_engines::kubernetes::{
    Client,
    client::{Payload, with_timeout},
    drain::drain,
    list::list_all,
    observe::is_uninitialized,
};
use http::Method;
use input::percent::encoded;
use raft::platform::{OsWallClock, WallClock as _};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use uuid::Uuid;

const FIELDS: Fields = Fields::new(&[
    &["taints", "key"],
    &["metadata", "name", "annotations", OWNER_ANNOTATION, "spec", "providerID"],
    &["status", "conditions", "type", "nodeInfo", "kubeletVersion"],
]);
const SYSTEM: &str = "/api/v1/namespaces/kube-system";

pub(super) struct Workload(Client);

impl Workload {
    /// A tenant can influence the address, so loopback is refused unless the management cluster is there too.
    pub(super) fn connect(
        address: &str,
        authority: &CertificateAuthority,
        management_host: &str,
        lifetime: Duration,
    ) -> Result<Self> {
        addresses::check_api("cluster", address, management_host)?;
        let user = certificates::Client {
            name: "jeroboam".to_owned(),
            organization: "system:masters".to_owned(),
            now_ms: OsWallClock.now_ms(),
            valid: lifetime,
        };
        let issued = authority.issue_client(&user)?;
        let identity =
            Identity::Certificate { key: issued.key.pem().to_owned(), certificate: issued.certificate_pem };
        let access = Access { authority: Some(authority.certificate_pem().to_owned()), identity };
        Ok(Self(Client::new(address, access)?))
    }

    async fn list_nodes(&self) -> Result<Vec<Value>> {
        let list = list_all(&self.0, "/api/v1/nodes?", FIELDS, |node| Some(node.clone()));
        Ok(with_timeout(limit::LOOK, "list the nodes", list).await?)
    }

    pub(super) async fn nodes(&self) -> Result<Vec<Node>> {
        let listed = self.list_nodes().await?;
        Ok(listed.iter().map(Node::parse).collect::<Result<_, _>>()?)
    }

    /// Returns the names of the Nodes that are ready, and that the cloud controller has initialized.
    pub(super) async fn serving_nodes(&self) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for object in self.list_nodes().await? {
            let node = Node::parse(&object)?;
            if node.is_ready() && !is_uninitialized(&object) {
                names.push(node.name);
            }
        }
        Ok(names)
    }

    async fn get<T: DeserializeOwned>(&self, kind: &str, path: &str) -> Result<Option<T>> {
        match with_timeout(limit::LOOK, "return an object", self.0.get(path)).await? {
            Some(object) => Ok(Some(kubernetes::parse(kind, &object)?)),
            None => Ok(None),
        }
    }

    /// Returns the YAML document under a key of one of the system's ConfigMaps; null if there is none.
    async fn document(&self, name: &str, key: &str) -> Result<Value> {
        let map: Option<ConfigMap> = self.get("ConfigMap", &format!("{SYSTEM}/configmaps/{name}")).await?;
        let Some(text) = map.and_then(|mut map| map.data.remove(key)) else { return Ok(Value::Null) };
        // The parser's message could quote the document.
        serde_saphyr::from_str(&text).map_err(|_| anyhow!("its ConfigMap {name} is no valid YAML"))
    }

    /// Adds its Nodes, and the settings with which the control plane really runs on these masters.
    pub(super) async fn read(&self, masters: &[&str], evidence: &mut Evidence) -> Result<()> {
        for node in self.nodes().await? {
            evidence.add_node(node);
        }
        evidence.configuration = self.document("kubeadm-config", "ClusterConfiguration").await?;
        for master in masters {
            for component in COMPONENTS {
                let path = format!("{SYSTEM}/pods/{component}-{}", encoded(master));
                if let Some(pod) = self.get::<Value>("Pod", &path).await? {
                    evidence.add_static_pod(StaticPod::parse(master, component, &pod)?);
                }
            }
        }
        Ok(())
    }

    /// Returns kube-proxy's configuration; null if it has none.
    pub(super) async fn proxy_configuration(&self) -> Result<Value> {
        self.document("kube-proxy", "config.conf").await
    }

    /// Whether the members' autoscaler has left any of its objects.
    pub(super) async fn has_autoscaler(&self) -> Result<bool> {
        // The account is created first, and the Deployment last.
        let [deployment, .., account] = autoscaler_paths();
        for path in [deployment, account] {
            if self.get::<Value>("object", &path).await?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) async fn delete_autoscaler(&self) -> Result<()> {
        for path in autoscaler_paths() {
            self.delete(&path).await?;
        }
        Ok(())
    }

    /// Sets the annotation that Cluster API overwrites as soon as it acts.
    pub(super) async fn claim(&self, masters: &[&str]) -> Result<()> {
        let patch = Payload::Merge(json!({"metadata": {"annotations": {OWNER_ANNOTATION: OWNER}}}));
        for name in masters {
            let path = node_path(name);
            with_timeout(limit::CHANGE, "annotate a Node", self.0.bytes(Method::PATCH, &path, &patch))
                .await?;
        }
        Ok(())
    }

    /// Whether those of the masters that still have a Node have that annotation, and there is one.
    pub(super) async fn is_claimed(&self, masters: &[&str]) -> Result<bool> {
        let mut nodes = self.nodes().await?;
        nodes.retain(|node| masters.contains(&node.name.as_str()));
        Ok(!nodes.is_empty() && nodes.iter().all(|node| node.owner.as_deref() == Some(OWNER)))
    }

    /// Makes one attempt to drain these nodes. Returns the reason to try again.
    pub(super) async fn drain(&self, cluster: Uuid, names: &[&str]) -> Result<Option<String>> {
        let mark = Mark { cluster: cluster.into(), epoch: u64::MAX, operation: cluster.into() };
        let request = |name: &&str| NodeDrain {
            name: (*name).to_owned(),
            server: String::new(),
            leaves_balancers: true,
            ignores_budgets: false,
        };
        let nodes = Vec::from_iter(names.iter().map(request));
        let progress = with_timeout(limit::CHANGE, "drain the nodes", drain(&self.0, &mark, &nodes)).await?;
        Ok(match progress {
            Drain::Done => None,
            Drain::LeavingBalancers(delay) => {
                tokio::time::sleep(delay).await;
                None
            }
            Drain::Waiting(reason) | Drain::Detaching(reason) => Some(reason),
        })
    }

    pub(super) async fn delete_node(&self, name: &str) -> Result<()> {
        self.delete(&node_path(name)).await
    }

    async fn delete(&self, path: &str) -> Result<()> {
        let delete = async {
            match self.0.bytes(Method::DELETE, path, &Payload::Nothing).await {
                Err(error) if !error.is(404) => Err(error),
                _ => Ok(()),
            }
        };
        Ok(with_timeout(limit::CHANGE, "delete an object", delete).await?)
    }
}

fn node_path(name: &str) -> String {
    format!("/api/v1/nodes/{}", encoded(name))
}
