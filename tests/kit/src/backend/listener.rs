//! The HTTP server of the mocks: connections, optional TLS, and responses.

use std::{
    io,
    net::SocketAddr,
    pin::pin,
    sync::{
        Arc, PoisonError, RwLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::{Stream, StreamExt};
use http_body_util::{BodyExt, Full, Limited, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    Request, Response, StatusCode,
    body::{Bytes, Frame, Incoming},
    header::{CONTENT_TYPE, HeaderValue},
    http::request::Parts,
    server::conn::{http1, http2},
    service::service_fn,
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::ServerConfig;
use serde_json::Value;
use tokio::{
    io::{AsyncRead, AsyncWrite, DuplexStream},
    net::{TcpSocket, TcpStream},
    sync::watch,
    task::JoinSet,
};
use tokio_rustls::TlsAcceptor;

use super::{Tls, world::Answer};
use crate::{Error, Wait};

/// The longest body of a request that is read, in bytes.
const BODY: usize = 1 << 20;
/// The number of connections that may wait to be accepted.
const BACKLOG: u32 = 1024;

/// A response body.
pub type Body = UnsyncBoxBody<Bytes, !>;

/// Breaks the connection instead of responding.
#[derive(Debug, thiserror::Error)]
#[error("the response is lost")]
pub struct Lost;

/// A listening port. It ends with all its connections when dropped.
#[derive(Debug)]
pub struct Listener {
    address: SocketAddr,
    tls: Arc<RwLock<Option<Arc<ServerConfig>>>>,
    open: watch::Sender<bool>,
    frozen: watch::Sender<()>,
    accepted: Arc<AtomicUsize>,
    offers_http2: bool,
    _accepts: JoinSet<()>,
}

impl Listener {
    /// Listens without TLS, and passes the head and the body of each request to `handler`.
    pub fn start<H, F>(address: SocketAddr, handler: H) -> Result<Self, Error>
    where
        H: Fn(Parts, Bytes) -> F + Clone + Send + Sync + 'static,
        F: Future<Output = Result<Response<Body>, Lost>> + Send + 'static,
    {
        let failed = |error| Error::Setup(format!("a mock failed to listen on {address}: {error}"));
        let mut listener = bind(address).and_then(|socket| socket.listen(BACKLOG)).map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let tls = Arc::new(RwLock::new(None));
        let (open, mut is_open) = watch::channel(true);
        let mut accepts = JoinSet::new();
        let frozen = watch::Sender::new(());
        let accepted = Arc::new(AtomicUsize::new(0));
        let current = Arc::clone(&tls);
        let freezes = frozen.clone();
        let count = Arc::clone(&accepted);
        accepts.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                tokio::select! {
                    accepted = listener.accept() => if let Ok((stream, _)) = accepted {
                        let tls = current.read().unwrap_or_else(PoisonError::into_inner).clone();
                        count.fetch_add(1, Ordering::Relaxed);
                        connections.spawn(until_frozen(connection(stream, tls, handler.clone()), freezes.subscribe()));
                    },
                    Some(_) = connections.join_next(), if !connections.is_empty() => {}
                    Ok(()) = async { is_open.wait_for(|open| !open).await.map(drop) } => {
                        drop(listener);
                        // A socket that is bound but does not listen refuses connections, and keeps the port.
                        let socket = rebind(address).await;
                        connections.shutdown().await;
                        is_open.wait_for(|open| *open).await.ok();
                        let reopened = socket.and_then(|socket| socket.listen(BACKLOG));
                        let Ok(reopened) = reopened.inspect_err(|error| eprintln!("failed to reopen {address}: {error}")) else { return };
                        listener = reopened;
                    }
                }
            }
        });
        Ok(Self { address, tls, open, frozen, accepted, offers_http2: false, _accepts: accepts })
    }

    /// Makes it offer HTTP/2 once TLS is on.
    pub fn with_http2(self) -> Self {
        Self { offers_http2: true, ..self }
    }

    /// Leaves the present connections open and silent, as a firewall that has forgotten them does. New ones
    /// work.
    pub fn freeze_connections(&self) {
        self.frozen.send_replace(());
    }

    /// Returns the number of connections that it has accepted so far.
    pub fn accepted(&self) -> usize {
        self.accepted.load(Ordering::Relaxed)
    }

    /// With `false`, closes all connections and refuses new ones, as a killed server does.
    pub fn set_open(&self, open: bool) {
        self.open.send_replace(open);
    }

    /// Returns the address, with the port that was chosen.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns `http://host:port`, or `https://host:port` once TLS is on.
    pub fn url(&self) -> String {
        let scheme =
            if self.tls.read().unwrap_or_else(PoisonError::into_inner).is_some() { "https" } else { "http" };
        format!("{scheme}://{}", self.address)
    }

    /// Turns on TLS or replaces the certificates, for new connections.
    pub fn set_tls(&self, tls: &Tls) -> Result<(), Error> {
        *self.tls.write().unwrap_or_else(PoisonError::into_inner) = Some(tls_config(tls, self.offers_http2)?);
        Ok(())
    }
}

