//! Templates in the classic API: `/v1/baymodels`.

use http::StatusCode;
use model::template::Template;

/// `DELETE /v1/baymodels/{baymodel}`
pub(crate) use super::current::delete;
use super::{common, operations};
use crate::{
    error::Error,
    rest::{
        call::Call,
        json::{Writer, Written},
        link,
        reply::Reply,
    },
};

const COLLECTION: &str = "baymodels";

fn write_full(json: &mut Writer<'_>, template: &Template, base: &str) -> Written {
    common::write(json, template, base, COLLECTION)?;
    if let Some(key) = &template.spec.ssh_authorized_key {
        json.text("ssh_authorized_key", key)?;
    }
    common::write_times(json, template)
}

/// Writes the fields shown in lists.
fn write_summary(json: &mut Writer<'_>, template: &Template, base: &str) -> Written {
    json.field("uuid", &template.id.uuid())?;
    json.text("name", &template.spec.name)?;
    json.text("image_id", &template.spec.image_id)?;
    json.field("apiserver_port", &template.spec.apiserver_port)?;
    json.text("coe", &template.spec.coe)?;
    json.field("links", &link::links(base, COLLECTION, template.id))
}

fn reply(call: &Call<'_>, status: StatusCode, template: &Template) -> Result<Reply, Error> {
    Ok(Reply::written(status, 1, |json| write_full(json, template, &call.base))?.revision(template.revision))
}

/// `GET /v1/baymodels`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply, Error> {
    let (templates, pager) = operations::list(call, "clustertemplate:get_all").await?;
    pager.written(call, COLLECTION, &templates, write_summary)
}

/// `GET /v1/baymodels/detail`
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply, Error> {
    let (templates, pager) = operations::list(call, "clustertemplate:detail").await?;
    pager.written(call, COLLECTION, &templates, write_full)
}

/// `GET /v1/baymodels/{baymodel}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply, Error> {
    let template = operations::show(call, call.param(0)).await?;
    reply(call, StatusCode::OK, &template)
}

/// `POST /v1/baymodels`
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply, Error> {
    let request = common::read_new(&call.body)?;
    let created = operations::create(call, request.id, request.spec, "model").await?;
    let href = link::href(&call.base, COLLECTION, created.template.id);
    Ok(reply(call, StatusCode::CREATED, &created.template)?.location(&href).replayed(created.replayed))
}

/// `PATCH /v1/baymodels/{baymodel}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Reply, Error> {
    let changed = operations::update(call, call.param(0), |spec| common::read_patch(spec, &call.body)).await;
    let changed = changed.map_err(|error| common::PATCH.prefer_malformed(&call.body, error))?;
    Ok(reply(call, StatusCode::OK, &changed.template)?.replayed(changed.replayed))
}
