//! Replacing a master, by request or by auto-healing.

use model::{
    Class, Command, Done, Refusal,
    cluster::{Health, Observed, Status},
    command::*,
    node::Node,
    operation::{Kind, State, StepOutcome},
};

use crate::{
    rolling::{Bay, MASTER, machine, names},
    world::{World, cluster_spec, id},
};

const READY: [&str; 4] = ["m1", "m2", "m3", "w1"];

/// A cluster with this many masters that heals without delay.
fn cluster_in(mut world: World, master_count: u32, machines: &[&str]) -> Bay {
    let member = world.join(1);
    let mut create = ClusterCreate { master_count, ..cluster_spec(10, world.template(1, "swarm")) };
    create.spec.labels = [("auto_healing_enabled", "true"), ("auto_healing_after", "0")]
        .map(|(key, value)| (key.into(), value.into()))
        .into();
    world.done(Command::ClusterCreate(create));
    let epoch = world.assign(id(10), member, 1, 0);
    world.end(id(1_000_010), epoch, State::Succeeded).unwrap();
    let mut bay = Bay { world, epoch };
    bay.see(machines);
    bay
}

fn three_masters() -> Bay {
    cluster_in(World::new(), 3, &READY)
}

fn replace(bay: &mut Bay, node_count: u32, remove: &[&str], operation: u128) -> Result<Done, Refusal> {
    let group = Some(id(MASTER));
    let remove = remove.iter().map(|name| (*name).to_owned()).collect();
    let operation = id(operation);
    bay.world.ask(Command::ClusterResize(ClusterResize {
        id: id(10),
        group,
        node_count,
        remove,
        operation,
        ..ClusterResize::default()
    }))
}

fn observe(bay: &mut Bay, observation: Observation) {
    bay.world.done(Command::Observe(Observe {
        observations: vec![Observation { cluster: id(10), epoch: bay.epoch, ..observation }],
    }));
}

/// Reports `server` under the name of `m1`, beside the other nodes.
fn see_successor(bay: &mut Bay, server: &str) {
    let nodes = vec![
        Node { name: machine("m1").name, ..machine(server) },
        machine("m2"),
        machine("m3"),
        machine("w1"),
    ];
    observe(bay, Observation { nodes, nodes_seen: true, ..Observation::default() });
}

#[test]
fn a_named_master_is_replaced_and_its_successor_takes_its_name() {
    let mut bay = three_masters();
    replace(&mut bay, 3, &["node-m1", "m1"], 50).unwrap();
    assert_eq!(
        (bay.operation(50).kind(), bay.group(MASTER).status()),
        (Kind::ClusterHeal, Status::UpdateInProgress)
    );
    assert!(bay.roll(50).waiting[0].pinned, "it is replaced although it is ready");
    assert_eq!(replace(&mut bay, 3, &["m2"], 51).unwrap_err().code, "cluster-not-idle");
    bay.begin(50).unwrap();
    assert_eq!(bay.batch(50), ["m1"]);
    bay.end(50, StepOutcome::Done);
    see_successor(&mut bay, "m4");
    bay.world.end(id(50), bay.epoch, State::Succeeded).unwrap();
    assert_eq!((bay.node("m1"), bay.node("m4").unwrap().name), (None, machine("m1").name));
    assert_eq!((bay.group(MASTER).node_count, bay.group(MASTER).status()), (3, Status::UpdateComplete));
    assert_eq!(
        replace(&mut bay, 3, &["m1"], 51).unwrap_err().code,
        "master-replaced",
        "a repeated request spares the new server"
    );
    replace(&mut bay, 3, &["node-m1"], 51).unwrap();
    assert_eq!(names(&bay.roll(51).waiting), ["m4"]);
}

