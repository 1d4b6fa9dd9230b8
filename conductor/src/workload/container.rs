//! Chooses the next step of an operation on a container. Pure.
//!
//! Each operation is one step, except that Cinder volumes are attached before a create and removed after a
//! delete. A create starts at once; all others wait until no older call is in doubt. An interrupted
//! at-most-once operation is not retried and ends as "outcome unknown".

use model::{
    container::{Container, Wanted},
    id::ContainerId,
    operation::{Kind, Operation, State, StepOutcome},
};

use crate::{
    reconcile::next::{Facts, Next, Plan, done, when_quiet},
    workload::{
        once::{interrupted, uncollected},
        volumes::{ATTACH, REMOVE},
    },
};

/// Returns the next action for a container's first open operation.
pub fn decide(operation: &Operation, container: Option<&Container>, facts: &Facts) -> Next {
    let Some(container) = container else {
        return Next::End(State::Failed, "the container has been deleted".to_owned());
    };
    let kind = operation.kind();
    let attaches = container.spec.attaches();
    let plan = |name| Plan::new(name, target(container.id), kind);
    if done(operation, kind.word()) {
        let left = attaches && kind == Kind::ContainerDelete && !done(operation, REMOVE);
        return if left { when_quiet(facts, plan(REMOVE)) } else { Next::Finish };
    }
    if let Some(end) = interrupted(operation) {
        return end;
    }
    if is_pointless_start(operation, container) {
        return Next::End(State::Failed, "a later request stops the container".to_owned());
    }
    let own = plan(kind.word());
    match kind {
        Kind::ContainerCreate if attaches && !done(operation, ATTACH) => Next::Step(plan(ATTACH).followed()),
        Kind::ContainerCreate => Next::Step(own),
        Kind::ContainerDelete if attaches => when_quiet(facts, own.followed()),
        Kind::ContainerExecute if !facts.caller => uncollected(operation, facts),
        Kind::ContainerStart
        | Kind::ContainerStop
        | Kind::ContainerPause
        | Kind::ContainerUnpause
        | Kind::ContainerReboot
        | Kind::ContainerUpdate
        | Kind::ContainerHeal
        | Kind::ContainerDelete
        | Kind::ContainerExecute => when_quiet(facts, own),
        _ => Next::End(State::Failed, format!("{} is not an operation on a container", kind.word())),
    }
}

/// Returns whether this is a start that has not worked so far, and would only delay the stop that follows it.
fn is_pointless_start(operation: &Operation, container: &Container) -> bool {
    let has_failed = operation.steps.iter().any(|step| step.outcome() == StepOutcome::Failed);
    operation.kind() == Kind::ContainerStart && has_failed && container.wanted() == Wanted::Stopped
}

