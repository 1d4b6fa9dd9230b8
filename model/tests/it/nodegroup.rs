//! Additional node groups: validation, concurrent changes, and deletion with their nodes.

use model::{
    Class, Command, Done, Refusal,
    cluster::{self, Observed, Status},
    command::*,
    id::NodeId,
    node::Node,
    nodegroup::{self, NodeGroup, Taint},
    operation::{Kind, Operation, State, query},
};

use crate::world::{World, actor, id};

struct Groups {
    world: World,
    epoch: u64,
}

fn spec(number: u128, name: &str) -> NodeGroup {
    let role = "worker".to_owned();
    NodeGroup {
        id: id(number),
        cluster: id(10),
        name: name.to_owned(),
        role,
        node_count: 2,
        ..NodeGroup::default()
    }
}

impl Groups {
    fn new() -> Self {
        let mut world = World::new();
        let (_, epoch) = world.ready();
        Self { world, epoch }
    }

    fn make(&mut self, group: NodeGroup, operation: u128) -> Result<Done, Refusal> {
        self.world.ask(Command::NodeGroupCreate(NodeGroupCreate {
            group,
            operation: id(operation),
            warning: None,
        }))
    }

    fn change(&mut self, group: NodeGroup, operation: u128) -> Result<Done, Refusal> {
        let expected_revision = self.group(group.id.uuid().as_u128()).revision;
        self.world.ask(Command::NodeGroupUpdate(NodeGroupUpdate {
            group,
            expected_revision,
            operation: id(operation),
            warning: None,
        }))
    }

    fn remove(&mut self, number: u128, operation: u128) -> Result<Done, Refusal> {
        let command = NodeGroupDelete { id: id(number), expected_revision: 0, operation: id(operation) };
        self.world.ask(Command::NodeGroupDelete(command))
    }

    fn end(&mut self, operation: u128, state: State) {
        self.world.end(id(operation), self.epoch, state).unwrap();
    }

    fn find(&self, number: u128) -> Option<NodeGroup> {
        nodegroup::query::by_id(&self.world.tables, id(number)).unwrap()
    }

    fn group(&self, number: u128) -> NodeGroup {
        self.find(number).unwrap()
    }

    fn operation(&self, number: u128) -> Operation {
        query::by_id(&self.world.tables, id(number)).unwrap().unwrap()
    }

    fn status(&self) -> Status {
        cluster::query::by_id(&self.world.tables, id(10)).unwrap().unwrap().status()
    }

    /// Reports nodes by number (the end of their address) and group.
    fn see(&mut self, machines: &[(u128, &str)]) {
        let node = |(number, group): &(u128, &str)| Node {
            id: NodeId::new(uuid::Uuid::from_u128(*number)),
            external_id: Some(format!("e{number}")),
            group: Some((*group).to_owned()),
            address: Some(format!("10.0.0.{number}")),
            ..Node::default()
        };
        let nodes = machines.iter().map(node).collect();
        let node_addresses = machines.iter().map(|(number, _)| format!("10.0.0.{number}")).collect();
        let observed = Some(Observed { node_addresses, ..Observed::default() });
        let observation = Observation {
            cluster: id(10),
            epoch: self.epoch,
            observed,
            nodes,
            nodes_seen: true,
            ..Observation::default()
        };
        self.world.done(Command::Observe(Observe { observations: vec![observation] }));
    }

    fn waiting(&self, operation: u128) -> Vec<String> {
        let roll = self.operation(operation).roll.unwrap_or_default();
        roll.waiting.into_iter().map(|machine| machine.external_id).collect()
    }
}

#[test]
fn group_is_created_updated_and_deleted() {
    let mut groups = Groups::new();
    let made = groups.make(spec(20, "gpu"), 50).unwrap();
    assert_eq!((made.object, made.number), (id::<model::id::kind::NodeGroup>(20).bytes().to_vec(), 3));
    assert_eq!(
        (groups.group(20).status(), groups.status()),
        (Status::CreateInProgress, Status::UpdateInProgress)
    );
    assert_eq!(
        (groups.operation(50).kind(), groups.operation(50).group),
        (Kind::NodeGroupCreate, Some(id(20)))
    );
    groups.end(50, State::Succeeded);
    assert_eq!(
        (groups.group(20).status(), groups.status()),
        (Status::CreateComplete, Status::UpdateComplete)
    );

    let taint = Taint { key: "gpu".to_owned(), value: None, effect: "NoSchedule".to_owned() };
    let wanted =
        NodeGroup { max_node_count: Some(5), node_taints: vec![taint], node_count: 99, ..groups.group(20) };
    groups.change(wanted.clone(), 51).unwrap();
    assert_eq!(
        (groups.group(20).status(), groups.group(20).node_count),
        (Status::UpdateInProgress, 2),
        "a size is no matter of this"
    );
    groups.end(51, State::Succeeded);
    assert_eq!(
        (groups.group(20).node_taints, groups.group(20).status()),
        (wanted.node_taints, Status::UpdateComplete)
    );
    let same = groups.group(20);
    assert_eq!(groups.change(same, 52).unwrap().operation, Vec::<u8>::new(), "nothing to do");

    groups.remove(20, 53).unwrap();
    assert_eq!((groups.group(20).status(), groups.group(20).node_count), (Status::DeleteInProgress, 0));
    let again = groups.remove(20, 54).unwrap();
    assert_eq!(again.operation, id::<model::id::kind::Operation>(53).bytes().to_vec());
    let cancel = OperationCancel { operation: id(53) };
    assert_eq!(groups.world.refused(Command::OperationCancel(cancel)).code, "deletion-final");
    groups.end(53, State::Succeeded);
    assert_eq!((groups.find(20), groups.status()), (None, Status::UpdateComplete));
    assert_eq!(groups.remove(20, 55).unwrap_err().class(), Class::Missing);
}

