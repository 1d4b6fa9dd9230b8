//! The deletion of one cluster, and its plan: all that goes, and all that stays.

use model::{
    Command, Page, Scope, View,
    cluster::{Cluster, query},
    command::ClusterDelete,
    container,
    id::OperationId,
    ledger,
    peer::{Dependent, Dependents, ObserveClusterRequest, method},
    snapshot, workload,
};
use prost::Message as _;
use raft::Reading;
use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::Instant;

use super::{driver, owner_request};
use crate::{
    error::Error,
    rest::{
        call::{Call, ident, require_one},
        dry_run,
        reply::{Either, NoContent, Reply},
    },
};

/// The most containers that a plan names. Their quota may be unlimited.
const MAX_CONTAINERS: usize = 1000;

/// The effect of a deletion.
#[derive(Serialize, JsonSchema)]
pub(crate) struct DeletionPlan {
    dry_run: bool,
    deletes: Vec<Part>,
    keeps: Vec<Part>,
    /// One sentence for each kind of part that the two lists may lack.
    unlisted: Vec<String>,
}

/// Something that belongs to a cluster.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ClusterPart")]
struct Part {
    /// Such as `server`, `snapshot`, `container` or `persistent_volume`.
    #[serde(rename = "type")]
    kind: String,
    name: String,
    /// Null until the cloud has told it.
    id: Option<String>,
}

impl Part {
    fn new(kind: &str, name: impl Into<String>, id: impl ToString) -> Self {
        Self { kind: kind.to_owned(), name: name.into(), id: Some(id.to_string()) }
    }
}

/// Whether a deletion includes the persistent volumes, if its request does not say.
pub(crate) fn deletes_volumes_by_label(call: &Call<'_>, cluster: &Cluster) -> bool {
    let label = labels::DELETE_PERSISTENT_VOLUMES;
    driver::maintains_clusters(call, &cluster.driver)
        && !label.is_dormant(&cluster.wanted)
        && label.is_on(&cluster.wanted.labels)
}

/// `DELETE /v1/clusters/{cluster}`; with `force`, even if resources remain.
pub(crate) async fn delete(call: &Call<'_>) -> Result<Either<NoContent, Reply<DeletionPlan>>, Error> {
    if !call.options.dry_run {
        return carry_out(call).await.map(Either::Left);
    }
    let request = Request::read(call)?;
    let reading = call.read_newest().await?;
    let (cluster, command) = request.command(call, &reading)?;
    dry_run::preview(call, &*reading.view, &reading, Command::ClusterDelete(command))?;
    let plan = DeletionPlan::of(call, &reading, &cluster, command.deletes_volumes).await?;
    dry_run::reply(&plan).map(Either::Right)
}

/// Deletes the cluster that the path names.
pub(super) async fn carry_out(call: &Call<'_>) -> Result<NoContent, Error> {
    let request = Request::read(call)?;
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        return Ok(Reply::nothing().replayed(applied.replayed));
    }
    let (cluster, command) = request.command(call, &reading)?;
    drop(reading);
    let applied = call.write(Command::ClusterDelete(command)).await?;
    Box::pin(super::adoption::delete_credential(call, &cluster)).await;
    Ok(Reply::nothing().replayed(applied.replayed))
}

/// The options of a deletion.
struct Request<'a> {
    scope: Scope<'a>,
    force: bool,
    asks_for_volumes: Option<bool>,
}

impl<'a> Request<'a> {
    fn read(call: &'a Call<'_>) -> Result<Self, Error> {
        call.allow_any("cluster:delete")?;
        let scope = call.admin_scope("cluster:delete_all_projects")?;
        let force = call.query.flag("force")?.unwrap_or(false);
        if force {
            call.allow_any("cluster:force_delete")?;
        }
        Ok(Self { scope, force, asks_for_volumes: call.query.flag("delete_volumes")? })
    }

    fn command(self, call: &Call<'_>, reading: &Reading) -> Result<(Cluster, ClusterDelete), Error> {
        let Self { scope, force, asks_for_volumes } = self;
        let name = call.param(0);
        let cluster = require_one(query::find(&*reading.view, ident(name), scope)?, "cluster", name)?;
        call.allow_cluster("cluster:delete", &cluster)?;
        if force {
            call.allow_cluster("cluster:force_delete", &cluster)?;
        }
        if asks_for_volumes == Some(true) {
            driver::require_maintenance(call, &cluster.driver, "delete persistent volumes")?;
        }
        let deletes_volumes = asks_for_volumes.unwrap_or_else(|| deletes_volumes_by_label(call, &cluster));
        let command = ClusterDelete {
            id: cluster.id,
            expected_revision: call.bound_revision(cluster.revision)?,
            operation: OperationId::new(call.uuid()),
            force,
            deletes_volumes,
        };
        Ok((cluster, command))
    }
}

