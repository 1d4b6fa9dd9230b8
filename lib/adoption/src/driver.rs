//! Tells which of Magnum's drivers has created a cluster. A template need not name one, so this goes by the
//! objects.

use serde::Serialize;

use crate::{Facts, Resource, foreign::cluster_api::MachineGroup};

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
            Self::CapiHelm => labels::magnum::CAPI_HELM,
            Self::ClusterApi => labels::magnum::CLUSTER_API,
            Self::Heat => "heat",
        }
    }

    /// Fails unless the objects carry the cluster's UUID.
    pub(crate) fn of(facts: &Facts) -> Result<Self, String> {
        let backend =
            facts.cluster.backend_name().ok_or("Magnum has recorded neither a stack nor a Cluster for it")?;
        let has_stack = facts.exists(Resource::Stack, backend);
        let cluster = match facts.objects.clusters.as_slice() {
            [] if has_stack => return Ok(Self::Heat),
            [] => return Err(format!("neither Heat nor the management cluster has {backend}")),
            [cluster] if !has_stack => cluster,
            _ => return Err(format!("several clusters have the name {backend}")),
        };
        let is_uuid = |label: Option<&str>| label.is_some_and(|label| facts.cluster.uuid.is(label));
        let ca = facts.objects.secret(&format!("{backend}-ca"));
        let ca_label = ca.and_then(|ca| ca.metadata.label("magnum.openstack.org/cluster-uuid"));
        let chart = cluster.metadata.label("helm.sh/chart");
        let is_chart = chart.is_some_and(|chart| chart.starts_with("openstack-cluster-"));
        let topology = cluster.spec.topology.as_ref();
        let is_class = topology.is_some_and(|topology| topology.class.starts_with("magnum-"));
        if is_chart && is_uuid(ca_label) {
            Ok(Self::CapiHelm)
        } else if is_class && is_uuid(cluster.metadata.label("cluster-uuid")) {
            Ok(Self::ClusterApi)
        } else {
            Err(format!(
                "neither the Cluster {backend} nor the Secret of its CA has this cluster's UUID in a known \
                 driver's label"
            ))
        }
    }

    /// Whether a MachineDeployment is that of Magnum's node group with this name.
    pub fn deploys(self, deployment: &MachineGroup, group: &str) -> bool {
        if self == Self::ClusterApi {
            return deployment.metadata.label("topology.cluster.x-k8s.io/deployment-name") == Some(group);
        }
        let lowercase = group.to_lowercase();
        let words = Vec::from_iter(
            lowercase.split(|char: char| !char.is_ascii_alphanumeric()).filter(|word| !word.is_empty()),
        );
        deployment.metadata.label("capi.stackhpc.com/node-group") == Some(&words.join("-"))
    }
}
