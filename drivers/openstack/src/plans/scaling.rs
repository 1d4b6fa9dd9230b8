//! A cluster's node groups as the cluster autoscaler sees them, and the resizes that its requests mean. Pure.
//!
//! The autoscaler changes sizes by differences, and a resize sets one. A failed resize also lowers the size
//! to the nodes that it has reached. The autoscaler would then try again at once, so it is shown the failed
//! nodes as part of the size until it has deleted them, which makes it back off.

use std::collections::BTreeMap;

use drivers_cloud::node_labels;
use drivers_core::Error;
use model::{
    cluster::ClusterSpec,
    ledger::LedgerRow,
    nodegroup::{NodeGroup, ROLE_WORKER},
    operation::Machine,
};

use crate::{
    base::MAX_NODES,
    records::{
        groups,
        head::Shape,
        slot::{Boot, Slot},
        state::State,
    },
};
/// The kubelet's defaults.
const MAX_PODS: u64 = 110;
const EVICTION_THRESHOLD_MB: u64 = 100;

/// A node group of the role `worker` that has a maximum size.
#[derive(Clone, Debug)]
pub struct Group {
    /// The stored group.
    pub spec: NodeGroup,
    /// Its nodes, including those that it should have and the ledger lacks.
    pub instances: Vec<Instance>,
    /// A new node; `None` until the owner has read the group's flavor.
    pub template: Option<Template>,
}

/// One node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    /// The Node's provider ID, or a stand-in while it has no server.
    pub id: String,
    /// Its state.
    pub state: InstanceState,
    /// Names it in a resize: its index or, for a node of Cluster API, its server.
    reference: Option<String>,
    /// Whether the group's stored size includes it.
    counts: bool,
}

/// The state of an [`Instance`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InstanceState {
    /// It has booted.
    Running,
    /// It has not booted yet.
    Creating,
    /// It will not boot, for this reason.
    Failed(String),
    /// An accepted change removes it.
    Deleting,
}

/// The properties of a new node that the scheduler needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Template {
    /// Its virtual CPUs.
    pub cores: u64,
    /// The estimated memory for pods, in MiB.
    pub memory_mb: u64,
    /// The most pods.
    pub pods: u64,
    /// Its extended resources, such as GPUs.
    pub resources: BTreeMap<String, u32>,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
}

/// The arguments of a resize.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resize {
    /// The new size.
    pub node_count: u32,
    /// The nodes to remove.
    pub remove: Vec<String>,
}

/// Returns whether a cluster has the label that installs the autoscaler.
pub fn is_enabled(cluster: &ClusterSpec) -> bool {
    labels::AUTO_SCALING_ENABLED.is_on(&cluster.labels)
}

/// Describes the groups that are autoscaled. `leaving` are the nodes that open operations remove.
///
/// # Errors
/// Fails if the ledger cannot be read.
pub fn groups(groups: &[NodeGroup], rows: &[LedgerRow], leaving: &[Machine]) -> Result<Vec<Group>, Error> {
    let mut state = State::decode(rows)?;
    state.synchronize();
    let leaving = Vec::from_iter(leaving.iter().map(|machine| machine.external_id.clone()));
    let is_scaled = |group: &&NodeGroup| {
        group.role == ROLE_WORKER && group.max_node_count.is_some_and(|max| max > 0) && !group.leaves()
    };
    let describe = |group: &NodeGroup| Group {
        spec: group.clone(),
        instances: instances(&state, group, &leaving),
        template: state.head.shapes.get(&groups::prefix(group)).map(|shape| template(&state, group, shape)),
    };
    Ok(groups.iter().filter(is_scaled).map(describe).collect())
}

