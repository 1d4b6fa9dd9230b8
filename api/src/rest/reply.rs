//! Successful responses.

use axum::body::{Body, HttpBody};
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use http_body_util::BodyExt;
use serde::Serialize;

use crate::{
    error::Error,
    rest::{
        json::{self, Writer, Written},
        memory::Charge,
    },
};

/// Responses up to this size are not charged: they are part of the cost of a connection.
const SMALL: usize = 4 << 10;

/// Bytes preallocated per row: the size of a typical template.
const ROW: usize = 1280;

const REPLAYED: HeaderName = HeaderName::from_static("jeroboam-replayed");

/// A successful response.
#[derive(Debug)]
pub(crate) struct Reply {
    response: Response<Body>,
    /// The memory that the body occupies; 0 for a stream.
    size: usize,
}

impl Reply {
    /// Builds a JSON response. A serialization failure is a 500.
    pub(crate) fn json(status: StatusCode, body: &impl Serialize) -> Result<Self, Error> {
        let mut bytes = Vec::with_capacity(2048);
        serde_json::to_writer(&mut bytes, body).map_err(Error::internal)?;
        Ok(Self::of_json(status, bytes))
    }

    /// Builds a JSON response with `fill`, preallocating for `rows` rows.
    pub(crate) fn written(status: StatusCode, rows: usize, fill: impl FnOnce(&mut Writer<'_>) -> Written) -> Result<Self, Error> {
        let mut bytes = Vec::with_capacity((rows + 1) * ROW);
        json::object(&mut bytes, fill).map_err(Error::internal)?;
        Ok(Self::of_json(status, bytes))
    }

    fn of_json(status: StatusCode, bytes: Vec<u8>) -> Self {
        Self { size: bytes.capacity(), ..Self::of(status, "application/json", Body::from(bytes)) }
    }

    /// 200 with JSON.
    pub(crate) fn ok(body: &impl Serialize) -> Result<Self, Error> {
        Self::json(StatusCode::OK, body)
    }

    /// 204.
    pub(crate) fn nothing() -> Self {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::NO_CONTENT;
        Self { response, size: 0 }
    }

    /// Builds a response of any content type.
    pub(crate) fn of(status: StatusCode, content_type: &'static str, body: Body) -> Self {
        let size = body.size_hint().exact().and_then(|size| usize::try_from(size).ok()).unwrap_or_default();
        let mut response = Response::new(body);
        *response.status_mut() = status;
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        Self { response, size }
    }

    /// Adds a header, unless the value is invalid.
    pub(crate) fn with(mut self, name: HeaderName, value: &str) -> Self {
        if let Ok(value) = HeaderValue::from_str(value) {
            self.response.headers_mut().insert(name, value);
        }
        self
    }

    /// Sets `ETag` to the object's revision.
    pub(crate) fn revision(self, revision: u64) -> Self {
        self.with(header::ETAG, &format!("\"{revision}\""))
    }

    /// Sets `Location`.
    pub(crate) fn location(self, href: &str) -> Self {
        self.with(header::LOCATION, href)
    }

    /// Sets `Jeroboam-Replayed` if the response repeats an earlier outcome.
    pub(crate) fn replayed(self, replayed: bool) -> Self {
        if replayed { self.with(REPLAYED, "true") } else { self }
    }

    /// Replaces a request's charge with that of its response, which keeps it until the last byte is written.
    ///
    /// # Errors
    /// 429 or 503 if there is no room and the request has had no effect.
    pub(crate) async fn charged_to(self, memory: &Charge) -> Result<Self, Error> {
        if self.size <= SMALL {
            return Ok(self);
        }
        memory.set(self.size)?;
        let (parts, body) = self.response.into_parts();
        // The body is already in memory, so collecting it neither copies nor fails.
        let bytes = body.collect().await.map_err(Error::internal)?.to_bytes();
        Ok(Self { response: Response::from_parts(parts, Body::from(memory.attach(bytes))), size: self.size })
    }

    pub(crate) fn respond(self) -> Response<Body> {
        self.response
    }
}
