//! Request and response formats of `/v1/containers` and its actions.

use std::collections::BTreeMap;

use model::{
    container::{Container, ContainerSpec},
    operation::Kind,
};
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use super::{
    collected::Executed,
    operations,
    outcome::Ended,
    serving,
    spec::{self, COMMAND_MAX},
    state::{self, Problem, Rollout, State},
    update, volume,
};
use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::Fields,
        dry_run::{self, CreatedOrPreviewed},
        link::{self, Links},
        listing::{Listed, Listing},
        patch::Rules,
        query,
        reply::{Either, NoContent, Reply},
        time::Timestamp,
    },
};

const COLLECTION: &str = "containers";

const PATCH: Rules = Rules {
    internal: &["bay_uuid", "status"],
    fixed: &["image"],
    dictionaries: &["environment", "ports", "health_check", "registry", "volumes"],
};

#[derive(Serialize, JsonSchema)]
pub(crate) struct ContainerRow<'a> {
    uuid: Uuid,
    name: &'a str,
    bay_uuid: Uuid,
    image: &'a str,
    command: Option<&'a str>,
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    status_reason: Option<&'a str>,
    state: State,
    /// The state that its user has asked for: `created`, `running`, `stopped`, `paused` or `deleted`.
    wanted: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Problem<'a>")]
    problem: Option<Problem<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Rollout<'a>")]
    rollout: Option<Rollout<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    entrypoint: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    user: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    cpus: Option<String>,
    memory: Option<&'a str>,
    environment: Option<&'a BTreeMap<String, String>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    volumes: Vec<volume::VolumeResponse<'a>>,
    #[serde(flatten)]
    serving: serving::ServingResponse<'a>,
    links: Links<'a>,
}

impl<'a> ContainerRow<'a> {
    fn new(container: &'a Container, base: &'a str) -> Self {
        let spec = &container.spec;
        Self {
            uuid: container.id.uuid(),
            name: &spec.name,
            bay_uuid: container.cluster.uuid(),
            image: &spec.image,
            command: spec.command.as_deref(),
            status: container.status().word(),
            status_reason: container.status_reason.as_deref(),
            state: State::of(container),
            wanted: state::word(container.wanted()),
            problem: Problem::of(container),
            rollout: Rollout::of(container),
            entrypoint: spec.entrypoint.as_deref(),
            user: spec.user.as_deref(),
            cpus: spec::cpus(spec),
            memory: spec.memory.as_deref(),
            environment: (!spec.environment.is_empty()).then_some(&spec.environment),
            volumes: spec.volumes.iter().map(volume::VolumeResponse::from).collect(),
            serving: container.into(),
            links: link::links(base, COLLECTION, container.id.uuid()),
        }
    }
}

impl Listed for ContainerRow<'_> {
    const KEY: &'static str = COLLECTION;
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Container")]
pub(crate) struct ContainerResponse<'a> {
    #[serde(flatten)]
    row: ContainerRow<'a>,
    created_at: Timestamp,
    updated_at: Option<Timestamp>,
}

impl<'a> ContainerResponse<'a> {
    fn new(container: &'a Container, base: &'a str) -> Self {
        Self {
            row: ContainerRow::new(container, base),
            created_at: Timestamp(container.created_ms),
            updated_at: container.updated_ms.map(Timestamp),
        }
    }
}

impl Listed for ContainerResponse<'_> {
    const KEY: &'static str = COLLECTION;
}

fn reply<const STATUS: u16>(
    call: &Call<'_>,
    container: &Container,
) -> Result<Reply<ContainerResponse<'static>, STATUS>, Error> {
    let reply = Reply::json(&ContainerResponse::new(container, &call.base))?;
    Ok(dry_run::mark(call, reply.revision(container.revision)))
}

/// `GET /v1/containers`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Listing<ContainerRow<'static>>>, Error> {
    let (containers, pager) = operations::list(call, "container:get_all", call.named_cluster()).await?;
    pager.reply(call, &containers, |container| ContainerRow::new(container, &call.base)).await
}

/// `GET /v1/containers/detail`
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply<Listing<ContainerResponse<'static>>>, Error> {
    let (containers, pager) = operations::list(call, "container:detail", call.named_cluster()).await?;
    pager.reply(call, &containers, |container| ContainerResponse::new(container, &call.base)).await
}

/// `GET /v1/containers/{container}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<ContainerResponse<'static>>, Error> {
    reply(call, &operations::show(call, call.param(0)).await?)
}

