//! `hold` and `manage`.

use adoption::{Driver, Originals, Verdict};
use model::cluster::adoption::Stage;
use openstack_client::nova;
use serde_json::Value;

use super::{Applied, Position};
use crate::tools::adopt::{
    backend::evidence_of,
    cloud,
    controllers::{self, Controllers},
    magnum_host::Rows,
    management::name_of,
    procedure::{Run, Step},
};

impl Run<'_> {
    pub(super) async fn take(&self, position: &Position) -> Applied {
        let manages = self.procedure.step == Step::Manage;
        match position.stage() {
            Some(Stage::Returning | Stage::Returned) => {
                return Err("it is being handed back; finish that with `jeroboam adopt go-back`".to_owned());
            }
            None | Some(Stage::Held) => {}
            Some(Stage::Managed) if manages => return self.manage_again(position).await.map(|()| None),
            // A restored database of Magnum may have it again.
            Some(Stage::Deletable) => return self.withdraw(position).await.map(|()| None),
            Some(_) => return Ok(None),
        }
        let rows = position
            .rows
            .as_ref()
            .ok_or("Magnum no longer has it; drop its records with `jeroboam adopt go-back`")?;
        self.import(rows, "store its records and keys as held").await?;
        if position.is_stack() {
            self.withdraw(position).await?;
            self.advance("let its tenant delete it", Stage::Deletable).await?;
        } else if manages {
            let remedy = "Its old controllers may be paused; run the step again, or `jeroboam adopt go-back`";
            self.manage(position).await.map_err(|error| format!("{error}. {remedy}"))?;
        }
        Ok(None)
    }

    async fn manage(&self, position: &Position) -> Result<(), String> {
        self.freeze(position).await?;
        // The controllers may have acted between the first inspection and their pause.
        let import = async {
            let rows = self
                .procedure
                .magnum
                .read(self.uuid)
                .await?
                .filter(|rows| rows.is_withdrawn)
                .ok_or("Magnum has it again")?;
            self.procedure.members.import(&self.describe(&rows).await?, false).await?;
            self.require_controllers(position).await?.mark_managed().await.map_err(|error| error.to_string())
        };
        self.act("inspect it again, and store its final records", import).await?;
        self.advance("let the members manage its workers", Stage::Managed).await
    }

    /// Lifts the hold that follows when a controller has resumed.
    async fn manage_again(&self, position: &Position) -> Result<(), String> {
        let controllers = self.require_controllers(position).await?;
        if self.disturbance(position, &controllers).await?.is_none() {
            return Ok(());
        }
        self.freeze(position).await
    }

    /// Tells why the old controllers cannot be taken to have stopped.
    pub(super) async fn disturbance(
        &self,
        position: &Position,
        controllers: &Controllers<'_>,
    ) -> Result<Option<String>, String> {
        if position.rows.is_some() && !position.is_withdrawn() {
            return Ok(Some("Magnum has it again".to_owned()));
        }
        let workload = self.procedure.backend.connect(&position.backend_name, &controllers.objects)?;
        let is_claimed = workload
            .is_claimed(&controllers::masters(&controllers.objects))
            .await
            .map_err(|error| error.to_string())?;
        let running = controllers.running().await.map_err(|error| error.to_string())?;
        Ok(running.or((!is_claimed).then(|| "Cluster API has worked on it since its pause".to_owned())))
    }

    async fn withdraw(&self, position: &Position) -> Result<(), String> {
        if position.rows.is_none() || position.is_withdrawn() {
            return Ok(());
        }
        self.act("move its rows out of Magnum's tables", self.procedure.magnum.withdraw(self.uuid)).await
    }

    /// Stops Magnum first, because its drivers write the objects that are paused next.
    async fn freeze(&self, position: &Position) -> Result<(), String> {
        self.withdraw(position).await?;
        let pause = async {
            self.require_controllers(position).await?.pause().await.map_err(|error| error.to_string())
        };
        self.act("pause Cluster API, its add-ons and its autoscaler", pause).await?;
        let verify = async {
            self.wait(async || {
                self.require_controllers(position).await?.running().await.map_err(|error| error.to_string())
            })
            .await?;
            // Calls that were in flight end meanwhile.
            tokio::time::sleep(self.procedure.settle / 2).await;
            let controllers = self.require_controllers(position).await?;
            self.check_machines(position, &controllers).await?;
            let workload = self.procedure.backend.connect(&position.backend_name, &controllers.objects)?;
            let masters = controllers::masters(&controllers.objects);
            workload.claim(&masters).await.map_err(|error| error.to_string())?;
            tokio::time::sleep(self.procedure.settle / 2).await;
            match workload.is_claimed(&masters).await.map_err(|error| error.to_string())? {
                true => Ok(()),
                false => Err("a controller still writes the masters' Nodes".to_owned()),
            }
        };
        self.act(&format!("verify for {} s that they have stopped", self.procedure.settle.as_secs()), verify)
            .await
    }

    /// The records of a managed cluster stay, so Cluster API must not have begun to add or to delete a server
    /// while it ran.
    async fn check_machines(&self, position: &Position, controllers: &Controllers<'_>) -> Result<(), String> {
        let Some(record) = position.record.as_ref().filter(|record| record.stage() == Stage::Managed) else {
            return Ok(());
        };
        for machine in controllers.machines() {
            let is_settled = match adoption::server_of(machine) {
                Some(id) if record.servers.iter().any(|known| known == id) => {
                    machine["metadata"]["deletionTimestamp"].is_null()
                }
                Some(id) => nova::server(&self.procedure.backend.cloud, id)
                    .await
                    .map_err(|error| error.to_string())?
                    .is_none(),
                None => false,
            };
            if !is_settled {
                return Err(format!(
                    "Cluster API has begun to add or to delete the Machine {}; go back, and adopt the \
                     cluster again",
                    name_of(machine)
                ));
            }
        }
        Ok(())
    }

    async fn import(&self, rows: &Rows, action: &str) -> Result<(), String> {
        let request = self.describe(rows).await?;
        if self.procedure.is_plan {
            self.procedure.members.import(&request, true).await?;
        }
        self.act(action, self.procedure.members.import(&request, false)).await
    }

    /// Inspects the cluster, and returns the request that holds it.
    async fn describe(&self, rows: &Rows) -> Result<Value, String> {
        let backend = &self.procedure.backend;
        let mut evidence = evidence_of(&rows.cluster);
        rows.groups.iter().for_each(|group| evidence.add_group(group));
        let objects = backend.read(&mut evidence).await;
        let report = adoption::inspect(&evidence);
        let Some(driver) = report.driver.filter(|_| report.verdict != Verdict::Refused) else {
            let reasons = Vec::from_iter(
                report
                    .obstacles
                    .iter()
                    .map(|obstacle| format!("{} (fix: {})", obstacle.reason, obstacle.code.remedy())),
            );
            return Err(format!("the inspection refuses it: {}", reasons.join("; ")));
        };
        report.notes.into_iter().for_each(|note| self.note(note));
        let mut originals = Originals {
            cluster: rows.cluster.clone(),
            groups: rows.groups.clone(),
            objects,
            ..Originals::default()
        };
        if driver == Driver::Heat {
            originals.ca = self.procedure.magnum.ca(&rows.cluster).await?;
        } else {
            let name = evidence.backend_name().unwrap_or_default();
            let masters = controllers::masters(&originals.objects);
            let workload = backend.connect(name, &originals.objects)?;
            let read =
                workload.read_settings(masters.first().map_or("", String::as_str), &mut originals).await;
            read.map_err(|error| format!("its API: {error}"))?;
            let credential = backend.management(name)?.read_secrets(&mut originals.objects).await;
            originals.credential = credential.map_err(|error| format!("the management cluster: {error}"))?;
            originals.public_key =
                cloud::public_key(&backend.cloud, &rows.cluster).await.map_err(|error| error.to_string())?;
            if let (Some(keypair), None) =
                (rows.cluster["keypair"].as_str().filter(|name| !name.is_empty()), &originals.public_key)
            {
                self.note(format!("its key pair {keypair} no longer exists, so new nodes get no SSH key"));
            }
        }
        adoption::import_request(&evidence, driver, &originals)
    }
}
