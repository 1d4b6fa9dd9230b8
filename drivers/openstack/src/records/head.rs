//! The row with the state of the cluster as a whole.

use std::collections::{BTreeMap, BTreeSet};

use adoption::description::Stack;
use infrastructure::{Addresses, spec::Flavor};
use model::cluster::finding::Code;
use serde::{Deserialize, Serialize};

use super::{errand::Errand, founding::Founding, rotation::Rotation};

pub(crate) const BALANCER: &str = Code::BalancerBroken.part();
pub(crate) const ADDRESS: &str = Code::AddressReleased.part();
/// The keys of the findings that outlast the start of an operation.
const LASTING: [&str; 4] = [BALANCER, ADDRESS, Code::EtcdFull.part(), Code::EtcdCorrupt.part()];

/// The state of the cluster as a whole. Each of the owner's passes writes this row, so its revision orders
/// their writes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Head {
    pub next_serial: u64,
    /// The next node index of each group that has ever had a node.
    pub next_index: BTreeMap<String, u64>,
    /// The operation that has made the last change, and the time of its first one.
    pub operation: String,
    pub operation_ms: u64,
    /// Whether a master has ever booted. From then on, no master starts an empty cluster.
    pub initialized: bool,
    pub balancer: Addresses,
    /// The time of the last pass, if it left nothing to do in the cloud and no node has changed since.
    pub settled_ms: Option<u64>,
    /// The resources that the last pass waited for, as a phrase.
    pub pending: String,
    /// The first problems of the last pass.
    pub problems: Vec<String>,
    /// The creator's SSH key, from the time that the creator's token could read it until the configuration
    /// has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_key: Option<String>,
    /// The last CA rotation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<Rotation>,
    /// Whether a rotation of all keys has begun, and the masters have not yet dropped the old ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unfinished_keys: bool,
    /// The last restart of the system pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarts: Option<Restarts>,
    /// The servers that the groups of an autoscaled cluster get, by the prefix of their nodes. An empty group
    /// has no slot that could tell.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub shapes: BTreeMap<String, Shape>,
    /// The last restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<Restore>,
    /// The reason why the gate lets the operation wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objection: Option<String>,
    /// The failure after which the operation only takes its masters back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub abort: Option<String>,
    /// The region of all resources.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit: Option<Audit>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upkeep: Option<Upkeep>,
    /// The entries that upkeep adds to the cluster's health.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub findings: BTreeMap<String, String>,
    /// The addresses of etcd's members that belong to no master.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stale_members: Vec<String>,
    /// The last resources that were left to the user instead of being deleted, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<Kept>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub avoided: Vec<Avoided>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_boot: Option<FailedBoot>,
    /// The entries of the health that apply only while the API or a node is down.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub causes: BTreeMap<String, String>,
    /// The deletions that the cloud has refused in the last pass, as sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub undeletable: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewal: Option<Renewal>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub errand: Option<Errand>,
    /// The start of the last defragmentation of each master's etcd, by the master's name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub defragmented_ms: BTreeMap<String, u64>,
    /// Whether etcd is full, and upkeep has no space left to free.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub etcd_lacks_room: bool,
    /// Whether upkeep has cleared etcd's alarm, and has not seen etcd without one since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_cleared_alarm: bool,
    /// The masters that upkeep cannot reach, while one of their members raises that alarm again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub etcd_blockers: Vec<String>,
    /// The objects in Kubernetes that upkeep has seen, and so restores.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub known_objects: BTreeSet<String>,
    /// The start of the last errand for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_objects_ms: Option<u64>,
    /// Set from the moment in which a hibernation gives up the masters until a new one has booted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sleep: Option<Sleep>,
    /// The last operation that has started new masters after a hibernation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub woken_by: Option<String>,
    /// Set by a wake-up, until upkeep finds no Node from before the hibernation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_have_former_nodes: bool,
}

/// The stage of a cluster that has no working master because of a hibernation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Sleep {
    /// Its masters keep their slots, and get no resources.
    Asleep,
    Waking,
}

/// The stage of the request for a new floating IP of the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Renewal {
    Allocating,
    /// The masters add the address to their certificates.
    Certifying,
}

impl Head {
    /// Drops the findings that an operation may end, and asks for a round of upkeep after it.
    pub(crate) fn expect_change(&mut self) {
        self.findings.retain(|part, _| LASTING.contains(&part.as_str()));
        self.upkeep = Some(Upkeep::default());
    }

    pub(crate) fn is_asleep(&self) -> bool {
        self.sleep == Some(Sleep::Asleep)
    }

