//! openraft's state machine on top of `storage::State` and `model::apply`.
//!
//! Committed entries are applied in batches. Each batch is one transaction that includes the applied mark and
//! any new membership. Pending writes, waiting reads and change subscribers are notified only once the batch
//! is visible. An entry that cannot be applied stops the member, and nothing of its batch is kept.

use std::{
    io,
    panic::AssertUnwindSafe,
    sync::{Arc, atomic::Ordering},
};

use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt};
use model::Origin;
use openraft::{
    OptionalSend, RaftSnapshotBuilder,
    storage::{ApplyResponder, EntryResponder, RaftStateMachine},
};
use prost::Message;
use storage::{Listing, Mark, Received, Snapshots, Transaction};

use crate::{
    Committed, Error, Written,
    codec::{self, AppliedRecord, decode_applied, decode_membership},
    shared::Shared,
    store::history::LeaderHistory,
    types::{Command, Entry, LeaderId, LogId, Membership, Payload, SnapshotMeta, StoredMembership, Types},
    write::incarnation,
};

/// Proposals in one transaction.
const BATCH: usize = 1_024;
/// Bytes of changes after which a transaction is ended.
const BATCH_BYTES: usize = 8 << 20;
/// Changes after which a notification takes no further entry. With the channel's capacity, this bounds what a
/// slow subscriber pins.
const NOTIFICATION_CHANGES: usize = 256;
/// Bytes of a snapshot read at once.
const CHUNK_BYTES: usize = 256 << 10;

pub(crate) type Snapshot = openraft::Snapshot<LeaderId, Membership, SnapshotData>;

/// The state machine of a member.
pub(crate) struct StateMachine {
    shared: Arc<Shared>,
    snapshots: Snapshots,
    applied: AppliedRecord,
    /// Rejects gaps between entries. Disabled only for openraft's test suite, which applies arbitrary
    /// indexes.
    gapless: bool,
}

/// The files of a local or a received snapshot.
pub(crate) enum SnapshotData {
    /// On this member's disk.
    Here(Snapshots, storage::Snapshot),
    /// Completely received, but not yet installed.
    Received(Received),
    /// The snapshot of an empty state, which has no files.
    Nothing,
}

/// An open transaction and the notifications to send when it commits.
struct Batch {
    transaction: Transaction,
    applied: AppliedRecord,
    membership: Option<StoredMembership>,
    /// Consecutive entries of different leaders.
    leader_changes: Vec<(LogId, LogId)>,
    outcomes: Vec<(u64, Result<Written, Error>)>,
    committed: Vec<Committed>,
    responders: Vec<ApplyResponder<Types>>,
    entries: usize,
    /// The proposals beyond the first of each entry.
    bundled: usize,
}

impl StateMachine {
    /// # Errors
    /// If the state's marks are damaged.
    pub(crate) fn new(shared: Arc<Shared>, snapshots: Snapshots) -> io::Result<Self> {
        let applied = read_applied(shared.store.state.applied())?;
        Ok(Self { shared, snapshots, applied, gapless: true })
    }

    /// For openraft's suite.
    #[cfg(test)]
    pub(crate) fn with_gaps(mut self) -> Self {
        self.gapless = false;
        self
    }

    fn begin(&self) -> Batch {
        Batch {
            transaction: self.shared.store.state.begin(),
            applied: self.applied,
            membership: None,
            leader_changes: Vec::new(),
            outcomes: Vec::new(),
            committed: Vec::new(),
            responders: Vec::new(),
            entries: 0,
            bundled: 0,
        }
    }