/// Reads the cluster and the spec of a new container.
fn read_new(fields: &mut Fields) -> (String, ContainerSpec) {
    fields.read_only(&["links", "created_at", "updated_at", "project_id", "user_id"]);
    fields.ignore(&["uuid", "status", "status_reason", "state", "wanted", "problem", "exit_code"]);
    let cluster =
        if fields.has("cluster_uuid") && !fields.has("bay_uuid") { "cluster_uuid" } else { "bay_uuid" };
    let spec = ContainerSpec { volumes: volume::read(fields), ..ContainerSpec::default() };
    let cluster = fields.required(cluster);
    let spec = spec::read(fields, spec);
    (cluster, serving::read(fields, spec))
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
pub(crate) async fn create(call: &Call<'_>) -> Result<CreatedOrPreviewed<ContainerResponse<'static>>, Error> {
    let mut fields = call.fields()?;
    let (cluster, spec) = read_new(&mut fields);
    fields.finish()?;
    spec::warn_of_name(call, &spec.name);
    let created = operations::create(call, &cluster, spec).await?;
    if call.options.dry_run {
        return reply(call, &created.container).map(Either::Right);
    }
    let href = link::href(&call.base, COLLECTION, created.container.id);
    Ok(Either::Left(reply(call, &created.container)?.location(&href).replayed(created.replayed)))
}

/// `PATCH /v1/containers/{container}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Reply<ContainerResponse<'static>>, Error> {
    let force = call.query.flag("force")?.unwrap_or(false);
    let change = |old: &Container| {
        let patched = spec::patched(&old.spec, &call.body, &PATCH)?;
        if patched.name != old.spec.name {
            spec::warn_of_name(call, &patched.name);
        }
        Ok(update::versioned(call, &old.spec, patched, force))
    };
    let changed = update::store(call, call.param(0), change)
        .await
        .map_err(|error| PATCH.prefer_malformed(&call.body, error))?;
    Ok(reply(call, &changed.container)?.replayed(changed.replayed))
}

/// `POST /v1/containers/{container}/rollback`
pub(crate) async fn rollback(call: &Call<'_>) -> Result<Reply<ContainerResponse<'static>>, Error> {
    call.no_body()?;
    let changed = update::store(call, call.param(0), update::rolled_back).await?;
    Ok(reply(call, &changed.container)?.replayed(changed.replayed))
}

/// `DELETE /v1/containers/{container}`: responds when the container is gone, or when the wait times out.
pub(crate) async fn delete(call: &Call<'_>) -> Result<NoContent, Error> {
    let acted = operations::act(call, call.param(0), Kind::ContainerDelete, "container:delete").await?;
    Ok(dry_run::mark(call, Reply::nothing().replayed(acted.replayed)))
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct InProgress {
    operation: Option<Uuid>,
}

/// Null if the action has finished, or its operation if the wait has timed out.
type DoneOrInProgress = Either<Reply<()>, Reply<InProgress, 202>>;

async fn act(call: &Call<'_>, kind: Kind, rule: &str) -> Result<DoneOrInProgress, Error> {
    call.no_body()?;
    let acted = operations::act(call, call.param(0), kind, rule).await?;
    Ok(match acted.ended {
        Ended::Done => Either::Left(Reply::json(&())?.replayed(acted.replayed)),
        Ended::Later => {
            Either::Right(Reply::json(&InProgress { operation: acted.operation })?.replayed(acted.replayed))
        }
    })
}

/// `PUT /v1/containers/{container}/start`
pub(crate) async fn start(call: &Call<'_>) -> Result<DoneOrInProgress, Error> {
    act(call, Kind::ContainerStart, "container:start").await
}

/// `PUT /v1/containers/{container}/stop`
pub(crate) async fn stop(call: &Call<'_>) -> Result<DoneOrInProgress, Error> {
    act(call, Kind::ContainerStop, "container:stop").await
}

/// `PUT /v1/containers/{container}/reboot`
pub(crate) async fn reboot(call: &Call<'_>) -> Result<DoneOrInProgress, Error> {
    act(call, Kind::ContainerReboot, "container:reboot").await
}

/// `PUT /v1/containers/{container}/pause`
pub(crate) async fn pause(call: &Call<'_>) -> Result<DoneOrInProgress, Error> {
    act(call, Kind::ContainerPause, "container:pause").await
}

/// `PUT /v1/containers/{container}/unpause`
pub(crate) async fn unpause(call: &Call<'_>) -> Result<DoneOrInProgress, Error> {
    act(call, Kind::ContainerUnpause, "container:unpause").await
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Output {
    pub(crate) output: String,
    /// Present if this is only the newest part.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) truncated: bool,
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
            let text =
                std::str::from_utf8(&call.body).map_err(|_| Error::invalid("the form is not UTF-8"))?;
            query::parse(Some(text), &["command"])?.get("command").map(str::to_owned)
        }
    };
    let command = command.filter(|command| !command.trim().is_empty());
    let command = command.ok_or_else(|| Error::invalid("command is mandatory: ?command=<command line>"))?;
    if command.len() > COMMAND_MAX { Err(Error::invalid("command is too long")) } else { Ok(command) }
}

/// `PUT /v1/containers/{container}/execute?command=`
pub(crate) async fn execute(call: &Call<'_>) -> Result<Reply<Executed>, Error> {
    let command = command(call)?;
    Reply::json(&operations::execute(call, call.param(0), command).await?)
}
