//! The Raft log: entries by index, the vote, the committed mark and the purge mark, in an engine of their
//! own.
//!
//! Entries are opaque bytes. Invariants:
//! * The log holds exactly the entries after the purge mark up to the last index. An append that would leave
//!   a hole is rejected, and a hole found on open or in a read is corruption.
//! * Votes, appends, truncations and purges reach the disk in call order, through one engine and one queue.
//! * The committed mark is buffered and reaches the disk after the entries that it covers. A log shorter than
//!   its committed mark has therefore lost acknowledged entries; [`crate::Store`] checks this against the
//!   state.
//! * The purge mark is durable before an entry is deleted. Entries are deleted in large steps, by one range
//!   deletion. The start of the log is read from the mark, never found by iterating.
//! * A truncation removes the suffix from memory and from the engine before anything can be appended in its
//!   place.
//!
//! The log does not know the state. The caller checks [`crate::State::flushed_applied`] before a purge.

mod tail;

use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use model::Visit;

use crate::batch::Batch;
use crate::counters::Counters;
use crate::engine::{Durability, Engine, Family, Range};
use crate::error::Error;
use crate::format::Format;
use crate::lock::lock;
use crate::log::tail::Tail;
use crate::mark::Mark;
use crate::pending::{Flushed, Pending};

const FORMAT: &[u8] = b"format";
const VOTE: &[u8] = b"vote";
const COMMITTED: &[u8] = b"committed";
const PURGED: &[u8] = b"purged";
const CLOCK: &[u8] = b"clock";

/// Bytes of recent entries kept in memory.
pub const TAIL_BYTES: usize = 8 << 20;
/// Purged entries stay on disk until this many can be deleted together.
pub const PURGE_STEP: u64 = 5_000;
/// Attempts of a read that races with a truncation or purge.
const READ_TRIES: usize = 3;

/// The log of one member. Clones share it.
#[derive(Clone)]
pub struct Log {
    engine: Arc<dyn Engine>,
    state: Arc<Mutex<State>>,
}

struct State {
    vote: Option<Bytes>,
    committed: Option<Mark>,
    purged: Option<Mark>,
    /// Index of the first entry.
    first: u64,
    /// Index of the last entry, or of the purge mark when there is none; 0 also when nothing was ever
    /// written.
    last: u64,
    /// Whether the log has any entry. Otherwise `first` is meaningless.
    has_entries: bool,
    /// First index that may still be in the engine.
    kept_from: u64,
    /// Counts truncations and purges.
    cuts: u64,
    tail: Tail,
}

impl State {
    fn purged_index(&self) -> Option<u64> {
        self.purged.as_ref().map(|mark| mark.index)
    }

    /// Returns the index at which the next append must start, or `None` for a new log.
    fn expected(&self) -> Option<u64> {
        if self.has_entries { Some(self.last + 1) } else { self.purged_index().map(|index| index + 1) }
    }
}

impl Log {
    /// Opens the log in an engine and checks it: format, no hole between the purge mark and the last entry.
    ///
    /// # Errors
    /// [`Error::Newer`], [`Error::Hole`], [`Error::Corrupt`], or an engine error.
    pub fn open(engine: Arc<dyn Engine>) -> Result<Self, Error> {
        check_format(&*engine)?;
        let purged = read_mark(&*engine, PURGED)?;
        let first = purged.as_ref().map_or(0, |mark| mark.index + 1);
        let span = check_entries(&*engine, first)?;
        if let Some(span) = &span {
            if purged.is_some() && *span.start() != first {
                return Err(Error::Hole { missing: first });
            }
            // Without a purge Raft's logs begin at 0 or 1, never later.
            if purged.is_none() && *span.start() > 1 {
                return Err(Error::Hole { missing: 1 });
            }
        }
        let state = State {
            vote: engine.get(Family::Meta, VOTE)?,
            committed: read_mark(&*engine, COMMITTED)?,
            first: span.as_ref().map_or(first, |span| *span.start()),
            last: span.as_ref().map_or(first.saturating_sub(1), |span| *span.end()),
            has_entries: span.is_some(),
            purged,
            kept_from: 0,
            cuts: 0,
            tail: Tail::new(TAIL_BYTES),
        };
        Ok(Self { engine, state: Arc::new(Mutex::new(state)) })
    }

