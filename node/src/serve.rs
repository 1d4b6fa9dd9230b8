//! The REST listener: accepts, bounds, and closes gracefully. What is answered is `api`'s.
//!
//! HTTP/1.1, in the clear or under TLS. Bounds: connections at once (further ones wait in the
//! kernel's queue) and of one source (further ones are closed), the time and the size of the headers of a request, the time in which a
//! client takes nothing of its answer; bodies and whole requests are bounded by `api`. A stop closes idle connections at once, lets requests
//! that run end, and after its limit closes what is left.
//!
//! A request whose body comes in chunks, or whose end is ambiguous, is the last of its connection, whoever answers it: nothing is left over
//! that could be taken for another one.
//!
//! Deliberately absent: HTTP/2. No client of Magnum speaks it, and one that closes its window would hold answers for ever, out of sight of these bounds.

use std::{convert::Infallible, io, sync::Arc, time::Duration};

use api::{Framing, Peer};
use axum::{Router, body::Body};
use http::{HeaderValue, Request, Response, header};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    server::graceful::{GracefulShutdown, Watcher},
};
use raft::seam::{BoxedIo, Listener};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::JoinSet,
    time::timeout,
};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use crate::{
    client::Client,
    config,
    sources::{self, Seat, Sources},
    tls::Tls,
};

/// A pause after an error of accept (out of file descriptors), so that it does not spin.
const PAUSE: Duration = Duration::from_millis(100);

/// The listener's task.
pub(crate) struct Serve {
    listener: Box<dyn Listener>,
    shared: Arc<Shared>,
    sources: Arc<Sources>,
    free: Arc<Semaphore>,
}

/// What all connections share.
struct Shared {
    router: Router,
    settings: config::Api,
    builder: http1::Builder,
    tls: Option<Arc<Tls>>,
    stop: CancellationToken,
}

impl Serve {
    /// Answers what comes in on `listener` with `router`.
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
                        tracing::warn!(%error, "no connection can be accepted");
                        tokio::time::sleep(PAUSE).await;
                        continue;
                    }
                },
            };
            let address = sources::address(&from);
            let Some(seat) = self.sources.seat(address, self.shared.settings.connections_per_source) else {
                tracing::debug!(from, "a source has as many connections as it may; one more is closed");
                continue;
            };
            let place = Place { from, peer: Peer { address, framing: Framing::default() }, _permit: permit, _seat: seat };
            connections.spawn(connection(Arc::clone(&self.shared), io, place, graceful.watcher()));
        }
        drop(self.listener);
        self.shared.stop.cancel();
        if timeout(limit, graceful.shutdown()).await.is_err() {
            tracing::warn!(open = connections.len(), "requests still run at the end of their time; their connections are closed");
        }
        connections.shutdown().await;
    }
}

/// A connection's place among the others, and where it comes from.
struct Place {
    from: String,
    peer: Peer,
    _permit: OwnedSemaphorePermit,
    _seat: Seat,
}

/// One connection from its handshake to its end.
async fn connection(shared: Arc<Shared>, io: BoxedIo, place: Place, watcher: Watcher) {
    let from = &place.from;
    let patience = shared.settings.header_timeout;
    let secured = tokio::select! {
        () = shared.stop.cancelled() => return,
        secured = timeout(patience, secure(shared.tls.as_deref(), io)) => secured,
    };
    let io = match secured {
        Ok(Ok(io)) => io,
        Ok(Err(error)) => return tracing::debug!(%error, from, "no TLS came about"),
        Err(_) => return tracing::debug!(from, "a handshake took too long"),
    };
    let peer = place.peer.clone();
    let io = Client::new(io, shared.settings.write_timeout, peer.framing.clone());
    let router = shared.router.clone();
    let service = service_fn(move |request| answer(router.clone(), peer.clone(), request));
    if let Err(error) = watcher.watch(shared.builder.serve_connection(TokioIo::new(io), service)).await {
        tracing::debug!(%error, from, "a connection ended badly");
    }
}

/// One request, by whatever stands in the router.
async fn answer(router: Router, peer: Peer, mut request: Request<Incoming>) -> Result<Response<Body>, Infallible> {
    let last = request.headers().contains_key(header::TRANSFER_ENCODING) || peer.framing.is_ambiguous();
    request.extensions_mut().insert(peer);
    let mut response = router.oneshot(request.map(Body::new)).await?;
    if last {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    Ok(response)
}

/// The connection under TLS, where there is any.
async fn secure(tls: Option<&Tls>, io: BoxedIo) -> io::Result<BoxedIo> {
    Ok(match tls {
        None => io,
        Some(tls) => Box::new(tls.acceptor().accept(io).await?),
    })
}

type Accepted = (BoxedIo, String, OwnedSemaphorePermit);

/// Cancel safe: a connection is accepted only after its permit was taken, and nothing is awaited between the two ends.
async fn accept(listener: &mut dyn Listener, free: &Arc<Semaphore>) -> io::Result<Accepted> {
    let permit = free.clone().acquire_owned().await.map_err(io::Error::other)?;
    let (io, from) = listener.accept().await?;
    Ok((io, from, permit))
}

fn builder(settings: &config::Api) -> http1::Builder {
    let mut builder = http1::Builder::new();
    // The time for a head runs from when one is waited for, so it also ends connections that say nothing.
    builder.timer(TokioTimer::new()).header_read_timeout(settings.header_timeout).max_buf_size(settings.header_bytes).keep_alive(true);
    builder
}

fn report(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "a connection's task ended badly");
    }
}
