//! Reads lists and objects within limits. A caller names the fields that it needs, and converts each item as
//! it arrives.

use drivers_core::{
    Error, limit,
    untrusted::select::{Fields, Layout, Selector},
};
use futures::TryStreamExt as _;
use input::percent::encoded;
use serde_json::Value;

use crate::kubernetes::{client::Client, error::CallError, object::text, transport::Sharing};

/// Items per page of a list.
const PAGE_SIZE: usize = 500;
/// Attempts at a list whose continue token expires.
const MAX_RELISTS: u32 = 3;
/// The most bytes of all pages. A Node has about 15 KiB.
const MAX_RECEIVED: usize = 128 << 20;
/// The most bytes of the wanted fields of all items.
const MAX_SELECTED: usize = 8 << 20;
/// The bytes after which other tasks get a turn.
const SLICE: usize = 64 << 10;
const PAGE: Layout = Layout::List(&["items", "metadata", "continue", "resourceVersion"]);

/// What one list has consumed.
#[derive(Default)]
struct Usage {
    received: usize,
    selected: usize,
    items: usize,
}

impl Usage {
    /// Passes the items of one response to `visit`, and returns the rest.
    async fn read(
        &mut self,
        client: &Client,
        path: &str,
        mut selector: Selector,
        mut visit: impl FnMut(&Value),
    ) -> Result<Value, CallError> {
        let mut body = client.stream(Sharing::Multiplexed, path).await?;
        while let Some(chunk) = body.try_next().await? {
            if self.received % SLICE + chunk.len() >= SLICE {
                tokio::task::yield_now().await;
            }
            self.received += chunk.len();
            self.check(path)?;
            let mut input = &chunk[..];
            while let Some((item, size)) = selector.next_item(&mut input)? {
                self.items += 1;
                self.selected += size;
                self.check(path)?;
                visit(&item);
            }
        }
        Ok(selector.finish()?)
    }

    fn check(&self, path: &str) -> Result<(), Error> {
        let limit = if self.items > limit::WORKLOADS {
            format!("{} objects", limit::WORKLOADS)
        } else if self.received > MAX_RECEIVED {
            format!("{} MiB", MAX_RECEIVED >> 20)
        } else if self.selected > MAX_SELECTED {
            format!("{} MiB of names and statuses", MAX_SELECTED >> 20)
        } else {
            return Ok(());
        };
        Err(Error::Broken(format!(
            "cannot read more than {limit} from {}; delete some objects",
            path.split('?').next().unwrap_or(path)
        )))
    }
}

/// Fetches some fields of an object.
pub(crate) async fn fetch(client: &Client, path: &str, fields: Fields) -> Result<Value, CallError> {
    Usage::default().read(client, path, Selector::new(fields, Layout::Object), |_| {}).await
}

/// Like [`fetch`], for an object that may not exist.
pub(crate) async fn find(client: &Client, path: &str, fields: Fields) -> Result<Option<Value>, CallError> {
    match fetch(client, path, fields).await {
        Err(failure) if failure.is(404) => Ok(None),
        found => found.map(Some),
    }
}

/// Visits the items of the first page, and returns the `resourceVersion` of the whole collection. `path` must
/// end in `?` or `&`.
pub(super) async fn first_page(
    client: &Client,
    path: &str,
    fields: Fields,
    visit: impl FnMut(&Value),
) -> Result<String, CallError> {
    let page = Usage::default()
        .read(client, &format!("{path}limit={PAGE_SIZE}"), Selector::new(fields, PAGE), visit)
        .await?;
    Ok(text(&page, "/metadata/resourceVersion").unwrap_or_default().to_owned())
}

/// Converts the items of all pages, and restarts if the continue token expires. `path` must end in `?` or
/// `&`.
pub async fn list_all<T>(
    client: &Client,
    path: &str,
    fields: Fields,
    mut convert: impl FnMut(&Value) -> Option<T>,
) -> Result<Vec<T>, CallError> {
    let mut items = Vec::new();
    let mut usage = Usage::default();
    let mut next = String::new();
    let mut attempt = 1;
    loop {
        let page = format!("{path}limit={PAGE_SIZE}{next}");
        let visit = |item: &Value| items.extend(convert(item));
        match usage.read(client, &page, Selector::new(fields, PAGE), visit).await {
            Err(failure) if failure.is(410) && attempt < MAX_RELISTS => {
                items = Vec::new();
                usage = Usage::default();
                next = String::new();
                attempt += 1;
            }
            page => match text(&page?, "/metadata/continue") {
                Some(more) => next = format!("&continue={}", encoded(more)),
                None => return Ok(items),
            },
        }
    }
}
