//! Container operations.

use futures::StreamExt;
use model::{
    Class, Command, NamePage, Page, cluster,
    command::{ContainerAct, ContainerCreate, ContainerUpdate},
    container::{Container, ContainerSpec, query},
    defaults,
    id::{ContainerId, OperationId},
    operation::Kind,
    peer::{ExecuteRequest, LogsRequest, method},
};
use prost::Message;
use uuid::Uuid;

use super::{
    collected::Executed,
    fault,
    outcome::{self, Ended},
    owner,
};
use crate::{
    error::Error,
    rest::{
        call::{Applied, Call, ident, require_one},
        memory::estimate,
        page::{Key, Pager, Row},
    },
};

/// The name of the resource in messages.
const NOUN: &str = "container";

/// Lists up to this length poll each container; longer ones show the last observed status.
const REFRESH_MAX: usize = 64;

/// Concurrent polls per list.
const REFRESH_CONCURRENCY: usize = 16;

/// The container after a write, and whether the request was a replay.
#[derive(Debug)]
pub(super) struct WriteResult {
    pub(super) container: Container,
    pub(super) replayed: bool,
}

/// The outcome of a container action.
#[derive(Debug)]
pub(super) struct ActionResult {
    pub(super) ended: Ended,
    pub(super) operation: Option<Uuid>,
    pub(super) replayed: bool,
}

/// Returns one page of the caller's containers, optionally of one cluster.
pub(super) async fn list(call: &Call<'_>, rule: &str, cluster: Option<&str>) -> Result<(Vec<Container>, Pager), Error> {
    call.allow(rule)?;
    let mut pager = Pager::of::<Container>(call)?;
    let reading = call.read().await?;
    let (view, scope) = (&*reading.view, call.own_scope());
    let marker = match pager.marker {
        Some(uuid) => Some(require_one(query::find(view, model::Ident::Id(uuid), scope)?, NOUN, &uuid.to_string())?),
        None => None,
    };
    let rows = match cluster {
        None => {
            pager
                .select_named(
                    marker.as_ref(),
                    |page: &Page| query::list(view, scope, page),
                    |page: &NamePage<'_>| query::list_by_name(view, scope, page),
                )
                .await?
        }
        Some(name) => {
            let cluster = require_one(cluster::query::find(view, ident(name), scope)?, "cluster", name)?;
            // An administrator may have created containers of another project in this cluster.
            let own = |container: &Container| container.project_id == cluster.project_id;
            pager.select_where(marker.as_ref(), own, |page: &Page| query::of_cluster(view, cluster.id, page)).await?
        }
    };
    if rows.len() > REFRESH_MAX || call.options.stale {
        return Ok((rows, pager));
    }
    drop(reading);
    let refreshes = rows.into_iter().map(|container| owner::refreshed(call, container));
    Ok((futures::stream::iter(refreshes).buffered(REFRESH_CONCURRENCY).collect().await, pager))
}

/// Finds a container in the caller's project and checks `rule` on it.
fn find(call: &Call<'_>, view: &(impl model::View + ?Sized), name: &str, rule: &str) -> Result<Container, Error> {
    let container: Container = require_one(query::find(view, ident(name), call.own_scope())?, NOUN, name)?;
    call.allow_to(rule, (&container.project_id, &container.user_id), container.id.uuid(), &container.spec.name)?;
    // Most callers keep the container while they wait for its owner.
    call.memory.grow_to(estimate::request(container.encoded_len()))?;
    Ok(container)
}

/// Returns a container, with its live status if the owner can provide it.
pub(super) async fn show(call: &Call<'_>, name: &str) -> Result<Container, Error> {
    call.allow_any("container:get")?;
    let reading = call.read().await?;
    let container = find(call, &*reading.view, name, "container:get")?;
    drop(reading);
    Ok(if call.options.stale { container } else { owner::refreshed(call, container).await })
}

/// Creates a container and waits until the engine has it. On timeout, returns the container in its current state.
pub(super) async fn create(call: &Call<'_>, cluster: &str, mut spec: ContainerSpec) -> Result<WriteResult, Error> {
    call.allow("container:create")?;
    let changes = call.app.handle.changes();
    let reading = call.read_newest().await?;
    let applied = match call.prior_outcome(&reading)? {
        Some(applied) => applied,
        None => {
            let found = require_one(cluster::query::find(&*reading.view, ident(cluster), call.own_scope())?, "cluster", cluster);
            let cluster = found.map_err(|error| error.reclassify(Class::Missing, Class::Invalid))?;
            drop(reading);
            let rng = &call.app.handle.platform().rng;
            if spec.name.is_empty() {
                spec.name = defaults::name(rng.number(), rng.number(), NOUN);
            }
            let command = ContainerCreate {
                id: ContainerId::new(call.uuid()),
                cluster: cluster.id,
                spec,
                operation: OperationId::new(call.uuid()),
                timeout_ms: defaults::CONTAINER_TIMEOUT_MS,
            };
            call.write(Command::ContainerCreate(command)).await?
        }
    };
    if let Some(operation) = applied.operation() {
        outcome::wait(call, changes, OperationId::new(operation)).await.map_err(|error| error.replayed(applied.replayed))?;
    }
    read_back(call, &applied).await
}

/// Reads the container after a write.
async fn read_back(call: &Call<'_>, applied: &Applied) -> Result<WriteResult, Error> {
    let reading = call.read_after(applied.index).await?;
    let container = query::by_id(&*reading.view, ContainerId::new(applied.object()))?;
    let gone = || Error::missing("the container was created but has since been deleted").replayed(applied.replayed);
    Ok(WriteResult { container: container.ok_or_else(gone)?, replayed: applied.replayed })
}

