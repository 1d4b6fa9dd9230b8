//! Creates and deletes a trial's server and its network, with the reconciler of real clusters.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use infrastructure::{
    Cache, Change, InvalidChange, Ledger, Owner, Reconciler, Report, Spec, Stage, spec::NodeId,
};
use openstack_client::Session;
use tokio::time::{Instant, sleep, timeout};

use super::journal::Journal;

/// A cluster would wait longer for quota or for a service, but an operator is waiting for the result.
const MAX_PROBLEM_TIME: Duration = Duration::from_secs(30);
const MAX_DELETION_TIME: Duration = Duration::from_secs(300);

/// The resources of one trial.
pub(super) struct Server<'a> {
    pub(super) session: &'a Session,
    pub(super) journal: &'a Journal,
    pub(super) now_ms: fn() -> u64,
    pub(super) poll: Duration,
    /// Stands for a cluster's UUID in the resources' names.
    pub(super) trial: String,
    pub(super) user_data: String,
    pub(super) ledger: Mutex<Ledger>,
}

impl Server<'_> {
    fn ledger(&self) -> Ledger {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    async fn pass(&self, spec: Option<&Spec>, cache: &mut Cache) -> Result<Report, String> {
        Box::pin(Reconciler::new(self.session, &self.trial).pass(self, spec, &self.ledger(), cache)).await
    }

    /// Returns the server's ID once it runs.
    pub(super) async fn create(&self, spec: &Spec) -> Result<String, String> {
        let mut cache = Cache::default();
        let mut last_good = Instant::now();
        loop {
            let report = self.pass(Some(spec), &mut cache).await?;
            let running = report
                .nodes
                .values()
                .find(|node| node.stage == Stage::Running)
                .and_then(|node| node.server.clone());
            match (report.problems.first(), running) {
                (None, Some(id)) if report.is_settled() => return Ok(id),
                (None, _) => last_good = Instant::now(),
                (Some(problem), _) if report.is_settled() || last_good.elapsed() > MAX_PROBLEM_TIME => {
                    return Err(problem.to_string());
                }
                (Some(_), _) => {}
            }
            if !report.progressed {
                sleep(self.poll).await;
            }
        }
    }

    pub(super) async fn delete(&self) -> Result<(), String> {
        let mut cache = Cache::default();
        let mut cause = None;
        let passes = async {
            while !self.ledger().is_empty() {
                let report = self.pass(None, &mut cache).await?;
                cause = report.problems.first().map(ToString::to_string);
                if !report.progressed {
                    sleep(self.poll).await;
                }
            }
            Ok(())
        };
        let result = timeout(MAX_DELETION_TIME, passes).await;
        let result =
            result.unwrap_or_else(|_| Err(cause.unwrap_or_else(|| "the deletion timed out".to_owned())));
        result.map_err(|cause| format!("resources named jeroboam-{}-… are left: {cause}", self.trial))
    }
}

impl Owner for Server<'_> {
    type Error = String;

    fn invalid(error: InvalidChange) -> String {
        error.to_string()
    }

    fn now_ms(&self) -> u64 {
        (self.now_ms)()
    }

    fn user_data(&self, _: &NodeId, _: u64) -> String {
        self.user_data.clone()
    }

    async fn commit(&self, changes: Vec<Change>) -> Result<Ledger, String> {
        let mut ledger = self.ledger();
        ledger.apply(self.now_ms(), &changes).map_err(Self::invalid)?;
        self.journal.append(&self.trial, &ledger)?;
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&ledger);
        Ok(ledger)
    }
}
