//! Restarts the pods of `kube-system` and of the add-ons, because most programs read the cluster's CA only
//! when they start.
//!
//! Each Deployment, DaemonSet and StatefulSet gets the operation's ID as an annotation of its pod template,
//! so a repeated call changes nothing, and its controller replaces the pods at its own pace. The owner waits
//! for as long as that makes progress.

use std::{collections::BTreeSet, time::Duration};

use drivers_core::{Error, limit};
use drivers_engines::kubernetes::client::Payload;
use http::Method;
use input::percent::encoded;
use model::cluster_secrets::Purpose;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{api::Api, root_ca};
use crate::{
    base::text::summary,
    records::{head::Restarts, state::State},
};
const KINDS: [&str; 3] = ["daemonsets", "deployments", "statefulsets"];
/// The wait ends after this time without progress.
const PATIENCE_MS: u64 = 180_000;
/// Small pages, because a tenant decides the size of the objects.
const PAGE_SIZE: usize = 10;
const MAX_PAGES: usize = 50;
pub(crate) const POLL: Duration = Duration::from_secs(2);

#[derive(Default, Deserialize)]
#[serde(default)]
struct Page {
    metadata: Metadata,
    items: Option<Vec<Workload>>,
}

/// Every field but the name is small, and an item without a name is an error, so a page takes little more
/// memory than its text.
#[derive(Deserialize)]
struct Workload {
    metadata: Identity,
    spec: Spec,
    #[serde(default)]
    status: Status,
}

