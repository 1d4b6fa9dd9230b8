//! Reads a cluster's objects in the management cluster, at the API versions that both drivers write.

use std::{path::Path, time::Duration};

use adoption::{Evidence, KEYS};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use certificates::CertificateAuthority;
use drivers_core::Error;
use drivers_engines::kubernetes::{Client, client::with_timeout, kubeconfig};
use input::{pem, percent::encoded};
use serde_json::Value;

const TIMEOUT: Duration = Duration::from_secs(60);

const CORE: &str = "/apis/cluster.x-k8s.io/v1beta1";
const BOOTSTRAP: &str = "/apis/bootstrap.cluster.x-k8s.io/v1beta1";
const CONTROL_PLANE: &str = "/apis/controlplane.cluster.x-k8s.io/v1beta1";
const INFRASTRUCTURE: &str = "/apis/infrastructure.cluster.x-k8s.io/v1beta1";
const ADDONS: &str = "/apis/addons.stackhpc.com/v1alpha1";
const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const CLUSTER_LABEL: &str = "cluster.x-k8s.io/cluster-name";

/// The collections whose objects have the cluster's name in a label.
const LABELLED: [(&str, &str); 4] =
    [(CORE, "machinedeployments"), (CORE, "machines"), (BOOTSTRAP, "kubeadmconfigs"), (INFRASTRUCTURE, "openstackmachines")];
/// The kinds that are found by a reference: the kind that holds it, its place, and the expected kind with its API.
const REFERENCED: [(&str, &str, &str, &str); 5] = [
    ("Cluster", "/spec/infrastructureRef", "OpenStackCluster", INFRASTRUCTURE),
    ("Cluster", "/spec/controlPlaneRef", "KubeadmControlPlane", CONTROL_PLANE),
    ("KubeadmControlPlane", "/spec/machineTemplate/infrastructureRef", "OpenStackMachineTemplate", INFRASTRUCTURE),
    ("MachineDeployment", "/spec/template/spec/infrastructureRef", "OpenStackMachineTemplate", INFRASTRUCTURE),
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
        self.0.address().parse::<http::Uri>().ok().and_then(|uri| uri.host().map(str::to_owned)).unwrap_or_default()
    }

    pub(super) async fn check(&self) -> Result<(), String> {
        match self.get(&format!("{CORE}/clusters?limit=1")).await {
            Ok(Some(_)) => Ok(()),
            Ok(None) => Err(format!(
                "{} does not serve Cluster API's v1beta1; --kubeconfig must name Magnum's management cluster",
                self.0.address()
            )),
            Err(error) => Err(format!("the management cluster at {} cannot be read: {error}", self.0.address())),
        }
    }

    async fn get(&self, path: &str) -> Result<Option<Value>, Error> {
        with_timeout(TIMEOUT, "return an object", self.0.get(path)).await
    }

    async fn list(&self, path: &str, evidence: &mut Evidence) -> Result<(), Error> {
        let list = with_timeout(TIMEOUT, "return a list", self.0.trusted_list(path)).await?;
        let items = list["items"].as_array().ok_or_else(|| Error::Broken(format!("the response for {path} is no list")))?;
        items.iter().for_each(|item| evidence.add_object(item));
        Ok(())
    }

    /// Returns the cluster's CA, if it can be used. The drivers' namespaces can be configured, so all are searched.
    pub(super) async fn read(&self, name: &str, evidence: &mut Evidence) -> Result<Option<CertificateAuthority>, Error> {
        let name = encoded(name);
        self.list(&format!("{CORE}/clusters?fieldSelector=metadata.name%3D{name}"), evidence).await?;
        let metadata = &evidence.only("Cluster")["metadata"];
        let Some(namespace) = metadata["namespace"].as_str().map(|namespace| format!("namespaces/{}", encoded(namespace))) else {
            return Ok(None);
        };
        if metadata["labels"].get("helm.sh/chart").is_some() {
            for addons in ["helmreleases", "manifests"] {
                let definition = self.get(&format!("{DEFINITIONS}/{addons}.addons.stackhpc.com")).await?;
                definition.iter().for_each(|found| evidence.add_object(found));
                self.list(&format!("{ADDONS}/{namespace}/{addons}?labelSelector=addons.stackhpc.com/cluster%3D{name}"), evidence).await?;
            }
        }
        for (api, plural) in LABELLED {
            self.list(&format!("{api}/{namespace}/{plural}?labelSelector={CLUSTER_LABEL}%3D{name}"), evidence).await?;
        }
        for (holder, pointer, kind, api) in REFERENCED {
            let references =
                evidence.all(holder).filter_map(|holder| holder.pointer(pointer)).filter(|reference| reference["kind"] == kind);
            for object in Vec::from_iter(references.filter_map(|reference| reference["name"].as_str().map(encoded))) {
                let found = self.get(&format!("{api}/{namespace}/{}s/{object}", kind.to_lowercase())).await?;
                found.iter().for_each(|found| evidence.add_object(found));
            }
        }
        let mut cluster_ca = None;
        for suffix in KEYS {
            let Some(secret) = self.get(&format!("/api/v1/{namespace}/secrets/{name}-{suffix}")).await? else { continue };
            evidence.add_object(&secret);
            let authority = open_key(&secret, suffix != "sa");
            let expiry =
                |authority: &CertificateAuthority| CertificateAuthority::not_after(authority.certificate_pem()).unwrap_or_default();
            evidence.keys.insert(suffix.to_owned(), authority.as_ref().map(|found| found.as_ref().map(expiry)).map_err(Clone::clone));
            cluster_ca = cluster_ca.or(authority.ok().flatten().filter(|_| suffix == "ca"));
        }
        Ok(cluster_ca)
    }
}

/// The key of the service accounts comes with a certificate that is no CA.
fn open_key(secret: &Value, is_ca: bool) -> Result<Option<CertificateAuthority>, String> {
    let part =
        |name: &str| secret["data"][name].as_str().and_then(|data| STANDARD.decode(data).ok()).ok_or_else(|| format!("it lacks {name}"));
    let key = pem::private_key(&part("tls.key")?).map_err(|error| format!("tls.key: {error}"))?;
    if !is_ca {
        return Ok(None);
    }
    let certificate = pem::certificates(&part("tls.crt")?).map_err(|error| format!("tls.crt: {error}"))?;
    CertificateAuthority::from_pem(&certificate, &key).map(Some).map_err(|error| error.to_string())
}
