//! The HTTP transport.
//!
//! [`HttpTransport`] is the real one; tests and simulations supply their own. All layers above use `http`
//! types with complete bodies, except for the few responses that last.

use std::{fmt::Debug, time::Duration};

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use http::{HeaderMap, Request, StatusCode};
use serde_json::Value;

use crate::error::Error;

/// Most characters of a service's error message that are kept.
pub(crate) const MESSAGE_MAX: usize = 1000;

/// Most characters of an error chain that are kept.
const ERROR_CHAIN_MAX: usize = 300;

/// A response with its complete body.
#[derive(Clone, Debug)]
pub struct HttpResponse {
    /// HTTP status.
    pub status: StatusCode,
    /// Headers.
    pub headers: HeaderMap,
    /// The body, never longer than the limit.
    pub body: Bytes,
}

impl HttpResponse {
    /// Extracts the error message. The format depends on the service: `{error: {message}}` (Keystone, Heat),
    /// `{KindOfError: {message}}` (Neutron, Cinder, Nova), `{faultstring}` (Octavia), `{errors: [{detail}]}`
    /// (Magnum), `{description}` (Barbican), `{message}` (middleware) or plain text (Glance). Falls back to
    /// the status.
    pub fn message(&self) -> String {
        let message = serde_json::from_slice::<Value>(&self.body).ok().and_then(|body| {
            let body = body.as_object()?;
            let inner = body.values().find_map(|value| value.get("message"));
            let own = || ["faultstring", "description", "message"].into_iter().find_map(|key| body.get(key));
            let listed = || body.get("errors")?.pointer("/0/detail");
            inner.or_else(own).or_else(listed)?.as_str().map(str::to_owned)
        });
        let message = message.unwrap_or_else(|| String::from_utf8_lossy(&self.body).into_owned());
        let message = message.trim();
        if message.is_empty() { self.status.to_string() } else { message.chars().take(MESSAGE_MAX).collect() }
    }
}

/// The body of an upload, or the part of a body that arrives after its [`HttpResponse`].
pub type BodyStream = BoxStream<'static, Result<Bytes, Error>>;

/// Sends HTTP requests.
#[async_trait]
pub trait Transport: Debug + Send + Sync + 'static {
    /// Sends one request and reads the complete response. `service` is the name used in errors.
    ///
    /// # Errors
    /// Fails only if there is no response; error statuses are returned as responses.
    async fn send(&self, service: &str, request: Request<Bytes>) -> Result<HttpResponse, Error>;

    /// Like [`Self::send`], but may return a successful response before its body, which then has no limits.
    /// The caller sets a timeout.
    ///
    /// # Errors
    /// Fails only if there is no response.
    async fn open(
        &self,
        service: &str,
        request: Request<Bytes>,
    ) -> Result<(HttpResponse, BodyStream), Error> {
        Ok((self.send(service, request).await?, stream::empty().boxed()))
    }

    /// Like [`Self::send`], with a body that is too large for memory. The caller sets a timeout.
    ///
    /// # Errors
    /// Fails if there is no response, or the body cannot be read.
    async fn upload(&self, service: &str, _request: Request<BodyStream>) -> Result<HttpResponse, Error> {
        Err(Error::Settings(format!("this transport cannot upload to {service}")))
    }
}

/// Limits of one request.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Timeout from the first byte of the request to the last of the response. Default 10 s.
    pub whole: Duration,
    /// Timeout for connecting. Default 3 s.
    pub connect: Duration,
    /// Largest response, in bytes. Default 8 MiB (a stack with its outputs).
    pub bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { whole: Duration::from_secs(10), connect: Duration::from_secs(3), bytes: 8 << 20 }
    }
}

/// The TLS options of a cloud.
#[derive(Default)]
pub(crate) struct TlsOptions<'a> {
    /// Additional CA certificates, as PEM.
    pub(crate) authorities: Option<&'a [u8]>,
    /// A client certificate and its key, as PEM.
    pub(crate) identity: Option<&'a [u8]>,
    /// Accept any server certificate. Only a user's own `clouds.yaml` or variables can ask for this, never a
    /// member's configuration.
    pub(crate) insecure: bool,
}

