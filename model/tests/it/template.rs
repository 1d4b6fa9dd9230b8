//! Templates: visibility, the rule for referenced ones, revisions.

use model::{
    Class, Command, Found, Ident, Page, Scope,
    command::*,
    record::{Index, index_prefix},
    tables::Tables,
    template::{Template, TemplateSpec, query},
};

use crate::world::{World, actor, admin, id};

fn spec(name: &str) -> TemplateSpec {
    TemplateSpec {
        name: name.to_owned(),
        coe: "swarm".to_owned(),
        image_id: "i".to_owned(),
        ..TemplateSpec::default()
    }
}

fn create(number: u128, spec: TemplateSpec) -> Command {
    Command::TemplateCreate(TemplateCreate { id: id(number), spec })
}

fn update(template: &Template, spec: TemplateSpec) -> Command {
    Command::TemplateUpdate(TemplateUpdate { id: template.id, expected_revision: template.revision, spec })
}

fn delete(number: u128, expected_revision: u64) -> Command {
    Command::TemplateDelete(TemplateDelete { id: id(number), expected_revision })
}

fn stored(world: &World, number: u128) -> Template {
    query::by_id(&world.tables, id(number)).unwrap().unwrap()
}

#[test]
fn template_is_created_updated_and_deleted() {
    let mut world = World::new();
    let done = world.done(create(1, spec("a")));
    assert_eq!(
        (done.object.as_slice(), done.revision),
        (id::<model::id::kind::Template>(1).bytes().as_slice(), 1)
    );
    let first = stored(&world, 1);
    assert_eq!((first.serial, first.project_id.as_str(), first.updated_ms), (1, "p1", None));

    world.done(update(&first, spec("b")));
    let second = stored(&world, 1);
    assert_eq!((second.revision, second.spec.name.as_str(), second.serial), (2, "b", 1));
    assert!(second.updated_ms.is_some());
    world.done(update(&second, spec("b")));
    assert_eq!(stored(&world, 1), second, "what changes nothing is not a change");

    world.done(delete(1, 2));
    assert_eq!(query::by_id(&world.tables, id(1)).unwrap(), None);
    assert_eq!(world.refused(delete(1, 0)).class(), Class::Missing);
}

#[test]
fn import_keeps_owner_and_times_and_needs_version_10() {
    let project_id = "p2".to_owned();
    let user_id = "u2".to_owned();
    let new = TemplateImport {
        id: id(1),
        spec: spec("a"),
        project_id,
        user_id,
        created_ms: 7,
        updated_ms: Some(9),
    };
    let import = || Command::TemplateImport(new.clone());
    let mut world = World::at_version(9);
    assert_eq!(world.refused_as(admin(), import()).1, "version-not-raised");
    world.done(Command::RaiseVersion(RaiseVersion { version: 10 }));
    assert_eq!(world.refused(import()).class(), Class::Forbidden);
    world.try_as(admin(), import()).unwrap();
    let template = stored(&world, 1);
    assert_eq!(
        (template.project_id.as_str(), template.user_id.as_str(), template.created_ms, template.updated_ms),
        ("p2", "u2", 7, Some(9))
    );
    assert_eq!(world.refused_as(admin(), import()).0, Class::Conflict);
}

#[test]
fn a_taken_id_is_refused() {
    let mut world = World::new();
    world.done(create(1, spec("a")));
    assert_eq!(world.refused(create(1, spec("b"))).class(), Class::Conflict);
}

#[test]
fn an_old_revision_is_refused_with_the_present_one() {
    let mut world = World::new();
    world.done(create(1, spec("a")));
    let first = stored(&world, 1);
    world.done(update(&first, spec("b")));
    let refusal = world.refused(update(&first, spec("c")));
    assert_eq!((refusal.class(), refusal.revision), (Class::Precondition, 2));
    assert_eq!(world.refused(delete(1, 1)).class(), Class::Precondition);
}

