//! The engine's part in a change of nodes.
//!
//! An engine that fails or is silent is waited for like a node that is not ready: its API is down whenever a
//! master is rebuilt.

use std::{sync::Arc, time::Duration};

use drivers_core::{
    DesiredCluster, Engine, Error, Mark, ObservedNode,
    engine::{Drain, NodeDrain, NodeReport},
};
use model::{cluster::master, meta, operation::Machine, version::LEAVES_BALANCERS};
use tokio::time::Instant;

use super::{NodeChange, survey, wait::Wait};
use crate::{cluster::job::Job, shared::Shared};

/// The time that volumes get to detach from drained nodes. Deleting the server detaches the rest, but their
/// pods then start minutes later.
const DETACH_TIMEOUT: Duration = Duration::from_secs(120);

const UNAVAILABLE: &str = "the cluster's API is unavailable";

/// Connects to the cluster's recorded endpoint, which a change of nodes does not move.
pub(super) async fn connect(
    shared: &Shared,
    desired: &DesiredCluster,
    job: &Job,
) -> Result<Arc<dyn Engine>, Error> {
    let unknown = || Error::Broken("the address of the cluster's API is not known yet".to_owned());
    shared.connect(desired, job.provisioned.as_ref().ok_or_else(unknown)?).await
}

/// Whether the cluster's engine drains nodes. If connecting fails the answer is yes, so that the error stops
/// any removal.
pub(super) async fn drains(shared: &Shared, desired: &DesiredCluster, job: &Job) -> bool {
    job.provisioned.is_some() && connect(shared, desired, job).await.ok().is_none_or(|engine| engine.drains())
}

/// Deletes the engine's nodes whose servers are gone. Uncordons those that were not changed after their
/// drain, or have come back since.
pub(super) async fn tidy(
    engine: &dyn Engine,
    mark: &Mark,
    listed: &[ObservedNode],
    batch: &[Machine],
    report: &NodeReport,
) -> Result<(), Error> {
    for node in survey::to_delete(listed, batch, report) {
        engine.remove_node(mark, node).await?;
    }
    for node in survey::to_uncordon(listed, report) {
        engine.uncordon(mark, node).await?;
    }
    Ok(())
}

fn unavailable(error: &Error) -> String {
    format!("{UNAVAILABLE}: {error}")
}

