//! Overlapping resizes and node group changes: merging, queueing, and the names of nodes.

use model::{
    Command,
    cluster::Status,
    command::*,
    node::Node,
    nodegroup::{NodeGroup, queue::groups_in_effect},
    operation::{LONGEST_MS, State, StepOutcome, blocked::Blocked},
};

use crate::{
    rolling::{Bay, WORKER, machine, names},
    world::{World, admin, id},
};

const GPU: u128 = 30;
const SIX: [&str; 6] = ["w0", "w1", "w2", "w3", "w4", "w5"];

fn waiting(bay: &Bay, operation: u128) -> Vec<String> {
    names(&bay.operation(operation).roll.unwrap_or_default().waiting)
}

fn gpu() -> NodeGroup {
    NodeGroup {
        id: id(GPU),
        cluster: id(10),
        name: "gpu".to_owned(),
        role: "gpu".to_owned(),
        node_count: 2,
        ..NodeGroup::default()
    }
}

fn create_gpu(bay: &mut Bay, operation: u128) {
    bay.world.done(Command::NodeGroupCreate(NodeGroupCreate {
        group: gpu(),
        operation: id(operation),
        warning: None,
    }));
}

/// Two workers and a complete group `gpu` of two nodes.
fn two_groups() -> Bay {
    let mut bay = Bay::with(&[]);
    create_gpu(&mut bay, 40);
    bay.world.end(id(40), bay.epoch, State::Succeeded).unwrap();
    bay.see(&["w0", "w1", "g0", "g1"]);
    bay
}

fn resize_gpu(node_count: u32, remove: &str, operation: u128) -> Command {
    let group = Some(id(GPU));
    let remove = vec![remove.to_owned()];
    let operation = id(operation);
    Command::ClusterResize(ClusterResize {
        id: id(10),
        group,
        node_count,
        remove,
        operation,
        ..ClusterResize::default()
    })
}

fn patch_workers(node_count: u32, operation: u128, rollback: Option<u128>) -> Command {
    let node_count = Some(node_count);
    let operation = id(operation);
    let rollback = rollback.map(id);
    Command::ClusterUpdate(ClusterUpdate {
        id: id(10),
        node_count,
        operation,
        rollback,
        ..ClusterUpdate::default()
    })
}

fn set_max(bay: &mut Bay, group: u128, max: u32, operation: u128) {
    let group = NodeGroup { max_node_count: Some(max), ..bay.group(group) };
    let update =
        NodeGroupUpdate { expected_revision: group.revision, group, operation: id(operation), warning: None };
    bay.world.done(Command::NodeGroupUpdate(update));
}

fn rotate(bay: &mut Bay, operation: u128) {
    bay.world.done(Command::ClusterRotate(ClusterRotate {
        id: id(10),
        operation: id(operation),
        ..ClusterRotate::default()
    }));
}

#[test]
fn three_quick_resizes_remove_the_three_named_nodes() {
    let mut bay = Bay::with(&SIX);
    bay.resize(5, &["w0"], 0, 50).unwrap();
    bay.begin(50).unwrap();
    bay.resize(4, &["w1"], 0, 51).unwrap();
    bay.resize(3, &["w2"], 0, 52).unwrap();
    assert_eq!(waiting(&bay, 52), ["w0", "w1", "w2"]);
}

#[test]
fn an_unnamed_node_is_spared_until_its_removal_begins() {
    let mut bay = Bay::with(&SIX);
    bay.resize(5, &[], 0, 50).unwrap();
    bay.resize(5, &["w0"], 0, 51).unwrap();
    assert_eq!((waiting(&bay, 50), waiting(&bay, 51)), (vec!["w5".to_owned()], vec!["w0".to_owned()]));
    bay.resize(4, &[], 0, 52).unwrap();
    bay.begin(52).unwrap();
    bay.resize(6, &[], 0, 53).unwrap();
    bay.resize(6, &[], 0, 54).unwrap();
    assert_eq!(waiting(&bay, 54), ["w0", "w5"]);
}

