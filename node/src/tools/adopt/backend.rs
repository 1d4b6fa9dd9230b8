//! Reads a cluster in Heat, or in the management cluster, the cloud and its own API. It sends only `GET`.

use std::time::Duration;

use adoption::{Code, Evidence, KEYS, Obstacle};
use certificates::CertificateAuthority;
use openstack_client::Session;
use raft::platform::{OsWallClock, WallClock as _};
use serde_json::Value;
use uuid::Uuid;

use super::{
    cloud,
    management::{self, Management, of_kind},
    workload::Workload,
};

/// The services behind Magnum.
#[derive(Debug)]
pub(crate) struct Backend {
    /// An administrator's session.
    pub(crate) cloud: Session,
    /// A cloud with only Heat clusters has none.
    pub(crate) management: Option<Management>,
    /// The lifetime of the certificates for the clusters' APIs.
    pub(crate) lifetime: Duration,
}

pub(super) fn evidence_of(cluster: &Value) -> Evidence {
    Evidence::new(cluster, i64::try_from(OsWallClock.now_ms() / 1000).unwrap_or(i64::MAX))
}

pub(super) fn fail(evidence: &mut Evidence, code: Code, reason: String) {
    evidence.failures.push(Obstacle { code, reason });
}

/// Magnum names a stack by its UUID.
pub(super) fn is_stack(backend_name: &str) -> bool {
    Uuid::try_parse(backend_name).is_ok()
}

impl Backend {
    pub(super) fn management(&self, name: &str) -> Result<&Management, String> {
        self.management
            .as_ref()
            .ok_or_else(|| format!("the Cluster {name} is in a management cluster; give --kubeconfig"))
    }

    /// Completes the evidence, and returns the management cluster's objects with their secrets. A failure
    /// becomes part of the evidence.
    pub(super) async fn read(&self, evidence: &mut Evidence) -> Vec<Value> {
        let mut objects = Vec::new();
        if let Err(reason) = self.read_into(evidence, &mut objects).await {
            fail(evidence, Code::Unreadable, reason);
        }
        objects
    }

    async fn read_into(&self, evidence: &mut Evidence, objects: &mut Vec<Value>) -> Result<(), String> {
        let Some(name) = evidence.backend_name().map(str::to_owned) else { return Ok(()) };
        if is_stack(&name) {
            return cloud::read_stack(&self.cloud, &name, evidence).await.map_err(|error| error.to_string());
        }
        let read = self.management(&name)?.read(&name, objects).await;
        objects.iter().for_each(|object| evidence.add_object(object));
        let expiry = |authority: CertificateAuthority| {
            CertificateAuthority::not_after(authority.certificate_pem()).unwrap_or_default()
        };
        let key = |suffix: &str| {
            Some((
                suffix.to_owned(),
                management::key(objects, &name, suffix)?.map(|authority| authority.map(expiry)),
            ))
        };
        evidence.keys.extend(KEYS.into_iter().filter_map(key));
        read.map_err(|error| format!("the management cluster: {error}"))?;
        // Without an address or a CA, the inspection has other reasons to refuse.
        if let (Some(address), Some(Ok(_))) = (evidence.api_address(), evidence.keys.get("ca")) {
            match async { self.connect(&name, objects)?.nodes().await.map_err(|error| error.to_string()) }
                .await
            {
                Ok(nodes) => nodes.iter().for_each(|node| evidence.add_node(node)),
                Err(error) => {
                    fail(evidence, Code::Api, format!("its Nodes cannot be listed at {address}: {error}"))
                }
            }
        }
        cloud::read_resources(&self.cloud, evidence).await.map_err(|error| error.to_string())
    }

    /// Returns a client for the API of the Cluster `name`, given its objects.
    pub(super) fn connect(&self, name: &str, objects: &[Value]) -> Result<Workload, String> {
        let authority = management::key(objects, name, "ca")
            .transpose()?
            .flatten()
            .ok_or_else(|| format!("the Secret {name}-ca does not exist"))?;
        let endpoint = of_kind(objects, "Cluster")
            .next()
            .map_or(&Value::Null, |cluster| &cluster["spec"]["controlPlaneEndpoint"]);
        let address =
            format!("https://{}:{}", endpoint["host"].as_str().unwrap_or_default(), endpoint["port"]);
        let connected = Workload::connect(
            &address,
            &authority,
            &self.management(name)?.host(),
            (OsWallClock.now_ms(), self.lifetime),
        );
        connected.map_err(|error| error.to_string())
    }
}
