//! All records of a cluster, and the questions that they answer.

use std::collections::{BTreeMap, BTreeSet};

use drivers_core::{DesiredCluster, Error};
use infrastructure::{Addresses, Ledger, Role, Stage, spec::NodeId};

use super::{
    config::Config,
    head::{FailedBoot, Head, Restore},
    slot::{Boot, Machine, Slot},
    token::{Follower, Token},
};
use crate::base::errors::require;

/// All records of a cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct State {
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

impl State {
    /// Brings the slots up to date with the resources and the nodes' reports, and drops the tokens that have
    /// served.
    pub(crate) fn synchronize(&mut self) {
        self.follow_resources();
        self.follow_reports();
        self.complete_replacements();
        let slots = &self.slots;
        self.followers.retain(|claim, follower| {
            slots.get(&follower.node).is_some_and(|slot| slot.serving().claim.as_ref() == Some(claim))
        });
    }

    fn follow_resources(&mut self) {
        for slot in self.slots.values_mut() {
            let id = |role: fn(NodeId) -> Role| self.ledger.live(&role(slot.id.clone()))?.id.clone();
            let server = id(Role::Server);
            let port = id(Role::Port);
            let volume = id(Role::DataVolume);
            if server != slot.server {
                slot.boot = Boot::Waiting;
                slot.stage = Stage::Preparing;
                slot.running_ms = None;
                slot.claim = None;
                slot.is_expelled = false;
            }
            if port != slot.port {
                let former = std::mem::take(&mut slot.addresses);
                if let Some(address) = former.fixed
                    && slot.is_master()
                    && !slot.predecessors.contains(&address)
                {
                    slot.predecessors.push(address);
                }
            }
            slot.server = server;
            slot.port = port;
            slot.volume = volume;
        }
    }

    /// A node reports into its token's row, so that it never competes with the owner for a slot's.
    fn follow_reports(&mut self) {
        self.tokens.retain(|_, token| {
            let server = self.ledger.live(&Role::Server(token.node.clone()));
            if server.is_none_or(|entry| entry.serial != token.serial) {
                return false;
            }
            let Some(slot) = self.slots.get_mut(&token.node) else { return false };
            // An expelled master stays out, even if its boot reports a late success.
            if token.boot != Boot::Waiting && !slot.is_expelled {
                // The load balancer gets such a master only now.
                let enters_pool = slot.is_master() && !slot.has_booted() && token.boot == Boot::Up;
                if enters_pool && self.config.as_ref().is_some_and(Config::has_token_webhook) {
                    self.head.settled_ms = None;
                }
                slot.boot = token.boot.clone();
            }
            match &slot.boot {
                Boot::Up => {
                    slot.claim.clone_from(&token.claim);
                    // A node tries again after a failure.
                    self.head.failed_boot.take_if(|failed| failed.serial == token.serial);
                }
                Boot::Failed(reason) if self.head.failed_boot.is_none() && !token.log.is_empty() => {
                    self.head.failed_boot = Some(FailedBoot {
                        node: slot.name(),
                        serial: token.serial,
                        reason: reason.clone(),
                        log: token.log.clone(),
                    });
                }
                Boot::Failed(_) | Boot::Waiting => {}
            }
            slot.boot != Boot::Up
        });
    }

    /// A master that has booted has removed its predecessors from etcd, or started the first member.
    fn complete_replacements(&mut self) {
        // Until then, etcd depends on a master that the rule for replacements does not count.
        if self.pending_founders().is_some_and(|founders| !founders.have_majority(self, Slot::has_booted)) {
            return;
        }
        for slot in self.slots.values_mut() {
            if !slot.is_master() || slot.boot != Boot::Up || slot.overlap().is_some() {
                continue;
            }
            slot.predecessors = Vec::new();
            slot.former = None;
            self.head.initialized = true;
            self.head.sleep = None;
            if let Some(restore) = &mut self.head.restore {
                restore.is_pending = false;
            }
        }
    }

    /// Returns the records with the outgoing servers in place of their successors.
    pub(crate) fn serving(mut self) -> Self {
        for slot in self.slots.values_mut().filter(|slot| slot.overlap().is_some()) {
            *slot = slot.serving().clone();
        }
        self
    }

    pub(crate) fn masters(&self) -> impl Iterator<Item = &Slot> {
        self.slots.values().filter(|slot| slot.is_master())
    }

    pub(crate) fn booted_masters(&self) -> impl Iterator<Item = &Slot> {
        self.masters().filter(|slot| slot.boot == Boot::Up)
    }

    /// Returns the master that has booted last. After an unfinished upgrade, its image is newer than its
    /// group's.
    pub(crate) fn newest_master(&self) -> Option<&Machine> {
        let booted = self.masters().filter_map(Slot::last_booted).max_by_key(|slot| slot.running_ms);
        // After a resync, none may be known to have booted.
        let adopted = || self.masters().find(|slot| self.head.initialized && slot.former.is_none());
        booted.or_else(adopted).map(|slot| &slot.machine)
    }

    pub(crate) fn of_group<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Slot> {
        self.slots.values().filter(move |slot| slot.id.group == prefix)
    }

