//! The parts of upkeep that clear up after a failed or cancelled operation. They delete nothing that runs.

use drivers_core::Error;
use drivers_engines::kubernetes::client::Payload;
use http::Method;
use infrastructure::spec::NodeId;

use super::{
    api::{Api, KnownNode},
    state::Slot,
    step::Step,
};

const RESTORED: &str = "a restore has been stopped too late: the snapshot replaces the cluster's data; \
                        replace workers that stay not ready";
/// The most Nodes that one round deletes.
const MAX_DELETIONS: usize = 50;

impl Step<'_> {
    /// Forgets the further masters that a failed change could not build, and returns whether there were any.
    pub(super) async fn drop_unbuilt_masters(&mut self) -> bool {
        let is_unbuilt = |slot: &&Slot| slot.has_failed() && slot.server.is_none() && slot.former.is_none();
        let unbuilt = Vec::from_iter(
            self.state.masters().filter(is_unbuilt).take(self.surplus_masters()).map(|slot| slot.id.clone()),
        );
        // A working API shows that etcd does not need them.
        let drops = !unbuilt.is_empty() && self.api_is_ready().await;
        unbuilt.iter().filter(|_| drops).for_each(|id| self.state.remove_master(id));
        drops
    }

    /// Whether this is the Node of a server that the cluster once had. A restored Node may still claim to be
    /// ready.
    fn is_orphan(&self, node: &KnownNode) -> bool {
        let id = node
            .name
            .rsplit_once('-')
            .and_then(|(group, index)| Some(NodeId { group: group.to_owned(), index: index.parse().ok()? }));
        let is_former = |id: NodeId| {
            let was_issued = self.state.head.next_index.get(&id.group).is_some_and(|next| id.index < *next);
            was_issued && id.name() == node.name && !self.state.slots.contains_key(&id)
        };
        let was_inherited = self.desired.has_inherited_name(&node.name)
            && self.state.slots.values().all(|slot| slot.name() != node.name);
        id.is_some_and(is_former) || was_inherited
    }

    /// Goes on with a restore whose operation has ended after it had given up the masters.
    pub(super) async fn finish_stopped_restore(&mut self, api: Option<&Api<'_>>) -> Result<(), Error> {
        let Some(restore) = self.state.head.restore.clone().filter(|restore| restore.is_unfinished) else {
            return Ok(());
        };
        self.state.head.findings.insert("warning.restore".to_owned(), RESTORED.to_owned());
        let Some(api) = api.filter(|_| !restore.is_pending) else { return Ok(()) };
        let orphans = Vec::from_iter(api.nodes().await?.into_iter().filter(|node| self.is_orphan(node)));
        for node in orphans.iter().take(MAX_DELETIONS) {
            api.send(Method::DELETE, &format!("/api/v1/nodes/{}", node.name), &Payload::Nothing).await?;
        }
        if orphans.is_empty() {
            self.state.restart_restored_pods(api, &restore.operation).await?.map(drop)
        } else {
            Ok(())
        }
    }
}
