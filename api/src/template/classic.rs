//! Templates in the vocabulary of 2014: `/v1/baymodels`.

use http::StatusCode;
use model::template::Template;

/// `DELETE /v1/baymodels/{baymodel}`
pub(crate) use super::current::delete;
use super::{operations, shape};
use crate::{
    call::Call,
    error::Error,
    json::{Writer, Written},
    link,
    reply::Reply,
};

const COLLECTION: &str = "baymodels";

fn whole(json: &mut Writer<'_>, template: &Template, base: &str) -> Written {
    shape::write(json, template, base, COLLECTION)?;
    if let Some(key) = &template.wish.ssh_authorized_key {
        json.text("ssh_authorized_key", key)?;
    }
    shape::write_times(json, template)
}

/// What a list shows.
fn trimmed(json: &mut Writer<'_>, template: &Template, base: &str) -> Written {
    json.field("uuid", &template.id.uuid())?;
    json.text("name", &template.wish.name)?;
    json.text("image_id", &template.wish.image_id)?;
    json.field("apiserver_port", &template.wish.apiserver_port)?;
    json.text("coe", &template.wish.coe)?;
    json.field("links", &link::links(base, COLLECTION, template.id))
}

fn reply(call: &Call<'_>, status: StatusCode, template: &Template) -> Result<Reply, Error> {
    Ok(Reply::written(status, 1, |json| whole(json, template, &call.base))?.revision(template.revision))
}

/// `GET /v1/baymodels`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply, Error> {
    let (templates, wanted) = operations::list(call, "clustertemplate:get_all").await?;
    wanted.written(call, COLLECTION, &templates, trimmed)
}

/// `GET /v1/baymodels/detail`
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply, Error> {
    let (templates, wanted) = operations::list(call, "clustertemplate:detail").await?;
    wanted.written(call, COLLECTION, &templates, whole)
}

/// `GET /v1/baymodels/{baymodel}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply, Error> {
    let template = operations::show(call, call.param(0)).await?;
    reply(call, StatusCode::OK, &template)
}

/// `POST /v1/baymodels`
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply, Error> {
    let asked = shape::read_new(&call.body)?;
    let made = operations::create(call, asked.id, asked.wish, "model").await?;
    let href = link::href(&call.base, COLLECTION, made.template.id);
    Ok(reply(call, StatusCode::CREATED, &made.template)?.location(&href).replayed(made.replayed))
}

/// `PATCH /v1/baymodels/{baymodel}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Reply, Error> {
    let changed = operations::update(call, call.param(0), |wish| shape::read_patch(wish, &call.body)).await;
    let changed = changed.map_err(|error| shape::PATCH.prefer_malformed(&call.body, error))?;
    Ok(reply(call, StatusCode::OK, &changed.template)?.replayed(changed.replayed))
}
