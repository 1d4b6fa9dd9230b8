//! Records events as they happen.
//!
//! The timestamp and the index are assigned under one lock, so line order never contradicts the clock. Each
//! line reaches the kernel before [`Recorder::record`] returns, so killing the harness loses no recorded
//! event.

use std::{
    fs::File,
    io::Write,
    path::{Path, PathBuf},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use super::{Draft, Event, Kind, Process, Value, Verb, edn};
use crate::{Clock, Error, files, lock};

/// The recorder of one run.
#[derive(Debug)]
pub struct Recorder {
    clock: Clock,
    processes: AtomicU64,
    inner: Mutex<Inner>,
}

#[derive(Debug)]
struct Inner {
    edn: File,
    jsonl: File,
    events: Vec<Event>,
    broken: Option<std::io::Error>,
    directory: PathBuf,
}

impl Recorder {
    /// Creates `history.edn` and `history.jsonl` in the directory. Fails if they exist.
    pub fn create(directory: &Path, clock: Clock) -> Result<Self, Error> {
        let open = |name: &str| {
            let path = directory.join(name);
            File::create_new(&path).map_err(Error::file("create", path))
        };
        let inner = Inner {
            edn: open("history.edn")?,
            jsonl: open("history.jsonl")?,
            events: Vec::new(),
            broken: None,
            directory: directory.to_owned(),
        };
        Ok(Self { clock, processes: AtomicU64::new(0), inner: Mutex::new(inner) })
    }

    /// Returns the history's clock.
    pub fn clock(&self) -> Clock {
        self.clock
    }

    /// Allocates an unused process number.
    pub fn process(&self) -> Process {
        Process::Client(self.processes.fetch_add(1, Ordering::Relaxed))
    }

    /// Writes an event and returns its index and time. An I/O error is deferred to [`Recorder::finish`].
    pub fn record(&self, line: Draft) -> (u64, u64) {
        let mut inner = lock(&self.inner);
        let index = inner.events.len() as u64;
        let event = Event { index, time: self.clock.now(), line };
        if let Err(error) = inner.write(&event) {
            inner.broken.get_or_insert(error);
        }
        let time = event.time;
        inner.events.push(event);
        (index, time)
    }

    /// Records a nemesis event.
    pub fn nemesis(&self, verb: Verb, words: &str) -> u64 {
        let line = Draft::new(Kind::Info, Process::Nemesis, verb, Value::Text(words.into()));
        self.record(line).1
    }

    /// Returns the events from this index on.
    pub fn since(&self, index: u64) -> Vec<Event> {
        let inner = lock(&self.inner);
        let from = usize::try_from(index).unwrap_or(usize::MAX);
        inner.events.get(from..).unwrap_or_default().to_vec()
    }

    /// Returns the number of events.
    pub fn len(&self) -> u64 {
        lock(&self.inner).events.len() as u64
    }

    /// Returns whether no event has been recorded.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the whole history, or the first I/O error, because an incomplete file is not evidence.
    pub fn finish(&self) -> Result<Vec<Event>, Error> {
        let mut inner = lock(&self.inner);
        match inner.broken.take() {
            Some(source) => {
                Err(Error::File { what: "write a history in", path: inner.directory.clone(), source })
            }
            None => Ok(inner.events.clone()),
        }
    }
}

impl Inner {
    fn write(&mut self, event: &Event) -> std::io::Result<()> {
        self.edn.write_all((edn::line(event) + "\n").as_bytes())?;
        self.jsonl.write_all((serde_json::to_string(event)? + "\n").as_bytes())
    }
}

/// Reads a `history.jsonl` back. A torn last line (the harness was killed) is left out.
pub fn load(path: &Path) -> Result<Vec<Event>, Error> {
    let text = files::read(path)?;
    let mut events = Vec::new();
    for (line, json) in (1..).zip(text.lines()) {
        match serde_json::from_str(json) {
            Ok(event) => events.push(event),
            Err(_) if line == text.lines().count() => {}
            Err(error) => {
                return Err(Error::History { path: path.to_owned(), line, reason: error.to_string() });
            }
        }
    }
    Ok(events)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_round_trips_and_skips_a_torn_line() {
        let directory = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(directory.path(), Clock::start()).unwrap();
        let process = recorder.process();
        recorder.record(Draft::new(Kind::Invoke, process, Verb::Write, Value::Number(7)));
        recorder.nemesis(Verb::Break, "kill -9 n1");
        recorder.record(Draft::new(Kind::Ok, process, Verb::Write, Value::Number(7)));
        let path = directory.path().join("history.jsonl");
        assert_eq!(load(&path).unwrap(), recorder.finish().unwrap());

        let mut file = File::options().append(true).open(&path).unwrap();
        file.write_all(b"{\"index\":3,\"ti").unwrap();
        assert_eq!(load(&path).unwrap().len(), 3);
        file.write_all(b"\n{}\n").unwrap();
        assert!(matches!(load(&path), Err(Error::History { line: 4, .. })));
    }

    #[test]
    fn a_second_run_does_not_overwrite_the_evidence_of_the_first() {
        let directory = tempfile::tempdir().unwrap();
        Recorder::create(directory.path(), Clock::start()).unwrap();
        assert!(Recorder::create(directory.path(), Clock::start()).is_err());
    }
}
