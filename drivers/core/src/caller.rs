//! Identifies the member, cluster and operation behind each request, polls included.
//!
//! A [`Mark`](crate::Mark) is on resources; a [`Caller`] is on requests, as the HTTP headers below. Docker,
//! Heat and Kubernetes ignore them, but an access log can attribute each request with them. A proxy can also
//! fence: it remembers each cluster's highest epoch and rejects changes with a lower one.
//!
//! The caller is task-local, like a tracing span, because no decision of a driver may depend on it. It is
//! captured when a call begins, so a stream keeps its caller when another task reads it. A watch serves all
//! clusters at an endpoint and has no caller. A member's periodic query for the ID of its Docker Engine names
//! the nil cluster.

use std::{fmt::Display, future::Future};

use async_trait::async_trait;
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Request, StatusCode};
use model::{
    MemberId,
    id::{ClusterId, OperationId},
};
use openstack_client::{HttpResponse, HttpTransport, Transport};
use traces::{Kind, Span};

/// Header with the member ID.
pub const MEMBER: HeaderName = HeaderName::from_static("jeroboam-member");
/// Header with the member's incarnation, which counts its starts.
pub const INCARNATION: HeaderName = HeaderName::from_static("jeroboam-incarnation");
/// Header with the cluster ID.
pub const CLUSTER: HeaderName = HeaderName::from_static("jeroboam-cluster");
/// Header with the ownership epoch.
pub const EPOCH: HeaderName = HeaderName::from_static("jeroboam-epoch");
/// Header with the operation ID; absent for polls outside an operation.
pub const OPERATION: HeaderName = HeaderName::from_static("jeroboam-operation");
/// Header with the step name, or the purpose of a poll.
pub const STEP: HeaderName = HeaderName::from_static("jeroboam-step");

tokio::task_local! {
    static CALLER: Caller;
}

/// The origin and purpose of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The member.
    pub member: MemberId,
    /// The member's incarnation.
    pub incarnation: u64,
    /// The cluster on whose behalf the request is sent.
    pub cluster: ClusterId,
    /// The ownership epoch.
    pub epoch: u64,
    /// The operation that the step belongs to.
    pub operation: Option<OperationId>,
    /// The step name, or the purpose of a poll.
    pub step: &'static str,
}

impl Caller {
    /// Returns this caller for a step of an operation.
    #[must_use]
    pub fn at(self, operation: OperationId, step: &'static str) -> Self {
        Self { operation: Some(operation), step, ..self }
    }

    /// Runs `calls` with this caller as the current one.
    pub async fn makes<T>(self, calls: impl Future<Output = T>) -> T {
        CALLER.scope(self, calls).await
    }

    /// Returns the caller of the current task, if one is set.
    pub fn current() -> Option<Self> {
        CALLER.try_with(|caller| *caller).ok()
    }

    /// Encodes the caller as HTTP headers.
    pub fn headers(&self) -> HeaderMap {
        let mut headers = HeaderMap::with_capacity(6);
        let mut put = |name, value: &dyn Display| {
            // Numbers, IDs and step names are always valid header values.
            if let Ok(value) = HeaderValue::try_from(value.to_string()) {
                headers.insert(name, value);
            }
        };
        put(MEMBER, &self.member.0);
        put(INCARNATION, &self.incarnation);
        put(CLUSTER, &self.cluster);
        put(EPOCH, &self.epoch);
        if let Some(operation) = &self.operation {
            put(OPERATION, operation);
        }
        put(STEP, &self.step);
        headers
    }
}

/// Returns the headers that identify the current task's [`Caller`] and span.
pub fn current_headers() -> HeaderMap {
    let mut headers = Caller::current().map(|caller| caller.headers()).unwrap_or_default();
    traces::inject(&mut headers);
    headers
}

/// Sends a request to `service` with the [`current_headers`], in a span of its own. `status` reads the status
/// of the response.
pub async fn send<B, T, E: Display, F: Future<Output = Result<T, E>>>(
    service: &str,
    mut request: Request<B>,
    send: impl FnOnce(Request<B>) -> F,
    status: fn(&T) -> StatusCode,
) -> Result<T, E> {
    let mut span = Span::child(Kind::Client, || format!("{} {service}", request.method()));
    span.text("http.request.method", request.method());
    // Without the query, which may hold users' commands.
    span.text("url.path", request.uri().path());
    if let Some(host) = request.uri().host() {
        span.text("server.address", host);
    }
    request.headers_mut().extend(span.scope(async { current_headers() }).await);
    let response = send(request).await;
    if let Ok(status) = response.as_ref().map(status) {
        span.number("http.response.status_code", status.as_u16());
        // A 4xx is often expected: every resource is looked up before it is created.
        if status.is_server_error() {
            span.fail(status);
        }
    }
    span.end_with(&response);
    response
}

/// A transport that identifies and traces each request with [`send`].
#[derive(Debug)]
pub struct CallerTransport<T = HttpTransport>(pub T);

#[async_trait]
impl<T: Transport> Transport for CallerTransport<T> {
    async fn send(
        &self,
        service: &str,
        request: Request<Bytes>,
    ) -> Result<HttpResponse, openstack_client::Error> {
        send(service, request, |request| self.0.send(service, request), |response| response.status).await
    }
}
