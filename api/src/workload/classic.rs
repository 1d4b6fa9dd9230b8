//! The three collections on the wire: what is read from requests, and what is answered; each kind has the fields that its clients know.

use http::StatusCode;
use model::workload::{Workload, WorkloadKind, WorkloadWish};
use serde::{Serialize, Serializer, ser::SerializeMap};
use serde_json::Value as Json;

use super::{
    Collection,
    operations::{self, About},
    output,
    source::{Source, source},
};
use crate::{
    call::Call,
    decode::{Fields, Object, Value},
    error::Error,
    link,
    patch::{self, Rules},
    reply::Reply,
    time::Shown,
};

/// Fields that answers have and that clients send back without effect.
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

struct Shape<'a> {
    collection: &'static Collection,
    workload: &'a Workload,
    base: &'a str,
    full: bool,
}

/// Pods that a controller keeps when its manifest does not say.
const REPLICAS: u32 = 1;

impl Serialize for Shape<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let workload = self.workload;
        let wish = &workload.wish;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("uuid", &workload.id.uuid())?;
        map.serialize_entry("name", &wish.name)?;
        map.serialize_entry("bay_uuid", &workload.cluster.uuid())?;
        map.serialize_entry("labels", &wish.labels)?;
        match self.collection.kind {
            WorkloadKind::Pod => {
                map.serialize_entry("desc", &None::<&str>)?;
                map.serialize_entry("images", &wish.images)?;
                map.serialize_entry("status", workload.status().word())?;
                map.serialize_entry("host", &workload.host)?;
            }
            WorkloadKind::Service => {
                let ports: Vec<Json> = wish.ports.iter().filter_map(|port| serde_json::from_str(port).ok()).collect();
                map.serialize_entry("selector", &wish.selector)?;
                map.serialize_entry("ip", &workload.address)?;
                map.serialize_entry("ports", &ports)?;
            }
            WorkloadKind::ReplicationController => {
                map.serialize_entry("images", &wish.images)?;
                map.serialize_entry("replicas", &wish.replicas.unwrap_or(REPLICAS))?;
            }
        }
        map.serialize_entry("links", &link::links(self.base, self.collection.name, workload.id))?;
        if self.full {
            map.serialize_entry("manifest", &wish.manifest)?;
            map.serialize_entry("manifest_url", &wish.manifest_url)?;
            map.serialize_entry("created_at", &Shown(workload.created_ms))?;
            map.serialize_entry("updated_at", &workload.updated_ms.map(Shown))?;
        }
        map.end()
    }
}

fn reply(call: &Call<'_>, collection: &'static Collection, status: StatusCode, workload: &Workload) -> Result<Reply, Error> {
    let shape = Shape { collection, workload, base: &call.base, full: true };
    Ok(Reply::json(status, &shape)?.revision(workload.revision))
}

async fn listing(call: &Call<'_>, collection: &'static Collection, rule: &str, full: bool) -> Result<Reply, Error> {
    let (workloads, wanted) = operations::list(call, collection, rule, call.query.get("bay_ident")).await?;
    wanted.reply(call, collection.name, &workloads, |workload| Shape { collection, workload, base: &call.base, full })
}

/// What a request about one object names: clients of three generations name its bay not at all, as a second part of the path, or as a parameter.
fn about<'c>(call: &'c Call<'_>) -> About<'c> {
    let second = Some(call.param(1)).filter(|bay| !bay.is_empty());
    About { name: call.param(0), cluster: second.or_else(|| call.query.get("bay_ident")) }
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
    reply(call, collection, StatusCode::OK, &operations::show(call, collection, &about(call)).await?)
}

/// Which cluster a new one is to be in, and its manifest.
fn read_new(fields: &mut Fields) -> (String, Option<Source>) {
    fields.ignore(&IGNORED);
    let cluster = if fields.has("cluster_uuid") && !fields.has("bay_uuid") { "cluster_uuid" } else { "bay_uuid" };
    (fields.required(cluster), source(fields))
}

/// What a client may say of a new one.
pub(crate) fn known(fields: &mut Fields) {
    read_new(fields);
}

/// `POST /v1/<collection>`
pub(crate) async fn create(call: &Call<'_>, collection: &'static Collection) -> Result<Reply, Error> {
    let mut fields = call.fields()?;
    let (cluster, source) = read_new(&mut fields);
    fields.finish()?;
    let source = source.ok_or_else(|| Error::invalid("one of manifest and manifest_url is mandatory"))?;
    let made = operations::create(call, collection, &cluster, source).await?;
    let href = link::href(&call.base, collection.name, made.workload.id);
    Ok(reply(call, collection, StatusCode::CREATED, &made.workload)?.location(&href).replayed(made.replayed))
}

/// `PATCH /v1/<collection>/{id}`: another manifest, and nothing else.
pub(crate) async fn update(call: &Call<'_>, collection: &'static Collection) -> Result<Reply, Error> {
    let changed = operations::update(call, collection, &about(call), |wish| patched(call, collection, wish)).await;
    let changed = changed.map_err(|error| rules(collection).prefer_malformed(&call.body, error))?;
    Ok(reply(call, collection, StatusCode::OK, &changed.workload)?.replayed(changed.replayed))
}

/// `DELETE /v1/<collection>/{id}`: the answer comes when it is gone, or after the limit while it is going.
pub(crate) async fn delete(call: &Call<'_>, collection: &'static Collection) -> Result<Reply, Error> {
    let replayed = operations::delete(call, collection, &about(call)).await?;
    Ok(Reply::nothing().replayed(replayed))
}

#[derive(Serialize)]
struct Output {
    output: String,
}

/// `GET /v1/pods/{pod}/logs?container=`: as of a container.
pub(crate) async fn logs(call: &Call<'_>, collection: &'static Collection) -> Result<Reply, Error> {
    Reply::ok(&Output { output: output::logs(call, collection, &about(call), call.query.get("container")).await? })
}

/// `PUT /v1/pods/{pod}/execute?command=&container=`: as in a container.
pub(crate) async fn execute(call: &Call<'_>, collection: &'static Collection) -> Result<Reply, Error> {
    call.no_body()?;
    let command = call.query.get("command").filter(|command| !command.trim().is_empty());
    let command = command.ok_or_else(|| Error::invalid("command is mandatory: ?command=<what to run>"))?.to_owned();
    Reply::ok(&Output { output: output::execute(call, collection, &about(call), (call.query.get("container"), command)).await? })
}

fn rules(collection: &Collection) -> Rules {
    Rules { internal: collection.internal, fixed: &["bay_uuid"], dictionaries: &[] }
}

/// What a patch leads to: the field that it names decides.
fn patched(call: &Call<'_>, collection: &Collection, wish: &WorkloadWish) -> Result<Source, Error> {
    let mut named = Vec::new();
    let mut fields = patch::apply_noting(document(wish), &call.body, &rules(collection), &mut named)?;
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

fn document(wish: &WorkloadWish) -> Object {
    let url = Value::text(wish.manifest_url.as_deref());
    [("manifest", Value::Text(wish.manifest.clone())), ("manifest_url", url)].map(|(name, value)| (name.to_owned(), value)).into()
}
