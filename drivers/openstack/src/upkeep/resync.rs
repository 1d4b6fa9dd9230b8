//! Derives a cluster's records from the cloud and its Nodes, for a [resync](model::cluster::resync). It
//! changes and writes nothing.

use std::collections::{BTreeMap, BTreeSet};

use drivers_core::{DesiredCluster, Error};
use infrastructure::{
    Adoption, Change, FoundServer, Ledger, Role, Stage,
    spec::{ExtraPort, Flavor, NodeId, Volume},
};
use model::{
    cluster::{declined::Declined, resync::Findings},
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup, ROLE_WORKER},
};
use openstack_client::{glance, nova};
use uuid::Uuid;

use crate::{
    base::errors::failed,
    definitions::{definition, machines},
    kubernetes::api::KnownNode,
    owner::{OwnedCluster, audit, ranges},
    records::{
        groups,
        head::Sleep,
        slot::{Boot, MASTERS, Machine, Slot},
    },
};

/// A time before every recorded boot.
const LONG_AGO_MS: u64 = 1_000_000_000;

struct Resync<'a> {
    owned: OwnedCluster<'a>,
    /// The cluster with the groups as found so far.
    desired: DesiredCluster,
    /// `None` if the cluster's API does not respond.
    known: Option<Vec<KnownNode>>,
    /// By their names.
    flavors: BTreeMap<String, Flavor>,
    /// The nodes that have come, gone or got another server.
    changed: BTreeSet<NodeId>,
    notes: Vec<String>,
}

/// What the masters' servers tell about a hibernation.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Activity {
    /// The records show a hibernation, and no master has served since.
    Asleep,
    /// The records show a hibernation, but masters may have served since.
    Woken,
    Awake,
}

impl Activity {
    /// `may_be_old` tells that the members may have been restored since the records were written.
    fn of(owned: &OwnedCluster<'_>, servers: &BTreeMap<NodeId, FoundServer>, may_be_old: bool) -> Self {
        let state = &owned.state;
        let is_recorded = |id: &NodeId, server: &FoundServer| {
            state.slots.get(id).is_some_and(|slot| slot.server.as_ref() == Some(&server.id))
        };
        let masters = Vec::from_iter(servers.iter().filter(|(id, _)| id.group == MASTERS));
        // The records of a wake-up that has stopped are right, and only it or a hibernation can go on from
        // them.
        let is_still_waking = state.head.sleep == Some(Sleep::Waking)
            && masters.iter().all(|(id, server)| is_recorded(id, server))
            && !(may_be_old && audit::is_starting_to_wake(state));
        if masters.is_empty() || is_still_waking {
            return if state.head.sleep.is_some() { Self::Asleep } else { Self::Awake };
        }
        if owned.desired.is_hibernated { Self::Woken } else { Self::Awake }
    }
}

