//! The ordered record of all backend calls.
//!
//! One counter numbers every arrival, effect and response, which orders them totally. A call without an
//! effect gets the sequence number at which it was evaluated. Polls are frequent, so a long run can choose to
//! only count them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{BufWriter, Write},
    path::Path,
    sync::Arc,
};

use serde::Serialize;

use super::Caller;
use crate::{Error, shared_str};

/// The outcome of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// The call has arrived but has not been evaluated.
    Pending,
    /// A read, or a change that was unnecessary or impossible.
    Nothing,
    /// Something is there that was not.
    Made,
    /// Something that was there is in another state.
    Changed,
    /// A resource was deleted.
    Removed,
    /// A change refused by the fence.
    Fenced,
    /// Failed by the script, without any effect.
    Failed,
}

impl Outcome {
    /// Returns whether the call changed the backend's state.
    #[must_use]
    pub fn effective(self) -> bool {
        matches!(self, Self::Made | Self::Changed | Self::Removed)
    }
}

/// One call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Call {
    /// The sequence number of the arrival.
    pub arrival: u64,
    /// The arrival time, in nanoseconds on the run's clock.
    pub at: u64,
    /// The sequence number at which the call was evaluated and took effect.
    pub judged: Option<u64>,
    /// The sequence number of the response; `None` if it was lost or the caller had disconnected.
    pub answered: Option<u64>,
    /// The caller; `None` if the call had no caller headers.
    pub caller: Option<Caller>,
    /// The verb, such as `container.start`.
    pub verb: &'static str,
    /// Whether the call is mutating.
    pub changes: bool,
    /// The backend name of the affected resource, if known.
    #[serde(serialize_with = "shared_str::serialize")]
    pub key: Arc<str>,
    /// The highest epoch that any call for this cluster had shown by then.
    pub fence: u64,
    /// The outcome of a call.
    pub outcome: Outcome,
}

impl Call {
    /// Returns whether the caller had already been replaced as owner.
    pub fn stale(&self) -> bool {
        self.caller.as_ref().is_some_and(|caller| caller.epoch < self.fence)
    }
}

/// The journal.
#[derive(Debug, Default)]
pub struct Journal {
    calls: Vec<Call>,
    places: u64,
    only_changes: bool,
    epochs: BTreeMap<Arc<str>, BTreeSet<u64>>,
    window: BTreeMap<Arc<str>, Polls>,
    nameless: u64,
    without_cluster: BTreeMap<&'static str, u64>,
    of_operations: u64,
}

/// The polls of one cluster since the window began.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Polls {
    /// The polls, in order.
    pub polls: Vec<Poll>,
    /// Members that asked anything.
    pub members: BTreeSet<u64>,
}

/// One poll of a cluster: a status request that belongs to no operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Poll {
    /// The time, in nanoseconds on the run's clock.
    pub at: u64,
    /// Under which epoch.
    pub epoch: u64,
}

/// The position of a call in the journal; `None` if it is only counted.
pub type Line = Option<usize>;

impl Journal {
    /// Creates a journal that records changes and only counts reads.
    pub fn of_changes() -> Self {
        Self { only_changes: true, ..Self::default() }
    }

    fn place(&mut self) -> u64 {
        self.places += 1;
        self.places
    }

    /// Records the arrival of a call.
    pub fn arrive(
        &mut self,
        at: u64,
        caller: Option<&Caller>,
        verb: &'static str,
        changes: bool,
        key: &str,
    ) -> Line {
        self.of_operations += u64::from(caller.is_some_and(|caller| caller.operation.is_some()));
        if let Some(caller) = caller {
            self.epochs.entry(Arc::clone(&caller.cluster)).or_default().insert(caller.epoch);
        } else {
            self.nameless += 1;
            self.listen(verb);
        }
        if !changes && let Some(caller) = caller {
            let polls = self.window.entry(Arc::clone(&caller.cluster)).or_default();
            if verb == "container.list" && caller.operation.is_none() {
                polls.polls.push(Poll { at, epoch: caller.epoch });
            }
            polls.members.insert(caller.member);
        }
        if !changes && self.only_changes {
            return None;
        }
        let arrival = self.place();
        let fence = caller.map_or(0, |caller| self.fence(&caller.cluster));
        let caller = caller.cloned();
        let key = key.into();
        let outcome = Outcome::Pending;
        self.calls.push(Call {
            arrival,
            at,
            judged: None,
            answered: None,
            caller,
            verb,
            changes,
            key,
            fence,
            outcome,
        });
        Some(self.calls.len() - 1)
    }

    /// Counts a watch or a related request, which has no cluster and no caller.
    pub fn listen(&mut self, verb: &'static str) {
        *self.without_cluster.entry(verb).or_default() += 1;
    }

    /// Discards the recorded polls and starts a new window.
    pub fn begin_window(&mut self) {
        self.window.clear();
    }

    /// Returns each cluster's polls since [`Self::begin_window`].
    pub fn window(&self) -> &BTreeMap<Arc<str>, Polls> {
        &self.window
    }

    /// Returns the highest epoch of any call for this cluster.
    pub fn fence(&self, cluster: &str) -> u64 {
        self.epochs.get(cluster).and_then(|epochs| epochs.last()).copied().unwrap_or(0)
    }

    /// Records that a call was evaluated, and that its effect, if any, happens now.
    pub fn judge(&mut self, line: Line, outcome: Outcome, key: Option<&str>) {
        let place = self.place();
        let Some(index) = line else { return };
        let fence = self
            .calls
            .get(index)
            .and_then(|call| call.caller.as_ref())
            .map_or(0, |caller| self.fence(&caller.cluster));
        if let Some(call) = self.calls.get_mut(index) {
            call.judged = Some(place);
            call.outcome = outcome;
            call.fence = fence;
            if let Some(key) = key {
                call.key = key.into();
            }
        }
    }

    /// Records that the response was sent.
    pub fn answer(&mut self, line: Line) {
        let place = self.place();
        if let Some(call) = line.and_then(|index| self.calls.get_mut(index)) {
            call.answered = Some(place);
        }
    }

    /// Returns all calls in order of arrival.
    pub fn calls(&self) -> &[Call] {
        &self.calls
    }

    /// Changes of owner that the backend has seen: epochs beyond each cluster's first.
    pub fn changes_of_owner(&self) -> u64 {
        self.epochs.values().map(|epochs| epochs.len().saturating_sub(1) as u64).sum()
    }

    /// Calls that would have changed something and came from an owner that had a successor by then.
    pub fn stale_changes(&self) -> u64 {
        self.calls.iter().filter(|call| call.changes && call.judged.is_some() && call.stale()).count() as u64
    }

    /// Returns the number of calls that belong to an operation, including reads.
    pub fn of_operations(&self) -> u64 {
        self.of_operations
    }

    /// Returns the number of requests without a cluster, by verb: opened streams and [`Self::nameless`]
    /// calls.
    pub fn without_cluster(&self) -> &BTreeMap<&'static str, u64> {
        &self.without_cluster
    }

    /// Returns the number of calls without caller headers.
    pub fn nameless(&self) -> u64 {
        self.nameless
    }

    /// Writes the journal as JSON lines.
    pub fn write(&self, path: &Path) -> Result<(), Error> {
        let file = File::create(path).map_err(Error::file("write", path))?;
        let mut out = BufWriter::new(file);
        for call in &self.calls {
            serde_json::to_writer(&mut out, call)
                .map_err(|error| Error::file("write", path)(error.into()))?;
            out.write_all(b"\n").map_err(Error::file("write", path))?;
        }
        out.flush().map_err(Error::file("write", path))
    }
}
