//! Writes a cluster's Secrets again, so that the current key encrypts them.
//!
//! The API server stores a Secret that another key has encrypted even if a patch changes nothing.

use drivers_core::{Error, limit};
use drivers_engines::kubernetes::client::{Payload, with_timeout};
use futures::future::join_all;
use http::Method;
use input::percent::encoded;
use serde::Deserialize;
use serde_json::json;

use super::api::Api;

/// Small pages, because a Secret may have a megabyte.
const PAGE_SIZE: usize = 10;
/// The longest token for the next page, which the ledger stores.
const MAX_POSITION_BYTES: usize = 2048;
/// Such a Secret holds a token that never expires. The controller manager fills in a missing one.
const TOKEN_TYPE: &str = "kubernetes.io/service-account-token";

#[derive(Deserialize)]
struct Page {
    #[serde(default)]
    metadata: PageMetadata,
    items: Option<Vec<Secret>>,
}

#[derive(Default, Deserialize)]
struct PageMetadata {
    #[serde(default)]
    r#continue: String,
}

#[derive(Deserialize)]
struct Secret {
    metadata: Identity,
    #[serde(default)]
    r#type: String,
}

#[derive(Deserialize)]
struct Identity {
    namespace: String,
    name: String,
}

impl Secret {
    async fn rewrite(&self, api: &Api<'_>) -> Result<(), Error> {
        let Identity { namespace, name } = &self.metadata;
        let path = format!("/api/v1/namespaces/{}/secrets/{}", encoded(namespace), encoded(name));
        let patch = if self.r#type == TOKEN_TYPE { json!({"data": {"token": null}}) } else { json!({}) };
        match api.send(Method::PATCH, &path, &Payload::Merge(patch)).await {
            Ok(()) | Err(Error::Gone(_)) => Ok(()),
            Err(error) => Err(Error::State(format!("{namespace:.63}/{name:.253}: {error}"))),
        }
    }
}

async fn list(api: &Api<'_>, position: &str) -> Result<Page, Error> {
    let path = format!("/api/v1/secrets?limit={PAGE_SIZE}&continue={}", encoded(position));
    let call = api.client.bytes(Method::GET, &path, &Payload::Nothing);
    let bytes = with_timeout(limit::LOOK, "list its Secrets", call).await?;
    // The parser's own message may quote a value.
    let page = serde_json::from_slice::<Page>(&bytes).ok().filter(|page| {
        let count = page.items.as_ref().map_or(0, Vec::len);
        count <= PAGE_SIZE && page.metadata.r#continue.len() <= MAX_POSITION_BYTES
    });
    page.ok_or_else(|| Error::Broken("the list of Secrets is invalid".to_owned()))
}

/// Rewrites the Secrets of the page at `position`, which is empty for the first. Returns that of the next page,
/// if there is one.
pub(crate) async fn rewrite_page(api: &Api<'_>, position: &str) -> Result<Option<String>, Error> {
    let page = match list(api, position).await {
        // A position expires after some minutes, and the list then begins again.
        Err(Error::Broken(reason)) if !position.is_empty() && reason.contains("too old") => {
            return Ok(Some(String::new()));
        }
        listed => listed?,
    };
    for result in join_all(page.items.iter().flatten().map(|secret| secret.rewrite(api))).await {
        result?;
    }
    Ok(Some(page.metadata.r#continue).filter(|next| !next.is_empty()))
}
