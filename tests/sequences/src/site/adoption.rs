//! A cluster of Magnum with its controllers, and invariant 6: the members write to it only as far as they
//! have been given it.

use std::time::Duration;

use anyhow::Result;
use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use testkit::backend::magnum::{Machine, MagnumCluster, OWNER_ANNOTATION};

use super::{FLAVORS, IMAGES, Site, items, nodes::Guest, text, transport::TIMEOUT};
use crate::{remedies::KINDS, run::TICK, sequence::Action};

/// The stage that the members have confirmed, or are being asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Held,
    Managed,
    Committing,
    Committed,
    Returning,
    Returned,
}

pub(crate) struct Adoption {
    /// Its machines are those that Cluster API knows.
    pub cluster: MagnumCluster,
    pub stage: Stage,
    /// The number of requests with which the operator has changed the members' records.
    pub moves: usize,
    /// Whether the controllers are paused, and the masters' Nodes show it.
    pub is_paused: bool,
    pub has_credentials: bool,
    /// Whether the pause ends when a pass next reads the ports, which is between its first check and its
    /// calls.
    pub resumes_in_pass: bool,
    /// The time at which the members have last lost the right to write.
    lost_control: Option<Duration>,
}

fn node_path(name: &str) -> String {
    format!("/api/v1/nodes/{name}")
}

/// Whether a resource is neither stopped nor on its way out.
fn is_intact(resource: &Value) -> bool {
    resource["OS-EXT-STS:task_state"].is_null()
        && resource["status"] != "SHUTOFF"
        && resource["provisioning_status"] != "PENDING_DELETE"
}

/// Whether the members have created a resource for their workers.
fn is_of_added_worker(kind: &str, resource: &Value) -> bool {
    kind == "server_groups" || text(&resource["name"]).contains("minion")
}

impl Site {
    /// Creates the cluster, with two workers and a persistent volume.
    pub(crate) fn run_magnum(&mut self, masters: usize) -> Result<()> {
        let cluster = MagnumCluster::create(&mut self.cloud, [IMAGES[0].0, FLAVORS[0].0], self.clock.now())?;
        self.set_endpoint(&cluster.virtual_ip);
        let volume = json!({
            "status": "available",
            "size": 1,
            "metadata": {"cinder.csi.openstack.org/cluster": MagnumCluster::RELEASE},
        });
        self.protected.push(("volumes", text(&self.cloud.resources.add("volumes", volume)["id"]).to_owned()));
        self.adoption = Some(Adoption {
            cluster,
            stage: Stage::Held,
            moves: 0,
            is_paused: false,
            has_credentials: true,
            resumes_in_pass: false,
            lost_control: None,
        });
        for index in 0..masters + 2 {
            self.boot_machine(index < masters);
        }
        self.set_paused(false);
        self.pass();
        Ok(())
    }

    fn boot_machine(&mut self, is_master: bool) -> Option<()> {
        let cluster = &mut self.adoption.as_mut()?.cluster;
        let machine = cluster.add_machine(&mut self.cloud, is_master);
        let guest =
            Guest::inherited(cluster, &machine, self.cloud.resources.find("servers", &machine.server)?);
        if is_master {
            self.add_inherited_member(&guest);
        }
        self.register(&guest);
        self.guests.insert(machine.server, guest);
        Some(())
    }

    fn machines(&self) -> &[Machine] {
        self.adoption.as_ref().map_or(&[], |adoption| &adoption.cluster.machines)
    }

    pub(crate) fn stage(&self) -> Option<Stage> {
        self.adoption.as_ref().map(|adoption| adoption.stage)
    }

    /// Whether the members may change at least the workers.
    pub(crate) fn is_controlled(&self) -> bool {
        self.adoption.as_ref().is_none_or(|Adoption { stage, is_paused, .. }| {
            *stage == Stage::Committed || (*is_paused && matches!(stage, Stage::Managed | Stage::Committing))
        })
    }

    pub(crate) fn is_about_to_resume(&self) -> bool {
        self.adoption.as_ref().is_some_and(|adoption| adoption.resumes_in_pass && adoption.has_credentials)
    }

