//! Lists: pagination in every order, and the number of rows that a page reads.

use std::cell::Cell;

use bytes::Bytes;
use model::{
    Command, Fault, Found, Ident, KeyRange, MemoryTables, NamePage, Page, Scope, View, Visit, cluster,
    command::*,
    container,
    federation::{self, Federation},
    keypair::{self, KeyPair, KeyPairSpec},
    record::{self, Record},
    template::{self, Template, TemplateSpec},
    workload::{self, Workload, WorkloadKind, WorkloadSpec},
};

use crate::world::{PROJECT, World, actor, id};

/// Objects of the project, and of each of two others.
const OBJECTS: u64 = 120;

/// A view that counts the rows read.
struct Counting<'a> {
    tables: &'a MemoryTables,
    looked: Cell<usize>,
}

impl View for Counting<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.looked.set(self.looked.get() + 1);
        self.tables.get(key)
    }
    fn scan(&self, range: KeyRange, visit: &mut dyn FnMut(&[u8], &[u8]) -> Visit) -> Result<(), Fault> {
        self.tables.scan(range, &mut |key, value| {
            self.looked.set(self.looked.get() + 1);
            visit(key, value)
        })
    }
}

/// Names in reverse creation order; each occurs twice, and some are prefixes of others.
fn name(number: u64) -> String {
    format!("{}{}", "n".repeat(usize::try_from(number % 3).unwrap() + 1), (OBJECTS - number) / 6)
}

/// Three projects' templates in turn; every fifth is public, and of those every second hidden.
fn templates() -> MemoryTables {
    let mut tables = MemoryTables::default();
    for serial in 1..=3 * OBJECTS {
        let spec = TemplateSpec {
            name: name(serial / 3),
            public: serial % 5 == 0,
            hidden: serial % 10 == 0,
            ..TemplateSpec::default()
        };
        let project_id = format!("p{}", serial % 3);
        record::put(
            &mut tables,
            &Template { id: id(serial.into()), serial, project_id, spec, ..Template::default() },
        )
        .unwrap();
    }
    tables
}

/// Pages through a list by name. A page may read at most `most` rows per item, plus one.
fn walk<R: Record>(
    tables: &MemoryTables,
    (limit, descending, most): (usize, bool, usize),
    place: impl Fn(&R) -> (String, u64),
    list: impl Fn(&Counting<'_>, &NamePage<'_>) -> Vec<R>,
) -> Vec<(String, u64)> {
    let mut all: Vec<(String, u64)> = Vec::new();
    loop {
        let view = Counting { tables, looked: Cell::new(0) };
        let after = all.last().map(|(name, serial)| (name.as_str(), *serial));
        let rows = list(&view, &Page { after, limit, descending });
        assert!(
            view.looked.get() <= most * limit + 1,
            "{} rows looked at for a page of {limit}",
            view.looked.get()
        );
        assert!(rows.len() <= limit);
        if rows.is_empty() {
            return all;
        }
        all.extend(rows.iter().map(&place));
    }
}

/// The expected result of paging, sorted directly.
fn sorted<R: Record>(
    tables: &MemoryTables,
    place: impl Fn(&R) -> (String, u64),
    seen: impl Fn(&R) -> bool,
) -> Vec<(String, u64)> {
    let mut places: Vec<_> =
        record::all::<R>(tables).unwrap().iter().filter(|record| seen(record)).map(place).collect();
    places.sort();
    places
}

#[test]
fn a_template_is_found_by_name_as_a_full_scan_finds_it() {
    let tables = templates();
    let all = record::all::<Template>(&tables).unwrap();
    for scope in [Scope::All, Scope::Project("p0"), Scope::Project("p1"), Scope::Project("nobody")] {
        for name in all.iter().map(|template| template.spec.name.as_str()).chain(["n", "missing"]) {
            let matches = |template: &&Template| {
                template.spec.name == name && template::query::visible(template, scope)
            };
            let expected = Vec::from_iter(all.iter().filter(matches));
            match template::query::find(&tables, Ident::Name(name), scope).unwrap() {
                Found::Several(ids) => {
                    let listed =
                        expected.iter().filter(|template| ids.contains(&template.id.to_string())).count();
                    assert!(
                        listed > 1 && listed == ids.len() && listed == expected.len().min(11),
                        "{name}: {ids:?}"
                    );
                }
                found => assert_eq!(Vec::from_iter(&found.one()), expected, "{name}"),
            }
        }
    }
}