#[test]
fn a_replacement_that_would_cost_the_quorum_is_refused() {
    for (count, machines, size, named, class, code) in [
        (1, &["m1"][..], 1, &["m1"][..], Class::Invalid, "too-few-masters"),
        (2, &["m1", "m2"], 2, &["m1"], Class::Invalid, "too-few-masters"),
        (3, &["m1", "m2!", "m3"], 3, &["m1"], Class::Conflict, "quorum-at-risk"),
        (3, &["m1!", "m2!", "m3"], 3, &["m1"], Class::Conflict, "quorum-at-risk"),
        (3, &["m1", "m3"], 3, &["m1"], Class::Conflict, "quorum-at-risk"),
        (3, &READY, 3, &["m1", "m2"], Class::Invalid, "several-masters"),
        (3, &READY, 2, &["m1"], Class::Invalid, "masters-fixed"),
        (3, &READY, 3, &[], Class::Invalid, "masters-fixed"),
        (3, &READY, 3, &["w1"], Class::Invalid, "node-unknown"),
    ] {
        let refusal = replace(&mut cluster_in(World::new(), count, machines), size, named, 50).unwrap_err();
        assert_eq!(
            (refusal.class(), refusal.code.as_str()),
            (class, code),
            "{machines:?} {named:?}: {}",
            refusal.message
        );
    }
    let mut bay = three_masters();
    let health_reason = [("api".to_owned(), "timed out".to_owned())].into();
    let observed = Observed { health: Some(Health::Unknown.into()), health_reason, ..Observed::default() };
    observe(&mut bay, Observation { observed: Some(observed), ..Observation::default() });
    assert!(replace(&mut bay, 3, &["m1"], 50).unwrap_err().message.contains("API does not respond"));
}

#[test]
fn one_failed_master_is_healed_while_the_others_stay_ready() {
    let mut bay = three_masters();
    bay.see(&["m1!", "m2!", "m3", "w1"]);
    assert_eq!(bay.heal("m1", 50).unwrap_err().code, "node-not-due");
    bay.see(&["m1!", "m2", "m3", "w1!"]);
    bay.heal("m1", 50).unwrap();
    bay.see(&["m1!", "m2", "m3!", "w1"]);
    assert_eq!(
        bay.begin(50).unwrap_err().code,
        "machines-out-of-service",
        "the first master's data may be needed for a quorum"
    );
    bay.see(&["m1!", "m2", "m3", "w1"]);
    bay.begin(50).unwrap();
    assert_eq!(bay.batch(50), ["m1"]);
}

#[test]
fn a_retry_checks_the_quorum_again_and_follows_the_master_to_its_new_server() {
    let mut bay = three_masters();
    bay.see(&["m1!", "m2", "m3", "w1"]);
    bay.heal("m1", 50).unwrap();
    bay.begin(50).unwrap();
    bay.world.end(id(50), bay.epoch, State::Failed).unwrap();
    bay.see(&["m2!", "m3", "w1"]);
    assert_eq!(bay.retry(50, 51).unwrap_err().code, "quorum-at-risk");
    bay.see(&["m2", "m3", "w1"]);
    bay.retry(50, 51).unwrap();
    let waiting = bay.roll(51).waiting;
    assert_eq!(
        (names(&waiting), waiting[0].pinned),
        (vec!["m1".to_owned()], true),
        "a master without a server has not recovered"
    );
    bay.world.end(id(51), bay.epoch, State::Failed).unwrap();
    see_successor(&mut bay, "m4!");
    bay.retry(51, 52).unwrap();
    bay.begin(52).unwrap();
    assert_eq!((bay.batch(52), bay.node("m4").unwrap().healed_by), (vec!["m4".to_owned()], Some(id(52))));
}

#[test]
fn a_user_can_replace_a_master_whose_healing_has_failed() {
    let mut bay = three_masters();
    bay.see(&["m1!", "m2", "m3", "w1"]);
    bay.heal("m1", 50).unwrap();
    bay.world.end(id(50), bay.epoch, State::Failed).unwrap();
    replace(&mut bay, 3, &["m1"], 51).unwrap();
    assert_eq!(bay.node("m1").unwrap().healed_by, Some(id(51)));
}

#[test]
fn the_retry_of_an_upgrade_follows_a_master_to_its_new_server() {
    let mut bay = three_masters();
    bay.upgrade(1, 1, 50).unwrap();
    bay.begin(50).unwrap();
    see_successor(&mut bay, "m4!");
    bay.world.end(id(50), bay.epoch, State::Failed).unwrap();
    bay.retry(50, 51).unwrap();
    bay.begin(51).unwrap();
    assert_eq!(
        (bay.batch(51), names(&bay.roll(51).waiting)),
        (vec!["m4".to_owned()], ["m2", "m3", "w1"].map(str::to_owned).into())
    );
}

#[test]
fn masters_are_not_replaced_below_cluster_version_9() {
    let mut bay = cluster_in(World::at_version(8), 3, &["m1!", "m2", "m3"]);
    assert_eq!(replace(&mut bay, 3, &["m1"], 50).unwrap_err().code, "masters-fixed");
    assert_eq!(bay.heal("m1", 50).unwrap_err().code, "node-not-due");
}
