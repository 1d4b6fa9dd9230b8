//! One call of an operation: edits the intended nodes, commits them, makes a pass, and judges the result.

use std::{sync::Arc, time::Duration};

use drivers_cloud::services;
use drivers_core::{DesiredCluster, Error, Mark, NodeEdit, Progress};
use infrastructure::{Kind, Spec};
use model::cluster::adoption::{Need, Stage};
use openstack_client::Session;
use secrets::Secret;

use super::{
    OpenStack, Settings,
    adopted::{self, handover},
    api::Api,
    caches::Caches,
    capabilities, definition,
    edit::Edit,
    owner::Owner,
    progress::Verdict,
    resolve, script, spec,
    state::State,
};

/// While only boots are awaited, the cloud is read this often.
const RECHECK_MS: u64 = 30_000;
/// And this often while the API is unreachable.
const REPAIR_MS: u64 = 10_000;
/// The pause after a pass that the next one can build on at once.
const SOON: Duration = Duration::from_millis(50);
/// The pause while only boots are awaited. Such a call reads the ledger and not the cloud, which is cheap for
/// a small cluster.
const BOOT_POLL: Duration = Duration::from_millis(250);
const MAX_QUICK_SLOTS: usize = 20;

/// The reason for a pass.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The cluster's creation or deletion, which needs all resources.
    Whole,
    Change,
    Upkeep,
}

/// The owner's access to one cluster during one call.
pub(super) struct Step<'a> {
    pub owner: Owner<'a>,
    pub session: Arc<Session>,
    pub settings: &'a Settings,
    pub desired: &'a DesiredCluster,
    /// The cluster's UUID.
    pub cluster: String,
    pub epoch: u64,
    pub state: State,
    pub now_ms: u64,
    /// Whether the edit has a further part that must wait for nodes.
    pub is_incomplete: bool,
    pub caches: &'a Caches,
    /// The keys of a new cluster, until they are saved.
    keys: Option<Secret>,
}

impl<'a> Step<'a> {
    pub(super) async fn load(
        driver: &'a OpenStack,
        epoch: u64,
        desired: &'a DesiredCluster,
    ) -> Result<Self, Error> {
        let OpenStack { settings, caches, .. } = driver;
        let cluster = desired.id.to_string();
        let owner = Owner::load(desired, epoch, settings).await?;
        let now_ms = desired.ledger.store()?.now_ms();
        let mut state = owner.state();
        let session = driver.session_of(desired, &mut state).await?;
        Ok(Self {
            owner,
            session,
            settings,
            desired,
            cluster,
            epoch,
            state,
            now_ms,
            is_incomplete: false,
            caches,
            keys: None,
        })
    }

    pub(super) async fn save(&mut self) -> Result<(), Error> {
        self.state = self.owner.save(self.state.clone(), self.keys.take()).await?;
        Ok(())
    }