/// The real transport, with a connection pool. It trusts the system's CAs and any additional ones, and
/// ignores proxy variables.
#[derive(Debug)]
pub struct HttpTransport {
    client: reqwest::Client,
    limits: Limits,
}

impl HttpTransport {
    /// Creates a transport that also trusts the PEM CA certificates in `authorities`.
    ///
    /// # Errors
    /// Fails if the CA certificates cannot be parsed.
    pub fn new(limits: Limits, authorities: Option<&[u8]>) -> Result<Self, Error> {
        Self::with_tls(limits, &TlsOptions { authorities, ..TlsOptions::default() })
    }

    pub(crate) fn with_tls(limits: Limits, tls: &TlsOptions<'_>) -> Result<Self, Error> {
        let mut builder = reqwest::Client::builder()
            .tls_danger_accept_invalid_certs(tls.insecure)
            .connect_timeout(limits.connect)
            .redirect(reqwest::redirect::Policy::none())
            .no_proxy()
            .pool_idle_timeout(Duration::from_secs(30))
            .user_agent(concat!("jeroboam/", env!("CARGO_PKG_VERSION")));
        if let Some(pem) = tls.identity {
            let unusable = |error| {
                Error::Settings(format!("the client certificate cannot be used: {}", error_chain(&error)))
            };
            builder = builder.identity(reqwest::Identity::from_pem(pem).map_err(unusable)?);
        }
        if let Some(pem) = tls.authorities {
            let found = reqwest::Certificate::from_pem_bundle(pem);
            let found = found.map_err(|error| {
                Error::Settings(format!(
                    "failed to parse the cloud's CA certificates: {}",
                    error_chain(&error)
                ))
            })?;
            builder = builder.tls_certs_merge(found);
        }
        let client = builder.build().map_err(|error| Error::Settings(error_chain(&error)))?;
        Ok(Self { client, limits })
    }

    fn classify(&self, service: &str, error: reqwest::Error) -> Error {
        let error = error.without_url();
        let service = service.to_owned();
        let reason = error_chain(&error);
        if error.is_connect() {
            return Error::Unreachable { service, reason };
        }
        if error.is_timeout() {
            Error::TimedOut { service, limit: self.limits.whole }
        } else {
            Error::Lost { service, reason }
        }
    }

    async fn execute(
        &self,
        service: &str,
        request: Request<impl Into<reqwest::Body>>,
        timeout: Option<Duration>,
    ) -> Result<reqwest::Response, Error> {
        let mut request = reqwest::Request::try_from(request)
            .map_err(|error| Error::Settings(error_chain(&error.without_url())))?;
        *request.timeout_mut() = timeout;
        self.client.execute(request).await.map_err(|error| self.classify(service, error))
    }

    async fn read(&self, service: &str, response: reqwest::Response) -> Result<HttpResponse, Error> {
        let status = response.status();
        let headers = response.headers().clone();
        let mut body = BytesMut::new();
        let mut stream = response.bytes_stream();
        while let Some(part) = stream.next().await {
            body.extend_from_slice(&part.map_err(|error| self.classify(service, error))?);
            if body.len() > self.limits.bytes {
                let reason = format!("the response is longer than {} bytes", self.limits.bytes);
                return Err(Error::InvalidResponse { service: service.to_owned(), reason });
            }
        }
        Ok(HttpResponse { status, headers, body: body.freeze() })
    }
}

#[async_trait]
impl Transport for HttpTransport {
    async fn send(&self, service: &str, request: Request<Bytes>) -> Result<HttpResponse, Error> {
        let response = self.execute(service, request, Some(self.limits.whole)).await?;
        self.read(service, response).await
    }

