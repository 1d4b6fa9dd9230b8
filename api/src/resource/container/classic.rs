//! Request and response formats of `/v1/containers` and its actions.

use std::collections::BTreeMap;

use http::StatusCode;
use model::{
    container::{Container, ContainerSpec},
    operation::Kind,
};
use serde::{Serialize, Serializer, ser::SerializeMap};

use super::{operations, outcome::Ended, volume};
use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::{Fields, Object, Value},
        link,
        patch::{self, Rules},
        query,
        reply::Reply,
        time::Timestamp,
    },
};

const COLLECTION: &str = "containers";

/// The longest command line.
const COMMAND_MAX: usize = 65_536;

/// The smallest memory limit that engines accept, in bytes.
const MEMORY_MIN: u64 = 4 << 20;

const PATCH: Rules = Rules { internal: &["bay_uuid", "status", "volumes"], fixed: &["image"], dictionaries: &["environment"] };

struct ContainerResponse<'a> {
    container: &'a Container,
    base: &'a str,
    full: bool,
}

impl Serialize for ContainerResponse<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let container = self.container;
        let spec = &container.spec;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("uuid", &container.id.uuid())?;
        map.serialize_entry("name", &spec.name)?;
        map.serialize_entry("bay_uuid", &container.cluster.uuid())?;
        map.serialize_entry("image", &spec.image)?;
        map.serialize_entry("command", &spec.command)?;
        map.serialize_entry("status", container.status().word())?;
        map.serialize_entry("memory", &spec.memory)?;
        map.serialize_entry("environment", &(!spec.environment.is_empty()).then_some(&spec.environment))?;
        if !spec.volumes.is_empty() {
            map.serialize_entry("volumes", &spec.volumes.iter().map(volume::VolumeResponse::from).collect::<Vec<_>>())?;
        }
        map.serialize_entry("links", &link::links(self.base, COLLECTION, container.id))?;
        if self.full {
            map.serialize_entry("created_at", &Timestamp(container.created_ms))?;
            map.serialize_entry("updated_at", &container.updated_ms.map(Timestamp))?;
        }
        map.end()
    }
}

fn reply(call: &Call<'_>, status: StatusCode, container: &Container) -> Result<Reply, Error> {
    Ok(Reply::json(status, &ContainerResponse { container, base: &call.base, full: true })?.revision(container.revision))
}

async fn listing(call: &Call<'_>, rule: &str, full: bool) -> Result<Reply, Error> {
    let (containers, pager) = operations::list(call, rule, call.query.get("bay_ident")).await?;
    pager.reply(call, COLLECTION, &containers, |container| ContainerResponse { container, base: &call.base, full })
}

/// `GET /v1/containers`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply, Error> {
    listing(call, "container:get_all", false).await
}

/// `GET /v1/containers/detail`
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply, Error> {
    listing(call, "container:detail", true).await
}

/// `GET /v1/containers/{container}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply, Error> {
    reply(call, StatusCode::OK, &operations::show(call, call.param(0)).await?)
}

/// Reads the fields common to create and update. `image_id` is the pre-2015 name of `image`.
fn read(fields: &mut Fields) -> ContainerSpec {
    let image = if fields.has("image_id") && !fields.has("image") { "image_id" } else { "image" };
    let memory = fields.text("memory").some();
    if memory.as_deref().is_some_and(|memory| bytes_of(memory).is_none_or(|bytes| bytes < MEMORY_MIN)) {
        fields.add_error("memory must be a number with the unit b, k, m or g, and 4m at least");
    }
    ContainerSpec {
        name: fields.text("name").or(String::new()),
        image: fields.required(image),
        command: fields.text_within("command", 1, COMMAND_MAX).some(),
        memory,
        environment: fields.dictionary("environment").or(BTreeMap::new()),
        volumes: Vec::new(),
    }
}

/// Parses a size such as `512m` into bytes.
fn bytes_of(memory: &str) -> Option<u64> {
    let lower = memory.to_ascii_lowercase();
    let digits = lower.trim_end_matches(|char: char| char.is_ascii_alphabetic());
    let unit = match lower.get(digits.len()..)? {
        "" | "b" => 1,
        "k" => 1 << 10,
        "m" => 1 << 20,
        "g" => 1 << 30,
        _ => return None,
    };
    let number: u64 = digits.bytes().all(|byte| byte.is_ascii_digit()).then(|| digits.parse().ok())??;
    number.checked_mul(unit).filter(|bytes| i64::try_from(*bytes).is_ok())
}