impl DeletionPlan {
    async fn of(
        call: &Call<'_>,
        reading: &Reading,
        cluster: &Cluster,
        deletes_volumes: bool,
    ) -> Result<Self, Error> {
        let mut plan = Self { dry_run: true, deletes: Vec::new(), keeps: Vec::new(), unlisted: Vec::new() };
        plan.add_records(&*reading.view, cluster)?;
        plan.add_resources(call, &*reading.view, cluster)?;
        if !driver::creates_servers(call, &cluster.driver) || cluster.coe != "kubernetes" {
            return Ok(plan);
        }
        if !driver::maintains_clusters(call, &cluster.driver) {
            let sentence = "the load balancers of Services would be deleted, and the persistent volumes kept";
            plan.unlisted.push(sentence.to_owned());
            return Ok(plan);
        }
        match ask_owner(call, reading, cluster).await {
            Ok(Dependents { volumes, load_balancers }) => {
                let part = |kind| move |found: Dependent| Part::new(kind, found.name, found.id);
                plan.deletes.extend(load_balancers.into_iter().map(part("service_load_balancer")));
                let list = if deletes_volumes { &mut plan.deletes } else { &mut plan.keeps };
                list.extend(volumes.into_iter().map(part("persistent_volume")));
            }
            // A cluster whose cloud or owner is down may be the very one to delete.
            Err(error) => plan.unlisted.push(format!(
                "the load balancers of Services would be deleted and the persistent volumes {}, but they \
                 cannot be listed now: {error}",
                if deletes_volumes { "too" } else { "kept" }
            )),
        }
        Ok(plan)
    }

    fn add_records(&mut self, view: &dyn View, cluster: &Cluster) -> Result<(), Error> {
        self.deletes.push(Part::new("cluster", &cluster.wanted.name, cluster.id));
        for snapshot in snapshot::of_cluster(view, cluster.id)? {
            self.deletes.push(Part::new("snapshot", snapshot.trigger().word(), snapshot.id));
        }
        for workload in workload::query::all_of(view, cluster.id)? {
            self.deletes.push(Part::new(workload.spec.kind().noun(), &workload.spec.name, workload.id));
        }
        let containers = container::query::of_cluster(view, cluster.id, &Page::first(MAX_CONTAINERS))?;
        if containers.len() == MAX_CONTAINERS {
            self.unlisted
                .push(format!("any containers after the first {MAX_CONTAINERS} would be deleted too"));
        }
        for container in containers {
            self.deletes.push(Part::new("container", &container.spec.name, container.id));
        }
        Ok(())
    }

    fn add_resources(&mut self, call: &Call<'_>, view: &dyn View, cluster: &Cluster) -> Result<(), Error> {
        let rows = ledger::rows(view, cluster.id, "")?;
        let driver = driver::capabilities(call, &cluster.driver);
        let Some(inventory) = driver.and_then(|driver| driver.inventory(&rows).ok()) else {
            let driver = &cluster.driver;
            self.unlisted.push(format!(
                "all that driver {driver} has created for the cluster would be deleted, with the data on it"
            ));
            return Ok(());
        };
        for ledger::Resource { kind, role, id, is_borrowed, .. } in inventory.resources {
            let list = if is_borrowed { &mut self.keeps } else { &mut self.deletes };
            list.push(Part { kind: kind.to_owned(), name: role, id });
        }
        Ok(())
    }
}

async fn ask_owner(call: &Call<'_>, reading: &Reading, cluster: &Cluster) -> Result<Dependents, Error> {
    let owner = owner_request::owner(&*reading.view, cluster)?;
    let request = ObserveClusterRequest { cluster: cluster.id }.encode_to_vec();
    let now = Instant::now();
    let halfway = now + call.deadline.saturating_duration_since(now) / 2;
    let response = call.app.handle.call(owner, method::DEPENDENTS, request.into(), halfway).await?;
    Dependents::decode(response).map_err(Error::internal)
}
