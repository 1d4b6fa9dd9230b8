//! Request and response formats of `/v1/quotas`. As in Magnum, an update is a plain object, not a JSON Patch.

use model::quota::{CLUSTER, Quota, Resource};
use schemars::JsonSchema;
use serde::Serialize;

use super::{
    defaults,
    operations::{self, Found},
};
use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::Fields,
        listing::{Listed, Listing},
        reply::{Either, NoContent, Reply},
        time::Timestamp,
    },
};

const COLLECTION: &str = "quotas";

/// The default `hard_limit`.
const LIMIT: u32 = 1;

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Quota")]
pub(crate) struct QuotaResponse<'a> {
    id: u64,
    hard_limit: u32,
    project_id: &'a str,
    resource: &'a str,
    created_at: Timestamp,
    updated_at: Option<Timestamp>,
}

impl<'a> QuotaResponse<'a> {
    fn new(quota: &'a Quota) -> Self {
        Self {
            id: quota.serial,
            hard_limit: quota.hard_limit,
            project_id: &quota.project_id,
            resource: &quota.resource,
            created_at: Timestamp(quota.created_ms),
            updated_at: quota.updated_ms.map(Timestamp),
        }
    }
}

impl Listed for QuotaResponse<'_> {
    const KEY: &'static str = COLLECTION;
}

/// The limit of a project without its own quota.
#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct DefaultQuotaResponse<'a> {
    hard_limit: i64,
    project_id: &'a str,
    resource: &'static str,
}

fn reply<const STATUS: u16>(found: &Found) -> Result<Reply<QuotaResponse<'static>, STATUS>, Error> {
    Ok(Reply::json(&QuotaResponse::new(&found.quota))?
        .revision(found.quota.revision)
        .replayed(found.replayed))
}

/// `GET /v1/quotas`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Listing<QuotaResponse<'static>>>, Error> {
    let (quotas, pager) = operations::list(call, call.query.flag("all_tenants")?.unwrap_or(false)).await?;
    pager.reply(call, &quotas, QuotaResponse::new).await
}

/// `GET /v1/quotas/{project}`
pub(crate) async fn incomplete(call: &Call<'_>) -> Result<!, Error> {
    call.allow("quota:get")?;
    Err(Error::invalid(format!("the path must include the resource: /v1/quotas/PROJECT/{CLUSTER}")))
}

/// `GET /v1/quotas/{project}/{resource}`
pub(crate) async fn show(
    call: &Call<'_>,
) -> Result<Either<Reply<QuotaResponse<'static>>, Reply<DefaultQuotaResponse<'static>>>, Error> {
    let project_id = call.param(0);
    match operations::show(call, project_id, call.param(1)).await? {
        Some(quota) => Ok(Either::Left(Reply::json(&QuotaResponse::new(&quota))?.revision(quota.revision))),
        None => {
            // Magnum returns the default for clusters under any name that it does not know.
            let resource = Resource::named(call.param(1)).unwrap_or(Resource::Cluster);
            let default = DefaultQuotaResponse {
                hard_limit: defaults::shown(call, resource),
                project_id,
                resource: resource.name(),
            };
            Reply::json(&default).map(Either::Right)
        }
    }
}

fn limit(fields: &mut Fields) -> u32 {
    fields.read_only(&["id", "created_at", "updated_at"]);
    fields.integer("hard_limit", 0, i32::MAX.unsigned_abs()).or(LIMIT)
}

/// The fields of a create request.
pub(super) struct CreateRequest {
    pub(super) hard_limit: u32,
    pub(super) project_id: String,
    pub(super) resource: String,
}

pub(super) fn read_new(fields: &mut Fields) -> CreateRequest {
    CreateRequest {
        hard_limit: limit(fields),
        project_id: fields.required("project_id"),
        resource: fields.choice("resource", &Resource::ALL.map(Resource::name)).or(CLUSTER.to_owned()),
    }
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
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply<QuotaResponse<'static>, 201>, Error> {
    call.allow("quota:create")?;
    let mut fields = call.fields()?;
    let CreateRequest { hard_limit, project_id, resource } = read_new(&mut fields);
    fields.finish()?;
    reply(&operations::create(call, project_id, resource, hard_limit).await?)
}

/// `PATCH /v1/quotas/{project}/{resource}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Reply<QuotaResponse<'static>, 202>, Error> {
    call.allow("quota:update")?;
    let mut fields = call.fields()?;
    let (hard_limit, resource) = read_changed(&mut fields);
    fields.finish()?;
    if !resource.is_empty() && resource != call.param(1) {
        return Err(Error::invalid(format!(
            "the body names the resource {resource}, but the path names another"
        )));
    }
    reply(&operations::update(call, call.param(0), call.param(1), hard_limit).await?)
}

/// `DELETE /v1/quotas/{project}/{resource}`
pub(crate) async fn delete(call: &Call<'_>) -> Result<NoContent, Error> {
    Ok(Reply::nothing().replayed(operations::delete(call, call.param(0), call.param(1)).await?))
}
