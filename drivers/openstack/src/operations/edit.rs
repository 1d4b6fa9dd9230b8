//! Turns a call into changes of the intended nodes. Each is repeated until it is complete.

use drivers_core::{Error, NodeEdit};
use model::{operation::RestoreTarget, template::TemplateSpec};

use super::{hibernation, workers};
use crate::{
    masters::{remove, replace, replace::Half, restore},
    owner::OwnedCluster,
    records::{slot::Slot, state::State},
    snapshots::snapshot::KnownNodes,
};

/// The change that a call asks for.
#[derive(Clone, Copy)]
pub(crate) enum Edit<'a> {
    Create,
    Update,
    Nodes(NodeEdit<'a>),
    /// Brings a group of workers back to its size, with the image of `to` in an upgrade.
    Refill {
        group: &'a str,
        to: Option<&'a TemplateSpec>,
    },
    Restore(RestoreTarget<'a>),
    Hibernation(hibernation::Part<'a>),
}

impl Edit<'_> {
    /// Whether an objection that may end by itself is waited out here. After these edits the conductor checks
    /// the other masters again, or needs none of them. Any other edit would act on a check that has grown
    /// old.
    pub(super) fn can_wait(self) -> bool {
        matches!(
            self,
            Self::Nodes(NodeEdit::AddSuccessors(_) | NodeEdit::Surge(..))
                | Self::Restore(_)
                | Self::Hibernation(hibernation::Part::Start(_))
        )
    }
}

/// Returns whether the edit has a further part that must wait for nodes.
pub(crate) async fn apply(owned: &mut OwnedCluster<'_>, edit: Edit<'_>) -> Result<bool, Error> {
    match edit {
        Edit::Create => {
            let is_incomplete =
                replace::selected(owned, State::has_failed_earlier, None, Half::Finish).await?;
            workers::grow(owned).await?;
            Ok(is_incomplete)
        }
        Edit::Update => {
            owned.state.shrink(&owned.desired.groups);
            workers::grow(owned).await?;
            Ok(false)
        }
        Edit::Nodes(edit) => of_nodes(owned, edit).await,
        Edit::Refill { group, to } => {
            workers::refill(owned, group, to).await?;
            Ok(false)
        }
        Edit::Restore(target) => of_restore(owned, target).await,
        Edit::Hibernation(part) => Box::pin(hibernation::apply(owned, part)).await,
    }
}

async fn of_nodes(owned: &mut OwnedCluster<'_>, edit: NodeEdit<'_>) -> Result<bool, Error> {
    match edit {
        NodeEdit::Remove(nodes) => {
            owned.state.remove_workers(|slot| slot.is_among(nodes));
            Ok(false)
        }
        NodeEdit::Replace(node) => {
            let nodes = &[node.to_owned()];
            let is_incomplete = replace_named_masters(owned, nodes, Half::Finish).await?;
            workers::replace(owned, |slot| slot.is_among(nodes)).await?;
            Ok(is_incomplete)
        }
        NodeEdit::AddSuccessors(nodes) => {
            remove::named(owned, nodes, Half::Prepare).await?;
            // A master of the surplus gets no successor.
            if remove::surplus(owned) == 0 {
                replace_named_masters(owned, nodes, Half::Prepare).await?;
            }
            workers::surge(owned, |slot| slot.is_among(nodes), None).await?;
            Ok(false)
        }
        NodeEdit::Retire(nodes) => {
            owned.state.remove_workers(|slot| slot.is_among(nodes));
            remove::named(owned, nodes, Half::Finish).await?;
            replace_named_masters(owned, nodes, Half::Finish).await
        }
        NodeEdit::Surge(to, nodes) => {
            drivers_cloud::kubeadm::version(&to.labels)?;
            replace::selected(owned, |_, slot| lacks_image(slot, to, nodes), Some(to), Half::Prepare).await?;
            workers::surge(owned, |slot| lacks_image(slot, to, nodes), Some(to)).await?;
            Ok(false)
        }
        NodeEdit::Upgrade(to, nodes) => {
            owned.state.remove_workers(|slot| lacks_image(slot, to, nodes));
            let selects = |state: &State, slot: &Slot| {
                lacks_image(slot, to, nodes) || (slot.is_among(nodes) && state.has_failed_earlier(slot))
            };
            replace::selected(owned, selects, Some(to), Half::Finish).await
        }
    }
}

fn lacks_image(slot: &Slot, to: &TemplateSpec, nodes: &[String]) -> bool {
    slot.is_among(nodes) && slot.machine.image != to.image_id
}

async fn replace_named_masters(
    owned: &mut OwnedCluster<'_>,
    nodes: &[String],
    half: Half,
) -> Result<bool, Error> {
    // An index still names a master after its restart, so it selects only one that has failed before.
    let is_due = |state: &State, slot: &Slot| {
        let has_named_server = slot.server.as_ref().is_some_and(|server| nodes.contains(server));
        has_named_server || (slot.is_among(nodes) && state.has_failed_earlier(slot))
    };
    replace::selected(owned, is_due, None, half).await
}

/// Replaces all masters, and once the snapshot has started, the workers that it lacks.
async fn of_restore(owned: &mut OwnedCluster<'_>, target: RestoreTarget<'_>) -> Result<bool, Error> {
    let known = KnownNodes::in_snapshot(target.snapshot)?;
    let head = &mut owned.state.head;
    let Some(own) = head.restore.as_mut().filter(|restore| restore.operation == head.operation) else {
        restore::begin(owned, target).await?;
        return Ok(true);
    };
    if !own.has_stale_workers || own.is_pending {
        return Ok(own.has_stale_workers);
    }
    own.has_stale_workers = false;
    workers::replace(owned, |slot| known.lacks(slot)).await?;
    Ok(false)
}
