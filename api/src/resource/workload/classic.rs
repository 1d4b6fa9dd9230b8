//! Request and response formats of `/v1/pods`, `/v1/services` and `/v1/rcs`.

use std::collections::BTreeMap;

use model::workload::{Workload, WorkloadKind, WorkloadSpec};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value as Json;
use uuid::Uuid;

use super::{
    Collection, PolicyRules,
    operations::{self, WorkloadRef},
    output,
    problem::Problem,
    source::{Source, source},
};
use crate::{
    error::Error,
    resource::container::{classic::Output, collected::Executed},
    rest::{
        call::Call,
        decode::{Fields, Object, Value},
        link::{self, Links},
        listing::{Listed, Listing},
        patch::{self, Rules},
        reply::{NoContent, Reply},
        time::Timestamp,
    },
};

/// `/v1/pods`
static PODS: Collection = Collection {
    kind: WorkloadKind::Pod,
    noun: "pod",
    name: "pods",
    rules: PolicyRules {
        create: "pod:create",
        delete: "pod:delete",
        detail: "pod:detail",
        get: "pod:get",
        get_all: "pod:get_all",
        update: "pod:update",
    },
    internal: &["bay_uuid", "name", "labels", "images", "status", "host", "desc"],
};

/// `/v1/services`: Kubernetes services. Jeroboam's own services are at `/v1/mservices`.
static SERVICES: Collection = Collection {
    kind: WorkloadKind::Service,
    noun: "service",
    name: "services",
    rules: PolicyRules {
        create: "service:create",
        delete: "service:delete",
        detail: "service:detail",
        get: "service:get",
        get_all: "service:get_all",
        update: "service:update",
    },
    internal: &["bay_uuid", "name", "labels", "selector", "ports", "ip"],
};

/// `/v1/rcs`: replication controllers.
static RCS: Collection = Collection {
    kind: WorkloadKind::ReplicationController,
    noun: "rc",
    name: "rcs",
    rules: PolicyRules {
        create: "rc:create",
        delete: "rc:delete",
        detail: "rc:detail",
        get: "rc:get",
        get_all: "rc:get_all",
        update: "rc:update",
    },
    internal: &["bay_uuid", "name", "labels", "images", "replicas", "selector"],
};

/// Response fields that clients echo back; they are ignored.
const IGNORED: [&str; 18] = [
    "uuid",
    "name",
    "desc",
    "images",
    "labels",
    "status",
    "problem",
    "host",
    "selector",
    "ip",
    "port",
    "ports",
    "replicas",
    "links",
    "created_at",
    "updated_at",
    "project_id",
    "user_id",
];

/// The replica count if the manifest sets none.
const REPLICAS: u32 = 1;

/// The response fields that only one kind of workload has. The type also selects a handler's collection, and
/// names its schemas.
pub(crate) trait KindFields: Serialize {
    const COLLECTION: &'static Collection;

    fn new(workload: &Workload) -> Self;
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Pod {
    desc: Option<&'static str>,
    images: Vec<String>,
    status: &'static str,
    host: Option<String>,
}

impl KindFields for Pod {
    const COLLECTION: &'static Collection = &PODS;

    fn new(workload: &Workload) -> Self {
        let spec = &workload.spec;
        Self {
            desc: None,
            images: spec.images.clone(),
            status: workload.status().word(),
            host: workload.host.clone(),
        }
    }
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct KubernetesService {
    selector: BTreeMap<String, String>,
    ip: Option<String>,
    ports: Vec<Json>,
}

impl KindFields for KubernetesService {
    const COLLECTION: &'static Collection = &SERVICES;

    fn new(workload: &Workload) -> Self {
        let spec = &workload.spec;
        Self {
            selector: spec.selector.clone(),
            ip: workload.address.clone(),
            ports: spec.ports.iter().filter_map(|port| serde_json::from_str(port).ok()).collect(),
        }
    }
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct ReplicationController {
    images: Vec<String>,
    replicas: u32,
}

impl KindFields for ReplicationController {
    const COLLECTION: &'static Collection = &RCS;

