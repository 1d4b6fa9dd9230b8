//! The REST listener: accepts connections, enforces their limits and shuts down gracefully. `api` handles the requests.
//!
//! It speaks HTTP/1.1, with or without TLS. It limits the total connections (further ones wait in the kernel's queue), the connections per
//! source (further ones are closed), the time and size of request headers, and stalled writes; `api` limits bodies and whole requests.
//! Shutdown closes idle connections at once and gives running requests a limited time.
//!
//! A request with a chunked body or ambiguous framing is the last on its connection, so leftover bytes cannot be taken for another request.
//!
//! HTTP/2 is not offered: no Magnum client uses it, and a client that closes its flow-control window could pin responses beyond these
//! limits.

use std::{convert::Infallible, io, sync::Arc, time::Duration};

use api::{Framing, Peer};
use axum::{Router, body::Body};
use http::{HeaderValue, Request, Response, header};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    server::graceful::{GracefulShutdown, Watcher},
};
use raft::platform::{BoxedIo, Listener};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::JoinSet,
    time::timeout,
};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use crate::{
    client::ClientStream,
    config,
    source_limit::{self, SourceLimit, SourcePermit},
    tls::Tls,
};

/// The delay after a failed accept (out of file descriptors), to avoid a busy loop.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The listener's task.
pub(crate) struct RestServer {
    listener: Box<dyn Listener>,
    shared: Arc<Shared>,
    sources: Arc<SourceLimit>,
    free: Arc<Semaphore>,
}

/// The state shared by all connections.
struct Shared {
    router: Router,
    settings: config::Api,
    builder: http1::Builder,
    tls: Option<Arc<Tls>>,
    stop: CancellationToken,
}

impl RestServer {
    /// Creates a server that passes the requests on `listener` to `router`.
    pub(crate) fn new(listener: Box<dyn Listener>, router: Router, settings: config::Api, tls: Option<Arc<Tls>>) -> Self {
        let free = Arc::new(Semaphore::new(settings.connections));
        let builder = builder(&settings);
        let shared = Shared { router, settings, builder, tls, stop: CancellationToken::new() };
        Self { listener, shared: Arc::new(shared), sources: Arc::default(), free }
    }

    /// Serves until `stop`; then closes gracefully within `limit`.
    pub(crate) async fn run(mut self, stop: CancellationToken, limit: Duration) {
        let graceful = GracefulShutdown::new();
        let mut connections = JoinSet::new();
        loop {
            while let Some(ended) = connections.try_join_next() {
                report(ended);
            }
            let (io, from, permit) = tokio::select! {
                () = stop.cancelled() => break,
                accepted = accept(&mut *self.listener, &self.free) => match accepted {
                    Ok(accepted) => accepted,
                    Err(error) => {
                        tracing::warn!(%error, "failed to accept a connection");
                        tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                        continue;
                    }
                },
            };
            let address = source_limit::address(&from);
            let Some(source_permit) = self.sources.try_acquire(address, self.shared.settings.connections_per_source) else {
                tracing::debug!(from, "connection closed: the source has reached api.connections_per_source");
                continue;
            };
            let info = ConnectionInfo {
                from,
                peer: Peer { address, framing: Framing::default() },
                _permit: permit,
                _source_permit: source_permit,
            };
            connections.spawn(connection(Arc::clone(&self.shared), io, info, graceful.watcher()));
        }
        drop(self.listener);
        self.shared.stop.cancel();
        if timeout(limit, graceful.shutdown()).await.is_err() {
            tracing::warn!(open = connections.len(), "requests did not finish within stop.requests; closing their connections");
        }
        connections.shutdown().await;
    }
}

/// A connection's origin, and the permits that it holds.
struct ConnectionInfo {
    from: String,
    peer: Peer,
    _permit: OwnedSemaphorePermit,
    _source_permit: SourcePermit,
}

/// Serves one connection, starting with the TLS handshake.
async fn connection(shared: Arc<Shared>, io: BoxedIo, info: ConnectionInfo, watcher: Watcher) {
    let from = &info.from;
    let handshake_timeout = shared.settings.header_timeout;
    let secured = tokio::select! {
        () = shared.stop.cancelled() => return,
        secured = timeout(handshake_timeout, handshake(shared.tls.as_deref(), io)) => secured,
    };
    let io = match secured {
        Ok(Ok(io)) => io,
        Ok(Err(error)) => return tracing::debug!(%error, from, "TLS handshake failed"),
        Err(_) => return tracing::debug!(from, "TLS handshake timed out"),
    };
    let peer = info.peer.clone();
    let io = ClientStream::new(io, shared.settings.write_timeout, peer.framing.clone());
    let router = shared.router.clone();
    let service = service_fn(move |request| handle_request(router.clone(), peer.clone(), request));
    if let Err(error) = watcher.watch(shared.builder.serve_connection(TokioIo::new(io), service)).await {
        tracing::debug!(%error, from, "connection failed");
    }
}

/// Passes one request to the router.
async fn handle_request(router: Router, peer: Peer, mut request: Request<Incoming>) -> Result<Response<Body>, Infallible> {
    let last = request.headers().contains_key(header::TRANSFER_ENCODING) || peer.framing.is_ambiguous();
    request.extensions_mut().insert(peer);
    let mut response = router.oneshot(request.map(Body::new)).await?;
    if last {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    Ok(response)
}

/// Performs the TLS handshake, if TLS is enabled.
async fn handshake(tls: Option<&Tls>, io: BoxedIo) -> io::Result<BoxedIo> {
    Ok(match tls {
        None => io,
        Some(tls) => Box::new(tls.acceptor().accept(io).await?),
    })
}

type Accepted = (BoxedIo, String, OwnedSemaphorePermit);

/// Cancel safe: the permit is acquired first, and nothing is awaited after the accept.
async fn accept(listener: &mut dyn Listener, free: &Arc<Semaphore>) -> io::Result<Accepted> {
    let permit = free.clone().acquire_owned().await.map_err(io::Error::other)?;
    let (io, from) = listener.accept().await?;
    Ok((io, from, permit))
}

fn builder(settings: &config::Api) -> http1::Builder {
    let mut builder = http1::Builder::new();
    // The timer starts when hyper begins to wait for a head, so it also closes idle connections.
    builder.timer(TokioTimer::new()).header_read_timeout(settings.header_timeout).max_buf_size(settings.header_bytes).keep_alive(true);
    builder
}

fn report(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "connection task failed");
    }
}
