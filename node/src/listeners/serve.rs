//! The REST listener: accepts connections, enforces their limits and shuts down gracefully. `api` handles the
//! requests.
//!
//! It speaks HTTP/1.1, with or without TLS. It limits the total connections ([`super::connections`]), the
//! connections per source (further ones are closed), the time and size of request headers, and stalled
//! writes; `api` limits bodies and whole requests. Shutdown closes idle connections at once and gives running
//! requests a limited time.
//!
//! A request with a chunked body or ambiguous framing is the last on its connection, so leftover bytes cannot
//! be taken for another request.
//!
//! HTTP/2 is not offered: no Magnum client uses it, and a client that closes its flow-control window could
//! pin responses beyond these limits.

use std::{
    io,
    pin::Pin,
    sync::{Arc, OnceLock},
    time::Duration,
};

use api::{Framing, Peer, exposition};
use axum::{body::Body, routing::MethodRouter};
use conductor::tunnels::Tunnels;
use http::{HeaderValue, Request, Response, header};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use model::id::ClusterId;
use raft::platform::{BoxedIo, Listener};
use tokio::{task::JoinSet, time::timeout};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use crate::{
    base::config,
    listeners::{
        client::ClientStream,
        connections::{Connections, Slot},
        linger::Linger,
        source_limit::{self, SourceLimit, SourcePermit},
        tls::Tls,
        tunnel,
    },
};

/// The delay after a failed accept (out of file descriptors), to avoid a busy loop.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The encrypted bytes that a connection buffers for a client that does not read: one record.
const TLS_BUFFER_BYTES: usize = 16 << 10;

/// The listener's task.
pub(crate) struct RestServer {
    listener: Box<dyn Listener>,
    shared: Arc<Shared>,
    sources: Arc<SourceLimit>,
    connections: Arc<Connections>,
}

/// The state shared by all connections.
struct Shared {
    router: MethodRouter,
    settings: config::Api,
    builder: http1::Builder,
    tls: Option<Arc<Tls>>,
    linger: Linger,
    tunnels: Option<Arc<Tunnels>>,
    stop: CancellationToken,
}

impl RestServer {
    /// Creates a server that passes the requests on `listener` to `router`.
    pub(crate) fn new(
        listener: Box<dyn Listener>,
        router: MethodRouter,
        settings: config::Api,
        tls: Option<Arc<Tls>>,
        tunnels: Option<Arc<Tunnels>>,
    ) -> Self {
        let connections = Arc::new(Connections::new(&settings));
        let builder = builder(&settings);
        let shared = Shared {
            router,
            settings,
            builder,
            tls,
            tunnels,
            linger: Linger::default(),
            stop: CancellationToken::new(),
        };
        Self { listener, shared: Arc::new(shared), sources: Arc::default(), connections }
    }

    /// Returns the source of the connections' metrics.
    pub(crate) fn metrics(&self) -> impl Fn() -> String + use<> {
        let connections = Arc::clone(&self.connections);
        move || {
            let connections = Arc::clone(&connections);
            exposition::encode(move |out| connections.write_metrics(out))
        }
    }

    /// Serves until `stop`; then closes gracefully within `limit`.
    pub(crate) async fn run(mut self, stop: CancellationToken, limit: Duration) {
        let mut tasks = JoinSet::new();
        while let Some((io, info)) = stop.run_until_cancelled(self.accept()).await {
            while let Some(ended) = tasks.try_join_next() {
                report(ended);
            }
            tasks.spawn(connection(Arc::clone(&self.shared), io, info));
        }
        drop(self.listener);
        self.shared.stop.cancel();
        let finished = async {
            while let Some(ended) = tasks.join_next().await {
                report(ended);
            }
        };
        if timeout(limit, finished).await.is_err() {
            tracing::warn!(
                open = tasks.len(),
                "requests did not finish within stop.requests; closing their connections"
            );
        }
        tasks.shutdown().await;
    }

    /// Returns the next connection within the limits. It is accepted before it has a slot, so that room is
    /// made only for a real client.
    async fn accept(&mut self) -> (BoxedIo, ConnectionInfo) {
        loop {
            let (io, from) = match self.listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a connection");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                    continue;
                }
            };
            let address = source_limit::address(&from);
            let Some(source_permit) =
                self.sources.try_acquire(address, self.shared.settings.connections_per_source)
            else {
                tracing::debug!(from, "connection closed: the source has reached api.connections_per_source");
                continue;
            };
            let slot = Arc::new(self.connections.admit().await);
            let peer = Peer { address, framing: Framing::default(), activity: slot.activity().clone() };
            return (
                io,
                ConnectionInfo { from, peer, slot, tunnel: OnceLock::new(), _source_permit: source_permit },
            );
        }
    }
}

