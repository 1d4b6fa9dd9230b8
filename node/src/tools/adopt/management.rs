//! Reads a cluster's objects in the management cluster, at the API versions that both drivers write.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    time::Duration,
};

use adoption::{
    KEYS,
    foreign::{
        Objects,
        cluster_api::{Reference, Role},
        kubernetes::{self, Metadata, Secret},
        only,
    },
};
use anyhow::{Context as _, Result, bail};
use certificates::CertificateAuthority;
use drivers_engines::kubernetes::{
    Client,
    client::{Payload, with_timeout},
    kubeconfig,
};
use http::Method;
use input::{pem, percent::encoded};
use serde::Deserialize;
use serde_json::{Value, json};

const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) const CORE: &str = "/apis/cluster.x-k8s.io/v1beta1";
pub(super) const BOOTSTRAP: &str = "/apis/bootstrap.cluster.x-k8s.io/v1beta1";
pub(super) const CONTROL_PLANE: &str = "/apis/controlplane.cluster.x-k8s.io/v1beta1";
pub(super) const INFRASTRUCTURE: &str = "/apis/infrastructure.cluster.x-k8s.io/v1beta1";
pub(super) const ADDONS: &str = "/apis/addons.stackhpc.com/v1alpha1";
const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
pub(super) const ADDON_LABEL: &str = "addons.stackhpc.com/cluster";
pub(super) const CLUSTER_LABEL: &str = "cluster.x-k8s.io/cluster-name";

/// A kind's place in the API.
#[derive(Clone, Copy)]
pub(super) struct Kind {
    pub(super) api: &'static str,
    pub(super) plural: &'static str,
}

impl Kind {
    pub(super) const fn new(api: &'static str, plural: &'static str) -> Self {
        Self { api, plural }
    }
}

/// The kinds whose objects have the cluster's name in a label.
const LABELLED: [Kind; 5] = [
    Kind::new(CORE, "machinedeployments"),
    Kind::new(CORE, "machines"),
    Kind::new(CORE, "machinehealthchecks"),
    Kind::new(BOOTSTRAP, "kubeadmconfigs"),
    Kind::new(INFRASTRUCTURE, "openstackmachines"),
];

/// The part of a `clouds.yaml` that names an application credential.
#[derive(Deserialize)]
struct Clouds {
    clouds: BTreeMap<String, Cloud>,
}

#[derive(Deserialize)]
struct Cloud {
    auth: Option<Auth>,
}

#[derive(Deserialize)]
struct Auth {
    application_credential_id: Option<String>,
}

/// A client for the management cluster.
#[derive(Debug)]
pub(crate) struct Management(Client);

impl Management {
    pub(crate) fn open(kubeconfig: &Path) -> Result<Self> {
        let server = kubeconfig::read(kubeconfig)?;
        Ok(Self(Client::new(&server.address, server.access)?))
    }

    pub(super) fn host(&self) -> String {
        let uri = self.0.address().parse::<http::Uri>().unwrap_or_default();
        uri.host().unwrap_or_default().to_owned()
    }

    pub(super) async fn check(&self) -> Result<()> {
        let address = self.0.address();
        let list = self.get(&format!("{CORE}/clusters?limit=1")).await;
        let list = list.with_context(|| format!("the management cluster at {address} cannot be read"))?;
        if list.is_none() {
            bail!(
                "{address} does not serve Cluster API's v1beta1; --kubeconfig must name Magnum's management \
                 cluster"
            );
        }
        Ok(())
    }

    pub(super) async fn get(&self, path: &str) -> Result<Option<Value>> {
        Ok(with_timeout(TIMEOUT, "return an object", self.0.get(path)).await?)
    }

    async fn list(&self, path: &str) -> Result<Vec<Value>> {
        items(path, with_timeout(TIMEOUT, "return a list", self.0.trusted_list(path)).await?)
    }

    /// Lists a kind that the management cluster may lack.
    pub(super) async fn list_optional(&self, path: &str) -> Result<Vec<Value>> {
        let list = async {
            match self.0.trusted_list(path).await {
                Err(error) if error.is(404) => Ok(json!({"items": []})),
                result => result,
            }
        };
        items(path, with_timeout(TIMEOUT, "return a list", list).await?)
    }

    /// Changes or deletes an object, unless it is gone.
    pub(super) async fn change(&self, method: Method, path: &str, body: &Payload) -> Result<()> {
        let change = async {
            match self.0.bytes(method, path, body).await {
                Err(error) if !error.is(404) => Err(error),
                _ => Ok(()),
            }
        };
        Ok(with_timeout(TIMEOUT, "change an object", change).await?)
    }

