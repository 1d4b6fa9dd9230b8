//! `go-back`. Cluster API first brings its own workers up to the present sizes. Only then are those drained
//! that were added here.

use std::collections::BTreeMap;

use adoption::{description::AUTOSCALER, foreign::cluster_api::Machine};
use anyhow::{Context as _, Result, bail};
use model::cluster::adoption::Stage;

use super::{Applied, Position};
use crate::tools::adopt::{
    cloud,
    controllers::{Controllers, FailedMachine},
    members::Record,
    procedure::Run,
    quota,
    workload::Workload,
};

/// Returns the servers that no Machine has.
fn added_servers<'a>(record: &'a Record, controllers: &Controllers<'_>) -> Vec<&'a str> {
    let machines = &controllers.objects.machines;
    let servers = record.servers.iter().map(String::as_str);
    servers.filter(|id| machines.iter().all(|machine| machine.server() != Some(id))).collect()
}

/// Describes the first group that has fewer serving workers of Cluster API than it wants.
fn shortage(record: &Record, controllers: &Controllers<'_>, serving_nodes: &[String]) -> Option<String> {
    let serves = |machine: &&Machine| {
        let has_node = serving_nodes.iter().any(|name| machine.node() == Some(name));
        has_node && !machine.metadata.is_being_deleted()
    };
    for group in record.node_counts.keys() {
        let Some(deployment) = controllers.deployment(group) else { continue };
        let Some(wanted) = deployment.replicas else { continue };
        let ready = controllers.objects.machines_of(deployment).filter(serves).count();
        if ready < wanted {
            return Some(format!("{group} has {ready} of {wanted} ready workers of Cluster API"));
        }
    }
    None
}

