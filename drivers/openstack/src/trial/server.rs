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
        let reconciler = Reconciler::new(self.session, &self.trial);
        let ledger = self.ledger();
        Box::pin(reconciler.pass(self, spec, &ledger, cache)).await
    }

    /// Returns the server's ID once it runs.
    pub(super) async fn create(&self, spec: &Spec) -> Result<String, String> {
        let mut cache = Cache::default();
        let mut last_good = Instant::now();
        loop {
            let report = self.pass(Some(spec), &mut cache).await?;
            if let Some(problem) = report.problems.first() {
                if report.is_settled() || last_good.elapsed() > MAX_PROBLEM_TIME {
                    return Err(problem.to_string());
                }
            } else {
                let running = report.nodes.values().find(|node| node.stage == Stage::Running);
                if report.is_settled()
                    && let Some(id) = running.and_then(|node| node.server.clone())
                {
                    return Ok(id);
                }
                last_good = Instant::now();
            }
            if !report.progressed {
                sleep(self.poll).await;
            }
        }
    }

    pub(super) async fn delete(&self) -> Result<(), String> {
        let mut cache = Cache::default();
        let mut last_problem = None;
        let passes = async {
            while !self.ledger().is_empty() {
                let report = self.pass(None, &mut cache).await?;
                last_problem = report.problems.first().map(ToString::to_string);
                if !report.progressed {
                    sleep(self.poll).await;
                }
            }
            Ok::<(), String>(())
        };
        let cause = match timeout(MAX_DELETION_TIME, passes).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(error)) => error,
            Err(_) => last_problem.unwrap_or_else(|| "the deletion timed out".to_owned()),
        };
        Err(format!("resources named jeroboam-{}-… are left: {cause}", self.trial))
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
