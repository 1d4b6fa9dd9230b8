//! Requests of leaders and candidates, handed to openraft.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{Stream, StreamExt, stream::BoxStream};
use model::MemberId;
use openraft::raft::{AppendEntriesRequest, TransferLeaderError};
use tonic::{Status, Streaming};

use super::wire;
use crate::{Unready, election, inner::Inner, repair, types::Types};

fn fatal(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}

/// Fails while this member must not follow any leader.
pub(crate) async fn may_follow(inner: &Inner) -> Result<(), Status> {
    inner.shared.repair.checked().await;
    if inner.shared.repair.trusts_vote() { Ok(()) } else { Err(Status::unavailable(Unready::Repairing.as_str())) }
}

fn decode_append(inner: &Inner, bytes: Bytes) -> Result<AppendEntriesRequest<Types>, Status> {
    let shared = &inner.shared;
    let request: wire::AppendRequest = wire::read("append", bytes)?;
    let quorum_age = Duration::from_millis(request.quorum_age_ms);
    if let Some(micros) = request.round_trip_us {
        shared.timing.round_trip(Duration::from_micros(micros));
    }
    if request.space_alarm {
        shared.space.reported();
    }
    let request: AppendEntriesRequest<Types> =
        request.try_into().map_err(|error: crate::codec::Undecodable| Status::invalid_argument(error.to_string()))?;
    // Whether this leader is the present one is openraft's matter; an old one cannot say anything about commits that is not true.
    // A read-index round says nothing about them.
    if let Some(committed) = &request.leader_commit {
        shared.contact.heard(committed.index, shared.progress.applied(), Duration::ZERO);
        shared.quorum.heard(committed.index, shared.progress.applied(), quorum_age);
    }
    Ok(request)
}

/// A stream of appends. Ends with the first that does not fit, or that cannot be read.
pub(crate) fn append_stream(inner: Arc<Inner>, messages: Streaming<Bytes>) -> impl Stream<Item = Result<Bytes, Status>> + Send + 'static {
    let (raft, shared) = (inner.raft.clone(), inner.shared.clone());
    let requests = messages
        .map(move |message| message.and_then(|bytes| decode_append(&inner, bytes)))
        .take_while(|request| {
            if let Err(status) = request {
                tracing::debug!(%status, "a stream of appends ended");
            }
            std::future::ready(request.is_ok())
        })
        .filter_map(|request| std::future::ready(request.ok()));
    let answers: BoxStream<'static, _> = raft.stream_append(requests).boxed();
    answers.map(move |result| {
        let mut answer = wire::AppendAnswer::from(result.map_err(fatal)?);
        answer.low_space = shared.space.is_low();
        Ok(wire::encode(&answer))
    })
}

/// One append.
pub(crate) async fn append(inner: &Inner, body: Bytes) -> Result<Bytes, Status> {
    let request = decode_append(inner, body)?;
    let answer = inner.raft.append_entries(request).await.map_err(fatal)?;
    Ok(wire::encode(&wire::AppendAnswer::from(answer)))
}

/// A request for a vote.
pub(crate) async fn vote(inner: &Inner, body: Bytes) -> Result<Bytes, Status> {
    let request = wire::read::<wire::VoteRequest>("vote request", body)?;
    let answer = election::vote(inner, request.into()).await.map_err(fatal)?;
    Ok(wire::encode(&wire::VoteAnswer::from(answer)))
}

/// The question whether a vote would be given.
pub(crate) async fn pre_vote(inner: &Inner, from: MemberId, body: Bytes) -> Result<Bytes, Status> {
    let request = wire::read::<wire::VoteRequest>("vote request", body)?;
    let probe = request.probe;
    let mut answer = wire::VoteAnswer::from(election::pre_vote(inner, &request.into()).await.map_err(fatal)?);
    answer.probe = probe.then(|| repair::details(inner, from)).transpose().map_err(fatal)?;
    Ok(wire::encode(&answer))
}

/// The leader wants somebody to take over.
pub(crate) async fn transfer(inner: &Inner, body: Bytes) -> Result<Bytes, Status> {
    let request = wire::read::<wire::TransferRequest>("transfer request", body)?;
    if !inner.shared.repair.is_intact() {
        return Err(Status::unavailable(Unready::Repairing.as_str()));
    }
    let answer = match inner.raft.handle_transfer_leader(request.into()).await.map_err(fatal)? {
        Ok(()) => wire::TransferAnswer::default(),
        Err(TransferLeaderError::VoteChanged { actual, .. }) => {
            wire::TransferAnswer { other_vote: Some(actual.into()), ..Default::default() }
        }
        Err(TransferLeaderError::LogNotFlushed { actual, .. }) => {
            wire::TransferAnswer { behind: true, last_log_id: actual.map(Into::into), ..Default::default() }
        }
    };
    Ok(wire::encode(&answer))
}
