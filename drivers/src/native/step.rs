//! One call of an operation: edits the intended nodes, commits them, makes a pass, and judges the result.

use std::time::Duration;

use infrastructure::{Kind, spec::NodeId};
use model::{nodegroup::NodeGroup, snapshot::Snapshot, template::TemplateSpec};
use openstack::{Session, nova};
use secrets::Secret;

use super::{
    MAX_NODES, Settings,
    api::Api,
    caches::Caches,
    capabilities, definition,
    owner::Owner,
    progress::Verdict,
    resolve, scaling, script, slots,
    snapshot::KnownNodes,
    spec,
    state::{Boot, MASTERS, Machine, Restore, Shape, Slot, State},
    store,
};
use crate::{
    cloud::{kubeadm, services},
    desired::DesiredCluster,
    error::Error,
    mark::Mark,
    provision::Progress,
};

/// While only boots are awaited, the cloud is read this often.
const RECHECK_MS: u64 = 30_000;
/// The pause after a pass that the next one can build on at once.
const SOON: Duration = Duration::from_millis(50);
/// The pause while only boots are awaited. Such a call reads the ledger and not the cloud, which is cheap for a small cluster.
const BOOT_POLL: Duration = Duration::from_millis(250);
const MAX_QUICK_SLOTS: usize = 20;
/// The most console logs that one call reads.
const MAX_CONSOLE_LOGS: usize = 3;

