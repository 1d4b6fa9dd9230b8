//! Federations on the wire.

use std::collections::BTreeMap;

use http::StatusCode;
use model::federation::{Federation, MEMBERS, UNFOUNDED};
use serde::{Serialize, Serializer, ser::SerializeMap};
use uuid::Uuid;

use super::operations::{self, Asked, Change, Changed};
use crate::{
    call::Call,
    cluster,
    decode::{Fields, Given, Object, Value, fields::Kind, json},
    error::Error,
    link,
    patch::{self, Rules},
    reply::Reply,
    time::Shown,
};

const COLLECTION: &str = "federations";

/// What a federation must say of itself.
const ZONE: &str = "dns-zone";

const PATCH: Rules = Rules { internal: &["hostcluster_id", "name", "status", "status_reason"], fixed: &[], dictionaries: &["properties"] };

struct Shape<'a> {
    federation: &'a Federation,
    base: &'a str,
    full: bool,
}

impl Serialize for Shape<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let federation = self.federation;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("uuid", &federation.id.uuid())?;
        map.serialize_entry("name", &federation.name)?;
        map.serialize_entry("hostcluster_id", &federation.host.uuid())?;
        map.serialize_entry("member_ids", &federation.members.iter().map(|member| member.uuid()).collect::<Vec<Uuid>>())?;
        map.serialize_entry("status", federation.status().word())?;
        map.serialize_entry("properties", &federation.properties)?;
        map.serialize_entry("links", &link::links(self.base, COLLECTION, federation.id))?;
        if self.full {
            map.serialize_entry("status_reason", UNFOUNDED)?;
            map.serialize_entry("created_at", &Shown(federation.created_ms))?;
            map.serialize_entry("updated_at", &federation.updated_ms.map(Shown))?;
        }
        map.end()
    }
}

#[derive(Serialize)]
struct Accepted {
    uuid: Uuid,
}

fn accepted(changed: &Changed) -> Result<Reply, Error> {
    let federation = &changed.federation;
    let reply = Reply::json(StatusCode::ACCEPTED, &Accepted { uuid: federation.id.uuid() })?;
    Ok(reply.revision(federation.revision).replayed(changed.replayed))
}

async fn listing(call: &Call<'_>, rule: &str, full: bool) -> Result<Reply, Error> {
    let (federations, wanted) = operations::list(call, rule).await?;
    wanted.reply(call, COLLECTION, &federations, |federation| Shape { federation, base: &call.base, full })
}

/// `GET /v1/federations`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply, Error> {
    listing(call, "federation:get_all", false).await
}

/// `GET /v1/federations/detail`
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply, Error> {
    listing(call, "federation:detail", true).await
}

/// `GET /v1/federations/{federation}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply, Error> {
    let federation = operations::show(call).await?;
    Ok(Reply::ok(&Shape { federation: &federation, base: &call.base, full: true })?.revision(federation.revision))
}

/// The clusters that are named.
fn members(fields: &mut Fields) -> Vec<String> {
    let given = fields.take("member_ids");
    fields.note("member_ids", || Kind::Texts { max: MEMBERS });
    let list = match given {
        Given::Absent | Given::Null => return Vec::new(),
        Given::Set(Value::List(list)) if list.len() <= MEMBERS => list,
        Given::Set(_) => {
            fields.complain(format!("member_ids must be a list of at most {MEMBERS} strings"));
            return Vec::new();
        }
    };
    let name = |value| if let Value::Text(name) = value { Some(name) } else { None };
    let (length, names) = (list.len(), list.into_iter().filter_map(name).collect::<Vec<_>>());
    if names.len() != length {
        fields.complain("member_ids must hold strings");
    }
    names
}

/// Reads the properties, which say the zone in any case.
fn properties(fields: &mut Fields) -> BTreeMap<String, String> {
    let properties = fields.dictionary("properties").or(BTreeMap::new());
    if !properties.contains_key(ZONE) {
        fields.complain(format!("properties must say {ZONE}"));
    }
    properties
}

fn read(fields: &mut Fields) -> Asked {
    fields.read_only(&["links", "created_at", "updated_at", "project_id", "user_id"]);
    fields.ignore(&["uuid", "status", "status_reason"]);
    Asked { name: cluster::name(fields), host: fields.required("hostcluster_id"), members: members(fields), properties: properties(fields) }
}

/// What a client may say of a new one.
pub(crate) fn known(fields: &mut Fields) {
    read(fields);
}

/// `POST /v1/federations`
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply, Error> {
    call.allow("federation:create")?;
    let mut fields = call.fields()?;
    let asked = read(&mut fields);
    fields.finish()?;
    accepted(&operations::create(call, asked).await?)
}

/// Who joins or leaves, if that is what a patch begins with: only its first operation is looked at then.
fn membership(body: &[u8]) -> Result<Option<Change>, Error> {
    let Value::List(items) = json(body)? else { return Ok(None) };
    let Some(Value::Map(object)) = items.into_iter().next() else { return Ok(None) };
    let mut fields = Fields::new(object);
    if fields.text("path") != Given::Set("/member_ids".to_owned()) {
        return Ok(None);
    }
    let (verb, cluster) = (fields.required("op"), fields.required("value"));
    fields.finish()?;
    match verb.as_str() {
        "add" => Ok(Some(Change::Join(cluster))),
        "remove" => Ok(Some(Change::Leave(cluster))),
        _ => Err(Error::invalid("members are added and removed one by one")),
    }
}

/// `PATCH /v1/federations/{federation}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Reply, Error> {
    call.allow_some("federation:update")?;
    call.query.flag("rollback")?;
    let joins = membership(&call.body)?;
    let changed = operations::update(call, |federation| {
        if let Some(change) = &joins {
            return Ok(change.clone());
        }
        let entries = federation.properties.iter().map(|(key, value)| (key.clone(), Value::Text(value.clone()))).collect();
        let document = Object::from([("properties".to_owned(), Value::Map(entries))]);
        let mut fields = patch::apply(document, &call.body, &PATCH)?;
        let properties = properties(&mut fields);
        fields.finish()?;
        Ok(Change::Properties(properties))
    });
    accepted(&changed.await.map_err(|error| if joins.is_some() { error } else { PATCH.prefer_malformed(&call.body, error) })?)
}

/// `DELETE /v1/federations/{federation}`
pub(crate) async fn delete(call: &Call<'_>) -> Result<Reply, Error> {
    Ok(Reply::nothing().replayed(operations::delete(call).await?))
}
