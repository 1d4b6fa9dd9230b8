//! Accepts connections from other members and routes their requests.
//!
//! A request must name this Raft group and this member. With TLS, the sender that it names must match the
//! client certificate.

use std::{
    io,
    pin::Pin,
    sync::{Arc, Weak},
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures::{Stream, StreamExt, stream::BoxStream};
use http::{HeaderMap, HeaderName};
use hyper::{body::Incoming, server::conn::http2};
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use model::MemberId;
use rustls_pki_types::CertificateDer;
use tokio::sync::Semaphore;
use tokio_rustls::TlsAcceptor;
use tonic::{Request, Response, Status, Streaming, body::Body, server::Grpc};
use tower::Service;
use uuid::Uuid;

use crate::{
    PeerTls,
    member_core::MemberCore,
    membership::{self, removal, removal_flag},
    platform::{BoxedIo, Listener},
    read::read_index,
    store::{divergence, rebootstrap},
    tasks::Tasks,
    transport::{
        calls,
        client::{ADDRESS, CLUSTER, FOUNDING, FROM, TO, WRONG_GROUP, WRONG_RECIPIENT},
        method, raft_server,
        raw::RawCodec,
        snapshot, tls,
    },
    write::forward,
};

/// Time limit for the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay after a failed accept, for example when out of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The identity and limits of the peer server.
pub(crate) struct PeerServer {
    pub(crate) cluster: Uuid,
    pub(crate) member: MemberId,
    pub(crate) tls: Option<PeerTls>,
    pub(crate) max_message: usize,
    pub(crate) max_connections: usize,
    /// Weak, so that the server does not keep a stopped member alive.
    pub(crate) core: Weak<MemberCore>,
    pub(crate) tasks: Arc<Tasks>,
}

/// Accepts connections until the member stops.
pub(crate) async fn accept(server: Arc<PeerServer>, mut listener: Box<dyn Listener>) {
    let free = Arc::new(Semaphore::new(server.max_connections));
    loop {
        let Ok(permit) = free.clone().acquire_owned().await else { return };
        match listener.accept().await {
            Ok((socket, from)) => {
                let server = server.clone();
                let tasks = server.tasks.clone();
                tasks.spawn(async move {
                    let _permit = permit;
                    if let Err(error) = serve(server, socket).await {
                        tracing::debug!(%from, %error, "a peer connection ended");
                    }
                });
            }
            Err(error) => {
                tracing::warn!(%error, "failed to accept a peer connection");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

async fn serve(server: Arc<PeerServer>, socket: BoxedIo) -> io::Result<()> {
    let (socket, certificate) = handshake(&server, socket).await?;
    let service = ConnectionService { server, certificate };
    http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .initial_stream_window_size(4 << 20)
        .initial_connection_window_size(16 << 20)
        .max_concurrent_streams(4_096)
        .max_header_list_size(16 << 10)
        .keep_alive_interval(Some(Duration::from_secs(5)))
        .keep_alive_timeout(Duration::from_secs(10))
        .serve_connection(TokioIo::new(socket), TowerToHyperService::new(service))
        .await
        .map_err(io::Error::other)
}

type Certificate = Option<CertificateDer<'static>>;

async fn handshake(server: &PeerServer, socket: BoxedIo) -> io::Result<(BoxedIo, Certificate)> {
    let Some(tls) = &server.tls else { return Ok((socket, None)) };
    let accepted = tokio::time::timeout(HANDSHAKE_TIMEOUT, TlsAcceptor::from(tls.server()).accept(socket));
    let stream = accepted
        .await
        .map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake timed out"))??;
    let certificate = stream
        .get_ref()
        .1
        .peer_certificates()
        .and_then(|chain| chain.first().cloned())
        .map(CertificateDer::into_owned);
    Ok((Box::new(stream), certificate))
}

/// Serves the requests of one connection.
#[derive(Clone)]
struct ConnectionService {
    server: Arc<PeerServer>,
    certificate: Certificate,
}

impl ConnectionService {
    /// Checks the request's headers and returns the sender.
    fn authenticate(&self, path: &str, headers: &HeaderMap) -> Result<MemberId, Status> {
        let text = |name: &HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
        let server = &self.server;
        let from = text(&FROM).and_then(|id| id.parse().ok()).map(MemberId);
        if text(&CLUSTER).and_then(|id| Uuid::parse_str(id).ok()) != Some(server.cluster) {
            // Without certificates, a second bootstrap generates a new group id.
            if server.tls.is_none()
                && text(&TO) == Some("1")
                && is_raft(path)
                && let Some(from) = from
                && let Some(core) = server.core.upgrade()
            {
                rebootstrap::detect(&core, from);
            }
            return Err(Status::permission_denied(format!("{WRONG_GROUP}{}", server.cluster)));
        }
        if text(&TO).and_then(|id| id.parse().ok()) != Some(server.member.0) {
            return Err(Status::failed_precondition(format!("{WRONG_RECIPIENT}{}", server.member)));
        }
        let from = from
            .filter(|from| *from != server.member)
            .ok_or_else(|| Status::invalid_argument("the request names no valid sender"))?;
        let is_senders = |certificate| tls::is_for(certificate, server.cluster, from);
        if server.tls.is_some() && !self.certificate.as_ref().is_some_and(is_senders) {
            return Err(Status::unauthenticated(format!(
                "the client certificate was not issued for member {from}"
            )));
        }
        let Some(core) = server.core.upgrade() else { return Ok(from) };
        let founding = text(&FOUNDING).and_then(|id| Uuid::parse_str(id).ok());
        if let Some(theirs) = founding
            && let Some(own) = core.peers.founding().get()
            && theirs != *own
        {
            return Err(rebootstrap::refuse_other_group(&core, from, is_raft(path)));
        }
        if let Some(address) = text(&ADDRESS) {
            core.shared.membership.contacts.add(from, address);
        }
        Ok(from)
    }
}

impl Service<http::Request<Incoming>> for ConnectionService {
    type Response = http::Response<Body>;
    type Error = !;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, !>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Incoming>) -> Self::Future {
        let service = self.clone();
        let tasks = self.server.tasks.clone();
        Box::pin(tasks.seeded(async move {
            let from = match service.authenticate(request.uri().path(), request.headers()) {
                Ok(from) => from,
                Err(status) => return Ok(status.into_http()),
            };
            let max = service.server.max_message;
            let mut grpc = Grpc::new(RawCodec).max_decoding_message_size(max).max_encoding_message_size(max);
            let path = request.uri().path().to_owned();
            let handler = tower::service_fn(move |messages: Request<Streaming<Bytes>>| {
                let service = service.clone();
                let path = path.clone();
                async move { service.route(from, &path, messages.into_inner()).await.map(Response::new) }
            });
            Ok(grpc.streaming(handler, request).await)
        }))
    }
}

/// The response body of every method.
pub(crate) type ResponseStream = BoxStream<'static, Result<Bytes, Status>>;

impl ConnectionService {
    async fn route(
        &self,
        from: MemberId,
        path: &str,
        messages: Streaming<Bytes>,
    ) -> Result<ResponseStream, Status> {
        let core = self
            .server
            .core
            .upgrade()
            .ok_or_else(|| Status::unavailable("this member is starting or stopping"))?;
        // Join and change requests have their own errors for removed members.
        if !matches!(path, method::JOIN | method::CHANGE) && removal::was_removed(&core, from) {
            return Err(removal_flag::refusal(from));
        }
        if is_raft(path) && rebootstrap::detect(&core, from) {
            return Err(Status::failed_precondition("this member has lost its data directory"));
        }
        if matches!(path, method::APPEND_STREAM | method::APPEND | method::SNAPSHOT) {
            raft_server::may_follow(&core).await?;
        }
        match path {
            method::APPEND_STREAM => return Ok(raft_server::append_stream(core, messages).boxed()),
            method::FORWARD => return Ok(forward::serve(core, from, messages).boxed()),
            method::READ_INDEX => return Ok(read_index::serve(core, from, messages).boxed()),
            method::CALL_STREAM => return calls::serve_stream(&core, from, first(messages).await?).await,
            _ => {}
        }
        let response = match path {
            method::APPEND => raft_server::append(&core, first(messages).await?).await?,
            method::VOTE => raft_server::vote(&core, first(messages).await?).await?,
            method::PRE_VOTE => raft_server::pre_vote(&core, from, first(messages).await?).await?,
            method::TRANSFER => raft_server::transfer(&core, first(messages).await?).await?,
            method::SNAPSHOT => snapshot::receive(&core, messages).await?,
            method::DIGEST => divergence::serve(&core, first(messages).await?)?,
            method::CALL => calls::serve_call(&core, from, first(messages).await?).await?,
            method::CHANGE => membership::serve_change(&core, first(messages).await?).await?,
            method::JOIN => membership::serve_join(&core, from, first(messages).await?).await?,
            _ => return Err(Status::unimplemented("no such method")),
        };
        Ok(futures::stream::once(std::future::ready(Ok(response))).boxed())
    }
}

fn is_raft(path: &str) -> bool {
    matches!(
        path,
        method::APPEND_STREAM
            | method::APPEND
            | method::SNAPSHOT
            | method::VOTE
            | method::PRE_VOTE
            | method::TRANSFER
    )
}

/// Returns the only message of a unary request.
async fn first(mut messages: impl Stream<Item = Result<Bytes, Status>> + Unpin) -> Result<Bytes, Status> {
    messages.next().await.unwrap_or_else(|| Err(Status::invalid_argument("no message")))
}
