//! Reads a request's body within its limits of size, time and memory, and checks its type.

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use http::{HeaderMap, Method, header, request::Parts};
use http_body_util::BodyExt;

use crate::{
    error::Error,
    rest::{
        memory::{Charge, estimate},
        route::Form,
    },
    settings::Settings,
};

const FORM: &str = "application/x-www-form-urlencoded";

/// Reads the body and checks its type. `memory` is charged for the body, and for the tree that it will be
/// parsed to.
pub(crate) async fn receive(
    settings: &Settings,
    parts: &Parts,
    body: Body,
    form: Form,
    memory: &Charge,
) -> Result<Bytes, Error> {
    let limit = settings.max_body_bytes;
    let announced = parts
        .headers
        .get(header::CONTENT_LENGTH)
        .and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
    let announced = announced.map_or(0, |length| usize::try_from(length).unwrap_or(usize::MAX));
    if announced > limit {
        return Err(Error::too_large(limit));
    }
    if body.is_end_stream() {
        return Ok(Bytes::new());
    }
    let reading = async {
        if parts.method == Method::GET || parts.method == Method::HEAD {
            require_empty(body).await?;
            return Ok(Vec::new());
        }
        collect(body, announced, limit, memory).await
    };
    let bytes = tokio::time::timeout(settings.body_timeout, reading).await.map_err(|_| Error::slow())??;
    if bytes.is_empty() || !is_usable(parts, form)? {
        return Ok(Bytes::new());
    }
    memory.grow_to(estimate::request(bytes.len()) + estimate::tree(&bytes))?;
    Ok(bytes.into())
}

/// Buffers nothing, so health checks need no memory from the budget.
async fn require_empty(mut body: Body) -> Result<(), Error> {
    while let Some(data) = next(&mut body).await? {
        if !data.is_empty() {
            return Err(Error::invalid("a GET or HEAD request must not have a body"));
        }
    }
    Ok(())
}

/// An announced length is charged before the first read, so a refused body is never buffered. A chunked one
/// is charged as it grows.
async fn collect(mut body: Body, announced: usize, limit: usize, memory: &Charge) -> Result<Vec<u8>, Error> {
    let charge = |length| {
        memory.grow_to(estimate::request(length)).map_err(|shortage| Error::from(shortage).closing())
    };
    charge(announced)?;
    let mut bytes = Vec::with_capacity(announced);
    while let Some(data) = next(&mut body).await? {
        let length = bytes.len() + data.len();
        if length > limit {
            return Err(Error::too_large(limit));
        }
        charge(length)?;
        // A frame would keep its whole read buffer alive, even for one byte.
        bytes.extend_from_slice(&data);
    }
    Ok(bytes)
}

/// Returns the data of the next frame. Trailers have none.
async fn next(body: &mut Body) -> Result<Option<Bytes>, Error> {
    let frame = body
        .frame()
        .await
        .transpose()
        .map_err(|error| Error::invalid(format!("failed to read the request body: {error}")))?;
    Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
}

/// Checks the encoding and the type of a body. Returns false for one that is to be ignored.
fn is_usable(parts: &Parts, form: Form) -> Result<bool, Error> {
    let encoding = parts.headers.get(header::CONTENT_ENCODING);
    if encoding.is_some_and(|encoding| !encoding.as_bytes().eq_ignore_ascii_case(b"identity")) {
        return Err(Error::media_type("Content-Encoding is not supported; send the body uncompressed"));
    }
    match content_type(&parts.headers) {
        None => Ok(true),
        Some(kind) if kind.eq_ignore_ascii_case("application/json") => Ok(true),
        Some(kind) if kind.eq_ignore_ascii_case(FORM) && form == Form::Mixed => Ok(true),
        Some(kind) if kind.eq_ignore_ascii_case(FORM) => {
            Err(Error::invalid("form-encoded bodies are not supported; send JSON"))
        }
        Some(_) if parts.method == Method::DELETE => Ok(false),
        Some(_) => Err(Error::media_type("Content-Type must be application/json")),
    }
}

/// The content type without its parameters.
fn content_type(headers: &HeaderMap) -> Option<&str> {
    let kind = headers.get(header::CONTENT_TYPE)?.to_str().unwrap_or("unreadable");
    Some(kind.split(';').next().unwrap_or_default().trim())
}
