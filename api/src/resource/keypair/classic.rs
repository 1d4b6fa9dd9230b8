//! Request and response formats of `/v1/x509keypairs`.

use http::{StatusCode, header};
use model::keypair::KeyPair;
use secrets::Secret;
use serde::{Serialize, Serializer, ser::SerializeMap};

use super::operations::{self, CreateRequest, KeyPairView};
use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::{Fields, Given},
        link,
        reply::Reply,
        time::Timestamp,
    },
};

const COLLECTION: &str = "x509keypairs";

/// The longest certificate or key, in characters.
const PEM_MAX: usize = 65_536;

struct KeyPairResponse<'a> {
    pair: &'a KeyPair,
    private_key: Option<&'a Secret>,
    base: &'a str,
    full: bool,
}

impl Serialize for KeyPairResponse<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let pair = self.pair;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("uuid", &pair.id.uuid())?;
        map.serialize_entry("name", &pair.spec.name)?;
        map.serialize_entry("bay_uuid", &pair.cluster.uuid())?;
        map.serialize_entry("ca_cert", &pair.spec.ca_cert)?;
        map.serialize_entry("certificate", &pair.spec.certificate)?;
        map.serialize_entry("private_key", &self.private_key.and_then(Secret::text))?;
        map.serialize_entry("links", &link::links(self.base, COLLECTION, pair.id))?;
        if self.full {
            map.serialize_entry("created_at", &Timestamp(pair.created_ms))?;
            // Key pairs are immutable.
            map.serialize_entry("updated_at", &None::<Timestamp>)?;
        }
        map.end()
    }
}

fn reply(call: &Call<'_>, status: StatusCode, with_key: &KeyPairView) -> Result<Reply, Error> {
    let response = KeyPairResponse { pair: &with_key.pair, private_key: with_key.private_key.as_ref(), base: &call.base, full: true };
    let reply = Reply::json(status, &response)?.with(header::CACHE_CONTROL, "no-store");
    Ok(reply.revision(with_key.pair.revision).replayed(with_key.replayed))
}

async fn listing(call: &Call<'_>, rule: &str, full: bool) -> Result<Reply, Error> {
    let (pairs, pager) = operations::list(call, rule).await?;
    pager.reply(call, COLLECTION, &pairs, |pair| KeyPairResponse { pair, private_key: None, base: &call.base, full })
}

/// `GET /v1/x509keypairs`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply, Error> {
    listing(call, "x509keypair:get_all", false).await
}

/// `GET /v1/x509keypairs/detail`
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply, Error> {
    listing(call, "x509keypair:detail", true).await
}

/// `GET /v1/x509keypairs/{keypair}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply, Error> {
    reply(call, StatusCode::OK, &operations::show(call, call.param(0)).await?)
}

fn pem(fields: &mut Fields, key: &str) -> Given<String> {
    fields.text_within(key, 1, PEM_MAX)
}

fn read(fields: &mut Fields) -> CreateRequest {
    fields.read_only(&["links", "created_at", "updated_at", "project_id", "user_id"]);
    fields.ignore(&["uuid"]);
    let cluster = if fields.has("cluster_uuid") && !fields.has("bay_uuid") { "cluster_uuid" } else { "bay_uuid" };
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
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply, Error> {
    call.allow("x509keypair:create")?;
    let mut fields = call.fields()?;
    let request = read(&mut fields);
    fields.finish()?;
    let created = operations::create(call, request).await?;
    let href = link::href(&call.base, COLLECTION, created.pair.id);
    Ok(reply(call, StatusCode::CREATED, &created)?.location(&href))
}

/// `DELETE /v1/x509keypairs/{keypair}`
pub(crate) async fn delete(call: &Call<'_>) -> Result<Reply, Error> {
    let replayed = operations::delete(call, call.param(0)).await?;
    Ok(Reply::nothing().replayed(replayed))
}
