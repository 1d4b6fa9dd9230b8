//! The row of one intended node.

use infrastructure::{
    Addresses, Stage,
    gate::Overlap,
    spec::{Node, NodeId, Tier},
};
use model::{nodegroup::Taint, operation::Machine as Reference};
use serde::{Deserialize, Serialize};

/// The [`NodeId::group`] of the masters.
pub(crate) const MASTERS: &str = "master";

/// The result of a node's boot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Boot {
    #[default]
    Waiting,
    Up,
    Failed(String),
}

/// The definition of a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Machine {
    /// The name of its node group.
    pub group: String,
    pub node: Node,
    /// The image as its group or template names it.
    pub image: String,
    /// The affinity policy of its group.
    pub policy: Option<String>,
    /// A master's Kubernetes version; empty for the image's.
    pub kube_tag: String,
    /// The [digest of its settings](crate::definitions::definition). This and `registration` are absent in
    /// nodes from cluster version 13.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub definition: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registration: Option<Registration>,
    /// The labels and taints that a change has given its Node since. Its kubelet keeps `registration`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relabelled: Option<Registration>,
    /// Whether its zone comes from a list.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_spread: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control_plane: Option<ControlPlane>,
    /// Whether the cluster's CA is known to sign its kubelet's serving certificate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_signed_kubelet: bool,
    /// Whether its kubelet [reserves](crate::definitions::reservation) memory and CPU for the system.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reserves_resources: bool,
    /// Whether Cluster API has booted it, so that it runs none of our services.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_inherited: bool,
    /// Whether its boot volume keeps its own zone, wherever the server is.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pins_boot_volume: bool,
    /// The same for its data volume.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pins_data_volume: bool,
}

impl Machine {
    pub(crate) fn zone(&self) -> Option<&str> {
        self.node.zone.as_deref()
    }

    /// Its zone, if that comes from a list.
    pub(crate) fn listed_zone(&self) -> Option<&str> {
        if self.is_spread { self.zone() } else { None }
    }

    pub(crate) fn is_outside(&self, zones: &[String]) -> bool {
        !zones.is_empty() && zones.iter().all(|zone| self.zone() != Some(zone))
    }

    /// Puts it into `zone`, and its volumes too if Cinder has a zone of that name.
    pub(crate) fn in_zone(mut self, zone: &str, volume_zones: &[String]) -> Self {
        let volume_zone = volume_zones.iter().find(|known| *known == zone);
        let boot_volume = self.node.boot_volume.as_mut().filter(|_| !self.pins_boot_volume);
        let data_volume = self.node.data_volume.as_mut().filter(|_| !self.pins_data_volume);
        for volume in boot_volume.into_iter().chain(data_volume) {
            volume.zone = volume_zone.cloned();
        }
        self.node.zone = Some(zone.to_owned());
        self.is_spread = true;
        self
    }

    /// Takes the version of Kubernetes from `other`.
    pub(crate) fn with_release_of(mut self, other: &Self) -> Self {
        self.image = other.image.clone();
        self.node.image = other.node.image.clone();
        self.kube_tag = other.kube_tag.clone();
        self
    }

    pub(crate) fn encrypts(&self) -> bool {
        self.control_plane.as_ref().is_some_and(|own| own.encrypts)
    }

    pub(crate) fn verifies_kubelets(&self) -> bool {
        self.control_plane.as_ref().is_some_and(|own| own.verifies_kubelets)
    }
}

/// The labels and taints of a worker's Node, as values of the kubelet's flags. They are stored as an array.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "[String; 2]", into = "[String; 2]")]
pub(crate) struct Registration {
    pub labels: String,
    pub taints: String,
}

impl Registration {
    /// Returns the labels as keys and values.
    pub(crate) fn label_pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.labels.split(',').filter_map(|label| label.split_once('='))
    }

    /// Returns the taints. The flag's form cannot tell an empty value from none.
    pub(crate) fn parsed_taints(&self) -> Vec<Taint> {
        let parse = |text: &str| {
            let (pair, effect) = text.rsplit_once(':')?;
            let (key, value) = pair.split_once('=')?;
            let value = (!value.is_empty()).then(|| value.to_owned());
            Some(Taint { key: key.to_owned(), value, effect: effect.to_owned() })
        };
        self.taints.split(',').filter_map(parse).collect()
    }
}

impl From<[String; 2]> for Registration {
    fn from([labels, taints]: [String; 2]) -> Self {
        Self { labels, taints }
    }
}

impl From<Registration> for [String; 2] {
    fn from(registration: Registration) -> Self {
        [registration.labels, registration.taints]
    }
}

/// A master's own settings.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ControlPlane {
    pub encrypts: bool,
    pub profiling: bool,
    pub names: Vec<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub verifies_kubelets: bool,
}