#[test]
fn a_name_that_other_projects_use_costs_nothing() {
    let mut tables = MemoryTables::default();
    for serial in 1..=OBJECTS {
        let name = || "web".to_owned();
        let project = || if serial == OBJECTS / 2 { "own" } else { "other" }.to_owned();
        let number = serial.into();
        let spec = TemplateSpec { name: name(), ..Default::default() };
        record::put(
            &mut tables,
            &Template { id: id(number), serial, project_id: project(), spec, ..Default::default() },
        )
        .unwrap();
        let wanted = cluster::ClusterSpec { name: name(), ..Default::default() };
        record::put(
            &mut tables,
            &cluster::Cluster { id: id(number), serial, project_id: project(), wanted, ..Default::default() },
        )
        .unwrap();
        let spec = container::ContainerSpec { name: name(), ..Default::default() };
        record::put(
            &mut tables,
            &container::Container {
                id: id(number),
                serial,
                project_id: project(),
                spec,
                ..Default::default()
            },
        )
        .unwrap();
        record::put(
            &mut tables,
            &Federation { id: id(number), serial, project_id: project(), name: name(), ..Default::default() },
        )
        .unwrap();
        let spec = KeyPairSpec { name: Some(name()), ..Default::default() };
        record::put(
            &mut tables,
            &KeyPair { id: id(number), serial, project_id: project(), spec, ..Default::default() },
        )
        .unwrap();
        let spec = WorkloadSpec { kind: WorkloadKind::Pod.into(), name: name(), ..Default::default() };
        record::put(
            &mut tables,
            &Workload { id: id(number), serial, project_id: project(), spec, ..Default::default() },
        )
        .unwrap();
    }
    let view = Counting { tables: &tables, looked: Cell::new(0) };
    let web = Ident::Name("web");
    let own = Scope::Project("own");
    assert!(matches!(template::query::find(&view, web, own), Ok(Found::One(_))));
    assert!(matches!(cluster::query::find(&view, web, own), Ok(Found::One(_))));
    assert!(matches!(container::query::find(&view, web, own), Ok(Found::One(_))));
    assert!(matches!(federation::query::find(&view, web, own), Ok(Found::One(_))));
    assert!(matches!(keypair::query::find(&view, web, "own"), Ok(Found::One(_))));
    assert!(matches!(workload::query::find(&view, WorkloadKind::Pod, None, web, own), Ok(Found::One(_))));
    assert_eq!(view.looked.get(), 6 * 2, "an index row and a record each");
}

#[test]
fn templates_in_order_of_names_cost_a_page() {
    let tables = templates();
    let place = |template: &Template| (template.spec.name.clone(), template.serial);
    for scope in [Scope::All, Scope::Project("p0"), Scope::Project("p1"), Scope::Project("nobody")] {
        let mut expected =
            sorted(&tables, place, |template: &Template| template::query::visible(template, scope));
        assert!(expected.len() > 20 && expected.windows(2).any(|pair| pair[0].0 == pair[1].0));
        for limit in [1, 7, 50, 1000] {
            // A row of each of the two indexes, and the record.
            let list = |view: &Counting<'_>, page: &NamePage<'_>| {
                template::query::list_by_name(view, scope, page).unwrap()
            };
            assert_eq!(walk(&tables, (limit, false, 3), place, list), expected);
            expected.reverse();
            assert_eq!(walk(&tables, (limit, true, 3), place, list), expected);
            expected.reverse();
        }
    }
}

#[test]
fn clusters_and_containers_in_order_of_names_cost_a_page() {
    let mut tables = MemoryTables::default();
    for serial in 1..=2 * OBJECTS {
        let name = name(serial / 2);
        let project_id = format!("p{}", serial % 2);
        let wanted = cluster::ClusterSpec { name: name.clone(), ..Default::default() };
        let made = cluster::Cluster {
            id: id(serial.into()),
            serial,
            project_id: project_id.clone(),
            wanted,
            ..Default::default()
        };
        record::put(&mut tables, &made).unwrap();
        let spec = container::ContainerSpec { name, ..Default::default() };
        let made =
            container::Container { id: id(serial.into()), serial, project_id, spec, ..Default::default() };
        record::put(&mut tables, &made).unwrap();
    }
    let of_cluster = |cluster: &cluster::Cluster| (cluster.wanted.name.clone(), cluster.serial);
    let of_container = |container: &container::Container| (container.spec.name.clone(), container.serial);
    for scope in [Scope::All, Scope::Project("p1")] {
        let clusters =
            sorted(&tables, of_cluster, |cluster: &cluster::Cluster| scope.sees(&cluster.project_id));
        let containers = sorted(&tables, of_container, |container: &container::Container| {
            scope.sees(&container.project_id)
        });
        assert!(clusters.len() >= usize::try_from(OBJECTS).unwrap() && clusters == containers);
        for limit in [1, 9, 1000] {
            let list = |view: &Counting<'_>, page: &NamePage<'_>| {
                cluster::query::list_by_name(view, scope, page).unwrap()
            };
            assert_eq!(walk(&tables, (limit, false, 2), of_cluster, list), clusters);
            let list = |view: &Counting<'_>, page: &NamePage<'_>| {
                container::query::list_by_name(view, scope, page).unwrap()
            };
            assert_eq!(walk(&tables, (limit, false, 2), of_container, list), containers);
        }
    }
}

