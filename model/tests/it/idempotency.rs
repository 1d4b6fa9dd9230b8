//! Retries: by the same origin, under the same key.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    Class, Command, Done, Entry, ORIGIN_WINDOW, Origin, Outcome, Proposal, bundle,
    command::*,
    idempotency::{
        IdempotencyRecord, ORIGIN_SPAN,
        key::{CAP, TTL_MS},
    },
    meta::Meta,
    operation::query::expire_due,
    outcome::Answer,
    record,
    tables::table,
    template::TemplateSpec,
};
use proptest::{collection::vec, prelude::*, test_runner::RngSeed};
use prost::Message as _;

use crate::world::{World, actor, id, objects, proposal};

fn create(number: u128) -> Command {
    Command::TemplateCreate(TemplateCreate {
        id: id(number),
        spec: TemplateSpec { name: "t".to_owned(), ..TemplateSpec::default() },
    })
}

fn from(member: u64, incarnation: u64, sequence: u64, command: Command) -> Proposal {
    Proposal { origin: Some(Origin { member, incarnation, sequence }), ..proposal(actor("p1"), command) }
}

fn class(outcome: &Outcome) -> Option<Class> {
    match &outcome.answer {
        Some(Answer::Refused(refusal)) => Some(refusal.class()),
        _ => None,
    }
}

#[test]
fn the_same_proposal_changes_nothing_the_second_time() {
    let mut world = World::new();
    let first = world.propose(&from(1, 1, 1, create(1)));
    let before = objects(&world.tables);
    let second = world.propose(&from(1, 1, 1, create(1)));
    assert_eq!(second.outcome, first.outcome);
    assert_eq!((second.outcome.index, second.changes.len()), (1, 0));
    assert_eq!(objects(&world.tables), before);
    let refused = world.propose(&from(1, 1, 2, create(1)));
    assert_eq!(world.propose(&from(1, 1, 2, create(1))).outcome, refused.outcome);
    assert_eq!(class(&refused.outcome), Some(Class::Conflict));
}

#[test]
fn a_proposal_older_than_the_window_is_refused() {
    let mut world = World::new();
    world.propose(&from(1, 1, 1, create(1)));
    world.propose(&from(1, 1, 1 + ORIGIN_WINDOW, create(2)));
    assert_eq!(class(&world.propose(&from(1, 1, 1, create(1))).outcome), Some(Class::Broken));
    world.propose(&from(1, 2, 1, create(3))).outcome.into_result().unwrap();
    assert_eq!(class(&world.propose(&from(1, 1, 1 + ORIGIN_WINDOW, create(2))).outcome), Some(Class::Broken));
}

#[test]
fn new_incarnation_restarts_its_sequence() {
    let mut world = World::new();
    let first = world.propose(&from(1, 1, 1, create(1)));
    let second = world.propose(&from(1, 2, 1, create(2)));
    assert_ne!(first.outcome, second.outcome);
    assert_eq!(
        class(&world.propose(&from(1, 1, 1, create(1))).outcome),
        Some(Class::Broken),
        "its slot was taken by a later one"
    );
}

#[test]
fn proposals_may_come_in_any_order() {
    let mut world = World::new();
    let third = world.propose(&from(1, 1, 3, create(3)));
    let first = world.propose(&from(1, 1, 1, create(1)));
    assert_eq!(world.propose(&from(1, 1, 3, create(3))).outcome, third.outcome);
    assert_eq!(world.propose(&from(1, 1, 1, create(1))).outcome, first.outcome);
    // A state that predates this field derives the latest proposal from the window.
    let meta = Meta::read(&world.tables).unwrap();
    record::put(&mut world.tables, &Meta { latest: Vec::new(), ..meta }).unwrap();
    world.propose(&from(1, 1, 2, create(2))).outcome.into_result().unwrap();
    assert_eq!(world.propose(&from(1, 1, 3, create(3))).outcome, third.outcome);
}

