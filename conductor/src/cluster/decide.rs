//! Chooses the next step of an operation on a cluster from its recorded steps. Pure.
//!
//! Creation is create-or-adopt and starts at once, even if a former owner left it half done. Updates and
//! deletions could be overtaken by an older call in flight (a late create after a deletion would leave an
//! orphan), so they wait until no call is in doubt.
//!
//! A Keystone trust is created first, because the nodes need it, and revoked last.
//!
//! Nodes are processed in batches. Each batch is a step with its own target name, and its nodes are recorded
//! in the log. After the last batch, one more step reconciles the whole cluster with its spec.

use std::time::Duration;

use model::{
    cluster::{Cluster, hibernation::step},
    id::ClusterId,
    operation::{Kind, Operation, State},
};

use super::job::changes_labels;
use crate::reconcile::next::{Facts, Next, NodeWork, Plan, done, when_quiet};

/// Creates the endpoint.
pub const CREATE: &str = "provision.create";
/// Reconciles the cluster with its spec.
pub const UPDATE: &str = "provision.update";
/// Deletes the endpoint and every resource with the cluster's tag.
pub const DELETE: &str = "provision.delete";
/// Applies another template to all resources but the existing nodes.
pub const UPGRADE: &str = "provision.upgrade";
/// Applies the rest of a change, after its batches.
pub const CHANGE: &str = "provision.change";
/// Replaces the masters with ones that start from a snapshot.
pub const RESTORE: &str = step::RESTORE;
/// Installs new credentials.
pub const ROTATE: &str = "provision.rotate";
/// Creates the Keystone trust that later steps pass to the nodes.
pub const DELEGATE: &str = "trust.lend";
/// Revokes trusts that are no longer in use.
pub const RETURN: &str = "trust.return";
/// Removes a batch of nodes.
pub const REMOVE_NODES: &str = "nodes.remove";
/// Replaces a node.
pub const REPLACE_NODE: &str = "nodes.replace";
/// Upgrades a batch of nodes to another template.
pub const UPGRADE_NODES: &str = "nodes.upgrade";
/// Replaces or removes a batch of nodes for a change.
pub const CHANGE_NODES: &str = "nodes.change";

/// Delay before a blocked batch is reconsidered, unless a change wakes the worker earlier.
const BLOCKED_RETRY: Duration = Duration::from_secs(10);

/// Returns the next action for the cluster's open operation.
pub fn decide(cluster: &Cluster, operation: &Operation, facts: &Facts) -> Next {
    let plan = |name| Plan::new(name, step_target(cluster.id, operation), operation.kind());
    if facts.has_deferred_trust && changes_labels(operation.kind()) && !done(operation, DELEGATE) {
        return when_quiet(facts, plan(DELEGATE));
    }
    match facts.node_work {
        NodeWork::Blocked => return Next::Wait(BLOCKED_RETRY),
        NodeWork::Next => {
            return match batch_step(operation.kind()) {
                Some(name) => when_quiet(facts, plan(name).of_batch()),
                None => {
                    Next::End(State::Failed, format!("{} does not operate on nodes", operation.kind().word()))
                }
            };
        }
        NodeWork::Done => {}
    }
    let must_revoke = operation.returns && !done(operation, RETURN);
    match operation.kind() {
        Kind::ClusterCreate if operation.trustor.is_some() => Next::Step(plan(DELEGATE)),
        Kind::ClusterCreate if done(operation, CREATE) => Next::Finish,
        Kind::ClusterCreate => Next::Step(plan(CREATE)),
        kind if kind.leads() && done(operation, UPDATE) => Next::Finish,
        kind if kind.leads() => when_quiet(facts, plan(UPDATE)),
        Kind::ClusterUpgrade if done(operation, UPGRADE) => Next::Finish,
        Kind::ClusterUpgrade => when_quiet(facts, plan(UPGRADE)),
        Kind::ClusterChange if done(operation, CHANGE) => Next::Finish,
        Kind::ClusterChange => when_quiet(facts, plan(CHANGE)),
        Kind::ClusterRestore if done(operation, RESTORE) => Next::Finish,
        Kind::ClusterRestore => when_quiet(facts, plan(RESTORE)),
        Kind::ClusterHibernate if done(operation, step::STOP) => {
            Next::End(State::Succeeded, "the cluster is hibernated".to_owned())
        }
        Kind::ClusterHibernate if done(operation, step::DRAIN) => when_quiet(facts, plan(step::STOP)),
        Kind::ClusterHibernate => when_quiet(facts, plan(step::DRAIN)),
        Kind::ClusterWake if done(operation, step::JOIN) => Next::Finish,
        // Once it has begun, a wake-up creates or adopts, like a creation.
        Kind::ClusterWake if done(operation, step::START) => Next::Step(plan(step::JOIN)),
        Kind::ClusterWake if operation.steps.iter().any(|begun| begun.name == step::START) => {
            Next::Step(plan(step::START))
        }
        Kind::ClusterWake => when_quiet(facts, plan(step::START)),
        kind if kind.renews() && operation.trustor.is_some() => when_quiet(facts, plan(DELEGATE)),
        kind if kind.renews() && done(operation, ROTATE) && must_revoke => when_quiet(facts, plan(RETURN)),
        kind if kind.renews() && done(operation, ROTATE) => Next::Finish,
        kind if kind.renews() => when_quiet(facts, plan(ROTATE)),
        Kind::ClusterHeal => Next::Finish,
        Kind::ClusterDelete if done(operation, DELETE) && must_revoke => when_quiet(facts, plan(RETURN)),
        Kind::ClusterDelete if done(operation, DELETE) => Next::End(State::Succeeded, String::new()),
        Kind::ClusterDelete => when_quiet(facts, plan(DELETE)),
        other => Next::End(State::Failed, format!("{} is not an operation on a cluster", other.word())),
    }
}

