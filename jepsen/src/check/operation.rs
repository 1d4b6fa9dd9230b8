//! Pairs history events into operations.
//!
//! An operation whose completion is `info`, or is missing because the harness exited, has an unknown outcome:
//! it may take effect at any time after its invocation, even after the history ends.

use std::{collections::HashMap, sync::Arc};

use itertools::Itertools;

use crate::history::{Event, Kind, Process, Value, Verb};

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Took effect between `invoke` and `complete`.
    Ok,
    /// Certainly had no effect.
    Fail,
    /// May have taken effect at any time after `invoke`.
    Unknown,
}

/// One operation of one client.
#[derive(Clone, Debug)]
pub struct Operation {
    /// The operation's verb.
    pub f: Verb,
    /// On which object.
    pub key: Option<Arc<str>>,
    /// The value in the request.
    pub input: Value,
    /// The value in the response.
    pub output: Value,
    /// The outcome of an operation.
    pub outcome: Outcome,
    /// Line of the invocation.
    pub invoke: u64,
    /// Line of the completion; `u64::MAX` when the outcome is unknown.
    pub complete: u64,
    /// Nanoseconds of the invocation.
    pub began: u64,
    /// Nanoseconds of the completion; `u64::MAX` when the outcome is unknown.
    pub ended: u64,
    /// The revision in the response.
    pub revision: Option<u64>,
    /// The revision demanded.
    pub expect: Option<u64>,
    /// The log index of the response.
    pub served: Option<u64>,
    /// The error, if the failure was unexpected.
    pub error: Option<Arc<str>>,
}

impl Operation {
    fn begin(event: &Event) -> Self {
        let line = &event.line;
        Self {
            f: line.f,
            key: line.key.clone(),
            input: line.value.clone(),
            output: Value::Nil,
            outcome: Outcome::Unknown,
            invoke: event.index,
            complete: u64::MAX,
            began: event.time,
            ended: u64::MAX,
            revision: None,
            expect: line.expect,
            served: None,
            error: None,
        }
    }

    fn end(&mut self, event: &Event) {
        let line = &event.line;
        self.output = line.value.clone();
        self.revision = line.revision;
        self.served = line.served;
        self.error.clone_from(&line.error);
        self.outcome = match line.kind {
            Kind::Ok => Outcome::Ok,
            Kind::Fail => Outcome::Fail,
            Kind::Invoke | Kind::Info => return,
        };
        self.complete = event.index;
        self.ended = event.time;
    }

    /// Returns the name in the request, if this is a create.
    pub fn created(&self) -> Option<&str> {
        if let (Verb::Create, Value::Text(name)) = (self.f, &self.input) { Some(name) } else { None }
    }
}

/// Returns the operations of a history in order of invocation.
pub fn pair(events: &[Event]) -> Vec<Operation> {
    let mut operations: Vec<Operation> = Vec::with_capacity(events.len() / 2);
    let mut open: HashMap<Process, usize> = HashMap::new();
    for event in events.iter().filter(|event| event.line.process != Process::Nemesis) {
        if event.line.kind == Kind::Invoke {
            open.insert(event.line.process, operations.len());
            operations.push(Operation::begin(event));
        } else if let Some(place) = open.remove(&event.line.process)
            && let Some(operation) = operations.get_mut(place)
        {
            operation.end(event);
        }
    }
    operations
}

/// Groups operations by object, in order of first use. Operations without an object are dropped.
pub fn by_key(operations: Vec<Operation>) -> Vec<(Arc<str>, Vec<Operation>)> {
    let keys = operations.iter().filter_map(|one| one.key.clone()).unique().collect_vec();
    let mut groups = operations.into_iter().filter_map(|one| Some((one.key.clone()?, one))).into_group_map();
    keys.iter().filter_map(|key| groups.remove_entry(key)).collect()
}
