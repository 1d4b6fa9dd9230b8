//! The edits that give up the servers of masters. Each asks the [gate](infrastructure::gate) first.

use std::{collections::BTreeMap, time::Duration};

use drivers_core::Error;
use infrastructure::{
    Change, Reconciler, Role,
    gate::{Clearance, Objection, Retirement},
    spec::NodeId,
};
use model::{
    cluster::{adoption::Need, skew::KubeVersion},
    snapshot::Snapshot,
    template::TemplateSpec,
};
use openstack_client::{Collection, glance, nova};

use super::{
    adopted,
    definition::master_group,
    progress::summary,
    resolve::{self, failed},
    snapshot::KnownNodes,
    state::{Boot, Machine, Restore, Slot, State},
    step::Step,
    store,
    zones::{self, Spread},
};

/// The pause after an objection that may end by itself.
const RETRY: Duration = Duration::from_secs(5);

/// The masters whose servers go, each with its next definition unless it is removed.
type Successors = BTreeMap<NodeId, Option<Machine>>;

/// The two halves of a replacement. The conductor drains the master between them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Half {
    Prepare,
    Finish,
}

impl Step<'_> {
    pub(super) fn surplus_masters(&self) -> usize {
        self.state
            .masters()
            .count()
            .saturating_sub(model::nodegroup::query::counts(&self.desired.groups).masters as usize)
    }

    /// Defines a new master with the image of `to`, or else of the masters that run.
    pub(super) async fn define_master(
        &self,
        to: Option<&TemplateSpec>,
        replaced: Option<&NodeId>,
    ) -> Result<Machine, Error> {
        let desired = self.desired;
        let config = self.state.require_config()?;
        let group = master_group(self.desired)?;
        let image = to.map_or(resolve::image_of(desired, group), |to| &to.image_id);
        let mut machine =
            match self.state.newest_master().filter(|newest| to.is_none() && newest.image != image) {
                Some(Machine { image, kube_tag, .. }) => Machine {
                    kube_tag: kube_tag.clone(),
                    ..resolve::machine(&self.session, config, desired, group, image).await?
                },
                None => resolve::machine(&self.session, config, desired, group, image).await?,
            };
        if let Some(own) = &mut machine.control_plane {
            own.encrypts &= self.state.without_secrets_key().all(|slot| Some(&slot.id) == replaced);
            own.verifies_kubelets &=
                self.state.with_unsigned_kubelet().all(|slot| Some(&slot.id) == replaced);
        }
        Ok(machine)
    }

    /// In a restore, `others` has all masters, with the successors that are defined so far.
    async fn successor(
        &self,
        slot: &Slot,
        to: Option<&TemplateSpec>,
        others: &Successors,
    ) -> Result<Machine, Error> {
        if slot.hold().is_some() {
            return Ok(slot.machine.clone());
        }
        let mut machine = match self.define_master(to, Some(&slot.id)).await {
            Err(Error::Refused(reason)) => {
                return Err(Error::Refused(format!("cannot replace a master: {reason}")));
            }
            machine => machine?,
        };
        machine.node.name.clone_from(&slot.machine.node.name);
        let masters = self
            .state
            .masters()
            .map(|other| others.get(&other.id).and_then(Option::as_ref).unwrap_or(&other.machine));
        let mut spread = Spread::new(&zones::of(self.desired, master_group(self.desired)?)?, masters);
        spread.vacate(&slot.machine);
        // The list cannot be changed before a restore has brought the API back.
        if !others.is_empty() {
            spread.avoid(&self.state, &machine.node.flavor.id);
        }
        let volume_zones = &self.state.require_config()?.volume_zones;
        if !self.state.is_permanent(slot) {
            return Ok(spread.place(machine, volume_zones));
        }
        // The server stays with etcd's volume.
        machine = match (&slot.volume, &slot.machine.node.zone) {
            (None, _) => spread.place(machine, volume_zones),
            (Some(_), Some(zone)) if machine.is_spread || slot.machine.is_spread => {
                machine.in_zone(zone, volume_zones)
            }
            (Some(_), _) => machine,
        };
        machine.node.data_volume.clone_from(&slot.machine.node.data_volume);
        Ok(machine)
    }

    async fn version(&self, machine: &Machine) -> Result<Option<KubeVersion>, Error> {
        let images = glance::images(&self.session, &machine.node.image).await.map_err(failed("the image"))?;
        Ok(KubeVersion::parse(
            images.first().and_then(|image| image.kube_version.as_deref()).unwrap_or(&machine.kube_tag),
        ))
    }

    /// Fails if a new master could not read data of the version `stored`.
    async fn check_version(&self, machine: &Machine, stored: Option<KubeVersion>) -> Result<(), Error> {
        match self
            .version(machine)
            .await?
            .zip(stored)
            .filter(|(new, stored)| new.minors_ahead_of(*stored).is_none())
        {
            Some((new, stored)) => Err(Error::Refused(format!(
                "a master with Kubernetes {new} cannot read data of {stored}; complete the unfinished \
                 upgrade"
            ))),
            None => Ok(()),
        }
    }

    /// etcd adopts the version of its oldest member as soon as the predecessor has left.
    async fn check_downgrade(&self, slot: &Slot, machine: &Machine) -> Result<(), Error> {
        let others =
            self.state.masters().filter(|other| other.id != slot.id || self.state.is_permanent(slot));
        let mut versions = Vec::new();
        for other in Vec::from_iter(others.filter_map(Slot::last_booted)) {
            if other.machine.node.image == machine.node.image {
                return Ok(());
            }
            versions.push(self.version(&other.machine).await?);
        }
        self.check_version(machine, versions.into_iter().min().flatten()).await
    }

    async fn review(&self, successors: &Successors) -> Result<Clearance, Error> {
        if !adopted::permits(self.desired, Need::Whole) {
            return Err(Error::Refused(
                "the masters of an adopted cluster cannot change before the commit".to_owned(),
            ));
        }
        let before = self.state.clone().serving();
        let mut after = self.state.clone();
        let leaving = Vec::from_iter(successors.keys().cloned());
        for (id, machine) in successors {
            match machine {
                Some(machine) => {
                    drop(after.slots.entry(id.clone()).and_modify(|slot| slot.machine = machine.clone()))
                }
                None => after.remove_master(id),
            }
        }
        let retirement = Retirement {
            before: &self.spec_of(&before)?,
            after: &self.spec_of(&after)?,
            leaving: &leaving,
            staying: &Vec::from_iter(before.staying(&leaving).map(|slot| slot.id.clone())),
            has_served: before.masters().any(|slot| slot.boot == Boot::Up && leaving.contains(&slot.id)),
        };
        let names = summary(leaving.iter().filter_map(|id| self.state.slots.get(id)).map(Slot::name), ", ");
        let reviewed =
            Reconciler::new(&self.session, &self.cluster).review(retirement, &self.state.ledger).await;
        reviewed.map_err(|objection| match objection {
            Objection::Transient(reason) => {
                Error::Busy { reason: format!("cannot give up {names} yet: {reason}"), retry_after: RETRY }
            }
            Objection::Final(reason) => Error::Refused(format!("cannot give up {names}: {reason}")),
        })
    }

    /// Deletes the servers for which the gate has issued `clearance`.
    fn give_up(&mut self, successors: Successors, clearance: Clearance) -> Result<(), Error> {
        successors
            .iter()
            .filter(|(_, machine)| machine.is_none())
            .for_each(|(id, _)| self.state.remove_master(id));
        for (id, machine) in successors.into_iter().filter_map(|(id, machine)| Some((id, machine?))) {
            let is_held = self.state.slots.get(&id).is_some_and(|slot| slot.hold().is_some());
            if is_held {
                self.state.release(&id, self.now_ms)?;
            }
            // The successor has shown that it can be built. Another can get the host that becomes free.
            if !is_held || clearance.is_crowded {
                self.state.restart(&id, machine, None, self.now_ms)?;
            }
        }
        Ok(())
    }

    /// Fails if an only master's guest may keep writing to etcd's volume after Nova has dropped its server.
    async fn check_host(&self, slot: &Slot) -> Result<(), Error> {
        let Some(server) =
            slot.server.as_ref().filter(|_| self.state.is_permanent(slot) && slot.volume.is_some())
        else {
            return Ok(());
        };
        if !nova::host_is_silent(&self.session, server).await.map_err(failed("the master's console log"))? {
            return Ok(());
        }
        let risk = "so its successor could not get etcd's volume safely; have an operator start that host, \
                    or evacuate it";
        Err(Error::State(format!(
            "cannot give up {}: the host of the server {server} does not respond, {risk}",
            slot.name()
        )))
    }

    /// Gives the selected masters new servers.
    pub(super) async fn replace_masters(
        &mut self,
        selects: impl Fn(&State, &Slot) -> bool,
        to: Option<&TemplateSpec>,
        half: Half,
    ) -> Result<(), Error> {
        for slot in
            Vec::from_iter(self.state.masters().filter(|slot| selects(&self.state, slot.serving())).cloned())
        {
            if slot.hold().is_some() && (half == Half::Prepare || !self.state.is_prepared(&slot)) {
                self.is_incomplete |= half == Half::Finish;
                continue;
            }
            self.state.check_restart(slot.serving())?;
            let machine = self.successor(&slot, to, &Successors::new()).await?;
            if !self.state.head.initialized {
                self.state.restart(&slot.id, machine, None, self.now_ms)?;
                continue;
            }
            self.check_downgrade(&slot, &machine).await?;
            let successors = Successors::from([(slot.id.clone(), Some(machine.clone()))]);
            let clearance = self.review(&successors).await?;
            self.check_host(&slot).await?;
            if half == Half::Finish {
                // A master that has failed late in its boot may be one of two members, and stale members
                // raise the quorum.
                let peers = self.state.staying(std::slice::from_ref(&slot.id)).count();
                if peers == 1 || (peers > 1 && !self.state.head.stale_members.is_empty()) {
                    self.leave_etcd(&slot).await?;
                }
                self.give_up(successors, clearance)?;
            } else if clearance.overlap.is_some() {
                self.state.restart(&slot.id, machine, clearance.overlap, self.now_ms)?;
            }
        }
        Ok(())
    }

    /// A master leaves etcd while its server still runs: the last two have a quorum only together.
    async fn leave_etcd(&self, slot: &Slot) -> Result<(), Error> {
        let stays = self.state.staying(std::slice::from_ref(&slot.id)).next();
        let stays = stays.ok_or_else(|| {
            Error::Refused(format!("cannot remove {}: no other master has booted", slot.name()))
        })?;
        // etcd lets a working member go only after the dead ones.
        let api = self.api().await?;
        api.remove_etcd_members(&stays.name(), &Vec::from_iter(self.state.stale_members(slot))).await?;
        api.remove_etcd_members(&stays.name(), slot.serving().addresses.fixed.as_slice()).await
    }

    pub(super) async fn remove_surplus_masters(&mut self, nodes: &[String], half: Half) -> Result<(), Error> {
        // Stopping halfway would leave an even number.
        if half == Half::Prepare
            && self.surplus_masters() > 1
            && self.state.masters().any(|slot| slot.is_among(nodes))
        {
            let mut all = Vec::from_iter(self.state.masters());
            zones::sort_for_removal(&mut all);
            all.sort_by_key(|slot| slot.is_among(nodes));
            let surplus = Successors::from_iter(
                all.iter().rev().take(self.surplus_masters()).map(|slot| (slot.id.clone(), None)),
            );
            self.review(&surplus).await?;
        }
        for slot in Vec::from_iter(
            self.state.masters().filter(|slot| slot.is_among(nodes)).take(self.surplus_masters()).cloned(),
        ) {
            let successors = Successors::from([(slot.id.clone(), None)]);
            let clearance = self.review(&successors).await?;
            if half == Half::Finish {
                self.leave_etcd(&slot).await?;
                self.give_up(successors, clearance)?;
            }
        }
        Ok(())
    }

    /// Replaces all masters, and once the snapshot has started, the workers that it lacks.
    pub(super) async fn restore(&mut self, snapshot: &Snapshot) -> Result<(), Error> {
        let known = KnownNodes::in_snapshot(snapshot)?;
        let head = &mut self.state.head;
        match head.restore.as_mut().filter(|restore| restore.operation == head.operation) {
            Some(restore) if restore.has_stale_workers && !restore.is_pending => {
                restore.has_stale_workers = false;
                return self.replace_workers(|slot| known.lacks(slot)).await;
            }
            Some(restore) => self.is_incomplete = restore.has_stale_workers,
            None => {
                self.is_incomplete = true;
                if self.state.masters().all(|slot| slot.hold().is_none() || self.state.is_prepared(slot)) {
                    self.begin_restore(snapshot).await?;
                }
            }
        }
        Ok(())
    }

    async fn begin_restore(&mut self, snapshot: &Snapshot) -> Result<(), Error> {
        let masters = Vec::from_iter(self.state.masters().cloned());
        let contents = snapshot.contents.clone().unwrap_or_default();
        let mut successors = Successors::from_iter(masters.iter().map(|slot| (slot.id.clone(), None)));
        for slot in masters.iter().rev().skip(self.surplus_masters()) {
            let machine = self.successor(slot, None, &successors).await?;
            self.check_version(&machine, KubeVersion::parse(&contents.kube_version)).await?;
            successors.insert(slot.id.clone(), Some(machine));
        }
        let clearance = self.review(&successors).await?;
        let first = super::require(masters.first())?;
        if clearance.overlap.is_some() && first.hold().is_none() {
            let mut machines = successors.into_iter().filter_map(|(id, machine)| Some((id, machine?)));
            return machines.try_for_each(|(id, machine)| {
                self.state.restart(&id, machine, clearance.overlap, self.now_ms)
            });
        }
        match self.check_host(first).await {
            // A dead host is a reason to restore, and the snapshot needs only an empty volume.
            Err(Error::State(_)) if !self.api_is_ready().await => {
                let volume = self
                    .state
                    .ledger
                    .live(&Role::DataVolume(first.id.clone()))
                    .map(|entry| Change::Condemn(entry.serial));
                self.state.change(self.now_ms, volume.as_slice())?;
            }
            checked => checked?,
        }
        let operation = self.state.head.operation.clone();
        let prefix = store::prefix(snapshot, snapshot.attempts);
        self.state.head.restore = Some(Restore {
            operation,
            prefix,
            parts: contents.parts,
            is_pending: true,
            has_stale_workers: true,
            is_unfinished: true,
        });
        self.give_up(successors, clearance)
    }

    /// Undoes the holds of an operation that has ended. If the held servers are gone, their successors are
    /// all that is left.
    pub(super) async fn end_holds(&mut self) -> Result<(), Error> {
        let held = Vec::from_iter(self.state.masters().filter(|slot| slot.hold().is_some()).cloned());
        let mut exists = false;
        for server in Vec::from_iter(held.iter().filter_map(|slot| slot.serving().server.clone())) {
            let found = Collection::SERVERS
                .show(&self.session, &server, "")
                .await
                .map_err(failed("a master's server"))?;
            exists |= found.is_some_and(|server| server["OS-EXT-STS:task_state"] != "deleting");
        }
        let end = if exists { State::reinstate } else { State::release };
        held.iter().try_for_each(|slot| end(&mut self.state, &slot.id, self.now_ms))
    }

    /// Lets the masters whose successors have failed go back, and returns whether any has.
    pub(super) async fn go_back(&mut self) -> Result<bool, Error> {
        let is_due = |slot: &&Slot| self.state.fallback_ms(slot).is_some_and(|due_ms| due_ms <= self.now_ms);
        let due = Vec::from_iter(self.state.masters().filter(is_due).cloned());
        // An only master that serves, although its script has failed, is stopped again only to drop new
        // settings. A new version has written to etcd's data by then.
        let would_help = |slot: &Slot| {
            let last = slot.last_booted().map(|last| &last.machine);
            let new = &slot.machine;
            last.is_some_and(|last| last.node.image == new.node.image && last.definition != new.definition)
        };
        if due.iter().any(|slot| slot.server.is_some() && !would_help(slot)) && self.api_is_ready().await {
            self.state.slots.values_mut().for_each(|slot| slot.former = None);
            return Ok(false);
        }
        due.iter().try_for_each(|slot| self.state.go_back(slot, self.now_ms)).map(|()| !due.is_empty())
    }
}
