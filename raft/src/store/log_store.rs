//! openraft's log storage on top of `storage::Log`.
//!
//! An append returns as soon as its entries are readable, and is acknowledged from its `Flushed` callback, on
//! the thread that resolves it. A failed read is an error, never a shorter result.

use std::{fmt::Debug, io, ops::RangeBounds, sync::Arc};

use bytes::Bytes;
use futures::{Stream, stream};
use openraft::{
    LogState, OptionalSend, RaftLogReader,
    storage::{IOFlushed, RaftLogStorage},
};
use prost::Message;
use storage::{Log, Mark};

use crate::{
    codec::{self, VoteRecord, decode_entry, decode_log_id, encode_entry, encode_log_id},
    shared::Shared,
    store::conflict,
    types::{Entry, LogId, Payload, Types, Vote},
};

/// About this many bytes of entries go into one message to a follower.
const BATCH_BYTES: usize = 2 << 20;

/// Implements openraft's log traits, and feeds the log clock and the fsync measurements.
#[derive(Clone)]
pub(crate) struct LogStore {
    log: Log,
    shared: Arc<Shared>,
}

impl LogStore {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self { log: shared.store.log.clone(), shared }
    }

    fn read(&self, range: impl RangeBounds<u64>, max_bytes: usize) -> io::Result<Vec<Entry>> {
        let range = half_open(&range);
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let purged = self.log.purged().map_or(0, |mark| mark.index + 1);
        let range = range.start.max(purged)..range.end;
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let entries = self.log.entries(range, max_bytes)?;
        entries.into_iter().map(|(_, bytes)| decode_entry(bytes).map_err(Into::into)).collect()
    }

    /// Fails if `range` begins with purged entries.
    fn refuse_purged(&self, range: &std::ops::Range<u64>) -> io::Result<()> {
        match self.log.purged() {
            Some(purged) if range.start <= purged.index && range.start < range.end => {
                Err(storage::Error::Purged { upto: purged.index }.into())
            }
            _ => Ok(()),
        }
    }

    fn vote(&self) -> io::Result<Option<Vote>> {
        let Some(bytes) = self.log.vote() else { return Ok(None) };
        Ok(Some(codec::decode::<VoteRecord>("vote", bytes)?.into()))
    }
}

fn half_open(range: &impl RangeBounds<u64>) -> std::ops::Range<u64> {
    use std::ops::Bound::{Excluded, Included, Unbounded};
    let start = match range.start_bound() {
        Included(start) => *start,
        Excluded(before) => before.saturating_add(1),
        Unbounded => 0,
    };
    let end = match range.end_bound() {
        Included(last) => last.saturating_add(1),
        Excluded(end) => *end,
        Unbounded => u64::MAX,
    };
    start..end
}

/// Converts a log id to a storage mark.
pub(crate) fn mark(id: LogId) -> Mark {
    Mark::new(id.index, encode_log_id(id))
}

pub(crate) fn decode_mark(mark: Option<Mark>) -> io::Result<Option<LogId>> {
    let Some(mark) = mark else { return Ok(None) };
    Ok(Some(decode_log_id(&mark.id)?))
}

/// Returns the id of the last entry, or of the last purged one if the log is empty.
pub(crate) fn last_log_id(log: &Log) -> io::Result<Option<LogId>> {
    match log.last()? {
        Some((_, bytes)) => Ok(Some(decode_entry(bytes)?.log_id)),
        None => decode_mark(log.purged()),
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<Entry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.read(range, usize::MAX)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        // A follower appends these after entry `start - 1`, so entries that begin later would leave a hole in
        // its log.
        self.refuse_purged(&(start..end))?;
        self.read(start..end, BATCH_BYTES)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        self.vote()
    }

    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        // Only apply reads this way. A purged entry that it needs is an error, never skipped.
        let range = half_open(&range);
        let store = self.clone();
        // Read in chunks: a starting member may replay a hundred thousand entries.
        stream::unfold(Some((range, Vec::new().into_iter())), move |state| {
            let next = store.next_entry(state);
            std::future::ready(next)
        })
    }
}

type Cursor = Option<(std::ops::Range<u64>, std::vec::IntoIter<Entry>)>;

impl LogStore {
    fn next_entry(&self, state: Cursor) -> Option<(io::Result<Entry>, Cursor)> {
        let (range, mut chunk) = state?;
        if let Some(entry) = chunk.next() {
            return Some((Ok(entry), Some((range, chunk))));
        }
        if let Err(error) = self.refuse_purged(&range) {
            return Some((Err(error), None));
        }
        let entries = match self.read(range.clone(), BATCH_BYTES) {
            Ok(entries) => entries,
            Err(error) => return Some((Err(error), None)),
        };
        let rest = entries.last()?.log_id.index.saturating_add(1)..range.end;
        let mut chunk = entries.into_iter();
        let entry = chunk.next()?;
        Some((Ok(entry), Some((rest, chunk))))
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        Ok(LogState {
            last_purged_log_id: decode_mark(self.log.purged())?,
            last_log_id: last_log_id(&self.log)?,
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let began = self.shared.liveness.timing.flush_began();
        let saved = self.log.save_vote(Bytes::from(VoteRecord::from(*vote).encode_to_vec())).await;
        self.shared.liveness.timing.flush_ended(began);
        saved?;
        model::fault_point!("raft::vote::saved");
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let Some(id) = committed else { return Ok(()) };
        // Not awaited: the mark reaches the disk after the entries that it covers, and losing it costs only a
        // replay.
        self.log.save_committed(mark(id)).then(|result| {
            if let Err(error) = result {
                tracing::warn!(%error, "failed to save the committed index");
            }
        });
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        decode_mark(self.log.committed())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut encoded = Vec::new();
        let mut newest = 0;
        let mut term = 0;
        for entry in entries {
            if let Payload::Normal(command) = &entry.payload {
                newest = newest.max(command.at_ms);
            }
            term = entry.log_id.leader_id.term;
            encoded.push((entry.log_id.index, encode_entry(entry)));
        }
        model::fault_point!("raft::log::append");
        self.shared.write.clock.observe(newest, term);
        let shared = self.shared.clone();
        let count = encoded.len();
        let began = self.shared.liveness.timing.flush_began();
        self.log.append(encoded).then(move |result| {
            model::fault_point!("raft::log::flushed");
            shared.counters.flushed(count, began.elapsed());
            shared.liveness.timing.flush_ended(began);
            callback.io_completed(result.map_err(Into::into));
        });
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        let from = last_log_id.map_or(0, |id| id.index.saturating_add(1));
        // `conflict` refuses such a leader before openraft sees it. This is the last line of defence.
        if let Some(committed) = self.log.committed().filter(|committed| committed.index >= from) {
            let reason = format!(
                "a leader has replaced entry {from}, and entries up to {} are committed here",
                committed.index
            );
            conflict::declare(&self.shared, &reason);
            return Err(io::Error::other(reason));
        }
        Ok(self.log.truncate_from(from).await?)
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        model::fault_point!("raft::purge::before");
        self.log.purge_to(mark(log_id)).await?;
        model::fault_point!("raft::purge::after");
        Ok(())
    }
}