#[test]
fn invalid_input_is_refused() {
    let mut groups = Groups::new();
    for (wrong, class) in [
        (NodeGroup { role: "master".to_owned(), ..spec(20, "m") }, Class::Invalid),
        (spec(20, "default-worker"), Class::Conflict),
        (NodeGroup { min_node_count: 3, ..spec(20, "g") }, Class::Conflict),
        (NodeGroup { max_node_count: Some(1), ..spec(20, "g") }, Class::Conflict),
        (NodeGroup { cluster: id(11), ..spec(20, "g") }, Class::Missing),
        (spec(2_000_020, "g"), Class::Conflict),
    ] {
        assert_eq!(groups.make(wrong.clone(), 50).unwrap_err().class(), class, "{wrong:?}");
    }
    assert_eq!(groups.remove(2_000_020, 50).unwrap_err().code, "nodegroup-default");
    let foreign = NodeGroupDelete { id: id(2_000_020), expected_revision: 0, operation: id(50) };
    let refused = groups.world.refused_as(actor("p2"), Command::NodeGroupDelete(foreign));
    assert_eq!(refused, (Class::Missing, "nodegroup-missing".to_owned()));
    let zero = NodeGroup { max_node_count: Some(0), ..spec(20, "g") };
    groups.make(zero, 50).unwrap();
    let group = NodeGroup { min_node_count: 1, ..groups.group(20) };
    assert_eq!(groups.change(group, 51).unwrap_err().code, "nodegroup-not-idle");
}

#[test]
fn operation_on_several_groups_ends_once() {
    let mut groups = Groups::new();
    groups.make(spec(20, "a"), 50).unwrap();
    groups.make(spec(21, "b"), 51).unwrap();
    let default = NodeGroup { max_node_count: Some(9), ..groups.group(2_000_020) };
    groups.change(default, 52).unwrap();
    assert_eq!(
        (groups.operation(50).state(), groups.operation(51).state()),
        (State::Superseded, State::Superseded)
    );
    groups.end(52, State::Succeeded);
    let statuses = [20, 21, 2_000_020].map(|number| groups.group(number).status());
    assert_eq!(statuses, [Status::CreateComplete, Status::CreateComplete, Status::UpdateComplete]);
}

#[test]
fn nodes_are_deleted_with_their_group_across_owners() {
    let mut groups = Groups::new();
    groups.make(spec(20, "a"), 50).unwrap();
    groups.end(50, State::Succeeded);
    groups.see(&[(1, "a"), (2, "default-worker"), (3, "a")]);
    groups.remove(20, 51).unwrap();
    assert_eq!(groups.waiting(51), ["e1", "e3"]);
    groups.make(spec(21, "b"), 52).unwrap();
    assert_eq!(groups.waiting(52), ["e1", "e3"]);
    groups.end(52, State::Failed);
    let statuses = [20, 21].map(|number| groups.group(number).status());
    assert_eq!(
        (statuses, groups.status()),
        ([Status::DeleteFailed, Status::CreateFailed], Status::UpdateFailed)
    );
    let size = ClusterResize {
        id: id(10),
        group: Some(id(20)),
        node_count: 2,
        operation: id(53),
        ..ClusterResize::default()
    };
    assert_eq!(groups.world.refused(Command::ClusterResize(size)).code, "nodegroup-going");
    let retry = OperationRetry { operation: id(52), retry: id(53), secrets: None };
    groups.world.done(Command::OperationRetry(retry));
    assert_eq!(groups.waiting(53), ["e1", "e3"], "what had failed is tried again with it");
    groups.end(53, State::Succeeded);
    assert_eq!((groups.find(20), groups.group(21).status()), (None, Status::CreateComplete));
}

#[test]
fn address_is_listed_only_in_its_nodes_group() {
    let mut groups = Groups::new();
    groups.make(spec(20, "gpu"), 50).unwrap();
    groups.see(&[(1, "default-worker"), (2, "gpu"), (3, "default-worker")]);
    assert_eq!(groups.group(2_000_020).node_addresses, ["10.0.0.1", "10.0.0.3"]);
}

#[test]
fn cluster_deletion_removes_groups_and_credentials_are_numbered() {
    let mut groups = Groups::new();
    let credentials =
        ClusterCredentials { id: id(10), expected_revision: 0, operation: id(50), secrets: None };
    groups.world.done(Command::ClusterCredentials(credentials));
    assert_eq!(
        (groups.operation(50).kind(), groups.operation(50).credentials),
        (Kind::ClusterCredentials, 1)
    );
    groups.end(50, State::Succeeded);
    let cluster = cluster::query::by_id(&groups.world.tables, id(10)).unwrap().unwrap();
    assert_eq!((cluster.credentials, cluster.status()), (1, Status::UpdateComplete));
    groups.make(spec(20, "a"), 51).unwrap();
    groups.world.done(Command::ClusterDelete(ClusterDelete {
        id: id(10),
        operation: id(52),
        ..ClusterDelete::default()
    }));
    groups.end(52, State::Succeeded);
    assert_eq!(groups.find(20), None);
}