    fn new(workload: &Workload) -> Self {
        let spec = &workload.spec;
        Self { images: spec.images.clone(), replicas: spec.replicas.unwrap_or(REPLICAS) }
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "{K}Row")]
pub(crate) struct WorkloadRow<'a, K> {
    uuid: Uuid,
    name: &'a str,
    bay_uuid: Uuid,
    labels: &'a BTreeMap<String, String>,
    #[serde(flatten)]
    kind: K,
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<Problem>,
    links: Links<'a>,
}

impl<'a, K: KindFields> WorkloadRow<'a, K> {
    fn new(workload: &'a Workload, base: &'a str) -> Self {
        Self {
            uuid: workload.id.uuid(),
            name: &workload.spec.name,
            bay_uuid: workload.cluster.uuid(),
            labels: &workload.spec.labels,
            kind: K::new(workload),
            problem: Problem::of(workload),
            links: link::links(base, K::COLLECTION.name, workload.id.uuid()),
        }
    }
}

impl<K: KindFields> Listed for WorkloadRow<'_, K> {
    const KEY: &'static str = K::COLLECTION.name;
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "{K}")]
pub(crate) struct WorkloadResponse<'a, K> {
    #[serde(flatten)]
    row: WorkloadRow<'a, K>,
    manifest: &'a str,
    manifest_url: Option<&'a str>,
    created_at: Timestamp,
    updated_at: Option<Timestamp>,
}

impl<'a, K: KindFields> WorkloadResponse<'a, K> {
    fn new(workload: &'a Workload, base: &'a str) -> Self {
        Self {
            row: WorkloadRow::new(workload, base),
            manifest: &workload.spec.manifest,
            manifest_url: workload.spec.manifest_url.as_deref(),
            created_at: Timestamp(workload.created_ms),
            updated_at: workload.updated_ms.map(Timestamp),
        }
    }
}

impl<K: KindFields> Listed for WorkloadResponse<'_, K> {
    const KEY: &'static str = K::COLLECTION.name;
}

fn reply<K: KindFields, const STATUS: u16>(
    call: &Call<'_>,
    workload: &Workload,
) -> Result<Reply<WorkloadResponse<'static, K>, STATUS>, Error> {
    Ok(Reply::json(&WorkloadResponse::new(workload, &call.base))?.revision(workload.revision))
}

/// Identifies the workload in a request. Depending on its age, a client omits the bay or sends it in the path
/// or the query.
fn reference<'c>(call: &'c Call<'_>) -> WorkloadRef<'c> {
    let second = Some(call.param(1)).filter(|bay| !bay.is_empty());
    WorkloadRef { name: call.param(0), cluster: second.or_else(|| call.named_cluster()) }
}

/// Returns the pod of a route whose second parameter is no bay.
pub(crate) fn find_pod(
    call: &Call<'_>,
    view: &(impl model::View + ?Sized),
    rule: &str,
) -> Result<Workload, Error> {
    let reference = WorkloadRef { name: call.param(0), cluster: call.named_cluster() };
    operations::named(call, &PODS, &reference, view, rule)
}

/// `GET /v1/<collection>`
pub(crate) async fn list<K: KindFields>(
    call: &Call<'_>,
) -> Result<Reply<Listing<WorkloadRow<'static, K>>>, Error> {
    let (workloads, pager) =
        operations::list(call, K::COLLECTION, K::COLLECTION.rules.get_all, call.named_cluster()).await?;
    pager.reply(call, &workloads, |workload| WorkloadRow::new(workload, &call.base)).await
}

/// `GET /v1/<collection>/detail`
pub(crate) async fn detail<K: KindFields>(
    call: &Call<'_>,
) -> Result<Reply<Listing<WorkloadResponse<'static, K>>>, Error> {
    let (workloads, pager) =
        operations::list(call, K::COLLECTION, K::COLLECTION.rules.detail, call.named_cluster()).await?;
    pager.reply(call, &workloads, |workload| WorkloadResponse::new(workload, &call.base)).await
}

/// `GET /v1/<collection>/{id}` and `GET /v1/<collection>/{id}/{bay}`
pub(crate) async fn show<K: KindFields>(
    call: &Call<'_>,
) -> Result<Reply<WorkloadResponse<'static, K>>, Error> {
    reply(call, &operations::show(call, K::COLLECTION, &reference(call)).await?)
}

