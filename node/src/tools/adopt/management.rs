//! Reads a cluster's objects in the management cluster, in whichever version of Cluster API it serves.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::OnceLock,
    time::Duration,
};

use adoption::{
    KEYS,
    foreign::{
        Objects,
        cluster_api::{Cluster, Reference, Role},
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

/// Cluster API stores `v1beta2` from 1.11 on, and its `v1beta1` hides the fields that it lacks.
const CORE_VERSIONS: [&str; 2] = ["v1beta2", "v1beta1"];
/// The OpenStack provider's `v1beta1` has every field that a driver sets.
const INFRASTRUCTURE_VERSIONS: [&str; 2] = ["v1beta1", "v1beta2"];

pub(super) const CORE: Api = Api::OfCore("cluster.x-k8s.io");
pub(super) const BOOTSTRAP: Api = Api::OfCore("bootstrap.cluster.x-k8s.io");
const CONTROL_PLANE: Api = Api::OfCore("controlplane.cluster.x-k8s.io");
pub(super) const INFRASTRUCTURE: Api = Api::Infrastructure;
pub(super) const ADDONS: Api = Api::Fixed("/apis/addons.stackhpc.com/v1alpha1");
const INFRASTRUCTURE_GROUP: &str = "infrastructure.cluster.x-k8s.io";
/// magnum-cluster-api installs the pod network through these from 0.41 on.
const POD_NETWORKS: Kind = Kind::new(Api::Fixed("/apis/cni.vexxhost.com/v1alpha1"), "clustercnis");
const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
pub(super) const ADDON_LABEL: &str = "addons.stackhpc.com/cluster";
pub(super) const CLUSTER_LABEL: &str = "cluster.x-k8s.io/cluster-name";

/// An API group.
#[derive(Clone, Copy)]
pub(super) enum Api {
    /// The path of one that has a single version.
    Fixed(&'static str),
    /// The name of one that is released with Cluster API, and has its version.
    OfCore(&'static str),
    /// That of the OpenStack provider.
    Infrastructure,
}

/// The versions in which objects are read and changed.
#[derive(Clone, Copy, Debug)]
struct Versions {
    core: &'static str,
    infrastructure: &'static str,
}

/// A kind's place in the API.
#[derive(Clone, Copy)]
pub(super) struct Kind {
    api: Api,
    plural: &'static str,
}

impl Kind {
    pub(super) const fn new(api: Api, plural: &'static str) -> Self {
        Self { api, plural }
    }
}

pub(super) const OPENSTACK_CLUSTERS: Kind = Kind::new(INFRASTRUCTURE, "openstackclusters");
pub(super) const CONTROL_PLANES: Kind = Kind::new(CONTROL_PLANE, "kubeadmcontrolplanes");
pub(super) const SERVER_TEMPLATES: Kind = Kind::new(INFRASTRUCTURE, "openstackmachinetemplates");
pub(super) const KUBEADM_TEMPLATES: Kind = Kind::new(BOOTSTRAP, "kubeadmconfigtemplates");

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
pub(crate) struct Management {
    client: Client,
    /// Set by [`Self::check`].
    versions: OnceLock<Versions>,
}

impl Management {
    pub(crate) fn open(kubeconfig: &Path) -> Result<Self> {
        let server = kubeconfig::read(kubeconfig)?;
        Ok(Self { client: Client::new(&server.address, server.access)?, versions: OnceLock::new() })
    }

    pub(super) fn host(&self) -> String {
        let uri = self.client.address().parse::<http::Uri>().unwrap_or_default();
        uri.host().unwrap_or_default().to_owned()
    }

    /// Finds the versions that it serves. This precedes every other call.
    pub(super) async fn check(&self) -> Result<()> {
        let core = self.first_served("cluster.x-k8s.io", CORE_VERSIONS, "clusters").await?;
        let infrastructure =
            self.first_served(INFRASTRUCTURE_GROUP, INFRASTRUCTURE_VERSIONS, "openstackclusters").await?;
        self.versions.get_or_init(|| Versions { core, infrastructure });
        Ok(())
    }

    async fn first_served(
        &self,
        group: &str,
        versions: [&'static str; 2],
        plural: &str,
    ) -> Result<&'static str> {
        let address = self.client.address();
        for version in versions {
            let list = self.get(&format!("/apis/{group}/{version}/{plural}?limit=1")).await;
            if list.with_context(|| format!("the management cluster at {address} cannot be read"))?.is_some()
            {
                return Ok(version);
            }
        }
        bail!(
            "{address} serves {group} neither as v1beta1 nor as v1beta2; --kubeconfig must name Magnum's \
             management cluster"
        );
    }

    fn root(&self, api: Api) -> String {
        let preferred = Versions { core: CORE_VERSIONS[0], infrastructure: INFRASTRUCTURE_VERSIONS[0] };
        let Versions { core, infrastructure } = self.versions.get().copied().unwrap_or(preferred);
        match api {
            Api::Fixed(path) => path.to_owned(),
            Api::OfCore(group) => format!("/apis/{group}/{core}"),
            Api::Infrastructure => format!("/apis/{INFRASTRUCTURE_GROUP}/{infrastructure}"),
        }
    }

    /// Returns the path of a kind's objects. `namespace` is from [`namespace_of`].
    pub(super) fn collection(&self, kind: Kind, namespace: &str) -> String {
        format!("{}/{namespace}/{}", self.root(kind.api), kind.plural)
    }

    pub(super) async fn get(&self, path: &str) -> Result<Option<Value>> {
        Ok(with_timeout(TIMEOUT, "return an object", self.client.get(path)).await?)
    }

    async fn list(&self, path: &str) -> Result<Vec<Value>> {
        items(path, with_timeout(TIMEOUT, "return a list", self.client.trusted_list(path)).await?)
    }

    /// Lists a kind that the management cluster may lack.
    pub(super) async fn list_optional(&self, path: &str) -> Result<Vec<Value>> {
        let list = async {
            match self.client.trusted_list(path).await {
                Err(error) if error.is(404) => Ok(json!({"items": []})),
                result => result,
            }
        };
        items(path, with_timeout(TIMEOUT, "return a list", list).await?)
    }

    /// Changes or deletes an object, unless it is gone.
    pub(super) async fn change(&self, method: Method, path: &str, body: &Payload) -> Result<()> {
        let change = async {
            match self.client.bytes(method, path, body).await {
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
        let clusters = format!("{}/clusters?fieldSelector=metadata.name%3D{name}", self.root(CORE));
        objects.add_all(self.list(&clusters).await?)?;
        let Some(cluster) = only(&objects.clusters) else { return Ok(()) };
        let namespace = namespace_of(&cluster.metadata);
        let is_chart = cluster.metadata.label("helm.sh/chart").is_some();
        if is_chart {
            for addons in ["helmreleases", "manifests"] {
                objects.add_all(self.get(&format!("{DEFINITIONS}/{addons}.addons.stackhpc.com")).await?)?;
                let collection = self.collection(Kind::new(ADDONS, addons), &namespace);
                objects.add_all(
                    self.list(&format!("{collection}?labelSelector={ADDON_LABEL}%3D{name}")).await?,
                )?;
            }
        } else {
            objects
                .add_all(self.get(&format!("{}/{name}", self.collection(POD_NETWORKS, &namespace))).await?)?;
        }
        for kind in LABELLED {
            let path =
                format!("{}?labelSelector={CLUSTER_LABEL}%3D{name}", self.collection(kind, &namespace));
            objects.add_all(self.list(&path).await?)?;
        }
        // The templates are named in the parts.
        for find in [parts, templates] {
            for (kind, name) in find(objects) {
                let path = format!("{}/{}", self.collection(kind, &namespace), encoded(&name));
                objects.add_all(self.get(&path).await?)?;
            }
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

/// Returns the referenced objects whose kind is the `expected` one, each once.
fn referenced<'a>(
    references: impl IntoIterator<Item = &'a Reference>,
    expected: &str,
    kind: Kind,
) -> impl Iterator<Item = (Kind, String)> {
    let fitting = references.into_iter().filter(|reference| reference.kind == expected);
    let names = BTreeSet::from_iter(fitting.map(|reference| reference.name.clone()));
    names.into_iter().map(move |name| (kind, name))
}

/// Returns the Cluster's OpenStackCluster and control plane.
fn parts(objects: &Objects) -> Vec<(Kind, String)> {
    let mut all = Vec::new();
    for Cluster { spec, .. } in &objects.clusters {
        all.extend(referenced(&spec.infrastructure_ref, "OpenStackCluster", OPENSTACK_CLUSTERS));
        all.extend(referenced(&spec.control_plane_ref, "KubeadmControlPlane", CONTROL_PLANES));
    }
    all
}

/// Returns the templates of the control plane and the MachineDeployments.
fn templates(objects: &Objects) -> Vec<(Kind, String)> {
    let servers = objects.groups().map(|group| &group.server_template);
    let kubeadm = objects.deployments.iter().filter_map(|group| match &group.role {
        Role::Workers { kubeadm_template, .. } => kubeadm_template.as_ref(),
        Role::Masters { .. } => None,
    });
    let mut all = Vec::from_iter(referenced(servers, "OpenStackMachineTemplate", SERVER_TEMPLATES));
    all.extend(referenced(kubeadm, "KubeadmConfigTemplate", KUBEADM_TEMPLATES));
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
