//! Turns a call into changes of the intended nodes. Each is repeated until it is complete. `masters` has
//! those that give up a master.

use std::collections::{BTreeMap, BTreeSet};

use drivers_cloud::kubeadm;
use drivers_core::{Error, NodeEdit};
use model::{nodegroup::NodeGroup, snapshot::Snapshot, template::TemplateSpec};

use super::{
    MAX_NODES, definition,
    masters::Half,
    resolve, scaling, slots,
    state::{MASTERS, Machine, Shape, Slot, State},
    step::Step,
    zones::{self, Spread},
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
                self.replace_workers(|slot| slot.is_among(nodes)).await
            }
            Edit::Nodes(NodeEdit::AddSuccessors(nodes)) => {
                self.remove_surplus_masters(nodes, Half::Prepare).await?;
                if self.surplus_masters() == 0 {
                    self.replace_masters(|state, slot| is_due(state, slot, nodes), None, Half::Prepare)
                        .await?;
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
                let selects = |state: &State, slot: &Slot| {
                    is_outdated(slot, to, nodes) || (slot.is_among(nodes) && state.has_failed_earlier(slot))
                };
                self.replace_masters(selects, Some(to), Half::Finish).await
            }
        }
    }

    /// Adds the workers that keep each group at its size without those that leave, with the image of `to`, or
    /// else of their group.
    async fn surge(
        &mut self,
        leaves: impl Fn(&Slot) -> bool,
        to: Option<&TemplateSpec>,
    ) -> Result<(), Error> {
        let desired = self.desired;
        for group in desired.groups.iter().filter(|group| slots::prefix(group) != MASTERS) {
            let (leaving, staying): (Vec<_>, Vec<_>) =
                self.state.of_group(&slots::prefix(group)).map(&leaves).partition(|leaves| *leaves);
            if !leaving.is_empty() {
                let image = to.map_or(resolve::image_of(desired, group), |to| &to.image_id);
                self.add(group, image, slots::size(group).saturating_sub(staying.len()), &leaves, false)
                    .await?;
            }
        }
        Ok(())
    }

    /// Adds nodes to every group that is below its size.
    async fn grow(&mut self) -> Result<(), Error> {
        self.replace_workers(|_| false).await
    }

    /// Removes the selected workers, and brings every group to its size.
    pub(super) async fn replace_workers(&mut self, selects: impl Fn(&Slot) -> bool) -> Result<(), Error> {
        let leaving = BTreeSet::from_iter(
            self.state
                .slots
                .values()
                .filter(|slot| !slot.is_master() && selects(slot))
                .map(|slot| slot.id.clone()),
        );
        let desired = self.desired;
        let leaves = |slot: &Slot| leaving.contains(&slot.id);
        for group in &desired.groups {
            let missing = slots::size(group).saturating_sub(
                self.state.of_group(&slots::prefix(group)).filter(|slot| !leaves(slot)).count(),
            );
            self.add(
                group,
                resolve::image_of(desired, group),
                missing,
                leaves,
                slots::prefix(group) != MASTERS,
            )
            .await?;
        }
        self.state.remove_workers(leaves);
        if scaling::is_enabled(&desired.spec) { self.record_shapes().await } else { Ok(()) }
    }

    async fn record_shapes(&mut self) -> Result<(), Error> {
        let desired = self.desired;
        let mut known = std::mem::take(&mut self.state.head.shapes);
        for group in desired.groups.iter().filter(|group| slots::prefix(group) != MASTERS && !group.leaves())
        {
            let prefix = slots::prefix(group);
            let image = resolve::image_of(desired, group);
            let shape_of = |Machine { node, definition, is_spread, .. }: &Machine| Shape {
                flavor: node.flavor.clone(),
                zone: node.zone.clone().filter(|_| !is_spread),
                resources: BTreeMap::new(),
                definition: definition.clone(),
            };
            let definition = Some(definition::of(desired, group));
            let newest = self.state.of_group(&prefix).last().map(|slot| shape_of(&slot.machine));
            let shape = match known
                .remove(&prefix)
                .into_iter()
                .chain(newest)
                .find(|shape| shape.definition == definition)
            {
                Some(shape) => shape,
                None => {
                    match resolve::machine(&self.session, self.state.require_config()?, desired, group, image)
                        .await
                    {
                        Ok(machine) => shape_of(&machine),
                        // An empty group whose flavor is gone holds up no other.
                        Err(Error::Refused(_)) => continue,
                        Err(error) => return Err(error),
                    }
                }
            };
            let labels = resolve::active_labels(desired, group);
            let resources = labels::NODE_RESOURCES.list(&labels)?.into_iter().filter_map(labels::resource);
            let resources = resources.map(|(name, amount)| (name.to_owned(), amount)).collect();
            self.state.head.shapes.insert(prefix, Shape { resources, ..shape });
        }
        Ok(())
    }

    async fn add(
        &mut self,
        group: &NodeGroup,
        image: &str,
        count: usize,
        leaves: impl Fn(&Slot) -> bool,
        avoids_zones: bool,
    ) -> Result<(), Error> {
        if count == 0 {
            return Ok(());
        }
        if self.desired.groups.iter().map(slots::size).fold(0, usize::saturating_add) > MAX_NODES as usize {
            return Err(Error::Refused(format!(
                "a cluster of the driver openstack can have at most {MAX_NODES} nodes"
            )));
        }
        let machine = match slots::prefix(group) == MASTERS {
            true => self.define_master(None, None).await?,
            false => {
                resolve::machine(&self.session, self.state.require_config()?, self.desired, group, image)
                    .await?
            }
        };
        let cluster = format!("jeroboam-{}", self.desired.id);
        let prefix = slots::prefix(group);
        let mut spread = Spread::new(
            &zones::of(self.desired, group)?,
            self.state.of_group(&prefix).map(|slot| &slot.machine),
        );
        self.state
            .of_group(&prefix)
            .filter(|slot| leaves(slot))
            .for_each(|slot| spread.vacate(&slot.machine));
        if avoids_zones {
            spread.avoid(&self.state, &machine.node.flavor.id);
        }
        let volume_zones = self.state.require_config()?.volume_zones.clone();
        (0..count)
            .for_each(|_| self.state.add(&cluster, &prefix, spread.place(machine.clone(), &volume_zones)));
        Ok(())
    }
}

fn is_outdated(slot: &Slot, to: &TemplateSpec, nodes: &[String]) -> bool {
    slot.is_among(nodes) && slot.machine.image != to.image_id
}

/// Whether a master that `nodes` names still needs its new server. An index still names it after its restart.
fn is_due(state: &State, slot: &Slot, nodes: &[String]) -> bool {
    slot.is_among(nodes)
        && (nodes.contains(&slot.external_id()) && slot.server.is_some() || state.has_failed_earlier(slot))
}
