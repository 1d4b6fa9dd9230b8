//! Loads a manifest from the request body or from a URL.

use manifest::fetch;
use model::workload::{MANIFEST_MAX, WorkloadSpec};
use tokio::time::timeout_at;

use super::Collection;
use crate::{
    error::Error,
    rest::{call::Call, decode::Fields, memory::estimate},
};

/// The longest URL.
const URL_MAX: usize = 2048;

/// The source of a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Text(String),
    Url(String),
}

/// Reads the manifest source. Inline text takes precedence over a URL; `*_definition_url` is the 2014 name of
/// `manifest_url`.
pub(super) fn source(fields: &mut Fields) -> Option<Source> {
    let text = fields.text_within("manifest", 1, MANIFEST_MAX).some();
    let old = ["pod_definition_url", "service_definition_url", "rc_definition_url"]
        .into_iter()
        .find(|name| fields.has(name));
    let old = old.and_then(|name| fields.text_within(name, 1, URL_MAX).some());
    let url = fields.text_within("manifest_url", 1, URL_MAX).some().or(old);
    text.map(Source::Text).or(url.map(Source::Url))
}

/// Fetches the manifest if necessary, and parses it.
pub(super) async fn read(
    call: &Call<'_>,
    collection: &Collection,
    source: Source,
) -> Result<WorkloadSpec, Error> {
    let invalid = |error: manifest::Error| Error::invalid(error.to_string());
    let (text, url) = match source {
        Source::Text(text) => (text, None),
        Source::Url(url) => {
            call.memory.grow_to(estimate::request(MANIFEST_MAX))?;
            let fetched = timeout_at(call.deadline, fetch(&url, &call.app.settings.reach)).await;
            let fetched = fetched.map_err(|_| Error::invalid("timed out fetching manifest_url"))?;
            (fetched.map_err(invalid)?, Some(url))
        }
    };
    // The tree is gone before the request waits again.
    let reserved = call.memory.bytes();
    call.memory.grow_to(estimate::manifest(&text))?;
    let spec = manifest::spec(collection.kind, &text, url).map_err(invalid);
    call.memory.set(reserved)?;
    spec
}
