//! Successful responses.
//!
//! A handler's return type declares its responses: `Reply<Body, STATUS>`, or an [`Either`] of several. The
//! OpenAPI document is derived from that type, so a handler cannot send a body or a status that the document
//! lacks.
//!
//! # Writing a response type
//! * Derive `Serialize` and `JsonSchema`, and borrow from the record. The handler names the type with the
//!   lifetime `'static`.
//! * Doc comments become descriptions in the document, and the type's name becomes the schema's.
//!   `schemars(rename)` and `schemars(inline)` change the latter.
//! * An `Option` is null. If it is omitted instead, name the inner type with `schemars(with)`, or the schema
//!   would allow null too.

use std::marker::PhantomData;

use axum::body::{Body, HttpBody};
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, header};
use http_body_util::BodyExt;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Serialize;

use crate::{
    error::Error,
    rest::{
        json::{self, Written},
        memory::Charge,
    },
};

/// Responses up to this size are not charged: they are part of the cost of a connection.
const SMALL: usize = 4 << 10;

/// Bytes preallocated for a JSON body: enough for a typical object.
pub(super) const INITIAL_BYTES: usize = 2 << 10;

/// Room for the headers that the handler and the pipeline add.
const USUAL_HEADERS: usize = 12;

const REPLAYED: HeaderName = HeaderName::from_static("jeroboam-replayed");

/// A response with the status `STATUS`, whose body was serialized from a `T`.
///
/// It is contravariant in `T`, so the reply made from a borrowing `T<'a>` can be returned as that of a
/// `T<'static>`.
pub(crate) struct Reply<T, const STATUS: u16 = 200> {
    untyped: UntypedReply,
    body: PhantomData<fn(T)>,
}

/// 204.
pub(crate) type NoContent = Reply<NoBody, 204>;

/// The body type of a response without one.
pub(crate) enum NoBody {}

/// The body type of a response that its handler has rendered in the media type `M`.
pub(crate) struct Raw<M>(PhantomData<M>);

/// The media type of a [`Raw`] body.
pub(crate) trait MediaType {
    const NAME: &'static str;
}

/// One of two responses.
pub(crate) enum Either<L, R> {
    Left(L),
    Right(R),
}

impl<T: Serialize, const STATUS: u16> Reply<T, STATUS> {
    /// Builds a JSON response. A serialization failure is a 500.
    pub(crate) fn json(body: &T) -> Result<Self, Error> {
        UntypedReply::json(STATUS, body, INITIAL_BYTES).map(Self::new)
    }
}

impl NoContent {
    pub(crate) fn nothing() -> Self {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::NO_CONTENT;
        Self::new(UntypedReply { response, size: 0 })
    }
}

impl<M: MediaType> Reply<Raw<M>> {
    pub(crate) fn raw(body: Body) -> Self {
        Self::new(UntypedReply::new(200, M::NAME, body))
    }
}

impl<T, const STATUS: u16> Reply<T, STATUS> {
    pub(super) fn new(untyped: UntypedReply) -> Self {
        Self { untyped, body: PhantomData }
    }

    /// Sets a header, unless the value is invalid.
    pub(crate) fn with(mut self, name: HeaderName, value: &str) -> Self {
        self.untyped.set(name, value);
        self
    }

    /// Sets `ETag` to the object's revision.
    pub(crate) fn revision(self, revision: u64) -> Self {
        self.with(header::ETAG, &["\"", &revision.to_string(), "\""].concat())
    }

    /// Sets `Location`.
    pub(crate) fn location(self, href: &str) -> Self {
        self.with(header::LOCATION, href)
    }

    /// Sets `Jeroboam-Replayed` if the response repeats an earlier outcome.
    pub(crate) fn replayed(self, replayed: bool) -> Self {
        if replayed { self.with(REPLAYED, "true") } else { self }
    }
}

/// A successful response of any route.
#[derive(Debug)]
pub(crate) struct UntypedReply {
    response: Response<Body>,
    /// The memory that the body occupies; 0 for a stream.
    size: usize,
}

impl UntypedReply {
    fn new(status: u16, content_type: &'static str, body: Body) -> Self {
        let size = body.size_hint().exact().and_then(|size| usize::try_from(size).ok()).unwrap_or_default();
        let mut response = Response::new(body);
        *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        *response.headers_mut() = HeaderMap::with_capacity(USUAL_HEADERS);
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        Self { response, size }
    }

    /// Serializes `body` into a buffer that starts with `capacity` bytes.
    pub(super) fn json(status: u16, body: &impl Serialize, capacity: usize) -> Result<Self, Error> {
        let mut bytes = Vec::with_capacity(capacity);
        let written = json::write(&mut bytes, body);
        Self::of_json(status, bytes, written)
    }

    /// The part of [`json`](Self::json) that is compiled once for all types.
    fn of_json(status: u16, bytes: Vec<u8>, written: Written) -> Result<Self, Error> {
        written.map_err(Error::internal)?;
        Ok(Self { size: bytes.capacity(), ..Self::new(status, "application/json", Body::from(bytes)) })
    }

    fn set(&mut self, name: HeaderName, value: &str) {
        if let Ok(value) = HeaderValue::from_str(value) {
            self.response.headers_mut().insert(name, value);
        }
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

/// A response that a handler can return.
#[derive(Clone, Copy)]
pub(crate) struct Declared {
    pub(crate) status: u16,
    pub(crate) content: Content,
}

/// What the OpenAPI document says about a body.
#[derive(Clone, Copy)]
pub(crate) enum Content {
    None,
    /// JSON with the schema that this function returns.
    Json(fn(&mut SchemaGenerator) -> Schema),
    /// A body of this media type.
    Raw(&'static str),
}

/// The body type of a [`Reply`].
pub(crate) trait BodyType {
    const CONTENT: Content;
}

impl<T: JsonSchema> BodyType for T {
    const CONTENT: Content = Content::Json(SchemaGenerator::subschema_for::<T>);
}

impl BodyType for NoBody {
    const CONTENT: Content = Content::None;
}

impl<M: MediaType> BodyType for Raw<M> {
    const CONTENT: Content = Content::Raw(M::NAME);
}

/// The return type of a handler.
pub(crate) trait Replies {
    /// Appends every response that a value of this type can be.
    fn declare(all: &mut Vec<Declared>);
    fn into_untyped(self) -> UntypedReply;
}

impl<T: BodyType, const STATUS: u16> Replies for Reply<T, STATUS> {
    fn declare(all: &mut Vec<Declared>) {
        all.push(Declared { status: STATUS, content: T::CONTENT });
    }
    fn into_untyped(self) -> UntypedReply {
        self.untyped
    }
}

impl<L: Replies, R: Replies> Replies for Either<L, R> {
    fn declare(all: &mut Vec<Declared>) {
        L::declare(all);
        R::declare(all);
    }
    fn into_untyped(self) -> UntypedReply {
        match self {
            Self::Left(reply) => reply.into_untyped(),
            Self::Right(reply) => reply.into_untyped(),
        }
    }
}

/// For a route that always fails.
impl Replies for ! {
    fn declare(_: &mut Vec<Declared>) {}
    fn into_untyped(self) -> UntypedReply {
        match self {}
    }
}
