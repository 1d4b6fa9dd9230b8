//! Workload operations.

use model::{
    Class, Command, NamePage, Page, cluster,
    command::{WorkloadCreate, WorkloadDelete, WorkloadUpdate},
    defaults,
    id::{ClusterId, OperationId, WorkloadId},
    workload::{Workload, WorkloadSpec, query},
};
use prost::Message;
use serde_json::Value;
use uuid::Uuid;

use super::{
    Collection,
    problem::Problem,
    source::{self, Source},
};
use crate::{
    encrypt,
    error::Error,
    resource::container::outcome,
    rest::{
        call::{Applied, Call, PolicyObject, ident, require_one},
        memory::estimate,
        page::{Key, Pager, Row},
    },
};

/// Identifies a workload in a request.
#[derive(Clone, Copy, Debug)]
pub(super) struct WorkloadRef<'c> {
    /// Its id or its name.
    pub(super) name: &'c str,
    /// Its cluster; `None` searches all of the caller's.
    pub(super) cluster: Option<&'c str>,
}

/// The workload after a write, and whether the request was a replay.
#[derive(Debug)]
pub(super) struct WriteResult {
    pub(super) workload: Workload,
    pub(super) replayed: bool,
}

/// Returns one page of the caller's workloads of a kind, optionally of one cluster.
pub(super) async fn list(
    call: &Call<'_>,
    collection: &Collection,
    rule: &str,
    cluster: Option<&str>,
) -> Result<(Vec<Workload>, Pager), Error> {
    call.allow(rule)?;
    let mut pager = Pager::of::<Workload>(call)?;
    let problem = call.query.flag("problem")?;
    let matches =
        |workload: &Workload| problem.is_none_or(|wanted| Problem::of(workload).is_some() == wanted);
    let reading = call.read().await?;
    let view = &*reading.view;
    let scope = call.own_scope();
    let kind = collection.kind;
    let marker = match pager.marker {
        Some(uuid) => {
            let found = query::find(view, kind, None, model::Ident::Id(uuid), scope)?;
            Some(require_one(found, collection.noun, &uuid.to_string())?)
        }
        None => None,
    };
    let rows = match cluster {
        None => {
            pager
                .select_named_where(
                    marker.as_ref(),
                    matches,
                    |page: &Page| query::list(view, kind, scope, page),
                    |page: &NamePage<'_>| query::list_by_name(view, kind, scope, page),
                )
                .await?
        }
        Some(name) => {
            let cluster = require_one(cluster::query::find(view, ident(name), scope)?, "cluster", name)?;
            // An administrator may have created workloads of another project in this cluster.
            let own = |workload: &Workload| workload.project_id == cluster.project_id && matches(workload);
            pager
                .select_where(marker.as_ref(), own, |page: &Page| {
                    query::of_kind(view, cluster.id, kind, page)
                })
                .await?
        }
    };
    if rule != collection.rules.detail {
        return Ok((rows, pager));
    }
    // Only that list shows manifests.
    let decrypt = || {
        rows.into_iter().map(|workload| encrypt::decrypted(call, view, workload)).collect::<Result<_, _>>()
    };
    Ok((pager.process(decrypt).await??, pager))
}

/// Finds a workload in the caller's project and checks `rule` on it.
pub(super) fn named(
    call: &Call<'_>,
    collection: &Collection,
    reference: &WorkloadRef<'_>,
    view: &(impl model::View + ?Sized),
    rule: &str,
) -> Result<Workload, Error> {
    let cluster: Option<ClusterId> = match reference.cluster {
        Some(name) => {
            Some(require_one(cluster::query::find(view, ident(name), call.own_scope())?, "cluster", name)?.id)
        }
        None => None,
    };
    let found = query::find(view, collection.kind, cluster, ident(reference.name), call.own_scope())?;
    let workload: Workload = require_one(found, collection.noun, reference.name)?;
    let object = PolicyObject {
        project_id: &workload.project_id,
        user_id: &workload.user_id,
        id: workload.id.uuid(),
        name: &workload.spec.name,
    };
    call.allow_to(rule, object)?;
    // Most callers keep the workload, with its manifest, while they wait for the owner.
    call.memory.grow_to(estimate::request(workload.encoded_len()))?;
    Ok(workload)
}

