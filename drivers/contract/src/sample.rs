//! A sample resource for checks that work on any engine: a container, or a pod if the engine has no
//! containers.

use drivers_core::{DesiredWorkload, Error};
use model::workload::WorkloadKind;

use crate::{CheckResult, Fixture, LAST_EPOCH, LONG_RUNNING};

/// The sample's offset from the fixture's seed.
const NUMBER: u8 = 91;

impl Fixture {
    async fn has_containers(&self) -> bool {
        !matches!(self.engine.containers(self.cluster).await, Err(Error::Refused(_)))
    }

    fn pod(&self) -> DesiredWorkload {
        self.wanted(NUMBER, WorkloadKind::Pod, 1)
    }

    /// Creates or adopts the sample and starts it. Returns the engine's ID.
    pub(super) async fn run_sample(&self, epoch: u64) -> Result<String, Error> {
        let mark = self.mark(epoch);
        if !self.has_containers().await {
            return self.applied(&mark, &self.pod()).await.map(|observed| observed.external_id);
        }
        self.engine.create(&mark, &self.desired(NUMBER, LONG_RUNNING)).await?;
        self.engine.start(&mark, self.id(NUMBER)).await.map(|observed| observed.external_id)
    }

    /// Counts the cluster's resources of the sample's kind.
    pub(super) async fn count_samples(&self) -> Result<usize, Error> {
        match self.engine.containers(self.cluster).await {
            Err(Error::Refused(_)) => self.engine.workloads(self.cluster).await.map(|all| all.len()),
            listed => listed.map(|all| all.len()),
        }
    }

    pub(super) async fn remove_sample(&self) -> CheckResult {
        if self.has_containers().await {
            self.end(NUMBER).await
        } else {
            self.withdrawn(&self.mark(LAST_EPOCH), &self.pod()).await
        }
    }
}