pub(crate) async fn survey(mut owned: OwnedCluster<'_>) -> Result<Findings, Error> {
    if !owned.state.head.initialized || owned.state.config.is_none() {
        let sentence = "the records show no master that has booted, so this cluster can only be deleted";
        return Err(Error::Refused(Declined::NeverBooted.text(sentence)));
    }
    let ranges = ranges::differences(&owned).await?;
    let may_be_old =
        audit::is_frozen(&owned) || audit::is_suspect(&owned.state.head, owned.desired, owned.epoch);
    let survey = audit::survey(&mut owned).await?;
    let known = match owned.api().await {
        Ok(api) => api.nodes().await.ok(),
        Err(_) => None,
    };
    let has_joined =
        |server: &str| known.iter().flatten().any(|node| node.is_ready && node.provider.ends_with(server));
    let Adoption { ledger, servers, gone, unused, loose_addresses } = survey
        .adopt(&owned.state.ledger, has_joined, owned.now_ms)
        .map_err(|sentence| unexplained(&sentence))?;
    let mut notes = describe_new_shared(&owned.state.ledger, &ledger);
    notes.extend(ranges.iter().map(ranges::Difference::note));
    owned.state.ledger = ledger;
    // One of them may be the address in the users' kubeconfigs, so none is deleted.
    for (serial, name) in loose_addresses {
        owned.state.change(owned.now_ms, &[Change::Forget(serial)])?;
        notes.push(format!("the {name} is at none of the cluster's ports, and stays yours"));
    }
    let activity = Activity::of(&owned, &servers, may_be_old);
    let has_woken = activity == Activity::Woken;
    if has_woken {
        owned.state.head.sleep = None;
        // Those masters may have newer data, so only a request may start others from the snapshot.
        if let Some(restore) = &mut owned.state.head.restore {
            restore.is_pending = false;
        }
        notes.push("the cluster is awake".to_owned());
    }
    let mut resync = Resync {
        desired: owned.desired.clone(),
        owned,
        known,
        flavors: BTreeMap::new(),
        changed: BTreeSet::new(),
        notes,
    };
    // A hibernated cluster wakes at its recorded size, not at that of its servers.
    if activity != Activity::Asleep {
        for (id, server) in &servers {
            resync.adopt(id, server).await?;
        }
        resync.forget(&gone);
        resync.infer_masters(servers.keys().any(|id| id.group == MASTERS));
    }
    for resource in &unused {
        resync.notes.push(format!("no node uses the {resource}, which will be deleted"));
    }
    Ok(Findings { has_woken, ..resync.finish().await? })
}

fn unexplained(sentence: &str) -> Error {
    Error::Refused(Declined::ResourceUnexplained.text(sentence))
}

/// Describes the resources of the cluster as a whole that only the `found` ledger has.
fn describe_new_shared(recorded: &Ledger, found: &Ledger) -> Vec<String> {
    let mut notes = Vec::new();
    for entry in found.entries() {
        if entry.role.node().is_none() && entry.serial >= recorded.next_serial() {
            notes.push(format!("the {} is {}", entry.role, entry.id.as_deref().unwrap_or_default()));
        }
    }
    notes
}

/// Makes a definition's volume agree with the server. One that was not defined has no known size.
fn match_volume(volume: &mut Option<Volume>, exists: bool) {
    if !exists {
        *volume = None;
    } else if volume.is_none() {
        *volume = Some(Volume { size_gb: 0, volume_type: None, zone: None });
    }
}

/// Returns the value that all items have.
fn common<T: Ord>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut distinct = BTreeSet::from_iter(values);
    if distinct.len() == 1 { distinct.pop_first() } else { None }
}