    pub(super) async fn api(&self) -> Result<Api<'a>, Error> {
        Api::new(self.settings, self.desired, &self.state).await
    }

    pub(super) async fn ready_api(&self) -> Option<Api<'a>> {
        let api = self.api().await.ok()?;
        api.check_readiness().await.is_ok().then_some(api)
    }

    pub(super) async fn api_is_ready(&self) -> bool {
        self.ready_api().await.is_some()
    }

    pub(super) fn spec_of(&self, state: &State) -> Result<Spec, Error> {
        Ok(spec::of(state, state.require_config()?, self.desired))
    }

    /// Fails unless an adopted cluster may be changed now.
    pub(super) async fn require_control(&self) -> Result<(), Error> {
        Box::pin(handover::require_control(self.settings, self.desired, &self.state)).await
    }

    /// Fails unless the records are current, and clears up after the operation before this one.
    pub(super) async fn take_over(&mut self, operation: &str) -> Result<(), Error> {
        if self.state.head.operation != operation {
            self.require_control().await?;
        }
        self.audit(false).await?;
        self.refuse_if_held()?;
        if self.state.head.operation == operation { Ok(()) } else { self.end_holds().await }
    }

    /// Saves the state, and makes one pass from it. Returns whether the next can build on that at once.
    pub(super) async fn pass(&mut self, purpose: Purpose) -> Result<bool, Error> {
        self.require_control().await?;
        self.save().await?;
        let mut spec = self.state.config.is_some().then(|| self.spec_of(&self.state)).transpose()?;
        if let Some(spec) = spec.as_mut().filter(|_| purpose == Purpose::Upkeep) {
            spec.paused.extend(spec::paused_while_idle(&self.state));
        }
        let report = self.owner.pass(&self.session, self.caches, spec.as_ref()).await?;
        self.state = self.owner.state();
        self.state.record(&report, purpose == Purpose::Whole, self.now_ms);
        self.save().await.map(|()| report.progressed)
    }

    async fn configure(&mut self, edit: Edit<'_>) -> Result<(), Error> {
        if matches!(edit, Edit::Create) && self.state.config.is_none() {
            capabilities::check(self.desired, model::nodegroup::query::counts(&self.desired.groups).masters)?;
            let config = resolve::config(
                &self.session,
                self.settings,
                self.desired,
                self.state.head.public_key.take(),
            )
            .await?;
            let (keys, tunnel) =
                script::generate_keys(self.settings.tunnels && resolve::is_private(self.desired, &config))?;
            self.state.config = Some(config);
            self.state.tunnel = tunnel;
            self.keys = Some(keys);
        }
        let trial = &self.state.require_config()?.trial;
        let has_passed = self.state.staying(&[]).any(|master| master.machine.definition == *trial);
        let config = super::require(self.state.config.as_mut())?;
        config.proven.take_if(|_| has_passed);
        config.follow_ranges(self.settings, self.desired, Some(&self.state.head.operation))?;
        resolve::refresh(self.settings, self.desired, config).await?;
        config.trial = config.proven.is_some().then(|| definition::of_masters(self.desired)).transpose()?;
        Ok(())
    }

    /// Makes a pass as upkeep does, for an operation that waits for the API. That operation neither begins
    /// nor stores its settings.
    pub(super) async fn repair_access(&mut self) -> Result<(), Error> {
        self.audit(false).await?;
        self.refuse_if_held()?;
        // Without a configuration, a pass deletes everything.
        self.state.require_config()?;
        if self
            .state
            .head
            .settled_ms
            .is_none_or(|settled_ms| self.now_ms.saturating_sub(settled_ms) >= REPAIR_MS)
        {
            self.pass(Purpose::Upkeep).await?;
        }
        Ok(())
    }

    /// Returns the cluster's records once the change is complete.
    pub(super) async fn run(mut self, mark: &Mark, edit: Edit<'_>) -> Result<Progress<State>, Error> {
        let operation = mark.operation.to_string();
        let purpose = if matches!(edit, Edit::Create) { Purpose::Whole } else { Purpose::Change };
        self.take_over(&operation).await?;
        self.state.excuse_silence(&operation, self.now_ms);
        self.judge_overdue_nodes().await;
        self.state.begin(&operation, self.now_ms)?;
        self.state.head.objection = None;
        if self.state.head.abort.is_none() {
            self.configure(edit).await?;
            match Box::pin(self.edit(edit)).await {
                // The conductor checks the other masters after these edits, so they can wait. The gate may be
                // waiting for a repair.
                Err(Error::Busy { reason, retry_after })
                    if matches!(
                        edit,
                        Edit::Nodes(NodeEdit::AddSuccessors(_) | NodeEdit::Surge(..)) | Edit::Restore(_)
                    ) =>
                {
                    self.state.head.objection = Some(reason);
                    return self.pass(purpose).await.map(|_| Progress::Working { poll_after: retry_after });
                }
                Err(objection @ Error::Busy { .. }) => return self.pass(purpose).await.and(Err(objection)),
                edited => edited?,
            }
        }
        self.admit_booting_nodes().await;
        let mut poll_after = self.settings.cloud.poll;
        if self
            .state
            .head
            .settled_ms
            .is_some_and(|settled_ms| self.now_ms.saturating_sub(settled_ms) < RECHECK_MS)
        {
            self.save().await?;
        } else if self.pass(purpose).await? {
            poll_after = SOON;
        }
        if self.state.head.settled_ms.is_some() && self.state.slots.len() <= MAX_QUICK_SLOTS {
            poll_after = poll_after.min(BOOT_POLL);
        }
        match self.state.verdict() {
            Verdict::Failed(reason) if self.state.head.abort.is_some() || !self.go_back().await? => {
                Err(Error::Refused(reason))
            }
            Verdict::Failed(reason) => {
                self.state.head.abort = Some(reason);
                self.save().await.map(|()| Progress::Working { poll_after: SOON })
            }
            Verdict::Done if !self.is_incomplete => match Box::pin(self.awaits_listener()).await? {
                true => Ok(Progress::Working { poll_after: self.settings.cloud.poll }),
                false => Box::pin(self.label_new_nodes()).await.map(|()| Progress::Done(self.state)),
            },
            Verdict::Done | Verdict::Working(_) => Ok(Progress::Working { poll_after }),
        }
    }

    /// Makes one pass of the cluster's deletion.
    pub(super) async fn delete(mut self, mark: &Mark) -> Result<Progress<()>, Error> {
        let is_returned = adopted::stage(self.desired) == Some(Stage::Returned);
        if is_returned {
            self.state.hand_back();
        } else if !adopted::permits(self.desired, Need::Deletion) {
            return Err(Error::Refused("the cluster's adoption has not been committed".to_owned()));
        }
        if let Some(stack) = self.state.head.origin.as_ref().and_then(|origin| origin.stack.clone()) {
            return Box::pin(self.delete_stack(mark, &stack)).await;
        }
        self.audit(true).await?;
        if self.refuse_if_held().is_err() {
            self.state.ledger = self
                .survey()
                .await?
                .adopt(&self.state.ledger, |_| false, self.now_ms)
                .map_err(Error::Refused)?
                .ledger;
        }
        self.state.begin(&mark.operation.to_string(), self.now_ms)?;
        self.state.slots.clear();
        self.state.config = None;
        self.state.head.objection = None;
        let poll_after = if self.pass(Purpose::Whole).await? { SOON } else { self.settings.cloud.poll };
        // The cloud controller would create its load balancers again while a server runs.
        let has_servers =
            self.state.ledger.entries().any(|entry| entry.role.kind() == Kind::Server && entry.id.is_some());
        let failure =
            |error| Error::from_openstack("failed to delete the load balancers of services", &error);
        let name = self.state.cloud_name(self.desired);
        let is_done = is_returned
            || (!has_servers
                && services::delete_load_balancers(&self.session, &name).await.map_err(failure)?);
        Ok(if is_done && self.state.head.settled_ms.is_some() {
            Progress::Done(())
        } else {
            Progress::Working { poll_after }
        })
    }
}