    async fn open(
        &self,
        service: &str,
        request: Request<Bytes>,
    ) -> Result<(HttpResponse, BodyStream), Error> {
        let response = self.execute(service, request, None).await?;
        if !response.status().is_success() {
            return Ok((self.read(service, response).await?, stream::empty().boxed()));
        }
        let head = HttpResponse {
            status: response.status(),
            headers: response.headers().clone(),
            body: Bytes::new(),
        };
        let service = service.to_owned();
        let lost = move |error: reqwest::Error| Error::Lost {
            service: service.clone(),
            reason: error_chain(&error.without_url()),
        };
        Ok((head, response.bytes_stream().map(move |part| part.map_err(&lost)).boxed()))
    }

    async fn upload(&self, service: &str, request: Request<BodyStream>) -> Result<HttpResponse, Error> {
        let response = self.execute(service, request.map(reqwest::Body::wrap_stream), None).await?;
        self.read(service, response).await
    }
}

/// Formats an error and its sources, truncated to a fixed length. Public because other HTTP clients need the
/// same.
pub fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        text.push_str(": ");
        text.push_str(&inner.to_string());
        cause = inner.source();
    }
    text.chars().take(ERROR_CHAIN_MAX).collect()
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    use super::*;

    fn message(body: &str) -> String {
        let body = Bytes::copy_from_slice(body.as_bytes());
        HttpResponse { status: StatusCode::CONFLICT, headers: HeaderMap::new(), body }.message()
    }

    #[test]
    fn error_format_of_each_service_is_parsed() {
        assert_eq!(message(r#"{"error": {"code": 401, "message": "no", "title": "Unauthorized"}}"#), "no");
        assert_eq!(
            message(r#"{"NeutronError": {"type": "NetworkInUse", "message": "in use", "detail": ""}}"#),
            "in use"
        );
        assert_eq!(
            message(
                r#"{"code": 409, "title": "Conflict", "error": {"type": "StackExists", "message": "exists"}}"#
            ),
            "exists"
        );
        assert_eq!(
            message(r#"{"faultcode": "Client", "faultstring": "immutable", "debuginfo": null}"#),
            "immutable"
        );
        assert_eq!(
            message(
                r#"{"code": "503 Service Unavailable", "message": "later", "title": "Service Unavailable"}"#
            ),
            "later"
        );
        assert_eq!(message(r#"{"errors": [{"status": 403, "detail": "not allowed"}]}"#), "not allowed");
        assert_eq!(message(" 404 Not Found\n"), "404 Not Found");
        assert_eq!(message(""), "409 Conflict");
    }

    /// Sends one request to a server that replies with `response` and closes; with `None` it never replies.
    async fn sent(response: Option<&str>) -> Error {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let request =
            Request::get(format!("http://{}/", listener.local_addr().unwrap())).body(Bytes::new()).unwrap();
        let wire =
            HttpTransport::new(Limits { whole: Duration::from_millis(500), ..Limits::default() }, None)
                .unwrap();
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut head = [0; 4];
            stream.read_exact(&mut head).await.unwrap();
            match response {
                Some(response) => stream.write_all(response.as_bytes()).await.unwrap(),
                None => std::future::pending().await,
            }
        };
        let send = wire.send("Heat", request);
        tokio::pin!(serve, send);
        tokio::select! {
            sent = &mut send => return sent.unwrap_err(),
            () = &mut serve => {}
        }
        send.await.unwrap_err()
    }

    #[tokio::test]
    async fn lost_response_differs_from_unsent_request() {
        let closed = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
        let wire = HttpTransport::new(Limits::default(), None).unwrap();
        let nobody = wire
            .send("Heat", Request::get(format!("http://{closed}/")).body(Bytes::new()).unwrap())
            .await
            .unwrap_err();
        assert!(matches!(nobody, Error::Unreachable { .. }), "{nobody}");
        for cut in ["", "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhalf"] {
            let lost = sent(Some(cut)).await;
            assert!(matches!(lost, Error::Lost { .. }), "{lost}");
        }
        let silent = sent(None).await;
        assert!(matches!(silent, Error::TimedOut { .. }), "{silent}");
    }
}