impl Run<'_> {
    pub(super) async fn go_back(&self, position: &Position) -> Applied {
        match position.stage() {
            Some(Stage::Committing | Stage::Committed) => {
                return Ok(Some("its adoption has been committed, which is final"));
            }
            Some(Stage::Deletable) if position.rows.is_none() => {
                return Ok(Some("Magnum's rows have been discarded, which is final"));
            }
            Some(Stage::Returned) => {
                self.drop_records().await?;
                return Ok(None);
            }
            Some(Stage::Held) if self.was_committed(position).await? => {
                return Ok(Some(
                    "only these records of it are left, as after a restore from before its commit; run `jeroboam \
                     adopt commit`",
                ));
            }
            None if !position.is_withdrawn() => return Ok(None),
            _ => {}
        }
        let controllers = if position.is_stack() {
            if position.is_withdrawn() && !self.has_stack(position).await? {
                return Ok(Some("its stack has been deleted"));
            }
            None
        } else if position.is_withdrawn() || position.stage() == Some(Stage::Managed) {
            Some(self.require_controllers(position).await?)
        } else {
            self.controllers(position).await?
        };
        let mut sizes = BTreeMap::new();
        if let Some(record) = &position.record {
            if self.procedure.is_plan && record.status.ends_with("_IN_PROGRESS") {
                bail!("it has an operation in progress; wait for it, or cancel it");
            }
            if let Some(controllers) = &controllers
                && record.stage() == Stage::Managed
            {
                self.check_quota(position, &added_servers(record, controllers)).await?;
            }
            self.advance("stop the members from changing it", Stage::Returning).await?;
            // An operation may have ended since the first read.
            let newest = self.procedure.members.get(self.uuid).await?;
            let record = newest.as_ref().unwrap_or(record);
            if let Some(controllers) = &controllers {
                sizes = self.return_workers(position, record, controllers).await?;
            }
        } else if let Some(controllers) = &controllers
            && controllers.is_ours()
        {
            self.resume(position, controllers).await?;
        }
        if let Some(controllers) = controllers.as_ref().filter(|_| position.is_withdrawn()) {
            self.check_leftovers(position, controllers).await?;
        }
        if position.is_withdrawn() {
            let restore = self.procedure.magnum.restore(self.uuid, &sizes);
            self.act("put its rows back into Magnum's tables", restore).await?;
        }
        if position.record.is_some() {
            self.drop_records().await?;
        }
        Ok(None)
    }

    async fn resume(&self, position: &Position, controllers: &Controllers<'_>) -> Result<()> {
        self.delete_autoscaler(position, controllers).await?;
        self.act("let the old controllers resume", controllers.resume()).await
    }

    /// It holds the Lease that the old autoscaler needs. A cluster whose API is down must still be able to go
    /// back, because Cluster API may repair it.
    async fn delete_autoscaler(&self, position: &Position, controllers: &Controllers<'_>) -> Result<()> {
        let workload = self.procedure.backend.connect(&position.backend_name, &controllers.objects)?;
        match workload.has_autoscaler().await {
            Ok(true) => self.act("delete the members' autoscaler", workload.delete_autoscaler()).await?,
            Ok(false) => {}
            Err(error) => self.note(format!(
                "its API cannot be read ({error:#}); delete the Deployment {AUTOSCALER} in kube-system, if it has \
                 one"
            )),
        }
        Ok(())
    }

    /// The owner may have applied its autoscaler just before it saw the return. And members that were restored
    /// know nothing of the workers that they had added before.
    async fn check_leftovers(&self, position: &Position, controllers: &Controllers<'_>) -> Result<()> {
        if self.procedure.is_plan {
            return Ok(());
        }
        self.delete_autoscaler(position, controllers).await?;
        let workload = self.procedure.backend.connect(&position.backend_name, &controllers.objects)?;
        // The note on the autoscaler has named a silent API.
        for node in workload.nodes().await.unwrap_or_default() {
            let is_known =
                |id: &str| position.record.iter().flat_map(|record| &record.servers).any(|known| known == id);
            let is_of_cluster_api = node.name.starts_with(&format!("{}-", position.backend_name));
            if let Some(server) = node.server().filter(|id| !is_of_cluster_api && !is_known(id)) {
                self.note(format!(
                    "the Node {} is in no record, and keeps running; drain it, and delete its server {server} with \
                     its port and volumes",
                    node.name
                ));
            }
        }
        Ok(())
    }

    /// Once the return has begun, neither Magnum nor the members would serve the tenant until Cluster API has
    /// its workers.
    async fn check_quota(&self, position: &Position, added: &[&str]) -> Result<()> {
        if added.is_empty() {
            return Ok(());
        }
        let Some(project) = position.rows.as_ref().and_then(|rows| rows.fields.project_id.get()) else {
            return Ok(());
        };
        if let Some(need) = quota::shortage(&self.procedure.backend.cloud, project, added).await? {
            bail!(
                "the project's quota is too small: to replace the workers that were added here, Cluster API \
                 needs {need}"
            );
        }
        Ok(())
    }

    pub(super) async fn has_stack(&self, position: &Position) -> Result<bool> {
        let stack = cloud::stack(&self.procedure.backend.cloud, &position.backend_name).await?;
        Ok(stack.is_some())
    }

    /// Returns the sizes that Cluster API now has for the groups of workers.
    async fn return_workers(
        &self,
        position: &Position,
        record: &Record,
        controllers: &Controllers<'_>,
    ) -> Result<BTreeMap<String, u32>> {
        // The records of a cluster that was only held may be older than Cluster API's.
        if controllers.was_managed() {
            self.act("give Cluster API the present sizes", controllers.resize(&record.node_counts)).await?;
            for machine in self.clear_removed_workers(controllers).await? {
                let action = format!("delete the Machine {}, whose server is gone", machine.metadata.name);
                self.act(&action, controllers.delete_machine(machine)).await?;
            }
        }
        if controllers.is_ours() {
            self.resume(position, controllers).await?;
        }
        self.drain_added_workers(position, record, controllers).await?;
        let controllers = self.require_controllers(position).await?;
        let mut sizes = BTreeMap::new();
        for group in record.node_counts.keys() {
            let replicas = controllers.deployment(group).and_then(|deployment| deployment.replicas);
            if let Some(size) = replicas.and_then(|replicas| u32::try_from(replicas).ok()) {
                sizes.insert(group.clone(), size);
            }
        }
        Ok(sizes)
    }

    async fn drain_added_workers(
        &self,
        position: &Position,
        record: &Record,
        controllers: &Controllers<'_>,
    ) -> Result<()> {
        let added = added_servers(record, controllers);
        if added.is_empty() {
            return Ok(());
        }
        let workload = self.procedure.backend.connect(&position.backend_name, &controllers.objects)?;
        let mut leaving = workload.nodes().await.context("its API")?;
        leaving.retain(|node| node.server().is_some_and(|server| added.contains(&server)));
        if leaving.is_empty() {
            return Ok(());
        }
        // Cluster API would try again only after its health check's half hour.
        for FailedMachine { machine, reason } in controllers.failed_machines().await? {
            let action = format!("delete the Machine {}, which has failed: {reason}", machine.metadata.name);
            self.act(&action, controllers.delete_machine(machine)).await?;
        }
        let missing = async || self.missing_workers(position, record, &workload).await;
        self.act("wait for the workers of Cluster API", self.wait(missing)).await?;
        // As one batch, so that no pod moves twice, and load balancers are waited for once.
        let names = Vec::from_iter(leaving.iter().map(|node| node.name.as_str()));
        let noun = if names.len() == 1 { "node" } else { "nodes" };
        let action = format!("drain the {noun} {}", names.join(", "));
        self.act(&action, self.remove_nodes(&workload, &names)).await
    }

    /// Tells why the workers of Cluster API cannot take over yet.
    async fn missing_workers(
        &self,
        position: &Position,
        record: &Record,
        workload: &Workload,
    ) -> Result<Option<String>> {
        let controllers = self.require_controllers(position).await?;
        let serving_nodes = workload.serving_nodes().await.context("its API")?;
        let Some(shortage) = shortage(record, &controllers, &serving_nodes) else { return Ok(None) };
        match controllers.failed_machines().await?.first() {
            Some(failed) => Ok(Some(format!("{shortage}, which has given up a server: {}", failed.reason))),
            None => Ok(Some(shortage)),
        }
    }

    async fn remove_nodes(&self, workload: &Workload, names: &[&str]) -> Result<()> {
        self.wait(async || workload.drain(self.id, names).await).await?;
        for name in names {
            workload.delete_node(name).await?;
        }
        Ok(())
    }

    async fn drop_records(&self) -> Result<()> {
        let drop = async {
            self.procedure.members.advance(self.uuid, Stage::Returned).await?;
            let remaining = async || {
                let record = self.procedure.members.get(self.uuid).await?;
                Ok(record.map(|record| {
                    format!("its status is {}: {}", record.status, record.status_reason.unwrap_or_default())
                }))
            };
            self.wait(remaining).await
        };
        self.act("delete the members' records, and the servers of the workers that they have added", drop)
            .await
    }
}