fn instances(state: &State, group: &NodeGroup, leaving: &[String]) -> Vec<Instance> {
    let prefix = groups::prefix(group);
    let mut slots: Vec<&Slot> = state.of_group(&prefix).collect();
    slots.sort_by_key(|slot| (slot.has_failed(), slot.boot != Boot::Up));
    let mut vacancies = groups::size(group);
    let mut instances = Vec::new();
    for slot in slots {
        let state = match &slot.boot {
            _ if slot.is_among(leaving) => InstanceState::Deleting,
            Boot::Up => InstanceState::Running,
            Boot::Waiting => InstanceState::Creating,
            Boot::Failed(reason) => InstanceState::Failed(reason.clone()),
        };
        let counts = state != InstanceState::Deleting && vacancies > 0;
        vacancies -= usize::from(counts);
        let id = slot.server.as_ref().map_or_else(
            || format!("jeroboam:///{}", slot.name()),
            |server| format!("openstack:///{server}"),
        );
        let reference =
            if slot.machine.is_inherited { slot.external_id() } else { slot.id.index.to_string() };
        instances.push(Instance { id, state, reference: Some(reference), counts });
    }
    let planned = |number| Instance {
        id: format!("jeroboam:///{prefix}/{number}"),
        state: InstanceState::Creating,
        reference: None,
        counts: true,
    };
    instances.extend((0..vacancies.min(MAX_NODES as usize)).map(planned));
    instances
}

fn template(state: &State, group: &NodeGroup, Shape { flavor, zone, resources, .. }: &Shape) -> Template {
    let flags = state.config.iter().flat_map(|config| &config.options.kubelet);
    let pods = flags
        .filter(|(name, _)| name == "max-pods")
        .filter_map(|(_, value)| value.parse().ok())
        .next_back()
        .unwrap_or(MAX_PODS);
    let own = node_labels::labels(group).unwrap_or_default();
    // Nova does not tell a flavor's architecture; a node label of the group can.
    let usual = [("kubernetes.io/os", "linux"), ("kubernetes.io/arch", "amd64")];
    let zone = zone.as_deref().map(|zone| ("topology.kubernetes.io/zone", zone));
    let labels =
        usual.into_iter().chain(zone).chain(own.split(',').filter_map(|label| label.split_once('=')));
    Template {
        cores: flavor.cores,
        // The kernel keeps a few percent. With too high a figure, nodes would be added for pods that then do
        // not fit.
        memory_mb: (flavor.ram_mb - flavor.ram_mb / 20).saturating_sub(EVICTION_THRESHOLD_MB),
        pods,
        resources: resources.clone(),
        labels: labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
    }
}

impl Group {
    /// Returns the size that the autoscaler is shown.
    pub fn target_size(&self) -> u32 {
        let failed =
            self.count(|instance| !instance.counts && matches!(instance.state, InstanceState::Failed(_)));
        self.spec.node_count.saturating_add(failed)
    }

    fn count(&self, selects: impl Fn(&Instance) -> bool) -> u32 {
        u32::try_from(self.instances.iter().filter(|instance| selects(instance)).count()).unwrap_or(u32::MAX)
    }

    /// Adds nodes. Apply checks the group's bounds.
    pub fn increase(&self, nodes: u32) -> Resize {
        Resize { node_count: self.spec.node_count.saturating_add(nodes), remove: Vec::new() }
    }

    /// Gives up nodes that have not booted.
    ///
    /// # Errors
    /// Fails if that would remove a node that has.
    pub fn decrease(&self, nodes: u32) -> Result<Resize, String> {
        let running = self.count(|instance| instance.state == InstanceState::Running);
        match self.target_size().checked_sub(nodes).filter(|size| *size >= running) {
            Some(size) => Ok(Resize { node_count: size.min(self.spec.node_count), remove: Vec::new() }),
            None => Err(format!(
                "the node group {} has {running} running nodes; name those that are to be deleted",
                self.spec.name
            )),
        }
    }

    /// Deletes these instances. Returns `None` if all are being deleted already, so that a repeated request
    /// costs no other node.
    ///
    /// # Errors
    /// Fails if one is not in the group.
    pub fn delete(&self, ids: &[String]) -> Result<Option<Resize>, String> {
        if let Some(id) = ids.iter().find(|id| self.instances.iter().all(|instance| instance.id != **id)) {
            return Err(format!("the node group {} has no node {id:.100}", self.spec.name));
        }
        let is_named =
            |instance: &Instance| instance.state != InstanceState::Deleting && ids.contains(&instance.id);
        // During a surge there are more running nodes than the size, and any of them may be the one that it
        // includes.
        let fewer = self.count(|instance| {
            is_named(instance) && (instance.counts || instance.state == InstanceState::Running)
        });
        let remove = self
            .instances
            .iter()
            .filter(|instance| is_named(instance))
            .filter_map(|instance| instance.reference.clone());
        Ok((self.count(is_named) > 0).then(|| Resize {
            node_count: self.spec.node_count.saturating_sub(fewer),
            remove: remove.collect(),
        }))
    }
}
