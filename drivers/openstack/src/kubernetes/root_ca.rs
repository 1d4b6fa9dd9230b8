//! The ConfigMap `kube-root-ca.crt`, through which the controller manager gives the cluster's CA to the pods
//! of each namespace.

use drivers_core::{Error, limit, untrusted::select::Fields};
use drivers_engines::kubernetes::{
    client::{Payload, with_timeout},
    lenient,
    list::list_all,
};
use futures::{StreamExt as _, stream};
use http::Method;
use input::percent::encoded;
use serde_json::{Value, json};

use super::{api::Api, objects::ConfigMap};

const NAME: &str = "kube-root-ca.crt";
/// During a rotation, the text has several certificates.
const FIELDS: Fields = Fields {
    max_text: 32 << 10,
    ..Fields::new(&[&["metadata", "namespace", "resourceVersion", "data", "ca.crt"]])
};
/// The most ConfigMaps that one call changes, and how many at a time.
const MAX_PATCHES: usize = 100;
const CONCURRENCY: usize = 8;

fn path(namespace: &str) -> String {
    format!("/api/v1/namespaces/{}/configmaps/{NAME}", encoded(namespace))
}

/// A ConfigMap that lacks the CA.
struct Outdated {
    namespace: String,
    version: String,
}

impl Outdated {
    fn of(map: &ConfigMap, ca: &str) -> Option<Self> {
        let published = map.data.get("ca.crt").map_or("", String::as_str);
        if published.contains(ca.trim()) {
            return None;
        }
        // The tenant decides the length of these.
        Some(Self {
            namespace: format!("{:.63}", map.metadata.namespace),
            version: format!("{:.63}", map.metadata.resource_version),
        })
    }

    /// After a webhook's outage, the controller's backoff can last as long again. Any change of the ConfigMap
    /// makes it retry at once.
    async fn retry(self, api: &Api<'_>) -> Result<(), Error> {
        let patch = Payload::Merge(json!({"metadata": {"annotations": {"jeroboam.retry": self.version}}}));
        api.send(Method::PATCH, &path(&self.namespace), &patch).await
    }
}

/// Fails unless new pods in the namespace would get `ca`.
pub(super) async fn require(api: &Api<'_>, namespace: &str, ca: &str) -> Result<(), Error> {
    // Without this ConfigMap no pod starts, and it is created with the current CA.
    let Some(map) = api.read::<ConfigMap>(&path(namespace)).await? else { return Ok(()) };
    let Some(outdated) = Outdated::of(&map, ca) else { return Ok(()) };
    let cause = match outdated.retry(api).await {
        Ok(()) => String::new(),
        Err(error) => format!(": {error}"),
    };
    Err(Error::State(format!("the controller manager has not published the CA in {namespace}{cause}")))
}

/// Makes the controller retry in all namespaces, and names the ConfigMaps that lack `ca`. Errors are only
/// logged, because the controller gets there by itself in the end. Without a list, any namespace may lack it.
pub(super) async fn retry_everywhere(api: &Api<'_>, ca: &str) -> Vec<String> {
    let path = format!("/api/v1/configmaps?fieldSelector=metadata.name%3D{NAME}&");
    let mut names = vec![format!("*/{NAME}")];
    let retries = async {
        let if_outdated = |object: &Value| Outdated::of(&lenient::read(object), ca);
        let mut outdated = list_all(&api.client, &path, FIELDS, if_outdated).await?;
        names = Vec::from_iter(outdated.iter().map(|map| format!("{}/{NAME}", map.namespace)));
        outdated.truncate(MAX_PATCHES);
        let results: Vec<_> =
            stream::iter(outdated).map(|map| map.retry(api)).buffer_unordered(CONCURRENCY).collect().await;
        for result in results {
            result?;
        }
        Ok(())
    };
    if let Err(error) = with_timeout(limit::LOOK, "update its namespaces", Box::pin(retries)).await {
        let cluster = api.desired.id;
        tracing::warn!(%cluster, %error, "failed to request the CA's publication in every namespace");
    }
    names
}