/// One intended node. A worker's slot is replaced by another; a master keeps its slot and gets a new server.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Slot {
    pub id: NodeId,
    pub machine: Machine,
    /// The last operation that has waited for the node.
    pub operation: String,
    pub boot: Boot,
    pub stage: Stage,
    /// The time from which its node is expected to report: when its server was first seen running, or the
    /// owner was back.
    pub running_ms: Option<u64>,
    /// The IDs of its server, port and data volume. They repeat the resources' rows, so that a booting node
    /// costs few reads.
    pub server: Option<String>,
    pub port: Option<String>,
    pub volume: Option<String>,
    pub addresses: Addresses,
    /// The addresses of a master's earlier servers, which may still be members of etcd.
    pub predecessors: Vec<String>,
    /// The digest of the secret with which the node has booted. It is the node's token during a CA rotation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    /// Set from the start of a master's replacement until its new server has booted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former: Option<Box<Former>>,
    /// The name that Cluster API has given its Node. A master's successors keep it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited_name: Option<String>,
    /// Whether this master was dead when another had to join, so that its server has lost its place in etcd.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_expelled: bool,
    /// Whether it was added for an operation that is still queued.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_early: bool,
}

/// A master as it was before its replacement began.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Former {
    pub slot: Slot,
    /// Set while its server is *outgoing*: still in service, beside this much of its successor.
    #[serde(rename = "hold")]
    pub overlap: Option<Overlap>,
    /// The attempts to roll back, and the earliest time of the next.
    pub fallbacks: u32,
    pub fallback_ms: u64,
    /// Whether the successor must not join before the owner has looked for other dead masters.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_expulsions: bool,
}

impl Slot {
    pub(crate) fn new(id: NodeId, machine: Machine, operation: String) -> Self {
        Self {
            id,
            machine,
            operation,
            boot: Boot::Waiting,
            stage: Stage::Preparing,
            running_ms: None,
            server: None,
            port: None,
            volume: None,
            addresses: Addresses::default(),
            predecessors: Vec::new(),
            claim: None,
            former: None,
            inherited_name: None,
            is_expelled: false,
            is_early: false,
        }
    }

    pub(crate) fn is_master(&self) -> bool {
        self.machine.node.tier == Tier::Masters
    }

    pub(crate) fn name(&self) -> String {
        self.inherited_name.clone().unwrap_or_else(|| self.id.name())
    }

    pub(crate) fn has_booted(&self) -> bool {
        self.boot == Boot::Up
    }

    /// Whether the running operation must not count on it, or wait for it.
    pub(crate) fn is_hidden(&self) -> bool {
        self.is_early && !self.has_booted()
    }

    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.boot, Boot::Failed(_))
    }

    /// Whether it has failed on a server that may still run.
    pub(crate) fn has_failed_guest(&self) -> bool {
        self.has_failed() && self.server.is_some()
    }

    /// The floating IP, or else the fixed one.
    pub(crate) fn address(&self) -> Option<String> {
        self.addresses.floating.clone().or_else(|| self.addresses.fixed.clone())
    }

    /// Whether it counts towards its group's size. Every operation gives up the workers that have failed.
    pub(crate) fn is_kept(&self) -> bool {
        self.is_master() || !self.has_failed()
    }

    /// The ID by which the conductor names the node: its server's, or else its index.
    pub(crate) fn external_id(&self) -> String {
        self.server
            .clone()
            .unwrap_or_else(|| Reference::unobserved(&self.machine.group, self.id.index).external_id)
    }

    pub(crate) fn is_among(&self, ids: &[String]) -> bool {
        let index = Some((self.machine.group.as_str(), self.id.index));
        ids.iter().any(|id| self.server.as_ref() == Some(id) || Reference::unobserved_index(id) == index)
    }

    /// How much of the new server may exist, while the master has an outgoing one.
    pub(crate) fn overlap(&self) -> Option<Overlap> {
        self.former.as_ref()?.overlap
    }

    /// The node as Kubernetes knows it: with its outgoing server, if it has one.
    pub(crate) fn serving(&self) -> &Self {
        match &self.former {
            Some(former) if former.overlap.is_some() => &former.slot,
            _ => self,
        }
    }

    /// The node with the last server that has booted.
    pub(crate) fn last_booted(&self) -> Option<&Self> {
        if self.boot == Boot::Up { Some(self) } else { self.former.as_ref()?.slot.last_booted() }
    }

    /// The definition of the last server that has booted, if that had the present image.
    pub(crate) fn last_booted_with_image(&self) -> Option<&Machine> {
        let last = &self.last_booted()?.machine;
        (last.node.image == self.machine.node.image).then_some(last)
    }
}
