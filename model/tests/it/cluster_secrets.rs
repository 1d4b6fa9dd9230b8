//! Cluster secrets: CA creation and rotation, key pairs, the encryption key, and cleanup on deletion.

use model::{
    Class, Command, Found, Ident, Page, cluster,
    cluster_secrets::{self, ClusterSecrets, Encrypted, Purpose, Secrets},
    command::*,
    keypair::{self, KeyPair, KeyPairSpec, PER_CLUSTER},
    meta::Meta,
    operation::{self, State},
    record,
};

use crate::world::{PROJECT, World, actor, admin, cluster_spec, id, only_key, proposal, secrets};

/// A complete cluster 10 with these secrets, and its owner's epoch.
fn with(secrets: Option<Secrets>) -> (World, u64) {
    let mut world = World::new();
    let member = world.join(1);
    let template = world.template(1, "kubernetes");
    world.done(Command::ClusterCreate(ClusterCreate { secrets, ..cluster_spec(10, template) }));
    let epoch = world.assign(id(10), member, 1, 0);
    world.end(id(1_000_010), epoch, State::Succeeded).unwrap();
    (world, epoch)
}

fn cluster_secrets(world: &World) -> ClusterSecrets {
    cluster_secrets::query::of(&world.tables, id(10)).unwrap().unwrap()
}

fn certificate(world: &World, purpose: Purpose) -> String {
    cluster_secrets(world).authority(purpose).unwrap().certificate.clone()
}

fn rotate(operation: u128, secrets: Option<Secrets>) -> Command {
    Command::ClusterRotate(ClusterRotate {
        id: id(10),
        expected_revision: 0,
        operation: id(operation),
        secrets,
        all_keys: None,
    })
}

fn pair(number: u128, secrets: Option<Secrets>) -> Command {
    let private_key = secrets.is_some().then(|| Encrypted { bytes: vec![9, 9] });
    let spec = KeyPairSpec {
        name: Some(format!("p{number}")),
        certificate: Some("c".to_owned()),
        private_key,
        ..KeyPairSpec::default()
    };
    Command::KeyPairCreate(KeyPairCreate { id: id(number), cluster: id(10), spec, secrets })
}

#[test]
fn cluster_has_its_cas_from_the_first_entry() {
    let (world, _) = with(Some(secrets("k", 1, 1)));
    for purpose in Purpose::ALL {
        assert_eq!(certificate(&world, purpose), format!("certificate 1 of {}", purpose.word()));
    }
    assert_eq!(cluster_secrets::query::wrapped_by(&world.tables).unwrap(), "k");
    let (world, _) = with(None);
    assert_eq!(
        (
            cluster_secrets::query::of(&world.tables, id(10)).unwrap(),
            cluster_secrets::query::wrapped_by(&world.tables).unwrap()
        ),
        (None, String::new())
    );
}

#[test]
fn successful_rotation_replaces_the_cas() {
    let (mut world, epoch) = with(Some(secrets("k", 1, 1)));
    assert_eq!(world.refused(rotate(50, None)).code, "authorities-incomplete");
    world.done(rotate(50, Some(secrets("k", 1, 2))));
    assert_eq!(
        certificate(&world, Purpose::Cluster),
        "certificate 1 of kubernetes",
        "until it has succeeded the old ones sign"
    );
    world.end(id(50), epoch, State::Failed).unwrap();
    assert_eq!(certificate(&world, Purpose::Etcd), "certificate 1 of etcd");
    world.done(Command::OperationRetry(OperationRetry { operation: id(50), retry: id(51), secrets: None }));
    world.end(id(51), epoch, State::Succeeded).unwrap();
    assert_eq!(certificate(&world, Purpose::Etcd), "certificate 2 of etcd", "a retry brings the same");
    assert!(cluster_secrets(&world).coming.is_empty());
    // A new rotation after a failed one carries its own CAs.
    world.done(rotate(52, Some(secrets("k", 1, 3))));
    world.end(id(52), epoch, State::Failed).unwrap();
    let update =
        ClusterUpdate { id: id(10), node_count: Some(3), operation: id(53), ..ClusterUpdate::default() };
    world.done(Command::ClusterUpdate(update));
    world.end(id(53), epoch, State::Succeeded).unwrap();
    world.done(rotate(54, Some(secrets("k", 1, 4))));
    world.end(id(54), epoch, State::Succeeded).unwrap();
    assert_eq!(certificate(&world, Purpose::FrontProxy), "certificate 4 of front-proxy");
}

