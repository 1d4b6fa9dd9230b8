//! The records of a cluster, and their encoding as rows of its ledger.
//!
//! Rows are JSON, and are a stored format: a field is never renamed, and a new one has a default.

use std::collections::BTreeMap;

use drivers_cloud::{addons::Plan, kubeadm::Options};
use drivers_core::{DesiredCluster, Error};
use infrastructure::{
    Addresses, Entry, Failure, Ledger, Role, Stage,
    spec::{Balancer, Flavor, Network, Node, NodeId, Tier},
};
use model::ledger::{LedgerRow, TOKEN_PREFIX, TUNNEL};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{
    access::RangeChange,
    adopted::{Origin, inherited::Inherited},
    api_server::ApiServer,
    audit::Audit,
    control_plane::ControlPlane,
    dual_stack::DualStack,
    succession::Former,
    upkeep::Upkeep,
    zones::Avoided,
};

pub(super) const HEAD: &str = "head";
pub(super) const CONFIG: &str = "config";
const SLOT: &str = "node/";
const ENTRY: &str = "resource/";
const FAILURE: &str = "failure/";

/// The [`NodeId::group`] of the masters.
pub(super) const MASTERS: &str = "master";

/// The state of the cluster as a whole. Each of the owner's passes writes this row, so its revision orders
/// their writes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Head {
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
    /// The last restart of the system pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarts: Option<super::restarts::Restarts>,
    /// The servers that the groups of an autoscaled cluster get, by [`NodeId::group`]. An empty group has no
    /// slot that could tell.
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
    /// The last resources that were left to the user instead of being deleted, each as a sentence after its
    /// operation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<(String, String)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub avoided: Vec<Avoided>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
}

/// A restore of the cluster's state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Restore {
    pub operation: String,
    /// The start of the names of the snapshot's objects, and their number.
    pub prefix: String,
    pub parts: u32,
    /// Whether the first master has yet to start from the snapshot.
    pub is_pending: bool,
    /// Whether the workers that the snapshot lacks have yet to be replaced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_stale_workers: bool,
    /// Whether the restored Nodes and pods have yet to be put in order.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unfinished: bool,
}

/// The properties of a group's servers that decide which pods fit.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Shape {
    pub flavor: Flavor,
    pub zone: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub resources: BTreeMap<String, u32>,
    /// See [`Machine::definition`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub definition: Option<String>,
}

/// The progress of a CA rotation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Rotation {
    pub operation: String,
    /// The digest of the new CA's certificate.
    pub ca: String,
    /// Whether all nodes have trusted both CAs, and are now to use only the new one.
    pub is_switching: bool,
    /// The start of the current phase.
    pub phase_ms: u64,
    /// The last time that silent nodes were notified, and the error of that.
    pub notified_ms: Option<u64>,
    pub problem: Option<String>,
    /// A new certificate for the current CA, if that has expired or is about to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewed: Option<String>,
    /// Whether all masters are known to have the current CA's key, which is not so after a failed switch.
    #[serde(default)]
    pub masters_have_key: bool,
}

/// A node's part in a CA rotation. The owner's calls only create this record, and the node's requests change
/// it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Follower {
    pub node: NodeId,
    /// The operation in which the node has last made a request. The other fields belong to it.
    pub operation: String,
    /// The phase that the node has completed.
    pub followed: String,
    pub failure: Option<String>,
    pub writes: u32,
    /// The digest of the secret that the node has generated for this rotation, and whether a request has
    /// presented another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    #[serde(default)]
    pub is_contested: bool,
}

/// A row that a node's secret opens.
#[derive(Deserialize)]
#[serde(untagged)]
pub(super) enum Credential {
    Boot(Token),
    Rotation(Follower),
}

/// The settings of the cluster as a whole. The API's ranges, and the fields from `options` on, follow its
/// labels; the others are fixed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Config {
    pub external_network: String,
    pub network: Network,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_dhcp: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dual_stack: Option<DualStack>,
    pub api_port: u16,
    /// The ranges beside the nodes' subnet that may reach the API; empty if all may.
    pub api_sources: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub range_change: Option<RangeChange>,
    pub balancer: Option<Balancer>,
    pub public_key: Option<String>,
    pub volume_zones: Vec<String>,
    pub region: String,
    /// `http_proxy`, `https_proxy` and `no_proxy`.
    pub proxies: [String; 3],
    pub options: Options,
    #[serde(default, skip_serializing_if = "ApiServer::is_empty")]
    pub api_server: ApiServer,
    pub addons: Plan,
    /// Whether an add-on calls the cloud, so that the masters get the trust.
    pub needs_trust: bool,
    /// The digest of the labels and the image that they follow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The options with which a master has last booted, if they have been refreshed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proven: Option<Box<(Options, ApiServer)>>,
    /// Meanwhile, the [definition](Machine::definition) of a master whose boot proves the present options.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited: Option<Box<Inherited>>,
}

impl Config {
    pub(super) fn uses_keepalived(&self) -> bool {
        self.balancer.as_ref().is_some_and(|balancer| balancer.is_virtual_ip)
    }
}

