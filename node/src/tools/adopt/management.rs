//! Reads a cluster's objects in the management cluster, at the API versions that both drivers write.

use std::{collections::BTreeSet, path::Path, time::Duration};

use adoption::KEYS;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use certificates::CertificateAuthority;
use drivers_core::Error;
use drivers_engines::kubernetes::{
    Client,
    client::{Payload, with_timeout},
    kubeconfig,
};
use http::Method;
use input::{pem, percent::encoded};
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

/// The collections whose objects have the cluster's name in a label.
const LABELLED: [(&str, &str); 4] = [
    (CORE, "machinedeployments"),
    (CORE, "machines"),
    (BOOTSTRAP, "kubeadmconfigs"),
    (INFRASTRUCTURE, "openstackmachines"),
];
/// The kinds that are found by a reference: the kind that holds it, its place, and the expected kind with its
/// API.
const REFERENCED: [(&str, &str, &str, &str); 5] = [
    ("Cluster", "/spec/infrastructureRef", "OpenStackCluster", INFRASTRUCTURE),
    ("Cluster", "/spec/controlPlaneRef", "KubeadmControlPlane", CONTROL_PLANE),
    (
        "KubeadmControlPlane",
        "/spec/machineTemplate/infrastructureRef",
        "OpenStackMachineTemplate",
        INFRASTRUCTURE,
    ),
    (
        "MachineDeployment",
        "/spec/template/spec/infrastructureRef",
        "OpenStackMachineTemplate",
        INFRASTRUCTURE,
    ),
    ("MachineDeployment", "/spec/template/spec/bootstrap/configRef", "KubeadmConfigTemplate", BOOTSTRAP),
];

/// A client for the management cluster.
#[derive(Debug)]
pub(crate) struct Management(Client);

impl Management {
    pub(crate) fn open(kubeconfig: &Path) -> Result<Self, Error> {
        let server = kubeconfig::read(kubeconfig)?;
        Client::new(&server.address, server.access).map(Self)
    }

    pub(super) fn host(&self) -> String {
        self.0
            .address()
            .parse::<http::Uri>()
            .ok()
            .and_then(|uri| uri.host().map(str::to_owned))
            .unwrap_or_default()
    }

    pub(super) async fn check(&self) -> Result<(), String> {
        match self.get(&format!("{CORE}/clusters?limit=1")).await {
            Ok(Some(_)) => Ok(()),
            Ok(None) => Err(format!(
                "{} does not serve Cluster API's v1beta1; --kubeconfig must name Magnum's management cluster",
                self.0.address()
            )),
            Err(error) => {
                Err(format!("the management cluster at {} cannot be read: {error}", self.0.address()))
            }
        }
    }

    pub(super) async fn get(&self, path: &str) -> Result<Option<Value>, Error> {
        with_timeout(TIMEOUT, "return an object", self.0.get(path)).await
    }

    pub(super) async fn list(&self, path: &str) -> Result<Vec<Value>, Error> {
        items(path, with_timeout(TIMEOUT, "return a list", self.0.trusted_list(path)).await?)
    }

    /// The same for a kind that the management cluster may lack.
    pub(super) async fn list_optional(&self, path: &str) -> Result<Vec<Value>, Error> {
        let list = async {
            self.0
                .trusted_list(path)
                .await
                .or_else(|error| if error.is(404) { Ok(json!({"items": []})) } else { Err(error) })
        };
        items(path, with_timeout(TIMEOUT, "return a list", list).await?)
    }

    /// Changes or deletes an object, unless it is gone.
    pub(super) async fn change(&self, method: Method, path: &str, body: &Payload) -> Result<(), Error> {
        let change = async {
            self.0
                .bytes(method, path, body)
                .await
                .map(drop)
                .or_else(|error| if error.is(404) { Ok(()) } else { Err(error) })
        };
        with_timeout(TIMEOUT, "change an object", change).await
    }

    /// Returns the Cluster objects with this name. The drivers' namespaces can be configured, so all are
    /// searched.
    pub(super) async fn clusters(&self, name: &str) -> Result<Vec<Value>, Error> {
        self.list(&format!("{CORE}/clusters?fieldSelector=metadata.name%3D{}", encoded(name))).await
    }