#[test]
fn credential_numbers_are_not_reused_after_failure() {
    let (mut world, epoch) = with(None);
    let retry = |operation: u128, retry: u128| {
        Command::OperationRetry(OperationRetry { operation: id(operation), retry: id(retry), secrets: None })
    };
    let renew = |operation: u128| {
        Command::ClusterCredentials(ClusterCredentials {
            id: id(10),
            expected_revision: 0,
            operation: id(operation),
            secrets: None,
        })
    };
    for (command, operation, number) in [
        (rotate(50, None), 50, 1),
        (retry(50, 51), 51, 1),
        (renew(52), 52, 2),
        (retry(52, 53), 53, 2),
        (rotate(54, None), 54, 3),
    ] {
        world.done(command);
        assert_eq!(
            operation::query::by_id(&world.tables, id(operation)).unwrap().unwrap().credentials,
            number,
            "{operation}"
        );
        world
            .end(id(operation), epoch, if operation == 54 { State::Succeeded } else { State::Failed })
            .unwrap();
    }
    assert_eq!(cluster::query::by_id(&world.tables, id(10)).unwrap().unwrap().credentials, 3);
}

#[test]
fn rotation_adds_missing_cas() {
    let (mut world, epoch) = with(None);
    world.done(rotate(50, None));
    world.end(id(50), epoch, State::Succeeded).unwrap();
    assert_eq!(cluster_secrets::query::of(&world.tables, id(10)).unwrap(), None);
    world.done(rotate(51, Some(secrets("k", 1, 1))));
    assert!(cluster_secrets(&world).authorities.is_empty());
    world.end(id(51), epoch, State::Succeeded).unwrap();
    assert_eq!(cluster_secrets(&world).authorities.len(), 3);
}

#[test]
fn one_master_key_wraps_new_data_keys() {
    let (mut world, _) = with(Some(secrets("k", 1, 1)));
    let create = |by: &str| {
        Command::ClusterCreate(ClusterCreate { secrets: Some(secrets(by, 2, 1)), ..cluster_spec(11, id(1)) })
    };
    let refusal = world.refused(create("other"));
    assert_eq!((refusal.class(), refusal.code.as_str()), (Class::Precondition, "key-different"));
    assert!(refusal.message.contains("key other, but the active key is k"), "{}", refusal.message);
    world.done(create("k"));
}

#[test]
fn master_key_rotates_online() {
    let (mut world, _) = with(Some(secrets("k", 1, 1)));
    let create = |number, by| {
        Command::ClusterCreate(ClusterCreate {
            secrets: Some(secrets(by, 2, 1)),
            ..cluster_spec(number, id(1))
        })
    };
    world.done(create(11, "k"));
    let rotate = |from: &str, to: &str, data_keys: &[(u128, u8)]| {
        let anew = |(cluster, data_key): &(u128, u8)| Rewrapped {
            generation: 0,
            cluster: id(*cluster),
            data_key: only_key(to, *data_key).data_key,
        };
        Command::SecretsRotate(SecretsRotate {
            from: from.to_owned(),
            to: to.to_owned(),
            data_keys: data_keys.iter().map(anew).collect(),
        })
    };
    let before = cluster_secrets(&world);
    // One of the clusters is gone by then.
    assert_eq!(world.done(rotate("k", "l", &[(10, 71), (99, 79)])).number, 1);
    assert_eq!(cluster_secrets::query::wrapped_by(&world.tables).unwrap(), "l");
    assert_eq!(
        cluster_secrets(&world),
        ClusterSecrets { data_key: only_key("l", 71).data_key, ..before },
        "no secret has changed"
    );
    // Data keys that are not rewrapped yet stay usable; new clusters use the new key.
    let pair = |number, cluster, by, data_key| {
        let spec = KeyPairSpec { private_key: Some(Encrypted { bytes: vec![9] }), ..KeyPairSpec::default() };
        Command::KeyPairCreate(KeyPairCreate {
            id: id(number),
            cluster: id(cluster),
            spec,
            secrets: Some(only_key(by, data_key)),
        })
    };
    world.done(pair(1, 11, "k", 2));
    assert_eq!(
        world.refused(pair(2, 10, "k", 1)).code,
        "data-key-different",
        "it is sealed again, under the same key wrapped anew"
    );
    world.done(pair(2, 10, "l", 71));
    assert_eq!(world.refused(create(12, "k")).code, "key-different");
    world.done(create(12, "l"));
    // A member that still uses the old key, or wraps with another key than it names.
    assert_eq!(world.refused(rotate("k", "m", &[])).code, "key-changed");
    let mut odd = SecretsRotate { from: "l".to_owned(), to: "l".to_owned(), data_keys: Vec::new() };
    odd.data_keys.push(Rewrapped { generation: 0, cluster: id(11), data_key: only_key("k", 2).data_key });
    assert_eq!(world.refused(Command::SecretsRotate(odd)).code, "data-key-missing");
    world.done(rotate("l", "l", &[(11, 72)]));
    let all = cluster_secrets::query::after(&world.tables, None, 9).unwrap();
    assert_eq!(
        all.iter().map(|cluster_secrets| cluster_secrets.data_key.wrapped_by.as_str()).collect::<Vec<_>>(),
        ["l"; 3]
    );
    let next = cluster_secrets::query::after(&world.tables, Some(all[0].cluster), 1).unwrap();
    assert_eq!(next, all[1..2]);
}