#[test]
fn a_removed_member_proposes_nothing_any_more() {
    let mut world = World::new();
    let member = world.join(1);
    world.propose(&from(member, 1, 1, create(1)));
    let remove = Command::MemberRemove(MemberRemove { member });
    world.propose(&from(member, 1, 2, remove)).outcome.into_result().unwrap();
    assert_eq!(model::check::check(&world.tables).unwrap(), Vec::<String>::new());
    assert_eq!(class(&world.propose(&from(member, 1, 1, create(1))).outcome), Some(Class::Missing));
    assert_eq!(class(&world.propose(&from(member, 1, 3, create(3))).outcome), Some(Class::Missing));
    assert_eq!(model::check::check(&world.tables).unwrap(), Vec::<String>::new());
}

#[test]
fn same_key_returns_the_first_response() {
    let mut world = World::new();
    let first = world.keyed("k", b"d", create(1));
    let before = objects(&world.tables);
    assert_eq!(world.keyed("k", b"d", create(2)), first, "whatever ids were chosen for the retry");
    assert_eq!(class(&world.keyed("k", b"other", create(2))), Some(Class::KeyReused));
    assert_eq!(objects(&world.tables), before);
    assert_eq!(class(&world.keyed("l", b"d", create(1))), Some(Class::Conflict));
    assert_eq!(
        class(&world.keyed("l", b"d", create(5))),
        Some(Class::Conflict),
        "a refusal is an answer too"
    );
    assert_eq!(model::check::check(&world.tables).unwrap(), Vec::<String>::new());
}

#[test]
fn a_key_belongs_to_a_project_and_a_user() {
    let mut world = World::new();
    world.keyed("k", b"d", create(1));
    let key = Some(IdempotencyKey { key: "k".to_owned(), digest: b"other".to_vec() });
    let user = Actor { user_id: "u2".to_owned(), ..actor("p1") };
    for (number, actor) in [(2, actor("p2")), (3, user)] {
        let proposal = Proposal { key: key.clone(), ..proposal(actor, create(number)) };
        world.propose(&proposal).outcome.into_result().unwrap();
    }
}

#[test]
fn retryable_response_is_not_stored() {
    let mut world = World::new();
    world.done(create(1));
    let delete = |expected_revision| Command::TemplateDelete(TemplateDelete { id: id(1), expected_revision });
    assert_eq!(class(&world.keyed("k", b"d", delete(7))), Some(Class::Precondition));
    assert_eq!(class(&world.keyed("k", b"d", delete(1))), None);
}

fn keyed(key: u64, digest: u8) -> Proposal {
    let key = IdempotencyKey { key: format!("k{key}"), digest: vec![digest] };
    Proposal { key: Some(key), ..proposal(actor("p1"), Command::Expire(Expire { limit: 0 })) }
}

fn assert_sound(world: &World) {
    assert_eq!(model::check::check(&world.tables).unwrap(), Vec::<String>::new());
}

#[test]
fn version_16_deletes_each_key_exactly_at_its_ttl() {
    let mut world = World::at_version(16);
    let expired = [0, 1, 2].map(|number| {
        world.propose(&keyed(number, 0));
        world.wait(TTL_MS / 2);
        world.done(Command::Expire(Expire { limit: 9 })).number
    });
    assert_eq!(expired, [0, 1, 1]);
    let is_free =
        [1, 2].map(|number| matches!(world.propose(&keyed(number, 1)).outcome.answer, Some(Answer::Done(_))));
    assert_eq!(is_free, [true, false], "only an expired key serves another request");
    assert_sound(&world);
}

#[test]
fn a_projects_keys_have_a_cap() {
    for (version, sent, kept) in [(16, CAP + 257, CAP), (model::VERSION, CAP + 33, CAP + 1)] {
        let mut world = World::at_version(version);
        (0..sent).for_each(|number| world.propose_in_bulk(&keyed(number, 0)));
        let keys = record::all::<IdempotencyRecord>(&world.tables).unwrap();
        assert_eq!(
            BTreeSet::from_iter(keys.iter().map(|held| held.key[1..].parse().unwrap())),
            BTreeSet::from_iter(sent - kept..sent)
        );
        assert_sound(&world);
    }
}