impl Resync<'_> {
    fn known_nodes(&self) -> impl Iterator<Item = &KnownNode> {
        self.known.iter().flatten()
    }

    /// Returns a node's group, and adds it if it has no record.
    fn group(&mut self, id: &NodeId) -> Result<NodeGroup, Error> {
        if let Some(group) = self.desired.groups.iter().find(|group| groups::prefix(group) == id.group) {
            return Ok(group.clone());
        }
        let serial = id.group.strip_prefix("minion-").and_then(|serial| serial.parse::<u64>().ok());
        let Some(serial) = serial else {
            return Err(unexplained(&format!(
                "the server of {id} belongs to no node group; restore its name"
            )));
        };
        // The labels of any of its Nodes tell its name and its role.
        let name_start = format!("{}-", id.group);
        let node = self.known_nodes().find(|node| node.name.starts_with(&name_start));
        let name = match node.and_then(|node| node.group.as_ref()) {
            Some(name) if self.desired.groups.iter().all(|group| group.name != *name) => name.clone(),
            _ => format!("group-{serial}"),
        };
        let role = node.and_then(|node| node.role.as_deref()).unwrap_or(ROLE_WORKER);
        let group = NodeGroup {
            id: Uuid::new_v5(&self.desired.id.uuid(), id.group.as_bytes()).into(),
            name,
            role: role.to_owned(),
            labels: self.desired.spec.labels.clone(),
            former_serial: Some(serial),
            ..NodeGroup::default()
        };
        self.notes.push(format!(
            "the node group {} is new; set its own labels, taints and bounds again",
            group.name
        ));
        self.desired.groups.push(group.clone());
        Ok(group)
    }

    async fn flavor(&mut self, name: &str) -> Result<Option<Flavor>, Error> {
        if !self.flavors.contains_key(name) {
            let found = nova::any_flavor(&self.owned.session, name).await.map_err(failed("a flavor"))?;
            let Some(found) = found else { return Ok(None) };
            let flavor = Flavor { id: found.id, cores: found.vcpus, ram_mb: found.ram };
            self.flavors.insert(name.to_owned(), flavor);
        }
        Ok(self.flavors.get(name).cloned())
    }

    /// Describes a server. A volume or port that the definition lacked would be deleted.
    async fn machine(&mut self, id: &NodeId, server: &FoundServer) -> Result<Machine, Error> {
        let group = self.group(id)?;
        let flavor = self.flavor(server.flavor.as_deref().unwrap_or_default()).await?;
        let state = &self.owned.state;
        let config = state.require_config()?;
        let image = server.image.as_deref().unwrap_or(groups::image_of(&self.desired, &group));
        let mut machine = machines::draft(Some(config), &self.desired, &group, image)?;
        // Only a recorded node with the same image tells the name by which it was chosen, and the version.
        machine.kube_tag = String::new();
        if let Some(alike) = state.slots.values().find(|slot| slot.machine.node.image == image) {
            machine.image = alike.machine.image.clone();
            if id.group == MASTERS {
                machine.kube_tag = alike.machine.kube_tag.clone();
            }
        }
        machine.node.name = format!("jeroboam-{}-{id}", self.desired.id);
        if let Some(flavor) = flavor {
            machine.node.flavor = flavor;
        }
        let [has_boot_volume, has_data_volume] = server.volumes;
        match_volume(&mut machine.node.boot_volume, has_boot_volume);
        match_volume(&mut machine.node.data_volume, has_data_volume);
        // These ports exist, so their networks are never read.
        machine.node.extra_ports.resize(server.extra_ports, ExtraPort::default());
        machine.node.config_drive |= config.lacks_dhcp;
        if machine.is_spread
            && let Some(zone) = &server.zone
        {
            machine = machine.in_zone(zone, &config.volume_zones);
        }
        let has_server_group = state.ledger.live(&Role::ServerGroup(id.group.clone())).is_some();
        if has_server_group && machine.policy.is_none() {
            machine.policy = Some("soft-anti-affinity".to_owned());
        }
        Ok(machine)
    }

    /// Returns the record of this server, which may be a master's outgoing one.
    fn recorded_slot(&self, id: &NodeId, server: &FoundServer) -> Option<Slot> {
        let slot = self.owned.state.slots.get(id)?;
        let candidates = [slot.serving(), slot];
        candidates.into_iter().find(|slot| slot.server.as_ref() == Some(&server.id)).cloned()
    }

    /// Returns the slot for a server that the records lack.
    async fn new_slot(&mut self, id: &NodeId, server: &FoundServer) -> Result<Slot, Error> {
        let machine = self.machine(id, server).await?;
        let state = &self.owned.state;
        let id_of = |role: Role| state.ledger.live(&role)?.id.clone();
        let mut slot = Slot::new(id.clone(), machine, String::new());
        slot.server = id_of(Role::Server(id.clone()));
        slot.port = id_of(Role::Port(id.clone()));
        slot.stage = Stage::Running;
        // The serial keeps the servers' order, which tells the newest master.
        if self.known.is_some() {
            slot.running_ms = Some(self.owned.now_ms.saturating_add(server.serial));
        } else {
            slot.boot = Boot::Up;
            // One whose boot is only assumed must not pass on its image. If all are, the oldest does: an
            // upgrade that has failed has stopped at the newest.
            slot.running_ms = Some(LONG_AGO_MS.saturating_sub(server.serial));
        }
        if let Some(old) = state.slots.get(id) {
            slot.predecessors = old.predecessors.clone();
            slot.predecessors.extend(old.addresses.fixed.clone());
            slot.inherited_name = old.inherited_name.clone();
        }
        Ok(slot)
    }

    async fn adopt(&mut self, id: &NodeId, server: &FoundServer) -> Result<(), Error> {
        let mut slot = match self.recorded_slot(id, server) {
            Some(slot) => slot,
            None => {
                let slot = self.new_slot(id, server).await?;
                self.notes.push(format!(
                    "{} has the server {}; replace it before the next CA rotation",
                    slot.name(),
                    server.id
                ));
                self.changed.insert(id.clone());
                slot
            }
        };
        if slot.boot != Boot::Up || slot.addresses.fixed.is_none() {
            slot.addresses = server.addresses.clone();
        }
        if slot.boot == Boot::Waiting && self.known_nodes().any(|node| node.is(&slot)) {
            slot.boot = Boot::Up;
            slot.running_ms.get_or_insert(self.owned.now_ms);
            self.changed.insert(id.clone());
        }
        let next = self.owned.state.head.next_index.entry(id.group.clone()).or_default();
        *next = id.index.saturating_add(1).max(*next);
        self.owned.state.slots.insert(id.clone(), slot);
        Ok(())
    }

    /// Drops the nodes that have been removed. A master stays if the others' number shows that it was being
    /// replaced.
    fn forget(&mut self, gone: &BTreeSet<NodeId>) {
        let state = &mut self.owned.state;
        for slot in state.slots.values_mut() {
            if let Some(former) = &mut slot.former {
                former.overlap = None;
            }
        }
        state.synchronize();
        let remaining_masters = state.masters().filter(|slot| !gone.contains(&slot.id)).count();
        // No cluster is meant to have an even number.
        let keeps_masters = remaining_masters.is_multiple_of(2);
        for id in gone {
            let Some(slot) = state.slots.remove(id) else { continue };
            self.notes.push(format!("{} no longer exists", slot.name()));
            self.changed.insert(id.clone());
            if slot.is_master() && keeps_masters {
                let boot = Boot::Failed("its server has been deleted".to_owned());
                state.slots.insert(id.clone(), Slot { boot, ..slot });
            }
        }
    }

    /// Finds the masters' version where no Node tells it, so that their successors are not older than etcd's
    /// data.
    fn infer_masters(&mut self, has_servers: bool) {
        let state = &mut self.owned.state;
        let servers = state.masters().filter(|slot| slot.server.is_some()).count();
        let only_server_responds = servers == 1 && self.known.is_some();
        // An upgrade reaches the default workers after the masters.
        let is_upgraded_worker = |slot: &&Slot| {
            slot.machine.group == DEFAULT_WORKER
                && self.changed.contains(&slot.id)
                && slot.machine.image != self.desired.template.image_id
        };
        let upgraded = state.slots.values().rfind(is_upgraded_worker).map(|slot| slot.machine.clone());
        for slot in state.slots.values_mut().filter(|slot| slot.is_master()) {
            if only_server_responds && slot.server.is_some() && slot.boot == Boot::Waiting {
                slot.boot = Boot::Up;
            } else if !has_servers && let Some(worker) = &upgraded {
                slot.machine = slot.machine.clone().with_release_of(worker);
            }
        }
    }

    /// Gives a group the size of its nodes, and the flavor and the image that all of them have.
    fn measure(&mut self, mut group: NodeGroup) -> NodeGroup {
        let prefix = groups::prefix(&group);
        let is_masters = group.name == DEFAULT_MASTER;
        let slots = self.owned.state.of_group(&prefix);
        let nodes = Vec::from_iter(slots.filter(|slot| is_masters || slot.boot == Boot::Up));

        let count = u32::try_from(nodes.len()).unwrap_or(u32::MAX);
        let is_valid_size = !is_masters || !count.is_multiple_of(2);
        if is_valid_size && count != group.node_count {
            self.notes.push(format!("the size of {} is {count}, not {}", group.name, group.node_count));
            group.node_count = count;
        }

        if let Some(id) = common(nodes.iter().map(|slot| &slot.machine.node.flavor.id))
            && let Some((name, _)) = self.flavors.iter().find(|(_, found)| found.id == *id)
        {
            let recorded = groups::flavor_of(&self.desired, &group);
            let is_recorded = group.flavor_id.is_some() && (recorded == id || recorded == name);
            if !is_recorded {
                self.notes.push(format!("the flavor of {} is {name}", group.name));
                group.flavor_id = Some(name.clone());
                group.resolved_flavor = Some(id.clone());
            }
        }

        // The image of the default groups is the cluster's, which `upgrade` finds.
        if !group.is_default
            && let Some(image) = common(nodes.iter().map(|slot| &slot.machine.image))
            && group.image_id.as_ref() != Some(image)
        {
            self.notes.push(format!("the image of {} is {image}", group.name));
            group.image_id = Some(image.clone());
            group.resolved_image = Some(image.clone());
        }
        group
    }

    /// Records the definitions of a group's adopted nodes, so that a change replaces only those with another
    /// flavor.
    fn define(&mut self, group: &NodeGroup) {
        let recorded = groups::flavor_of(&self.desired, group);
        let recorded_id = self.flavors.get(recorded).map(|found| &found.id);
        for slot in self.owned.state.slots.values_mut() {
            // No operation has waited for an adopted node.
            if slot.machine.group != group.name || !slot.operation.is_empty() {
                continue;
            }
            let id = &slot.machine.node.flavor.id;
            let has_recorded_flavor = group.resolved_flavor.is_none() && recorded_id == Some(id);
            let flavor = if has_recorded_flavor { recorded } else { id };
            slot.machine.definition = Some(definition::with_flavor(&self.desired, group, flavor));
        }
    }

    /// Returns the ID and the name of the image to which the default groups have been upgraded.
    async fn upgrade(&self) -> Result<Vec<String>, Error> {
        let is_default = |slot: &&Slot| {
            self.desired.groups.iter().any(|group| group.is_default && group.name == slot.machine.group)
        };
        let nodes = Vec::from_iter(self.owned.state.slots.values().filter(is_default));
        let Some(image) = common(nodes.iter().map(|slot| &slot.machine.image)) else { return Ok(Vec::new()) };
        let have_booted = nodes.iter().all(|slot| slot.boot == Boot::Up);
        if !have_booted || *image == self.desired.template.image_id {
            return Ok(Vec::new());
        }
        let found = glance::images(&self.owned.session, image).await.map_err(failed("the image"))?;
        let mut idents = vec![image.clone()];
        idents.extend(found.into_iter().filter_map(|image| image.name));
        Ok(idents)
    }

    async fn finish(mut self) -> Result<Findings, Error> {
        let mut groups = Vec::new();
        for group in self.desired.groups.clone() {
            if self.changed.iter().any(|id| id.group == groups::prefix(&group)) {
                let group = self.measure(group);
                self.define(&group);
                groups.push(group);
            }
        }
        if self.known.is_none() && !self.changed.is_empty() {
            self.notes.push(
                "the cluster's API does not respond, so all new servers are taken to have joined".to_owned(),
            );
        }
        let image = self.upgrade().await?;
        let OwnedCluster { mut state, owner, epoch, .. } = self.owned;
        state.head.expect_change();
        state.synchronize();
        let rows = owner.changes(&state.encode()?);
        Ok(Findings { epoch, rows, groups, image, notes: self.notes, has_woken: false })
    }
}
