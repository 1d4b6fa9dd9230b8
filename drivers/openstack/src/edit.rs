//! Turns a call into changes of the intended nodes. Each is repeated until it is complete. `masters` has those that give up a master.

use drivers_cloud::kubeadm;
use drivers_core::{Error, NodeEdit};
use model::{nodegroup::NodeGroup, snapshot::Snapshot, template::TemplateSpec};

use super::{
    MAX_NODES, definition,
    masters::Half,
    resolve, scaling, slots,
    state::{MASTERS, Machine, Shape, Slot, State},
    step::Step,
};

/// The change that a call asks for.
#[derive(Clone, Copy)]
pub(super) enum Edit<'a> {
    Create,
    Update,
    Nodes(NodeEdit<'a>),
    Restore(&'a Snapshot),
}

impl Step<'_> {
    pub(super) async fn edit(&mut self, edit: Edit<'_>) -> Result<(), Error> {
        let desired = self.desired;
        match edit {
            Edit::Create => {
                self.replace_masters(State::has_failed_earlier, None, Half::Finish).await?;
                self.grow().await
            }
            Edit::Update => {
                self.state.shrink(&desired.groups);
                self.grow().await
            }
            Edit::Nodes(NodeEdit::Remove(nodes)) => {
                self.state.remove_workers(|slot| slot.is_among(nodes));
                Ok(())
            }
            Edit::Nodes(NodeEdit::Replace(node)) => {
                let nodes = &[node.to_owned()];
                self.replace_masters(|state, slot| is_due(state, slot, nodes), None, Half::Finish).await?;
                self.state.remove_workers(|slot| slot.is_among(nodes));
                self.grow().await
            }
            Edit::Nodes(NodeEdit::AddSuccessors(nodes)) => {
                self.remove_surplus_masters(nodes, Half::Prepare).await?;
                if self.surplus_masters() == 0 {
                    self.replace_masters(|state, slot| is_due(state, slot, nodes), None, Half::Prepare).await?;
                }
                self.surge(|slot| slot.is_among(nodes), None).await
            }
            Edit::Nodes(NodeEdit::Retire(nodes)) => {
                self.state.remove_workers(|slot| slot.is_among(nodes));
                self.remove_surplus_masters(nodes, Half::Finish).await?;
                self.replace_masters(|state, slot| is_due(state, slot, nodes), None, Half::Finish).await
            }
            Edit::Restore(snapshot) => self.restore(snapshot).await,
            Edit::Nodes(NodeEdit::Surge(to, nodes)) => {
                kubeadm::version(&to.labels)?;
                self.replace_masters(|_, slot| is_outdated(slot, to, nodes), Some(to), Half::Prepare).await?;
                self.surge(|slot| is_outdated(slot, to, nodes), Some(to)).await
            }
            Edit::Nodes(NodeEdit::Upgrade(to, nodes)) => {
                self.state.remove_workers(|slot| is_outdated(slot, to, nodes));
                let selects =
                    |state: &State, slot: &Slot| is_outdated(slot, to, nodes) || (slot.is_among(nodes) && state.has_failed_earlier(slot));
                self.replace_masters(selects, Some(to), Half::Finish).await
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

    /// Adds nodes to every group that is below its size.
    pub(super) async fn grow(&mut self) -> Result<(), Error> {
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
                None => match resolve::machine(&self.session, self.state.require_config()?, desired, group, image).await {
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
        let machine = match slots::prefix(group) == MASTERS {
            true => self.define_master(None).await?,
            false => resolve::machine(&self.session, self.state.require_config()?, self.desired, group, image).await?,
        };
        let (cluster, prefix) = (format!("jeroboam-{}", self.desired.id), slots::prefix(group));
        (0..count).for_each(|_| self.state.add(&cluster, &prefix, machine.clone()));
        Ok(())
    }
}

fn is_outdated(slot: &Slot, to: &TemplateSpec, nodes: &[String]) -> bool {
    slot.is_among(nodes) && slot.machine.image != to.image_id
}

/// Whether a master that `nodes` names still needs its new server. An index still names it after its restart.
fn is_due(state: &State, slot: &Slot, nodes: &[String]) -> bool {
    slot.is_among(nodes) && (nodes.contains(&slot.external_id()) && slot.server.is_some() || state.has_failed_earlier(slot))
}