#[test]
fn others_see_public_templates_and_cannot_change_them() {
    let mut world = World::new();
    world.done(create(1, spec("own")));
    world.done(create(2, TemplateSpec { public: true, ..spec("shared") }));
    world.done(create(3, TemplateSpec { public: true, hidden: true, ..spec("shared") }));
    let other = actor("p2");
    assert_eq!(world.refused_as(other.clone(), delete(1, 0)).0, Class::Missing);
    assert_eq!(world.refused_as(other.clone(), delete(2, 0)).0, Class::Forbidden);
    assert_eq!(world.refused_as(other.clone(), delete(3, 0)).0, Class::Missing);

    let names = |scope, page: Page| -> Vec<u64> {
        query::list(&world.tables, scope, &page)
            .unwrap()
            .into_iter()
            .map(|template| template.serial)
            .collect()
    };
    assert_eq!(names(Scope::Project("p1"), Page::ALL), [1, 2, 3]);
    assert_eq!(names(Scope::Project("p2"), Page::ALL), [2]);
    assert_eq!(names(Scope::All, Page::ALL), [1, 2, 3]);
    assert_eq!(names(Scope::Project("p1"), Page { after: Some(3), limit: 1, descending: true }), [2]);
    assert_eq!(names(Scope::Project("p1"), Page { after: Some(1), limit: 9, descending: false }), [2, 3]);
    assert_eq!(names(Scope::All, Page { after: None, limit: 2, descending: true }), [3, 2]);

    let find = |ident, scope| query::find(&world.tables, ident, scope).unwrap();
    assert!(
        matches!(find(Ident::Name("shared"), Scope::Project("p1")), Found::Several(ids) if ids.len() == 2)
    );
    assert!(
        matches!(find(Ident::Name("shared"), Scope::Project("p2")), Found::One(template) if template.serial == 2)
    );
    assert_eq!(find(Ident::Name("own"), Scope::Project("p2")), Found::Missing);
    let text = id::<model::id::kind::Template>(1).to_string().to_uppercase();
    assert!(matches!(find(Ident::parse(&text), Scope::All), Found::One(_)));
    world.try_as(admin(), delete(1, 0)).unwrap();
}

#[test]
fn a_referenced_template_changes_in_one_harmless_way_at_a_time() {
    let mut world = World::new();
    let template = world.template(1, "swarm");
    world.cluster(10, template);
    let present = stored(&world, 1);
    let refused = |world: &mut World, spec: TemplateSpec| {
        let refusal = world.refused(update(&stored(world, 1), spec));
        assert_eq!((refusal.class(), refusal.code.as_str()), (Class::Invalid, "template-referenced"));
    };
    refused(&mut world, TemplateSpec { image_id: "j".to_owned(), ..present.spec.clone() });
    refused(
        &mut world,
        TemplateSpec { name: "n".to_owned(), tags: Some("t".to_owned()), ..present.spec.clone() },
    );
    for change in [
        |spec: &mut TemplateSpec| spec.name = "n".to_owned(),
        |spec: &mut TemplateSpec| spec.tags = Some("t".to_owned()),
        |spec: &mut TemplateSpec| spec.hidden = true,
        |spec: &mut TemplateSpec| spec.hidden = false,
        |spec: &mut TemplateSpec| spec.public = true,
    ] {
        let present = stored(&world, 1);
        let mut spec = present.spec.clone();
        change(&mut spec);
        world.done(update(&present, spec));
    }
    let present = stored(&world, 1).spec;
    refused(&mut world, TemplateSpec { public: false, ..present.clone() });
    refused(&mut world, TemplateSpec { tags: None, ..present });
    assert_eq!(world.refused(delete(1, 0)).class(), Class::Invalid);
}

#[test]
fn a_list_shows_the_last_change_also_from_index_rows_that_hold_no_copy() {
    let mut world = World::new();
    world.done(create(1, spec("a")));
    world.done(update(&stored(&world, 1), TemplateSpec { image_id: "other".to_owned(), ..spec("a") }));
    let listed = |world: &World| query::list(&world.tables, Scope::Project("p1"), &Page::ALL).unwrap();
    assert_eq!(listed(&world), [stored(&world, 1)]);
    // As it was written before cluster version 4.
    let prefix = index_prefix(Index::TemplateByProject, &[]);
    let row = world.tables.rows().keys().find(|row| row.starts_with(&prefix)).unwrap().clone();
    world.tables.put(row, Vec::new());
    assert_eq!(listed(&world), [stored(&world, 1)]);
}
