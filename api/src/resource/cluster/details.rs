//! A cluster as responses show it.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
};

use model::{
    Fault, View,
    cluster::Cluster,
    id::TemplateId,
    nodegroup::{self, DEFAULT_WORKER, NodeGroup, query::Counts},
    template::{self},
};
use uuid::Uuid;

use crate::{
    resource::operation::blocked,
    rest::page::{Key, Row},
};

/// A cluster joined with data from its node groups and template.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterDetails {
    pub(crate) cluster: Cluster,
    /// The numbers of masters and other nodes.
    pub(super) counts: Counts,
    /// The node groups; empty in lists.
    pub(super) groups: Vec<NodeGroup>,
    /// The template's labels; empty in lists without details.
    pub(super) inherited: Arc<BTreeMap<String, String>>,
}

impl ClusterDetails {
    pub(super) fn of(view: &(impl View + ?Sized), cluster: Cluster) -> Result<Self, Fault> {
        let cluster = with_status_reason(view, cluster)?;
        let groups = nodegroup::query::of_cluster(view, cluster.id)?;
        let inherited = Arc::new(labels(view, cluster.template_id)?);
        Ok(Self { cluster, counts: nodegroup::query::counts(&groups), groups, inherited })
    }

    /// Joins a whole page: node counts are read in one pass, and each template once. An operation is read
    /// only while it is open, and only if `detail` shows its status reason.
    pub(super) fn page(
        view: &(impl View + ?Sized),
        mut clusters: Vec<Cluster>,
        detail: bool,
    ) -> Result<Vec<Self>, Fault> {
        let counts = nodegroup::query::counts_of(view, clusters.iter().map(|cluster| cluster.id))?;
        let mut templates: BTreeMap<TemplateId, Arc<BTreeMap<String, String>>> = BTreeMap::new();
        if detail {
            clusters = clusters
                .into_iter()
                .map(|cluster| with_status_reason(view, cluster))
                .collect::<Result<_, _>>()?;
            for cluster in &clusters {
                if let Entry::Vacant(entry) = templates.entry(cluster.template_id) {
                    entry.insert(Arc::new(labels(view, cluster.template_id)?));
                }
            }
        }
        let details = |(cluster, counts): (Cluster, Counts)| {
            let inherited = templates.get(&cluster.template_id).map(Arc::clone).unwrap_or_default();
            Self { cluster, counts, groups: Vec::new(), inherited }
        };
        Ok(clusters.into_iter().zip(counts).map(details).collect())
    }

    /// The size of the default worker group.
    pub(super) fn workers(&self) -> u32 {
        self.groups.iter().find(|group| group.name == DEFAULT_WORKER).map_or(0, |group| group.node_count)
    }
}

/// Replaces `status_reason` with the reason why the cluster's operation is waiting, if it is.
fn with_status_reason(view: &(impl View + ?Sized), cluster: Cluster) -> Result<Cluster, Fault> {
    let status_reason = blocked::of_cluster(view, &cluster)?;
    Ok(Cluster { status_reason, ..cluster })
}

fn labels(view: &(impl View + ?Sized), template: TemplateId) -> Result<BTreeMap<String, String>, Fault> {
    Ok(template::query::by_id(view, template)?.map(|template| template.spec.labels).unwrap_or_default())
}

impl Row for ClusterDetails {
    fn serial(&self) -> u64 {
        self.cluster.serial()
    }
    fn uuid(&self) -> Uuid {
        self.cluster.uuid()
    }
    fn column(&self, name: &str) -> Option<Key> {
        self.cluster.column(name)
    }
}