#[test]
fn a_bundle_needs_its_cluster_version_and_all_its_bytes() {
    let one = from(1, 1, 1, create(1)).encode_to_vec();
    let pack = |count| bundle::pack(std::iter::repeat_n(one.as_slice(), count));
    let apply = |version, payload: &[u8]| {
        model::apply_all(
            &mut World::at_version(version).tables,
            &Entry { index: 1, term: 1, at_ms: 1, payload },
            &mut |_, _| (),
        )
    };
    let payload = pack(2);
    assert_eq!(
        Proposal::decode(payload.as_slice()),
        Ok(Proposal { min_version: 17, ..Proposal::default() }),
        "an earlier release's view"
    );
    assert!(
        apply(17, &payload).is_ok()
            && apply(16, &payload).is_err()
            && apply(17, &pack(bundle::PROPOSALS_MAX + 1)).is_err()
    );
    assert!((0..payload.len()).all(|length| apply(17, &payload[..length]).is_err()));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, rng_seed: RngSeed::Fixed(71), ..ProptestConfig::default() })]

    /// Whenever the cluster version is raised, and whenever expired keys are deleted.
    #[test]
    fn a_key_replays_for_exactly_its_ttl(raise in 0..60_usize, script in vec((0..60_u64, 0..2_u8, 0..TTL_MS / 25, 0..200_u32), 150)) {
        let (mut world, mut first) = (World::at_version(16), BTreeMap::<u64, (u64, u64, u8)>::new());
        for (step, (key, digest, pause, limit)) in script.into_iter().enumerate() {
            if step == raise {
                world.done(Command::RaiseVersion(RaiseVersion { version: model::VERSION }));
            }
            if limit < 20 {
                world.done(Command::Expire(Expire { limit }));
            }
            world.wait(pause);
            let outcome = world.propose(&keyed(key, digest)).outcome;
            first.retain(|_, (at_ms, ..)| *at_ms + TTL_MS > world.at_ms);
            let (_, index, first_digest) = *first.entry(key).or_insert((world.at_ms, world.index, digest));
            let expected = if digest == first_digest { (None, index) } else { (Some(Class::KeyReused), world.index) };
            prop_assert_eq!((class(&outcome), outcome.index), expected);
        }
        world.wait(TTL_MS);
        for _ in 0..20 {
            if expire_due(&world.tables, world.at_ms).unwrap() {
                prop_assert!(world.done(Command::Expire(Expire { limit: 9 })).number <= 9 + 9 + 16, "the limit of each format, and one page");
            }
        }
        prop_assert!(world.tables.rows().keys().all(|key| matches!(key[..], [table::META, b'.'] | [table::ORIGIN | table::EVENT, ..])));
    }

    /// Runs of sequences overlap, come in any order, and wrap around the window.
    #[test]
    fn a_bundled_proposal_is_applied_at_most_once(script in vec(vec((0..2_u64, 0..100_u64, 1..33_u64), 1..3), 24)) {
        let (mut world, mut first, mut newest) = (World::new(), BTreeMap::new(), 0);
        for (step, runs) in (0..).zip(script) {
            let run = |(lap, start, length)| (0..length).map(move |offset| (1 + lap * (step / 8)) * ORIGIN_WINDOW - 50 + start + offset);
            let sequences = Vec::from_iter(runs.into_iter().flat_map(run).take(bundle::PROPOSALS_MAX));
            let proposals = Vec::from_iter(sequences.iter().map(|sequence| from(1, 1, *sequence, create((*sequence).into()))));
            for (sequence, applied) in sequences.into_iter().zip(world.bundle(&proposals)) {
                newest = newest.max(sequence);
                if applied.indeterminate {
                    prop_assert!(newest - sequence >= ORIGIN_SPAN && applied.changes.is_empty());
                    continue;
                }
                let done = Done { object: u128::from(sequence).to_be_bytes().into(), revision: world.index, ..Done::default() };
                prop_assert_eq!(&applied.outcome, &*first.entry(sequence).or_insert(Outcome::done(world.index, done)));
            }
        }
        assert_sound(&world);
    }
}
