//! Inputs and results of the pure `decide` functions.

use std::time::Duration;

use drivers_core::limit;
use model::{
    node::Node,
    operation::{Kind, Operation, Pick, State, Step, StepOutcome},
};

use crate::reconcile::in_doubt;

/// The next action for an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// Record this intent, make the call, record its outcome.
    Step(Plan),
    /// All steps are done: observe the result, record it and end the operation as succeeded.
    Finish,
    /// Wait for this long.
    Wait(Duration),
    /// End it without another call.
    End(State, String),
}

/// A step to execute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// Its name, unique in its operation.
    pub name: &'static str,
    /// The deterministic name of the backend resource.
    pub target: String,
    /// Time from its start during which it may take effect, as declared in the intent.
    pub effect: Duration,
    /// Whether it works on a batch of nodes.
    pub batch: bool,
    /// Whether another step comes after it, so that the operation does not end with it.
    pub followed: bool,
}

/// Time for which a slow backend is called repeatedly under one intent, before the intent is renewed.
pub const RENEWED: Duration = Duration::from_secs(300);

impl Plan {
    /// Plans a step of an operation of this kind.
    pub fn new(name: &'static str, target: String, kind: Kind) -> Self {
        Self { name, target, effect: limit::effect(kind) + RENEWED, batch: false, followed: false }
    }
    /// Marks the step as working on a batch of nodes.
    #[must_use]
    pub fn of_batch(self) -> Self {
        Self { batch: true, ..self }
    }
    /// Marks the step as not the last one.
    #[must_use]
    pub fn followed(self) -> Self {
        Self { followed: true, ..self }
    }
}

/// The inputs of a decision besides the records.
#[derive(Clone, Copy, Debug)]
pub struct Facts {
    /// Log time, milliseconds.
    pub now_ms: u64,
    /// Time for which earlier owners' calls on the same resources stay in doubt.
    pub in_doubt: Duration,
    /// Time for which this worker's own calls on the same resources, for other operations, stay in doubt.
    pub own: Duration,
    /// Whether a caller is waiting for the output of this execute.
    pub caller: bool,
    /// Time an execute waits for a caller.
    pub collect: Duration,
    /// Whether there are nodes to work on.
    pub node_work: NodeWork,
    /// Whether the cluster gets its trust only once an add-on needs it.
    pub has_deferred_trust: bool,
}

/// Whether an operation has nodes to work on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NodeWork {
    /// No nodes are left.
    #[default]
    Done,
    /// A batch is in progress or may start.
    Next,
    /// Nodes are left, but the operation is paused or too many nodes are out of service.
    Blocked,
}

impl NodeWork {
    /// Derives the state from the operation and the last observed nodes.
    pub fn of(operation: &Operation, nodes: &[Node]) -> Self {
        if recovered(operation, nodes) {
            return Self::Done;
        }
        match operation.roll.as_ref().map(|roll| roll.pick(nodes)) {
            None | Some(Pick::Finished) => Self::Done,
            Some(Pick::Continue | Pick::Begins(_)) => Self::Next,
            Some(Pick::Paused | Pick::Full) => Self::Blocked,
        }
    }
}

impl Facts {
    /// Returns how long a call other than create-or-adopt must wait so that no older call can take effect
    /// after it.
    ///
    /// The model in `tests/lease-model` shows that this must include the worker's own calls, and calls of
    /// steps that were since retried and ended.
    pub fn wait_time(&self) -> Duration {
        self.in_doubt.max(self.own)
    }
}

/// Whether the node to be replaced became ready again before healing started. One that a user has named is
/// replaced in any case, and one that a failed attempt has removed still needs its successor.
fn recovered(operation: &Operation, nodes: &[Node]) -> bool {
    let Some(roll) = &operation.roll else { return false };
    if operation.kind() != Kind::ClusterHeal || !roll.batch.is_empty() {
        return false;
    }
    roll.waiting
        .iter()
        .all(|machine| !machine.pinned && nodes.iter().any(|node| machine.is(node) && !node.not_ready))
}

/// Returns the recorded step of this name.
pub fn step<'a>(operation: &'a Operation, name: &str) -> Option<&'a Step> {
    operation.steps.iter().find(|step| step.name == name)
}

/// Whether a step is done.
pub fn done(operation: &Operation, name: &str) -> bool {
    step(operation, name).is_some_and(|step| step.outcome() == StepOutcome::Done)
}

/// Executes the step if no call is in doubt, otherwise waits.
pub fn when_quiet(facts: &Facts, plan: Plan) -> Next {
    match facts.wait_time() {
        Duration::ZERO => Next::Step(plan),
        wait_time => Next::Wait(wait_time + in_doubt::SLACK),
    }
}
