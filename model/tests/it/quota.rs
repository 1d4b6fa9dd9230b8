//! Quotas.

use model::{
    Actor, Class, Command, MemoryTables, Page, Scope,
    command::*,
    federation::Federation,
    node::Node,
    nodegroup::NodeGroup,
    operation::State,
    quota::{Quota, Resource, query},
    record,
    workload::{WorkloadKind, WorkloadSpec},
};

use crate::world::{World, actor, cluster_spec, container_create, id};

fn set(hard_limit: u32, create: Option<bool>) -> Command {
    Command::QuotaSet(QuotaSet {
        project_id: "p1".to_owned(),
        resource: "Cluster".to_owned(),
        hard_limit,
        create,
    })
}

#[test]
fn a_quota_is_set_changed_and_removed() {
    let mut world = World::new();
    assert_eq!(world.refused(set(5, Some(false))).class(), Class::Missing);
    assert_eq!(world.done(set(5, Some(true))).number, 1);
    assert_eq!(world.refused(set(6, Some(true))).class(), Class::Conflict);
    world.done(set(7, None));
    assert_eq!(query::limit(&world.tables, "p1", "Cluster").unwrap(), Some(7));
    assert_eq!(query::list(&world.tables, Scope::Project("p2"), &Page::ALL).unwrap(), []);
    assert_eq!(query::list(&world.tables, Scope::All, &Page::ALL).unwrap().len(), 1);
    let delete =
        Command::QuotaDelete(QuotaDelete { project_id: "p1".to_owned(), resource: "Cluster".to_owned() });
    world.done(delete.clone());
    assert_eq!(world.refused(delete).class(), Class::Missing);
    let unknown =
        QuotaSet { project_id: "p1".to_owned(), resource: "Volume".to_owned(), hard_limit: 1, create: None };
    assert_eq!(world.refused(Command::QuotaSet(unknown)).class(), Class::Invalid);
}

#[test]
fn import_keeps_the_times_and_never_overwrites() {
    let new = QuotaImport {
        project_id: "p2".to_owned(),
        resource: "Cluster".to_owned(),
        hard_limit: 3,
        created_ms: 7,
        updated_ms: Some(9),
    };
    let mut world = World::at_version(10);
    world.done(Command::QuotaImport(new.clone()));
    assert_eq!(
        world.refused(Command::QuotaImport(QuotaImport { hard_limit: 4, ..new.clone() })).class(),
        Class::Conflict
    );
    assert_eq!(
        world.refused(Command::QuotaImport(QuotaImport { project_id: "p\0".to_owned(), ..new })).class(),
        Class::Invalid
    );
    let quota = query::of(&world.tables, "p2", "Cluster").unwrap().unwrap();
    assert_eq!((quota.hard_limit, quota.created_ms, quota.updated_ms), (3, 7, Some(9)));
}

#[test]
fn quotas_are_listed_page_by_page() {
    let mut tables = MemoryTables::default();
    for serial in 1..=30_u64 {
        // Two resources, so that a project has more than one.
        let project_id = format!("p{}", (31 - serial) / 2);
        let resource = format!("r{}", serial % 2);
        record::put(&mut tables, &Quota { serial, project_id, resource, ..Quota::default() }).unwrap();
    }
    let serials = |scope, page: &Page| -> Vec<u64> {
        query::list(&tables, scope, page).unwrap().into_iter().map(|quota| quota.serial).collect()
    };
    assert_eq!(serials(Scope::All, &Page::ALL), Vec::from_iter(1..=30));
    assert_eq!(serials(Scope::All, &Page { after: Some(28), limit: 9, descending: false }), [29, 30]);
    assert_eq!(serials(Scope::All, &Page { after: Some(28), limit: 2, descending: true }), [27, 26]);
    assert_eq!(serials(Scope::Project("p5"), &Page::ALL), [20, 21]);
    assert_eq!(serials(Scope::Project("p5"), &Page { after: Some(21), limit: 9, descending: true }), [20]);
    assert_eq!(serials(Scope::Project("p5"), &Page { after: Some(20), limit: 9, descending: false }), [21]);
    let of = |serial| query::by_serial(&tables, serial).unwrap().map(|quota| quota.serial);
    assert_eq!([of(0), of(1), of(30), of(31)], [None, Some(1), Some(30), None]);
}

#[test]
fn quota_is_never_exceeded_and_deletion_frees_it() {
    let mut world = World::new();
    let member = world.join(1);
    let template = world.template(1, "swarm");
    let create = |number| {
        Command::ClusterCreate(ClusterCreate { default_quota: 20, ..cluster_spec(number, template) })
    };
    let mut refused = 0;
    for number in 100..300 {
        match world.ask(create(number)) {
            Ok(_) => {}
            Err(refusal) => {
                assert_eq!(refusal.class(), Class::OverQuota);
                refused += 1;
            }
        }
    }
    assert_eq!((model::cluster::query::count_of_project(&world.tables, "p1").unwrap(), refused), (20, 180));
    let epoch = world.assign(id(100), member, 1, 0);
    world.done(Command::ClusterDelete(ClusterDelete {
        id: id(100),
        operation: id(60),
        ..ClusterDelete::default()
    }));
    assert_eq!(world.refused(create(301)).class(), Class::OverQuota, "it is there until it is gone");
    world.end(id(60), epoch, State::Succeeded).unwrap();
    world.done(create(301));
    assert_eq!(world.refused(create(302)).class(), Class::OverQuota);
}

