//! The record of a simulation: a history for `jepsen`'s checkers, and a running hash that two runs of one
//! seed must share.

use std::{
    collections::hash_map::DefaultHasher,
    hash::{Hash, Hasher},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use jepsen::history::{Draft, Event, Kind, Process, Value, Verb};

#[derive(Default)]
struct TraceState {
    events: Vec<Event>,
    hash: DefaultHasher,
    processes: u64,
    complaints: Vec<String>,
}

/// A history and its hash; clones are the same.
#[derive(Clone, Default)]
pub struct Trace {
    state: Arc<Mutex<TraceState>>,
}

/// The contents of a response.
#[derive(Clone, Debug, Default)]
pub struct Completion {
    /// The value read, or the uuid created.
    pub value: Option<Value>,
    /// The object's revision.
    pub revision: Option<u64>,
    /// The log index.
    pub served: Option<u64>,
    /// The error, if the failure was unexpected.
    pub error: Option<String>,
}

impl Trace {
    fn state(&self) -> MutexGuard<'_, TraceState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Allocates a process number. A client takes a new one after an unknown outcome.
    pub fn process(&self) -> u64 {
        let mut state = self.state();
        state.processes += 1;
        state.processes
    }

    /// Adds to the hash that two runs of the seed must share.
    pub fn note(&self, what: &str) {
        let mut state = self.state();
        let time = turmoil::sim_elapsed().unwrap_or_default();
        (time.as_nanos(), what).hash(&mut state.hash);
    }

    /// Records the start of an operation.
    pub fn invoke(&self, process: u64, f: Verb, key: &str, value: Value, expect: Option<u64>) {
        self.write(
            Kind::Invoke,
            process,
            f,
            key,
            Completion { value: Some(value), ..Completion::default() },
            expect,
        );
    }

    /// Records the end of an operation.
    pub fn end(&self, kind: Kind, process: u64, f: Verb, key: &str, told: Completion) {
        self.write(kind, process, f, key, told, None);
    }

    fn write(&self, kind: Kind, process: u64, f: Verb, key: &str, told: Completion, expect: Option<u64>) {
        self.note(&format!("{kind:?} {process} {f:?} {key} {told:?} {expect:?}"));
        let line = Draft {
            kind,
            process: Process::Client(process),
            f,
            key: Some(Arc::from(key)),
            value: told.value.unwrap_or(Value::Nil),
            member: None,
            revision: told.revision,
            expect,
            served: told.served,
            error: told.error.map(Arc::from),
        };
        let mut state = self.state();
        let index = state.events.len() as u64;
        let time = u64::try_from(turmoil::sim_elapsed().unwrap_or_default().as_nanos()).unwrap_or(u64::MAX);
        state.events.push(Event { index, time, line });
    }

    /// Records a violation.
    pub fn complain(&self, what: String) {
        self.state().complaints.push(what);
    }

    /// Returns the recorded violations.
    pub fn complaints(&self) -> Vec<String> {
        self.state().complaints.clone()
    }

    /// Returns all events so far.
    pub fn events(&self) -> Vec<Event> {
        self.state().events.clone()
    }

    /// Returns the hash of all notes so far.
    pub fn hash(&self) -> u64 {
        self.state().hash.finish()
    }
}
