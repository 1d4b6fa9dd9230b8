//! Derives a cluster's records from the cloud and its Nodes, for a [resync](model::cluster::resync). It
//! changes and writes nothing.

use std::collections::{BTreeMap, BTreeSet};

use drivers_core::{DesiredCluster, Error};
use infrastructure::{
    Adoption, FoundServer, Role, Stage,
    spec::{ExtraPort, Flavor, NodeId, Volume},
};
use model::{
    cluster::resync::Findings,
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup, ROLE_WORKER},
};
use openstack_client::{glance, nova};
use uuid::Uuid;

use crate::{
    base::errors::failed,
    definitions::{definition, machines},
    kubernetes::api::KnownNode,
    owner::{OwnedCluster, audit},
    records::{
        groups,
        slot::{Boot, MASTERS, Machine, Slot},
    },
};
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

pub(crate) async fn survey(mut owned: OwnedCluster<'_>) -> Result<Findings, Error> {
    if !owned.state.head.initialized || owned.state.config.is_none() {
        return Err(Error::Refused(
            "the records show no master that has booted, so this cluster can only be deleted".to_owned(),
        ));
    }
    let survey = audit::survey(&mut owned).await?;
    let known = async { owned.api().await?.nodes().await }.await.ok();
    let has_joined =
        |server: &str| known.iter().flatten().any(|node| node.is_ready && node.provider.ends_with(server));
    let Adoption { ledger, servers, gone, unused } =
        survey.adopt(&owned.state.ledger, has_joined, owned.now_ms).map_err(Error::Refused)?;
    let shared = ledger
        .entries()
        .filter(|entry| entry.role.node().is_none() && entry.serial >= owned.state.ledger.next_serial());
    let notes = Vec::from_iter(
        shared.map(|entry| format!("the {} is {}", entry.role, entry.id.as_deref().unwrap_or_default())),
    );
    owned.state.ledger = ledger;
    let mut resync = Resync {
        desired: owned.desired.clone(),
        owned,
        known,
        flavors: BTreeMap::new(),
        changed: BTreeSet::new(),
        notes,
    };
    for (id, server) in &servers {
        resync.adopt(id, server).await?;
    }
    resync.forget(&gone);
    resync.infer_masters(servers.keys().any(|id| id.group == MASTERS));
    resync
        .notes
        .extend(unused.iter().map(|resource| format!("no node uses the {resource}, which will be deleted")));
    resync.finish().await
}

/// Returns the value that all items have.
fn common<T: Ord>(values: impl Iterator<Item = T>) -> Option<T> {
    Some(BTreeSet::from_iter(values)).filter(|values| values.len() == 1)?.pop_first()
}