#[test]
fn federations_key_pairs_and_workloads_in_order_of_names_cost_a_page() {
    let mut tables = MemoryTables::default();
    for serial in 1..=2 * OBJECTS {
        let name = name(serial / 2);
        let project_id = format!("p{}", serial % 2);
        let made = Federation {
            id: id(serial.into()),
            serial,
            project_id: project_id.clone(),
            name: name.clone(),
            ..Default::default()
        };
        record::put(&mut tables, &made).unwrap();
        let spec = KeyPairSpec { name: (serial % 5 != 0).then(|| name.clone()), ..Default::default() };
        let made = KeyPair {
            id: id(serial.into()),
            serial,
            project_id: project_id.clone(),
            spec,
            ..Default::default()
        };
        record::put(&mut tables, &made).unwrap();
        let kind = if serial % 3 == 0 { WorkloadKind::Service } else { WorkloadKind::Pod };
        let spec = WorkloadSpec { kind: kind.into(), name, ..Default::default() };
        let made = Workload { id: id(serial.into()), serial, project_id, spec, ..Default::default() };
        record::put(&mut tables, &made).unwrap();
    }
    let of_federation = |federation: &Federation| (federation.name.clone(), federation.serial);
    let of_pair = |pair: &KeyPair| (pair.spec.name.clone().unwrap_or_default(), pair.serial);
    let of_workload = |workload: &Workload| (workload.spec.name.clone(), workload.serial);
    for (scope, limit) in
        [(Scope::All, 1), (Scope::All, 9), (Scope::Project("p1"), 1), (Scope::Project("p1"), 1000)]
    {
        let list = |view: &Counting<'_>, page: &NamePage<'_>| {
            federation::query::list_by_name(view, scope, page).unwrap()
        };
        let expected =
            sorted(&tables, of_federation, |federation: &Federation| scope.sees(&federation.project_id));
        assert_eq!(walk(&tables, (limit, false, 2), of_federation, list), expected);
        for kind in [WorkloadKind::Pod, WorkloadKind::Service] {
            let list = |view: &Counting<'_>, page: &NamePage<'_>| {
                workload::query::list_by_name(view, kind, scope, page).unwrap()
            };
            let seen = |workload: &Workload| workload.spec.kind() == kind && scope.sees(&workload.project_id);
            let expected = sorted(&tables, of_workload, seen);
            assert!(expected.len() > 30);
            assert_eq!(walk(&tables, (limit, false, 2), of_workload, list), expected);
        }
        let list = |view: &Counting<'_>, page: &NamePage<'_>| {
            keypair::query::list_by_name(view, "p1", page).unwrap()
        };
        let expected = sorted(&tables, of_pair, |pair: &KeyPair| pair.project_id == "p1");
        assert_eq!(
            walk(&tables, (limit, false, 2), of_pair, list),
            expected,
            "those without a name come first"
        );
    }
}

#[test]
fn page_in_creation_order_costs_a_page() {
    let tables = templates();
    for (scope, after) in
        [(Scope::All, None), (Scope::Project("p1"), Some(100)), (Scope::All, Some(3 * OBJECTS))]
    {
        for descending in [false, true] {
            let view = Counting { tables: &tables, looked: Cell::new(0) };
            let rows = template::query::list(&view, scope, &Page { after, limit: 10, descending }).unwrap();
            assert!(rows.len() == 10 || (after == Some(3 * OBJECTS) && !descending));
            assert!(view.looked.get() <= 3 * 10 + 1, "{}", view.looked.get());
        }
    }
}

#[test]
fn a_list_in_order_of_names_follows_a_change_of_name() {
    let mut world = World::new();
    let template = world.template(1, "swarm");
    world.template(2, "swarm");
    let names = |world: &World, scope: Scope<'_>| -> Vec<String> {
        let page = NamePage { after: None, limit: 9, descending: false };
        template::query::list_by_name(&world.tables, scope, &page)
            .unwrap()
            .into_iter()
            .map(|template| template.spec.name)
            .collect()
    };
    assert_eq!(names(&world, Scope::Project(PROJECT)), ["t1", "t2"]);
    let before = template::query::by_id(&world.tables, template).unwrap().unwrap();
    let spec = TemplateSpec { name: "z".to_owned(), public: true, ..before.spec };
    world.done(Command::TemplateUpdate(TemplateUpdate {
        id: template,
        expected_revision: before.revision,
        spec,
    }));
    for scope in [Scope::All, Scope::Project(PROJECT)] {
        assert_eq!(names(&world, scope), ["t2", "z"]);
    }
    assert_eq!(names(&world, Scope::Project("p2")), ["z"]);
    assert_eq!(
        world
            .refused_as(
                actor("p2"),
                Command::TemplateDelete(TemplateDelete { id: template, expected_revision: 0 })
            )
            .1,
        "template-foreign"
    );
    world.done(Command::TemplateDelete(TemplateDelete { id: template, expected_revision: 0 }));
    assert_eq!(names(&world, Scope::All), ["t2"]);
}
