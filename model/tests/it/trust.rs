//! Keystone trusts: the token is wiped once used, and trustees are tracked until revoked.

use model::{
    Command,
    cluster_secrets::{self, ClusterSecrets, Encrypted, Secrets, Trust, Trustor, trust::trustee},
    command::*,
    operation::{self, Leftover, Operation, State, StepOutcome},
};

use crate::world::{World, cluster_spec, id, only_key, secrets};

const TOKEN: &[u8] = b"the sealed token";

const CREATE: u128 = 1_000_010;

/// Adds a trustor to the secrets.
fn lending(secrets: Secrets) -> Option<Secrets> {
    let encrypted = |text: &[u8]| Encrypted { bytes: text.to_vec() };
    Some(Secrets {
        trustor: Some(Trustor { token: encrypted(TOKEN), password: encrypted(b"the sealed password") }),
        ..secrets
    })
}

/// A cluster 10 whose creation is open and begins with a trust, and its owner's epoch.
fn begun() -> (World, u64) {
    let mut world = World::new();
    let member = world.join(1);
    let template = world.template(1, "kubernetes");
    world.done(Command::ClusterCreate(ClusterCreate {
        secrets: lending(secrets("k", 1, 1)),
        ..cluster_spec(10, template)
    }));
    let epoch = world.assign(id(10), member, 1, 0);
    (world, epoch)
}

/// Whether any row of the state holds the token.
fn kept(world: &World) -> bool {
    world.tables.rows().values().any(|row| row.windows(TOKEN.len()).any(|part| part == TOKEN))
}

fn secrets_of(world: &World) -> ClusterSecrets {
    cluster_secrets::query::of(&world.tables, id(10)).unwrap().unwrap()
}

fn trust_id(trust: Option<&Trust>) -> &str {
    trust.map_or("", |trust| trust.trust_id.as_str())
}

fn operation(world: &World, number: u128) -> Operation {
    operation::query::by_id(&world.tables, id(number)).unwrap().unwrap()
}

/// Begins a step, and ends it like this.
fn step(world: &mut World, at: (u128, u64), name: &str, end: StepEnd) {
    begin(world, at, name);
    ends(world, at, name, end);
}

fn begin(world: &mut World, (operation, epoch): (u128, u64), name: &str) {
    let operation = id(operation);
    let name = name.to_owned();
    let target = "jeroboam-10".to_owned();
    world.done(Command::StepBegin(StepBegin {
        operation,
        epoch,
        name,
        target,
        effect_ms: 5_000,
        goes_on: false,
        batch: false,
        progress: None,
    }));
}

fn ends(world: &mut World, (operation, epoch): (u128, u64), name: &str, end: StepEnd) {
    world.done(Command::StepEnd(StepEnd { operation: id(operation), epoch, name: name.to_owned(), ..end }));
}

fn done(delegated: Option<DelegatedTrust>) -> StepEnd {
    StepEnd { outcome: StepOutcome::Done.into(), delegated, ..StepEnd::default() }
}

/// The step that creates a trust.
fn delegate(world: &mut World, at: (u128, u64), trust: &str) {
    let delegated = DelegatedTrust {
        trustee_user_id: format!("user of {trust}"),
        trust_id: trust.to_owned(),
        ..DelegatedTrust::default()
    };
    step(world, at, "trust.lend", done(Some(delegated)));
}

fn renew(operation: u128) -> Command {
    let secrets = lending(only_key("k", 1));
    Command::ClusterCredentials(ClusterCredentials {
        id: id(10),
        expected_revision: 0,
        operation: id(operation),
        secrets,
    })
}

fn delete(operation: u128, force: bool) -> Command {
    Command::ClusterDelete(ClusterDelete {
        id: id(10),
        expected_revision: 0,
        operation: id(operation),
        force,
        deletes_volumes: false,
    })
}

#[test]
fn recording_the_trust_wipes_the_token() {
    let (mut world, epoch) = begun();
    assert!(kept(&world) && operation(&world, CREATE).trustor.is_some());
    delegate(&mut world, (CREATE, epoch), "t1");
    assert!(!kept(&world));
    let create = operation(&world, CREATE);
    let cluster_secrets = secrets_of(&world);
    assert!(create.open() && create.trustor.is_none());
    let trust = cluster_secrets.trust.unwrap();
    assert_eq!((trust.trust_id.as_str(), trust.trustee_user_id.as_str()), ("t1", "user of t1"));
    assert_eq!(trust.password.bytes, b"the sealed password");
}

#[test]
fn any_end_of_the_operation_wipes_the_token() {
    for way in 0..4 {
        let (mut world, epoch) = begun();
        match way {
            0 => world.done(Command::OperationCancel(OperationCancel { operation: id(CREATE) })),
            1 => world.done(delete(60, false)),
            2 => world.end(id(CREATE), epoch, State::Failed).unwrap(),
            _ => {
                world.wait(3_600_000);
                world.done(Command::Expire(Expire { limit: 10 }))
            }
        };
        assert!(!operation(&world, CREATE).open() && !kept(&world), "way {way}");
    }
}