impl Resync<'_> {
    /// Returns a node's group, and adds it if it has no record.
    fn group(&mut self, id: &NodeId) -> Result<NodeGroup, Error> {
        if let Some(group) = self.desired.groups.iter().find(|group| groups::prefix(group) == id.group) {
            return Ok(group.clone());
        }
        let serial = id.group.strip_prefix("minion-").and_then(|serial| serial.parse::<u64>().ok());
        let serial = serial.ok_or_else(|| {
            Error::Refused(format!("the server of {id} belongs to no node group; restore its name"))
        })?;
        let node = self.known.iter().flatten().find(|node| node.name.starts_with(&format!("{}-", id.group)));
        let name = node
            .and_then(|node| node.group.clone())
            .filter(|name| self.desired.groups.iter().all(|group| group.name != *name));
        let group = NodeGroup {
            id: Uuid::new_v5(&self.desired.id.uuid(), id.group.as_bytes()).into(),
            name: name.unwrap_or_else(|| format!("group-{serial}")),
            role: node.and_then(|node| node.role.clone()).unwrap_or_else(|| ROLE_WORKER.to_owned()),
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
            self.flavors.extend(found.map(|found| {
                (name.to_owned(), Flavor { id: found.id, cores: found.vcpus, ram_mb: found.ram })
            }));
        }
        Ok(self.flavors.get(name).cloned())
    }

    /// Describes a server. A volume or port that the definition lacked would be deleted.
    async fn machine(&mut self, id: &NodeId, server: &FoundServer) -> Result<Machine, Error> {
        let group = self.group(id)?;
        let flavor = self.flavor(server.flavor.as_deref().unwrap_or_default()).await?;
        let state = &self.owned.state;
        let image = server.image.as_deref().unwrap_or(groups::image_of(&self.desired, &group));
        let mut machine =
            machines::draft(&state.require_config()?.volume_zones, &self.desired, &group, image)?;
        let mut alike =
            state.slots.values().map(|slot| &slot.machine).filter(|other| other.node.image == image);
        (machine.image, machine.kube_tag) = alike.next().map_or((machine.image, String::new()), |other| {
            (
                other.image.clone(),
                Some(other.kube_tag.clone()).filter(|_| id.group == MASTERS).unwrap_or_default(),
            )
        });
        machine.node.name = format!("jeroboam-{}-{id}", self.desired.id);
        machine.node.flavor = flavor.unwrap_or(machine.node.flavor);
        for (volume, exists) in
            [&mut machine.node.boot_volume, &mut machine.node.data_volume].into_iter().zip(server.volumes)
        {
            *volume =
                exists.then(|| volume.take().unwrap_or(Volume { size_gb: 0, volume_type: None, zone: None }));
        }
        // These ports exist, so their networks are never read.
        machine.node.extra_ports.resize(server.extra_ports, ExtraPort::default());
        machine.node.config_drive |= state.require_config()?.lacks_dhcp;
        if let Some(zone) = server.zone.as_ref().filter(|_| machine.is_spread) {
            machine = machine.in_zone(zone, &state.require_config()?.volume_zones);
        }
        let has_server_group = state.ledger.live(&Role::ServerGroup(id.group.clone())).is_some();
        machine.policy = machine.policy.or_else(|| has_server_group.then(|| "soft-anti-affinity".to_owned()));
        Ok(machine)
    }

    async fn adopt(&mut self, id: &NodeId, server: &FoundServer) -> Result<(), Error> {
        let recorded = self.owned.state.slots.get(id).cloned();
        let mut slot = match recorded
            .iter()
            .flat_map(|slot| [slot.serving(), slot])
            .find(|slot| slot.server.as_ref() == Some(&server.id))
        {
            Some(slot) => slot.clone(),
            None => {
                let mut slot = Slot::new(id.clone(), self.machine(id, server).await?, String::new());
                let part = |role: fn(NodeId) -> Role| {
                    self.owned.state.ledger.live(&role(id.clone())).and_then(|entry| entry.id.clone())
                };
                slot.server = part(Role::Server);
                slot.port = part(Role::Port);
                slot.stage = Stage::Running;
                // This keeps the servers' order, which tells the newest master. One whose boot is only
                // assumed must not pass on its image.
                slot.running_ms =
                    Some(self.known.as_ref().map_or(0, |_| self.owned.now_ms).saturating_add(server.serial));
                slot.predecessors = recorded
                    .iter()
                    .flat_map(|old| old.predecessors.iter().chain(&old.addresses.fixed))
                    .cloned()
                    .collect();
                slot.inherited_name = recorded.as_ref().and_then(|old| old.inherited_name.clone());
                slot.boot = if self.known.is_none() { Boot::Up } else { Boot::Waiting };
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
        if slot.boot == Boot::Waiting && self.known.iter().flatten().any(|node| node.is(&slot)) {
            slot.boot = Boot::Up;
            slot.running_ms = slot.running_ms.or(Some(self.owned.now_ms));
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
        state
            .slots
            .values_mut()
            .filter_map(|slot| slot.former.as_mut())
            .for_each(|former| former.overlap = None);
        state.synchronize();
        let keeps_masters = state.masters().filter(|slot| !gone.contains(&slot.id)).count().is_multiple_of(2);
        for id in gone {
            let Some(slot) = state.slots.remove(id) else { continue };
            self.notes.push(format!("{} no longer exists", slot.name()));
            self.changed.insert(id.clone());
            if slot.is_master() && keeps_masters {
                state.slots.insert(
                    id.clone(),
                    Slot { boot: Boot::Failed("its server has been deleted".to_owned()), ..slot },
                );
            }
        }
    }

    /// Finds the masters' version where no Node tells it, so that their successors are not older than etcd's
    /// data.
    fn infer_masters(&mut self, has_servers: bool) {
        let state = &mut self.owned.state;
        let servers = state.masters().filter(|slot| slot.server.is_some()).count();
        // An upgrade reaches the default workers after the masters.
        let workers = state
            .slots
            .values()
            .filter(|slot| slot.machine.group == DEFAULT_WORKER && self.changed.contains(&slot.id));
        let upgraded = workers
            .map(|slot| slot.machine.clone())
            .rfind(|machine| machine.image != self.desired.template.image_id);
        for slot in state.slots.values_mut().filter(|slot| slot.is_master()) {
            if servers == 1 && self.known.is_some() && slot.server.is_some() && slot.boot == Boot::Waiting {
                // No other server could have responded.
                slot.boot = Boot::Up;
            } else if let Some(worker) = upgraded.as_ref().filter(|_| !has_servers) {
                slot.machine = slot.machine.clone().with_release_of(worker);
            }
        }
    }

    /// Gives a group the size of its nodes, and the flavor and the image that all of them have.
    fn measure(&mut self, mut group: NodeGroup) -> NodeGroup {
        let prefix = groups::prefix(&group);
        let is_masters = group.name == DEFAULT_MASTER;
        let nodes = || self.owned.state.of_group(&prefix).filter(|slot| slot.boot == Boot::Up || is_masters);
        let count = u32::try_from(nodes().count()).unwrap_or(u32::MAX);
        if count != group.node_count && !(is_masters && count.is_multiple_of(2)) {
            self.notes.push(format!("the size of {} is {count}, not {}", group.name, group.node_count));
            group.node_count = count;
        }
        let flavor = common(nodes().map(|slot| &slot.machine.node.flavor.id));
        let recorded = groups::flavor_of(&self.desired, &group);
        if let Some((name, Flavor { id, .. })) =
            self.flavors.iter().find(|(_, found)| Some(&found.id) == flavor)
            && (group.flavor_id.is_none() || (recorded != id && recorded != name))
        {
            self.notes.push(format!("the flavor of {} is {name}", group.name));
            group.flavor_id = Some(name.clone());
            group.resolved_flavor = Some(id.clone());
        }
        if let Some(image) = common(nodes().map(|slot| &slot.machine.image))
            && !(group.is_default || group.image_id.as_ref() == Some(image))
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
        for slot in self
            .owned
            .state
            .slots
            .values_mut()
            .filter(|slot| slot.machine.group == group.name && slot.operation.is_empty())
        {
            let id = &slot.machine.node.flavor.id;
            let recorded = groups::flavor_of(&self.desired, group);
            let is_named = group.resolved_flavor.is_none()
                && self.flavors.get(recorded).is_some_and(|found| found.id == *id);
            slot.machine.definition =
                Some(definition::with_flavor(&self.desired, group, if is_named { recorded } else { id }));
        }
    }

    /// Returns the ID and the name of the image to which the default groups have been upgraded.
    async fn upgrade(&self) -> Result<Vec<String>, Error> {
        let is_default = |slot: &&Slot| {
            self.desired.groups.iter().any(|group| group.is_default && group.name == slot.machine.group)
        };
        let image = common(
            self.owned
                .state
                .slots
                .values()
                .filter(is_default)
                .map(|slot| (&slot.machine.image, slot.boot == Boot::Up)),
        );
        let Some((image, true)) = image.filter(|(image, _)| **image != self.desired.template.image_id) else {
            return Ok(Vec::new());
        };
        let found = glance::images(&self.owned.session, image).await.map_err(failed("the image"))?;
        Ok([image.clone()].into_iter().chain(found.into_iter().filter_map(|image| image.name)).collect())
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
        Ok(Findings { epoch, rows: owner.changes(&state.encode()?), groups, image, notes: self.notes })
    }
}
