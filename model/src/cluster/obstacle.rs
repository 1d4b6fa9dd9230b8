//! States of the cloud in which a driver cannot change a cluster, and the operations that they stop.
//!
//! Obstacles are never stored, because users clear them outside Jeroboam and retry at once. The API asks the
//! cluster's owner before it accepts a change, and the owner asks the driver again before each step.

use prost::Message;

use crate::{
    nodegroup::NodeGroup,
    operation::{Kind, Operation, Rollout},
};

/// The existing servers that an operation modifies. Each includes the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Reach {
    /// None; it only adds and removes workers.
    Workers = 0,
    /// The masters.
    Masters = 1,
    /// All servers.
    AllNodes = 2,
}

/// One reason why a cluster cannot be changed.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Obstacle {
    /// Names the obstacle, and the command that clears it.
    #[prost(string, tag = "1")]
    pub reason: String,
    /// It stops the operations of at least this reach.
    #[prost(enumeration = "Reach", tag = "2")]
    pub reach: i32,
    /// The node group whose deletion clears it.
    #[prost(string, optional, tag = "3")]
    pub group: Option<String>,
    /// The backend's ID of the node whose removal or replacement clears it.
    #[prost(string, optional, tag = "4")]
    pub node: Option<String>,
    /// Whether the restore of a snapshot clears it.
    #[prost(bool, tag = "5")]
    pub ends_with_restore: bool,
    /// The [code](super::finding::Code) of the finding about it, if there is one.
    #[prost(string, optional, tag = "6")]
    pub code: Option<String>,
}

/// Returns the first obstacle that stops `operation`. `groups` are the cluster's node groups after it was
/// accepted.
pub fn stopping<'o>(
    obstacles: &'o [Obstacle],
    operation: &Operation,
    groups: &[NodeGroup],
) -> Option<&'o Obstacle> {
    let nodes = operation.roll.as_ref().map(Rollout::resume).unwrap_or_default();
    let reach = match operation.kind() {
        Kind::ClusterRotate => Reach::AllNodes,
        Kind::ClusterCredentials => Reach::Masters,
        _ if nodes.iter().any(|node| node.master) => Reach::Masters,
        _ => Reach::Workers,
    };
    let removes = |id: &String| {
        operation.kind() != Kind::ClusterUpgrade && nodes.iter().any(|node| node.external_id == *id)
    };
    let deletes = |name: &String| {
        operation.kind().leads() && groups.iter().any(|group| group.name == *name && group.leaves())
    };
    let cleared = |obstacle: &Obstacle| {
        (obstacle.ends_with_restore && operation.kind() == Kind::ClusterRestore)
            || obstacle.node.as_ref().is_some_and(removes)
            || obstacle.group.as_ref().is_some_and(deletes)
    };
    obstacles.iter().find(|obstacle| reach >= obstacle.reach() && !cleared(obstacle))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{cluster::Status, operation::Machine};

    fn stops(obstacle: &Obstacle, kind: Kind, node: Option<&str>, deleted: &str) -> bool {
        let node = node.map(|id| Machine {
            external_id: id.to_owned(),
            master: id.starts_with("master"),
            ..Machine::default()
        });
        let operation = Operation {
            kind: kind.into(),
            roll: node.map(|node| Rollout::new(1, vec![node])),
            ..Operation::default()
        };
        let groups = [NodeGroup {
            name: deleted.to_owned(),
            status: Status::DeleteInProgress.into(),
            ..NodeGroup::default()
        }];
        stopping(std::slice::from_ref(obstacle), &operation, &groups).is_some()
    }

    #[test]
    fn a_broken_master_stops_only_changes_to_other_masters() {
        let obstacle = Obstacle {
            reach: Reach::Masters.into(),
            node: Some("master-a".to_owned()),
            ..Obstacle::default()
        };
        for (kind, node, stopped) in [
            (Kind::ClusterResize, None, false),
            (Kind::ClusterHeal, Some("worker"), false),
            (Kind::ClusterUpgrade, Some("worker"), false),
            (Kind::ClusterHeal, Some("master-a"), false),
            (Kind::ClusterHeal, Some("master-b"), true),
            (Kind::ClusterUpgrade, Some("master-a"), true),
            (Kind::ClusterRotate, None, true),
            (Kind::ClusterCredentials, None, true),
        ] {
            assert_eq!(stops(&obstacle, kind, node, ""), stopped, "{kind:?} {node:?}");
        }
    }

    #[test]
    fn an_obstacle_of_a_group_permits_only_its_deletion() {
        let obstacle = Obstacle { group: Some("gpu".to_owned()), ..Obstacle::default() };
        assert!(!stops(&obstacle, Kind::NodeGroupDelete, None, "gpu"));
        assert!(
            stops(&obstacle, Kind::NodeGroupDelete, None, "other")
                && stops(&obstacle, Kind::ClusterResize, None, "")
        );
        assert!(
            stops(&obstacle, Kind::ClusterRotate, None, "gpu"),
            "a rotation does not finish a failed deletion"
        );
    }
}
