//! Goes on with a restore whose operation has ended after it had given up the masters.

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
        return Ok(());
    };
    owned.state.head.note("warning.restore", Some(RESTORED.to_owned()));
    let Some(api) = api else { return Ok(()) };
    // Until then, the API that responds is that of the discarded state.
    if restore.is_pending {
        return Ok(());
    }
    let mut orphans = api.nodes().await?;
    orphans.retain(|node| is_orphan(owned, node));
    for node in orphans.iter().take(MAX_DELETIONS) {
        api.send(Method::DELETE, &format!("/api/v1/nodes/{}", node.name), &Payload::Nothing).await?;
    }
    if orphans.is_empty() {
        restarts::advance_after_restore(&mut owned.state, api, &restore.operation).await??;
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
