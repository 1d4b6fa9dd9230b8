//! `go-back`. Cluster API first brings its own workers up to the present sizes. Only then are those drained
//! that were added here.

use std::collections::BTreeMap;

use adoption::Resource;
use drivers_engines::kubernetes::observe::is_uninitialized;
use model::cluster::adoption::Stage;
use serde_json::Value;

use super::{Applied, Position};
use crate::tools::adopt::{
    backend::evidence_of,
    cloud,
    controllers::{self, Controllers},
    management::name_of,
    members::Record,
    procedure::Run,
    quota,
};

fn is_ready(node: &Value) -> bool {
    node["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten()
        .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

/// Returns the servers that no Machine has.
fn added_servers<'a>(record: &'a Record, controllers: &Controllers<'_>) -> Vec<&'a String> {
    record
        .servers
        .iter()
        .filter(|id| controllers.machines().all(|machine| adoption::server_of(machine) != Some(id)))
        .collect()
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
            Some(Stage::Returned) => return self.drop_records().await.map(|()| None),
            None if !position.is_withdrawn() => return Ok(None),
            _ => {}
        }
        let controllers = match position.is_stack() {
            true if position.is_withdrawn() && !self.has_stack(position).await? => {
                return Ok(Some("its stack has been deleted"));
            }
            true => None,
            false if position.is_withdrawn() || position.stage() == Some(Stage::Managed) => {
                Some(self.require_controllers(position).await?)
            }
            false => self.controllers(position).await?,
        };
        let mut sizes = BTreeMap::new();
        if let Some(record) = &position.record {
            if self.procedure.is_plan && record.status.ends_with("_IN_PROGRESS") {
                return Err("it has an operation in progress; wait for it, or cancel it".to_owned());
            }
            if let Some(controllers) = controllers.as_ref().filter(|_| record.stage() == Stage::Managed) {
                self.check_quota(position, &added_servers(record, controllers)).await?;
            }
            self.advance("stop the members from changing it", Stage::Returning).await?;
            // An operation may have ended since the first read.
            let newest = self.procedure.members.get(self.uuid).await?;
            let record = newest.as_ref().unwrap_or(record);
            if let Some(controllers) = &controllers {
                sizes = self.return_workers(position, record, controllers).await?;
            }
        } else if let Some(controllers) = controllers.as_ref().filter(|controllers| controllers.is_ours()) {
            self.act("let the old controllers resume", controllers.resume()).await?;
        }
        if position.is_withdrawn() {
            self.act(
                "put its rows back into Magnum's tables",
                self.procedure.magnum.restore(self.uuid, &sizes),
            )
            .await?;
        }
        if position.record.is_some() { self.drop_records().await.map(|()| None) } else { Ok(None) }
    }

    /// Once the return has begun, neither Magnum nor the members would serve the tenant until Cluster API has
    /// its workers.
    async fn check_quota(&self, position: &Position, added: &[&String]) -> Result<(), String> {
        let project = position.rows.as_ref().and_then(|rows| rows.cluster["project_id"].as_str());
        let Some(project) = project.filter(|_| !added.is_empty()) else { return Ok(()) };
        match quota::shortage(&self.procedure.backend.cloud, project, added)
            .await
            .map_err(|error| error.to_string())?
        {
            Some(need) => Err(format!(
                "the project's quota is too small: to replace the workers that were added here, Cluster API \
                 needs {need}"
            )),
            None => Ok(()),
        }
    }

    pub(super) async fn has_stack(&self, position: &Position) -> Result<bool, String> {
        let mut evidence = evidence_of(&Value::Null);
        cloud::read_stack(&self.procedure.backend.cloud, &position.backend_name, &mut evidence)
            .await
            .map_err(|error| error.to_string())?;
        Ok(!evidence.resources(Resource::Stack).is_empty())
    }

    /// Returns the sizes that Cluster API now has for the groups of workers.
    async fn return_workers(
        &self,
        position: &Position,
        record: &Record,
        controllers: &Controllers<'_>,
    ) -> Result<BTreeMap<String, u32>, String> {
        // The records of a cluster that was only held may be older than Cluster API's.
        if controllers.was_managed() {
            self.act("give Cluster API the present sizes", controllers.resize(&record.node_counts)).await?;
            for machine in self.clear_removed_workers(controllers).await? {
                self.act(
                    &format!("delete the Machine {}, whose server is gone", name_of(machine)),
                    controllers.delete_machine(machine),
                )
                .await?;
            }
        }
        if controllers.is_ours() {
            self.act("let the old controllers resume", controllers.resume()).await?;
        }
        self.drain_added_workers(position, record, controllers).await?;
        let controllers = self.require_controllers(position).await?;
        let size = |group: &String| {
            Some((
                group.clone(),
                controllers.deployment(group)?["spec"]["replicas"].as_u64()?.try_into().ok()?,
            ))
        };
        Ok(record.node_counts.keys().filter_map(size).collect())
    }

    async fn drain_added_workers(
        &self,
        position: &Position,
        record: &Record,
        controllers: &Controllers<'_>,
    ) -> Result<(), String> {
        let added = added_servers(record, controllers);
        if added.is_empty() {
            return Ok(());
        }
        let workload = self.procedure.backend.connect(&position.backend_name, &controllers.objects)?;
        let nodes = async || workload.nodes().await.map_err(|error| format!("its API: {error}"));
        let mut leaving = nodes().await?;
        leaving.retain(|node| {
            adoption::server_of(node).is_some_and(|server| added.iter().any(|id| *id == server))
        });
        if leaving.is_empty() {
            return Ok(());
        }
        // Cluster API would try again only after its health check's half hour.
        for (machine, reason) in controllers.failed_machines().await.map_err(|error| error.to_string())? {
            self.act(
                &format!("delete the Machine {}, which has failed: {reason}", name_of(machine)),
                controllers.delete_machine(machine),
            )
            .await?;
        }
        let missing = async || {
            let controllers = self.require_controllers(position).await?;
            let nodes = nodes().await?;
            let serves = |machine: &&Value| {
                let has_node = nodes.iter().any(|node| {
                    controllers::node_of(machine) == Some(name_of(node))
                        && is_ready(node)
                        && !is_uninitialized(node)
                });
                has_node && machine["metadata"]["deletionTimestamp"].is_null()
            };
            let shortage = record.node_counts.keys().find_map(|group| {
                let deployment = controllers.deployment(group)?;
                let own = controllers.machines().filter(|machine| {
                    machine["metadata"]["labels"]["cluster.x-k8s.io/deployment-name"] == name_of(deployment)
                });
                let ready = own.filter(serves).count() as u64;
                let wanted = deployment["spec"]["replicas"].as_u64()?;
                (ready < wanted)
                    .then(|| format!("{group} has {ready} of {wanted} ready workers of Cluster API"))
            });
            let Some(shortage) = shortage else { return Ok(None) };
            let failed = controllers.failed_machines().await.map_err(|error| error.to_string())?;
            let cause = failed
                .first()
                .map(|(_, reason)| format!(", which has given up a server: {reason}"))
                .unwrap_or_default();
            Ok(Some(shortage + &cause))
        };
        self.act("wait for the workers of Cluster API", self.wait(missing)).await?;
        // As one batch, so that no pod moves twice, and load balancers are waited for once.
        let names = Vec::from_iter(leaving.iter().map(name_of));
        if names.is_empty() {
            return Ok(());
        }
        let drain = async {
            self.wait(async || workload.drain(self.id, &names).await.map_err(|error| error.to_string()))
                .await?;
            for name in &names {
                workload.delete_node(name).await.map_err(|error| error.to_string())?;
            }
            Ok::<_, String>(())
        };
        self.act(
            &format!("drain the node{} {}", if names.len() == 1 { "" } else { "s" }, names.join(", ")),
            drain,
        )
        .await
    }

    async fn drop_records(&self) -> Result<(), String> {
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