#[test]
fn a_cluster_keeps_its_first_data_key() {
    let (mut world, _) = with(None);
    world.done(pair(1, Some(only_key("k", 1))));
    for command in [pair(2, Some(only_key("k", 2))), rotate(50, Some(secrets("k", 2, 1)))] {
        let refusal = world.refused(command);
        assert_eq!((refusal.class(), refusal.code.as_str()), (Class::Precondition, "data-key-different"));
    }
    world.done(pair(2, Some(only_key("k", 1))));
    world.done(rotate(50, Some(secrets("k", 1, 1))));
}

#[test]
fn unencrypted_or_incomplete_secrets_are_refused() {
    let (mut world, _) = with(None);
    let mut two = secrets("k", 1, 1);
    two.authorities.pop();
    let mut twice = secrets("k", 1, 1);
    twice.authorities[2] = twice.authorities[1].clone();
    let mut bare = secrets("k", 1, 1);
    bare.authorities[0].key.bytes.clear();
    for wrong in [two, twice, bare, only_key("k", 1)] {
        assert_eq!(world.refused(rotate(50, Some(wrong))).code, "authorities-incomplete");
    }
    assert_eq!(world.refused(rotate(50, Some(secrets("", 1, 1)))).code, "data-key-missing");
    assert_eq!(
        world.refused(pair(1, Some(secrets("k", 1, 1)))).code,
        "authorities-incomplete",
        "a key pair brings no authorities"
    );
    let spec = KeyPairSpec { private_key: Some(Encrypted { bytes: vec![1] }), ..KeyPairSpec::default() };
    let naked = KeyPairCreate { id: id(1), cluster: id(10), spec, secrets: None };
    assert_eq!(world.refused(Command::KeyPairCreate(naked)).code, "data-key-missing");
}

#[test]
fn key_pairs_are_found_by_their_project_and_removed() {
    let (mut world, _) = with(Some(secrets("k", 1, 1)));
    assert_eq!(world.done(pair(1, Some(only_key("k", 1)))).number, 0);
    world.done(pair(2, None));
    assert_eq!(world.refused(pair(1, None)).class(), Class::Conflict);
    assert_eq!(world.refused_as(actor("p2"), pair(3, None)), (Class::Missing, "cluster-missing".to_owned()));
    let found =
        |world: &World, ident, project: &str| keypair::query::find(&world.tables, ident, project).unwrap();
    assert!(matches!(found(&world, Ident::Name("p1"), PROJECT), Found::One(KeyPair { serial: 1, .. })));
    assert_eq!(found(&world, Ident::Name("p1"), "p2"), Found::Missing);
    assert_eq!(keypair::query::list(&world.tables, PROJECT, &Page::ALL).unwrap().len(), 2);
    let delete = |expected_revision| Command::KeyPairDelete(KeyPairDelete { id: id(1), expected_revision });
    assert_eq!(world.refused_as(actor("p2"), delete(0)).0, Class::Missing);
    assert_eq!(world.refused(delete(1)).class(), Class::Precondition);
    world.done(delete(0));
    assert_eq!(world.refused(delete(0)).class(), Class::Missing);
    world.try_as(admin(), Command::KeyPairDelete(KeyPairDelete { id: id(2), expected_revision: 0 })).unwrap();
    assert!(keypair::query::of_cluster(&world.tables, id(10)).unwrap().is_empty());
}