    /// Lets the current operation build the masters of a hibernated cluster.
    pub(crate) fn begin_waking(&mut self) {
        if self.sleep.is_some() {
            self.sleep = Some(Sleep::Waking);
            self.woken_by = Some(self.operation.clone());
            self.may_have_former_nodes = true;
        }
    }

    /// Whether the current operation wakes the cluster.
    pub(crate) fn is_wake_up(&self) -> bool {
        self.woken_by.as_ref() == Some(&self.operation)
    }

    /// Sets or clears an entry of the cluster's health.
    pub(crate) fn note(&mut self, key: &str, finding: Option<String>) {
        match finding {
            Some(finding) => self.findings.insert(key.to_owned(), finding),
            None => self.findings.remove(key),
        };
    }

    /// Sets or clears the finding of a code.
    pub(crate) fn set(&mut self, code: Code, cause: Option<String>) {
        self.note(code.part(), cause.map(|cause| code.text(&cause)));
    }

    /// Whether a pass has left nothing to do in the cloud, less than `age_ms` ago.
    pub(crate) fn has_settled_within(&self, age_ms: u64, now_ms: u64) -> bool {
        self.settled_ms.is_some_and(|settled_ms| now_ms.saturating_sub(settled_ms) < age_ms)
    }
}

/// A resource that was left to the user. It is stored as an array.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "[String; 2]", into = "[String; 2]")]
pub(crate) struct Kept {
    /// The operation that has left it.
    pub operation: String,
    /// Describes it to the user.
    pub sentence: String,
}

impl From<[String; 2]> for Kept {
    fn from([operation, sentence]: [String; 2]) -> Self {
        Self { operation, sentence }
    }
}

impl From<Kept> for [String; 2] {
    fn from(kept: Kept) -> Self {
        [kept.operation, kept.sentence]
    }
}

/// The first boot that has failed since the last operation began. It outlasts the node's server, which a
/// rollback deletes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FailedBoot {
    pub node: String,
    /// The serial of the server's entry.
    pub serial: u64,
    pub reason: String,
    pub log: String,
}

/// A restore of the cluster's state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Restore {
    pub operation: String,
    /// The start of the names of the snapshot's objects, and their number.
    pub prefix: String,
    pub parts: u32,
    /// Whether the first master, or a majority of the founders, has yet to start from the snapshot.
    pub is_pending: bool,
    /// Absent if the first master starts alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub founding: Option<Founding>,
    /// Whether the workers get their scripts together with the founders.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub admits_workers: bool,
    /// Whether the workers that the snapshot lacks have yet to be replaced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_stale_workers: bool,
    /// Whether the restored Nodes and pods have yet to be put in order.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unfinished: bool,
}

/// The properties of a group's servers that decide which pods fit.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Shape {
    pub flavor: Flavor,
    pub zone: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub resources: BTreeMap<String, u32>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reserves_resources: bool,
    /// See [`Machine::definition`](super::slot::Machine::definition).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub definition: Option<String>,
}

/// The progress of one operation's restarts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Restarts {
    pub operation: String,
    /// The fewest pods that were still to be replaced, and the time at which that was first seen.
    pub fewest: Option<u64>,
    pub progress_ms: u64,
    /// Whether all namespaces have the CA.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_published: bool,
    /// The workloads or the error that the last call has waited for; `None` once the wait has ended.
    pub waiting: Option<String>,
    /// The workloads for which a rotation of all keys has stopped waiting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub abandoned: Option<String>,
}

/// The last search.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Audit {
    pub epoch: u64,
    /// The serial from which to search again, if this search has found resources or has missed a service.
    pub open_from: Option<u64>,
    /// The resources that it has found, as a phrase.
    pub strays: Option<String>,
}

/// Asks for a round before the hourly one.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Upkeep {
    pub due_ms: u64,
    /// The consecutive rounds that have asked for another.
    pub rounds: u32,
}

/// A zone in which Nova has failed to build a server of this flavor.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Avoided {
    pub zone: String,
    pub flavor: String,
    pub until_ms: u64,
}

/// The part of an adopted cluster's records that its deletion needs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Origin {
    /// The name by which the cloud controller knows the cluster.
    pub cloud_name: String,
    /// The serial of the first resource that was created here.
    pub first_own_serial: u64,
    pub stack: Option<Stack>,
    /// The stacks whose deletion the current operation has requested.
    #[serde(default)]
    pub deleting: Vec<String>,
    /// The stage of the adoption in the last round of upkeep. Each new one needs a round at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_up_in: Option<String>,
}