/// Returns a workload with its last observed status.
pub(super) async fn show(
    call: &Call<'_>,
    collection: &Collection,
    reference: &WorkloadRef<'_>,
) -> Result<Workload, Error> {
    call.allow_any(collection.rules.get)?;
    let reading = call.read().await?;
    let stored = named(call, collection, reference, &*reading.view, collection.rules.get)?;
    encrypt::decrypted(call, &*reading.view, stored)
}

/// Creates a workload and waits until the engine has it. On timeout, returns the workload in its current
/// state. A replay does not fetch the manifest again.
pub(super) async fn create(
    call: &Call<'_>,
    collection: &Collection,
    cluster: &str,
    source: Source,
) -> Result<WriteResult, Error> {
    call.allow(collection.rules.create)?;
    let changes = call.app.handle.changes();
    let reading = call.read_newest().await?;
    let applied = match call.prior_outcome(&reading)? {
        Some(applied) => applied,
        None => {
            let found = cluster::query::find(&*reading.view, ident(cluster), call.own_scope())?;
            let cluster = require_one(found, "cluster", cluster)
                .map_err(|error| error.reclassify(Class::Missing, Class::Invalid))?;
            drop(reading);
            let id = WorkloadId::new(call.uuid());
            let spec = source::read(call, collection, source).await?;
            let cluster = cluster.id;
            let operation = OperationId::new(call.uuid());
            let timeout_ms = defaults::WORKLOAD_TIMEOUT_MS;
            let mut attempt = 1;
            loop {
                let mut command =
                    WorkloadCreate { id, cluster, spec: spec.clone(), operation, timeout_ms, data_key: None };
                command.data_key = encrypt_spec(call, cluster, id, &mut command.spec).await?;
                match call.write(Command::WorkloadCreate(command)).await {
                    // The cluster's data key has changed.
                    Err(error) if call.should_retry(attempt, &error) => attempt += 1,
                    written => break written?,
                }
            }
        }
    };
    ended(call, changes, &applied).await?;
    read_back(call, &applied).await
}

/// Encrypts with the data key that this member knows. Apply refuses the command if that has changed.
async fn encrypt_spec(
    call: &Call<'_>,
    cluster: ClusterId,
    id: WorkloadId,
    spec: &mut WorkloadSpec,
) -> Result<Option<model::cluster_secrets::DataKey>, Error> {
    let view = call.read_local().await?.view;
    encrypt::encrypt_spec(call, &*view, cluster, id.bytes(), spec)
}

/// Waits for the accepted operation to end.
async fn ended(call: &Call<'_>, changes: raft::Changes, applied: &Applied) -> Result<(), Error> {
    let Some(operation) = applied.operation() else { return Ok(()) };
    let ended = outcome::wait(call, changes, OperationId::new(operation)).await;
    ended.map_err(|error| error.replayed(applied.replayed))?;
    Ok(())
}

/// Reads the workload after a write.
async fn read_back(call: &Call<'_>, applied: &Applied) -> Result<WriteResult, Error> {
    let reading = call.read_after(applied.index).await?;
    let workload = query::by_id(&*reading.view, WorkloadId::new(applied.object()))?;
    let gone =
        || Error::missing("the workload was created but has since been deleted").replayed(applied.replayed);
    let workload = encrypt::decrypted(call, &*reading.view, workload.ok_or_else(gone)?)?;
    let cluster = cluster::query::by_id(&*reading.view, workload.cluster)?;
    if cluster.is_some_and(|cluster| cluster.coe == "mesos") && forbids_pulling(&workload.spec) {
        call.warn("imagePullPolicy Never has no effect on Mesos: an agent pulls the image if it lacks it");
    }
    Ok(WriteResult { workload, replayed: applied.replayed })
}