    /// Applies one entry inside the transaction.
    fn apply_entry(&self, batch: &mut Batch, entry: Entry) -> io::Result<()> {
        let log_id = entry.log_id;
        if self.gapless
            && let Some(last) = batch.applied.log_id
            && last.index.checked_add(1) != Some(log_id.index)
        {
            let message = format!("entry {} was to be applied after entry {}", log_id.index, last.index);
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        let before = batch.applied.log_id.replace(log_id.into()).map(LogId::from);
        if let Some(before) = before
            && before.leader_id != log_id.leader_id
        {
            batch.leader_changes.push((before, log_id));
        }
        batch.entries += 1;
        match entry.payload {
            Payload::Blank => {}
            Payload::Membership(membership) => {
                batch.membership = Some(StoredMembership::new(Some(log_id), membership))
            }
            Payload::Normal(command) => self.apply_command(batch, log_id, &command)?,
        }
        Ok(())
    }

    fn apply_command(&self, batch: &mut Batch, log_id: LogId, command: &Command) -> io::Result<()> {
        let at_ms = command.at_ms.max(batch.applied.at_ms);
        batch.applied.at_ms = at_ms;
        let index = log_id.index;
        let term = log_id.leader_id.term;
        let entry = model::Entry { index, term, at_ms, payload: &command.payload };
        let shared = &self.shared;
        let mut reused = None;
        let mut proposals = 0;
        let Batch { transaction, outcomes, committed, .. } = batch;
        let mut changes = Vec::new();
        let result = model::apply_all(transaction, &entry, &mut |payload, mut applied| {
            proposals += 1;
            changes.append(&mut applied.changes);
            let is_own = |origin: &Origin| {
                origin.member == shared.identity.member.0 && origin.incarnation >= shared.incarnation()
            };
            let Some(origin) = applied.origin.take().filter(is_own) else { return };
            if origin.incarnation > shared.incarnation()
                || !shared.write.pending.issued(origin.sequence, payload)
            {
                reused = reused.max(Some(origin.incarnation));
            }
            outcomes.push((origin.sequence, Written::from_apply(index, applied)));
        });
        if let Some(number) = reused {
            return Err(io::Error::other(incarnation::reused(shared, number)));
        }
        result.map_err(|fault| {
            shared.fatal.set(format!("entry {index} cannot be applied: {fault}"));
            io::Error::other(fault)
        })?;
        if !changes.is_empty() {
            match committed.last_mut() {
                Some(last) if last.changes.len() < NOTIFICATION_CHANGES => {
                    last.index = index;
                    last.changes.extend(changes);
                }
                _ => committed.push(Committed { index, changes, everything: false }),
            }
        }
        batch.bundled += proposals - 1;
        Ok(())
    }

    /// Commits the transaction and notifies the waiters.
    fn commit(&mut self, batch: Batch) -> io::Result<()> {
        let Batch {
            transaction,
            applied,
            membership,
            leader_changes,
            outcomes,
            committed,
            responders,
            entries,
            bundled,
        } = batch;
        let Some(log_id) = applied.log_id else { return Ok(()) };
        let shared = &self.shared;
        let membership = self.membership_mark(membership, leader_changes)?;
        model::fault_point!("raft::apply::before");
        shared.store.state.commit(transaction, mark(applied), membership).inspect_err(|error| {
            shared.fatal.set(format!("the state cannot be written: {error}"));
        })?;
        model::fault_point!("raft::apply::after");
        self.applied = applied;
        shared.write.clock.observe(applied.at_ms, log_id.term);
        shared.counters.applied(entries);
        shared.store.bundled.fetch_add(bundled as u64, Ordering::Relaxed);
        shared.read.progress.advance(log_id.index);
        shared.write.pending.applied_all(outcomes);
        for change in committed {
            // There may be no subscriber.
            drop(shared.store.changes.send(Arc::new(change)));
        }
        for responder in responders {
            responder.send(());
        }
        Ok(())
    }

    /// Returns the new membership mark, if a batch changes it.
    fn membership_mark(
        &self,
        membership: Option<StoredMembership>,
        leader_changes: Vec<(LogId, LogId)>,
    ) -> io::Result<Option<Bytes>> {
        if membership.is_none() && leader_changes.is_empty() {
            return Ok(None);
        }
        let mark = self.shared.store.state.membership();
        let mut history = LeaderHistory::decode_mark(mark.as_deref())?;
        for (before, after) in leader_changes {
            history.push(before, after);
        }
        let membership = match membership {
            Some(membership) => membership,
            None => decode_membership(mark.as_deref())?,
        };
        Ok(Some(history.encode_mark(&membership)))
    }

    /// Copies a snapshot from another store, as if it had been received.
    async fn fetch(
        &self,
        from: &Snapshots,
        snapshot: &storage::Snapshot,
    ) -> Result<Received, storage::Error> {
        let mut incoming = self.snapshots.receive(snapshot.listing().clone())?;
        while let Some((file, offset)) = incoming.next().map(|(file, offset)| (file.to_owned(), offset)) {
            let bytes = from.read(snapshot, &file, offset, CHUNK_BYTES).await?;
            incoming.write(&file, offset, bytes).await?;
        }
        incoming.finish().await
    }
}

impl StateMachine {
    async fn apply_all<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        let digest_interval = self.shared.settings.digest_interval.as_millis();
        let mut batch = self.begin();
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            let period = |batch: &Batch| u128::from(batch.applied.at_ms).checked_div(digest_interval);
            let before = period(&batch);
            self.apply_entry(&mut batch, entry)?;
            let checkpoint = period(&batch) != before;
            batch.responders.extend(responder);
            let is_full = batch.entries + batch.bundled >= BATCH || batch.transaction.size() >= BATCH_BYTES;
            if checkpoint || is_full {
                let full = std::mem::replace(&mut batch, self.begin());
                self.commit(full)?;
                if checkpoint {
                    self.shared.store.checkpoints.reach(self.shared.store.state.view()?);
                }
                batch = self.begin();
                // Yield, so that heartbeats do not wait for a long replay.
                tokio::task::yield_now().await;
            }
        }
        if batch.entries > 0 { self.commit(batch) } else { Ok(()) }
    }

    async fn install(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
        let received = match snapshot {
            SnapshotData::Received(received) => received,
            SnapshotData::Here(from, snapshot) => self.fetch(&from, &snapshot).await?,
            SnapshotData::Nothing => {
                return Err(io::Error::new(io::ErrorKind::InvalidInput, "there is nothing to install"));
            }
        };
        if read_meta(received.listing())? != *meta {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "the snapshot's files do not match its metadata",
            ));
        }
        self.snapshots.install(received).await?;
        model::fault_point!("raft::snapshot::installed");
        self.applied = read_applied(self.shared.store.state.applied())?;
        // Other members may need the snapshot from this one. A checkpoint costs only hard links.
        self.snapshots.build().await?;
        let index = self.applied.log_id.map_or(0, |id| id.index);
        let shared = &self.shared;
        shared.store.snapshot_index.fetch_max(index, Ordering::Relaxed);
        shared.write.clock.observe(self.applied.at_ms, self.applied.log_id.map_or(0, |id| id.term));
        shared.read.progress.advance(index);
        drop(shared.store.changes.send(Arc::new(Committed { index, changes: Vec::new(), everything: true })));
        // The snapshot may cover pending writes of this member. Proposing them again returns their recorded
        // outcomes.
        shared.counters.resent(shared.write.pending.relink());
        shared.write.notifier.notify_now();
        Ok(())
    }
}

