//! Calls a cluster's API as its owner would: at the recorded address, with a certificate of the cluster's CA.

use std::time::Duration;

use adoption::{
    Originals,
    description::{OWNER, OWNER_ANNOTATION},
};
use certificates::CertificateAuthority;
use drivers_cloud::addresses;
use drivers_core::{
    Access, Error, Identity, Mark,
    engine::{Drain, NodeDrain},
    limit,
    untrusted::select::Fields,
};
use drivers_engines::kubernetes::{
    Client,
    client::{Payload, with_timeout},
    drain::drain,
    list::list_all,
};
use http::Method;
use input::percent::encoded;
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
        (now_ms, valid): (u64, Duration),
    ) -> Result<Self, Error> {
        addresses::check_api("cluster", address, management_host)?;
        let user = certificates::Client {
            name: "jeroboam".to_owned(),
            organization: "system:masters".to_owned(),
            now_ms,
            valid,
        };
        let issued = authority.issue_client(&user).map_err(|error| Error::Refused(error.to_string()))?;
        let identity =
            Identity::Certificate { key: issued.key.pem().to_owned(), certificate: issued.certificate_pem };
        Client::new(address, Access { authority: Some(authority.certificate_pem().to_owned()), identity })
            .map(Self)
    }

    pub(super) async fn nodes(&self) -> Result<Vec<Value>, Error> {
        with_timeout(
            limit::LOOK,
            "list the nodes",
            list_all(&self.0, "/api/v1/nodes?", FIELDS, |node| Some(node.clone())),
        )
        .await
    }

    async fn get(&self, path: &str) -> Result<Value, Error> {
        Ok(with_timeout(limit::LOOK, "return an object", self.0.get(path)).await?.unwrap_or_default())
    }

    /// Reads the settings with which the control plane really runs.
    pub(super) async fn read_settings(&self, master: &str, originals: &mut Originals) -> Result<(), Error> {
        let document =
            async |name: &str, key: &str| {
                match self.get(&format!("{SYSTEM}/configmaps/{name}")).await?["data"][key].as_str() {
                    Some(text) => serde_saphyr::from_str(text)
                        .map_err(|_| Error::Refused(format!("its ConfigMap {name} is no valid YAML"))),
                    None => Ok(Value::Null),
                }
            };
        originals.cluster_configuration = document("kubeadm-config", "ClusterConfiguration").await?;
        originals.proxy_configuration = document("kube-proxy", "config.conf").await?;
        originals.api_server = self.get(&format!("{SYSTEM}/pods/kube-apiserver-{}", encoded(master))).await?;
        Ok(())
    }

    /// Sets the annotation that Cluster API overwrites as soon as it acts.
    pub(super) async fn claim(&self, masters: &[String]) -> Result<(), Error> {
        let patch = Payload::Merge(json!({"metadata": {"annotations": {OWNER_ANNOTATION: OWNER}}}));
        for name in masters {
            with_timeout(
                limit::CHANGE,
                "annotate a Node",
                self.0.bytes(Method::PATCH, &format!("/api/v1/nodes/{}", encoded(name)), &patch),
            )
            .await?;
        }
        Ok(())
    }

    /// Whether those of the masters that still have a Node have that annotation, and there is one.
    pub(super) async fn is_claimed(&self, masters: &[String]) -> Result<bool, Error> {
        let mut nodes = self.nodes().await?;
        nodes.retain(|node| masters.iter().any(|name| node["metadata"]["name"] == *name));
        Ok(!nodes.is_empty()
            && nodes.iter().all(|node| node["metadata"]["annotations"][OWNER_ANNOTATION] == OWNER))
    }

    /// Makes one attempt to drain these nodes. Returns the reason to try again.
    pub(super) async fn drain(&self, cluster: Uuid, names: &[&str]) -> Result<Option<String>, Error> {
        let mark = Mark { cluster: cluster.into(), epoch: u64::MAX, operation: cluster.into() };
        let request = |name: &&str| NodeDrain {
            name: (*name).to_owned(),
            server: String::new(),
            leaves_balancers: true,
        };
        let nodes = Vec::from_iter(names.iter().map(request));
        Ok(match with_timeout(limit::CHANGE, "drain the nodes", drain(&self.0, &mark, &nodes)).await? {
            Drain::Done => None,
            Drain::LeavingBalancers(delay) => {
                tokio::time::sleep(delay).await;
                None
            }
            Drain::Waiting(reason) | Drain::Detaching(reason) => Some(reason),
        })
    }

    pub(super) async fn delete_node(&self, name: &str) -> Result<(), Error> {
        let deleted = async {
            self.0
                .bytes(Method::DELETE, &format!("/api/v1/nodes/{}", encoded(name)), &Payload::Nothing)
                .await
                .map(drop)
        };
        with_timeout(limit::CHANGE, "delete a Node", async {
            deleted.await.or_else(|error| if error.is(404) { Ok(()) } else { Err(error) })
        })
        .await
    }
}
