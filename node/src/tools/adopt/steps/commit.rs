//! `commit`, which takes the cluster from the old controllers for good.

use anyhow::{Result, bail};
use model::cluster::adoption::Stage;
use openstack_client::nova;

use super::{Applied, Position};
use crate::tools::adopt::{cloud, procedure::Run};

impl Run<'_> {
    pub(super) async fn commit(&self, position: &Position) -> Applied {
        match position.stage() {
            Some(Stage::Managed | Stage::Committing | Stage::Committed) => {
                self.remove_controllers(position).await?
            }
            Some(Stage::Held) if self.was_committed(position).await? => {
                self.remove_controllers(position).await?
            }
            Some(Stage::Deletable) if position.rows.is_some() => self.save_backup().await?,
            Some(Stage::Deletable) => {}
            None if position.is_withdrawn() && self.is_deleted(position).await? => {}
            _ => return Ok(Some("it is not managed; run `jeroboam adopt manage` first")),
        }
        if position.rows.is_some() {
            let discard = async {
                // A restored database of Magnum may have it again.
                self.procedure.magnum.withdraw(self.uuid, position.is_stack()).await?;
                self.procedure.magnum.discard(self.uuid).await
            };
            self.act("discard Magnum's rows and keys", discard).await?;
        }
        Ok(None)
    }

    async fn save_backup(&self) -> Result<()> {
        let Some(backup) = &self.procedure.backup else { return Ok(()) };
        self.act("save a backup of the members", backup.save(&self.procedure.members)).await?;
        if !self.procedure.is_plan {
            self.note(format!("keep {}; a backup from before its hold lacks it", backup.path().display()));
        }
        Ok(())
    }

    /// Whether a cluster that the members lack has been deleted by its tenant since.
    async fn is_deleted(&self, position: &Position) -> Result<bool> {
        if position.is_stack() {
            Ok(!self.has_stack(position).await?)
        } else {
            Ok(self.controllers(position).await?.is_none())
        }
    }

    /// Whether a held cluster has been committed before, by members that have since been restored. Magnum and
    /// Cluster API then know it no more, but its servers exist.
    pub(super) async fn was_committed(&self, position: &Position) -> Result<bool> {
        let Some(record) = &position.record else { return Ok(false) };
        if position.rows.is_some() || position.is_stack() || self.controllers(position).await?.is_some() {
            return Ok(false);
        }
        // An upgrade may have replaced every server that the records know.
        let cloud = &self.procedure.backend.cloud;
        for id in &record.servers {
            if nova::server(cloud, id).await?.is_some() {
                return Ok(true);
            }
        }
        cloud::has_marked_server(cloud, self.uuid).await
    }

    async fn remove_controllers(&self, position: &Position) -> Result<()> {
        let controllers = self.controllers(position).await?;
        let stage = position.stage();
        if matches!(stage, Some(Stage::Held | Stage::Managed)) {
            match &controllers {
                Some(controllers) => {
                    if let Some(reason) = self.disturbance(position, controllers).await? {
                        bail!("{reason}; run `jeroboam adopt manage` again");
                    }
                }
                // Only members that were restored from before a commit find neither.
                None if position.rows.is_some() => {
                    bail!("the management cluster has no Cluster {}", position.backend_name);
                }
                None => {}
            }
            self.save_backup().await?;
            self.advance("give up the way back", Stage::Committing).await?;
        }
        if let Some(controllers) = &controllers {
            let revoke = async {
                if !controllers.is_paused() {
                    controllers.pause().await?;
                }
                controllers.revoke_access().await
            };
            self.act("delete the old controllers' credentials for the cloud and the cluster", revoke).await?;
            self.clear_removed_workers(controllers).await?;
        }
        if stage != Some(Stage::Committed) {
            self.advance("let the members manage all of it", Stage::Committed).await?;
        }
        match &controllers {
            Some(controllers) => {
                self.act("delete its objects in the management cluster", controllers.remove_all()).await
            }
            None => Ok(()),
        }
    }
}
