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
    nodegroup::{NodeGroup, ROLE_MASTER, ROLE_WORKER},
    operation::Machine,
};

use crate::{
    base::MAX_NODES,
    definitions::{inherited_group, reservation::Reservation},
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

/// A node group that the autoscaler resizes.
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
    /// The CPU for pods, in thousandths of a core.
    pub millicores: u64,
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

/// Whether the autoscaler resizes this group. Magnum's drivers did so whatever its role.
pub(crate) fn includes(state: &State, group: &NodeGroup) -> bool {
    let is_inherited =
        state.config.as_ref().and_then(|config| inherited_group::find(config, group)).is_some();
    let has_role = group.role == ROLE_WORKER || (is_inherited && group.role != ROLE_MASTER);
    has_role && group.max_node_count.is_some_and(|max| max > 0) && !group.leaves()
}

/// Describes the groups that are autoscaled. `leaving` are the nodes that open operations remove.
///
/// # Errors
/// Fails if the ledger cannot be read.
pub fn groups(groups: &[NodeGroup], rows: &[LedgerRow], leaving: &[Machine]) -> Result<Vec<Group>, Error> {
    let mut state = State::decode(rows)?;
    state.synchronize();
    let leaving = Vec::from_iter(leaving.iter().map(|machine| machine.external_id.clone()));
    let mut scaled = Vec::new();
    for group in groups.iter().filter(|group| includes(&state, group)) {
        let group = &match &state.config {
            Some(config) => inherited_group::as_registered(config, group),
            None => group.clone(),
        };
        let shape = state.head.shapes.get(&groups::prefix(group));
        scaled.push(Group {
            spec: group.clone(),
            instances: instances(&state, group, &leaving),
            template: shape.map(|shape| template(&state, group, shape)),
        });
    }
    Ok(scaled)
}

fn instances(state: &State, group: &NodeGroup, leaving: &[String]) -> Vec<Instance> {
    let prefix = groups::prefix(group);
    let mut slots: Vec<&Slot> = state.of_group(&prefix).collect();
    // The group's size includes running nodes first, and failed ones last.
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
        if counts {
            vacancies -= 1;
        }
        let id = match &slot.server {
            Some(server) => format!("openstack:///{server}"),
            None => format!("jeroboam:///{}", slot.name()),
        };
        let reference =
            if slot.machine.is_inherited { slot.external_id() } else { slot.id.index.to_string() };
        instances.push(Instance { id, state, reference: Some(reference), counts });
    }
    for number in 0..vacancies.min(MAX_NODES as usize) {
        instances.push(Instance {
            id: format!("jeroboam:///{prefix}/{number}"),
            state: InstanceState::Creating,
            reference: None,
            counts: true,
        });
    }
    instances
}

fn template(state: &State, group: &NodeGroup, shape: &Shape) -> Template {
    // The kernel keeps a few percent. With too high a figure, nodes would be added for pods that then do not
    // fit.
    let usable_mb = shape.flavor.ram_mb - shape.flavor.ram_mb / 20;
    let reserved = reservation(state, shape).unwrap_or_default();
    let mut labels = template_labels(group, shape);
    if let Some(inherited) = state.config.as_ref().and_then(|config| config.inherited.as_ref()) {
        labels.extend(inherited.node_labels.get(&group.name).cloned().unwrap_or_default());
    }
    Template {
        millicores: shape.flavor.cores.saturating_mul(1000).saturating_sub(reserved.millicores),
        memory_mb: usable_mb.saturating_sub(EVICTION_THRESHOLD_MB + reserved.memory_mb),
        pods: max_pods(state),
        resources: shape.resources.clone(),
        labels,
    }
}

fn reservation(state: &State, shape: &Shape) -> Option<Reservation> {
    if !shape.reserves_resources {
        return None;
    }
    Reservation::of(&shape.flavor, &state.config.as_ref()?.options.kubelet)
}

/// Of several flags, the last one counts.
fn max_pods(state: &State) -> u64 {
    let Some(config) = &state.config else { return MAX_PODS };
    let mut pods = MAX_PODS;
    for (name, value) in &config.options.kubelet {
        if name == "max-pods"
            && let Ok(value) = value.parse()
        {
            pods = value;
        }
    }
    pods
}

fn template_labels(group: &NodeGroup, shape: &Shape) -> BTreeMap<String, String> {
    // Nova does not tell a flavor's architecture; a node label of the group can.
    let mut labels = vec![("kubernetes.io/os", "linux"), ("kubernetes.io/arch", "amd64")];
    if let Some(zone) = &shape.zone {
        labels.push(("topology.kubernetes.io/zone", zone));
    }
    let of_group = node_labels::labels(group).unwrap_or_default();
    labels.extend(of_group.split(',').filter_map(|label| label.split_once('=')));
    labels.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

impl Group {
    /// Returns the size that the autoscaler is shown.
    pub fn target_size(&self) -> u32 {
        let failed =
            self.count(|instance| !instance.counts && matches!(instance.state, InstanceState::Failed(_)));
        self.spec.node_count.saturating_add(failed)
    }

    fn count(&self, selects: impl Fn(&Instance) -> bool) -> u32 {
        let count = self.instances.iter().filter(|instance| selects(instance)).count();
        u32::try_from(count).unwrap_or(u32::MAX)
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
        match self.target_size().checked_sub(nodes) {
            Some(size) if size >= running => {
                Ok(Resize { node_count: size.min(self.spec.node_count), remove: Vec::new() })
            }
            _ => Err(format!(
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
        for id in ids {
            if self.instances.iter().all(|instance| instance.id != *id) {
                return Err(format!("the node group {} has no node {id:.100}", self.spec.name));
            }
        }
        let is_named =
            |instance: &&Instance| instance.state != InstanceState::Deleting && ids.contains(&instance.id);
        let named = Vec::from_iter(self.instances.iter().filter(is_named));
        if named.is_empty() {
            return Ok(None);
        }
        let mut resize = Resize { node_count: self.spec.node_count, remove: Vec::new() };
        for instance in named {
            // During a surge there are more running nodes than the size, and any of them may be the one that
            // it includes.
            if instance.counts || instance.state == InstanceState::Running {
                resize.node_count = resize.node_count.saturating_sub(1);
            }
            resize.remove.extend(instance.reference.clone());
        }
        Ok(Some(resize))
    }
}
