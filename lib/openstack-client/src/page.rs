//! Pagination of lists.
//!
//! The server chooses the page size and signals more pages with a `next` link. That link is not followed,
//! because it could point to another host; the next page is requested with the last row's ID as marker.

use http::{HeaderName, HeaderValue, Method};
use input::percent::encoded;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::{
    error::Error,
    session::{Session, Target, ensure_success, invalid_response, read},
};

/// Most pages fetched for one list.
const MAX_PAGES: usize = 50;

/// Returns the rows under `key` from all pages. `path` must end in a query, which may be empty:
/// `/flavors/detail?`.
pub(crate) async fn all<T: DeserializeOwned>(
    session: &Session,
    target: Target,
    path: &str,
    key: &str,
) -> Result<Vec<T>, Error> {
    all_with_headers(session, target, path, key, &[]).await
}

pub(crate) async fn all_with_headers<T: DeserializeOwned>(
    session: &Session,
    target: Target,
    path: &str,
    key: &str,
    headers: &[(HeaderName, HeaderValue)],
) -> Result<Vec<T>, Error> {
    let mut rows = Vec::new();
    let mut marker = String::new();
    for _ in 0..MAX_PAGES {
        let response = session.ask(target, Method::GET, &format!("{path}{marker}"), None, headers).await?;
        let mut body: Map<String, Value> = read(target.name, &ensure_success(target.name, response)?)?;
        let Some(Value::Array(page)) = body.remove(key) else {
            return Err(invalid_response(target.name, &format!("the list {key} is missing")));
        };
        let last = page.last().and_then(|row| row.get("id")).and_then(Value::as_str).map(encoded);
        for row in page {
            rows.push(
                serde_json::from_value(row)
                    .map_err(|error| invalid_response(target.name, &error.to_string()))?,
            );
        }
        match last {
            Some(last) if has_next_page(&body, key) => marker = format!("&marker={last}"),
            _ => return Ok(rows),
        }
    }
    Err(invalid_response(target.name, &format!("the list {key} has more than {MAX_PAGES} pages")))
}

fn has_next_page(body: &Map<String, Value>, key: &str) -> bool {
    let links = body.get(&format!("{key}_links")).and_then(Value::as_array);
    links
        .is_some_and(|links| links.iter().any(|link| link.get("rel").and_then(Value::as_str) == Some("next")))
}