/// A complete Mesos cluster, which hosts every kind of object, and its epoch.
fn with_cluster(mut world: World) -> (World, u64) {
    let member = world.join(1);
    let template = world.template(1, "mesos");
    let cluster = world.cluster(10, template);
    let epoch = world.assign(cluster, member, 1, 0);
    world.end(id(1_000_010), epoch, State::Succeeded).unwrap();
    (world, epoch)
}

fn create(resource: Resource, number: u128) -> Command {
    let cluster = id(10);
    let name = format!("n{number}");
    let operation = id(1_000_000 + number);
    let workload = |kind: WorkloadKind| {
        let spec = WorkloadSpec {
            kind: kind.into(),
            namespace: "default".to_owned(),
            name: name.clone(),
            ..WorkloadSpec::default()
        };
        Command::WorkloadCreate(WorkloadCreate {
            id: id(number),
            cluster,
            spec,
            operation,
            timeout_ms: 60_000,
            ..Default::default()
        })
    };
    match resource {
        Resource::Cluster => Command::ClusterCreate(cluster_spec(number, id(1))),
        Resource::ClusterTemplate => {
            Command::TemplateCreate(TemplateCreate { id: id(number), ..TemplateCreate::default() })
        }
        Resource::NodeGroup => {
            let group = NodeGroup {
                id: id(number),
                cluster,
                name,
                role: "worker".to_owned(),
                ..NodeGroup::default()
            };
            Command::NodeGroupCreate(NodeGroupCreate { group, operation, warning: None })
        }
        Resource::Node => {
            Command::NodeCreate(NodeCreate { node: Node { id: id(number), ..Node::default() } })
        }
        Resource::Container => container_create(cluster, number),
        Resource::Pod => workload(WorkloadKind::Pod),
        Resource::Service => workload(WorkloadKind::Service),
        Resource::ReplicationController => workload(WorkloadKind::ReplicationController),
        Resource::X509KeyPair => {
            Command::KeyPairCreate(KeyPairCreate { id: id(number), cluster, ..KeyPairCreate::default() })
        }
        Resource::Federation => {
            let federation = Federation { id: id(number), name, host: cluster, ..Federation::default() };
            Command::FederationSet(FederationSet {
                federation,
                expected_revision: 0,
                change: FederationChange::Create.into(),
            })
        }
    }
}

fn limited(limit: u32) -> Actor {
    Actor { default_quota: Some(limit), ..actor("p1") }
}

fn set_for(resource: Resource, hard_limit: u32) -> Command {
    Command::QuotaSet(QuotaSet {
        project_id: "p1".to_owned(),
        resource: resource.name().to_owned(),
        hard_limit,
        create: None,
    })
}

/// Every resource but clusters, with the number of objects that [`with_cluster`] has made of it.
fn counted() -> impl Iterator<Item = (Resource, u32)> {
    let others = Resource::ALL.into_iter().filter(|resource| *resource != Resource::Cluster);
    others.map(|resource| (resource, u32::from(resource == Resource::ClusterTemplate)))
}

// `World` compares the counters with a recount after every command, so the tests of each kind also cover its
// deletion.
#[test]
fn every_resource_has_a_default_limit_that_a_quota_overrides() {
    for (resource, existing) in counted() {
        let (mut world, epoch) = with_cluster(World::new());
        assert_eq!(Resource::created_by(&create(resource, 20)), Some(resource));
        world.try_as(limited(existing + 1), create(resource, 20)).unwrap();
        let refused = world.refused_as(limited(existing + 1), create(resource, 21));
        assert_eq!(refused, (Class::OverQuota, "quota-exceeded".to_owned()), "{resource:?}");
        world.done(set_for(resource, existing + 2));
        world.try_as(limited(0), create(resource, 21)).unwrap();
        assert_eq!(world.refused(create(resource, 22)).class(), Class::OverQuota, "{resource:?}");
        world.done(Command::ClusterDelete(ClusterDelete {
            id: id(10),
            operation: id(60),
            ..ClusterDelete::default()
        }));
        world.end(id(60), epoch, State::Succeeded).unwrap();
    }
}

#[test]
fn the_raise_counts_existing_objects_and_keeps_those_above_the_limit() {
    for (resource, existing) in counted() {
        let (mut world, _) = with_cluster(World::at_version(5));
        assert_eq!(world.refused(set_for(resource, 1)).code, "resource-unknown");
        for number in [20, 21] {
            world.try_as(limited(0), create(resource, number)).unwrap();
        }
        world.done(Command::RaiseVersion(RaiseVersion { version: 6 }));
        let refusal = world.try_as(limited(1), create(resource, 22)).unwrap_err();
        assert_eq!(
            refusal.message,
            format!(
                "quota exceeded for {}: the limit is 1, and the project has {}",
                resource.name(),
                existing + 2
            )
        );
        world.try_as(limited(existing + 3), create(resource, 22)).unwrap();
    }
}
