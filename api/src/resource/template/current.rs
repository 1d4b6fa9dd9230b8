//! Templates in the current API: `/v1/clustertemplates`.

use http::StatusCode;
use model::template::Template;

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

const COLLECTION: &str = "clustertemplates";

fn write_full(json: &mut Writer<'_>, template: &Template, base: &str) -> Written {
    common::write(json, template, base, COLLECTION)?;
    json.text("project_id", &template.project_id)?;
    json.text("user_id", &template.user_id)?;
    json.field("hidden", &template.spec.hidden)?;
    json.text("tags", &template.spec.tags)?;
    json.text("driver", &template.spec.driver)?;
    common::write_times(json, template)
}

fn reply(call: &Call<'_>, status: StatusCode, template: &Template) -> Result<Reply, Error> {
    Ok(Reply::written(status, 1, |json| write_full(json, template, &call.base))?.revision(template.revision))
}

async fn listing(call: &Call<'_>, rule: &str) -> Result<Reply, Error> {
    let (templates, pager) = operations::list(call, rule).await?;
    pager.written(call, COLLECTION, &templates, write_full)
}

/// `GET /v1/clustertemplates`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply, Error> {
    listing(call, "clustertemplate:get_all").await
}

/// `GET /v1/clustertemplates/detail`: the same entries.
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply, Error> {
    listing(call, "clustertemplate:detail").await
}

/// `GET /v1/clustertemplates/{template}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply, Error> {
    let template = operations::show(call, call.param(0)).await?;
    reply(call, StatusCode::OK, &template)
}

/// `POST /v1/clustertemplates`
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply, Error> {
    let request = common::read_new(&call.body)?;
    let created = operations::create(call, request.id, request.spec, "template").await?;
    let href = link::href(&call.base, COLLECTION, created.template.id);
    Ok(reply(call, StatusCode::CREATED, &created.template)?.location(&href).replayed(created.replayed))
}

/// `PATCH /v1/clustertemplates/{template}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Reply, Error> {
    let changed = operations::update(call, call.param(0), |spec| common::read_patch(spec, &call.body)).await;
    let changed = changed.map_err(|error| common::PATCH.prefer_malformed(&call.body, error))?;
    Ok(reply(call, StatusCode::OK, &changed.template)?.replayed(changed.replayed))
}

/// `DELETE /v1/clustertemplates/{template}`. The response is empty, so the classic API shares this handler.
pub(crate) async fn delete(call: &Call<'_>) -> Result<Reply, Error> {
    let replayed = operations::delete(call, call.param(0)).await?;
    Ok(Reply::nothing().replayed(replayed))
}
