//! Goes on with a restore or a wake-up whose operation has ended after it had given up the masters.

use drivers_core::Error;
use drivers_engines::kubernetes::client::Payload;
use http::Method;
use infrastructure::spec::NodeId;

use crate::{
    kubernetes::{
        api::{Api, KnownNode},
        restarts,
    },
    owner::OwnedCluster,
};
const RESTORED: &str = "a restore has been stopped too late: the snapshot replaces the cluster's data; \
                        replace workers that stay not ready";
/// The most Nodes that one round deletes.
const MAX_DELETIONS: usize = 50;

/// `api` is given if it is ready.
pub(super) async fn finish(owned: &mut OwnedCluster<'_>, api: Option<&Api<'_>>) -> Result<(), Error> {
    let Some(restore) = owned.state.head.restore.clone().filter(|restore| restore.is_unfinished) else {
        return finish_wake_up(owned, api).await;
    };
    owned.state.head.note("warning.restore", Some(RESTORED.to_owned()));
    let Some(api) = api else { return Ok(()) };
    // Until then, the API that responds is that of the discarded state.
    if restore.is_pending {
        return Ok(());
    }
    let orphans = list_orphans(owned, api).await?;
    delete(api, &orphans).await?;
    if orphans.is_empty() {
        restarts::advance_after_restore(&mut owned.state, api, &restore.operation).await??;
    }
    Ok(())
}

/// Deletes the workers' Nodes from before a hibernation, which a wake-up that fails leaves behind.
async fn finish_wake_up(owned: &mut OwnedCluster<'_>, api: Option<&Api<'_>>) -> Result<(), Error> {
    let head = &owned.state.head;
    let is_due = head.may_have_former_nodes && head.sleep.is_none();
    let Some(api) = api.filter(|_| is_due) else { return Ok(()) };
    let mut orphans = list_orphans(owned, api).await?;
    owned.state.head.may_have_former_nodes = !orphans.is_empty();
    orphans.retain(|node| !node.is_ready);
    delete(api, &orphans).await
}

async fn list_orphans(owned: &OwnedCluster<'_>, api: &Api<'_>) -> Result<Vec<KnownNode>, Error> {
    let mut nodes = api.nodes().await?;
    nodes.retain(|node| is_orphan(owned, node));
    Ok(nodes)
}

async fn delete(api: &Api<'_>, nodes: &[KnownNode]) -> Result<(), Error> {
    for node in nodes.iter().take(MAX_DELETIONS) {
        api.send(Method::DELETE, &format!("/api/v1/nodes/{}", node.name), &Payload::Nothing).await?;
    }
    Ok(())
}

/// Whether this is the Node of a server that the cluster once had. A restored Node may still claim to be
/// ready.
fn is_orphan(owned: &OwnedCluster<'_>, node: &KnownNode) -> bool {
    let state = &owned.state;
    if owned.desired.has_inherited_name(&node.name)
        && state.slots.values().all(|slot| slot.name() != node.name)
    {
        return true;
    }
    let Some((group, index)) = node.name.rsplit_once('-') else { return false };
    let Ok(index) = index.parse() else { return false };
    let id = NodeId { group: group.to_owned(), index };
    let was_issued = state.head.next_index.get(group).is_some_and(|next| index < *next);
    was_issued && id.name() == node.name && !state.slots.contains_key(&id)
}
