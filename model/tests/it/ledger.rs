//! A cluster's ledger: fenced, atomic, and deleted with the cluster.

use model::{
    Class, Command,
    cluster_secrets::{Contents, Encrypted},
    command::*,
    ledger,
    operation::State,
};

use crate::world::{World, cluster_spec, id, only_key, secrets};

fn change(name: &str, expected_revision: Option<u64>, value: Option<&str>) -> RowChange {
    RowChange { name: name.to_owned(), expected_revision, value: value.map(Vec::from) }
}

fn write(epoch: u64, changes: &[RowChange]) -> Command {
    Command::LedgerWrite(LedgerWrite { cluster: id(10), epoch, changes: changes.to_vec(), secret: None })
}

fn names(world: &World, prefix: &str) -> Vec<String> {
    ledger::rows(&world.tables, id(10), prefix).unwrap().into_iter().map(|row| row.name).collect()
}

#[test]
fn a_write_is_refused_as_a_whole_if_one_row_has_changed() {
    let (mut world, epoch) = World::begun();
    let revision = world
        .done(write(epoch, &[change("head", Some(0), Some("1")), change("node/a", None, Some(""))]))
        .revision;
    for expected in [0, revision - 1, revision + 1] {
        let late = write(epoch, &[change("node/a", None, None), change("head", Some(expected), Some("2"))]);
        assert_eq!(world.refused(late).class(), Class::Precondition);
    }
    assert_eq!(
        world.refused(write(epoch, &[change("node/a", None, None), change("", None, Some(""))])).class(),
        Class::Invalid
    );
    assert_eq!(names(&world, "node/"), ["node/a"]);
    world.done(write(epoch, &[change("node/a", None, None), change("head", Some(revision), Some("2"))]));
    assert_eq!(names(&world, ""), ["head"]);
    assert_eq!(
        world.refused(write(epoch, &[change("node/a", Some(revision), Some(""))])).class(),
        Class::Precondition
    );
}

#[test]
fn only_the_current_owner_writes_and_the_rows_go_with_the_cluster() {
    let (mut world, former) = World::begun();
    let row = [change("head", None, Some("1"))];
    world.done(write(former, &row));
    let member = world.join(1);
    let epoch = world.assign(id(10), member, 1, former);
    assert_eq!(world.refused(write(former, &row)).class(), Class::Stale);
    world.done(Command::ClusterDelete(ClusterDelete {
        id: id(10),
        operation: id(77),
        ..ClusterDelete::default()
    }));
    world.end(id(77), epoch, State::Succeeded).unwrap();
    assert_eq!(world.refused(write(epoch, &row)).class(), Class::Stale);
    assert!(names(&world, "").is_empty());
}

#[test]
fn a_ledger_needs_cluster_version_13() {
    assert_eq!(model::version::needed(&write(1, &[])), 13);
}

#[test]
fn the_provisioners_secret_needs_the_current_data_key_and_is_reencrypted_with_the_others() {
    let mut world = World::new();
    let member = world.join(1);
    let template = world.template(1, "kubernetes");
    world.done(Command::ClusterCreate(ClusterCreate {
        secrets: Some(secrets("k", 1, 1)),
        ..cluster_spec(10, template)
    }));
    let epoch = world.assign(id(10), member, 1, 0);
    let store = |data_key| {
        let secret = Some(ProvisionerSecret {
            data_key: only_key("k", data_key).data_key,
            encrypted: Encrypted { bytes: vec![9] },
        });
        Command::LedgerWrite(LedgerWrite {
            cluster: id(10),
            epoch,
            changes: vec![change("head", None, Some("1"))],
            secret,
        })
    };
    assert_eq!(world.refused(store(2)).code, "data-key-different");
    let revision = world.done(store(1)).revision;
    let mut contents = Contents::of(&world.tables, id(10)).unwrap().unwrap();
    assert_eq!(
        contents.cluster_secrets.revision, revision,
        "a re-encryption that began earlier would lose the secret"
    );
    assert!(contents.secrets().any(|(field, encrypted)| field == "provisioner" && encrypted.bytes == [9]));
}

#[test]
fn a_resync_stores_rows_and_groups_together_or_not_at_all() {
    use model::{
        cluster::resync::Findings,
        nodegroup::{self, NodeGroup},
    };
    let mut world = World::new();
    let (_, epoch) = world.ready();
    let groups = |world: &World| nodegroup::query::of_cluster(&world.tables, id(10)).unwrap();
    let before = groups(&world);
    let workers =
        NodeGroup { node_count: 7, ..before.iter().find(|group| group.role == "worker").unwrap().clone() };
    let new = |number, name: &str| NodeGroup {
        id: id(number),
        name: name.to_owned(),
        role: "worker".to_owned(),
        former_serial: Some(50),
        ..NodeGroup::default()
    };
    let resync = |epoch, revision, new: &[NodeGroup]| {
        let rows = vec![change("head", Some(revision), Some("1"))];
        let groups = [std::slice::from_ref(&workers), new].concat();
        Command::ClusterResync(ClusterResync {
            id: id(10),
            expected_revision: 0,
            findings: Findings { epoch, rows, groups, ..Findings::default() },
            template: None,
        })
    };
    for refused in [
        resync(epoch + 1, 0, &[]),
        resync(epoch, 9, &[]),
        resync(epoch, 0, &[new(90, "a"), new(91, "a")]),
        resync(epoch, 0, &[new(90, "")]),
    ] {
        world.refused(refused);
        assert_eq!((groups(&world), names(&world, "").len()), (before.clone(), 0));
    }
    world.done(resync(epoch, 0, &[new(90, "a")]));
    let after = groups(&world);
    assert!(
        after.iter().any(|group| group.node_count == 7)
            && after.iter().any(|group| group.name == "a" && group.serial > 50)
    );
    assert_eq!(names(&world, ""), ["head"]);
    assert_eq!(model::cluster::query::by_id(&world.tables, id(10)).unwrap().unwrap().operation, None);
}