/// Returns the name of the step that processes a batch of nodes.
fn batch_step(kind: Kind) -> Option<&'static str> {
    match kind {
        Kind::ClusterUpgrade => Some(UPGRADE_NODES),
        Kind::ClusterChange => Some(CHANGE_NODES),
        Kind::ClusterHeal => Some(REPLACE_NODE),
        kind => kind.leads().then_some(REMOVE_NODES),
    }
}

/// Returns the target name of an operation's next step. Each batch has its own, so that an in-doubt call of
/// one batch delays the next.
pub(crate) fn step_target(cluster: ClusterId, operation: &Operation) -> String {
    let target = target(cluster);
    match &operation.roll {
        Some(roll) if !(roll.batch.is_empty() && roll.waiting.is_empty()) => {
            format!("{target}/nodes/{}", roll.number())
        }
        _ => target,
    }
}

/// Returns the target name that a cluster's steps declare.
pub fn target(cluster: ClusterId) -> String {
    format!("jeroboam-{cluster}")
}

#[cfg(test)]
mod tests {
    use model::{
        cluster_secrets::Trustor,
        node::Node,
        operation::{Machine, Rollout, Step, StepOutcome},
    };

    use super::*;

    const QUIET: Facts = Facts {
        now_ms: 0,
        in_doubt: Duration::ZERO,
        own: Duration::ZERO,
        caller: false,
        collect: Duration::ZERO,
        node_work: NodeWork::Done,
        has_deferred_trust: false,
    };
    const UNCLEAR: Facts = Facts { in_doubt: Duration::from_secs(7), ..QUIET };

    fn operation(kind: Kind, step: Option<(&str, StepOutcome)>) -> Operation {
        let steps = step.map(|(name, outcome)| Step {
            name: name.to_owned(),
            outcome: outcome.into(),
            epoch: 3,
            attempts: 1,
            ..Step::default()
        });
        Operation { kind: kind.into(), steps: steps.into_iter().collect(), ..Operation::default() }
    }

    fn step_of(next: &Next) -> Option<&str> {
        if let Next::Step(plan) = next { Some(plan.name) } else { None }
    }

    #[test]
    fn create_resumes_immediately_under_any_owner() {
        let next = decide(
            &Cluster::default(),
            &operation(Kind::ClusterCreate, Some((CREATE, StepOutcome::Begun))),
            &UNCLEAR,
        );
        assert_eq!(step_of(&next), Some(CREATE));
    }

    #[test]
    fn a_wake_up_waits_for_earlier_calls_only_before_it_begins() {
        let next = |step| decide(&Cluster::default(), &operation(Kind::ClusterWake, step), &UNCLEAR);
        assert!(matches!(next(None), Next::Wait(_)));
        assert_eq!(step_of(&next(Some((step::START, StepOutcome::Begun)))), Some(step::START));
        assert_eq!(step_of(&next(Some((step::START, StepOutcome::Done)))), Some(step::JOIN));
    }

    #[test]
    fn created_endpoint_is_polled() {
        assert_eq!(
            decide(
                &Cluster::default(),
                &operation(Kind::ClusterCreate, Some((CREATE, StepOutcome::Done))),
                &QUIET
            ),
            Next::Finish
        );
        assert_eq!(
            decide(
                &Cluster::default(),
                &operation(Kind::ClusterUpdate, Some((UPDATE, StepOutcome::Done))),
                &QUIET
            ),
            Next::Finish
        );
    }

