//! The wording of replicated messages follows the cluster version.

use model::{Command, Origin, Proposal, command::*, template::TemplateSpec};

use crate::world::{PROJECT, World, actor, id, proposal};

#[test]
fn refusals_are_reworded_when_the_version_is_raised_to_eight() {
    let mut world = World::at_version(7);
    let template = world.template(1, "swarm");
    let duplicate = || Command::TemplateCreate(TemplateCreate { id: id(1), spec: TemplateSpec::default() });
    let first = world.keyed("key", b"digest", duplicate());
    assert_eq!(
        first.clone().into_result().unwrap_err().message,
        format!("there is a template {template} already")
    );

    world.done(Command::RaiseVersion(RaiseVersion { version: 8 }));
    let refusal = world.refused(duplicate());
    assert_eq!(
        (refusal.code.as_str(), refusal.message),
        ("template-exists", format!("template {template} already exists"))
    );
    assert_eq!(world.keyed("key", b"digest", duplicate()), first, "a stored outcome keeps its wording");
}

#[test]
fn refusals_before_dispatch_follow_the_version() {
    let messages_at = |version| {
        let mut world = World::at_version(version);
        let member = world.join(1);
        world.done(Command::MemberRemove(MemberRemove { member }));
        let expire = || Command::Expire(Expire { limit: 1 });
        let removed = Proposal {
            origin: Some(Origin { member, incarnation: 1, sequence: 1 }),
            ..proposal(actor(PROJECT), expire())
        };
        [removed, proposal(actor("a\0b"), expire())]
            .map(|proposal| world.propose(&proposal).outcome.into_result().unwrap_err().message)
    };
    assert_eq!(
        messages_at(7),
        [
            "member 1 was removed and may propose nothing",
            "a name, or the id of a project, holds a zero character; leave it out"
        ]
    );
    assert_eq!(
        messages_at(8),
        [
            "member 1 was removed from the Raft group and cannot propose writes",
            "names and project IDs must not contain a NUL character"
        ]
    );
}
