//! Serves the Raft RPCs of leaders and candidates.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{Stream, StreamExt, stream::BoxStream};
use model::MemberId;
use openraft::raft::{AppendEntriesRequest, TransferLeaderError};
use tonic::{Status, Streaming};

use crate::{
    Unready,
    liveness::election,
    member_core::MemberCore,
    store::{conflict, probe},
    transport::wire,
    types::Types,
};

fn fatal(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}

/// Fails while this member must not follow any leader.
pub(crate) async fn may_follow(core: &MemberCore) -> Result<(), Status> {
    core.shared.store.repair.checked().await;
    if core.shared.store.repair.trusts_vote() {
        Ok(())
    } else {
        Err(Status::unavailable(Unready::Repairing.as_str()))
    }
}

fn decode_append(core: &MemberCore, bytes: Bytes) -> Result<AppendEntriesRequest<Types>, Status> {
    let shared = &core.shared;
    let request: wire::AppendRequest = wire::read("append", bytes)?;
    let quorum_age = Duration::from_millis(request.quorum_age_ms);
    if let Some(micros) = request.round_trip_us {
        shared.liveness.timing.round_trip(Duration::from_micros(micros));
    }
    if request.space_alarm {
        shared.store.space.raised_by_leader();
    }
    let clock = request.clock;
    let request: AppendEntriesRequest<Types> = request
        .try_into()
        .map_err(|error: crate::codec::DecodeError| Status::invalid_argument(error.to_string()))?;
    conflict::check_append(shared, &request)?;
    if let Some(clock) = clock {
        shared.write.clock.follow(clock);
    }
    // openraft checks whether the leader is current; even a deposed leader's commit index is true. Read-index
    // rounds carry none.
    if let Some(committed) = &request.leader_commit {
        shared.liveness.contact.record(committed.index, shared.read.progress.applied(), Duration::ZERO);
        shared.liveness.quorum.record(committed.index, shared.read.progress.applied(), quorum_age);
    }
    Ok(request)
}

/// Serves a stream of appends. Ends at the first one that conflicts or cannot be decoded.
pub(crate) fn append_stream(
    core: Arc<MemberCore>,
    messages: Streaming<Bytes>,
) -> impl Stream<Item = Result<Bytes, Status>> + Send + 'static {
    let raft = core.raft.clone();
    let shared = core.shared.clone();
    let requests = messages
        .map(move |message| message.and_then(|bytes| decode_append(&core, bytes)))
        .take_while(|request| {
            if let Err(status) = request {
                tracing::debug!(%status, "an append stream ended");
            }
            std::future::ready(request.is_ok())
        })
        .filter_map(|request| std::future::ready(request.ok()));
    let responses: BoxStream<'static, _> = raft.stream_append(requests).boxed();
    responses.map(move |result| {
        let mut response = wire::AppendResponse::from(result.map_err(fatal)?);
        response.low_space = shared.store.space.is_low();
        Ok(wire::encode(&response))
    })
}

/// Serves a single append, which only earlier releases send.
pub(crate) async fn append(core: &MemberCore, body: Bytes) -> Result<Bytes, Status> {
    let request = decode_append(core, body)?;
    let response = core.raft.append_entries(request).await.map_err(fatal)?;
    Ok(wire::encode(&wire::AppendResponse::from(response)))
}

/// Serves a vote request.
pub(crate) async fn vote(core: &MemberCore, body: Bytes) -> Result<Bytes, Status> {
    let request = wire::read::<wire::VoteRequest>("vote request", body)?;
    let response = election::vote(core, request.leadership_transfer, request.into()).await.map_err(fatal)?;
    Ok(wire::encode(&wire::VoteResponse::from(response)))
}

/// Serves a pre-vote request or a repair probe.
pub(crate) async fn pre_vote(core: &MemberCore, from: MemberId, body: Bytes) -> Result<Bytes, Status> {
    let request = wire::read::<wire::VoteRequest>("vote request", body)?;
    let is_probe = request.probe;
    let loss = request.loss();
    core.shared.write.clock.compare(request.clock);
    let response = election::pre_vote(core, &request.into()).await.map_err(fatal)?;
    let mut response = wire::VoteResponse::from(response);
    if is_probe {
        response.probe = Some(probe::serve(core, from, loss).map_err(fatal)?);
    }
    response.clock = Some(core.shared.write.clock.reading());
    Ok(wire::encode(&response))
}

/// Serves a leadership transfer.
pub(crate) async fn transfer(core: &MemberCore, body: Bytes) -> Result<Bytes, Status> {
    let request = wire::read::<wire::TransferRequest>("transfer request", body)?;
    if !core.shared.store.repair.is_intact() {
        return Err(Status::unavailable(Unready::Repairing.as_str()));
    }
    let response = match core.raft.handle_transfer_leader(request.into()).await.map_err(fatal)? {
        Ok(()) => wire::TransferResponse::default(),
        Err(TransferLeaderError::VoteChanged { actual, .. }) => {
            wire::TransferResponse { other_vote: Some(actual.into()), ..Default::default() }
        }
        Err(TransferLeaderError::LogNotFlushed { actual, .. }) => {
            wire::TransferResponse { behind: true, last_log_id: actual.map(Into::into), ..Default::default() }
        }
    };
    Ok(wire::encode(&response))
}