    /// Appends consecutive entries after the last one. They are readable on return, and durable when the
    /// future resolves. The bytes are cached, so they must own their buffer rather than slice a larger one.
    pub fn append(&self, entries: Vec<(u64, Bytes)>) -> Flushed {
        let size: usize = entries.iter().map(|(_, entry)| entry.len() + 8).sum();
        let mut batch = Batch::with_capacity(entries.len(), size);
        let mut state = lock(&self.state);
        let mut expected = state.expected();
        for (index, entry) in &entries {
            if let Some(expected) = expected.filter(|expected| expected != index) {
                return Pending::ready(Err(Error::OutOfOrder { expected, got: *index }));
            }
            expected = Some(index + 1);
            batch.put(Family::Rows, &index.to_be_bytes(), entry);
        }
        if !state.has_entries
            && let Some((first, _)) = entries.first()
        {
            state.first = *first;
        }
        for (index, entry) in entries {
            state.last = index;
            state.has_entries = true;
            state.tail.push(index, entry);
        }
        // Under the lock, so that the engine sees appends, truncations and purges in the order in which
        // memory does.
        self.engine.submit(batch, Durability::Synced)
    }

    /// Removes entry `index` and all later ones. Fails at or below the purge mark.
    pub fn truncate_from(&self, index: u64) -> Flushed {
        let mut state = lock(&self.state);
        if let Some(upto) = state.purged_index().filter(|upto| index <= *upto) {
            return Pending::ready(Err(Error::Purged { upto }));
        }
        if !state.has_entries || index > state.last {
            return Pending::ready(Ok(()));
        }
        let mut batch = Batch::default();
        batch.delete_range(Family::Rows, &index.to_be_bytes(), &(state.last + 1).to_be_bytes());
        state.cuts += 1;
        state.tail.truncate(index);
        state.has_entries = index > state.first;
        state.last = if state.has_entries { index - 1 } else { state.purged_index().unwrap_or(0) };
        self.engine.submit(batch, Durability::Synced)
    }

    /// Purges all entries up to and including `mark`. If `mark` is past the last entry, the log becomes empty
    /// and continues from there. Purge only entries that a flushed state or a snapshot covers. A mark older
    /// than the current one is ignored.
    pub fn purge_to(&self, mark: Mark) -> Flushed {
        let mut state = lock(&self.state);
        if state.purged_index().is_some_and(|upto| mark.index <= upto) {
            return Pending::ready(Ok(()));
        }
        let mut batch = Batch::default();
        batch.put(Family::Meta, PURGED, &mark.encode());
        let next = mark.index + 1;
        let emptied = !state.has_entries || mark.index >= state.last;
        let step = emptied || next - state.kept_from >= PURGE_STEP;
        if step {
            batch.delete_range(Family::Rows, &state.kept_from.to_be_bytes(), &next.to_be_bytes());
            state.kept_from = next;
        }
        state.cuts += 1;
        state.tail.purge(mark.index);
        if emptied {
            state.has_entries = false;
            state.last = mark.index;
        }
        state.first = next.max(state.first);
        state.purged = Some(mark);
        let flushed = self.engine.submit(batch, Durability::Synced);
        if step {
            self.engine.trim();
        }
        flushed
    }

    /// Returns the entries in `range`, up to about `max_bytes` but at least one. The result ends early if the
    /// log does, and is empty only if the range is empty or begins after the last entry.
    ///
    /// # Errors
    /// [`Error::Purged`] if the range begins at or before the purge mark.
    pub fn entries(&self, range: std::ops::Range<u64>, max_bytes: usize) -> Result<Vec<(u64, Bytes)>, Error> {
        self.collect(range, max_bytes, false)
    }

    /// Like [`Log::entries`], but skips purged entries instead of failing.
    pub fn present(&self, range: std::ops::Range<u64>, max_bytes: usize) -> Result<Vec<(u64, Bytes)>, Error> {
        self.collect(range, max_bytes, true)
    }

