//! Keeps an owner from acting on a cluster that lives on another Docker Engine.
//!
//! On the wrong engine a create would build the cluster a second time, and a delete would find nothing and
//! succeed. So the owner records its engine's ID before it creates anything, and compares the record before
//! each step and poll. The planner uses the same record, but an older leader ignores it and an engine can be
//! replaced under its member, so this check is the one that counts.
//!
//! A cluster without a record (created by version 0.1.0), or whose engine has changed its ID, is recorded on
//! the engine where it is found.

use drivers_core::{Error, engine_id};
use model::{
    cluster::{self, Cluster, Observed},
    command::{Command, Observation, Observe},
    id::ClusterId,
    member,
};

use crate::{error::TaskError, reconcile::cluster_view::Scope, shared::Shared};

/// The reason for a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Intent {
    /// Creating the cluster, which binds it to this engine.
    Create,
    /// Updating or deleting the cluster.
    Change,
    /// Polling, or acting on a container or workload. These are frequent, so they use the cached engine ID.
    Use,
}

/// Checks that this member's engine holds the cluster, and returns the engine ID that is recorded afterwards.
///
/// # Errors
/// The cluster is on another engine, or the engine or the log cannot be reached. All are transient: the
/// planner may still move the cluster.
pub(crate) async fn verify(
    shared: &Shared,
    id: ClusterId,
    epoch: u64,
    intent: Intent,
) -> Result<Option<String>, Error> {
    let cluster = read(shared, id).await?;
    let (backend_id, recorded) = engine_id::recorded(&cluster);
    let own = match intent {
        Intent::Create | Intent::Change => shared.registry.query_engine_id(&cluster.driver).await?,
        Intent::Use => shared.registry.engine_id(&cluster.driver).await?,
    };
    if own.as_deref() == recorded {
        return Ok(own);
    }
    let Some(own) = own else { return Err(wrong_engine(shared, recorded.unwrap_or_default())) };
    if backend_id.is_none() && recorded.is_none() {
        // Nothing binds the cluster to an engine until it is created.
        if intent != Intent::Create {
            return Ok(None);
        }
        return record(shared, id, epoch, own).await.map(Some);
    }
    let found = find(shared, id).await?;
    let is_here = found.is_some_and(|found| recorded.is_none() || Some(found.as_str()) == backend_id);
    if is_here {
        return record(shared, id, epoch, own).await.map(Some);
    }
    if let Some(recorded) = recorded {
        return Err(wrong_engine(shared, recorded));
    }
    if other_engines(shared, &cluster.driver, &own).await.map_err(unavailable)? {
        return Err(Error::Broken(format!(
            "the cluster is not on the Docker Engine of member {}, and its engine is not recorded; an \
             operator can pin it to the member that created it, or force its deletion",
            shared.member()
        )));
    }
    // All members share this engine, so the cluster's resources are really gone.
    Ok(None)
}

/// The error of a member that does not have the recorded engine.
pub(crate) fn wrong_engine(shared: &Shared, recorded: &str) -> Error {
    Error::Broken(format!(
        "the cluster is on the Docker Engine {recorded}, which member {} does not use; an operator can \
         start a member with that engine, or force the cluster's deletion",
        shared.member()
    ))
}

async fn read(shared: &Shared, id: ClusterId) -> Result<Cluster, Error> {
    let view = shared.view().await.map_err(unavailable)?;
    cluster::query::by_id(&*view, id).map_err(unavailable)?.ok_or_else(|| deleted(id))
}

/// The backend id of the cluster on this member's engine, if it exists there.
async fn find(shared: &Shared, id: ClusterId) -> Result<Option<String>, Error> {
    let view = shared.view().await.map_err(unavailable)?;
    let desired = shared
        .cluster_view(&*view, id, Scope::Spec)
        .map_err(unavailable)?
        .ok_or_else(|| deleted(id))?
        .desired;
    drop(view);
    Ok(shared.registry.provisioner(&desired)?.look(&desired).await?.map(|found| found.backend_id))
}

/// Whether any member announces another engine for this driver.
async fn other_engines(shared: &Shared, driver: &str, own: &str) -> Result<bool, TaskError> {
    let members = member::query::all(&*shared.view().await?)?;
    let mut announced = members.iter().flat_map(|member| &member.drivers).map(|name| engine_id::split(name));
    Ok(announced.any(|(name, engine)| name == driver && engine.is_some_and(|engine| engine != own)))
}

async fn record(shared: &Shared, id: ClusterId, epoch: u64, engine: String) -> Result<String, Error> {
    let cluster = read(shared, id).await?;
    let (backend_id, _) = engine_id::recorded(&cluster);
    let backend_id = engine_id::join(backend_id.unwrap_or_default(), Some(&engine));
    // Without a health, apply keeps the stored one.
    let observed =
        Observed { backend_id: Some(backend_id), health: None, ..cluster.observed.unwrap_or_default() };
    let observation = Observation { cluster: id, epoch, observed: Some(observed), ..Observation::default() };
    let written = shared
        .write(Command::Observe(Observe { observations: vec![observation] }))
        .await
        .map_err(unavailable)?;
    written.map_err(|refusal| unavailable(refusal.message))?;
    // Apply skips the report of a former owner without refusing it.
    let cluster = read(shared, id).await?;
    let (_, recorded) = engine_id::recorded(&cluster);
    if recorded != Some(engine.as_str()) {
        return Err(unavailable(TaskError::Stale));
    }
    Ok(engine)
}

fn deleted(id: ClusterId) -> Error {
    Error::Refused(format!("the cluster {id} has been deleted"))
}

fn unavailable(cause: impl std::fmt::Display) -> Error {
    Error::Broken(format!("cannot check the cluster's Docker Engine: {cause}"))
}
