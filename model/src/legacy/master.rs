//! The check of the other masters before [`Gate::SeveralDeadMasters`](crate::version::Gate).

use crate::{node::Node, nodegroup::NodeGroup, operation::Machine};

/// Returns the reason to refuse if any master but `machine` is not ready, however many there are.
pub(crate) fn objection(group: &NodeGroup, nodes: &[Node], machine: &Machine) -> Option<String> {
    let is_other =
        |node: &&Node| node.group.as_ref() == Some(&group.name) && node.name.as_ref() != Some(&machine.name);
    let down = nodes.iter().filter(is_other).find(|node| node.not_ready)?;
    let name = down.name.as_deref().unwrap_or_default();
    Some(format!("the cluster would lose its quorum, because master {name} is not ready"))
}
