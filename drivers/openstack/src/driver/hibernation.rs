//! The calls that hibernate and wake a cluster.

use async_trait::async_trait;
use drivers_core::{DesiredCluster, Error, Hibernation, Mark, Progress, Snapshots as _};
use model::snapshot::Snapshot;

use super::OpenStack;
use crate::{
    kubernetes::api::Api,
    operations::{edit::Edit, hibernation::Part},
    records::{head::Sleep, rows},
};

impl OpenStack {
    async fn apply_part(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        part: Part<'_>,
    ) -> Result<Progress<()>, Error> {
        Ok(self.apply(mark, cluster, Edit::Hibernation(part)).await?.map(drop))
    }
}

#[async_trait]
impl Hibernation for OpenStack {
    async fn is_asleep(&self, cluster: &DesiredCluster) -> Result<bool, Error> {
        let state = rows::read(cluster).await?;
        if state.head.sleep != Some(Sleep::Waking) {
            return Ok(state.head.is_asleep());
        }
        // A master whose boot has failed late may serve, and have writes that only a new snapshot keeps.
        let is_serving = state.masters().any(|slot| slot.server.is_some())
            && Api::new(self.settings(), cluster, &state).await?.check_readiness().await.is_ok();
        Ok(!is_serving)
    }

    async fn prepare(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        self.apply_part(mark, cluster, Part::Prepare { has_store: self.has_store() }).await
    }

    async fn stop(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        snapshot: Option<&Snapshot>,
    ) -> Result<Progress<()>, Error> {
        let sleep = rows::read(cluster).await?.head.sleep;
        match (sleep, snapshot) {
            (None | Some(Sleep::Waking), Some(snapshot)) => self.verify(cluster, snapshot).await?,
            (None, None) if self.has_store() => {
                return Err(Error::Refused("no server was deleted, because the snapshot is gone".to_owned()));
            }
            // No master has served since the last snapshot, or the data stays on its volume.
            (Some(Sleep::Asleep), _) | (_, None) => {}
        }
        self.apply_part(mark, cluster, Part::Stop { has_snapshot: snapshot.is_some() }).await
    }

    async fn start(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        snapshot: Option<&Snapshot>,
    ) -> Result<Progress<()>, Error> {
        self.apply_part(mark, cluster, Part::Start(snapshot)).await
    }

    async fn join(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        self.apply_part(mark, cluster, Part::Join).await
    }
}
