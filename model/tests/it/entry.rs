//! Handling common to all commands: log time and corrupt entries.

use model::{
    Actor, Class, Command, Entry, Fault, MemoryTables, Proposal, apply, command::*, container::ContainerSpec,
    federation::Federation, keypair::KeyPairSpec, meta, template::TemplateSpec, workload::WorkloadSpec,
};
use proptest::prelude::*;
use prost::Message;

use crate::world::{World, actor, cluster_spec, id, proposal};

#[test]
fn log_time_never_goes_back() {
    let mut tables = MemoryTables::default();
    let payload = proposal(actor("p"), Command::Expire(Expire { limit: 1 })).encode_to_vec();
    for (index, at_ms, shown) in [(1, 500, 500), (2, 400, 500), (3, 501, 501)] {
        apply(&mut tables, &Entry { index, term: 1, at_ms, payload: &payload }).unwrap();
        assert_eq!(meta::log_time(&tables).unwrap(), shown);
    }
}

#[test]
fn garbage_is_a_fault() {
    let mut tables = MemoryTables::default();
    let fault =
        apply(&mut tables, &Entry { index: 3, term: 1, at_ms: 1, payload: &[0xff, 0xff, 0xff] }).unwrap_err();
    assert!(matches!(fault, Fault::Entry { index: 3, .. }));
}

#[test]
fn text_invalid_in_a_key_is_refused() {
    let mut world = World::new();
    let (cluster, _) = world.ready();
    let name = "a\0b".to_owned();
    let fine = "a".to_owned();
    let mut create = cluster_spec(11, id(1));
    create.spec.name.clone_from(&name);
    let spec = ContainerSpec { name: name.clone(), image: fine.clone(), ..ContainerSpec::default() };
    let container =
        ContainerCreate { id: id(20), cluster, spec, operation: id(30), timeout_ms: 0, ..Default::default() };
    let spec = KeyPairSpec { name: Some(name.clone()), ..KeyPairSpec::default() };
    let pair = KeyPairCreate { id: id(20), cluster, spec, secrets: None };
    let federation = Federation { id: id(20), name: name.clone(), host: cluster, ..Federation::default() };
    let workload = |namespace: &str, name: &str| {
        let spec = WorkloadSpec {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            ..WorkloadSpec::default()
        };
        Command::WorkloadCreate(WorkloadCreate {
            id: id(20),
            cluster,
            spec,
            operation: id(30),
            timeout_ms: 0,
            ..Default::default()
        })
    };
    let template = |name: String| {
        Command::TemplateCreate(TemplateCreate {
            id: id(2),
            spec: TemplateSpec { name, ..Default::default() },
        })
    };
    for command in [
        template(name.clone()),
        Command::ClusterCreate(create),
        Command::ContainerCreate(container),
        Command::KeyPairCreate(pair),
        Command::FederationSet(FederationSet { federation, ..FederationSet::default() }),
        workload(&fine, &name),
        workload(&name, &fine),
        Command::QuotaSet(QuotaSet {
            project_id: name.clone(),
            resource: "Cluster".to_owned(),
            ..QuotaSet::default()
        }),
    ] {
        let refusal = world.refused(command.clone());
        assert_eq!((refusal.class(), refusal.code.as_str()), (Class::Invalid, "text-invalid"), "{command:?}");
    }
    assert_eq!(world.refused_as(actor(&name), template(fine.clone())).1, "text-invalid");
    world.done(template(fine));
}

proptest! {
    #[test]
    fn arbitrary_bytes_do_not_panic(payload in proptest::collection::vec(any::<u8>(), 0..300)) {
        let mut tables = MemoryTables::default();
        let applied = apply(&mut tables, &Entry { index: 1, term: 1, at_ms: 1, payload: &payload });
        prop_assert!(applied.is_ok() || tables.rows().is_empty(), "an entry that cannot be read changes nothing");
    }

    #[test]
    fn corrupt_proposals_do_not_panic(place in 0_usize..400, value in any::<u8>(), cut in 0_usize..400) {
        let command = crate::world::cluster_create(10, id(1));
        let mut payload = Proposal { actor: Some(Actor::default()), ..proposal(actor("p"), command) }.encode_to_vec();
        if let Some(byte) = payload.get_mut(place) {
            *byte = value;
        }
        payload.truncate(cut.max(10));
        let mut tables = MemoryTables::default();
        if apply(&mut tables, &Entry { index: 1, term: 1, at_ms: 1, payload: &payload }).is_ok() {
            prop_assert_eq!(model::check::check(&tables).unwrap(), Vec::<String>::new());
        }
    }
}