    pub(crate) fn is_returning(&self) -> bool {
        matches!(self.stage(), Some(Stage::Returning | Stage::Returned))
    }

    pub(crate) fn has_inherited_nodes(&self) -> bool {
        self.nodes().any(Guest::is_inherited)
    }

    pub(crate) fn edit_adoption(&mut self, edit: impl FnOnce(&mut Adoption)) {
        let lost_control = self.is_controlled().then(|| self.clock.elapsed());
        if let Some(adoption) = &mut self.adoption {
            edit(adoption);
            adoption.lost_control = lost_control.or(adoption.lost_control);
        }
    }

    /// The operator's command marks the masters after the pause, and Cluster API overwrites that when it
    /// resumes.
    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.edit_adoption(|adoption| (adoption.is_paused, adoption.resumes_in_pass) = (is_paused, false));
        let patch = json!({
            "metadata": {
                "annotations": {OWNER_ANNOTATION: if is_paused { "Jeroboam" } else { "KubeadmControlPlane" }},
            },
        });
        for path in Vec::from_iter(
            self.machines().iter().filter(|machine| machine.is_master).map(|master| node_path(&master.name)),
        ) {
            if self.kubernetes.get(&path).is_object() {
                self.kubernetes.patch(&path, &patch);
            }
        }
    }

    /// Cluster API replaces its lost workers and reaches this size. The operator then drains those that the
    /// members have added.
    pub(crate) fn return_workers(&mut self, size: usize) {
        let is_lost = |machine: &&Machine| {
            let has_node = self.kubernetes.get(&node_path(&machine.name)).is_object();
            let works =
                has_node && self.guests.get(&machine.server).is_some_and(|guest| self.runs_kubelet(guest));
            !machine.is_master && !works
        };
        for Machine { name, server, port, .. } in
            Vec::from_iter(self.machines().iter().filter(is_lost).cloned())
        {
            self.cloud.destroy("servers", &server);
            self.cloud.resources.all("ports").retain(|other| other["id"] != port);
            self.ensure_absent(&node_path(&name));
            self.edit_adoption(|adoption| adoption.cluster.machines.retain(|other| other.name != name));
        }
        for _ in self.machines().iter().filter(|machine| !machine.is_master).count()..size {
            self.boot_machine(false);
        }
        for name in Vec::from_iter(
            self.guests.values().filter(|guest| !guest.is_inherited()).map(|guest| guest.name.clone()),
        ) {
            self.ensure_absent(&node_path(&name));
        }
        self.pass();
    }

    /// Whether the operator's inspection finds each Machine and each shared resource in order.
    pub(crate) fn is_adoptable(&self) -> bool {
        let mut shared = self.adoption.iter().flat_map(|adoption| &adoption.cluster.shared);
        let has_machines =
            self.nodes().all(Guest::is_inherited) && self.nodes().count() == self.machines().len();
        let is_active = self.balancer().is_some_and(|balancer| balancer["provisioning_status"] == "ACTIVE");
        has_machines
            && is_active
            && self.nodes_work()
            && shared.all(|(_, kind, id)| self.cloud.resources.find(kind, id).is_some())
    }

    /// The members keep the rules of the old driver as they are, so the user puts back the one that opens the
    /// API.
    pub(super) fn restore_inherited_rule(&mut self) -> Option<()> {
        let group = self
            .cloud
            .resources
            .find_mut("security_groups", self.adoption.as_ref()?.cluster.id("controlplane"))?;
        let rules = &mut group["security_group_rules"];
        let port = MagnumCluster::PORT;
        if items(rules).iter().all(|rule| rule["port_range_min"] != port) {
            rules.as_array_mut()?.push(
                json!({"id": "api", "direction": "ingress", "protocol": "tcp", "port_range_min": port}),
            );
        }
        Some(())
    }

    /// Judges a call to the cloud when it is sent. A pass may outlast its stage, but not the pause of Cluster
    /// API.
    pub(super) fn check_sole_writer(&mut self, call: &str, changes: bool) {
        let Some(Adoption { stage, is_paused, lost_control, .. }) = self.adoption else { return };
        if !changes {
            if self.is_about_to_resume() && call.contains("/ports") {
                self.set_paused(false);
            }
            return;
        }
        let pass = if self.faults.contains(&Action::SlowCreates) { TIMEOUT + TICK } else { TICK };
        let is_ending_pass =
            is_paused && lost_control.is_some_and(|time| self.clock.elapsed() <= time + pass);
        let deletes = call.starts_with("DELETE") || call.ends_with("/action");
        if !(self.is_controlled() || is_ending_pass || (stage == Stage::Returned && deletes)) {
            let controllers = if is_paused { "paused" } else { "running" };
            self.violate(format!(
                "invariant 6, the members wrote without the right: {stage:?}, with Cluster API \
                 {controllers}: {call}"
            ));
        }
    }

    fn resources(&self) -> impl Iterator<Item = (&'static str, &Value)> {
        KINDS
            .into_iter()
            .chain(["networks"])
            .flat_map(|kind| self.cloud.resources.list(kind).iter().map(move |resource| (kind, resource)))
    }

    /// Returns the collections and IDs of the resources that the members must leave intact in the present
    /// stage.
    pub(super) fn guarded_resources(&self) -> Vec<(&'static str, String)> {
        let Some(Adoption { cluster, stage, .. }) =
            self.adoption.as_ref().filter(|found| found.stage != Stage::Committed)
        else {
            return Vec::new();
        };
        let is_guarded = |(kind, resource): &(&str, &Value)| {
            let id = text(&resource["id"]);
            let is_of_master = cluster
                .machines
                .iter()
                .any(|machine| machine.is_master && (machine.server == id || machine.port == id));
            match stage {
                Stage::Returned => !is_of_added_worker(kind, resource),
                _ => is_of_master || cluster.shared.iter().any(|(.., shared)| shared == id),
            }
        };
        let guarded = self.resources().filter(is_guarded).filter(|(_, resource)| is_intact(resource));
        guarded.map(|(kind, resource)| (kind, text(&resource["id"]).to_owned())).collect()
    }

    pub(super) fn check_guarded(&mut self, guarded: &[(&str, String)], call: &str) {
        if guarded.iter().any(|(kind, id)| !self.cloud.resources.find(kind, id).is_some_and(is_intact)) {
            self.violate(format!(
                "invariant 6, a resource of Cluster API was removed before the commit: {call}"
            ));
        }
    }

    /// Names a resource that a return should have deleted.
    pub(crate) fn left_by_return(&self) -> Option<String> {
        let is_kept = |resource: &Value| self.protected.iter().any(|(_, id)| resource["id"] == *id);
        let mut left = self
            .resources()
            .filter(|(kind, resource)| is_of_added_worker(kind, resource) && !is_kept(resource));
        left.next().map(|(kind, resource)| format!("{kind}: {} {}", resource["id"], resource["name"]))
    }

    /// Whether the pool has the address of a master of Cluster API that has been replaced.
    pub(crate) fn has_stale_member(&self) -> bool {
        let is_stale = |old: &&Machine| self.masters().all(|master| master.address != old.address);
        self.machines()
            .iter()
            .filter(is_stale)
            .any(|old| self.pool().any(|member| member["address"] == old.address))
    }

    /// A new master needs the old ones' keys, and must not write Secrets that they cannot read.
    pub(super) fn check_inheritance(&mut self, guest: &Guest) {
        let Some(Adoption { cluster, .. }) = self.adoption.as_ref().filter(|_| guest.is_master) else {
            return;
        };
        let has_keys = [("etcd.key", &cluster.etcd), ("accounts.key", &cluster.accounts)]
            .iter()
            .all(|(file, old)| guest.file(file).trim() == old.key.trim());
        let encrypts = guest.file("encryption.yaml").contains(r#""providers":[{"secretbox""#);
        if !has_keys || !guest.file("inherited").contains(&STANDARD.encode(&cluster.etcd.certificate)) {
            self.violate(format!("invariant 6, a master lacks the keys of Magnum: {}", guest.name));
        } else if encrypts && self.masters().any(|master| master.is_inherited() && master.is_running) {
            self.violate(format!(
                "invariant 1, a master of Cluster API cannot read the Secrets: since the boot of {}",
                guest.name
            ));
        }
    }
}
