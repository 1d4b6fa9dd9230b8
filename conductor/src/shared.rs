//! State shared by all tasks of one conductor.

use std::{sync::Arc, time::Duration};

use drivers_core::{Caller, ledger::LedgerHandle};
use model::{
    MemberId, Refusal,
    command::{Actor, Command},
    id::ClusterId,
    outcome::Class,
    ownership,
};
use raft::{Consistency, Handle, Reading, Write, handle::SharedView, platform::RandomSource};
use tokio::time::Instant;
use traces::{Kind, Span};

use crate::{
    credentials::Credentials, error::TaskError, metrics::Metrics, orphans::Spared, ownership::lease::Lease,
    reconcile::poll_limiter::PollLimiter, settings::Settings,
};

/// The Raft handle, drivers, settings and lease of this member.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) handle: Handle,
    pub(crate) registry: drivers_core::Registry,
    pub(crate) settings: Settings,
    pub(crate) rng: Arc<dyn RandomSource>,
    pub(crate) lease: Lease,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) credentials: Credentials,
    pub(crate) ledger: LedgerHandle,
    pub(crate) spared: Spared,
    pub(crate) polls: PollLimiter,
}

impl Shared {
    /// Returns the local state, which may be stale but includes this member's own writes.
    pub(crate) async fn view(&self) -> Result<SharedView, TaskError> {
        Ok(self.reading().await?.view)
    }

    /// Like [`Self::view`], with the log index.
    pub(crate) async fn reading(&self) -> Result<Reading, TaskError> {
        Ok(self.handle.read(Consistency::Stale, self.deadline()).await?)
    }

    /// Returns the state after a linearizable read.
    pub(crate) async fn fresh_view(&self) -> Result<SharedView, TaskError> {
        Ok(self.handle.read(Consistency::Linearizable, self.deadline()).await?.view)
    }

    /// Returns the name of the master key of the stored secrets, according to the local state; empty if there
    /// are none.
    pub(crate) async fn active_key(&self) -> Result<String, TaskError> {
        Ok(model::cluster_secrets::query::wrapped_by(&*self.view().await?)?)
    }

    /// Returns the deadline for one Raft request.
    pub(crate) fn deadline(&self) -> Instant {
        Instant::now() + self.settings.write
    }

    /// Writes a command to the log. A refusal for a stale epoch becomes [`TaskError::Stale`]; others are
    /// returned in the inner result.
    pub(crate) async fn write(&self, command: Command) -> Result<Result<model::Done, Refusal>, TaskError> {
        self.submit(Write::system(command)).await
    }

    /// Like [`Self::write`], for a command that users send too, and that therefore sees only the actor's
    /// projects.
    pub(crate) async fn write_in_any_project(
        &self,
        command: Command,
    ) -> Result<Result<model::Done, Refusal>, TaskError> {
        let actor = Actor { all_projects: true, ..Actor::default() };
        self.submit(Write { actor: Some(actor), ..Write::system(command) }).await
    }

    async fn submit(&self, write: Write) -> Result<Result<model::Done, Refusal>, TaskError> {
        let span = Span::child(Kind::Internal, || "raft.write".to_owned());
        let written = self.handle.write(write, self.deadline()).await;
        span.end_with(&written);
        let result = written?.outcome.into_result();
        if let Err(refusal) = &result
            && refusal.class() == Class::Stale
        {
            self.metrics.fenced();
            return Err(TaskError::Stale);
        }
        Ok(result)
    }

    /// Returns the epoch under which this incarnation owns the cluster, if it does.
    pub(crate) fn epoch_in(&self, view: &SharedView, cluster: ClusterId) -> Result<Option<u64>, TaskError> {
        let row = ownership::query::of(&**view, cluster)?;
        Ok(row.filter(|row| self.is_mine(row)).map(|row| row.epoch))
    }

    /// Whether an assignment is to this incarnation of this member.
    pub(crate) fn is_mine(&self, row: &ownership::Ownership) -> bool {
        row.member == self.handle.member().0 && row.incarnation == self.handle.incarnation()
    }

    /// Returns the identity that backend calls for a cluster carry; `step` names their purpose.
    pub(crate) fn caller(&self, cluster: ClusterId, epoch: u64, step: &'static str) -> Caller {
        Caller {
            member: self.member(),
            incarnation: self.handle.incarnation(),
            cluster,
            epoch,
            operation: None,
            step,
        }
    }

    pub(crate) fn member(&self) -> MemberId {
        self.handle.member()
    }

    /// Whether this member believes that it is the leader.
    pub(crate) fn leads(&self) -> bool {
        self.handle.leadership().borrow().leader == Some(self.member())
    }

    /// Adds up to 20 % jitter to `span`.
    pub(crate) fn jittered(&self, span: Duration) -> Duration {
        let fifth = u64::try_from(span.as_millis() / 5).unwrap_or(u64::MAX).max(1);
        span + Duration::from_millis(self.rng.number() % fifth)
    }
}
