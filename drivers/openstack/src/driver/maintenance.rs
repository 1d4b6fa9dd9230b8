//! The calls for snapshots and for upkeep.

use async_trait::async_trait;
use drivers_core::{
    DesiredCluster, Error, Mark, Progress, Snapshots, Upkeep, limit, limit::with_timeout,
    provision::Condition,
};
use model::{
    cluster::{adoption::Stage, resync::Findings},
    operation::RestoreTarget,
    snapshot::{Contents, Snapshot},
};

use super::OpenStack;
use crate::{
    adopted::handover,
    base::{stage, store, store::Objects},
    kubernetes::api::Api,
    operations::{edit::Edit, restored},
    owner::OwnedCluster,
    records::rows,
    snapshots::{restorable, snapshot},
    upkeep,
    upkeep::{condition, resync},
};

impl OpenStack {
    fn objects(&self) -> Result<&Objects, Error> {
        self.objects.as_ref().ok_or_else(|| {
            Error::Refused(
                "the cluster's owner lacks the setting drivers.openstack.snapshot_store".to_owned(),
            )
        })
    }

    /// Reads all parts of a snapshot once, so that no master is deleted for one that cannot be restored.
    pub(super) async fn verify(&self, cluster: &DesiredCluster, snapshot: &Snapshot) -> Result<(), Error> {
        let read = async {
            let prefix = store::prefix(snapshot, snapshot.attempts);
            for part in 0..snapshot.contents.as_ref().map_or(0, |contents| contents.parts) {
                snapshot::read(self.objects()?, cluster, &prefix, part).await?;
            }
            Box::pin(restorable::check(self.settings(), cluster, snapshot)).await
        };
        with_timeout(limit::SNAPSHOT, "deliver a snapshot", read).await
    }
}

#[async_trait]
impl Snapshots for OpenStack {
    fn has_store(&self) -> bool {
        self.objects.is_some()
    }

    async fn take_snapshot(&self, cluster: &DesiredCluster, snapshot: &Snapshot) -> Result<Contents, Error> {
        let objects = self.objects()?;
        let state = rows::read(cluster).await?;
        let api = Api::new(self.settings(), cluster, &state).await?;
        let take = Box::pin(snapshot::take(objects, &api, &state, snapshot));
        with_timeout(limit::SNAPSHOT, "deliver a snapshot", take).await
    }

    async fn delete_snapshot(&self, _cluster: &DesiredCluster, snapshot: &Snapshot) -> Result<(), Error> {
        with_timeout(limit::SNAPSHOT, "delete a snapshot", self.objects()?.delete(snapshot)).await
    }

    async fn restore(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        target: RestoreTarget<'_>,
    ) -> Result<Progress<()>, Error> {
        let has_begun = rows::read(cluster).await?.head.operation == mark.operation.to_string();
        if !has_begun {
            self.verify(cluster, target.snapshot).await?;
        }
        Ok(self.apply(mark, cluster, Edit::Restore(target)).await?.map(drop))
    }

    async fn finish_restore(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        Box::pin(restored::finish(self.settings(), mark, cluster)).await
    }
}

#[async_trait]
impl Upkeep for OpenStack {
    async fn repair(&self, epoch: u64, cluster: &DesiredCluster) -> Result<Vec<String>, Error> {
        Box::pin(upkeep::keep_up(&self.cloud, epoch, cluster)).await
    }

    async fn repair_in_operation(&self, epoch: u64, cluster: &DesiredCluster) -> Result<(), Error> {
        let call = Box::pin(async {
            let mut owned = OwnedCluster::load(&self.cloud, epoch, cluster).await?;
            Box::pin(upkeep::repair_in_operation(&mut owned)).await
        });
        with_timeout(limit::PROVISION, "respond to a check for drift", call).await
    }

    async fn renew_address(&self, epoch: u64, cluster: &DesiredCluster) -> Result<(), Error> {
        let call = Box::pin(async {
            let mut owned = OwnedCluster::load(&self.cloud, epoch, cluster).await?;
            Box::pin(upkeep::address::renew(&mut owned)).await
        });
        with_timeout(limit::PROVISION, "list the floating IPs", call).await
    }

    async fn condition(
        &self,
        epoch: Option<u64>,
        cluster: &DesiredCluster,
    ) -> Result<Option<Condition>, Error> {
        let Some(mut found) = condition::read(epoch, cluster).await? else { return Ok(None) };
        Box::pin(handover::add_condition(self.settings(), cluster, epoch.is_some(), &mut found)).await?;
        Ok(Some(found))
    }

    async fn survey(&self, epoch: u64, cluster: &DesiredCluster) -> Result<Findings, Error> {
        let call = Box::pin(async {
            let owned = OwnedCluster::load(&self.cloud, epoch, cluster).await?;
            match stage::of(cluster) {
                Some(Stage::Held) => Box::pin(handover::first_plan(owned)).await,
                _ => Box::pin(resync::survey(owned)).await,
            }
        });
        with_timeout(limit::PROVISION, "list the cluster's resources", call).await
    }
}