#[test]
fn a_removed_node_is_not_counted_and_may_be_named_again() {
    let mut bay = Bay::with(&SIX);
    bay.resize(5, &["w0"], 0, 50).unwrap();
    bay.begin(50).unwrap();
    bay.end(50, StepOutcome::Done);
    bay.see(&SIX);
    assert_eq!(bay.node("w0"), None, "a late observation does not restore it");
    bay.resize(5, &["w0"], 0, 51).unwrap();
    bay.resize(4, &["w0", "w1"], 0, 52).unwrap();
    assert_eq!((waiting(&bay, 51), waiting(&bay, 52)), (vec![], vec!["w1".to_owned()]));
    bay.world.wait(600_000);
    bay.see(&SIX);
    assert!(bay.node("w0").is_some(), "a node that is still there long after its removal is shown");
}

#[test]
fn a_node_is_named_in_any_of_magnums_ways_and_never_by_mistake() {
    let server = |index: u8| format!("0000000{index}-aaaa-4bbb-8ccc-dddddddddddd");
    let node = |index: u8, address: u8| Node {
        name: Some(format!("minion-{index:06}")),
        external_id: Some(server(index)),
        address: Some(format!("10.0.0.{address}")),
        ..machine(&format!("w{index}"))
    };
    let see = |bay: &mut Bay, nodes: Vec<Node>| {
        let observation = Observation {
            cluster: id(10),
            epoch: bay.epoch,
            nodes,
            nodes_seen: true,
            ..Observation::default()
        };
        bay.world.done(Command::Observe(Observe { observations: vec![observation] }));
    };
    let mut bay = Bay::with(&[]);
    see(&mut bay, vec![node(0, 10), node(1, 11), machine("m1")]);
    let server_name = format!("jeroboam-{}-minion-0", bay.cluster().id);
    let provider_id = format!("openstack:///{}", server(0));
    let own_id = node(0, 10).id.to_string();
    for entry in [
        &server(0),
        &server(0).to_uppercase(),
        &provider_id,
        &own_id,
        "0",
        "minion-000000",
        &server_name,
        "10.0.0.10",
    ] {
        let mut bay = Bay { world: bay.world.clone(), epoch: bay.epoch };
        bay.resize(1, &[entry], 0, 50).unwrap();
        assert_eq!(waiting(&bay, 50), [server(0)], "{entry}");
    }
    for (entry, hint) in
        [("2", "use a node's"), (&server(2), "use a node's"), ("m1", "belongs to node group default-master")]
    {
        let refusal = bay.resize(1, &["0", entry], 0, 50).unwrap_err();
        assert!(refusal.code == "node-unknown" && refusal.message.contains(hint), "{refusal:?}");
    }
    see(&mut bay, vec![node(1, 11), node(2, 10)]);
    assert_eq!(bay.resize(2, &["10.0.0.10"], 0, 50).unwrap_err().code, "node-ambiguous");
    bay.resize(2, &["0"], 0, 50).unwrap();
    assert_eq!(waiting(&bay, 50), Vec::<String>::new());
}

#[test]
fn changes_of_several_groups_merge_and_fail_and_retry_together() {
    let mut bay = two_groups();
    set_max(&mut bay, GPU, 5, 50);
    bay.world.done(resize_gpu(1, "g0", 51));
    bay.resize(1, &["w0"], 0, 52).unwrap();
    set_max(&mut bay, WORKER, 9, 53);
    assert_eq!(waiting(&bay, 53), ["g0", "w0"]);
    let state =
        |bay: &Bay| [GPU, WORKER].map(|group| (bay.group(group).node_count, bay.group(group).status()));
    bay.world.end(id(53), bay.epoch, State::Failed).unwrap();
    assert_eq!(state(&bay), [(2, Status::UpdateFailed); 2]);
    bay.retry(53, 54).unwrap();
    assert_eq!((state(&bay), waiting(&bay, 54).len()), ([(1, Status::UpdateInProgress); 2], 2));
    bay.world.end(id(54), bay.epoch, State::Succeeded).unwrap();
    assert_eq!((state(&bay), bay.group(GPU).max_node_count), ([(1, Status::UpdateComplete); 2], Some(5)));
}

#[test]
fn a_requested_rollback_survives_a_merge() {
    let mut bay = two_groups();
    bay.world.done(patch_workers(4, 50, Some(60)));
    set_max(&mut bay, GPU, 5, 51);
    bay.world.end(id(51), bay.epoch, State::Failed).unwrap();
    assert_eq!((bay.cluster().status(), bay.operation(60).node_count), (Status::RollbackInProgress, Some(2)));
    bay.world.end(id(60), bay.epoch, State::Succeeded).unwrap();
    assert_eq!((bay.group(WORKER).status(), bay.group(WORKER).node_count), (Status::RollbackComplete, 2));
}