/// Looks only at the first container, because a pod on Mesos has no other.
fn forbids_pulling(spec: &WorkloadSpec) -> bool {
    let Ok(manifest) = manifest::object(&spec.manifest).map(Value::Object) else { return false };
    let pod = manifest.pointer("/spec/template").unwrap_or(&manifest);
    pod.pointer("/spec/containers/0/imagePullPolicy").is_some_and(|policy| policy == "Never")
}

/// Replaces a workload's manifest and waits until the engine has applied it.
pub(super) async fn update(
    call: &Call<'_>,
    collection: &Collection,
    reference: &WorkloadRef<'_>,
    change: impl Fn(&WorkloadSpec) -> Result<Source, Error>,
) -> Result<WriteResult, Error> {
    call.allow_any(collection.rules.update)?;
    let mut attempt = 1;
    loop {
        let changes = call.app.handle.changes();
        let reading = call.read_newest().await?;
        if let Some(applied) = call.prior_outcome(&reading)? {
            drop(reading);
            // The first attempt was accepted, but the engine may still reject it.
            ended(call, changes, &applied).await?;
            return read_back(call, &applied).await;
        }
        let workload = named(call, collection, reference, &*reading.view, collection.rules.update)?;
        let workload = encrypt::decrypted(call, &*reading.view, workload)?;
        drop(reading);
        call.check_revision(workload.revision)?;
        let mut spec = source::read(call, collection, change(&workload.spec)?).await?;
        let data_key = encrypt_spec(call, workload.cluster, workload.id, &mut spec).await?;
        let command = WorkloadUpdate {
            id: workload.id,
            expected_revision: workload.revision,
            spec,
            data_key,
            operation: OperationId::new(call.uuid()),
            timeout_ms: defaults::WORKLOAD_TIMEOUT_MS,
        };
        match call.write(Command::WorkloadUpdate(command)).await {
            Ok(applied) => {
                ended(call, changes, &applied).await?;
                return read_back(call, &applied).await;
            }
            Err(error) if call.should_retry(attempt, &error) => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

/// Deletes a workload and waits until the engine has removed it or the wait times out. Returns whether the
/// request was a replay.
pub(super) async fn delete(
    call: &Call<'_>,
    collection: &Collection,
    reference: &WorkloadRef<'_>,
) -> Result<bool, Error> {
    call.allow_any(collection.rules.delete)?;
    let changes = call.app.handle.changes();
    let reading = call.read_newest().await?;
    let applied = match call.prior_outcome(&reading)? {
        Some(applied) => applied,
        None => {
            let workload = named(call, collection, reference, &*reading.view, collection.rules.delete)?;
            drop(reading);
            let command = WorkloadDelete {
                id: workload.id,
                expected_revision: call.bound_revision(workload.revision)?,
                operation: OperationId::new(call.uuid()),
                timeout_ms: defaults::WORKLOAD_TIMEOUT_MS,
            };
            call.write(Command::WorkloadDelete(command)).await?
        }
    };
    match ended(call, changes, &applied).await {
        // A deletion removes the workload together with its operations.
        Err(error) if error.is(Class::Missing) => Ok(applied.replayed),
        Err(error) => Err(error),
        Ok(()) => Ok(applied.replayed),
    }
}

impl Row for Workload {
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
            "status" => Key::from(self.status().word()),
            "host" => Key::from(self.host.as_deref()),
            "ip" => Key::from(self.address.as_deref()),
            "replicas" => Key::from(self.spec.replicas.map(u64::from)),
            "manifest_url" => Key::from(self.spec.manifest_url.as_deref()),
            "project_id" => Key::from(self.project_id.as_str()),
            "user_id" => Key::from(self.user_id.as_str()),
            "created_at" => Key::Number(self.created_ms),
            "updated_at" => Key::from(self.updated_ms),
            _ => return None,
        })
    }
}