    #[test]
    fn delete_waits_for_in_doubt_calls() {
        let delete = operation(Kind::ClusterDelete, None);
        let next = decide(&Cluster::default(), &delete, &UNCLEAR);
        assert!(matches!(next, Next::Wait(wait) if wait > Duration::from_secs(6)), "{next:?}");
        assert_eq!(step_of(&decide(&Cluster::default(), &delete, &QUIET)), Some(DELETE));
        let own = Facts { own: Duration::from_secs(1), ..QUIET };
        assert!(matches!(decide(&Cluster::default(), &delete, &own), Next::Wait(_)));
    }

    #[test]
    fn node_work_comes_first_with_one_step_per_batch() {
        let machine = |name: &str| Machine { external_id: name.to_owned(), ..Machine::default() };
        let mut resize = operation(Kind::ClusterResize, None);
        resize.roll = Some(Rollout::new(1, vec![machine("a"), machine("b")]));
        let next = Facts { node_work: NodeWork::of(&resize, &[]), ..QUIET };
        let Next::Step(plan) = decide(&Cluster::default(), &resize, &next) else {
            panic!("a batch is to be begun")
        };
        assert_eq!((plan.name, plan.batch, plan.target.ends_with("/nodes/1")), (REMOVE_NODES, true, true));
        let noisy = Facts { own: Duration::from_secs(1), ..next };
        assert!(matches!(decide(&Cluster::default(), &resize, &noisy), Next::Wait(_)));
        resize.roll = resize.roll.map(|roll| Rollout { paused: true, ..roll });
        let blocked = Facts { node_work: NodeWork::of(&resize, &[]), ..QUIET };
        assert_eq!(decide(&Cluster::default(), &resize, &blocked), Next::Wait(BLOCKED_RETRY));
        resize.roll = Some(Rollout::default());
        let done = Facts { node_work: NodeWork::of(&resize, &[]), ..QUIET };
        let Next::Step(plan) = decide(&Cluster::default(), &resize, &done) else {
            panic!("the size is led to in the end")
        };
        assert_eq!((plan.name, plan.batch), (UPDATE, false));
    }

    #[test]
    fn recovered_node_is_not_replaced() {
        let machine = Machine { external_id: "a".to_owned(), ..Machine::default() };
        let heal =
            Operation { roll: Some(Rollout::new(1, vec![machine])), ..operation(Kind::ClusterHeal, None) };
        let node = |not_ready| Node {
            external_id: Some("a".to_owned()),
            group: Some(String::new()),
            not_ready,
            ..Node::default()
        };
        let next = |node| {
            decide(&Cluster::default(), &heal, &Facts { node_work: NodeWork::of(&heal, &[node]), ..QUIET })
        };
        assert_eq!(step_of(&next(node(true))), Some(REPLACE_NODE));
        assert_eq!(next(node(false)), Next::Finish);
    }

    #[test]
    fn trust_is_created_first_and_revoked_last() {
        let next = |operation: &Operation| decide(&Cluster::default(), operation, &QUIET);
        for (kind, then) in [(Kind::ClusterCreate, CREATE), (Kind::ClusterCredentials, ROTATE)] {
            let delegates = Operation { trustor: Some(Trustor::default()), ..operation(kind, None) };
            assert_eq!(step_of(&next(&delegates)), Some(DELEGATE));
            assert_eq!(step_of(&next(&operation(kind, Some((DELEGATE, StepOutcome::Done))))), Some(then));
        }
        for (kind, before) in [(Kind::ClusterCredentials, ROTATE), (Kind::ClusterDelete, DELETE)] {
            let mut returns =
                Operation { returns: true, ..operation(kind, Some((before, StepOutcome::Done))) };
            assert_eq!(step_of(&next(&returns)), Some(RETURN));
            assert!(
                matches!(decide(&Cluster::default(), &returns, &UNCLEAR), Next::Wait(_)),
                "an older call could still lend"
            );
            returns.steps.push(Step {
                name: RETURN.to_owned(),
                outcome: StepOutcome::Done.into(),
                ..Step::default()
            });
            assert_eq!(step_of(&next(&returns)), None);
        }
    }

    #[test]
    fn a_removal_ends_when_its_step_is_done() {
        let next = decide(
            &Cluster::default(),
            &operation(Kind::ClusterDelete, Some((DELETE, StepOutcome::Done))),
            &UNCLEAR,
        );
        assert_eq!(next, Next::End(State::Succeeded, String::new()));
    }
}
