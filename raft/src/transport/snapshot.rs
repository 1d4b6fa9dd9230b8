//! Snapshot transfer: the listing, then the files in checksummed chunks, at a limited rate.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{Stream, StreamExt};
use openraft::{async_runtime::watch::WatchReceiver, raft::AppendEntriesRequest};
use storage::{Incoming, Listing, Snapshots};
use tokio::time::{Instant, sleep_until};
use tonic::{Status, Streaming};

use crate::{
    member_core::MemberCore,
    store::{
        conflict,
        history::LeaderHistory,
        state_machine::{Snapshot, SnapshotData, read_meta},
    },
    transport::wire::{self, SnapshotChunk, SnapshotHeader, SnapshotPart, SnapshotResponse},
    types::{LogId, Vote, index_of},
};

/// Bytes per chunk.
const CHUNK_BYTES: usize = 256 << 10;

/// The progress of an outgoing transfer.
struct Sender {
    header: Option<SnapshotHeader>,
    snapshots: Snapshots,
    snapshot: storage::Snapshot,
    file: usize,
    offset: u64,
    /// The earliest time to send the next chunk.
    next: Instant,
    bytes_per_second: u64,
}

/// Streams the parts of a snapshot in order. An unreadable file ends the stream early, which the receiver
/// detects.
///
/// # Errors
/// If the snapshot is not one of this member's.
pub(crate) fn parts(
    vote: Vote,
    snapshot: Snapshot,
    bytes_per_second: u64,
) -> Result<impl Stream<Item = Bytes> + Send + 'static, &'static str> {
    let SnapshotData::Here(snapshots, data) = snapshot.snapshot else {
        return Err("this snapshot is not on this member's disk");
    };
    let header = SnapshotHeader { vote: vote.into(), listing: data.listing().encode() };
    let bytes_per_second = bytes_per_second.max(1);
    let sender = Sender {
        header: Some(header),
        snapshots,
        snapshot: data,
        file: 0,
        offset: 0,
        next: Instant::now(),
        bytes_per_second,
    };
    Ok(futures::stream::unfold(sender, |mut sender| async move {
        let part = sender.next_part().await?;
        Some((wire::encode(&part), sender))
    }))
}

impl Sender {
    async fn next_part(&mut self) -> Option<SnapshotPart> {
        if let Some(header) = self.header.take() {
            return Some(SnapshotPart { header: Some(header), chunk: None });
        }
        loop {
            let file = self.snapshot.listing().files.get(self.file)?;
            if self.offset >= file.length {
                self.file += 1;
                self.offset = 0;
                continue;
            }
            let name = file.name.clone();
            let bytes = match self.snapshots.read(&self.snapshot, &name, self.offset, CHUNK_BYTES).await {
                Ok(bytes) if !bytes.is_empty() => bytes,
                Ok(_) => {
                    tracing::warn!(file = name, "a snapshot file is shorter than its listing says");
                    return None;
                }
                Err(error) => {
                    tracing::warn!(file = name, %error, "failed to read a snapshot file");
                    return None;
                }
            };
            self.pace(bytes.len()).await;
            let chunk =
                SnapshotChunk { crc32c: crc32c::crc32c(&bytes), file: name, offset: self.offset, bytes };
            self.offset += chunk.bytes.len() as u64;
            return Some(SnapshotPart { header: None, chunk: Some(chunk) });
        }
    }

    async fn pace(&mut self, bytes: usize) {
        sleep_until(self.next).await;
        let nanos = (bytes as u64).saturating_mul(1_000_000_000) / self.bytes_per_second;
        self.next = self.next.max(Instant::now()) + Duration::from_nanos(nanos);
    }
}

