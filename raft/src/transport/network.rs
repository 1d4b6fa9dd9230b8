//! openraft's network traits: the RPCs that a leader or candidate sends.
//!
//! A broken connection is reported as `Network`, never as `Unreachable`. The latter makes openraft back off
//! for a long time, while most failures say nothing about the next attempt.

use std::{future::Future, io, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{
    Stream, StreamExt,
    stream::{self, BoxStream},
};
use model::MemberId;
use openraft::{
    RPCTypes, RaftNetworkFactory, RaftNetworkV2,
    base::{BoxFuture, BoxStream as RaftStream},
    errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout},
    network::RPCOption,
    raft::{
        AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};
use tokio::time::Instant;

use crate::{
    addresses::Node,
    codec::DecodeError,
    shared::Shared,
    store::state_machine::{Snapshot, SnapshotData},
    transport::{
        client::{CallError, Destination, Peers, Purpose},
        method,
        rpc_stream::RpcStream,
        snapshot, wire,
    },
    types::{Types, Vote},
};

/// Heartbeats share a stream for this long. Opening one costs more than a heartbeat, but makes the follower
/// check again whether it may follow this member.
const HEARTBEAT_STREAM_LIFE: Duration = Duration::from_secs(1);

/// Creates connections for openraft.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    peers: Arc<Peers>,
    shared: Arc<Shared>,
}

impl Network {
    pub(crate) const fn new(peers: Arc<Peers>, shared: Arc<Shared>) -> Self {
        Self { peers, shared }
    }

    fn connection(&self, to: u64, node: &Node, purpose: Purpose) -> Connection {
        let Self { peers, shared } = self.clone();
        Connection {
            peers,
            shared,
            to: MemberId(to),
            address: node.addresses.peer.as_str().into(),
            purpose,
            round_trip: None,
            heartbeats: None,
        }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, node: &Node) -> Connection {
        self.connection(target, node, Purpose::Log)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Node) -> Connection {
        self.connection(target, node, Purpose::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &Node) -> Connection {
        self.connection(target, node, Purpose::Snapshot)
    }
}

/// One connection to one member for one purpose.
#[derive(Debug)]
pub(crate) struct Connection {
    peers: Arc<Peers>,
    shared: Arc<Shared>,
    to: MemberId,
    address: Arc<str>,
    purpose: Purpose,
    /// The round-trip time of the last heartbeat, until the next one reports it to the follower.
    round_trip: Option<Duration>,
    /// The stream of the last heartbeat, and when it was opened.
    heartbeats: Option<(RpcStream, Instant)>,
}

type Result<T, E = RPCError<Types>> = std::result::Result<T, E>;

impl Connection {
    fn destination(&self) -> Destination<'_> {
        Destination { member: self.to, address: &self.address, purpose: self.purpose }
    }

    fn failed(&self, action: RPCTypes, error: CallError) -> RPCError<Types> {
        match error {
            CallError::Timeout(timeout) => {
                Timeout { action, id: self.shared.identity.member.0, target: self.to.0, timeout }.into()
            }
            CallError::Failed(reason) => {
                NetworkError::from_string(format!("member {}: {reason}", self.to)).into()
            }
        }
    }

    async fn ask(
        &self,
        action: RPCTypes,
        path: &'static str,
        body: Bytes,
        within: Duration,
    ) -> Result<Bytes> {
        self.peers
            .unary(self.destination(), path, body, within)
            .await
            .map_err(|error| self.failed(action, error))
    }

    /// Sends a heartbeat. openraft bounds the wait.
    async fn heartbeat(&mut self, request: AppendEntriesRequest<Types>) -> Result<AppendResult<Types>> {
        let mut request = with_health(&self.shared, request);
        request.round_trip_us = self.round_trip.take().and_then(|took| u64::try_from(took.as_micros()).ok());
        request.clock = Some(self.shared.write.clock.reading()).filter(|clock| clock.running);
        let request = wire::encode(&request);
        let began = Instant::now();
        let reusable = self.heartbeats.take().filter(|(_, opened)| opened.elapsed() < HEARTBEAT_STREAM_LIFE);
        let (exchange, opened) = match reusable {
            Some((stream, opened)) => (stream.ask(request).await, opened),
            None => {
                let within = self.shared.settings.rpc_timeout();
                let to = self.destination();
                let exchange = RpcStream::open(&self.peers, to, method::APPEND_STREAM, request, within).await;
                (exchange, began)
            }
        };
        let (stream, response) = exchange
            .ok_or_else(|| NetworkError::from_string(format!("member {}: the heartbeat failed", self.to)))?;
        self.round_trip = Some(began.elapsed());
        self.shared.liveness.timing.round_trip(began.elapsed());
        let result = self.append_result(response)?;
        // The follower ends the stream after a conflict or a higher vote.
        self.heartbeats = result.is_ok().then_some((stream, opened));
        Ok(result)
    }