    /// Whether a master has failed to boot in an earlier operation.
    pub(crate) fn has_failed_earlier(&self, slot: &Slot) -> bool {
        slot.is_master() && slot.has_failed() && slot.operation != self.head.operation
    }

    /// Returns the restore that waits for its first masters.
    pub(crate) fn restoring(&self) -> Option<&Restore> {
        self.head.restore.as_ref().filter(|restore| restore.is_pending)
    }

    /// Returns the restore from whose snapshot this master starts. A founder may be slower than the majority.
    pub(crate) fn restore_for(&self, slot: &Slot) -> Option<&Restore> {
        match self.founders_with(slot) {
            Some(_) => self.head.restore.as_ref(),
            None => self.restoring(),
        }
    }

    /// Whether no etcd runs that a master could join.
    pub(crate) fn lacks_etcd(&self) -> bool {
        !self.head.initialized || self.restoring().is_some()
    }

    /// Whether the masters that were to start etcd have failed.
    pub(crate) fn cannot_start_etcd(&self) -> bool {
        match self.pending_founders() {
            Some(founders) => !founders.have_majority(self, |slot| !slot.has_failed()),
            None => self.lacks_etcd() && self.masters().next().is_some_and(Slot::has_failed),
        }
    }

    /// Whether the cluster's address and state depend on this node's port and volume.
    pub(crate) fn is_permanent(&self, slot: &Slot) -> bool {
        self.head.initialized && slot.is_master() && self.masters().count() == 1
    }

    /// Whether a node must stay in the zone of etcd's only volume.
    pub(crate) fn is_pinned(&self, slot: &Slot) -> bool {
        self.is_permanent(slot) && slot.volume.is_some()
    }

    /// Returns the addresses that a master must remove from etcd before it joins, because etcd admits no new
    /// member while another is down.
    pub(crate) fn stale_members(&self) -> BTreeSet<String> {
        let mut stale = BTreeSet::from_iter(self.head.stale_members.iter().cloned());
        for master in self.masters() {
            stale.extend(master.predecessors.iter().cloned());
        }
        for master in self.masters().map(Slot::serving) {
            let Some(address) = &master.addresses.fixed else { continue };
            if master.is_expelled {
                stale.insert(address.clone());
            } else {
                // It is an outgoing server's, or Neutron has given a predecessor's address to this master.
                stale.remove(address);
            }
        }
        stale
    }

    /// Returns the masters that may be unable to read encrypted Secrets.
    pub(crate) fn without_secrets_key(&self) -> impl Iterator<Item = &Slot> {
        self.masters().map(Slot::serving).filter(|slot| slot.machine.control_plane.is_none())
    }

    /// Returns the nodes whose kubelets' certificates may be self-signed.
    pub(crate) fn with_unsigned_kubelet(&self) -> impl Iterator<Item = &Slot> {
        self.slots
            .values()
            .map(Slot::serving)
            .filter(|slot| slot.is_kept() && !slot.machine.has_signed_kubelet)
    }

    /// Returns the steps that booting nodes have last reported, as phrases.
    pub(crate) fn boot_steps(&self) -> BTreeMap<&NodeId, String> {
        let mut steps = BTreeMap::new();
        for token in self.tokens.values() {
            if let Some(heartbeat) = token.heartbeat.as_ref().filter(|heartbeat| !heartbeat.step.is_empty()) {
                steps.insert(&token.node, format!("waiting for {}", heartbeat.step));
            }
        }
        steps
    }

    /// Returns the addresses of the API, once they can no longer change.
    pub(crate) fn endpoint(&self) -> Option<&Addresses> {
        let (addresses, needs_floating) = match &self.config.as_ref()?.balancer {
            Some(balancer) => (&self.head.balancer, balancer.floating_ip),
            None => {
                let master = self.masters().next()?;
                // A server that fails to build takes its port with it.
                if !self.head.initialized && master.running_ms.is_none() {
                    return None;
                }
                (&master.addresses, master.machine.node.floating_ip)
            }
        };
        let is_complete = addresses.fixed.is_some() && (!needs_floating || addresses.floating.is_some());
        is_complete.then_some(addresses)
    }

    /// Returns the role of the API's floating IP, if it should have one.
    pub(crate) fn api_address_role(&self) -> Option<Role> {
        if let Some(balancer) = &self.config.as_ref()?.balancer {
            return balancer.floating_ip.then_some(Role::BalancerAddress);
        }
        let master = self.masters().next()?;
        master.machine.node.floating_ip.then(|| Role::Address(master.id.clone()))
    }

    /// Returns the name by which the cloud controller knows the cluster.
    pub(crate) fn cloud_name(&self, desired: &DesiredCluster) -> String {
        self.head.origin.as_ref().map_or_else(|| desired.id.to_string(), |origin| origin.cloud_name.clone())
    }

    /// Returns the definitions of all nodes.
    pub(crate) fn node_specs(&self) -> Vec<&infrastructure::spec::Node> {
        self.slots.values().map(|slot| &slot.machine.node).collect()
    }

    pub(crate) fn require_config(&self) -> Result<&Config, Error> {
        require(self.config.as_ref())
    }
}
