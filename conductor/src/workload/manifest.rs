//! Chooses the next step of an operation on a workload. Pure.
//!
//! Each operation is one step, and all but execute are idempotent. A create is create-or-adopt and starts at
//! once. Updates and deletions wait until no older call is in doubt: not every engine fences by epoch, and
//! none can fence a call whose object does not exist yet.

use model::{
    operation::{Kind, Operation, State, StepOutcome},
    workload::Workload,
};

use crate::{
    reconcile::next::{Facts, Next, Plan, when_quiet},
    workload::once::{interrupted, uncollected},
};

/// Returns the next action for a workload's first open operation.
pub fn decide(operation: &Operation, workload: Option<&Workload>, facts: &Facts) -> Next {
    let Some(workload) = workload else {
        return Next::End(State::Failed, "the workload has been deleted".to_owned());
    };
    if operation.steps.iter().any(|step| step.outcome() == StepOutcome::Done) {
        return Next::Finish;
    }
    if let Some(end) = interrupted(operation) {
        return end;
    }
    let kind = operation.kind();
    let plan = Plan::new(kind.word(), target(workload), kind);
    match kind {
        Kind::WorkloadCreate => Next::Step(plan),
        Kind::WorkloadExecute if !facts.caller => uncollected(operation, facts),
        Kind::WorkloadUpdate | Kind::WorkloadDelete | Kind::WorkloadExecute => when_quiet(facts, plan),
        _ => Next::End(State::Failed, format!("{} is not an operation on a workload", kind.word())),
    }
}

/// Returns the target name that a workload's steps declare.
pub fn target(workload: &Workload) -> String {
    let spec = &workload.spec;
    format!("{}/{}/{}", spec.kind().word(), spec.namespace, spec.name)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use model::{
        operation::Step,
        workload::{WorkloadKind, WorkloadSpec},
    };

    use super::*;
    use crate::reconcile::next::NodeWork;

    const QUIET: Facts = Facts {
        now_ms: 20_000,
        in_doubt: Duration::ZERO,
        own: Duration::ZERO,
        caller: false,
        collect: Duration::ZERO,
        node_work: NodeWork::Done,
        has_deferred_trust: false,
    };
    const UNCLEAR: Facts = Facts { in_doubt: Duration::from_secs(10), ..QUIET };

    fn workload() -> Workload {
        let spec = WorkloadSpec {
            kind: WorkloadKind::Service.into(),
            namespace: "default".to_owned(),
            name: "web".to_owned(),
            ..WorkloadSpec::default()
        };
        Workload { spec, ..Workload::default() }
    }

    fn next(kind: Kind, step: Option<StepOutcome>, facts: &Facts) -> Next {
        let steps =
            step.map(|outcome| Step { outcome: outcome.into(), epoch: 3, attempts: 1, ..Step::default() });
        let workload = workload();
        let operation = Operation {
            kind: kind.into(),
            workload: Some(workload.id),
            steps: steps.into_iter().collect(),
            ..Operation::default()
        };
        decide(&operation, Some(&workload), facts)
    }

    #[test]
    fn create_resumes_immediately_under_any_owner() {
        let Next::Step(plan) = next(Kind::WorkloadCreate, Some(StepOutcome::Begun), &UNCLEAR) else {
            panic!("it is to be made")
        };
        assert_eq!((plan.name, plan.target.as_str()), ("workload.create", "Service/default/web"));
    }

    #[test]
    fn other_actions_wait_for_in_doubt_calls() {
        for kind in [Kind::WorkloadUpdate, Kind::WorkloadDelete] {
            assert!(matches!(next(kind, Some(StepOutcome::Begun), &UNCLEAR), Next::Wait(_)), "{kind:?}");
            assert!(matches!(next(kind, Some(StepOutcome::Begun), &QUIET), Next::Step(_)), "{kind:?}");
            assert!(matches!(next(kind, None, &QUIET), Next::Step(_)), "{kind:?}");
        }
    }

    #[test]
    fn exec_runs_once_and_needs_a_reader() {
        let awaited_operations = Facts { caller: true, ..QUIET };
        assert!(matches!(next(Kind::WorkloadExecute, None, &awaited_operations), Next::Step(_)));
        assert!(matches!(next(Kind::WorkloadExecute, None, &QUIET), Next::End(State::Failed, _)));
        assert!(matches!(
            next(Kind::WorkloadExecute, Some(StepOutcome::Begun), &awaited_operations),
            Next::End(State::Unknown, _)
        ));
    }

    #[test]
    fn completed_step_ends_the_operation_and_missing_record_is_a_no_op() {
        assert_eq!(next(Kind::WorkloadUpdate, Some(StepOutcome::Done), &UNCLEAR), Next::Finish);
        let operation = Operation { kind: Kind::WorkloadDelete.into(), ..Operation::default() };
        assert!(matches!(decide(&operation, None, &QUIET), Next::End(State::Failed, _)));
        assert!(matches!(next(Kind::ContainerStart, None, &QUIET), Next::End(State::Failed, _)));
    }
}
