//! A request that succeeded: status, body, and the headers that belong to it.

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use http_body_util::BodyExt;
use serde::Serialize;

use crate::{
    error::Error,
    guard::places::Place,
    json::{self, Writer, Written},
};

/// Answers up to so many bytes are not counted: a connection costs as much.
pub(crate) const SMALL: usize = 64 << 10;

/// Bytes for which room is taken at once for each row of an answer: those of a usual template.
const ROW: usize = 1280;

const REPLAYED: HeaderName = HeaderName::from_static("jeroboam-replayed");

/// An answer.
#[derive(Debug)]
pub(crate) struct Reply {
    response: Response<Body>,
}

impl Reply {
    /// JSON.
    ///
    /// # Errors
    /// If it cannot be serialised, which would be a fault of ours.
    pub(crate) fn json(status: StatusCode, body: &impl Serialize) -> Result<Self, Error> {
        let mut bytes = Vec::with_capacity(2048);
        serde_json::to_writer(&mut bytes, body).map_err(Error::broken)?;
        Ok(Self::of(status, "application/json", Body::from(bytes)))
    }

    /// The JSON object that `fill` writes, which shows so many rows.
    ///
    /// # Errors
    /// As [`Reply::json`].
    pub(crate) fn written(status: StatusCode, rows: usize, fill: impl FnOnce(&mut Writer<'_>) -> Written) -> Result<Self, Error> {
        let mut bytes = Vec::with_capacity((rows + 1) * ROW);
        json::object(&mut bytes, fill).map_err(Error::broken)?;
        Ok(Self::of(status, "application/json", Body::from(bytes)))
    }

    /// 200 with JSON.
    ///
    /// # Errors
    /// As [`Reply::json`].
    pub(crate) fn ok(body: &impl Serialize) -> Result<Self, Error> {
        Self::json(StatusCode::OK, body)
    }

    /// 204.
    pub(crate) fn nothing() -> Self {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::NO_CONTENT;
        Self { response }
    }

    /// A body of any type.
    pub(crate) fn of(status: StatusCode, content_type: &'static str, body: Body) -> Self {
        let mut response = Response::new(body);
        *response.status_mut() = status;
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        Self { response }
    }

    /// With a header, where its value can be one.
    pub(crate) fn with(mut self, name: HeaderName, value: &str) -> Self {
        if let Ok(value) = HeaderValue::from_str(value) {
            self.response.headers_mut().insert(name, value);
        }
        self
    }

    /// With the revision of the one object it shows.
    pub(crate) fn revision(self, revision: u64) -> Self {
        self.with(header::ETAG, &format!("\"{revision}\""))
    }

    /// With the address of what was made.
    pub(crate) fn location(self, href: &str) -> Self {
        self.with(header::LOCATION, href)
    }

    /// Marked, if it answers a request that was sent before.
    pub(crate) fn replayed(self, replayed: bool) -> Self {
        if replayed { self.with(REPLAYED, "true") } else { self }
    }

    /// How many times [`SMALL`] bytes it has, if it is large.
    pub(crate) fn size(&self) -> Option<usize> {
        let bytes = usize::try_from(self.response.body().size_hint().exact()?).ok()?;
        (bytes > SMALL).then(|| bytes.div_ceil(SMALL))
    }

    /// The same answer, which keeps its place until the last byte of it is sent.
    ///
    /// # Errors
    /// If the body breaks off, which one that is there already does not.
    pub(crate) async fn keeping(self, place: Place) -> Result<Self, Error> {
        let (parts, body) = self.response.into_parts();
        let bytes = body.collect().await.map_err(Error::broken)?.to_bytes();
        let kept = Bytes::from_owner(Kept { bytes, _place: place });
        Ok(Self { response: Response::from_parts(parts, Body::from(kept)) })
    }

    /// The HTTP response.
    pub(crate) fn respond(self) -> Response<Body> {
        self.response
    }
}

/// The bytes of an answer and the place that they take.
struct Kept {
    bytes: Bytes,
    _place: Place,
}

impl AsRef<[u8]> for Kept {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::guard::places::Places;

    #[tokio::test]
    async fn a_large_answer_keeps_its_place_until_the_last_byte_is_gone() {
        let reply = |length| Reply::of(StatusCode::OK, "text/plain", Body::from("x".repeat(length)));
        assert_eq!((reply(SMALL).size(), reply(SMALL + 1).size()), (None, Some(2)));
        let places = Arc::new(Places::new(4, 0));
        let reply = reply(SMALL + 1).keeping(places.take("a", false, 2).unwrap()).await.unwrap();
        assert_eq!(reply.size(), Some(2));
        let mut bytes = reply.respond().into_body().collect().await.unwrap().to_bytes();
        let last = bytes.split_off(SMALL);
        drop(bytes);
        assert!(places.take("b", false, 3).is_none());
        drop(last);
        assert!(places.take("b", false, 3).is_some());
    }
}
