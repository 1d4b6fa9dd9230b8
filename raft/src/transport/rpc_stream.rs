//! A long-lived request/response stream for read-index rounds and heartbeats, where one RPC per request would
//! cost twice as much.
//!
//! A stream carries one request at a time, and is handed back only together with its response. A late
//! response is therefore dropped with its stream, and is never mistaken for the response to a later request.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use crate::{
    codec,
    transport::{Destination, Peers},
};

/// An open stream with no request in flight.
#[derive(Debug)]
pub(crate) struct RpcStream {
    requests: mpsc::Sender<Bytes>,
    responses: Box<Streaming<Bytes>>,
}

impl RpcStream {
    /// Opens a stream to `method` and sends the first request; see [`ask`](Self::ask).
    pub(crate) async fn open<A: Message + Default>(
        peers: &Peers,
        to: Destination<'_>,
        method: &'static str,
        request: Bytes,
        within: Duration,
    ) -> Option<(Self, A)> {
        let (requests, receiver) = mpsc::channel(1);
        requests.try_send(request).ok()?;
        let responses = Box::new(peers.stream(to, method, ReceiverStream::new(receiver), within).await.ok()?);
        Self { requests, responses }.receive().await
    }

    /// Sends a request and returns the stream with the response, or `None` if the stream broke. The caller
    /// bounds the wait.
    pub(crate) async fn ask<A: Message + Default>(self, request: Bytes) -> Option<(Self, A)> {
        self.requests.try_send(request).ok()?;
        self.receive().await
    }

    async fn receive<A: Message + Default>(mut self) -> Option<(Self, A)> {
        let response = codec::decode("stream response", self.responses.message().await.ok()??).ok()?;
        Some((self, response))
    }
}
