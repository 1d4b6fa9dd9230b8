//! Templates in the current API: `/v1/clustertemplates`.

use model::template::Template;
use schemars::JsonSchema;
use serde::Serialize;

use super::{
    common::{self, SharedFields},
    operations,
};
use crate::{
    error::Error,
    rest::{
        call::Call,
        dry_run::{self, CreatedOrPreviewed},
        link,
        listing::{Listed, Listing},
        reply::{Either, NoContent, Reply},
        time::Timestamp,
    },
};

const COLLECTION: &str = "clustertemplates";

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ClusterTemplate")]
pub(crate) struct TemplateResponse<'a> {
    #[serde(flatten)]
    shared: SharedFields<'a>,
    project_id: &'a str,
    user_id: &'a str,
    hidden: bool,
    tags: Option<&'a str>,
    driver: Option<&'a str>,
    created_at: Timestamp,
    updated_at: Option<Timestamp>,
}

impl<'a> TemplateResponse<'a> {
    fn new(template: &'a Template, base: &'a str) -> Self {
        Self {
            shared: SharedFields::new(template, base, COLLECTION),
            project_id: &template.project_id,
            user_id: &template.user_id,
            hidden: template.spec.hidden,
            tags: template.spec.tags.as_deref(),
            driver: template.spec.driver.as_deref(),
            created_at: Timestamp(template.created_ms),
            updated_at: template.updated_ms.map(Timestamp),
        }
    }
}

impl Listed for TemplateResponse<'_> {
    const KEY: &'static str = COLLECTION;
    const TYPICAL_BYTES: usize = 1280;
}

fn reply<const STATUS: u16>(
    call: &Call<'_>,
    template: &Template,
) -> Result<Reply<TemplateResponse<'static>, STATUS>, Error> {
    let reply = Reply::json(&TemplateResponse::new(template, &call.base))?;
    Ok(dry_run::mark(call, reply.revision(template.revision)))
}

async fn listing(call: &Call<'_>, rule: &str) -> Result<Reply<Listing<TemplateResponse<'static>>>, Error> {
    let (templates, pager) = operations::list(call, rule).await?;
    pager.reply(call, &templates, |template| TemplateResponse::new(template, &call.base)).await
}

/// `GET /v1/clustertemplates`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Listing<TemplateResponse<'static>>>, Error> {
    listing(call, "clustertemplate:get_all").await
}

/// `GET /v1/clustertemplates/detail`: the same entries.
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply<Listing<TemplateResponse<'static>>>, Error> {
    listing(call, "clustertemplate:detail").await
}

/// `GET /v1/clustertemplates/{template}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<TemplateResponse<'static>>, Error> {
    let template = operations::show(call, call.param(0)).await?;
    reply(call, &template)
}

/// `POST /v1/clustertemplates`
pub(crate) async fn create(call: &Call<'_>) -> Result<CreatedOrPreviewed<TemplateResponse<'static>>, Error> {
    let request = common::read_new(&call.body)?;
    let created = operations::create(call, request.id, request.spec, "template").await?;
    if call.options.dry_run {
        return reply(call, &created.template).map(Either::Right);
    }
    let href = link::href(&call.base, COLLECTION, created.template.id);
    Ok(Either::Left(reply(call, &created.template)?.location(&href).replayed(created.replayed)))
}

/// `PATCH /v1/clustertemplates/{template}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Reply<TemplateResponse<'static>>, Error> {
    let changed = operations::update(call, call.param(0), |spec| common::read_patch(spec, &call.body)).await;
    let changed = changed.map_err(|error| common::PATCH.prefer_malformed(&call.body, error))?;
    Ok(reply(call, &changed.template)?.replayed(changed.replayed))
}

/// `DELETE /v1/clustertemplates/{template}`. The response is empty, so the classic API shares this handler.
pub(crate) async fn delete(call: &Call<'_>) -> Result<NoContent, Error> {
    let replayed = operations::delete(call, call.param(0)).await?;
    Ok(Reply::nothing().replayed(replayed))
}
