//! Templates in the classic API: `/v1/baymodels`.

use model::template::Template;
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

/// `DELETE /v1/baymodels/{baymodel}`
pub(crate) use super::current::delete;
use super::{
    common::{self, SharedFields},
    operations,
};
use crate::{
    error::Error,
    rest::{
        call::Call,
        link::{self, Links},
        listing::{Listed, Listing},
        reply::Reply,
        time::Timestamp,
    },
};

const COLLECTION: &str = "baymodels";

#[derive(Serialize, JsonSchema)]
pub(crate) struct BayModelRow<'a> {
    uuid: Uuid,
    name: &'a str,
    image_id: &'a str,
    apiserver_port: Option<u32>,
    coe: &'a str,
    links: Links<'a>,
}

impl<'a> BayModelRow<'a> {
    fn new(template: &'a Template, base: &'a str) -> Self {
        let spec = &template.spec;
        Self {
            uuid: template.id.uuid(),
            name: &spec.name,
            image_id: &spec.image_id,
            apiserver_port: spec.apiserver_port,
            coe: &spec.coe,
            links: link::links(base, COLLECTION, template.id.uuid()),
        }
    }
}

impl Listed for BayModelRow<'_> {
    const KEY: &'static str = COLLECTION;
    const TYPICAL_BYTES: usize = 448;
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "BayModel")]
pub(crate) struct BayModelResponse<'a> {
    #[serde(flatten)]
    shared: SharedFields<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    ssh_authorized_key: Option<&'a str>,
    created_at: Timestamp,
    updated_at: Option<Timestamp>,
}

impl<'a> BayModelResponse<'a> {
    fn new(template: &'a Template, base: &'a str) -> Self {
        Self {
            shared: SharedFields::new(template, base, COLLECTION),
            ssh_authorized_key: template.spec.ssh_authorized_key.as_deref(),
            created_at: Timestamp(template.created_ms),
            updated_at: template.updated_ms.map(Timestamp),
        }
    }
}

impl Listed for BayModelResponse<'_> {
    const KEY: &'static str = COLLECTION;
    const TYPICAL_BYTES: usize = 1280;
}

fn reply<const STATUS: u16>(
    call: &Call<'_>,
    template: &Template,
) -> Result<Reply<BayModelResponse<'static>, STATUS>, Error> {
    Ok(Reply::json(&BayModelResponse::new(template, &call.base))?.revision(template.revision))
}

/// `GET /v1/baymodels`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Listing<BayModelRow<'static>>>, Error> {
    let (templates, pager) = operations::list(call, "clustertemplate:get_all").await?;
    pager.reply(call, &templates, |template| BayModelRow::new(template, &call.base)).await
}

/// `GET /v1/baymodels/detail`
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply<Listing<BayModelResponse<'static>>>, Error> {
    let (templates, pager) = operations::list(call, "clustertemplate:detail").await?;
    pager.reply(call, &templates, |template| BayModelResponse::new(template, &call.base)).await
}

/// `GET /v1/baymodels/{baymodel}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<BayModelResponse<'static>>, Error> {
    let template = operations::show(call, call.param(0)).await?;
    reply(call, &template)
}

/// `POST /v1/baymodels`
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply<BayModelResponse<'static>, 201>, Error> {
    let request = common::read_new(&call.body)?;
    let created = operations::create(call, request.id, request.spec, "model").await?;
    let href = link::href(&call.base, COLLECTION, created.template.id);
    Ok(reply(call, &created.template)?.location(&href).replayed(created.replayed))
}

/// `PATCH /v1/baymodels/{baymodel}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Reply<BayModelResponse<'static>>, Error> {
    let changed = operations::update(call, call.param(0), |spec| common::read_patch(spec, &call.body)).await;
    let changed = changed.map_err(|error| common::PATCH.prefer_malformed(&call.body, error))?;
    Ok(reply(call, &changed.template)?.replayed(changed.replayed))
}