/// Stops the member if `work` panics. openraft would notice only when it has more to apply, and until then
/// the member would vote and respond.
async fn catch_panic<T>(shared: &Shared, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    AssertUnwindSafe(work).catch_unwind().await.unwrap_or_else(|_| {
        shared.fail("the state machine panicked");
        Err(io::Error::other("the state machine panicked"))
    })
}

/// Encodes the applied mark for storage.
pub(crate) fn mark(applied: AppliedRecord) -> Mark {
    Mark::new(applied.log_id.map_or(0, |id| id.index), Bytes::from(applied.encode_to_vec()))
}

/// Decodes the applied mark.
pub(crate) fn read_applied(mark: Option<Mark>) -> Result<AppliedRecord, codec::DecodeError> {
    decode_applied(mark.as_ref().map(|mark| &*mark.id))
}

/// Decodes a snapshot's metadata from its listing.
pub(crate) fn read_meta(listing: &Listing) -> Result<SnapshotMeta, codec::DecodeError> {
    let applied = decode_applied(Some(&listing.applied.id))?;
    Ok(SnapshotMeta {
        last_log_id: applied.log_id.map(Into::into),
        last_membership: decode_membership(listing.membership.as_deref())?,
    })
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let membership = decode_membership(self.shared.store.state.membership().as_deref())?;
        Ok((self.applied.log_id.map(Into::into), membership))
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        let shared = self.shared.clone();
        catch_panic(&shared, self.apply_all(entries)).await
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder { shared: self.shared.clone(), snapshots: self.snapshots.clone() }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
        let shared = self.shared.clone();
        catch_panic(&shared, self.install(meta, snapshot)).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let Some(snapshot) = self.snapshots.latest() else { return Ok(None) };
        Ok(Some(Snapshot {
            meta: read_meta(snapshot.listing())?,
            snapshot: SnapshotData::Here(self.snapshots.clone(), snapshot),
        }))
    }
}

/// Builds snapshots concurrently with apply.
pub(crate) struct Builder {
    shared: Arc<Shared>,
    snapshots: Snapshots,
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        catch_panic(&self.shared, self.build()).await
    }
}

impl Builder {
    async fn build(&self) -> io::Result<Snapshot> {
        if self.shared.store.state.applied().is_none() {
            return Ok(Snapshot { meta: SnapshotMeta::default(), snapshot: SnapshotData::Nothing });
        }
        let snapshot = self.snapshots.build().await?;
        model::fault_point!("raft::snapshot::built");
        let meta = read_meta(snapshot.listing())?;
        self.shared.store.snapshot_index.fetch_max(snapshot.applied().index, Ordering::Relaxed);
        Ok(Snapshot { meta, snapshot: SnapshotData::Here(self.snapshots.clone(), snapshot) })
    }
}