/// Reads the cluster and the manifest of a new workload.
fn read_new(fields: &mut Fields) -> (String, Option<Source>) {
    fields.ignore(&IGNORED);
    let cluster =
        if fields.has("cluster_uuid") && !fields.has("bay_uuid") { "cluster_uuid" } else { "bay_uuid" };
    (fields.required(cluster), source(fields))
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read_new(fields);
}

/// `POST /v1/<collection>`
pub(crate) async fn create<K: KindFields>(
    call: &Call<'_>,
) -> Result<Reply<WorkloadResponse<'static, K>, 201>, Error> {
    let mut fields = call.fields()?;
    let (cluster, source) = read_new(&mut fields);
    fields.finish()?;
    let source = source.ok_or_else(|| Error::invalid("one of manifest and manifest_url is mandatory"))?;
    let created = operations::create(call, K::COLLECTION, &cluster, source).await?;
    let href = link::href(&call.base, K::COLLECTION.name, created.workload.id);
    Ok(reply(call, &created.workload)?.location(&href).replayed(created.replayed))
}

/// `PATCH /v1/<collection>/{id}`: only the manifest can change.
pub(crate) async fn update<K: KindFields>(
    call: &Call<'_>,
) -> Result<Reply<WorkloadResponse<'static, K>>, Error> {
    let changed =
        operations::update(call, K::COLLECTION, &reference(call), |spec| patched(call, K::COLLECTION, spec))
            .await;
    let changed = changed.map_err(|error| rules(K::COLLECTION).prefer_malformed(&call.body, error))?;
    Ok(reply(call, &changed.workload)?.replayed(changed.replayed))
}

/// `DELETE /v1/<collection>/{id}`: responds when the workload is gone, or when the wait times out.
pub(crate) async fn delete<K: KindFields>(call: &Call<'_>) -> Result<NoContent, Error> {
    let replayed = operations::delete(call, K::COLLECTION, &reference(call)).await?;
    Ok(Reply::nothing().replayed(replayed))
}

/// `GET /v1/pods/{pod}/logs?container=`
pub(crate) async fn logs(call: &Call<'_>) -> Result<Reply<Output>, Error> {
    let output = output::logs(call, &PODS, &reference(call), call.query.get("container")).await?;
    Reply::json(&output)
}

/// `PUT /v1/pods/{pod}/execute?command=&container=`
pub(crate) async fn execute(call: &Call<'_>) -> Result<Reply<Executed>, Error> {
    call.no_body()?;
    let command = call.query.get("command").filter(|command| !command.trim().is_empty());
    let command =
        command.ok_or_else(|| Error::invalid("command is mandatory: ?command=<command line>"))?.to_owned();
    let container = call.query.get("container");
    let executed = output::execute(call, &PODS, &reference(call), container, command).await?;
    Reply::json(&executed)
}

fn rules(collection: &Collection) -> Rules {
    Rules { internal: collection.internal, fixed: &["bay_uuid"], dictionaries: &[] }
}

/// Returns the new manifest source: whichever of the two fields the patch sets.
fn patched(call: &Call<'_>, collection: &Collection, spec: &WorkloadSpec) -> Result<Source, Error> {
    let mut named = Vec::new();
    let mut fields = patch::apply_noting(document(spec), &call.body, &rules(collection), &mut named)?;
    let named = |field: &str| named.iter().any(|name| name == field);
    if !named("manifest") {
        fields.ignore(&["manifest"]);
    }
    if !named("manifest_url") {
        fields.ignore(&["manifest_url"]);
    }
    let source = source(&mut fields);
    fields.finish()?;
    source.ok_or_else(|| Error::invalid("a patch must give another manifest or manifest_url"))
}

fn document(spec: &WorkloadSpec) -> Object {
    let url = Value::text(spec.manifest_url.as_deref());
    [("manifest", Value::Text(spec.manifest.clone())), ("manifest_url", url)]
        .map(|(name, value)| (name.to_owned(), value))
        .into()
}
