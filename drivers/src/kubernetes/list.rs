//! Paginated lists. Their items lack the largest fields that nothing here reads, because parsing those would be most of a poll's cost.

use std::fmt;

use http::Method;
use input::percent::encoded;
use serde::{
    Deserialize, Deserializer,
    de::{IgnoredAny, MapAccess, Visitor},
};
use serde_json::{Map, Value};

use crate::{
    error::Error,
    kubernetes::{
        client::{Client, Payload},
        error::CallError,
        object::text,
    },
    limit,
};

/// Items per page of a list.
const PAGE_SIZE: usize = 500;
/// Attempts at a list whose continue token expires.
const MAX_RELISTS: u32 = 3;
/// The fields of `metadata` and `status` that are left out.
const UNREAD: [&str; 4] = ["managedFields", "images", "allocatable", "runtimeHandlers"];

/// One page of a list.
#[derive(Deserialize)]
pub(super) struct Page {
    #[serde(default)]
    pub(super) metadata: Value,
    items: Option<Vec<Item>>,
}

#[derive(Deserialize)]
struct Item {
    metadata: Option<Section>,
    #[serde(default)]
    spec: Value,
    status: Option<Section>,
}

/// An object without the fields in [`UNREAD`].
#[derive(Default)]
struct Section(Map<String, Value>);

impl<'de> Deserialize<'de> for Section {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Section {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut fields: A) -> Result<Self, A::Error> {
        while let Some(name) = fields.next_key::<String>()? {
            if UNREAD.contains(&name.as_str()) {
                fields.next_value::<IgnoredAny>()?;
            } else {
                self.0.insert(name, fields.next_value()?);
            }
        }
        Ok(self)
    }
}

impl Page {
    /// Fetches the page that follows `position`, which is empty or `&continue=…`. `path` must end in `?` or `&`.
    pub(super) async fn fetch(client: &Client, path: &str, position: &str) -> Result<Self, CallError> {
        client.parsed(Method::GET, &format!("{path}limit={PAGE_SIZE}{position}"), &Payload::Nothing).await
    }

    pub(super) fn take_items(&mut self) -> impl Iterator<Item = Value> + use<> {
        let section = |section: Option<Section>| section.map_or(Value::Null, |section| section.0.into());
        let object = move |item: Item| [("metadata", section(item.metadata)), ("spec", item.spec), ("status", section(item.status))];
        self.items.take().into_iter().flatten().map(object).map(Value::from_iter)
    }
}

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
        let mut page = Page::fetch(client, path, &next).await?;
        items.extend(page.take_items());
        if items.len() > limit::WORKLOADS {
            return Err(Error::Broken(format!("cannot list more than {} objects of one kind", limit::WORKLOADS)).into());
        }
        match text(&page.metadata, "/continue") {
            Some(more) => next = format!("&continue={}", encoded(more)),
            None => return Ok(items),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn items_lose_only_the_unread_fields() {
        let items = |page: Value| serde_json::from_str::<Page>(&page.to_string()).map(|mut page| Vec::from_iter(page.take_items())).ok();
        let kept = json!({"metadata": {"labels": {"images": "a"}}, "spec": {"images": 1}, "status": {"phase": "Running"}});
        let mut whole = kept.clone();
        (whole["metadata"]["managedFields"], whole["status"]["images"]) = (json!([{"manager": "kubelet"}]), json!([{"names": ["a"]}]));
        assert_eq!(items(json!({"items": [whole]})), Some(vec![kept]));
        assert_eq!(items(json!({"items": [{"status": null}]})), Some(vec![json!({"metadata": null, "spec": null, "status": null})]));
        assert_eq!(items(json!({"items": null})), Some(Vec::new()));
        assert_eq!(items(json!({"items": [{"status": "Failure"}]})), None);
    }
}