/// Reads the cluster and the spec of a new container.
fn read_new(fields: &mut Fields) -> (String, ContainerSpec) {
    fields.read_only(&["links", "created_at", "updated_at", "project_id", "user_id"]);
    fields.ignore(&["uuid", "status"]);
    let cluster = if fields.has("cluster_uuid") && !fields.has("bay_uuid") { "cluster_uuid" } else { "bay_uuid" };
    let volumes = volume::read(fields);
    (fields.required(cluster), ContainerSpec { volumes, ..read(fields) })
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read_new(fields);
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_execute(fields: &mut Fields) {
    fields.text_within("command", 1, COMMAND_MAX);
}

/// `POST /v1/containers`
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply, Error> {
    let mut fields = call.fields()?;
    let (cluster, spec) = read_new(&mut fields);
    fields.finish()?;
    let created = operations::create(call, &cluster, spec).await?;
    let href = link::href(&call.base, COLLECTION, created.container.id);
    Ok(reply(call, StatusCode::CREATED, &created.container)?.location(&href).replayed(created.replayed))
}

fn document(spec: &ContainerSpec) -> Object {
    let environment = spec.environment.iter().map(|(key, value)| (key.clone(), Value::Text(value.clone()))).collect();
    let fields = [
        ("name", Value::Text(spec.name.clone())),
        ("image", Value::Text(spec.image.clone())),
        ("command", Value::text(spec.command.as_deref())),
        ("memory", Value::text(spec.memory.as_deref())),
        ("environment", Value::Map(environment)),
    ];
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// `PATCH /v1/containers/{container}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Reply, Error> {
    let changed = operations::update(call, call.param(0), |spec| {
        let mut fields = patch::apply(document(spec), &call.body, &PATCH)?;
        let spec = ContainerSpec { volumes: spec.volumes.clone(), ..read(&mut fields) };
        fields.finish()?;
        Ok(spec)
    })
    .await
    .map_err(|error| PATCH.prefer_malformed(&call.body, error))?;
    Ok(reply(call, StatusCode::OK, &changed.container)?.replayed(changed.replayed))
}

/// `DELETE /v1/containers/{container}`: responds when the container is gone, or when the wait times out.
pub(crate) async fn delete(call: &Call<'_>) -> Result<Reply, Error> {
    let acted = operations::act(call, call.param(0), Kind::ContainerDelete, "container:delete").await?;
    Ok(Reply::nothing().replayed(acted.replayed))
}

#[derive(Serialize)]
struct InProgress {
    operation: Option<uuid::Uuid>,
}

async fn act(call: &Call<'_>, kind: Kind, rule: &str) -> Result<Reply, Error> {
    call.no_body()?;
    let acted = operations::act(call, call.param(0), kind, rule).await?;
    let reply = match acted.ended {
        Ended::Done => Reply::ok(&())?,
        Ended::Later => Reply::json(StatusCode::ACCEPTED, &InProgress { operation: acted.operation })?,
    };
    Ok(reply.replayed(acted.replayed))
}

/// `PUT /v1/containers/{container}/start`
pub(crate) async fn start(call: &Call<'_>) -> Result<Reply, Error> {
    act(call, Kind::ContainerStart, "container:start").await
}

/// `PUT /v1/containers/{container}/stop`
pub(crate) async fn stop(call: &Call<'_>) -> Result<Reply, Error> {
    act(call, Kind::ContainerStop, "container:stop").await
}

/// `PUT /v1/containers/{container}/reboot`
pub(crate) async fn reboot(call: &Call<'_>) -> Result<Reply, Error> {
    act(call, Kind::ContainerReboot, "container:reboot").await
}

/// `PUT /v1/containers/{container}/pause`
pub(crate) async fn pause(call: &Call<'_>) -> Result<Reply, Error> {
    act(call, Kind::ContainerPause, "container:pause").await
}

/// `PUT /v1/containers/{container}/unpause`
pub(crate) async fn unpause(call: &Call<'_>) -> Result<Reply, Error> {
    act(call, Kind::ContainerUnpause, "container:unpause").await
}

#[derive(Serialize)]
struct Output {
    output: String,
}

/// `GET /v1/containers/{container}/logs`
pub(crate) async fn logs(call: &Call<'_>) -> Result<Reply, Error> {
    Reply::ok(&Output { output: operations::logs(call, call.param(0)).await? })
}

/// Reads the command to execute from the query, a form or a JSON body.
fn command(call: &Call<'_>) -> Result<String, Error> {
    let command = match call.query.get("command") {
        Some(command) => Some(command.to_owned()),
        None if call.body.is_empty() => None,
        None if call.body.trim_ascii_start().starts_with(b"{") => {
            let mut fields = call.fields()?;
            let command = fields.text_within("command", 1, COMMAND_MAX).some();
            fields.finish()?;
            command
        }
        None => {
            let text = std::str::from_utf8(&call.body).map_err(|_| Error::invalid("the form is not UTF-8"))?;
            query::parse(Some(text), &["command"])?.get("command").map(str::to_owned)
        }
    };
    let command = command.filter(|command| !command.trim().is_empty());
    let command = command.ok_or_else(|| Error::invalid("command is mandatory: ?command=<command line>"))?;
    if command.len() > COMMAND_MAX { Err(Error::invalid("command is too long")) } else { Ok(command) }
}

/// `PUT /v1/containers/{container}/execute?command=`
pub(crate) async fn execute(call: &Call<'_>) -> Result<Reply, Error> {
    let command = command(call)?;
    Reply::ok(&Output { output: operations::execute(call, call.param(0), command).await? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_has_a_unit() {
        for (text, bytes) in [
            ("512m", Some(512 << 20)),
            ("4M", Some(4 << 20)),
            ("4194304", Some(4 << 20)),
            ("4194304b", Some(4 << 20)),
            ("1g", Some(1 << 30)),
        ] {
            assert_eq!(bytes_of(text), bytes, "{text}");
        }
        for bad in ["", "m", "-1m", "1t", "1mm", "1.5g", "99999999999999999999g", "18446744073709551615k", " 1m", "1 m"] {
            assert_eq!(bytes_of(bad), None, "{bad}");
        }
    }
}
