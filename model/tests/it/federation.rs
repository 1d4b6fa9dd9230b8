//! Federations: membership rules and status.

use model::{
    Class, Command, Ident, Page, Refusal, Scope,
    cluster::Status,
    command::*,
    federation::{Federation, query},
    outcome::Done,
};

use crate::world::{World, actor, id};

fn set(change: FederationChange, federation: Federation, expected_revision: u64) -> Command {
    Command::FederationSet(FederationSet { federation, expected_revision, change: change.into() })
}

fn spec() -> Federation {
    Federation { id: id(5), name: "f".to_owned(), host: id(10), ..Federation::default() }
}

fn stored(world: &World) -> Option<Federation> {
    query::by_id(&world.tables, id(5)).unwrap()
}

fn join(world: &mut World, members: &[u128]) -> Result<Done, Refusal> {
    let before = stored(world).unwrap();
    let members = members.iter().map(|number| id(*number)).collect();
    let revision = before.revision;
    world.ask(set(FederationChange::Update, Federation { members, ..before }, revision))
}

#[test]
fn clusters_join_and_leave() {
    let mut world = World::new();
    world.ready();
    world.cluster(11, id(1));
    let nowhere = Federation { host: id(99), ..spec() };
    assert_eq!(world.refused(set(FederationChange::Create, nowhere, 0)).class(), Class::Missing);
    world.done(set(FederationChange::Create, spec(), 0));
    let made = stored(&world).unwrap();
    assert_eq!((made.serial, made.status(), made.project_id.as_str()), (1, Status::CreateFailed, "p1"));
    assert_eq!(world.refused(set(FederationChange::Create, spec(), 0)).class(), Class::Conflict);
    join(&mut world, &[11]).unwrap();
    assert_eq!(join(&mut world, &[11, 11]).unwrap_err().code, "member-exists");
    assert_eq!(join(&mut world, &[11, 12]).unwrap_err().code, "cluster-missing");
    assert_eq!(
        (stored(&world).unwrap().status(), stored(&world).unwrap().members),
        (Status::UpdateFailed, vec![id(11)])
    );
    assert_eq!(world.refused(set(FederationChange::Update, spec(), 1)).class(), Class::Precondition);
    let foreign = world.refused_as(actor("p2"), set(FederationChange::Delete, spec(), 0));
    assert_eq!(foreign, (Class::Missing, "federation-missing".to_owned()));
    assert_eq!(query::list(&world.tables, Scope::Project("p1"), &Page::ALL).unwrap().len(), 1);
    assert_eq!(query::list(&world.tables, Scope::Project("p2"), &Page::ALL).unwrap(), []);
    assert!(query::find(&world.tables, Ident::Name("f"), Scope::All).unwrap().one().is_some());
    world.done(set(FederationChange::Delete, spec(), 0));
    assert_eq!(stored(&world), None);
}
