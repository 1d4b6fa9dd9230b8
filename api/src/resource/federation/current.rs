//! Request and response formats of `/v1/federations`.

use std::collections::BTreeMap;

use model::federation::{Federation, MEMBERS, STATUS_REASON};
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use super::operations::{self, Change, CreateRequest, WriteResult};
use crate::{
    error::Error,
    resource::{
        accepted::{Accepted, AcceptedResponse},
        cluster,
    },
    rest::{
        call::Call,
        decode::{Fields, Given, Object, Value, fields::Kind, json},
        link::{self, Links},
        listing::{Listed, Listing},
        patch::{self, Rules},
        reply::{NoContent, Reply},
        time::Timestamp,
    },
};

const COLLECTION: &str = "federations";

/// The one mandatory property.
const ZONE: &str = "dns-zone";

const PATCH: Rules = Rules {
    internal: &["hostcluster_id", "name", "status", "status_reason"],
    fixed: &[],
    dictionaries: &["properties"],
};

#[derive(Serialize, JsonSchema)]
pub(crate) struct FederationRow<'a> {
    uuid: Uuid,
    name: &'a str,
    hostcluster_id: Uuid,
    member_ids: Vec<Uuid>,
    status: &'static str,
    properties: &'a BTreeMap<String, String>,
    links: Links<'a>,
}

impl<'a> FederationRow<'a> {
    fn new(federation: &'a Federation, base: &'a str) -> Self {
        Self {
            uuid: federation.id.uuid(),
            name: &federation.name,
            hostcluster_id: federation.host.uuid(),
            member_ids: federation.members.iter().map(|member| member.uuid()).collect(),
            status: federation.status().word(),
            properties: &federation.properties,
            links: link::links(base, COLLECTION, federation.id.uuid()),
        }
    }
}

impl Listed for FederationRow<'_> {
    const KEY: &'static str = COLLECTION;
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Federation")]
pub(crate) struct FederationResponse<'a> {
    #[serde(flatten)]
    row: FederationRow<'a>,
    status_reason: &'static str,
    created_at: Timestamp,
    updated_at: Option<Timestamp>,
}

impl<'a> FederationResponse<'a> {
    fn new(federation: &'a Federation, base: &'a str) -> Self {
        Self {
            row: FederationRow::new(federation, base),
            status_reason: STATUS_REASON,
            created_at: Timestamp(federation.created_ms),
            updated_at: federation.updated_ms.map(Timestamp),
        }
    }
}

impl Listed for FederationResponse<'_> {
    const KEY: &'static str = COLLECTION;
}

fn accepted(changed: &WriteResult) -> Result<Accepted, Error> {
    let federation = &changed.federation;
    let reply = Reply::json(&AcceptedResponse { uuid: federation.id.uuid() })?;
    Ok(reply.revision(federation.revision).replayed(changed.replayed))
}

/// `GET /v1/federations`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Listing<FederationRow<'static>>>, Error> {
    let (federations, pager) = operations::list(call, "federation:get_all").await?;
    pager.reply(call, &federations, |federation| FederationRow::new(federation, &call.base)).await
}

/// `GET /v1/federations/detail`
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply<Listing<FederationResponse<'static>>>, Error> {
    let (federations, pager) = operations::list(call, "federation:detail").await?;
    pager.reply(call, &federations, |federation| FederationResponse::new(federation, &call.base)).await
}

/// `GET /v1/federations/{federation}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<FederationResponse<'static>>, Error> {
    let federation = operations::show(call).await?;
    Ok(Reply::json(&FederationResponse::new(&federation, &call.base))?.revision(federation.revision))
}

/// Reads `member_ids`.
fn members(fields: &mut Fields) -> Vec<String> {
    let given = fields.take("member_ids");
    fields.note("member_ids", || Kind::Texts { max: MEMBERS });
    let list = match given {
        Given::Absent | Given::Null => return Vec::new(),
        Given::Set(Value::List(list)) if list.len() <= MEMBERS => list,
        Given::Set(_) => {
            fields.add_error(format!("member_ids must be a list of at most {MEMBERS} strings"));
            return Vec::new();
        }
    };
    let name = |value| if let Value::Text(name) = value { Some(name) } else { None };
    let length = list.len();
    let names = list.into_iter().filter_map(name).collect::<Vec<_>>();
    if names.len() != length {
        fields.add_error("member_ids must contain strings");
    }
    names
}

/// Reads `properties`, which must include the DNS zone.
fn properties(fields: &mut Fields) -> BTreeMap<String, String> {
    let properties = fields.dictionary("properties").or(BTreeMap::new());
    if !properties.contains_key(ZONE) {
        fields.add_error(format!("properties must include {ZONE}"));
    }
    properties
}

fn read(fields: &mut Fields) -> CreateRequest {
    fields.read_only(&["links", "created_at", "updated_at", "project_id", "user_id"]);
    fields.ignore(&["uuid", "status", "status_reason"]);
    CreateRequest {
        name: cluster::name(fields),
        host: fields.required("hostcluster_id"),
        members: members(fields),
        properties: properties(fields),
    }
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read(fields);
}

/// `POST /v1/federations`
pub(crate) async fn create(call: &Call<'_>) -> Result<Accepted, Error> {
    call.allow("federation:create")?;
    let mut fields = call.fields()?;
    let request = read(&mut fields);
    fields.finish()?;
    accepted(&operations::create(call, request).await?)
}

/// Parses a patch that starts with an operation on `/member_ids`. Any further operations are ignored.
fn membership(body: &[u8]) -> Result<Option<Change>, Error> {
    let Value::List(items) = json(body)? else { return Ok(None) };
    let Some(Value::Map(object)) = items.into_iter().next() else { return Ok(None) };
    let mut fields = Fields::new(object);
    if fields.text("path") != Given::Set("/member_ids".to_owned()) {
        return Ok(None);
    }
    let verb = fields.required("op");
    let cluster = fields.required("value");
    fields.finish()?;
    match verb.as_str() {
        "add" => Ok(Some(Change::Join(cluster))),
        "remove" => Ok(Some(Change::Leave(cluster))),
        _ => Err(Error::invalid("op must be add or remove for /member_ids, one member at a time")),
    }
}

/// `PATCH /v1/federations/{federation}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Accepted, Error> {
    call.allow_any("federation:update")?;
    call.query.flag("rollback")?;
    let joins = membership(&call.body)?;
    let changed = operations::update(call, |federation| {
        if let Some(change) = &joins {
            return Ok(change.clone());
        }
        let entries = federation
            .properties
            .iter()
            .map(|(key, value)| (key.clone(), Value::Text(value.clone())))
            .collect();
        let document = Object::from([("properties".to_owned(), Value::Map(entries))]);
        let mut fields = patch::apply(document, &call.body, &PATCH)?;
        let properties = properties(&mut fields);
        fields.finish()?;
        Ok(Change::Properties(properties))
    });
    match changed.await {
        Ok(changed) => accepted(&changed),
        Err(error) if joins.is_some() => Err(error),
        Err(error) => Err(PATCH.prefer_malformed(&call.body, error)),
    }
}

/// `DELETE /v1/federations/{federation}`
pub(crate) async fn delete(call: &Call<'_>) -> Result<NoContent, Error> {
    Ok(Reply::nothing().replayed(operations::delete(call).await?))
}