/// Receives a complete snapshot and passes it to Raft for installation.
pub(crate) async fn receive(core: &Arc<MemberCore>, mut messages: Streaming<Bytes>) -> Result<Bytes, Status> {
    let header = next(&mut messages)
        .await?
        .and_then(|part| part.header)
        .ok_or_else(|| Status::invalid_argument("the snapshot stream has no header"))?;
    let vote: Vote = header.vote.into();
    if let Some(higher) = higher_vote(core, vote) {
        return Ok(wire::encode(&SnapshotResponse { vote: higher.into() }));
    }
    let listing = Listing::decode(&header.listing).map_err(refused)?;
    let meta = read_meta(&listing).map_err(|error| Status::invalid_argument(error.to_string()))?;
    let history = LeaderHistory::decode_mark(listing.membership.as_deref())
        .map_err(|error| Status::invalid_argument(error.to_string()))?;
    conflict::check_snapshot(&core.shared, vote, meta.last_log_id, &history)?;
    if is_redundant(core, vote, meta.last_log_id).await {
        tracing::info!(
            index = listing.applied.index,
            "skipping a snapshot that this member has already applied"
        );
        return Ok(wire::encode(&SnapshotResponse { vote: vote.into() }));
    }
    tracing::info!(index = listing.applied.index, bytes = listing.bytes(), "receiving a snapshot");
    let mut incoming = core.snapshots.receive(listing).map_err(refused)?;
    while let Some(part) = next(&mut messages).await? {
        let chunk = part.chunk.ok_or_else(|| Status::invalid_argument("a snapshot message has no chunk"))?;
        write(&mut incoming, chunk).await?;
    }
    let received = incoming.finish().await.map_err(refused)?;
    model::fault_point!("raft::snapshot::received", Err(Status::unavailable("the snapshot was lost")));
    // This member may have followed another leader during the transfer.
    conflict::check_snapshot(&core.shared, vote, meta.last_log_id, &history)?;
    let snapshot = Snapshot { meta, snapshot: SnapshotData::Received(received) };
    let response = core
        .raft
        .install_full_snapshot(vote, snapshot)
        .await
        .map_err(|fatal| Status::unavailable(fatal.to_string()))?;
    tracing::info!("the snapshot is installed");
    model::fault_point!("raft::snapshot::answered", Err(Status::unavailable("the answer was lost")));
    Ok(wire::encode(&SnapshotResponse { vote: response.vote.into() }))
}

/// Returns whether this member already has everything in the snapshot, as happens when append responses were
/// lost. The leader sends nothing else until its snapshot is acknowledged (Raft dissertation, section 5.1).
/// The empty append checks the vote and waits for the log flush.
async fn is_redundant(core: &MemberCore, vote: Vote, last: Option<LogId>) -> bool {
    let probe = AppendEntriesRequest { vote, prev_log_id: last, entries: Vec::new(), leader_commit: None };
    index_of(last.as_ref()) <= core.shared.read.progress.applied()
        && core.raft.append_entries(probe).await.is_ok_and(|response| response.is_ok())
}

/// Returns this member's vote if it is higher, so that a deposed leader's snapshot is rejected before the
/// transfer.
fn higher_vote(core: &MemberCore, vote: Vote) -> Option<Vote> {
    let present = core.raft.server_metrics().borrow_watched().vote;
    (present > vote).then_some(present)
}

async fn next(messages: &mut Streaming<Bytes>) -> Result<Option<SnapshotPart>, Status> {
    let Some(message) = messages.next().await else { return Ok(None) };
    wire::read("snapshot part", message?).map(Some)
}

async fn write(incoming: &mut Incoming, chunk: SnapshotChunk) -> Result<(), Status> {
    if crc32c::crc32c(&chunk.bytes) != chunk.crc32c {
        return Err(Status::data_loss("checksum mismatch in a snapshot chunk"));
    }
    let bytes = Bytes::copy_from_slice(&chunk.bytes);
    incoming.write(&chunk.file, chunk.offset, bytes).await.map_err(refused)
}

/// Logs the error here, because the leader only retries.
fn refused(error: storage::Error) -> Status {
    tracing::warn!(%error, "rejected a snapshot");
    Status::failed_precondition(error.to_string())
}
