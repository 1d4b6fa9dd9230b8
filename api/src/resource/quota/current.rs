//! Request and response formats of `/v1/quotas`. As in Magnum, an update is a plain object, not a JSON Patch.

use http::StatusCode;
use model::quota::{CLUSTER, Quota, Resource};
use serde::{Serialize, Serializer, ser::SerializeMap};

use super::{
    defaults,
    operations::{self, Found},
};
use crate::{
    error::Error,
    rest::{call::Call, decode::Fields, reply::Reply, time::Timestamp},
};

const COLLECTION: &str = "quotas";

/// The default `hard_limit`.
const LIMIT: u32 = 1;

struct QuotaResponse<'a>(&'a Quota);

impl Serialize for QuotaResponse<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let quota = self.0;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("id", &quota.serial)?;
        map.serialize_entry("hard_limit", &quota.hard_limit)?;
        map.serialize_entry("project_id", &quota.project_id)?;
        map.serialize_entry("resource", &quota.resource)?;
        map.serialize_entry("created_at", &Timestamp(quota.created_ms))?;
        map.serialize_entry("updated_at", &quota.updated_ms.map(Timestamp))?;
        map.end()
    }
}

/// The limit of a project without its own quota.
#[derive(Serialize)]
struct DefaultQuotaResponse<'a> {
    hard_limit: i64,
    project_id: &'a str,
    resource: &'static str,
}

fn reply(status: StatusCode, found: &Found) -> Result<Reply, Error> {
    Ok(Reply::json(status, &QuotaResponse(&found.quota))?.revision(found.quota.revision).replayed(found.replayed))
}

/// `GET /v1/quotas`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply, Error> {
    let (quotas, pager) = operations::list(call, call.query.flag("all_tenants")?.unwrap_or(false)).await?;
    pager.reply(call, COLLECTION, &quotas, QuotaResponse)
}

/// `GET /v1/quotas/{project}`
pub(crate) async fn incomplete(call: &Call<'_>) -> Result<Reply, Error> {
    call.allow("quota:get")?;
    Err(Error::invalid(format!("the path must include the resource: /v1/quotas/PROJECT/{CLUSTER}")))
}

/// `GET /v1/quotas/{project}/{resource}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply, Error> {
    let project_id = call.param(0);
    match operations::show(call, project_id, call.param(1)).await? {
        Some(quota) => Ok(Reply::ok(&QuotaResponse(&quota))?.revision(quota.revision)),
        None => {
            // Magnum returns the default for clusters under any name that it does not know.
            let resource = Resource::named(call.param(1)).unwrap_or(Resource::Cluster);
            Reply::ok(&DefaultQuotaResponse { hard_limit: defaults::shown(call, resource), project_id, resource: resource.name() })
        }
    }
}

fn limit(fields: &mut Fields) -> u32 {
    fields.read_only(&["id", "created_at", "updated_at"]);
    fields.integer("hard_limit", 0, i32::MAX.unsigned_abs()).or(LIMIT)
}

/// Reads the limit, the project and the resource.
pub(super) fn read_new(fields: &mut Fields) -> (u32, String, String) {
    (limit(fields), fields.required("project_id"), fields.choice("resource", &Resource::ALL.map(Resource::name)).or(CLUSTER.to_owned()))
}

/// The new limit, and the resource that the body names; empty if it names none.
fn read_changed(fields: &mut Fields) -> (u32, String) {
    // Horizon sends the id back as it read it.
    fields.integer("id", 0, u32::MAX);
    fields.text("project_id");
    let resource = fields.choice("resource", &Resource::ALL.map(Resource::name)).or(String::new());
    (limit(fields), resource)
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read_new(fields);
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_change(fields: &mut Fields) {
    read_changed(fields);
}

/// `POST /v1/quotas`
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply, Error> {
    call.allow("quota:create")?;
    let mut fields = call.fields()?;
    let (hard_limit, project_id, resource) = read_new(&mut fields);
    fields.finish()?;
    reply(StatusCode::CREATED, &operations::create(call, project_id, resource, hard_limit).await?)
}

/// `PATCH /v1/quotas/{project}/{resource}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Reply, Error> {
    call.allow("quota:update")?;
    let mut fields = call.fields()?;
    let (hard_limit, resource) = read_changed(&mut fields);
    fields.finish()?;
    if !resource.is_empty() && resource != call.param(1) {
        return Err(Error::invalid(format!("the body names the resource {resource}, but the path names another")));
    }
    reply(StatusCode::ACCEPTED, &operations::update(call, call.param(0), call.param(1), hard_limit).await?)
}

/// `DELETE /v1/quotas/{project}/{resource}`
pub(crate) async fn delete(call: &Call<'_>) -> Result<Reply, Error> {
    Ok(Reply::nothing().replayed(operations::delete(call, call.param(0), call.param(1)).await?))
}
