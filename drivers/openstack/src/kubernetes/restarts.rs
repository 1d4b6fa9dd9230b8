//! Restarts the pods of `kube-system` and of the add-ons, because most programs read the cluster's CA only
//! when they start. A rotation of all keys includes the tenant's workloads.
//!
//! Each Deployment, DaemonSet and StatefulSet gets the operation's ID as an annotation of its pod template,
//! so a repeated call changes nothing, and its controller replaces the pods at its own pace. The owner waits
//! for as long as that makes progress.

use std::{collections::BTreeSet, time::Duration};

use drivers_core::{Error, limit, untrusted::select::Fields};
use drivers_engines::kubernetes::{client::Payload, list::list_all};
use http::Method;
use input::percent::encoded;
use model::cluster_secrets::Purpose;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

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
const MAX_WORKLOADS: usize = PAGE_SIZE * MAX_PAGES;
/// Kubernetes' limit for the name of an object.
const MAX_NAME_BYTES: usize = 253;
/// The most workloads of the tenant whose restart one pass begins.
const STARTS_PER_PASS: usize = 5;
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
    namespace: String,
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
    spec: PodSpec,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodSpec {
    automount_service_account_token: Option<bool>,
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

/// A workload that is not done, or a namespace that lacks the CA.
struct Unfinished {
    name: String,
    pods: u64,
}

impl Workload {
    /// Returns the last operation that has restarted its pods.
    fn restarted_by(&self) -> &str {
        &self.spec.template.metadata.annotations.operation
    }

    fn has_overlong_name(&self) -> bool {
        self.metadata.name.len() > MAX_NAME_BYTES || self.restarted_by().len() > MAX_NAME_BYTES
    }

    /// Counts the pods that are old or not yet available.
    fn remaining(&self, is_patched: bool) -> u64 {
        let status = &self.status;
        let all = status.replicas.max(self.spec.replicas.unwrap_or_default());
        let is_observed = is_patched && status.observed_generation >= self.metadata.generation;
        // Until the controller has seen the patch, the status counts the old pods as updated.
        let done = if is_observed { status.updated_replicas.min(status.available_replicas) } else { 0 };
        all.saturating_sub(done).into()
    }
}

/// Returns `kube-system` and the namespaces in the add-ons' manifest, those of an operator's workloads
/// included.
fn namespaces(manifest: &str) -> Vec<&str> {
    let mut others = BTreeSet::new();
    for line in manifest.lines() {
        if let Some(fields) = line.strip_prefix("addon ") {
            // The two namespaces follow the add-on's name.
            others.extend(fields.split(' ').skip(1).take(2));
        }
    }
    others.remove("-");
    others.remove("kube-system");
    // kube-proxy comes first, because the others' changes may need a webhook.
    let mut namespaces = vec!["kube-system"];
    namespaces.extend(others);
    namespaces
}

async fn list(api: &Api<'_>, path: &str) -> Result<Vec<Workload>, Error> {
    let mut workloads = Vec::new();
    let mut position = String::new();
    for _ in 0..MAX_PAGES {
        let query = format!("{path}?limit={PAGE_SIZE}&continue={position}");
        let bytes = api.client.bytes(Method::GET, &query, &Payload::Nothing).await?;
        let page: Page = serde_json::from_slice(&bytes)
            .map_err(|error| Error::Broken(format!("invalid response to {path}: {error}")))?;
        let items = page.items.unwrap_or_default();
        if workloads.len() + items.len() > MAX_WORKLOADS || items.iter().any(Workload::has_overlong_name) {
            break;
        }
        workloads.extend(items);
        if page.metadata.r#continue.is_empty() {
            return Ok(workloads);
        }
        position = encoded(&page.metadata.r#continue).to_string();
    }
    Err(Error::Refused(format!("{path} has more than {MAX_WORKLOADS} objects, or overlong names")))
}

/// Returns the patch that restarts a workload's pods.
fn restart_by(operation: &str) -> Payload {
    let annotations = Annotations { operation: operation.to_owned() };
    Payload::Merge(json!({"spec": {"template": {"metadata": {"annotations": annotations}}}}))
}

/// Annotates some more of the workloads outside the `system` namespaces, and returns those that are not done.
async fn pass_of_tenant(
    api: &Api<'_>,
    system: &[&str],
    restarts: &mut Restarts,
    now_ms: u64,
) -> Result<Vec<Unfinished>, Error> {
    const FIELDS: Fields = Fields::new(&[
        &["metadata", "name", "namespace", "generation", "annotations", "jeroboam.restart"],
        &["spec", "replicas", "template", "automountServiceAccountToken"],
        &["status", "observedGeneration", "updatedReplicas", "availableReplicas"],
        &["desiredNumberScheduled", "updatedNumberScheduled", "numberAvailable"],
    ]);
    let read_ca = |object: &Value| {
        let workload = Workload::deserialize(object).ok()?;
        let has_ca = workload.spec.template.spec.automount_service_account_token != Some(false);
        (has_ca && !system.contains(&workload.metadata.namespace.as_str())).then_some(workload)
    };
    let mut started = 0;
    let mut unfinished = Vec::new();
    for kind in KINDS {
        for workload in list_all(&api.client, &format!("/apis/apps/v1/{kind}?"), FIELDS, read_ca).await? {
            let Identity { namespace, name, .. } = &workload.metadata;
            let is_patched = workload.restarted_by() == restarts.operation;
            if !is_patched && started < STARTS_PER_PASS {
                let path =
                    format!("/apis/apps/v1/namespaces/{}/{kind}/{}", encoded(namespace), encoded(name));
                api.send(Method::PATCH, &path, &restart_by(&restarts.operation)).await?;
                started += 1;
                restarts.progress_ms = now_ms;
            }
            // One that has no pods now must not end the wait before its turn.
            let pods = workload.remaining(is_patched).max(u64::from(!is_patched));
            if pods > 0 {
                unfinished.push(Unfinished { name: format!("{namespace:.63}/{name:.253}"), pods });
            }
        }
    }
    Ok(unfinished)
}

/// Annotates the workloads that lack the annotation, and returns those that are not done, each with its
/// remaining pods. A namespace that lacks `ca` counts as one pod.
async fn pass(
    api: &Api<'_>,
    manifest: &str,
    restarts: &mut Restarts,
    ca: Option<&str>,
) -> Result<Vec<Unfinished>, Error> {
    let operation = restarts.operation.as_str();
    let patch = restart_by(operation);
    let mut unfinished = Vec::new();
    if !restarts.is_published
        && let Some(ca) = ca
    {
        for name in root_ca::retry_everywhere(api, ca).await {
            unfinished.push(Unfinished { name: format!("the CA in {name}"), pods: 1 });
        }
        restarts.is_published = unfinished.is_empty();
    }
    for namespace in namespaces(manifest) {
        if !restarts.is_published
            && let Some(ca) = ca
        {
            root_ca::require(api, namespace, ca).await?;
        }
        for kind in KINDS {
            let path = format!("/apis/apps/v1/namespaces/{namespace}/{kind}");
            for workload in list(api, &path).await? {
                let name = &workload.metadata.name;
                let is_patched = workload.restarted_by() == operation;
                if !is_patched {
                    api.send(Method::PATCH, &format!("{path}/{}", encoded(name)), &patch).await?;
                }
                let pods = workload.remaining(is_patched);
                if pods > 0 {
                    unfinished.push(Unfinished { name: format!("{namespace}/{name}"), pods });
                }
            }
        }
    }
    Ok(unfinished)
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
    let mut restarts = match &state.head.restarts {
        Some(begun) if begun.operation == operation => {
            if begun.waiting.is_none() {
                return Ok(true);
            }
            begun.clone()
        }
        _ => Restarts { operation: operation.to_owned(), progress_ms: now_ms, ..Restarts::default() },
    };
    let manifest = &state.require_config()?.addons.manifest;
    let rotation = state.head.rotation.as_ref().filter(|rotation| rotation.operation == operation);
    let includes_tenant = rotation.is_some_and(|rotation| rotation.keys.is_some());
    let passes = async {
        let mut unfinished = pass(api, manifest, &mut restarts, ca).await?;
        if includes_tenant {
            unfinished.extend(pass_of_tenant(api, &namespaces(manifest), &mut restarts, now_ms).await?);
        }
        Ok::<_, Error>(unfinished)
    };
    let passed = tokio::time::timeout(limit::CHANGE, Box::pin(passes)).await;
    let outcome = match passed {
        Ok(Ok(unfinished)) => Ok(unfinished),
        Ok(Err(error)) => Err(format!("{:.300}", error.to_string())),
        Err(_) => Err("timed out".to_owned()),
    };
    if let Ok(unfinished) = &outcome {
        let pods = unfinished.iter().map(|workload| workload.pods).sum::<u64>();
        if restarts.fewest.is_none_or(|fewest| pods < fewest) {
            restarts.fewest = Some(pods);
            restarts.progress_ms = now_ms;
        }
    }
    let is_stalled = now_ms.saturating_sub(restarts.progress_ms) >= PATIENCE_MS;
    restarts.waiting = match outcome {
        Err(error) if is_stalled => {
            let pods = if includes_tenant { "the workloads" } else { "the system pods and add-ons" };
            return Err(Error::Refused(format!("failed to restart {pods}: {error}")));
        }
        Err(error) => Some(error),
        Ok(unfinished) if unfinished.is_empty() => None,
        Ok(unfinished) => {
            let names = summary(unfinished.into_iter().map(|workload| workload.name), ", ");
            // A workload that was broken before must not block the operation. Its controller goes on trying.
            if is_stalled {
                let cluster = api.desired.id;
                tracing::warn!(%cluster, workloads = names, "no longer waiting for pods to restart");
                restarts.abandoned = includes_tenant.then_some(names);
                None
            } else {
                Some(names)
            }
        }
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
    let ca = if authority.has_expired(store.wall_ms()) { None } else { Some(authority.certificate_pem()) };
    let restarted = advance(state, api, operation, ca, store.now_ms()).await;
    let is_waiting = matches!(restarted, Ok(false));
    if !is_waiting && let Some(restore) = &mut state.head.restore {
        restore.is_unfinished = false;
    }
    Ok(restarted)
}

/// Describes the restarts that an operation is waiting for.
pub(crate) fn awaited(state: &State, operation: &str) -> Option<String> {
    let restarts = state.head.restarts.as_ref().filter(|restarts| restarts.operation == operation)?;
    Some(format!("waiting for pods to restart: {}", restarts.waiting.as_ref()?))
}

/// Tells the user of the workloads that an operation has not been able to restart.
pub(crate) fn abandoned(state: &State, operation: &str) -> Option<String> {
    let restarts = state.head.restarts.as_ref().filter(|restarts| restarts.operation == operation)?;
    let names = restarts.abandoned.as_ref()?;
    Some(format!("the restart of {names} has not ended; delete their old pods if those call the API"))
}