pub(super) fn tls_config(tls: &Tls, offers_http2: bool) -> Result<Arc<ServerConfig>, Error> {
    let mut config = tls
        .server_config()
        .map_err(|error| Error::Setup(format!("invalid TLS settings for a mock: {error}")))?;
    if offers_http2 {
        config.alpn_protocols = vec![b"h2".into(), b"http/1.1".into()];
    }
    Ok(Arc::new(config))
}

/// A child that another thread has just forked keeps the closed socket listening until it executes its
/// program.
async fn rebind(address: SocketAddr) -> io::Result<TcpSocket> {
    let is_free = |bound: &io::Result<TcpSocket>| !matches!(bound, Err(error) if error.kind() == io::ErrorKind::AddrInUse);
    Wait::every_ms(10, Duration::from_secs(10))
        .last(async move || Ok(bind(address)), is_free)
        .await
        .map_err(io::Error::other)?
}

fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

async fn until_frozen(connection: impl Future<Output = ()>, mut frozen: watch::Receiver<()>) {
    let mut connection = pin!(connection);
    tokio::select! {
        biased;
        Ok(()) = frozen.changed() => std::future::pending().await,
        () = &mut connection => {}
    }
}

pub(super) async fn connection<H, F>(stream: TcpStream, tls: Option<Arc<ServerConfig>>, handler: H)
where
    H: Fn(Parts, Bytes) -> F + Clone + Send + 'static,
    F: Future<Output = Result<Response<Body>, Lost>> + Send + 'static,
{
    // Requests and responses are small, so Nagle's algorithm only adds latency.
    stream.set_nodelay(true).ok();
    serve(stream, tls, handler).await;
}

/// Returns a connection in memory to a server with TLS.
pub fn in_memory<H, F>(tls: &Tls, handler: H) -> Result<DuplexStream, Error>
where
    H: Fn(Parts, Bytes) -> F + Clone + Send + 'static,
    F: Future<Output = Result<Response<Body>, Lost>> + Send + 'static,
{
    let (near, far) = tokio::io::duplex(BODY);
    tokio::spawn(serve(far, Some(tls_config(tls, false)?), handler));
    Ok(near)
}

async fn serve<H, F>(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    tls: Option<Arc<ServerConfig>>,
    handler: H,
) where
    H: Fn(Parts, Bytes) -> F + Clone + Send + 'static,
    F: Future<Output = Result<Response<Body>, Lost>> + Send + 'static,
{
    let service = service_fn(move |request: Request<Incoming>| {
        let handler = handler.clone();
        let (head, body) = request.into_parts();
        async move {
            let body = Limited::new(body, BODY).collect().await.map_err(|_| Lost)?.to_bytes();
            handler(head, body).await
        }
    });
    // Failed handshakes, lost responses and client disconnects all end here, and all are expected.
    let Some(config) = tls else {
        return drop(http1::Builder::new().serve_connection(TokioIo::new(stream), service).await);
    };
    let Ok(stream) = TlsAcceptor::from(config).accept(stream).await else { return };
    if stream.get_ref().1.alpn_protocol() == Some(b"h2") {
        http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service).await.ok();
    } else {
        http1::Builder::new().serve_connection(TokioIo::new(stream), service).with_upgrades().await.ok();
    }
}

/// Returns a response in JSON or, if its body is a string or null, in plain text.
pub fn response(answer: Answer) -> Response<Body> {
    let mut response = match answer.body {
        Value::Null => whole("text/plain", Bytes::new()),
        Value::String(text) => whole("text/plain", text.into()),
        body => whole("application/json", body.to_string().into()),
    };
    *response.status_mut() = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    if let Some(token) = answer.token.and_then(|token| token.parse().ok()) {
        response.headers_mut().insert("x-subject-token", token);
    }
    response
}

/// Returns 200 with this body.
pub fn whole(content_type: &'static str, body: Bytes) -> Response<Body> {
    let mut response = Response::new(Full::new(body).boxed_unsync());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// Returns 200 with a body that is sent as it is produced.
pub fn streamed(chunks: impl Stream<Item = Bytes> + Send + 'static) -> Response<Body> {
    Response::new(StreamBody::new(chunks.map(|chunk| Ok(Frame::data(chunk)))).boxed_unsync())
}
