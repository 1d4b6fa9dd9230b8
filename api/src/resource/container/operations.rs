//! Container operations.

use futures::StreamExt;
use model::{
    Class, Command, Found, Ident, NamePage, Page, View, cluster,
    cluster_secrets::DataKey,
    command::{ContainerAct, ContainerCreate},
    container::{Container, ContainerSpec, query},
    defaults,
    id::{ClusterId, ContainerId, OperationId},
    operation::Kind,
};
use prost::Message;
use uuid::Uuid;

use super::{
    collected::Executed,
    execution, host,
    outcome::{self, Ended},
    owner,
    state::Problem,
};
use crate::{
    encrypt,
    error::Error,
    rest::{
        call::{Applied, Call, PolicyObject, ident, require_one},
        dry_run,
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
pub(super) async fn list(
    call: &Call<'_>,
    rule: &str,
    cluster: Option<&str>,
) -> Result<(Vec<Container>, Pager), Error> {
    call.allow(rule)?;
    let mut pager = Pager::of::<Container>(call)?;
    let problem = call.query.flag("problem")?;
    let matches =
        |container: &Container| problem.is_none_or(|wanted| Problem::of(container).is_some() == wanted);
    let reading = call.read().await?;
    let view = &*reading.view;
    let scope = call.own_scope();
    let marker = match pager.marker {
        Some(uuid) => Some(require_one(query::find(view, Ident::Id(uuid), scope)?, NOUN, &uuid.to_string())?),
        None => None,
    };
    let rows = match cluster {
        None => {
            pager
                .select_named_where(
                    marker.as_ref(),
                    matches,
                    |page: &Page| query::list(view, scope, page),
                    |page: &NamePage<'_>| query::list_by_name(view, scope, page),
                )
                .await?
        }
        Some(name) => {
            let cluster = require_one(cluster::query::find(view, ident(name), scope)?, "cluster", name)?;
            // An administrator may have created containers of another project in this cluster.
            let own =
                |container: &Container| container.project_id == cluster.project_id && matches(container);
            pager
                .select_where(marker.as_ref(), own, |page: &Page| query::of_cluster(view, cluster.id, page))
                .await?
        }
    };
    let decrypt = || {
        rows.into_iter()
            .map(|container| encrypt::decrypted(call, view, container))
            .collect::<Result<Vec<_>, _>>()
    };
    let mut rows = pager.process(decrypt).await??;
    drop(reading);
    if rows.len() <= REFRESH_MAX && !call.options.stale {
        let refreshes = rows.into_iter().map(|container| owner::refreshed(call, container));
        rows = futures::stream::iter(refreshes).buffered(REFRESH_CONCURRENCY).collect().await;
    }
    locate(call, &mut rows).await?;
    Ok((rows, pager))
}

/// Only containers on Swarm nodes need a view.
async fn locate(call: &Call<'_>, containers: &mut [Container]) -> Result<(), Error> {
    if !containers.iter_mut().any(|container| host::on_nodes(container).next().is_some()) {
        return Ok(());
    }
    host::locate(&*call.read_local().await?.view, containers)
}

/// Finds a container in the caller's project, and in the cluster that the request names, if any. Checks
/// `rule` on it.
pub(super) fn find(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    name: &str,
    rule: &str,
) -> Result<Container, Error> {
    let scope = call.own_scope();
    let container: Container = match call.named_cluster() {
        None => require_one(query::find(view, ident(name), scope)?, NOUN, name)?,
        Some(cluster) => {
            let id = require_one(cluster::query::find(view, ident(cluster), scope)?, "cluster", cluster)?.id;
            let found = match ident(name) {
                Ident::Id(uuid) => {
                    let found = query::find(view, Ident::Id(uuid), scope)?.one();
                    found.filter(|container| container.cluster == id).into()
                }
                Ident::Name(name) => {
                    let mut all = query::of_cluster(view, id, &Page::ALL)?;
                    all.retain(|container| container.spec.name == name && scope.sees(&container.project_id));
                    Found::among(all, |container| Some(container.id.to_string()))
                }
            };
            require_one(found, NOUN, &format!("{name} of cluster {cluster}"))?
        }
    };
    let object = PolicyObject {
        project_id: &container.project_id,
        user_id: &container.user_id,
        id: container.id.uuid(),
        name: &container.spec.name,
    };
    call.allow_to(rule, object)?;
    // Most callers keep the container while they wait for its owner.
    call.memory.grow_to(estimate::request(container.encoded_len()))?;
    Ok(container)
}

/// Returns a container, with its live status if the owner can provide it.
pub(super) async fn show(call: &Call<'_>, name: &str) -> Result<Container, Error> {
    call.allow_any("container:get")?;
    let reading = call.read().await?;
    let stored = find(call, &*reading.view, name, "container:get")?;
    let container = encrypt::decrypted(call, &*reading.view, stored)?;
    drop(reading);
    let mut container = if call.options.stale { container } else { owner::refreshed(call, container).await };
    locate(call, std::slice::from_mut(&mut container)).await?;
    Ok(container)
}

/// Creates a container and waits until the engine has it. On timeout, returns the container in its current
/// state.
pub(super) async fn create(
    call: &Call<'_>,
    cluster: &str,
    mut spec: ContainerSpec,
) -> Result<WriteResult, Error> {
    call.allow("container:create")?;
    let changes = call.app.handle.changes();
    if spec.name.is_empty() {
        let rng = &call.app.handle.platform().rng;
        spec.name = defaults::name(rng.number(), rng.number(), NOUN);
    }
    let mut attempt = 1;
    let applied = loop {
        let reading = call.read_newest().await?;
        if let Some(applied) = call.prior_outcome(&reading)? {
            break applied;
        }
        let command = new_container(call, &*reading.view, cluster, spec.clone())?;
        if call.options.dry_run {
            return previewed(call, &reading, Command::ContainerCreate(command));
        }
        drop(reading);
        match call.write(Command::ContainerCreate(command)).await {
            // The cluster's data key has changed.
            Err(error) if call.should_retry(attempt, &error) => attempt += 1,
            written => break written?,
        }
    };
    if let Some(operation) = applied.operation() {
        outcome::wait(call, changes, OperationId::new(operation))
            .await
            .map_err(|error| error.replayed(applied.replayed))?;
    }
    read_back(call, &applied).await
}

fn new_container(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    cluster: &str,
    spec: ContainerSpec,
) -> Result<ContainerCreate, Error> {
    let found =
        require_one(cluster::query::find(view, ident(cluster), call.own_scope())?, "cluster", cluster);
    let cluster = found.map_err(|error| error.reclassify(Class::Missing, Class::Invalid))?;
    let id = ContainerId::new(call.uuid());
    let operation = OperationId::new(call.uuid());
    let timeout_ms = defaults::CONTAINER_TIMEOUT_MS;
    let mut create = ContainerCreate {
        id,
        cluster: cluster.id,
        spec,
        operation,
        timeout_ms,
        ..ContainerCreate::default()
    };
    host::protect(call, view, &cluster, &mut create)?;
    create.data_key = encrypt_spec(call, view, cluster.id, id, &mut create.spec)?;
    Ok(create)
}

/// Earlier releases stored an environment without a key, so that still works. A registry's password is never
/// stored in plain text.
pub(super) fn encrypt_spec(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    id: ContainerId,
    spec: &mut ContainerSpec,
) -> Result<Option<DataKey>, Error> {
    let data_key = encrypt::encrypt_spec(call, view, cluster, id.bytes(), spec)?;
    let has_login =
        spec.registry.is_some() || spec.previous.as_ref().is_some_and(|previous| previous.registry.is_some());
    if has_login && data_key.is_none() {
        super::relay::require_upgrade(view)?;
        return Err(Error::busy(
            "a registry login needs an encryption key on every member; the operator must set \
             secrets.key_file",
        ));
    }
    Ok(data_key)
}

/// Reads the container after a write.
pub(super) async fn read_back(call: &Call<'_>, applied: &Applied) -> Result<WriteResult, Error> {
    result(call, &*call.read_after(applied.index).await?.view, applied)
}

/// Returns the container as `command` would leave it.
pub(super) fn previewed(
    call: &Call<'_>,
    reading: &raft::Reading,
    command: Command,
) -> Result<WriteResult, Error> {
    let (done, state) = dry_run::preview(call, &*reading.view, reading, command)?;
    result(call, &state, &Applied { done, index: reading.index, replayed: false, wall_ms: None })
}

fn result(call: &Call<'_>, view: &dyn View, applied: &Applied) -> Result<WriteResult, Error> {
    let container = query::by_id(view, ContainerId::new(applied.object()))?;
    let gone =
        || Error::missing("the container was created but has since been deleted").replayed(applied.replayed);
    let mut container = encrypt::decrypted(call, view, container.ok_or_else(gone)?)?;
    host::locate(view, std::slice::from_mut(&mut container))?;
    Ok(WriteResult { container, replayed: applied.replayed })
}

/// Proposes an action.
async fn accept(
    call: &Call<'_>,
    name: &str,
    kind: Kind,
    command: Option<String>,
    rule: &str,
) -> Result<Applied, Error> {
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        return Ok(applied);
    }
    let container = find(call, &*reading.view, name, rule)?;
    call.check_revision(container.revision)?;
    let act = ContainerAct {
        id: container.id,
        kind: kind.into(),
        operation: OperationId::new(call.uuid()),
        timeout_ms: defaults::CONTAINER_ACT_TIMEOUT_MS,
        command,
    };
    if call.options.dry_run {
        let (done, _) = dry_run::preview(call, &*reading.view, &reading, Command::ContainerAct(act))?;
        return Ok(Applied { done, index: reading.index, replayed: false, wall_ms: None });
    }
    drop(reading);
    call.write(Command::ContainerAct(act)).await
}

/// Runs an action and waits until it completes or the wait times out.
pub(super) async fn act(call: &Call<'_>, name: &str, kind: Kind, rule: &str) -> Result<ActionResult, Error> {
    call.allow_any(rule)?;
    let changes = call.app.handle.changes();
    let applied = accept(call, name, kind, None, rule).await?;
    let operation = if call.options.dry_run { None } else { applied.operation() };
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

/// Runs a command in a container, at most once, and collects its output.
pub(super) async fn execute(call: &Call<'_>, name: &str, command: String) -> Result<Executed, Error> {
    call.allow_any("container:execute")?;
    let applied = accept(call, name, Kind::ContainerExecute, Some(command), "container:execute").await?;
    execution::collect(call, &applied).await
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