    /// Adds a cluster's objects to `objects` as they are read, so that a failure leaves the earlier ones.
    pub(super) async fn read(&self, name: &str, objects: &mut Vec<Value>) -> Result<(), Error> {
        objects.extend(self.clusters(name).await?);
        let [cluster] = objects.as_slice() else { return Ok(()) };
        let name = encoded(name);
        let namespace = namespace_of(cluster);
        let is_chart = cluster["metadata"]["labels"].get("helm.sh/chart").is_some();
        for addons in ["helmreleases", "manifests"].into_iter().filter(|_| is_chart) {
            objects.extend(self.get(&format!("{DEFINITIONS}/{addons}.addons.stackhpc.com")).await?);
            objects.extend(
                self.list(&format!("{ADDONS}/{namespace}/{addons}?labelSelector={ADDON_LABEL}%3D{name}"))
                    .await?,
            );
        }
        for (api, plural) in LABELLED {
            objects.extend(
                self.list(&format!("{api}/{namespace}/{plural}?labelSelector={CLUSTER_LABEL}%3D{name}"))
                    .await?,
            );
        }
        for (holder, pointer, kind, api) in REFERENCED {
            let references = of_kind(objects, holder)
                .filter_map(|holder| holder.pointer(pointer))
                .filter(|reference| reference["kind"] == kind);
            for object in BTreeSet::from_iter(
                references.filter_map(|reference| reference["name"].as_str().map(encoded)),
            ) {
                objects
                    .extend(self.get(&format!("{api}/{namespace}/{}s/{object}", kind.to_lowercase())).await?);
            }
        }
        for suffix in KEYS {
            objects.extend(self.get(&format!("/api/v1/{namespace}/secrets/{name}-{suffix}")).await?);
        }
        Ok(())
    }

    /// Adds the Secrets with the contents of files, and returns the ID of the cluster's application
    /// credential.
    pub(super) async fn read_secrets(&self, objects: &mut Vec<Value>) -> Result<Option<String>, Error> {
        let namespace = of_kind(objects, "Cluster").next().map(namespace_of).unwrap_or_default();
        let secret =
            async |name: &str| self.get(&format!("/api/v1/{namespace}/secrets/{}", encoded(name))).await;
        let lists = objects.iter().filter_map(|object| {
            object.pointer("/spec/kubeadmConfigSpec/files").or(object.pointer("/spec/template/spec/files"))
        });
        let files = lists.filter_map(Value::as_array).flatten();
        for name in BTreeSet::from_iter(
            files.filter_map(|file| file["contentFrom"]["secret"]["name"].as_str().map(str::to_owned)),
        ) {
            objects.extend(secret(&name).await?);
        }
        let identity = of_kind(objects, "OpenStackCluster")
            .next()
            .map_or(&Value::Null, |cluster| &cluster["spec"]["identityRef"]);
        let secret = secret(identity["name"].as_str().unwrap_or("-")).await?.unwrap_or_default();
        let clouds = secret["data"]["clouds.yaml"]
            .as_str()
            .and_then(|data| serde_saphyr::from_slice::<Value>(&STANDARD.decode(data).ok()?).ok());
        Ok(clouds.and_then(|clouds| {
            Some(
                clouds["clouds"][identity["cloudName"].as_str()?]["auth"]["application_credential_id"]
                    .as_str()?
                    .to_owned(),
            )
        }))
    }
}

fn items(path: &str, mut list: Value) -> Result<Vec<Value>, Error> {
    match list.get_mut("items").map(Value::take) {
        Some(Value::Array(items)) => Ok(items),
        _ => Err(Error::Broken(format!("the response for {path} is no list"))),
    }
}

pub(super) fn of_kind<'a>(objects: &'a [Value], kind: &'a str) -> impl Iterator<Item = &'a Value> {
    objects.iter().filter(move |object| object["kind"] == kind)
}

pub(super) fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

/// Returns the part of a path that selects an object's namespace.
pub(super) fn namespace_of(object: &Value) -> String {
    format!("namespaces/{}", encoded(object["metadata"]["namespace"].as_str().unwrap_or_default()))
}

/// Opens the Secret with one of the [`KEYS`] of the Cluster `name`.
pub(super) fn key(
    objects: &[Value],
    name: &str,
    suffix: &str,
) -> Option<Result<Option<CertificateAuthority>, String>> {
    of_kind(objects, "Secret")
        .find(|secret| name_of(secret) == format!("{name}-{suffix}"))
        .map(|secret| open_key(secret, suffix != "sa"))
}

/// The key of the service accounts comes with a certificate that is no CA.
fn open_key(secret: &Value, is_ca: bool) -> Result<Option<CertificateAuthority>, String> {
    let part = |name: &str| {
        secret["data"][name]
            .as_str()
            .and_then(|data| STANDARD.decode(data).ok())
            .ok_or_else(|| format!("it lacks {name}"))
    };
    let key = pem::private_key(&part("tls.key")?).map_err(|error| format!("tls.key: {error}"))?;
    if !is_ca {
        return Ok(None);
    }
    let certificate = pem::certificates(&part("tls.crt")?).map_err(|error| format!("tls.crt: {error}"))?;
    CertificateAuthority::from_pem(&certificate, &key).map(Some).map_err(|error| error.to_string())
}
