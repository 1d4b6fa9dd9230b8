//! One call's access to a cluster that this member owns.
//!
//! An [`OwnedCluster`] has the records, a session in the cluster's project, and the epoch under which it may
//! write. This is the only layer that commits the owner's records and makes passes over the cloud's
//! resources. It never decides which nodes a cluster has.

pub(crate) mod audit;
mod caches;
pub(crate) mod cloud;
pub(crate) mod commits;
pub(crate) mod listener;
pub(crate) mod overdue;
pub(crate) mod ranges;

use std::{sync::Arc, time::Duration};

use drivers_core::{DesiredCluster, Error};
use infrastructure::{Reconciler, Spec};
use openstack_client::Session;
use secrets::Secret;

use self::{caches::Caches, cloud::Cloud, commits::Owner};
use crate::{
    base::settings::Settings,
    definitions::spec,
    kubernetes::{api::Api, control},
    records::{slot::Slot, state::State},
};

/// The time that a master has to show its certificates.
const KEY_CHECK: Duration = Duration::from_secs(3);

/// The reason for a pass.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The cluster's creation or deletion, which needs all resources.
    Whole,
    Change,
    Upkeep,
    /// Upkeep while an operation runs. It builds none of that one's nodes, and so cannot judge them.
    Aside,
}

/// A cluster during one call of its owner.
pub(crate) struct OwnedCluster<'a> {
    pub owner: Owner<'a>,
    pub session: Arc<Session>,
    pub settings: &'a Settings,
    pub desired: &'a DesiredCluster,
    pub uuid: String,
    pub epoch: u64,
    /// The records, with the edits that are not saved yet.
    pub state: State,
    pub now_ms: u64,
    pub caches: &'a Caches,
    /// The keys of a new cluster, until they are saved.
    pub new_keys: Option<Secret>,
}

impl<'a> OwnedCluster<'a> {
    pub(crate) async fn load(
        cloud: &'a Cloud,
        epoch: u64,
        desired: &'a DesiredCluster,
    ) -> Result<Self, Error> {
        let owner = Owner::load(desired, epoch, &cloud.settings).await?;
        let now_ms = desired.ledger.store()?.now_ms();
        let mut state = owner.state();
        let session = cloud.session_of(desired, &mut state).await?;
        Ok(Self {
            owner,
            session,
            settings: &cloud.settings,
            desired,
            uuid: desired.id.to_string(),
            epoch,
            state,
            now_ms,
            caches: &cloud.caches,
            new_keys: None,
        })
    }

    pub(crate) async fn save(&mut self) -> Result<(), Error> {
        self.state = self.owner.save(self.state.clone(), self.new_keys.take()).await?;
        Ok(())
    }

    pub(crate) fn choose_founders(&mut self) -> Result<(), Error> {
        let wall_ms = self.desired.ledger.store()?.wall_ms();
        self.state.choose_founders(self.now_ms, wall_ms);
        Ok(())
    }

    pub(crate) fn reconciler(&self) -> Reconciler<'_> {
        Reconciler::new(&self.session, &self.uuid)
    }

    pub(crate) async fn api(&self) -> Result<Api<'a>, Error> {
        Api::new(self.settings, self.desired, &self.state).await
    }

    pub(crate) async fn ready_api(&self) -> Option<Api<'a>> {
        let api = self.api().await.ok()?;
        api.check_readiness().await.is_ok().then_some(api)
    }

    pub(crate) async fn api_is_ready(&self) -> bool {
        self.ready_api().await.is_some()
    }

    /// Whether a master responds with certificates that a restore of the members has forgotten. A dead one must
    /// not hold up its caller.
    pub(crate) async fn has_unknown_keys(&self, master: &Slot) -> bool {
        let check = async {
            let Ok(api) = Api::new(self.settings, self.desired, &self.state).await else { return false };
            // The call passes the API, so it also fails for an unknown CA of the cluster.
            api.has_unknown_etcd_ca(&master.name()).await
        };
        tokio::time::timeout(KEY_CHECK, Box::pin(check)).await.unwrap_or(false)
    }

    pub(crate) fn spec_of(&self, state: &State) -> Result<Spec, Error> {
        Ok(spec::of(state, state.require_config()?, self.desired))
    }

    /// Fails unless an adopted cluster may be changed now.
    pub(crate) async fn require_control(&self) -> Result<(), Error> {
        Box::pin(control::require_control(self.settings, self.desired, &self.state)).await
    }

    /// Saves the state, and makes one pass from it. Returns whether the next can build on that at once.
    pub(crate) async fn pass(&mut self, purpose: Purpose) -> Result<bool, Error> {
        self.require_control().await?;
        self.save().await?;
        // Without a configuration there is no spec, and the pass deletes everything.
        let mut wanted = None;
        if self.state.config.is_some() {
            let resources = wanted.insert(self.spec_of(&self.state)?);
            if matches!(purpose, Purpose::Upkeep | Purpose::Aside) {
                resources.paused.extend(spec::paused_while_idle(&self.state));
            }
        }
        let report = self.owner.pass(&self.session, self.caches, wanted.as_ref()).await?;
        self.state = self.owner.state();
        if purpose == Purpose::Aside {
            self.state.record_resources(&report, self.now_ms);
            self.state.head.settled_ms = None;
        } else {
            self.state.record(&report, purpose == Purpose::Whole, self.now_ms);
        }
        self.save().await?;
        Ok(report.progressed)
    }
}