/// A connection's origin, and the permits that it holds.
struct ConnectionInfo {
    from: String,
    peer: Peer,
    slot: Arc<Slot>,
    /// The cluster whose master has upgraded the connection.
    tunnel: OnceLock<ClusterId>,
    _source_permit: SourcePermit,
}

/// Serves one connection until it ends or is evicted.
async fn connection(shared: Arc<Shared>, io: BoxedIo, info: ConnectionInfo) {
    tokio::select! {
        biased;
        () = info.slot.evicted() => {
            tracing::debug!(from = info.from, "connection closed to make room for another");
        }
        () = serve(&shared, io, &info) => {}
    }
}

/// Runs the TLS handshake and the requests, then discards what is left of the last one.
async fn serve(shared: &Shared, io: BoxedIo, info: &ConnectionInfo) {
    let from = &info.from;
    let settings = &shared.settings;
    // A child token has its own lock, so polling it does not contend with the other connections.
    let stop = shared.stop.child_token();
    // The handshake's state is large, and boxing it keeps it out of every connection's task.
    let secured = Box::pin(timeout(settings.header_timeout, handshake(shared.tls.as_deref(), io)));
    let io = match stop.run_until_cancelled(secured).await {
        Some(Ok(Ok(io))) => io,
        Some(Ok(Err(error))) => return tracing::debug!(%error, from, "TLS handshake failed"),
        Some(Err(_)) => return tracing::debug!(from, "TLS handshake timed out"),
        None => return,
    };
    let io = ClientStream::new(io, settings.write_timeout, info.peer.framing.clone(), Arc::clone(&info.slot));
    let service = service_fn(|request| handle_request(shared, info, request));
    let mut http = shared.builder.serve_connection(TokioIo::new(io), service);
    let Some(ended) = stop.run_until_cancelled(&mut http).await else {
        Pin::new(&mut http).graceful_shutdown();
        return http.await.unwrap_or_else(|error| tracing::debug!(%error, from, "connection failed"));
    };
    // hyper responds to a malformed head before it fails.
    let responded = match ended {
        Ok(()) => true,
        Err(error) => {
            tracing::debug!(%error, from, "connection failed");
            error.is_parse()
        }
    };
    let stream = http.into_parts().io.into_inner();
    if let Some((tunnels, cluster)) = shared.tunnels.as_ref().zip(info.tunnel.get()) {
        return tunnels.add(*cluster, stream.into_inner());
    }
    if responded && let Some(io) = stream.into_unfinished() {
        stop.run_until_cancelled(shared.linger.drain(io, settings.body_timeout)).await;
    }
}

/// Passes one request to the router.
async fn handle_request(
    shared: &Shared,
    info: &ConnectionInfo,
    mut request: Request<Incoming>,
) -> Result<Response<Body>, !> {
    if let Some(tunnels) = &shared.tunnels
        && tunnel::is_requested(&request)
    {
        let (response, cluster) = Box::pin(tunnel::accept(tunnels, request.headers())).await;
        if let Some(cluster) = cluster {
            info.tunnel.get_or_init(|| cluster);
        }
        return Ok(response);
    }
    let last = request.headers().contains_key(header::TRANSFER_ENCODING) || info.peer.framing.is_ambiguous();
    request.extensions_mut().insert(info.peer.clone());
    let mut response = shared.router.clone().oneshot(request.map(Body::new)).await?;
    info.slot.note_progress();
    info.peer.activity.set_handling(false);
    if last || info.slot.is_wanted() {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    Ok(response)
}

/// Performs the TLS handshake, if TLS is enabled.
async fn handshake(tls: Option<&Tls>, io: BoxedIo) -> io::Result<BoxedIo> {
    Ok(match tls {
        None => io,
        Some(tls) => Box::new(
            tls.acceptor()
                .accept_with(io, |session| session.set_buffer_limit(Some(TLS_BUFFER_BYTES)))
                .await?,
        ),
    })
}

fn builder(settings: &config::Api) -> http1::Builder {
    let mut builder = http1::Builder::new();
    // The timer starts when hyper begins to wait for a head, so it also closes idle connections.
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(settings.header_timeout)
        .max_buf_size(settings.header_bytes)
        .keep_alive(true);
    builder
}

fn report(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "connection task failed");
    }
}
