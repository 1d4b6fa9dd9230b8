//! Request and response formats of `/v1/x509keypairs`.

use http::header;
use model::keypair::KeyPair;
use schemars::JsonSchema;
use secrets::Secret;
use serde::Serialize;
use uuid::Uuid;

use super::operations::{self, CreateRequest, KeyPairView};
use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::{Fields, Given},
        link::{self, Links},
        listing::{Listed, Listing},
        reply::{NoContent, Reply},
        time::Timestamp,
    },
};

const COLLECTION: &str = "x509keypairs";

/// The longest certificate or key, in characters.
const PEM_MAX: usize = 65_536;

#[derive(Serialize, JsonSchema)]
pub(crate) struct KeyPairRow<'a> {
    uuid: Uuid,
    name: Option<&'a str>,
    bay_uuid: Uuid,
    ca_cert: Option<&'a str>,
    certificate: Option<&'a str>,
    /// Always null in lists.
    private_key: Option<&'a str>,
    links: Links<'a>,
}

impl<'a> KeyPairRow<'a> {
    fn new(pair: &'a KeyPair, base: &'a str) -> Self {
        Self {
            uuid: pair.id.uuid(),
            name: pair.spec.name.as_deref(),
            bay_uuid: pair.cluster.uuid(),
            ca_cert: pair.spec.ca_cert.as_deref(),
            certificate: pair.spec.certificate.as_deref(),
            private_key: None,
            links: link::links(base, COLLECTION, pair.id.uuid()),
        }
    }
}

impl Listed for KeyPairRow<'_> {
    const KEY: &'static str = COLLECTION;
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "KeyPair")]
pub(crate) struct KeyPairResponse<'a> {
    #[serde(flatten)]
    row: KeyPairRow<'a>,
    created_at: Timestamp,
    /// Always null: key pairs are immutable.
    updated_at: Option<Timestamp>,
}

impl<'a> KeyPairResponse<'a> {
    fn new(pair: &'a KeyPair, base: &'a str) -> Self {
        Self { row: KeyPairRow::new(pair, base), created_at: Timestamp(pair.created_ms), updated_at: None }
    }
}

impl Listed for KeyPairResponse<'_> {
    const KEY: &'static str = COLLECTION;
}

fn reply<const STATUS: u16>(
    call: &Call<'_>,
    with_key: &KeyPairView,
) -> Result<Reply<KeyPairResponse<'static>, STATUS>, Error> {
    let mut response = KeyPairResponse::new(&with_key.pair, &call.base);
    response.row.private_key = with_key.private_key.as_ref().and_then(Secret::text);
    let reply = Reply::json(&response)?.with(header::CACHE_CONTROL, "no-store");
    Ok(reply.revision(with_key.pair.revision).replayed(with_key.replayed))
}

/// `GET /v1/x509keypairs`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Listing<KeyPairRow<'static>>>, Error> {
    let (pairs, pager) = operations::list(call, "x509keypair:get_all").await?;
    pager.reply(call, &pairs, |pair| KeyPairRow::new(pair, &call.base)).await
}

/// `GET /v1/x509keypairs/detail`
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply<Listing<KeyPairResponse<'static>>>, Error> {
    let (pairs, pager) = operations::list(call, "x509keypair:detail").await?;
    pager.reply(call, &pairs, |pair| KeyPairResponse::new(pair, &call.base)).await
}

/// `GET /v1/x509keypairs/{keypair}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<KeyPairResponse<'static>>, Error> {
    reply(call, &operations::show(call, call.param(0)).await?)
}

fn pem(fields: &mut Fields, key: &str) -> Given<String> {
    fields.text_within(key, 1, PEM_MAX)
}

fn read(fields: &mut Fields) -> CreateRequest {
    fields.read_only(&["links", "created_at", "updated_at", "project_id", "user_id"]);
    fields.ignore(&["uuid"]);
    let cluster =
        if fields.has("cluster_uuid") && !fields.has("bay_uuid") { "cluster_uuid" } else { "bay_uuid" };
    CreateRequest {
        cluster: fields.required(cluster),
        name: fields.text("name").some(),
        ca_cert: pem(fields, "ca_cert").some(),
        certificate: pem(fields, "certificate").some(),
        private_key: pem(fields, "private_key").some().map(Secret::from),
    }
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read(fields);
}

/// `POST /v1/x509keypairs`
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply<KeyPairResponse<'static>, 201>, Error> {
    call.allow("x509keypair:create")?;
    let mut fields = call.fields()?;
    let request = read(&mut fields);
    fields.finish()?;
    let created = operations::create(call, request).await?;
    let href = link::href(&call.base, COLLECTION, created.pair.id);
    Ok(reply(call, &created)?.location(&href))
}

/// `DELETE /v1/x509keypairs/{keypair}`
pub(crate) async fn delete(call: &Call<'_>) -> Result<NoContent, Error> {
    let replayed = operations::delete(call, call.param(0)).await?;
    Ok(Reply::nothing().replayed(replayed))
}
