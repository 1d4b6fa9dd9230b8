//! Federation operations.

use std::collections::BTreeMap;

use model::{
    Class, Command, NamePage, Page, View,
    cluster::{self, Cluster},
    command::{FederationChange, FederationSet},
    defaults,
    federation::{Federation, query},
    id::{ClusterId, FederationId},
};
use uuid::Uuid;

use crate::{
    error::Error,
    rest::{
        call::{Applied, Call, PolicyObject, ident, require_one},
        page::{Key, Pager, Row},
    },
};

/// The name of the resource in messages.
const NOUN: &str = "federation";

/// The federation after a write, and whether the request was a replay.
#[derive(Debug)]
pub(super) struct WriteResult {
    pub(super) federation: Federation,
    pub(super) replayed: bool,
}

/// The fields of a create request.
#[derive(Debug)]
pub(super) struct CreateRequest {
    /// Empty if none was given.
    pub(super) name: String,
    /// Id or name of a cluster.
    pub(super) host: String,
    /// Ids or names of clusters.
    pub(super) members: Vec<String>,
    pub(super) properties: BTreeMap<String, String>,
}

/// The effect of a patch.
#[derive(Clone, Debug)]
pub(super) enum Change {
    /// A cluster joins.
    Join(String),
    /// A cluster leaves.
    Leave(String),
    /// Replaces the properties.
    Properties(BTreeMap<String, String>),
}

fn cluster_of(call: &Call<'_>, view: &(impl View + ?Sized), name: &str) -> Result<Cluster, Error> {
    require_one(cluster::query::find(view, ident(name), call.own_scope())?, "cluster", name)
}

/// Finds the federation in the path and checks `rule` on it.
fn found(call: &Call<'_>, view: &(impl View + ?Sized), rule: &str) -> Result<Federation, Error> {
    let federation: Federation =
        require_one(query::find(view, ident(call.param(0)), call.own_scope())?, NOUN, call.param(0))?;
    let object = PolicyObject {
        project_id: &federation.project_id,
        user_id: &federation.user_id,
        id: federation.id.uuid(),
        name: &federation.name,
    };
    call.allow_to(rule, object)?;
    Ok(federation)
}

/// Returns one page of the federations of the caller's project.
pub(super) async fn list(call: &Call<'_>, rule: &str) -> Result<(Vec<Federation>, Pager), Error> {
    call.allow(rule)?;
    let mut pager = Pager::of::<Federation>(call)?;
    let reading = call.read().await?;
    let view = &*reading.view;
    let marker = match pager.marker {
        Some(uuid) => {
            let found = query::find(view, model::Ident::Id(uuid), call.own_scope())?;
            Some(require_one(found, NOUN, &uuid.to_string())?)
        }
        None => None,
    };
    let rows = pager
        .select_named(
            marker.as_ref(),
            |page: &Page| query::list(view, call.own_scope(), page),
            |page: &NamePage<'_>| query::list_by_name(view, call.own_scope(), page),
        )
        .await?;
    Ok((rows, pager))
}

/// Returns a federation by id or name.
pub(super) async fn show(call: &Call<'_>) -> Result<Federation, Error> {
    call.allow_any("federation:get")?;
    let reading = call.read().await?;
    found(call, &*reading.view, "federation:get")
}

/// Creates a federation. The handler has already authorized the caller.
pub(super) async fn create(call: &Call<'_>, request: CreateRequest) -> Result<WriteResult, Error> {
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        return read_back(call, &applied, Federation::default()).await;
    }
    let host = cluster_of(call, &*reading.view, &request.host)?.id;
    let mut members = Vec::new();
    for name in &request.members {
        members.push(cluster_of(call, &*reading.view, name)?.id);
    }
    drop(reading);
    let rng = &call.app.handle.platform().rng;
    let name =
        if request.name.is_empty() { defaults::name(rng.number(), rng.number(), NOUN) } else { request.name };
    let id = FederationId::new(call.uuid());
    let federation =
        Federation { id, name, host, members, properties: request.properties, ..Federation::default() };
    write(call, federation, 0, FederationChange::Create).await
}

