//! Paginated lists.

use http::Method;
use input::percent::encoded;
use serde_json::Value;

use crate::{
    error::Error,
    kubernetes::{
        client::{Client, Payload},
        error::CallError,
        object::{list, text},
    },
    limit,
};

/// Items per page of a list.
const PAGE_SIZE: usize = 500;
/// Attempts at a list whose continue token expires.
const MAX_RELISTS: u32 = 3;

/// Lists all pages, and restarts if the continue token expires. `path` must end in `?` or `&`.
pub(super) async fn list_all(client: &Client, path: &str) -> Result<Vec<Value>, CallError> {
    let mut attempt = 1;
    loop {
        match list_pages(client, path).await {
            Err(failure) if failure.is(410) && attempt < MAX_RELISTS => attempt += 1,
            listed => return listed,
        }
    }
}

async fn list_pages(client: &Client, path: &str) -> Result<Vec<Value>, CallError> {
    let mut items = Vec::new();
    let mut next = String::new();
    loop {
        let page = client.object(Method::GET, &format!("{path}limit={PAGE_SIZE}{next}"), &Payload::Nothing).await?;
        items.extend_from_slice(list(&page, "/items"));
        if items.len() > limit::WORKLOADS {
            return Err(Error::Broken(format!("cannot list more than {} objects of one kind", limit::WORKLOADS)).into());
        }
        match text(&page, "/metadata/continue") {
            Some(more) => next = format!("&continue={}", encoded(more)),
            None => return Ok(items),
        }
    }
}