    fn append_result(&self, response: wire::AppendResponse) -> Result<AppendResult<Types>> {
        if response.low_space {
            self.shared.store.space.follower_is_low(self.to.0);
        }
        response.into_stream_result().map_err(|error| decode_error(&error))
    }
}

/// Adds the leader's health to an append.
fn with_health(shared: &Shared, request: AppendEntriesRequest<Types>) -> wire::AppendRequest {
    let mut request = wire::AppendRequest::from(request);
    request.quorum_age_ms =
        shared.liveness.quorum.silence().map_or(0, |age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
    request.space_alarm = shared.store.space.is_raised();
    request
}

fn decode_error(error: &DecodeError) -> RPCError<Types> {
    NetworkError::new(error).into()
}

fn read<M: prost::Message + Default>(what: &'static str, bytes: Bytes) -> Result<M> {
    crate::codec::decode(what, bytes).map_err(|error| decode_error(&error))
}

impl RaftNetworkV2<Types> for Connection {
    type SnapshotData = SnapshotData;

    /// Only the default of `stream_append` would call this.
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> Result<AppendResult<Types>> {
        self.heartbeat(rpc).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<RaftStream<'s, Result<AppendResult<Types>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        Box::pin(async move {
            if let Some(address) = self.peers.address(self.to) {
                self.address = address;
            }
            if self.purpose == Purpose::Heartbeat {
                let response = match input.next().await {
                    Some(request) => Some(self.heartbeat(request).await),
                    None => None,
                };
                return Ok(stream::iter(response).boxed() as BoxStream<'s, _>);
            }
            let shared = self.shared.clone();
            let requests = input.map(move |request| wire::encode(&with_health(&shared, request)));
            // The stream lives as long as it is used; keep-alive pings of the connection end it when the
            // other member falls silent.
            let responses = self
                .peers
                .stream(
                    self.destination(),
                    method::APPEND_STREAM,
                    requests,
                    self.shared.settings.rpc_timeout(),
                )
                .await
                .map_err(|error| self.failed(RPCTypes::AppendEntries, error))?;
            let to = self.to;
            let responses = responses.map(move |response| match response {
                Ok(bytes) => self.append_result(read("append response", bytes)?),
                Err(status) => {
                    let reason = format!("member {to}: {}: {}", status.code(), status.message());
                    Err(NetworkError::from_string(reason).into())
                }
            });
            let responses: BoxStream<'s, _> = responses.boxed();
            Ok(responses)
        })
    }

    async fn vote(&mut self, rpc: VoteRequest<Types>, option: RPCOption) -> Result<VoteResponse<Types>> {
        let body = wire::encode(&wire::VoteRequest::from(rpc));
        let response = self.ask(RPCTypes::Vote, method::VOTE, body, option.soft_ttl()).await?;
        read::<wire::VoteResponse>("vote response", response).map(Into::into)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let within = self.shared.settings.snapshot_timeout;
        let parts = snapshot::parts(vote, snapshot, self.shared.settings.snapshot_bytes_per_second)
            .map_err(|error| NetworkError::new(&io::Error::other(error)))?;
        let sent = self.peers.client_streaming(self.destination(), method::SNAPSHOT, parts, within);
        let response = tokio::select! {
            closed = cancel => return Err(closed.into()),
            response = sent => response.map_err(|error| self.failed(RPCTypes::InstallSnapshot, error))?,
        };
        let response: wire::SnapshotResponse = read("snapshot response", response)?;
        Ok(SnapshotResponse::new(response.vote.into()))
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>> {
        let expected = *req.from_leader();
        let last = req.last_log_id().copied();
        let body = wire::encode(&wire::TransferRequest::from(req));
        let response = self.ask(RPCTypes::TransferLeader, method::TRANSFER, body, option.soft_ttl()).await?;
        let response: wire::TransferResponse = read("transfer response", response)?;
        Ok(match response {
            wire::TransferResponse { other_vote: Some(actual), .. } => {
                Err(TransferLeaderError::VoteChanged { expected, actual: actual.into() })
            }
            wire::TransferResponse { behind: true, last_log_id, .. } => {
                Err(TransferLeaderError::LogNotFlushed {
                    expected: last,
                    actual: last_log_id.map(Into::into),
                })
            }
            wire::TransferResponse { .. } => Ok(()),
        })
    }
}