impl NodeChange<'_> {
    pub(super) async fn engine(&self) -> Result<Arc<dyn Engine>, Error> {
        match self.moved.get() {
            Some(moved) => self.shared.connect(self.desired, moved).await,
            None => connect(self.shared, self.desired, self.job).await,
        }
    }

    /// Asks the engine for its nodes. The inner error is a reason to wait.
    pub(super) async fn report(&self) -> Result<Result<NodeReport, String>, Error> {
        let report = self.engine().await?.node_report().await;
        if report.is_err() {
            self.follow_address().await;
        }
        Ok(report.map_err(|error| unavailable(&error)))
    }

    /// A renewal may give the API a new address during an attempt, which the cluster's record gets only later.
    async fn follow_address(&self) {
        let Some(recorded) = &self.job.provisioned else { return };
        if self.provisioner.upkeep().is_some()
            && let Ok(Some(seen)) = self.provisioner.look(self.desired).await
            && seen.api_address.is_some()
            && seen.api_address != recorded.api_address
        {
            self.moved.get_or_init(|| seen);
        }
    }

    /// Polls the engine until `problem` finds nothing in its report.
    async fn await_no(
        &mut self,
        goal: String,
        problem: impl Fn(&NodeReport) -> Option<String>,
    ) -> Result<NodeReport, Error> {
        let wait = Wait::for_readiness(self.desired, goal);
        loop {
            let reason = match self.report().await? {
                Ok(report) => match problem(&report) {
                    None => return Ok(report),
                    Some(reason) => reason,
                },
                Err(reason) => reason,
            };
            self.wait(&wait, &reason).await?;
        }
    }

    /// Waits until the engine responds.
    pub(super) async fn await_report(&mut self) -> Result<NodeReport, Error> {
        self.await_no("the cluster's API to respond".to_owned(), |_| None).await
    }

    /// Waits until the API is ready, and the masters outside the batch suffice for it.
    pub(super) async fn await_masters(
        &mut self,
        listed: &[ObservedNode],
        batch: &[Machine],
    ) -> Result<(), Error> {
        let removes_dead = master::removes_dead(&self.desired.driver, self.cluster_version().await?);
        let goal = match batch {
            [] => "a healthy control plane".to_owned(),
            _ => format!(
                "a healthy control plane before changing {}",
                survey::named(batch.iter().map(|machine| &machine.name))
            ),
        };
        let problem = |report: &NodeReport| {
            survey::api_problem(report)
                .or_else(|| survey::masters_problem(listed, batch, report, removes_dead))
        };
        self.await_no(goal, problem).await.map(drop)
    }

    pub(super) async fn cluster_version(&self) -> Result<u32, Error> {
        let view = self.shared.view().await.map_err(|error| Error::Broken(error.to_string()))?;
        meta::cluster_version(&*view).map_err(|fault| Error::Broken(fault.to_string()))
    }

    /// Waits until these nodes can take the workloads of others.
    pub(super) async fn await_ready(
        &mut self,
        listed: &[ObservedNode],
        nodes: &[ObservedNode],
    ) -> Result<(), Error> {
        if !nodes.is_empty() {
            let problem = |report: &NodeReport| {
                survey::not_up(listed, nodes, report, true).or_else(|| survey::not_initialized(nodes, report))
            };
            self.await_no(ready_goal(nodes), problem).await?;
        }
        Ok(())
    }

    /// Cordons these nodes, and waits until their workloads, volumes and load balancers have left.
    pub(super) async fn drain(&mut self, nodes: &[ObservedNode]) -> Result<(), Error> {
        if nodes.is_empty() {
            return Ok(());
        }
        // In a hibernation, no node is left to take the workloads or their traffic.
        let ignores_budgets = self.job.hibernates;
        let leaves_balancers = !self.job.hibernates && self.cluster_version().await? >= LEAVES_BALANCERS;
        let request = |node: &ObservedNode| NodeDrain {
            name: node.name.clone(),
            server: survey::server(node),
            leaves_balancers,
            ignores_budgets,
        };
        let requests: Vec<NodeDrain> = nodes.iter().map(request).collect();
        let wait = Wait::for_drain(
            self.desired,
            format!("{} to drain", survey::named(nodes.iter().map(|node| &node.name))),
        );
        self.pacer.renew().await?;
        let mut emptied = None;
        loop {
            let drained =
                match self.provisioner.require_nodes(self.desired)?.check_control(self.desired).await {
                    Ok(()) => self.engine().await?.drain(self.mark, &requests).await,
                    Err(refusal @ Error::Refused(_)) => return Err(refusal),
                    Err(unknown) => Err(unknown),
                };
            if drained.is_err() && self.keep_etcd_full(nodes).await {
                tracing::warn!(cluster = %self.desired.id, "leaving out the drain of a master that keeps etcd full");
                return Ok(());
            }
            let drained = drained.unwrap_or_else(|error| Drain::Waiting(unavailable(&error)));
            let has_volumes = matches!(drained, Drain::Detaching(_));
            let (reason, patience) = match drained {
                Drain::Done => return Ok(()),
                Drain::Waiting(reason) => {
                    self.wait(&wait, &reason).await?;
                    continue;
                }
                Drain::Detaching(reason) => {
                    (format!("waiting for volumes to detach: {reason}"), DETACH_TIMEOUT)
                }
                Drain::LeavingBalancers(delay) => {
                    ("the load balancers of its services are dropping the nodes".to_owned(), delay)
                }
            };
            // The nodes are empty, so the end of this wait is no failure.
            let is_patient = emptied.get_or_insert_with(Instant::now).elapsed() < patience;
            let next_pause = wait.next_pause(self.shared, self.mark.operation, &reason).await;
            let pause = if is_patient { next_pause.ok() } else { None };
            let Some(pause) = pause else {
                if has_volumes {
                    tracing::warn!(
                        cluster = %self.desired.id,
                        reason,
                        "ending a drain although a volume has not detached"
                    );
                }
                return Ok(());
            };
            self.pacer.report(&reason).await;
            self.pacer.pause(pause).await?;
        }
    }

    /// Whether etcd will take no write, and so no cordon, until these nodes have gone.
    async fn keep_etcd_full(&self, nodes: &[ObservedNode]) -> bool {
        let Ok(Some(condition)) = self.provisioner.condition(None, self.desired).await else { return false };
        nodes.iter().all(|node| condition.etcd_blockers.contains(&node.name))
    }

    /// Ends a batch that the provisioner has finished: deletes the old nodes from the engine, and waits until
    /// the `new` ones are ready.
    pub(super) async fn settle(
        &mut self,
        listed: &[ObservedNode],
        batch: &[Machine],
        new: &[ObservedNode],
    ) -> Result<(), Error> {
        let wait = Wait::for_readiness(
            self.desired,
            if new.is_empty() {
                "the engine to delete the removed nodes".to_owned()
            } else {
                ready_goal(new)
            },
        );
        let masters = batch.iter().any(|machine| machine.master);
        self.pacer.renew().await?;
        loop {
            let reason = match self.tidy(&*self.engine().await?, listed, batch).await {
                Ok(report) => survey::not_up(listed, new, &report, self.drains)
                    .or_else(|| survey::api_problem(&report).filter(|_| masters)),
                Err(error) => Some(unavailable(&error)),
            };
            let Some(reason) = reason else { return Ok(()) };
            self.wait(&wait, &reason).await?;
        }
    }

    /// Cleans up after earlier operations and versions, without waiting.
    pub(super) async fn sweep(&mut self) -> Result<(), Error> {
        self.pacer.renew().await?;
        let Some(listed) = self.provisioner.list_nodes(self.desired).await? else { return Ok(()) };
        self.tidy(&*self.engine().await?, &listed, &[]).await.map(drop)
    }

    /// Calls [`tidy`] if the engine drains. Returns the report from before.
    async fn tidy(
        &self,
        engine: &dyn Engine,
        listed: &[ObservedNode],
        batch: &[Machine],
    ) -> Result<NodeReport, Error> {
        let report = engine.node_report().await?;
        if self.drains {
            tidy(engine, self.mark, listed, batch, &report).await?;
        }
        Ok(report)
    }

    /// Pauses before the next poll, or fails with `reason` if the time is up.
    async fn wait(&mut self, wait: &Wait, reason: &str) -> Result<(), Error> {
        let pause = wait.next_pause(self.shared, self.mark.operation, reason).await?;
        self.pacer.report(&format!("waiting for {}: {reason}", wait.goal)).await;
        self.take_care(reason.starts_with(UNAVAILABLE)).await?;
        self.pacer.pause(pause).await
    }
}

fn ready_goal(nodes: &[ObservedNode]) -> String {
    // The newest first, because the list may be cut.
    format!("{} to become ready", survey::named(nodes.iter().rev().map(|node| &node.name)))
}
