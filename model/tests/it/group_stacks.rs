//! Node groups with a stack of their own: their IDs and bounds, nodes that only the autoscaler has seen, and
//! the surplus of an upgrade.

use model::{
    Command,
    command::*,
    node::Node,
    nodegroup::NodeGroup,
    operation::{Machine, State, StepOutcome},
};

use crate::{
    rolling::{Bay, MASTER, WORKER, machine, names},
    world::{World, cluster_spec, id},
};

fn see_stack(bay: &mut Bay, group: &str, stack: &str) -> u64 {
    let group_backend_ids = [(group.to_owned(), stack.to_owned())].into();
    let observation =
        Observation { cluster: id(10), epoch: bay.epoch, group_backend_ids, ..Observation::default() };
    bay.world.done(Command::Observe(Observe { observations: vec![observation] })).number
}

/// Reports these workers with names like Heat's: `w3` is `minion-000003`.
fn see_indexed(bay: &mut Bay, machines: &[&str]) {
    let indexed = |word: &&str| Node { name: Some(format!("minion-{:0>6}", &word[1..2])), ..machine(word) };
    let observation = Observation {
        cluster: id(10),
        epoch: bay.epoch,
        nodes: machines.iter().map(indexed).collect(),
        nodes_seen: true,
        ..Default::default()
    };
    bay.world.done(Command::Observe(Observe { observations: vec![observation] }));
}

/// A cluster of two workers whose upgrade has failed at its first new node, `w3`.
fn after_failed_upgrade(labels: &[(&str, &str)]) -> Bay {
    let mut bay = Bay::labelled(&["w1", "w2"], labels);
    see_stack(&mut bay, "default-worker", "stack");
    bay.upgrade(1, 1, 50).unwrap();
    bay.begin(50).unwrap();
    bay.see(&["w1", "w2", "w3!"]);
    bay.world.end(id(50), bay.epoch, State::Failed).unwrap();
    bay
}

#[test]
fn a_group_keeps_the_id_that_its_owner_reports() {
    let mut bay = Bay::with(&["w1"]);
    assert_eq!(see_stack(&mut bay, "default-worker", "stack"), 1);
    assert_eq!(
        (see_stack(&mut bay, "default-worker", "stack"), see_stack(&mut bay, "gone", "other")),
        (0, 0)
    );
    bay.see(&["w1", "w2"]);
    bay.resize(3, &[], 0, 50).unwrap();
    bay.world.end(id(50), bay.epoch, State::Failed).unwrap();
    assert_eq!(
        (bay.group(WORKER).backend_id.as_deref(), bay.group(MASTER).backend_id),
        (Some("stack"), None)
    );
    let group = NodeGroup {
        id: id(30),
        cluster: id(10),
        name: "gpu".to_owned(),
        backend_id: Some("x".to_owned()),
        ..Default::default()
    };
    bay.world.done(Command::NodeGroupCreate(NodeGroupCreate { group, operation: id(51), warning: None }));
    assert_eq!(bay.group(30).backend_id, None, "a request cannot set it");
}

#[test]
fn ids_and_the_initial_bound_are_stored_from_cluster_version_9() {
    for (version, stack, bound) in [(8, None, None), (9, Some("stack"), Some(5))] {
        let mut bay = Bay::in_world(World::at_version(version), &[], &[]);
        see_stack(&mut bay, "default-worker", "stack");
        bay.world.done(Command::ClusterCreate(ClusterCreate {
            max_node_count: Some(5),
            ..cluster_spec(11, id(1))
        }));
        assert_eq!(
            (bay.group(WORKER).backend_id.as_deref(), bay.group(WORKER + 2).max_node_count),
            (stack, bound)
        );
    }
}

