//! Replacing a cluster's data key re-encrypts all its secrets atomically.

use model::{
    Command,
    cluster_secrets::{Contents, Encrypted, Secrets, Trustor},
    command::*,
    keypair::KeyPairSpec,
    operation::State,
};

use crate::world::{World, cluster_spec, id, only_key, secrets};

const OLD: &[u8] = b"under the old key";

fn old() -> Encrypted {
    Encrypted { bytes: OLD.to_vec() }
}

fn pair(number: u128, data_key: u8) -> Command {
    let spec = KeyPairSpec { private_key: Some(old()), ..KeyPairSpec::default() };
    Command::KeyPairCreate(KeyPairCreate {
        id: id(number),
        cluster: id(10),
        spec,
        secrets: Some(only_key("k", data_key)),
    })
}

/// Cluster 10 during its creation, with three CAs, a trustor and a key pair; and its owner's epoch.
fn begun() -> (World, u64) {
    let mut world = World::new();
    let member = world.join(1);
    let template = world.template(1, "kubernetes");
    let mut secrets =
        Secrets { trustor: Some(Trustor { token: old(), password: old() }), ..secrets("k", 1, 1) };
    secrets.authorities.iter_mut().for_each(|authority| authority.key = old());
    world
        .done(Command::ClusterCreate(ClusterCreate { secrets: Some(secrets), ..cluster_spec(10, template) }));
    world.done(pair(1, 1));
    let epoch = world.assign(id(10), member, 1, 0);
    (world, epoch)
}

fn contents(world: &World) -> Contents {
    Contents::of(&world.tables, id(10)).unwrap().unwrap()
}

/// The current secrets under data key 2, each encoded as its field name.
fn reseal(world: &World) -> Command {
    let mut contents = contents(world);
    let secrets = contents
        .secrets()
        .map(|(field, _)| Reencrypted { encrypted: Encrypted { bytes: field.clone().into() }, field })
        .collect();
    let expected_revision = contents.cluster_secrets.revision;
    let data_key = only_key("k", 2).data_key;
    Command::SecretsReseal(SecretsReseal { cluster: id(10), expected_revision, data_key, secrets })
}

fn rewrap(to: &str, generation: u64) -> Command {
    let data_keys = vec![Rewrapped { cluster: id(10), data_key: only_key(to, 7).data_key, generation }];
    Command::SecretsRotate(SecretsRotate { from: "k".to_owned(), to: to.to_owned(), data_keys })
}

#[test]
fn no_row_keeps_ciphertext_under_the_old_key() {
    let (mut world, _) = begun();
    let left = |world: &World| {
        world
            .tables
            .rows()
            .values()
            .flat_map(|row| row.windows(OLD.len()))
            .filter(|part| *part == OLD)
            .count()
    };
    assert_eq!(left(&world), 6);
    world.done(reseal(&world));
    assert_eq!(left(&world), 0);
    assert!(contents(&world).secrets().all(|(field, encrypted)| field.as_bytes() == encrypted.bytes));
    assert_eq!(world.refused(pair(2, 1)).code, "data-key-different");
    world.done(pair(2, 2));
}

#[test]
fn reencryption_of_stale_secrets_is_refused() {
    let (mut world, epoch) = begun();
    let mut overtaken = |meanwhile: &dyn Fn(&mut World)| {
        let late = reseal(&world);
        meanwhile(&mut world);
        assert_eq!(world.refused(late).code, "secrets-changed");
    };
    overtaken(&|world| drop(world.done(pair(2, 1))));
    overtaken(&|world| drop(world.end(id(1_000_010), epoch, State::Succeeded).unwrap()));
    overtaken(&|world| {
        let secrets = Some(secrets("k", 1, 2));
        world.done(Command::ClusterRotate(ClusterRotate {
            id: id(10),
            expected_revision: 0,
            operation: id(50),
            secrets,
            all_keys: None,
        }));
        world.end(id(50), epoch, State::Succeeded).unwrap();
    });
    overtaken(&|world| drop(world.done(rewrap("l", 0))));
}

#[test]
fn stale_rewrap_does_not_restore_the_old_key() {
    let (mut world, _) = begun();
    world.done(reseal(&world));
    assert_eq!(world.done(rewrap("k", 0)).number, 0);
    assert_eq!(contents(&world).cluster_secrets.data_key, only_key("k", 2).data_key);
    assert_eq!(world.done(rewrap("k", 1)).number, 1);
}