async fn write(
    call: &Call<'_>,
    federation: Federation,
    expected_revision: u64,
    change: FederationChange,
) -> Result<WriteResult, Error> {
    let command = FederationSet { federation: federation.clone(), expected_revision, change: change.into() };
    let applied = call.write(Command::FederationSet(command)).await?;
    read_back(call, &applied, federation).await
}

/// Updates a federation, retrying after a concurrent write.
pub(super) async fn update(
    call: &Call<'_>,
    change: impl Fn(&Federation) -> Result<Change, Error>,
) -> Result<WriteResult, Error> {
    let mut attempt = 1;
    loop {
        let reading = call.read_newest().await?;
        if let Some(applied) = call.prior_outcome(&reading)? {
            return read_back(call, &applied, Federation::default()).await;
        }
        let previous = found(call, &*reading.view, "federation:update")?;
        call.check_revision(previous.revision)?;
        let revision = previous.revision;
        let federation = match change(&previous)? {
            Change::Properties(properties) => Federation { properties, ..previous },
            Change::Join(name) => join(previous, cluster_of(call, &*reading.view, &name)?.id)?,
            Change::Leave(name) => leave(call, &*reading.view, previous, &name)?,
        };
        drop(reading);
        match write(call, federation, revision, FederationChange::Update).await {
            Ok(changed) => return Ok(changed),
            Err(error) if call.should_retry(attempt, &error) => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

fn join(mut federation: Federation, cluster: ClusterId) -> Result<Federation, Error> {
    if federation.members.contains(&cluster) {
        return Err(Error::class(
            Class::Conflict,
            format!("cluster {cluster} belongs to the federation already"),
        ));
    }
    federation.members.push(cluster);
    Ok(federation)
}

/// Removes a member. A deleted cluster must be given by id.
fn leave(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    mut federation: Federation,
    name: &str,
) -> Result<Federation, Error> {
    let id = match Uuid::try_parse(name) {
        Ok(uuid) => ClusterId::new(uuid),
        Err(_) => cluster_of(call, view, name)?.id,
    };
    let before = federation.members.len();
    federation.members.retain(|member| *member != id);
    if federation.members.len() == before {
        return Err(Error::missing(format!("cluster {id} does not belong to the federation")));
    }
    Ok(federation)
}

/// Deletes a federation. Returns whether the request was a replay.
pub(super) async fn delete(call: &Call<'_>) -> Result<bool, Error> {
    call.allow_any("federation:delete")?;
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        return Ok(applied.replayed);
    }
    let federation = found(call, &*reading.view, "federation:delete")?;
    drop(reading);
    let expected_revision = call.bound_revision(federation.revision)?;
    let command = FederationSet { federation, expected_revision, change: FederationChange::Delete.into() };
    Ok(call.write(Command::FederationSet(command)).await?.replayed)
}

async fn read_back(call: &Call<'_>, applied: &Applied, written: Federation) -> Result<WriteResult, Error> {
    let reading = call.read_after(applied.index).await?;
    let federation = match query::by_id(&*reading.view, FederationId::new(applied.object()))? {
        Some(present) => present,
        None if applied.replayed => {
            return Err(Error::missing(
                "the first attempt succeeded, and the federation has since been deleted",
            )
            .replayed(true));
        }
        None => written,
    };
    Ok(WriteResult { federation, replayed: applied.replayed })
}

impl Row for Federation {
    fn serial(&self) -> u64 {
        self.serial
    }
    fn uuid(&self) -> Uuid {
        self.id.uuid()
    }
    fn column(&self, name: &str) -> Option<Key> {
        Some(match name {
            "uuid" => Key::Text(self.id.to_string()),
            "name" => Key::from(self.name.as_str()),
            "hostcluster_id" => Key::Text(self.host.to_string()),
            "status" => Key::from(self.status().word()),
            "project_id" => Key::from(self.project_id.as_str()),
            "created_at" => Key::Number(self.created_ms),
            "updated_at" => Key::from(self.updated_ms),
            _ => return None,
        })
    }
}