/// The change that a call asks for. Nodes are named by their external IDs.
#[derive(Clone, Copy)]
pub(super) enum Edit<'a> {
    Create,
    Update,
    Remove(&'a [String]),
    Replace(&'a [String]),
    Surge(&'a TemplateSpec, &'a [String]),
    Upgrade(&'a TemplateSpec, &'a [String]),
    AddSuccessors(&'a [String]),
    Retire(&'a [String]),
    Restore(&'a Snapshot),
}

pub(super) struct Step<'a> {
    owner: Owner<'a>,
    session: &'a Session,
    settings: &'a Settings,
    desired: &'a DesiredCluster,
    state: State,
    now_ms: u64,
    /// The keys of a new cluster, until they are saved.
    keys: Option<Secret>,
}

impl<'a> Step<'a> {
    pub(super) async fn begin(
        session: &'a Session,
        settings: &'a Settings,
        mark: &Mark,
        desired: &'a DesiredCluster,
    ) -> Result<Self, Error> {
        let (owner, now_ms) = (Owner::load(desired, mark.epoch, settings).await?, desired.ledger.store()?.now_ms());
        let mut step = Self { state: owner.state(), owner, session, settings, desired, now_ms, keys: None };
        let operation = mark.operation.to_string();
        step.state.excuse_silence(&operation, now_ms);
        step.fail_overdue_nodes().await;
        step.state.begin(&operation, now_ms)?;
        Ok(step)
    }

    /// Returns the cluster's records once the change is complete.
    pub(super) async fn run(mut self, edit: Edit<'_>, caches: &Caches) -> Result<Progress<State>, Error> {
        if matches!(edit, Edit::Create) && self.state.config.is_none() {
            capabilities::check(self.desired, model::nodegroup::query::counts(&self.desired.groups).masters)?;
            let config = resolve::config(self.session, self.settings, self.desired, self.state.head.public_key.take()).await?;
            let (keys, tunnel) = script::generate_keys(self.settings.tunnels && resolve::is_private(self.desired, &config))?;
            (self.state.config, self.state.tunnel, self.keys) = (Some(config), tunnel, Some(keys));
        }
        resolve::refresh(self.settings, self.desired, super::require(self.state.config.as_mut())?).await?;
        self.edit(edit).await?;
        let (mut state, mut poll_after) = (self.owner.save(self.state, self.keys).await?, self.settings.cloud.poll);
        if state.head.settled_ms.is_none_or(|settled_ms| self.now_ms.saturating_sub(settled_ms) >= RECHECK_MS) {
            let report =
                self.owner.pass(self.session, caches, Some(&spec::of(&state, &state.require_config()?.admitting(self.settings)))).await?;
            state = self.owner.state();
            state.record(&report, self.now_ms);
            state = self.owner.save(state, None).await?;
            poll_after = if report.progressed { SOON } else { poll_after };
        }
        if state.head.settled_ms.is_some() && state.slots.len() <= MAX_QUICK_SLOTS {
            poll_after = poll_after.min(BOOT_POLL);
        }
        match state.verdict() {
            Verdict::Working(_) => Ok(Progress::Working { poll_after }),
            Verdict::Failed(reason) => Err(Error::Refused(reason)),
            Verdict::Done => Ok(Progress::Done(state)),
        }
    }

    /// Makes one pass of the cluster's deletion.
    pub(super) async fn delete(mut self, caches: &Caches) -> Result<Progress<()>, Error> {
        // The load balancers of services may outlast the ledger's resources.
        if self.state.ledger.is_empty() && !self.state.head.initialized {
            return Ok(Progress::Done(()));
        }
        self.state.slots.clear();
        self.state.config = None;
        self.owner.save(self.state, None).await?;
        let report = self.owner.pass(self.session, caches, None).await?;
        let mut state = self.owner.state();
        state.record(&report, self.now_ms);
        let state = self.owner.save(state, None).await?;
        // The cloud controller would create its load balancers again while a server runs.
        let has_servers = state.ledger.entries().any(|entry| entry.role.kind() == Kind::Server && entry.id.is_some());
        let failure = |error| Error::from_openstack("failed to delete the load balancers of services", &error);
        let is_done =
            !has_servers && services::delete_load_balancers(self.session, self.desired.id).await.map_err(failure)? && report.is_settled();
        Ok(if is_done {
            Progress::Done(())
        } else {
            Progress::Working { poll_after: if report.progressed { SOON } else { self.settings.cloud.poll } }
        })
    }

    async fn edit(&mut self, edit: Edit<'_>) -> Result<(), Error> {
        let desired = self.desired;
        match edit {
            Edit::Create => {
                self.restart_masters(State::has_failed_earlier, None).await?;
                self.grow().await
            }
            Edit::Update => {
                self.state.shrink(&desired.groups);
                self.grow().await
            }
            Edit::Remove(nodes) => {
                self.state.remove_workers(|slot| slot.is_among(nodes));
                Ok(())
            }
            Edit::Replace(nodes) => {
                self.restart_masters(|state, slot| is_due(state, slot, nodes), None).await?;
                self.state.remove_workers(|slot| slot.is_among(nodes));
                self.grow().await
            }
            Edit::Surge(to, nodes) => {
                let leaves = |slot: &Slot| slot.is_among(nodes) && slot.machine.image != to.image_id;
                kubeadm::version(&to.labels)?;
                self.state.masters().filter(|slot| leaves(slot)).try_for_each(|slot| self.state.check_restart(slot))?;
                self.surge(leaves, Some(to)).await
            }
            Edit::AddSuccessors(nodes) => self.surge(|slot| slot.is_among(nodes), None).await,
            Edit::Retire(nodes) => {
                self.state.remove_workers(|slot| slot.is_among(nodes));
                self.remove_surplus_masters(nodes).await?;
                self.restart_masters(|state, slot| is_due(state, slot, nodes), None).await
            }
            Edit::Restore(snapshot) => self.restore(snapshot).await,
            Edit::Upgrade(to, nodes) => {
                let is_outdated = |slot: &Slot| slot.is_among(nodes) && slot.machine.image != to.image_id;
                self.state.remove_workers(is_outdated);
                self.restart_masters(|state, slot| is_outdated(slot) || (slot.is_among(nodes) && state.has_failed_earlier(slot)), Some(to))
                    .await
            }
        }
    }

    /// Adds the workers that keep each group at its size without those that leave, with the image of `to`, or else of their group.
    async fn surge(&mut self, leaves: impl Fn(&Slot) -> bool, to: Option<&TemplateSpec>) -> Result<(), Error> {
        let desired = self.desired;
        for group in desired.groups.iter().filter(|group| slots::prefix(group) != MASTERS) {
            let (leaving, staying): (Vec<_>, Vec<_>) = self.state.of_group(&slots::prefix(group)).map(&leaves).partition(|leaves| *leaves);
            if !leaving.is_empty() {
                let image = to.map_or(resolve::image_of(desired, group), |to| &to.image_id);
                self.add(group, image, slots::size(group).saturating_sub(staying.len())).await?;
            }
        }
        Ok(())
    }

    fn surplus_masters(&self) -> usize {
        self.state.masters().count().saturating_sub(model::nodegroup::query::counts(&self.desired.groups).masters as usize)
    }

    /// A master leaves etcd while its server still runs: the last two have a quorum only together.
    async fn remove_surplus_masters(&mut self, nodes: &[String]) -> Result<(), Error> {
        for slot in Vec::from_iter(self.state.masters().filter(|slot| slot.is_among(nodes)).take(self.surplus_masters()).cloned()) {
            let stays = self.state.masters().find(|other| other.boot == Boot::Up && !other.is_among(nodes));
            let stays = stays.ok_or_else(|| Error::Refused(format!("cannot remove {}: no other master has booted", slot.name())))?;
            // Neutron may have given a predecessor's address to another master.
            let is_taken = |address: &&String| self.state.masters().any(|other| other.addresses.fixed.as_ref() == Some(address));
            let addresses =
                Vec::from_iter(slot.predecessors.iter().filter(|address| !is_taken(address)).chain(&slot.addresses.fixed).cloned());
            Api::new(self.settings, self.desired, &self.state).await?.remove_etcd_members(&stays.name(), &addresses).await?;
            self.state.remove_master(&slot.id);
        }
        Ok(())
    }

    async fn restore(&mut self, snapshot: &Snapshot) -> Result<(), Error> {
        let operation = self.state.head.operation.clone();
        if self.state.head.restore.as_ref().is_some_and(|restore| restore.operation == operation) {
            return Ok(());
        }
        let (known, parts) = (KnownNodes::in_snapshot(snapshot)?, snapshot.contents.as_ref().map_or(0, |contents| contents.parts));
        self.state.head.restore = Some(Restore { operation, prefix: store::prefix(snapshot, snapshot.attempts), parts, is_pending: true });
        let masters = Vec::from_iter(self.state.masters().map(|slot| slot.id.clone()));
        masters.iter().rev().take(self.surplus_masters()).for_each(|id| self.state.remove_master(id));
        self.state.remove_workers(|slot| known.lacks(slot));
        self.restart_masters(|_, _| true, None).await?;
        self.grow().await
    }

    /// Adds nodes to every group that is below its size.
    async fn grow(&mut self) -> Result<(), Error> {
        let desired = self.desired;
        for group in &desired.groups {
            let missing = slots::size(group).saturating_sub(self.state.of_group(&slots::prefix(group)).count());
            self.add(group, resolve::image_of(desired, group), missing).await?;
        }
        if scaling::is_enabled(&desired.spec) { self.record_shapes().await } else { Ok(()) }
    }

    async fn record_shapes(&mut self) -> Result<(), Error> {
        let (desired, mut known) = (self.desired, std::mem::take(&mut self.state.head.shapes));
        for group in desired.groups.iter().filter(|group| slots::prefix(group) != MASTERS && !group.leaves()) {
            let (prefix, image) = (slots::prefix(group), resolve::image_of(desired, group));
            let shape_of = |Machine { node, definition, .. }: &Machine| Shape {
                flavor: node.flavor.clone(),
                zone: node.zone.clone(),
                definition: definition.clone(),
            };
            let (definition, newest) =
                (Some(definition::of(desired, group)), self.state.of_group(&prefix).last().map(|slot| shape_of(&slot.machine)));
            let shape = match known.remove(&prefix).into_iter().chain(newest).find(|shape| shape.definition == definition) {
                Some(shape) => shape,
                None => match resolve::machine(self.session, self.state.require_config()?, desired, group, image).await {
                    Ok(machine) => shape_of(&machine),
                    // An empty group whose flavor is gone holds up no other.
                    Err(Error::Refused(_)) => continue,
                    Err(error) => return Err(error),
                },
            };
            self.state.head.shapes.insert(prefix, shape);
        }
        Ok(())
    }

    async fn add(&mut self, group: &NodeGroup, image: &str, count: usize) -> Result<(), Error> {
        if count == 0 {
            return Ok(());
        }
        if self.desired.groups.iter().map(slots::size).fold(0, usize::saturating_add) > MAX_NODES as usize {
            return Err(Error::Refused(format!("a cluster of the driver openstack can have at most {MAX_NODES} nodes")));
        }
        let machine = resolve::machine(self.session, self.state.require_config()?, self.desired, group, image).await?;
        let (cluster, prefix) = (format!("jeroboam-{}", self.desired.id), slots::prefix(group));
        (0..count).for_each(|_| self.state.add(&cluster, &prefix, machine.clone()));
        Ok(())
    }

    /// Gives the selected masters new servers with the image of `to`, or else of their group: an upgrade's may have made them fail.
    async fn restart_masters(&mut self, selects: impl Fn(&State, &Slot) -> bool, to: Option<&TemplateSpec>) -> Result<(), Error> {
        let (desired, selected) = (self.desired, Vec::from_iter(self.state.masters().filter(|slot| selects(&self.state, slot)).cloned()));
        for slot in selected {
            self.state.check_restart(&slot)?;
            let group = super::require(desired.groups.iter().find(|group| group.name == slot.machine.group))?;
            let image = to.map_or(resolve::image_of(desired, group), |to| &to.image_id);
            // The server is deleted only if Nova can build another.
            let mut machine = match resolve::machine(self.session, self.state.require_config()?, desired, group, image).await {
                Err(Error::Refused(reason)) => return Err(Error::Refused(format!("cannot replace a master: {reason}"))),
                machine => machine?,
            };
            machine.node.name.clone_from(&slot.machine.node.name);
            if self.state.is_permanent(&slot) {
                machine.node.data_volume.clone_from(&slot.machine.node.data_volume);
            }
            self.state.restart(&slot.id, machine, self.now_ms)?;
        }
        Ok(())
    }

    async fn fail_overdue_nodes(&mut self) {
        let (timeout, mut failures) = (self.settings.boot_timeout, Vec::new());
        let steps = self.state.steps();
        for (number, (id, has_joined)) in self.state.overdue(timeout, self.now_ms).into_iter().enumerate() {
            let console = if number < MAX_CONSOLE_LOGS { self.console(&id).await } else { None };
            let console = console.map(|line| format!("; its console log has: {line}")).unwrap_or_default();
            let step = steps.get(&id).map(|step| format!(", while {step}")).unwrap_or_default();
            let reason = match has_joined {
                true => format!("it has stopped reporting during its boot{step}{console}"),
                false => format!("it has not reached {} within {} s of its start{console}", self.settings.join_url, timeout.as_secs()),
            };
            failures.push((id, reason));
        }
        for (id, reason) in failures {
            self.state.slots.entry(id).and_modify(|slot| slot.boot = Boot::Failed(reason));
        }
    }

    /// Returns the join client's last message, or else the last line.
    async fn console(&self, id: &NodeId) -> Option<String> {
        let log = nova::console_log(self.session, self.state.slots.get(id)?.server.as_ref()?, 100);
        let log = tokio::time::timeout(Duration::from_secs(5), log).await.ok()?.ok()?;
        let line = log.lines().rfind(|line| line.contains("jeroboam: ")).or_else(|| log.lines().rfind(|line| !line.trim().is_empty()))?;
        Some(line.chars().filter(|character| !character.is_control()).take(300).collect())
    }
}

/// Whether a master that `nodes` names still needs its new server. An index still names it after its restart.
fn is_due(state: &State, slot: &Slot, nodes: &[String]) -> bool {
    slot.is_among(nodes) && (nodes.contains(&slot.external_id()) && slot.server.is_some() || state.has_failed_earlier(slot))
}
