//! Tells which of Magnum's drivers has created a cluster. A template need not name one, so this goes by the
//! objects.

use serde::Serialize;
use serde_json::Value;

use crate::{
    Evidence, Resource,
    json::{agree, label, name, text},
};

/// A driver of Magnum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Driver {
    /// It installs a chart for each cluster.
    #[serde(rename = "magnum-capi-helm")]
    CapiHelm,
    /// It creates each cluster from a ClusterClass.
    #[serde(rename = "magnum-cluster-api")]
    ClusterApi,
    /// Any that creates a stack.
    #[serde(rename = "heat")]
    Heat,
}

impl Driver {
    /// Its name in reports and in the API.
    pub fn word(self) -> &'static str {
        match self {
            Self::CapiHelm => "magnum-capi-helm",
            Self::ClusterApi => "magnum-cluster-api",
            Self::Heat => "heat",
        }
    }

    /// Fails unless the objects carry the cluster's UUID.
    pub(crate) fn of(evidence: &Evidence) -> Result<Self, String> {
        let backend =
            evidence.backend_name().ok_or("Magnum has recorded neither a stack nor a Cluster for it")?;
        let cluster = evidence.only("Cluster");
        let uuid = text(&evidence.cluster, "/uuid");
        match (evidence.all("Cluster").count(), evidence.resource(Resource::Stack, backend)) {
            (0, Some(_)) => return Ok(Self::Heat),
            (0, None) => return Err(format!("neither Heat nor the management cluster has {backend}")),
            (1, None) => {}
            _ => return Err(format!("several clusters have the name {backend}")),
        }
        let ca = evidence.all("Secret").find(|secret| name(secret) == format!("{backend}-ca"));
        let is_chart =
            label(cluster, "helm.sh/chart").is_some_and(|chart| chart.starts_with("openstack-cluster-"));
        let is_class =
            text(cluster, "/spec/topology/class").is_some_and(|class| class.starts_with("magnum-"));
        if is_chart && agree(ca.and_then(|ca| label(ca, "magnum.openstack.org/cluster-uuid")), uuid) {
            Ok(Self::CapiHelm)
        } else if is_class && agree(label(cluster, "cluster-uuid"), uuid) {
            Ok(Self::ClusterApi)
        } else {
            Err(format!(
                "neither the Cluster {backend} nor the Secret of its CA has this cluster's UUID in a known \
                 driver's label"
            ))
        }
    }

    /// Whether a MachineDeployment is that of Magnum's node group with this name.
    pub fn deploys(self, deployment: &Value, group: &str) -> bool {
        if self == Self::ClusterApi {
            return label(deployment, "topology.cluster.x-k8s.io/deployment-name") == Some(group);
        }
        let lowercase = group.to_lowercase();
        let words = Vec::from_iter(
            lowercase.split(|char: char| !char.is_ascii_alphanumeric()).filter(|word| !word.is_empty()),
        );
        label(deployment, "capi.stackhpc.com/node-group") == Some(&words.join("-"))
    }
}