/// The result of a node's boot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Boot {
    #[default]
    Waiting,
    Up,
    Failed(String),
}

/// The definition of a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Machine {
    /// The name of its node group.
    pub group: String,
    pub node: Node,
    /// The image as its group or template names it.
    pub image: String,
    /// The affinity policy of its group.
    pub policy: Option<String>,
    /// A master's Kubernetes version; empty for the image's.
    pub kube_tag: String,
    /// The [digest of its settings](super::definition), and its Node's labels and taints. Absent in nodes
    /// from cluster version 13.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub definition: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registration: Option<[String; 2]>,
    /// Whether its zone comes from a list.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_spread: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control_plane: Option<ControlPlane>,
    /// Whether the cluster's CA is known to sign its kubelet's serving certificate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_signed_kubelet: bool,
    /// Whether Cluster API has booted it, so that it runs none of our services.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_inherited: bool,
}

/// One intended node. A worker's slot is replaced by another; a master keeps its slot and gets a new server.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Slot {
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
}

impl Slot {
    pub(super) fn is_master(&self) -> bool {
        self.machine.node.tier == Tier::Masters
    }

    pub(super) fn name(&self) -> String {
        self.inherited_name.clone().unwrap_or_else(|| self.id.name())
    }

    pub(super) fn has_failed(&self) -> bool {
        matches!(self.boot, Boot::Failed(_))
    }

    /// The floating IP, or else the fixed one.
    pub(super) fn address(&self) -> Option<String> {
        self.addresses.floating.clone().or_else(|| self.addresses.fixed.clone())
    }
}

/// The state of one server's join token. The owner's passes only create and delete it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Token {
    pub node: NodeId,
    /// The serial of the server's entry. The token is deleted when that entry is no longer live.
    pub serial: u64,
    pub issued_ms: u64,
    /// The digest of the secret of the node that has redeemed it.
    pub claim: Option<String>,
    pub boot: Boot,
    pub writes: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heartbeat: Option<Heartbeat>,
}

/// The last recorded request of a booting node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Heartbeat {
    pub at_ms: u64,
    /// The step that the node was waiting for; empty before its script has reported one.
    pub step: String,
}

/// All records of a cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct State {
    pub head: Head,
    pub config: Option<Config>,
    pub slots: BTreeMap<NodeId, Slot>,
    /// By the digest of the token.
    pub tokens: BTreeMap<String, Token>,
    /// By [`Slot::claim`].
    pub followers: BTreeMap<String, Follower>,
    pub ledger: Ledger,
    /// The digest of the secret with which the masters of a private cluster open tunnels.
    pub tunnel: Option<String>,
}

/// Returns the name of a node's row; with an empty index, the prefix of its group's rows.
pub(super) fn slot_row(group: &str, index: impl std::fmt::Display) -> String {
    format!("{SLOT}{group}/{index}")
}

pub(super) fn decode<T: DeserializeOwned>(row: &LedgerRow) -> Result<T, Error> {
    serde_json::from_slice(&row.value)
        .map_err(|error| Error::Refused(format!("cannot read the ledger's row {}: {error}", row.name)))
}

pub(super) fn encode(record: &impl Serialize) -> Result<Vec<u8>, Error> {
    serde_json::to_vec(record)
        .map_err(|error| Error::Refused(format!("cannot encode a row of the ledger: {error}")))
}

impl State {
    /// Decodes rows, which need not be all of the cluster's.
    pub(super) fn decode(rows: &[LedgerRow]) -> Result<Self, Error> {
        let mut state = Self::default();
        let mut entries = Vec::<Entry>::new();
        let mut failures = BTreeMap::new();
        for row in rows {
            let (kind, rest) =
                row.name.split_at(row.name.find('/').map_or(row.name.len(), |slash| slash + 1));
            match kind {
                HEAD => state.head = decode(row)?,
                CONFIG => state.config = Some(decode(row)?),
                TUNNEL => state.tunnel = Some(String::from_utf8_lossy(&row.value).into_owned()),
                SLOT => state.slots.extend([decode(row).map(|slot: Slot| (slot.id.clone(), slot))?]),
                TOKEN_PREFIX => match decode(row)? {
                    Credential::Boot(token) => state.tokens.extend([(rest.to_owned(), token)]),
                    Credential::Rotation(follower) => state.followers.extend([(rest.to_owned(), follower)]),
                },
                ENTRY => entries.push(decode(row)?),
                FAILURE => failures.extend([decode::<(Role, Failure)>(row)?]),
                _ => {
                    return Err(Error::Refused(format!(
                        "the ledger's row {} is from a later release; upgrade this member",
                        row.name
                    )));
                }
            }
        }
        state.ledger = Ledger::restore(entries, failures, state.head.next_serial);
        Ok(state)
    }

