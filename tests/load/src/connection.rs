//! One client's connection, without TLS.

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Collected, Full, Limited};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;

use crate::Error;

/// The largest response, in bytes.
const BODY_MAX: usize = 64 << 20;

enum Sender {
    Http1(http1::SendRequest<Full<Bytes>>),
    Http2(http2::SendRequest<Full<Bytes>>),
}

pub(crate) struct Connection {
    endpoint: String,
    sender: Sender,
}

impl Connection {
    /// The connection's task ends with its last sender.
    pub(crate) async fn open(endpoint: &str, is_http2: bool) -> Result<Self, Error> {
        let stream = TcpStream::connect(endpoint).await?;
        stream.set_nodelay(true)?;
        let sender = if is_http2 {
            let (sender, task) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
            tokio::spawn(task);
            Sender::Http2(sender)
        } else {
            let (sender, task) = http1::handshake(TokioIo::new(stream)).await?;
            tokio::spawn(task);
            Sender::Http1(sender)
        };
        Ok(Self { endpoint: endpoint.to_owned(), sender })
    }

    pub(crate) fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Returns the same connection for another client, if it carries concurrent requests.
    pub(crate) fn share(&self) -> Option<Self> {
        let Sender::Http2(sender) = &self.sender else { return None };
        Some(Self { endpoint: self.endpoint.clone(), sender: Sender::Http2(sender.clone()) })
    }

    /// Sends a request and reads the whole response. Connects again first if the server has closed the
    /// connection.
    pub(crate) async fn send(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Collected<Bytes>>, Error> {
        let ready = match &mut self.sender {
            Sender::Http1(sender) => sender.ready().await,
            Sender::Http2(sender) => sender.ready().await,
        };
        if ready.is_err() {
            *self = Self::open(&self.endpoint, matches!(self.sender, Sender::Http2(_))).await?;
        }
        let response = match &mut self.sender {
            Sender::Http1(sender) => sender.send_request(request).await?,
            Sender::Http2(sender) => sender.send_request(request).await?,
        };
        let (head, body) = response.into_parts();
        Ok(Response::from_parts(
            head,
            Limited::new(body, BODY_MAX).collect().await.map_err(|error| error as Error)?,
        ))
    }
}