    /// Adds a cluster's objects to `objects` as they are read, so that a failure leaves the earlier ones.
    pub(super) async fn read(&self, name: &str, objects: &mut Objects) -> Result<()> {
        let name = encoded(name);
        // The drivers' namespaces can be configured, so all are searched.
        objects
            .add_all(self.list(&format!("{CORE}/clusters?fieldSelector=metadata.name%3D{name}")).await?)?;
        let Some(cluster) = only(&objects.clusters) else { return Ok(()) };
        let namespace = namespace_of(&cluster.metadata);
        let is_chart = cluster.metadata.label("helm.sh/chart").is_some();
        if is_chart {
            for addons in ["helmreleases", "manifests"] {
                objects.add_all(self.get(&format!("{DEFINITIONS}/{addons}.addons.stackhpc.com")).await?)?;
                let path = format!("{ADDONS}/{namespace}/{addons}?labelSelector={ADDON_LABEL}%3D{name}");
                objects.add_all(self.list(&path).await?)?;
            }
        }
        for Kind { api, plural } in LABELLED {
            let path = format!("{api}/{namespace}/{plural}?labelSelector={CLUSTER_LABEL}%3D{name}");
            objects.add_all(self.list(&path).await?)?;
        }
        for path in parts(objects, &namespace) {
            objects.add_all(self.get(&path).await?)?;
        }
        for path in templates(objects, &namespace) {
            objects.add_all(self.get(&path).await?)?;
        }
        for suffix in KEYS {
            objects.add_all(self.get(&format!("/api/v1/{namespace}/secrets/{name}-{suffix}")).await?)?;
        }
        Ok(())
    }

    /// Adds the Secrets with the contents of files, and returns the ID of the cluster's application
    /// credential.
    pub(super) async fn read_secrets(&self, objects: &mut Objects) -> Result<Option<String>> {
        let Some(cluster) = objects.clusters.first() else { return Ok(None) };
        let secrets = format!("/api/v1/{}/secrets", namespace_of(&cluster.metadata));
        for name in file_secrets(objects) {
            objects.add_all(self.get(&format!("{secrets}/{}", encoded(&name))).await?)?;
        }
        let Some(infrastructure) = objects.openstack_clusters.first() else { return Ok(None) };
        let identity = &infrastructure.spec.identity_ref;
        let Some(name) = identity.name.get() else { return Ok(None) };
        let Some(secret) = self.get(&format!("{secrets}/{}", encoded(name))).await? else { return Ok(None) };
        let secret = kubernetes::parse("Secret", &secret)?;
        Ok(credential_id(&secret, identity.cloud_name.as_str()))
    }
}

fn items(path: &str, mut list: Value) -> Result<Vec<Value>> {
    match list.get_mut("items").map(Value::take) {
        Some(Value::Array(items)) => Ok(items),
        _ => Err(drivers_core::Error::Broken(format!("the response for {path} is no list")).into()),
    }
}

/// Returns the part of a path that selects an object's namespace.
pub(super) fn namespace_of(metadata: &Metadata) -> String {
    format!("namespaces/{}", encoded(&metadata.namespace))
}

/// Returns the paths of the referenced objects that are of the expected kind.
fn paths<'a>(
    references: impl IntoIterator<Item = &'a Reference>,
    kind: &str,
    api: &str,
    namespace: &str,
) -> BTreeSet<String> {
    let collection = format!("{api}/{namespace}/{}s", kind.to_lowercase());
    let expected = references.into_iter().filter(|reference| reference.kind == kind);
    expected.map(|reference| format!("{collection}/{}", encoded(&reference.name))).collect()
}

/// Returns the paths of the Cluster's OpenStackCluster and control plane.
fn parts(objects: &Objects, namespace: &str) -> Vec<String> {
    let mut all = Vec::new();
    for cluster in &objects.clusters {
        all.extend(paths(&cluster.spec.infrastructure_ref, "OpenStackCluster", INFRASTRUCTURE, namespace));
        all.extend(paths(&cluster.spec.control_plane_ref, "KubeadmControlPlane", CONTROL_PLANE, namespace));
    }
    all
}

/// Returns the paths of the templates of the control plane and the MachineDeployments.
fn templates(objects: &Objects, namespace: &str) -> Vec<String> {
    let mut all = Vec::new();
    for groups in [&objects.control_planes, &objects.deployments] {
        let servers = groups.iter().map(|group| &group.server_template);
        all.extend(paths(servers, "OpenStackMachineTemplate", INFRASTRUCTURE, namespace));
    }
    let kubeadm = objects.deployments.iter().filter_map(|group| match &group.role {
        Role::Workers { kubeadm_template } => kubeadm_template.as_ref(),
        Role::Masters { .. } => None,
    });
    all.extend(paths(kubeadm, "KubeadmConfigTemplate", BOOTSTRAP, namespace));
    all
}

/// Returns the names of the Secrets from which the nodes' files come.
fn file_secrets(objects: &Objects) -> BTreeSet<String> {
    let specs = objects.groups().filter_map(|group| objects.kubeadm_of(group));
    let files = specs.flat_map(|spec| &spec.files);
    files.filter_map(|file| file.content_from.as_ref()).map(|source| source.secret.name.clone()).collect()
}

fn credential_id(secret: &Secret, cloud: &str) -> Option<String> {
    let Clouds { mut clouds } = serde_saphyr::from_slice(&secret.value("clouds.yaml")?).ok()?;
    clouds.remove(cloud)?.auth?.application_credential_id
}

/// Returns the private key in the Secret with one of the [`KEYS`].
pub(super) fn open_key(secret: &Secret) -> Result<input::Text> {
    let key = secret.value("tls.key").context("it lacks tls.key")?;
    pem::private_key(&key).context("tls.key")
}

/// Returns the CA in such a Secret.
pub(super) fn open_authority(secret: &Secret) -> Result<CertificateAuthority> {
    let key = open_key(secret)?;
    let certificate = secret.value("tls.crt").context("it lacks tls.crt")?;
    let certificate = pem::certificates(&certificate).context("tls.crt")?;
    Ok(CertificateAuthority::from_pem(&certificate, &key)?)
}