    /// Returns the values of all rows by name.
    pub(super) fn encode(&self) -> Result<BTreeMap<String, Vec<u8>>, Error> {
        let head =
            (HEAD.to_owned(), encode(&Head { next_serial: self.ledger.next_serial(), ..self.head.clone() }));
        let config = self.config.iter().map(|config| (CONFIG.to_owned(), encode(config)));
        let slots = self.slots.iter().map(|(id, slot)| (slot_row(&id.group, id.index), encode(slot)));
        let tokens =
            self.tokens.iter().map(|(digest, token)| (format!("{TOKEN_PREFIX}{digest}"), encode(token)));
        let followers = self
            .followers
            .iter()
            .map(|(digest, follower)| (format!("{TOKEN_PREFIX}{digest}"), encode(follower)));
        let entries = self.ledger.entries().map(|entry| (format!("{ENTRY}{}", entry.serial), encode(entry)));
        let failures = self
            .ledger
            .failures()
            .iter()
            .map(|failure| (format!("{FAILURE}{}", failure.0), encode(&failure)));
        let tunnel = self.tunnel.iter().map(|digest| (TUNNEL.to_owned(), Ok(digest.clone().into_bytes())));
        let rows = [head]
            .into_iter()
            .chain(config)
            .chain(tunnel)
            .chain(slots)
            .chain(tokens)
            .chain(followers)
            .chain(entries)
            .chain(failures);
        rows.map(|(name, value)| Ok((name, value?))).collect()
    }

    /// Brings the slots up to date with the resources and the nodes' reports, and drops the tokens that have
    /// served.
    pub(super) fn synchronize(&mut self) {
        let Self { head, slots, tokens, followers, ledger, .. } = self;
        for slot in slots.values_mut() {
            let id = |role: fn(NodeId) -> Role| {
                ledger.live(&role(slot.id.clone())).and_then(|entry| entry.id.clone())
            };
            let server = id(Role::Server);
            let port = id(Role::Port);
            let volume = id(Role::DataVolume);
            if server != slot.server {
                slot.boot = Boot::Waiting;
                slot.stage = Stage::Preparing;
                slot.running_ms = None;
                slot.claim = None;
            }
            if port != slot.port {
                let former = std::mem::take(&mut slot.addresses).fixed.filter(|_| slot.is_master());
                slot.predecessors.extend(former.filter(|address| !slot.predecessors.contains(address)));
            }
            slot.server = server;
            slot.port = port;
            slot.volume = volume;
        }
        tokens.retain(|_, token| {
            let is_live = ledger
                .live(&Role::Server(token.node.clone()))
                .is_some_and(|entry| entry.serial == token.serial);
            let Some(slot) = slots.get_mut(&token.node).filter(|_| is_live) else { return false };
            if token.boot != Boot::Waiting {
                slot.boot = token.boot.clone();
            }
            if slot.boot == Boot::Up {
                slot.claim.clone_from(&token.claim);
            }
            slot.boot != Boot::Up
        });
        for slot in slots
            .values_mut()
            .filter(|slot| slot.is_master() && slot.boot == Boot::Up && slot.hold().is_none())
        {
            slot.predecessors = Vec::new();
            slot.former = None;
            head.initialized = true;
            head.restore.iter_mut().for_each(|restore| restore.is_pending = false);
        }
        followers.retain(|claim, follower| {
            slots.get(&follower.node).is_some_and(|slot| slot.serving().claim.as_ref() == Some(claim))
        });
    }

    pub(super) fn masters(&self) -> impl Iterator<Item = &Slot> {
        self.slots.values().filter(|slot| slot.is_master())
    }

    /// Returns the restore that waits for the first master.
    pub(super) fn restoring(&self) -> Option<&Restore> {
        self.head.restore.as_ref().filter(|restore| restore.is_pending)
    }

    /// Whether no etcd runs that a master could join.
    pub(super) fn lacks_etcd(&self) -> bool {
        !self.head.initialized || self.restoring().is_some()
    }

    /// Whether the cluster's address and state depend on this node's port and volume.
    pub(super) fn is_permanent(&self, slot: &Slot) -> bool {
        self.head.initialized && slot.is_master() && self.masters().count() == 1
    }

    /// Returns the addresses of the API, once they can no longer change.
    pub(super) fn endpoint(&self) -> Option<&Addresses> {
        let (addresses, needs_floating) = match &self.config.as_ref()?.balancer {
            Some(balancer) => (&self.head.balancer, balancer.floating_ip),
            // A server that fails to build takes its port with it.
            None => self
                .masters()
                .next()
                .filter(|slot| self.head.initialized || slot.running_ms.is_some())
                .map(|slot| (&slot.addresses, slot.machine.node.floating_ip))?,
        };
        (addresses.fixed.is_some() && (!needs_floating || addresses.floating.is_some())).then_some(addresses)
    }

    /// Returns the name by which the cloud controller knows the cluster.
    pub(super) fn cloud_name(&self, desired: &DesiredCluster) -> String {
        self.head.origin.as_ref().map_or_else(|| desired.id.to_string(), |origin| origin.cloud_name.clone())
    }

    pub(super) fn require_config(&self) -> Result<&Config, Error> {
        self.config
            .as_ref()
            .ok_or_else(|| Error::Gone("the cluster has no resources in the cloud".to_owned()))
    }
}
