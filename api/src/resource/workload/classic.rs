//! Request and response formats of `/v1/pods`, `/v1/services` and `/v1/rcs`.

use http::StatusCode;
use model::workload::{Workload, WorkloadKind, WorkloadSpec};
use serde::{Serialize, Serializer, ser::SerializeMap};
use serde_json::Value as Json;

use super::{
    Collection, PolicyRules,
    operations::{self, WorkloadRef},
    output,
    source::{Source, source},
};
use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::{Fields, Object, Value},
        link,
        patch::{self, Rules},
        reply::Reply,
        time::Timestamp,
    },
};

/// `/v1/pods`
pub(crate) static PODS: Collection = Collection {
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
pub(crate) static SERVICES: Collection = Collection {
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
pub(crate) static RCS: Collection = Collection {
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
const IGNORED: [&str; 17] = [
    "uuid",
    "name",
    "desc",
    "images",
    "labels",
    "status",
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

struct WorkloadResponse<'a> {
    collection: &'static Collection,
    workload: &'a Workload,
    base: &'a str,
    full: bool,
}

/// The replica count if the manifest sets none.
const REPLICAS: u32 = 1;

impl Serialize for WorkloadResponse<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let workload = self.workload;
        let spec = &workload.spec;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("uuid", &workload.id.uuid())?;
        map.serialize_entry("name", &spec.name)?;
        map.serialize_entry("bay_uuid", &workload.cluster.uuid())?;
        map.serialize_entry("labels", &spec.labels)?;
        match self.collection.kind {
            WorkloadKind::Pod => {
                map.serialize_entry("desc", &None::<&str>)?;
                map.serialize_entry("images", &spec.images)?;
                map.serialize_entry("status", workload.status().word())?;
                map.serialize_entry("host", &workload.host)?;
            }
            WorkloadKind::Service => {
                let ports: Vec<Json> = spec.ports.iter().filter_map(|port| serde_json::from_str(port).ok()).collect();
                map.serialize_entry("selector", &spec.selector)?;
                map.serialize_entry("ip", &workload.address)?;
                map.serialize_entry("ports", &ports)?;
            }
            WorkloadKind::ReplicationController => {
                map.serialize_entry("images", &spec.images)?;
                map.serialize_entry("replicas", &spec.replicas.unwrap_or(REPLICAS))?;
            }
        }
        map.serialize_entry("links", &link::links(self.base, self.collection.name, workload.id))?;
        if self.full {
            map.serialize_entry("manifest", &spec.manifest)?;
            map.serialize_entry("manifest_url", &spec.manifest_url)?;
            map.serialize_entry("created_at", &Timestamp(workload.created_ms))?;
            map.serialize_entry("updated_at", &workload.updated_ms.map(Timestamp))?;
        }
        map.end()
    }
}

fn reply(call: &Call<'_>, collection: &'static Collection, status: StatusCode, workload: &Workload) -> Result<Reply, Error> {
    let response = WorkloadResponse { collection, workload, base: &call.base, full: true };
    Ok(Reply::json(status, &response)?.revision(workload.revision))
}

async fn listing(call: &Call<'_>, collection: &'static Collection, rule: &str, full: bool) -> Result<Reply, Error> {
    let (workloads, pager) = operations::list(call, collection, rule, call.query.get("bay_ident")).await?;
    pager.reply(call, collection.name, &workloads, |workload| WorkloadResponse { collection, workload, base: &call.base, full })
}

/// Identifies the workload in a request. Depending on its age, a client omits the bay or sends it in the path or the query.
fn reference<'c>(call: &'c Call<'_>) -> WorkloadRef<'c> {
    let second = Some(call.param(1)).filter(|bay| !bay.is_empty());
    WorkloadRef { name: call.param(0), cluster: second.or_else(|| call.query.get("bay_ident")) }
}

/// `GET /v1/<collection>`
pub(crate) async fn list(call: &Call<'_>, collection: &'static Collection) -> Result<Reply, Error> {
    listing(call, collection, collection.rules.get_all, false).await
}

/// `GET /v1/<collection>/detail`
pub(crate) async fn detail(call: &Call<'_>, collection: &'static Collection) -> Result<Reply, Error> {
    listing(call, collection, collection.rules.detail, true).await
}

/// `GET /v1/<collection>/{id}` and `GET /v1/<collection>/{id}/{bay}`
pub(crate) async fn show(call: &Call<'_>, collection: &'static Collection) -> Result<Reply, Error> {
    reply(call, collection, StatusCode::OK, &operations::show(call, collection, &reference(call)).await?)
}

/// Reads the cluster and the manifest of a new workload.
fn read_new(fields: &mut Fields) -> (String, Option<Source>) {
    fields.ignore(&IGNORED);
    let cluster = if fields.has("cluster_uuid") && !fields.has("bay_uuid") { "cluster_uuid" } else { "bay_uuid" };
    (fields.required(cluster), source(fields))
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read_new(fields);
}

/// `POST /v1/<collection>`
pub(crate) async fn create(call: &Call<'_>, collection: &'static Collection) -> Result<Reply, Error> {
    let mut fields = call.fields()?;
    let (cluster, source) = read_new(&mut fields);
    fields.finish()?;
    let source = source.ok_or_else(|| Error::invalid("one of manifest and manifest_url is mandatory"))?;
    let created = operations::create(call, collection, &cluster, source).await?;
    let href = link::href(&call.base, collection.name, created.workload.id);
    Ok(reply(call, collection, StatusCode::CREATED, &created.workload)?.location(&href).replayed(created.replayed))
}

/// `PATCH /v1/<collection>/{id}`: only the manifest can change.
pub(crate) async fn update(call: &Call<'_>, collection: &'static Collection) -> Result<Reply, Error> {
    let changed = operations::update(call, collection, &reference(call), |spec| patched(call, collection, spec)).await;
    let changed = changed.map_err(|error| rules(collection).prefer_malformed(&call.body, error))?;
    Ok(reply(call, collection, StatusCode::OK, &changed.workload)?.replayed(changed.replayed))
}

/// `DELETE /v1/<collection>/{id}`: responds when the workload is gone, or when the wait times out.
pub(crate) async fn delete(call: &Call<'_>, collection: &'static Collection) -> Result<Reply, Error> {
    let replayed = operations::delete(call, collection, &reference(call)).await?;
    Ok(Reply::nothing().replayed(replayed))
}

#[derive(Serialize)]
struct Output {
    output: String,
}

/// `GET /v1/pods/{pod}/logs?container=`
pub(crate) async fn logs(call: &Call<'_>, collection: &'static Collection) -> Result<Reply, Error> {
    Reply::ok(&Output { output: output::logs(call, collection, &reference(call), call.query.get("container")).await? })
}

/// `PUT /v1/pods/{pod}/execute?command=&container=`
pub(crate) async fn execute(call: &Call<'_>, collection: &'static Collection) -> Result<Reply, Error> {
    call.no_body()?;
    let command = call.query.get("command").filter(|command| !command.trim().is_empty());
    let command = command.ok_or_else(|| Error::invalid("command is mandatory: ?command=<command line>"))?.to_owned();
    Reply::ok(&Output { output: output::execute(call, collection, &reference(call), (call.query.get("container"), command)).await? })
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
    [("manifest", Value::Text(spec.manifest.clone())), ("manifest_url", url)].map(|(name, value)| (name.to_owned(), value)).into()
}