    fn collect(
        &self,
        range: std::ops::Range<u64>,
        max_bytes: usize,
        clip: bool,
    ) -> Result<Vec<(u64, Bytes)>, Error> {
        let mut tries = READ_TRIES;
        loop {
            let (kept, newer, cuts) = {
                let state = lock(&self.state);
                if !clip
                    && !range.is_empty()
                    && let Some(upto) = state.purged_index()
                    && range.start <= upto
                {
                    return Err(Error::Purged { upto });
                }
                if !state.has_entries {
                    return Ok(Vec::new());
                }
                let start = range.start.max(state.first);
                let end = range.end.min(state.last + 1).max(start);
                let middle = state.tail.first().map_or(end, |first| first.clamp(start, end));
                let newer = recent(&state.tail, middle..end, max_bytes, start == middle);
                (start..middle, newer, state.cuts)
            };
            let missing = match self.gather(kept, newer, max_bytes)? {
                // A suffix that was truncated and rewritten meanwhile must not be combined with older
                // entries.
                Ok(entries) if lock(&self.state).cuts == cuts => return Ok(entries),
                Ok(_) => range.start,
                Err(missing) => missing,
            };
            tries -= 1;
            if tries == 0 || lock(&self.state).cuts == cuts {
                return Err(Error::Hole { missing });
            }
        }
    }

    /// Reads `kept` from the engine and appends `newer`, up to `max_bytes`. The inner error is the index of a
    /// missing entry.
    fn gather(
        &self,
        kept: std::ops::Range<u64>,
        newer: Vec<(u64, Bytes)>,
        max_bytes: usize,
    ) -> Result<Result<Vec<(u64, Bytes)>, u64>, Error> {
        let mut found = Vec::new();
        let mut bytes = 0;
        let mut full = false;
        let mut next = kept.start;
        if !kept.is_empty() {
            let start = kept.start.to_be_bytes();
            let end = kept.end.to_be_bytes();
            let span = Range { start: &start, end: Some(&end), reverse: false };
            self.engine.scan(Family::Rows, span, &mut |key, value| {
                if key != next.to_be_bytes() {
                    return Visit::Stop;
                }
                found.push((next, Bytes::copy_from_slice(value)));
                next += 1;
                bytes += value.len();
                full = bytes >= max_bytes;
                if full { Visit::Stop } else { Visit::Continue }
            })?;
            if !full && next < kept.end {
                return Ok(Err(next));
            }
        }
        for (index, entry) in newer {
            if full {
                break;
            }
            bytes += entry.len();
            full = bytes >= max_bytes;
            found.push((index, entry));
        }
        Ok(Ok(found))
    }

    /// Saves Raft's vote durably, in order with the appends around it.
    pub fn save_vote(&self, vote: Bytes) -> Flushed {
        let mut batch = Batch::default();
        batch.put(Family::Meta, VOTE, &vote);
        let mut state = lock(&self.state);
        state.vote = Some(vote);
        self.engine.submit(batch, Durability::Synced)
    }

    /// Returns the last saved vote, which may not be durable yet.
    pub fn vote(&self) -> Option<Bytes> {
        lock(&self.state).vote.clone()
    }

    /// Saves the committed mark. Visible immediately and durable with the next synced write; losing it costs
    /// only time.
    pub fn save_committed(&self, mark: Mark) -> Flushed {
        let mut batch = Batch::default();
        batch.put(Family::Meta, COMMITTED, &mark.encode());
        let mut state = lock(&self.state);
        state.committed = Some(mark);
        self.engine.submit(batch, Durability::Buffered)
    }

    /// Returns the last saved committed mark.
    pub fn committed(&self) -> Option<Mark> {
        lock(&self.state).committed.clone()
    }

    /// Saves the log time, so that a restart does not lose the time since the last entry. Not synced.
    pub fn save_clock(&self, at_ms: u64) -> Flushed {
        let mut batch = Batch::default();
        batch.put(Family::Meta, CLOCK, &at_ms.to_be_bytes());
        self.engine.submit(batch, Durability::Buffered)
    }

    /// Returns the last saved log time, or 0.
    pub fn clock(&self) -> Result<u64, Error> {
        let Some(stored) = self.engine.get(Family::Meta, CLOCK)? else { return Ok(0) };
        Ok(stored.first_chunk().copied().map_or(0, u64::from_be_bytes))
    }

    /// Returns the purge mark. The log begins after it.
    pub fn purged(&self) -> Option<Mark> {
        lock(&self.state).purged.clone()
    }

