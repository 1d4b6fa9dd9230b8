//! Holds a cluster whose records are older than the cloud, as after a restore or a recovery of the members.
//!
//! Both give the cluster a new epoch, so each epoch searches once for resources that the ledger lacks, before
//! it changes anything.

use drivers_core::{DesiredCluster, Error};
use infrastructure::{Reconciler, Survey};
use serde::{Deserialize, Serialize};

use super::{progress::summary, resolve::failed, state::Head, step::Step};

/// The last search.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Audit {
    pub epoch: u64,
    /// The serial from which to search again, if this search has found resources or has missed a service.
    pub open_from: Option<u64>,
    /// The resources that it has found, as a phrase.
    pub strays: Option<String>,
}

/// Names the request that brings the records in line.
pub(super) fn remedy(desired: &DesiredCluster) -> String {
    format!("run `jeroboam cluster resync {0}` (POST /v1/clusters/{0}/actions/resync)", desired.id)
}

impl Head {
    /// Returns the reason why the cluster must not be changed.
    pub(super) fn hold(&self, desired: &DesiredCluster) -> Option<String> {
        let strays = self.audit.as_ref()?.strays.as_ref()?;
        Some(format!(
            "the cluster is held, because the cloud has resources that are newer than its records \
             ({strays}); {}",
            remedy(desired)
        ))
    }

    /// Whether the members may have been restored since the last search.
    pub(super) fn is_suspect(&self, desired: &DesiredCluster, epoch: u64) -> bool {
        desired.ledger.store().is_ok_and(|store| {
            store.may_span_restore(self.audit.as_ref().map_or(0, |audit| audit.epoch), epoch)
        })
    }
}

impl Step<'_> {
    fn first_unknown_serial(&self) -> u64 {
        self.state
            .head
            .audit
            .as_ref()
            .and_then(|audit| audit.open_from)
            .unwrap_or(self.state.ledger.next_serial())
    }

    /// Searches unless this epoch has. With `repeats`, a search that has left a question open does not count.
    pub(super) async fn audit(&mut self, repeats: bool) -> Result<(), Error> {
        let last = self.state.head.audit.clone().unwrap_or_default();
        if last.epoch == self.epoch && !(repeats && last.open_from.is_some()) {
            return Ok(());
        }
        let first = self.first_unknown_serial();
        let mut audit = Audit { epoch: self.epoch, ..Audit::default() };
        if self.state.config.is_some() {
            let found = Reconciler::new(&self.session, &self.cluster).strays(&self.state.ledger, first).await;
            let found = found.map_err(failed("the cluster's resources"))?;
            let names = Some(summary(found.names().into_iter(), ", ")).filter(|names| !names.is_empty());
            audit.strays = names.or(last.strays.filter(|_| found.unsearched.is_some()));
            audit.open_from = (audit.strays.is_some() || found.unsearched.is_some()).then_some(first);
        }
        self.state.head.audit = Some(audit);
        if self.state.config.is_some() { self.save().await } else { Ok(()) }
    }

    pub(super) fn refuse_if_held(&self) -> Result<(), Error> {
        self.state.head.hold(self.desired).map_or(Ok(()), |reason| Err(Error::Refused(reason)))
    }

    /// Reads all resources, and ends the hold. The caller must adopt them before it saves.
    pub(super) async fn survey(&mut self) -> Result<Survey, Error> {
        let survey = Reconciler::new(&self.session, &self.cluster)
            .survey(&self.state.ledger, self.first_unknown_serial())
            .await;
        self.state.head.audit = Some(Audit { epoch: self.epoch, ..Audit::default() });
        survey.map_err(failed("the cluster's resources"))
    }
}
