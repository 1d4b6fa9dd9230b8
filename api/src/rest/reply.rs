//! Successful responses.

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use http_body_util::BodyExt;
use serde::Serialize;

use crate::{
    error::Error,
    rest::{
        guard::limiter::Permit,
        json::{self, Writer, Written},
    },
};

/// Responses up to this size are not limited: a connection costs as much.
pub(crate) const SMALL: usize = 64 << 10;

/// Bytes preallocated per row: the size of a typical template.
const ROW: usize = 1280;

const REPLAYED: HeaderName = HeaderName::from_static("jeroboam-replayed");

/// A successful response.
#[derive(Debug)]
pub(crate) struct Reply {
    response: Response<Body>,
}

impl Reply {
    /// Builds a JSON response. A serialization failure is a 500.
    pub(crate) fn json(status: StatusCode, body: &impl Serialize) -> Result<Self, Error> {
        let mut bytes = Vec::with_capacity(2048);
        serde_json::to_writer(&mut bytes, body).map_err(Error::internal)?;
        Ok(Self::of(status, "application/json", Body::from(bytes)))
    }

    /// Builds a JSON response with `fill`, preallocating for `rows` rows.
    pub(crate) fn written(status: StatusCode, rows: usize, fill: impl FnOnce(&mut Writer<'_>) -> Written) -> Result<Self, Error> {
        let mut bytes = Vec::with_capacity((rows + 1) * ROW);
        json::object(&mut bytes, fill).map_err(Error::internal)?;
        Ok(Self::of(status, "application/json", Body::from(bytes)))
    }

    /// 200 with JSON.
    pub(crate) fn ok(body: &impl Serialize) -> Result<Self, Error> {
        Self::json(StatusCode::OK, body)
    }

    /// 204.
    pub(crate) fn nothing() -> Self {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::NO_CONTENT;
        Self { response }
    }

    /// Builds a response of any content type.
    pub(crate) fn of(status: StatusCode, content_type: &'static str, body: Body) -> Self {
        let mut response = Response::new(body);
        *response.status_mut() = status;
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        Self { response }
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

    /// Returns the size in units of [`SMALL`] bytes, if the response is larger than that.
    pub(crate) fn size(&self) -> Option<usize> {
        let bytes = usize::try_from(self.response.body().size_hint().exact()?).ok()?;
        (bytes > SMALL).then(|| bytes.div_ceil(SMALL))
    }

    /// Holds `permit` until the last byte is sent. The body is already in memory, so collecting it does not fail.
    pub(crate) async fn with_permit(self, permit: Permit) -> Result<Self, Error> {
        let (parts, body) = self.response.into_parts();
        let bytes = body.collect().await.map_err(Error::internal)?.to_bytes();
        let kept = Bytes::from_owner(PermittedBody { bytes, _permit: permit });
        Ok(Self { response: Response::from_parts(parts, Body::from(kept)) })
    }

    pub(crate) fn respond(self) -> Response<Body> {
        self.response
    }
}

/// A response body that releases its permit when dropped.
struct PermittedBody {
    bytes: Bytes,
    _permit: Permit,
}

impl AsRef<[u8]> for PermittedBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::rest::guard::limiter::Limiter;

    #[tokio::test]
    async fn large_response_holds_its_permit_until_sent() {
        let reply = |length| Reply::of(StatusCode::OK, "text/plain", Body::from("x".repeat(length)));
        assert_eq!((reply(SMALL).size(), reply(SMALL + 1).size()), (None, Some(2)));
        let limiter = Arc::new(Limiter::new(4, 0));
        let reply = reply(SMALL + 1).with_permit(limiter.take("a", false, 2).unwrap()).await.unwrap();
        assert_eq!(reply.size(), Some(2));
        let mut bytes = reply.respond().into_body().collect().await.unwrap().to_bytes();
        let last = bytes.split_off(SMALL);
        drop(bytes);
        assert!(limiter.take("b", false, 3).is_none());
        drop(last);
        assert!(limiter.take("b", false, 3).is_some());
    }
}