#[derive(Deserialize)]
struct Identity {
    name: String,
    #[serde(default)]
    generation: u64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Spec {
    replicas: Option<u32>,
    template: Template,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Template {
    metadata: Metadata,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    r#continue: String,
    annotations: Annotations,
}

#[derive(Default, Serialize, Deserialize)]
struct Annotations {
    #[serde(default, rename = "jeroboam.restart")]
    operation: String,
}

/// The aliases are a DaemonSet's names.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    observed_generation: u64,
    #[serde(alias = "desiredNumberScheduled")]
    replicas: u32,
    #[serde(alias = "updatedNumberScheduled")]
    updated_replicas: u32,
    #[serde(alias = "numberAvailable")]
    available_replicas: u32,
}

impl Workload {
    /// Counts the pods that are old or not yet available.
    fn remaining(&self, is_patched: bool) -> u64 {
        let status = &self.status;
        let all = status.replicas.max(self.spec.replicas.unwrap_or_default());
        let is_observed = is_patched && status.observed_generation >= self.metadata.generation;
        all.saturating_sub(if is_observed {
            status.updated_replicas.min(status.available_replicas)
        } else {
            0
        })
        .into()
    }
}

/// Returns `kube-system` and the namespaces in the add-ons' manifest, those of an operator's workloads
/// included.
fn namespaces(manifest: &str) -> Vec<&str> {
    let named = manifest
        .lines()
        .filter_map(|line| line.strip_prefix("addon "))
        .flat_map(|line| line.split(' ').skip(1).take(2));
    // kube-proxy comes first, because the others' changes may need a webhook.
    ["kube-system"]
        .into_iter()
        .chain(BTreeSet::from_iter(named.filter(|namespace| !["-", "kube-system"].contains(namespace))))
        .collect()
}

async fn list(api: &Api<'_>, path: &str) -> Result<Vec<Workload>, Error> {
    let mut workloads = Vec::new();
    let mut position = String::new();
    for _ in 0..MAX_PAGES {
        let bytes = api
            .client
            .bytes(Method::GET, &format!("{path}?limit={PAGE_SIZE}&continue={position}"), &Payload::Nothing)
            .await?;
        let page: Page = serde_json::from_slice(&bytes)
            .map_err(|error| Error::Broken(format!("invalid response to {path}: {error}")))?;
        let items = page.items.unwrap_or_default();
        let is_large = |item: &Workload| {
            item.metadata.name.len().max(item.spec.template.metadata.annotations.operation.len()) > 253
        };
        if workloads.len() + items.len() > PAGE_SIZE * MAX_PAGES || items.iter().any(is_large) {
            break;
        }
        workloads.extend(items);
        if page.metadata.r#continue.is_empty() {
            return Ok(workloads);
        }
        position = encoded(&page.metadata.r#continue).to_string();
    }
    Err(Error::Refused(format!("{path} has more than {} objects, or overlong names", PAGE_SIZE * MAX_PAGES)))
}

/// Annotates the workloads that lack the annotation, and returns those that are not done, each with its
/// remaining pods. A namespace that lacks `ca` counts as one pod.
async fn pass(
    api: &Api<'_>,
    manifest: &str,
    restarts: &mut Restarts,
    ca: Option<&str>,
) -> Result<Vec<(String, u64)>, Error> {
    let operation = restarts.operation.as_str();
    let patch = Payload::Merge(json!({
        "spec": {"template": {"metadata": {"annotations": Annotations { operation: operation.to_owned() }}}},
    }));
    let mut remaining = Vec::new();
    if let Some(ca) = ca.filter(|_| !restarts.is_published) {
        remaining.extend(
            root_ca::retry_everywhere(api, ca).await.into_iter().map(|name| (format!("the CA in {name}"), 1)),
        );
        restarts.is_published = remaining.is_empty();
    }
    for namespace in namespaces(manifest) {
        if let Some(ca) = ca.filter(|_| !restarts.is_published) {
            root_ca::require(api, namespace, ca).await?;
        }
        for kind in KINDS {
            let path = format!("/apis/apps/v1/namespaces/{namespace}/{kind}");
            for workload in list(api, &path).await? {
                let name = &workload.metadata.name;
                let is_patched = workload.spec.template.metadata.annotations.operation == operation;
                if !is_patched {
                    api.send(Method::PATCH, &format!("{path}/{}", encoded(name)), &patch).await?;
                }
                remaining.push((format!("{namespace}/{name}"), workload.remaining(is_patched)));
            }
        }
    }
    remaining.retain(|(_, pods)| *pods > 0);
    Ok(remaining)
}

/// Makes one pass, once new pods would get `ca`. Returns whether the wait has ended, and fails if the
/// restarts cannot be requested.
pub(crate) async fn advance(
    state: &mut State,
    api: &Api<'_>,
    operation: &str,
    ca: Option<&str>,
    now_ms: u64,
) -> Result<bool, Error> {
    let mut restarts = match state.head.restarts.clone().filter(|restarts| restarts.operation == operation) {
        Some(Restarts { waiting: None, .. }) => return Ok(true),
        Some(restarts) => restarts,
        None => Restarts { operation: operation.to_owned(), progress_ms: now_ms, ..Restarts::default() },
    };
    let manifest = &state.require_config()?.addons.manifest;
    let remaining = match tokio::time::timeout(limit::CHANGE, pass(api, manifest, &mut restarts, ca)).await {
        Ok(Ok(remaining)) => Ok(remaining),
        Ok(Err(error)) => Err(format!("{:.300}", error.to_string())),
        Err(_) => Err("timed out".to_owned()),
    };
    if let Ok(remaining) = &remaining {
        let pods = remaining.iter().map(|(_, pods)| pods).sum::<u64>();
        if restarts.fewest.is_none_or(|fewest| pods < fewest) {
            restarts.fewest = Some(pods);
            restarts.progress_ms = now_ms;
        }
    }
    let is_stalled = now_ms.saturating_sub(restarts.progress_ms) >= PATIENCE_MS;
    let names = remaining.map(|remaining| summary(remaining.into_iter().map(|(name, _)| name), ", "));
    restarts.waiting = match names {
        Err(error) if is_stalled => {
            return Err(Error::Refused(format!("failed to restart the system pods and add-ons: {error}")));
        }
        Ok(names) if names.is_empty() => None,
        // A workload that was broken before must not block the operation. Its controller goes on trying.
        Ok(names) if is_stalled => {
            let cluster = api.desired.id;
            tracing::warn!(%cluster, workloads = names, "no longer waiting for pods to restart");
            None
        }
        Ok(waiting) | Err(waiting) => Some(waiting),
    };
    let has_ended = restarts.waiting.is_none();
    state.head.restarts = Some(restarts);
    Ok(has_ended)
}

/// Makes one pass after a restore, because the snapshot's pods may have started with the CA of its time. The
/// inner result is that of [`advance`].
pub(crate) async fn advance_after_restore(
    state: &mut State,
    api: &Api<'_>,
    operation: &str,
) -> Result<Result<bool, Error>, Error> {
    let authority = api.desired.authorities.open(Purpose::Cluster).await?;
    let store = api.desired.ledger.store()?;
    // Each master has its own renewed certificate of an expired CA.
    let ca = (!authority.has_expired(store.wall_ms())).then(|| authority.certificate_pem());
    let restarted = advance(state, api, operation, ca, store.now_ms()).await;
    if let Some(restore) = &mut state.head.restore
        && !matches!(restarted, Ok(false))
    {
        restore.is_unfinished = false;
    }
    Ok(restarted)
}

/// Describes the restarts that an operation is waiting for.
pub(crate) fn awaited(state: &State, operation: &str) -> Option<String> {
    let restarts = state.head.restarts.as_ref().filter(|restarts| restarts.operation == operation)?;
    Some(format!("waiting for pods to restart: {}", restarts.waiting.as_ref()?))
}
