//! `hold` and `manage`.

use adoption::{Driver, Obstacle, Originals, Verdict, foreign::Objects};
use anyhow::{Context as _, Result, anyhow, bail};
use model::cluster::adoption::Stage;
use openstack_client::nova;
use serde_json::Value;

use super::{Applied, Position};
use crate::tools::adopt::{
    controllers::Controllers,
    examination::{Candidate, Examination},
    magnum_host::Rows,
    procedure::{Procedure, Run, Step},
};

impl Run<'_> {
    pub(super) async fn take(&self, position: &Position) -> Applied {
        let manages = self.procedure.step == Step::Manage;
        match position.stage() {
            Some(Stage::Returning | Stage::Returned) => {
                bail!("it is being handed back; finish that with `jeroboam adopt go-back`");
            }
            None | Some(Stage::Held) => {}
            Some(Stage::Managed) if manages => {
                self.manage_again(position).await?;
                return Ok(None);
            }
            // A restored database of Magnum may have it again.
            Some(Stage::Deletable) => {
                self.withdraw(position).await?;
                return Ok(None);
            }
            Some(_) => return Ok(None),
        }
        let rows = position.rows.as_ref().context(
            "Magnum no longer has it; if the members were restored from before its commit, run `jeroboam \
                 adopt commit`, and otherwise drop its records with `jeroboam adopt go-back`",
        )?;
        self.import(rows, "store its records and keys as held").await?;
        if position.is_stack() {
            self.withdraw(position).await?;
            self.advance("let its tenant delete it", Stage::Deletable).await?;
        } else if manages {
            let remedy = "Its old controllers may be paused; run the step again, or `jeroboam adopt go-back`";
            self.manage(position).await.map_err(|error| anyhow!("{error:#}. {remedy}"))?;
        }
        Ok(None)
    }

    async fn manage(&self, position: &Position) -> Result<()> {
        self.stop_old_writers(position).await?;
        // The controllers may have acted between the first inspection and their pause.
        let import = async {
            let rows = self.procedure.magnum.read(self.uuid).await?;
            let rows = rows.filter(|rows| rows.is_withdrawn).context("Magnum has it again")?;
            let request = self.describe(&rows).await?;
            self.procedure.members.import(&request, false).await?;
            self.require_controllers(position).await?.mark_managed().await
        };
        self.act("inspect it again, and store its final records", import).await?;
        self.advance("let the members manage its workers", Stage::Managed).await
    }

    /// Pauses the old controllers again if one has resumed, so that the members can go on.
    async fn manage_again(&self, position: &Position) -> Result<()> {
        let controllers = self.require_controllers(position).await?;
        if self.disturbance(position, &controllers).await?.is_none() {
            return Ok(());
        }
        self.stop_old_writers(position).await
    }

    /// Tells why the old controllers cannot be taken to have stopped.
    pub(super) async fn disturbance(
        &self,
        position: &Position,
        controllers: &Controllers<'_>,
    ) -> Result<Option<String>> {
        if position.rows.is_some() && !position.is_withdrawn() {
            return Ok(Some("Magnum has it again".to_owned()));
        }
        let workload = self.procedure.backend.connect(&position.backend_name, &controllers.objects)?;
        let is_claimed = workload.is_claimed(&controllers.objects.master_nodes()).await?;
        if let Some(running) = controllers.running().await? {
            return Ok(Some(running));
        }
        if !is_claimed {
            return Ok(Some("Cluster API has worked on it since its pause".to_owned()));
        }
        Ok(None)
    }

    async fn withdraw(&self, position: &Position) -> Result<()> {
        if position.rows.is_none() || position.is_withdrawn() {
            return Ok(());
        }
        self.act(
            "move its rows out of Magnum's tables",
            self.procedure.magnum.withdraw(self.uuid, position.is_stack()),
        )
        .await
    }

    /// Stops Magnum first, because its drivers write the objects that are paused next.
    async fn stop_old_writers(&self, position: &Position) -> Result<()> {
        self.withdraw(position).await?;
        let pause = async { self.require_controllers(position).await?.pause().await };
        self.act("pause Cluster API, its add-ons and its autoscaler", pause).await?;
        let action = format!("verify for {} s that they have stopped", self.procedure.settle.as_secs());
        self.act(&action, self.verify_pause(position)).await
    }

    async fn verify_pause(&self, position: &Position) -> Result<()> {
        self.wait(async || self.require_controllers(position).await?.running().await).await?;
        // Calls that were in flight end meanwhile.
        tokio::time::sleep(self.procedure.settle / 2).await;
        let controllers = self.require_controllers(position).await?;
        self.check_machines(position, &controllers).await?;
        let workload = self.procedure.backend.connect(&position.backend_name, &controllers.objects)?;
        let masters = controllers.objects.master_nodes();
        workload.claim(&masters).await?;
        tokio::time::sleep(self.procedure.settle / 2).await;
        if !workload.is_claimed(&masters).await? {
            bail!("a controller still writes the masters' Nodes");
        }
        Ok(())
    }

    /// The records of a managed cluster stay, so Cluster API must not have begun to add or to delete a server
    /// while it ran.
    async fn check_machines(&self, position: &Position, controllers: &Controllers<'_>) -> Result<()> {
        let Some(record) = position.record.as_ref().filter(|record| record.stage() == Stage::Managed) else {
            return Ok(());
        };
        for machine in &controllers.objects.machines {
            let is_settled = match machine.server() {
                Some(id) if record.servers.iter().any(|known| known == id) => {
                    !machine.metadata.is_being_deleted()
                }
                Some(id) => nova::server(&self.procedure.backend.cloud, id).await?.is_none(),
                None => false,
            };
            if !is_settled {
                bail!(
                    "Cluster API has begun to add or to delete the Machine {}; go back, and adopt the \
                     cluster again",
                    machine.metadata.name
                );
            }
        }
        Ok(())
    }

    async fn import(&self, rows: &Rows, action: &str) -> Result<()> {
        let request = self.describe(rows).await?;
        if self.procedure.is_plan {
            self.procedure.members.import(&request, true).await?;
        }
        self.act(action, self.procedure.members.import(&request, false)).await
    }

    /// Inspects the cluster, and returns the request that holds it.
    async fn describe(&self, rows: &Rows) -> Result<Value> {
        let Procedure { members, backend, magnum, .. } = self.procedure;
        let template = members.template(rows.fields.cluster_template_id.as_str()).await;
        let candidate = Candidate { cluster: rows.cluster.clone(), groups: rows.groups.clone(), template };
        let Examination { evidence, report, request } =
            backend.examine(&candidate, candidate.evidence()).await;
        if report.verdict == Verdict::Refused {
            bail!("the inspection refuses it: {}", reasons(&report.obstacles));
        }
        for note in report.notes {
            self.note(note);
        }
        if let Some(request) = request {
            return Ok(request);
        }
        // A stack is not rehearsed, and only Magnum has its CA.
        let originals =
            Originals { ca: magnum.ca(&rows.fields).await?, ..candidate.originals(Objects::default()) };
        Ok(adoption::import_request(&evidence, Driver::Heat, &originals)?)
    }
}

fn reasons(obstacles: &[Obstacle]) -> String {
    let reason = |obstacle: &Obstacle| format!("{} (fix: {})", obstacle.reason, obstacle.code.remedy());
    Vec::from_iter(obstacles.iter().map(reason)).join("; ")
}