/// Returns the target name that a container's steps declare.
pub fn target(container: ContainerId) -> String {
    format!("jeroboam-{container}")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use model::{
        container::{ContainerSpec, Volume, volume::CINDER},
        operation::Step,
    };
    use uuid::Uuid;

    use super::*;
    use crate::reconcile::next::NodeWork;

    const QUIET: Facts = Facts {
        now_ms: 20_000,
        in_doubt: Duration::ZERO,
        own: Duration::ZERO,
        caller: false,
        collect: Duration::from_secs(15),
        node_work: NodeWork::Done,
        has_deferred_trust: false,
    };
    const UNCLEAR: Facts = Facts { in_doubt: Duration::from_secs(10), ..QUIET };

    fn operation(kind: Kind, step: Option<StepOutcome>) -> Operation {
        let steps = step.map(|outcome| Step {
            name: kind.word().to_owned(),
            outcome: outcome.into(),
            epoch: 3,
            attempts: 1,
            ..Step::default()
        });
        Operation {
            kind: kind.into(),
            container: Some(ContainerId::new(Uuid::from_u128(5))),
            steps: steps.into_iter().collect(),
            accepted_ms: 10_000,
            ..Operation::default()
        }
    }

    fn decide(operation: &Operation, exists: bool, facts: &Facts) -> Next {
        let container = Container::default();
        super::decide(operation, exists.then_some(&container), facts)
    }

    fn begins(next: &Next) -> bool {
        matches!(next, Next::Step(_))
    }

    #[test]
    fn container_create_resumes_immediately() {
        assert!(begins(&decide(&operation(Kind::ContainerCreate, Some(StepOutcome::Begun)), true, &UNCLEAR)));
    }

    #[test]
    fn other_actions_wait_for_in_doubt_calls() {
        for kind in [
            Kind::ContainerStart,
            Kind::ContainerStop,
            Kind::ContainerPause,
            Kind::ContainerUnpause,
            Kind::ContainerDelete,
        ] {
            let open = operation(kind, Some(StepOutcome::Begun));
            assert!(matches!(decide(&open, true, &UNCLEAR), Next::Wait(_)), "{kind:?}");
            assert!(begins(&decide(&open, true, &QUIET)), "{kind:?}");
            assert!(begins(&decide(&operation(kind, None), true, &QUIET)), "{kind:?}");
        }
    }

    #[test]
    fn a_start_that_waits_yields_to_a_later_stop() {
        let stopped = Container { wanted: Wanted::Stopped.into(), ..Container::default() };
        let next = |step| super::decide(&operation(Kind::ContainerStart, step), Some(&stopped), &QUIET);
        assert!(begins(&next(None)));
        assert!(matches!(next(Some(StepOutcome::Failed)), Next::End(State::Failed, _)));
    }

    #[test]
    fn started_reboot_is_never_repeated() {
        assert!(begins(&decide(&operation(Kind::ContainerReboot, None), true, &QUIET)));
        for outcome in [StepOutcome::Begun, StepOutcome::Unknown] {
            let next = decide(&operation(Kind::ContainerReboot, Some(outcome)), true, &QUIET);
            assert!(matches!(next, Next::End(State::Unknown, _)), "{next:?}");
        }
        // Refused as busy: it has not run.
        assert!(begins(&decide(&operation(Kind::ContainerReboot, Some(StepOutcome::Failed)), true, &QUIET)));
    }

    #[test]
    fn exec_waits_for_its_reader_with_a_timeout() {
        let execute = operation(Kind::ContainerExecute, None);
        assert!(begins(&decide(&execute, true, &Facts { caller: true, ..QUIET })));
        assert_eq!(decide(&execute, true, &QUIET), Next::Wait(Duration::from_secs(5)));
        let next = decide(&execute, true, &Facts { now_ms: 25_000, ..QUIET });
        assert_eq!(next, Next::End(State::Failed, "no client connected to read the output".to_owned()));
    }

    #[test]
    fn completed_step_ends_the_operation() {
        assert_eq!(
            decide(&operation(Kind::ContainerStop, Some(StepOutcome::Done)), true, &UNCLEAR),
            Next::Finish
        );
    }

    #[test]
    fn without_a_record_there_is_nothing_to_do() {
        assert!(matches!(
            decide(&operation(Kind::ContainerStop, None), false, &QUIET),
            Next::End(State::Failed, _)
        ));
    }

    #[test]
    fn cinder_volumes_are_created_first_and_deleted_last() {
        let volume = Volume { driver: Some(CINDER.to_owned()), ..Volume::default() };
        let container = Container {
            spec: ContainerSpec { volumes: vec![volume], ..ContainerSpec::default() },
            ..Container::default()
        };
        for (kind, steps) in [
            (Kind::ContainerCreate, [(ATTACH, true), ("container.create", false)]),
            (Kind::ContainerDelete, [("container.delete", true), (REMOVE, false)]),
        ] {
            let mut open = operation(kind, None);
            for (name, followed) in steps {
                let Next::Step(plan) = super::decide(&open, Some(&container), &QUIET) else {
                    panic!("{name} is to be done")
                };
                assert_eq!((plan.name, plan.followed), (name, followed));
                let waits = matches!(super::decide(&open, Some(&container), &UNCLEAR), Next::Wait(_));
                assert_eq!(waits, kind == Kind::ContainerDelete, "{name}");
                open.steps.push(Step {
                    name: name.to_owned(),
                    outcome: StepOutcome::Done.into(),
                    ..Step::default()
                });
            }
            assert_eq!(super::decide(&open, Some(&container), &QUIET), Next::Finish);
        }
    }
}