#[test]
fn a_patch_of_the_cluster_has_the_bounds_of_a_resize() {
    let mut bay = Bay::labelled(&[], &[("min_node_count", "1")]);
    set_max(&mut bay, WORKER, 3, 50);
    for node_count in [0, 4] {
        assert_eq!(bay.world.refused(patch_workers(node_count, 51, None)).code, "node-count-out-of-bounds");
    }
}

#[test]
fn a_change_waits_for_another_operation_which_does_not_see_it() {
    let mut bay = Bay::with(&["w0", "w1"]);
    rotate(&mut bay, 50);
    bay.resize(1, &["w0"], 0, 51).unwrap();
    create_gpu(&mut bay, 52);
    assert_eq!(
        (bay.blocked(52), bay.begin(52).unwrap_err().code.as_str()),
        (Some(Blocked::Queued), "operation-queued")
    );
    let in_effect = groups_in_effect(&bay.world.tables, &bay.cluster()).unwrap();
    assert_eq!(
        (in_effect.iter().map(|group| group.node_count).collect::<Vec<_>>(), bay.group(WORKER).node_count),
        (vec![1, 2], 1)
    );
    bay.world.end(id(50), bay.epoch, State::Succeeded).unwrap();
    let cluster = bay.cluster();
    assert_eq!(
        (cluster.credentials, cluster.operation, cluster.status()),
        (1, Some(id(52)), Status::UpdateInProgress)
    );
    assert_eq!((waiting(&bay, 52), bay.group(WORKER).node_count), (vec!["w0".to_owned()], 1));
    bay.world.end(id(52), bay.epoch, State::Succeeded).unwrap();
    assert_eq!(
        (bay.group(GPU).status(), bay.cluster().status()),
        (Status::CreateComplete, Status::UpdateComplete)
    );
}

#[test]
fn a_queued_change_outlasts_a_timeout_and_does_not_hide_it() {
    let mut bay = Bay::with(&["w0", "w1"]);
    rotate(&mut bay, 50);
    bay.resize(3, &[], 0, 51).unwrap();
    bay.world.wait(3 * LONGEST_MS);
    bay.world.done(Command::Expire(Expire { limit: 10 }));
    assert_eq!((bay.operation(50).state(), bay.operation(51).state()), (State::Failed, State::Open));
    bay.world.end(id(51), bay.epoch, State::Succeeded).unwrap();
    let cluster = bay.cluster();
    assert_eq!((cluster.status(), bay.group(WORKER).node_count), (Status::UpdateFailed, 3));
    assert!(cluster.status_reason.unwrap().starts_with("cluster.rotate failed: timed out"));
}

#[test]
fn a_queued_change_ends_with_a_cancel_a_reset_or_a_delete() {
    let reset =
        ClusterReset { id: id(10), status: Status::UpdateComplete.into(), reason: "repaired".to_owned() };
    for (command, running, size) in [
        (Command::OperationCancel(OperationCancel { operation: id(51) }), true, 2),
        (Command::ClusterReset(reset), false, 3),
        (
            Command::ClusterDelete(ClusterDelete {
                id: id(10),
                operation: id(52),
                ..ClusterDelete::default()
            }),
            false,
            3,
        ),
    ] {
        let mut bay = Bay::with(&[]);
        rotate(&mut bay, 50);
        bay.resize(3, &[], 0, 51).unwrap();
        bay.world.try_as(admin(), command).unwrap();
        assert_eq!(
            (bay.operation(50).open(), bay.operation(51).open(), bay.group(WORKER).node_count),
            (running, false, size)
        );
    }
}

#[test]
fn a_resize_from_before_the_version_was_raised_keeps_its_nodes() {
    let mut bay = Bay::in_world(World::at_version(6), &SIX, &[]);
    bay.resize(5, &["w0"], 0, 50).unwrap();
    bay.world.done(Command::RaiseVersion(RaiseVersion { version: model::VERSION }));
    bay.resize(4, &["w1"], 0, 51).unwrap();
    assert_eq!(waiting(&bay, 51), ["w0", "w1"]);
    bay.world.done(Command::OperationCancel(OperationCancel { operation: id(51) }));
    assert_eq!(bay.group(WORKER).node_count, 2);
}
