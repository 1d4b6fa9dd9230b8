//! Selects the owner's next request from a cluster's healing plan ([`model::cluster::brake`]). Pure.
//!
//! The records may be minutes old, so a request also needs the evidence of this owner's last poll.

use std::collections::BTreeSet;

use model::{
    cluster::{
        Cluster,
        brake::{Action, Brake, Plan},
        heal,
    },
    node::Node,
};

/// One worker's evidence for healing.
#[derive(Debug, Default)]
pub(crate) struct Healer {
    /// The backend IDs of the nodes that were not ready at the last poll; `None` if no poll has seen the
    /// nodes since the last operation.
    pub(crate) down: Option<BTreeSet<String>>,
    /// Whether the provisioner can replace a master. Polls ask only while a master is down or about to be
    /// replaced.
    pub(crate) replaces_masters: bool,
    /// The latest log time at which an outage may still have lasted.
    outage_ms: Option<u64>,
    /// Whether the last plan found an outage.
    in_outage: bool,
}

impl Healer {
    pub(crate) fn is_down(&self, node: &Node) -> bool {
        self.down.as_ref().zip(node.external_id.as_ref()).is_some_and(|(down, id)| down.contains(id))
    }

    /// Returns the next request, and the log time from which it is due.
    pub(crate) fn next(
        &mut self,
        plan: &Plan,
        cluster: &Cluster,
        nodes: &[Node],
        now_ms: u64,
    ) -> Option<(u64, Action)> {
        // Nodes return from an outage one by one, and the last ones are long overdue, so the delay starts
        // again. A new owner cannot tell whether the last change of the cluster's health was the end of an
        // outage.
        let outage_ms = self
            .outage_ms
            .get_or_insert_with(|| cluster.observed.as_ref().map_or(0, |observed| observed.at_ms));
        let in_outage = matches!(plan.brake, Some(Brake::Outage { .. }));
        if std::mem::replace(&mut self.in_outage, in_outage) || in_outage {
            *outage_ms = now_ms;
        }
        let not_before_ms = outage_ms.saturating_add(heal::policy(cluster)?);
        // The plan has not counted a failure that is not recorded yet.
        if self.down.is_none() || nodes.iter().any(|node| self.is_down(node) && !node.not_ready) {
            return None;
        }
        let confirmed = |id| {
            nodes
                .iter()
                .any(|node| node.id == id && self.is_down(node) && (!node.master || self.replaces_masters))
        };
        let permitted = plan.actions.iter().filter(|(_, action)| match *action {
            Action::Replace(node) | Action::Retry(_, Some(node)) => confirmed(node),
            Action::Retry(_, None) | Action::Refill(..) => true,
        });
        permitted.min().map(|(due_ms, action)| (not_before_ms.max(*due_ms), *action))
    }
}
