//! Reads a cluster in Heat, or in the management cluster, the cloud and its own API. It sends only `GET`.

use std::time::Duration;

use adoption::{
    Code, Evidence, KEYS, Obstacle, Resource,
    foreign::{Objects, cluster_api::Cluster, kubernetes::Secret, only},
};
use anyhow::{Context as _, Result};
use certificates::CertificateAuthority;
use openstack_client::Session;
use raft::platform::{OsWallClock, WallClock as _};
use serde_json::Value;
use uuid::Uuid;

use super::{
    cloud,
    management::{self, Management},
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
    /// The settings in which the operator lets new nodes differ from the running ones.
    pub(crate) accepted: Vec<String>,
}

pub(super) fn evidence_of(cluster: &Value) -> Evidence {
    let now_s = i64::try_from(OsWallClock.now_ms() / 1000).unwrap_or(i64::MAX);
    Evidence::new(cluster, now_s)
}

pub(super) fn fail(evidence: &mut Evidence, code: Code, reason: String) {
    evidence.failures.push(Obstacle { code, reason });
}

/// Magnum names a stack by its UUID.
pub(super) fn is_stack(backend_name: &str) -> bool {
    Uuid::try_parse(backend_name).is_ok()
}

impl Backend {
    pub(super) fn management(&self, name: &str) -> Result<&Management> {
        self.management
            .as_ref()
            .with_context(|| format!("the Cluster {name} is in a management cluster; give --kubeconfig"))
    }

    /// Completes the evidence, and returns the management cluster's objects with their secrets. A failure
    /// becomes part of the evidence.
    pub(super) async fn read(&self, evidence: &mut Evidence) -> Objects {
        let mut objects = Objects::default();
        if let Err(error) = self.read_into(evidence, &mut objects).await {
            fail(evidence, Code::Unreadable, format!("{error:#}"));
        }
        objects
    }

    async fn read_into(&self, evidence: &mut Evidence, objects: &mut Objects) -> Result<()> {
        let Some(name) = evidence.backend_name() else { return Ok(()) };
        if is_stack(&name) {
            if let Some(stack) = cloud::stack(&self.cloud, &name).await? {
                evidence.add_resource(Resource::Stack, &stack);
            }
            return Ok(());
        }
        let read = self.management(&name)?.read(&name, objects).await;
        // What was read before a failure is evidence too.
        for object in &objects.all {
            evidence.add_object(&object.whole);
        }
        add_keys(evidence, objects, &name);
        read.context("the management cluster")?;
        let address = only(&objects.clusters).and_then(Cluster::api_address);
        // Without an address or a CA, the inspection has other reasons to refuse.
        if let Some(address) = address
            && let Some(Ok(_)) = evidence.keys.get("ca")
            && let Err(error) = self.read_workload(&name, objects, evidence).await
        {
            fail(evidence, Code::Api, format!("its API at {address} cannot be read: {error:#}"));
        }
        cloud::read_resources(&self.cloud, objects, evidence).await
    }

    async fn read_workload(&self, name: &str, objects: &Objects, evidence: &mut Evidence) -> Result<()> {
        self.connect(name, objects)?.read(&objects.master_nodes(), evidence).await
    }

    /// Returns a client for the API of the Cluster `name`, given its objects.
    pub(super) fn connect(&self, name: &str, objects: &Objects) -> Result<Workload> {
        let secret = objects.secret(&format!("{name}-ca"));
        let secret = secret.with_context(|| format!("the Secret {name}-ca does not exist"))?;
        let authority = management::open_authority(secret)?;
        let address = only(&objects.clusters).and_then(Cluster::api_address);
        let address = address.with_context(|| format!("the Cluster {name} has no address"))?;
        Workload::connect(&address, &authority, &self.management(name)?.host(), self.lifetime)
    }
}

/// Records for each key whether it can be used, and until when.
fn add_keys(evidence: &mut Evidence, objects: &Objects, name: &str) {
    for suffix in KEYS {
        let Some(secret) = objects.secret(&format!("{name}-{suffix}")) else { continue };
        let expiry = expiry(secret, suffix).map_err(|error| format!("{error:#}"));
        evidence.keys.insert(suffix.to_owned(), expiry);
    }
}

fn expiry(secret: &Secret, suffix: &str) -> Result<Option<i64>> {
    // The key of the service accounts comes with a certificate that is no CA.
    if suffix == "sa" {
        management::open_key(secret)?;
        return Ok(None);
    }
    let authority = management::open_authority(secret)?;
    Ok(Some(CertificateAuthority::not_after(authority.certificate_pem()).unwrap_or_default()))
}