#[test]
fn key_pairs_per_cluster_are_limited() {
    let (mut world, _) = with(None);
    for number in 0..PER_CLUSTER as u128 {
        assert!(
            world
                .propose(&proposal(actor(PROJECT), pair(100_000 + number, None)))
                .outcome
                .into_result()
                .is_ok()
        );
    }
    assert_eq!(world.refused(pair(1, None)).code, "too-many-keypairs");
}

#[test]
fn deleted_cluster_leaves_no_secrets() {
    let (mut world, epoch) = with(Some(secrets("k", 1, 1)));
    world.done(pair(1, Some(only_key("k", 1))));
    world.done(Command::ClusterDelete(ClusterDelete {
        id: id(10),
        operation: id(60),
        ..ClusterDelete::default()
    }));
    assert_eq!(world.refused(pair(2, None)).code, "cluster-deleting");
    world.end(id(60), epoch, State::Succeeded).unwrap();
    assert_eq!(record::all::<ClusterSecrets>(&world.tables).unwrap(), []);
    assert_eq!(record::all::<KeyPair>(&world.tables).unwrap(), []);
    let events = model::event::query::of_cluster(&world.tables, id(10), 0, 1000).unwrap();
    let told = events.iter().find(|event| event.object == "keypair" && event.action == "deleted").unwrap();
    assert_eq!((told.name.as_str(), told.operation), ("p1", Some(id(60))));
}

#[test]
fn corrupt_secrets_are_reported() {
    let (mut world, _) = with(Some(secrets("k", 1, 1)));
    world.done(pair(1, Some(only_key("k", 1))));
    let damaged = |damage: &dyn Fn(&mut ClusterSecrets, &mut KeyPair, &mut Meta)| {
        let mut tables = world.tables.clone();
        let mut cluster_secrets = cluster_secrets(&world);
        let mut pair = keypair::query::by_id(&tables, id(1)).unwrap().unwrap();
        let mut meta = Meta::read(&tables).unwrap();
        record::delete(&mut tables, &cluster_secrets);
        record::delete(&mut tables, &pair);
        damage(&mut cluster_secrets, &mut pair, &mut meta);
        record::replace(&mut tables, None, &cluster_secrets);
        record::replace(&mut tables, None, &pair);
        record::replace(&mut tables, None, &meta);
        model::check::check(&tables).unwrap().join("; ")
    };
    assert_eq!(damaged(&|_, _, _| ()), "");
    let left = damaged(&|cluster_secrets, _, _| cluster_secrets.cluster = id(77));
    assert!(left.contains("still has secrets") && left.contains("cannot be decrypted"), "{left}");
    let other = damaged(&|_, _, meta| meta.wrapped_by.clear());
    assert!(other.contains("an unknown key"), "{other}");
    let missing = damaged(&|cluster_secrets, _, _| drop(cluster_secrets.authorities.pop()));
    assert!(missing.contains("one CA for each purpose"), "{missing}");
    let trustees = damaged(&|cluster_secrets, _, _| cluster_secrets.trustees = 3);
    assert!(trustees.contains("inconsistent trustee count"), "{trustees}");
    let gone = damaged(&|_, pair, _| pair.cluster = id(77));
    assert!(gone.contains("belongs to a cluster that is gone"), "{gone}");
    let serial = damaged(&|_, pair, _| pair.serial = 5);
    assert!(serial.contains("serial 5 of a key pair"), "{serial}");
}

#[test]
fn ciphertext_is_shown_as_its_length() {
    assert_eq!(format!("{:?}", Encrypted { bytes: vec![1, 2, 3] }), "Encrypted(3 bytes)");
    assert!(!format!("{:?}", secrets("k", 7, 7)).contains("7, 7"));
}