    /// Returns the last entry, or `None` if there is none after the purge mark.
    pub fn last(&self) -> Result<Option<(u64, Bytes)>, Error> {
        let index = {
            let state = lock(&self.state);
            if !state.has_entries {
                return Ok(None);
            }
            if let Some(entry) = state.tail.get(state.last) {
                return Ok(Some((state.last, entry.clone())));
            }
            state.last
        };
        let entry =
            self.engine.get(Family::Rows, &index.to_be_bytes())?.ok_or(Error::Hole { missing: index })?;
        Ok(Some((index, entry)))
    }

    /// Index of the last entry or, without any, of the purge mark; 0 when nothing was ever written.
    pub fn last_index(&self) -> u64 {
        lock(&self.state).last
    }

    /// Makes all writes so far durable, including the committed mark.
    pub fn flush(&self) -> Flushed {
        self.engine.flush()
    }

    /// Frees the disk space of purged entries now, instead of some time later.
    pub fn compact(&self) -> Pending<()> {
        let mut batch = Batch::default();
        let mut state = lock(&self.state);
        let Some(next) = state.purged_index().map(|purged| purged + 1) else { return Pending::ready(Ok(())) };
        batch.delete_range(Family::Rows, &0_u64.to_be_bytes(), &next.to_be_bytes());
        state.kept_from = next;
        // A failure is sticky: the next append reports it.
        drop(self.engine.submit(batch, Durability::Buffered));
        self.engine.compact()
    }

    /// Returns the engine's statistics.
    pub fn counters(&self) -> Counters {
        self.engine.counters()
    }
}

/// Writes an empty log into a fresh engine.
pub(crate) fn create(engine: &dyn Engine) -> Flushed {
    let mut batch = Batch::default();
    batch.put(Family::Meta, FORMAT, &Format::NEWEST.number().to_be_bytes());
    engine.submit(batch, Durability::Synced)
}

/// Returns cached entries. They are capped at `max_bytes` only if `limited`; otherwise the caller caps them
/// after the older entries.
fn recent(tail: &Tail, range: std::ops::Range<u64>, max_bytes: usize, limited: bool) -> Vec<(u64, Bytes)> {
    let mut bytes = 0;
    let mut found = Vec::new();
    for index in range {
        let Some(entry) = tail.get(index) else { break };
        bytes += entry.len();
        found.push((index, entry.clone()));
        if limited && bytes >= max_bytes {
            break;
        }
    }
    found
}

fn check_format(engine: &dyn Engine) -> Result<(), Error> {
    let stored = engine.get(Family::Meta, FORMAT)?;
    let number = stored.as_deref().and_then(|bytes| bytes.first_chunk::<4>().copied());
    let number = number.ok_or_else(|| Error::corrupt("the log", "it has no format"))?;
    Format::check(u32::from_be_bytes(number), "the log").map(drop)
}

fn read_mark(engine: &dyn Engine, key: &[u8]) -> Result<Option<Mark>, Error> {
    let Some(stored) = engine.get(Family::Meta, key)? else { return Ok(None) };
    let mark = Mark::decode(&stored);
    mark.map(Some).ok_or_else(|| {
        Error::corrupt("the log", format!("its {} mark cannot be decoded", String::from_utf8_lossy(key)))
    })
}

/// Returns the span of indexes from `first` on. Reads every key to detect holes.
fn check_entries(engine: &dyn Engine, first: u64) -> Result<Option<RangeInclusive<u64>>, Error> {
    let mut span: Option<RangeInclusive<u64>> = None;
    let mut fault = None;
    let start = first.to_be_bytes();
    engine.scan(Family::Rows, Range { start: &start, end: None, reverse: false }, &mut |key, _| {
        let Ok(index) = <[u8; 8]>::try_from(key).map(u64::from_be_bytes) else {
            fault = Some(Error::corrupt("the log", "a key is not an index"));
            return Visit::Stop;
        };
        if let Some(span) = &span
            && index != span.end() + 1
        {
            fault = Some(Error::Hole { missing: span.end() + 1 });
            return Visit::Stop;
        }
        let lowest = span.as_ref().map_or(index, |span| *span.start());
        span = Some(lowest..=index);
        Visit::Continue
    })?;
    match fault {
        Some(error) => Err(error),
        None => Ok(span),
    }
}