#[test]
fn retry_of_a_failed_delegation_takes_a_new_token() {
    let (mut world, epoch) = begun();
    world.end(id(CREATE), epoch, State::Failed).unwrap();
    let retry = |operation, retry, secrets| {
        Command::OperationRetry(OperationRetry { operation: id(operation), retry: id(retry), secrets })
    };
    assert_eq!(world.refused(retry(CREATE, 30, None)).code, "lender-missing");
    assert_eq!(world.refused(retry(CREATE, 30, Some(only_key("k", 1)))).code, "lender-missing");
    assert_eq!(world.refused(retry(CREATE, 30, lending(only_key("k", 2)))).code, "data-key-different");
    world.done(retry(CREATE, 30, lending(only_key("k", 1))));
    delegate(&mut world, (30, epoch), "t1");
    world.end(id(30), epoch, State::Failed).unwrap();
    world.done(retry(30, 31, None));
    assert_eq!(trust_id(secrets_of(&world).trust.as_ref()), "t1", "it is lent already");
}

#[test]
fn current_trust_stays_until_replaced() {
    let (mut world, epoch) = begun();
    delegate(&mut world, (CREATE, epoch), "t1");
    world.end(id(CREATE), epoch, State::Succeeded).unwrap();
    for (number, trust) in [(50, "t2"), (51, "t3")] {
        world.done(renew(number));
        delegate(&mut world, (number, epoch), trust);
        let cluster_secrets = secrets_of(&world);
        assert_eq!(
            (trust_id(cluster_secrets.trust.as_ref()), trust_id(cluster_secrets.last_trust())),
            ("t1", trust)
        );
        assert_eq!(cluster_secrets.last_trust().unwrap().turn, 1, "the name in use is not taken");
        if trust == "t2" {
            world.end(id(number), epoch, State::Failed).unwrap();
        }
    }
    step(&mut world, (51, epoch), "provision.rotate", done(None));
    let cluster_secrets = secrets_of(&world);
    assert_eq!(
        (
            trust_id(cluster_secrets.trust.as_ref()),
            cluster_secrets.pending_trust.clone(),
            cluster_secrets.next_turn()
        ),
        ("t3", None, 0)
    );
    assert!(operation(&world, 51).returns, "the one before is to be given back");
    world.end(id(51), epoch, State::Succeeded).unwrap();
}

#[test]
fn trust_delivered_at_the_deadline_is_used() {
    let (mut world, epoch) = begun();
    delegate(&mut world, (CREATE, epoch), "t1");
    world.end(id(CREATE), epoch, State::Succeeded).unwrap();
    world.done(renew(50));
    delegate(&mut world, (50, epoch), "t2");
    begin(&mut world, (50, epoch), "provision.rotate");
    world.wait(3_600_000);
    world.done(Command::Expire(Expire { limit: 10 }));
    assert_eq!(operation(&world, 50).state(), State::Failed);
    ends(&mut world, (50, epoch), "provision.rotate", done(None));
    let cluster_secrets = secrets_of(&world);
    assert_eq!(
        (
            trust_id(cluster_secrets.trust.as_ref()),
            cluster_secrets.pending_trust.clone(),
            cluster_secrets.next_turn()
        ),
        ("t2", None, 0)
    );
}

#[test]
fn a_forced_deletion_names_the_trustees_that_it_leaves() {
    let (mut world, epoch) = begun();
    delegate(&mut world, (CREATE, epoch), "t1");
    world.end(id(CREATE), epoch, State::Succeeded).unwrap();
    world.done(renew(50));
    world.done(delete(60, true));
    assert!(operation(&world, 60).returns);
    let gives_up = StepEnd {
        outcome: StepOutcome::Failed.into(),
        ends: Some(State::Succeeded.into()),
        ..StepEnd::default()
    };
    step(&mut world, (60, epoch), "trust.return", gives_up);
    let left = |turn, user: &str| Leftover {
        what: "trustee".to_owned(),
        name: trustee(id(10), turn),
        id: user.to_owned(),
    };
    assert_eq!(operation(&world, 60).left, [left(0, "user of t1"), left(1, "")]);
}

#[test]
fn revoked_trust_is_not_a_leftover() {
    for leftovers_unknown in [false, true] {
        let (mut world, epoch) = begun();
        delegate(&mut world, (CREATE, epoch), "t1");
        world.done(delete(60, true));
        let outcome = StepOutcome::Failed.into();
        let ends = Some(State::Succeeded.into());
        step(
            &mut world,
            (60, epoch),
            "provision.delete",
            StepEnd { outcome, ends, leftovers_unknown, returned: true, ..StepEnd::default() },
        );
        let ended = operation(&world, 60);
        assert!(!ended.open() && ended.left.iter().all(|left| left.what != "trustee"), "{:?}", ended.left);
    }
}

#[test]
fn delegation_needs_a_token_and_a_password() {
    let (mut world, _) = begun();
    let mut bare = lending(secrets("k", 2, 1)).unwrap();
    bare.trustor = Some(Trustor::default());
    let create = ClusterCreate { secrets: Some(bare), ..cluster_spec(11, id(1)) };
    assert_eq!(world.refused(Command::ClusterCreate(create)).code, "lender-incomplete");
}

#[test]
fn only_clusters_from_version_16_on_count_as_new() {
    use model::version::Coverage;
    let mut world = World::at_version(15);
    world.ready();
    let covered = |world: &World, number| {
        let cluster = model::cluster::query::by_id(&world.tables, id(number)).unwrap().unwrap();
        [Coverage::New, Coverage::All, Coverage::None]
            .map(|coverage| coverage.includes(&world.tables, &cluster).unwrap())
    };
    assert_eq!(covered(&world, 10), [false, true, false]);
    world.done(Command::RaiseVersion(RaiseVersion { version: 16 }));
    world.cluster(11, id(1));
    assert_eq!([covered(&world, 10), covered(&world, 11)], [[false, true, false], [true, true, false]]);
}