#[test]
fn a_node_without_a_server_is_removed_by_its_index() {
    let mut bay = Bay::with(&[]);
    see_indexed(&mut bay, &["w0", "w1"]);
    bay.resize(3, &[], 0, 50).unwrap();
    assert_eq!(bay.resize(2, &["2"], 0, 51).unwrap_err().code, "node-unknown", "the group has no stack");
    see_stack(&mut bay, "default-worker", "stack");
    bay.world.end(id(50), bay.epoch, State::Failed).unwrap();
    assert_eq!(bay.resize(2, &["minion-000002"], 0, 51).unwrap_err().code, "node-unknown");
    bay.resize(2, &["2", "02"], 0, 51).unwrap();
    bay.begin(51).unwrap();
    let batch = bay.batch(51);
    assert_eq!(
        batch.iter().map(|id| Machine::unobserved_index(id)).collect::<Vec<_>>(),
        [Some(("default-worker", 2))]
    );
    bay.end(51, StepOutcome::Done);
    bay.world.end(id(51), bay.epoch, State::Succeeded).unwrap();
    assert_eq!(
        bay.resize(1, &["7"], 0, 52).unwrap_err().code,
        "node-unknown",
        "a complete group has a record of every node"
    );
}

#[test]
fn an_index_whose_node_appears_meanwhile_costs_no_other_node() {
    let mut bay = Bay::with(&[]);
    see_indexed(&mut bay, &["w0", "w1"]);
    see_stack(&mut bay, "default-worker", "stack");
    bay.resize(4, &[], 0, 50).unwrap();
    bay.resize(3, &["2"], 0, 51).unwrap();
    see_indexed(&mut bay, &["w0", "w1", "w2", "w3"]);
    bay.resize(3, &[], 0, 52).unwrap();
    assert_eq!(names(&bay.roll(52).waiting), ["w2"]);
}

#[test]
fn an_unobserved_node_is_told_from_a_server() {
    assert_eq!(Machine::unobserved_index(&Machine::unobserved("a:1", 7).external_id), Some(("a:1", 7)));
    for id in ["4c30961a-6e2f-42be-be01-5270e1546a89", "7", "index:x:a", "index:7"] {
        assert_eq!(Machine::unobserved_index(id), None, "{id}");
    }
}

#[test]
fn an_upgrade_goes_on_while_new_nodes_take_the_place_of_old_ones() {
    let mut bay = Bay::with(&["w1", "w2"]);
    bay.upgrade(1, 1, 50).unwrap();
    for (batch, surged, after) in
        [("w1", ["w1", "w2", "w3!"], ["w2", "w3"]), ("w2", ["w2", "w3", "w4!"], ["w3", "w4"])]
    {
        bay.begin(50).unwrap();
        bay.see(&surged);
        bay.next_owner();
        bay.begin(50).unwrap();
        assert_eq!(bay.batch(50), [batch]);
        bay.end(50, StepOutcome::Done);
        bay.see(&after);
    }
    assert_eq!(
        (bay.begin(50).unwrap_err().code.as_str(), bay.group(WORKER).node_count),
        ("machines-done", 2)
    );
}

#[test]
fn a_retry_or_a_new_upgrade_starts_with_the_failed_extra_node() {
    for retries in [true, false] {
        let mut bay = after_failed_upgrade(&[]);
        if retries { bay.retry(50, 51) } else { bay.upgrade(1, 1, 51) }.unwrap();
        bay.begin(51).unwrap();
        assert_eq!(
            (bay.batch(51), names(&bay.roll(51).waiting)),
            (vec!["w3".to_owned()], vec!["w1".to_owned(), "w2".to_owned()])
        );
    }
}

#[test]
fn any_change_of_the_groups_removes_the_extra_node() {
    let mut bay = after_failed_upgrade(&[]);
    bay.resize(2, &[], 0, 51).unwrap();
    assert_eq!(names(&bay.roll(51).waiting), ["w3"]);
    let mut bay = after_failed_upgrade(&[]);
    let group = NodeGroup { id: id(30), cluster: id(10), name: "gpu".to_owned(), ..NodeGroup::default() };
    bay.world.done(Command::NodeGroupCreate(NodeGroupCreate { group, operation: id(51), warning: None }));
    assert_eq!(names(&bay.roll(51).waiting), ["w3"]);
}

#[test]
fn the_extra_node_is_not_healed_but_the_others_are() {
    let mut bay = after_failed_upgrade(&[("auto_healing_enabled", "true"), ("auto_healing_after", "0")]);
    bay.see(&["w1!", "w2", "w3!"]);
    assert_eq!(bay.heal("w3", 51).unwrap_err().code, "node-not-due");
    bay.heal("w1", 51).unwrap();
    bay.begin(51).unwrap();
    assert_eq!(bay.batch(51), ["w1"]);
}
