//! Finds the states of a cluster's resources that can keep its nodes or its API from working. Pure.
//!
//! Each looks intended, or cannot be undone without a loss, so it is only named. `plan::drift` repairs the
//! others.

use model::cluster::finding::Code;

use crate::{
    ledger::Ledger,
    observation::{Health, Observation, Presence, Resource},
    role::Role,
    spec::{Node, NodeId, Spec, Tier},
};

/// The statuses in which a server's guest does not run until a user ends them.
const STOPPED: [&str; 6] = ["SHUTOFF", "PAUSED", "SUSPENDED", "SHELVED", "SHELVED_OFFLOADED", "RESCUE"];

/// A possible cause of an outage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// Its kind, which has the remedy.
    pub code: Code,
    /// Names the resource and its state.
    pub text: String,
}

struct Diagnosis<'a> {
    spec: &'a Spec,
    ledger: &'a Ledger,
    observation: &'a Observation,
    now_ms: u64,
    causes: Vec<Cause>,
}

/// Returns the causes, those of masters before those of workers.
pub(crate) fn causes(spec: &Spec, ledger: &Ledger, observation: &Observation, now_ms: u64) -> Vec<Cause> {
    let mut diagnosis = Diagnosis { spec, ledger, observation, now_ms, causes: Vec::new() };
    if let Some(error) = observation.errors.values().next() {
        diagnosis.add(Code::CloudUnreadable, format!("the cloud could not be asked for a cause: {error}"));
    }
    diagnosis.examine_network();
    diagnosis.examine_etcd();
    let mut nodes = Vec::from_iter(&spec.nodes);
    nodes.sort_by_key(|(_, node)| node.tier);
    for (id, node) in nodes {
        // The failure of a node that has not booted is its operation's.
        if let Some(address) = &node.booted_address {
            diagnosis.examine_node(id, node, address);
        } else if let Some(address) = &node.pinned_address {
            // Each successor of a single master gets this port, and would fail in the same way.
            diagnosis.examine_port(id, node, address, None);
        }
    }
    diagnosis.causes
}

impl<'a> Diagnosis<'a> {
    fn add(&mut self, code: Code, text: String) {
        self.causes.push(Cause { code, text });
    }

    fn presence(&self, role: &Role) -> Presence<'a> {
        let entry = self.ledger.in_service(role);
        entry.map_or(Presence::Unknown, |entry| self.observation.presence(entry, self.now_ms))
    }

    fn resource(&self, role: &Role) -> Option<&'a Resource> {
        self.observation.resource(self.ledger.in_service(role)?)
    }

    fn is_deleted(&self, role: &Role) -> bool {
        match self.presence(role) {
            Presence::Present(resource) => resource.health == Health::Deleting,
            Presence::Absent => true,
            Presence::Unknown => false,
        }
    }

    fn examine_network(&mut self) {
        let groups = [Tier::Masters, Tier::Workers].map(Role::SecurityGroup);
        for role in [Role::Network, Role::Router].into_iter().chain(groups) {
            let Some(Resource { id, is_disabled, blocks_egress, .. }) = self.resource(&role) else {
                continue;
            };
            if *is_disabled {
                self.add(Code::NetworkDisabled, format!("the {role} ({id}) is disabled"));
            }
            if *blocks_egress {
                let part = if role == Role::Router { "gateway" } else { "egress rule for TCP" };
                self.add(Code::EgressBlocked, format!("the {role} ({id}) has no {part}"));
            }
        }
    }

    /// Finds the loss for which only a snapshot is left.
    fn examine_etcd(&mut self) {
        let masters = Vec::from_iter(self.spec.masters());
        let has_lost_member = |id: &NodeId| {
            let volume = Role::DataVolume(id.clone());
            // The successor of a single master takes over its volume.
            let survives_server = masters.len() == 1 && self.ledger.in_service(&volume).is_some();
            self.is_deleted(&volume) || (self.is_deleted(&Role::Server(id.clone())) && !survives_server)
        };
        let lost = masters.iter().filter(|id| has_lost_member(id)).count();
        if lost > 0 && 2 * lost >= masters.len() {
            let text = format!("etcd's data has been deleted on {lost} of {} masters", masters.len());
            self.add(Code::EtcdLost, text);
        }
    }

    fn examine_node(&mut self, id: &NodeId, node: &Node, address: &str) {
        let name = self.spec.name_of(id);
        let role = Role::Server(id.clone());
        if self.is_deleted(&role) {
            self.add(Code::ServerDeleted, format!("the server of {name} has been deleted"));
            return;
        }
        let Some(server) = self.resource(&role) else { return };
        let subject = format!("the server of {name} ({})", server.id);
        match &server.health {
            Health::Busy(status) if STOPPED.contains(&status.as_str()) => {
                self.add(Code::ServerStopped, format!("{subject} is {status}"));
            }
            Health::Failed(reason) => {
                self.add(Code::ServerFailed, format!("{subject} is down: {reason:.200}"))
            }
            _ => {}
        }
        self.examine_volume(id, &subject, server);
        self.examine_port(id, node, address, Some(server));
    }

    fn examine_volume(&mut self, id: &NodeId, of_server: &str, server: &Resource) {
        let role = Role::DataVolume(id.clone());
        if self.is_deleted(&role) {
            self.add(
                Code::VolumeDeleted,
                format!("the volume of {} has been deleted", self.spec.name_of(id)),
            );
        } else if let Some(volume) = self.resource(&role)
            && !volume.servers.contains(&server.id)
        {
            let text = format!("the volume {} is not attached to {of_server}", volume.id);
            self.add(Code::VolumeDetached, text);
        }
    }

    fn examine_port(&mut self, id: &NodeId, node: &Node, address: &str, server: Option<&Resource>) {
        let name = self.spec.name_of(id);
        let role = Role::Port(id.clone());
        if self.is_deleted(&role) {
            self.add(Code::PortDeleted, format!("the port of {name} has been deleted"));
        }
        let Some(port) = self.resource(&role) else { return };
        let subject = format!("the port of {name} ({})", port.id);
        if port.is_disabled {
            self.add(Code::PortDisabled, format!("{subject} is disabled"));
        }
        if let Some(server) = server.filter(|server| !port.servers.contains(&server.id)) {
            self.add(Code::PortDetached, format!("{subject} is not attached to the server {}", server.id));
        }
        if port.address.as_deref() != Some(address) {
            self.add(Code::PortReaddressed, format!("{subject} has lost the address {address}"));
        }
        if let Some(group) = self.resource(&Role::SecurityGroup(node.tier))
            && let Some(groups) = &port.security_groups
            && !port.lacks_port_security
            && !groups.is_empty()
            && !groups.contains(&group.id)
        {
            self.add(Code::PortRegrouped, format!("{subject} lacks the security group {}", group.id));
        }
    }
}