/// Updates a container's record. The engine is not told.
pub(super) async fn update(
    call: &Call<'_>,
    name: &str,
    change: impl Fn(&ContainerSpec) -> Result<ContainerSpec, Error>,
) -> Result<WriteResult, Error> {
    call.allow_any("container:update")?;
    let mut attempt = 1;
    loop {
        let reading = call.read_newest().await?;
        if let Some(applied) = call.prior_outcome(&reading)? {
            return read_back(call, &applied).await;
        }
        let container = find(call, &*reading.view, name, "container:update")?;
        drop(reading);
        call.check_revision(container.revision)?;
        let mut spec = change(&container.spec)?;
        if spec.name.is_empty() {
            spec.name.clone_from(&container.spec.name);
        }
        let command = ContainerUpdate { id: container.id, expected_revision: container.revision, spec };
        match call.write(Command::ContainerUpdate(command)).await {
            Ok(applied) => return read_back(call, &applied).await,
            Err(error) if call.should_retry(attempt, &error) => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

/// Proposes an action. Also returns the container, unless the request is a replay.
async fn accept(
    call: &Call<'_>,
    name: &str,
    kind: Kind,
    command: Option<String>,
    rule: &str,
) -> Result<(Applied, Option<Container>), Error> {
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        return Ok((applied, None));
    }
    let container = find(call, &*reading.view, name, rule)?;
    drop(reading);
    call.check_revision(container.revision)?;
    let act = ContainerAct {
        id: container.id,
        kind: kind.into(),
        operation: OperationId::new(call.uuid()),
        timeout_ms: defaults::CONTAINER_ACT_TIMEOUT_MS,
        command,
    };
    let applied = call.write(Command::ContainerAct(act)).await?;
    Ok((applied, Some(container)))
}

/// Runs an action and waits until it completes or the wait times out.
pub(super) async fn act(call: &Call<'_>, name: &str, kind: Kind, rule: &str) -> Result<ActionResult, Error> {
    call.allow_any(rule)?;
    let changes = call.app.handle.changes();
    let (applied, _) = accept(call, name, kind, None, rule).await?;
    let operation = applied.operation();
    let ended = match operation {
        Some(operation) => match outcome::wait(call, changes, OperationId::new(operation)).await {
            // A deletion removes the container together with its operations.
            Err(error) if kind == Kind::ContainerDelete && error.is(Class::Missing) => Ended::Done,
            ended => ended.map_err(|error| error.replayed(applied.replayed))?,
        },
        None => Ended::Done,
    };
    Ok(ActionResult { ended, operation, replayed: applied.replayed })
}

/// Returns a container's logs.
pub(super) async fn logs(call: &Call<'_>, name: &str) -> Result<String, Error> {
    call.allow_any("container:logs")?;
    let reading = call.read().await?;
    let container = find(call, &*reading.view, name, "container:logs")?;
    drop(reading);
    let request = LogsRequest { container: container.id, ..LogsRequest::default() }.encode_to_vec();
    let stream = owner::stream(call, container.cluster, method::LOGS, &request).await?;
    let collected = owner::collect(call, stream).await?;
    match &collected.ended {
        Some(ended) if ended.reason.is_some() => Err(stream_error(ended)),
        _ => Ok(collected.text()),
    }
}

/// Converts the engine's error at the end of a stream.
fn stream_error(ended: &model::peer::Ended) -> Error {
    fault::of(Kind::ContainerExecute, ended.failure(), ended.reason.as_deref().unwrap_or_default())
}

/// Runs a command in a container, at most once, and collects its output.
pub(super) async fn execute(call: &Call<'_>, name: &str, command: String) -> Result<Executed, Error> {
    call.allow_any("container:execute")?;
    let (applied, container) = accept(call, name, Kind::ContainerExecute, Some(command), "container:execute").await?;
    let (Some(container), Some(operation)) = (container.filter(|_| !applied.replayed), applied.operation()) else {
        let words = "this command was run before under the same idempotency key; its output is not kept";
        return Err(Error::class(Class::Conflict, words).replayed(true));
    };
    let request = ExecuteRequest { operation: OperationId::new(operation), index: applied.index }.encode_to_vec();
    let stream = owner::stream(call, container.cluster, method::EXECUTE, &request).await?;
    let collected = owner::collect(call, stream).await?;
    match &collected.ended {
        Some(ended) if ended.exit_code.is_none() && ended.reason.is_some() => Err(stream_error(ended)),
        Some(ended) => Ok(Executed { output: collected.text(), exit_code: ended.exit_code }),
        None => Err(Error::engine("the output stream was interrupted; the result of the command is unknown")),
    }
}

impl Row for Container {
    fn serial(&self) -> u64 {
        self.serial
    }
    fn uuid(&self) -> Uuid {
        self.id.uuid()
    }
    fn column(&self, name: &str) -> Option<Key> {
        Some(match name {
            "uuid" => Key::Text(self.id.to_string()),
            "name" => Key::from(self.spec.name.as_str()),
            "image" => Key::from(self.spec.image.as_str()),
            "command" => Key::from(self.spec.command.as_deref()),
            "memory" => Key::from(self.spec.memory.as_deref()),
            "status" => Key::from(self.status().word()),
            "project_id" => Key::from(self.project_id.as_str()),
            "user_id" => Key::from(self.user_id.as_str()),
            "created_at" => Key::Number(self.created_ms),
            "updated_at" => Key::from(self.updated_ms),
            _ => return None,
        })
    }
}
