//! Waits for a cluster's operations, and prints their progress on standard error.
//!
//! It polls, and keeps no state at a member, so any member can serve the next poll.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use http::StatusCode;

use super::{
    Resolved,
    events::{Cursor, POLL, describe},
};
use crate::{
    Error,
    api::{
        Api, Request, decode,
        objects::{Cluster, ClusterEvent, Document, Ledger, Operation},
        printable, printable_or_empty,
    },
};

/// A long operation is polled this often.
const SLOW_POLL: Duration = Duration::from_secs(3);
/// A schedule acts within seconds, or within minutes if hundreds of clusters share it.
const MAX_SCHEDULE_WAIT: Duration = Duration::from_mins(15);

#[derive(Debug)]
pub(super) struct Progress<'a> {
    api: &'a Api,
    cluster: &'a Resolved,
    events: Cursor<'a>,
    /// The only operation whose events are printed, if others may run beside it.
    only: Option<&'a str>,
    began: Instant,
    timeout: Duration,
    /// Whether the driver shows the stages of nodes.
    has_stages: bool,
    /// The last line about each node or operation.
    printed: BTreeMap<String, String>,
}

impl<'a> Progress<'a> {
    /// Begins after the lookup of the cluster.
    pub(super) fn new(api: &'a Api, cluster: &'a Resolved, timeout: Duration) -> Self {
        let events = Cursor { cluster: &cluster.uuid, after: cluster.index.to_string() };
        Self {
            api,
            cluster,
            events,
            only: None,
            began: Instant::now(),
            timeout,
            has_stages: true,
            printed: BTreeMap::new(),
        }
    }

    /// Waits for an operation on a container, and leaves out the events of other containers.
    pub(super) fn of_container(self, operation: &'a str) -> Result<(), Error> {
        Self { only: Some(operation), has_stages: false, ..self }.of_operation(operation).map(drop)
    }

    /// Waits for the operation that an accepted request has started, and returns it. Not every request starts
    /// one.
    pub(super) fn of_request(&mut self, request: &Request) -> Result<Option<Document<Operation>>, Error> {
        let mut events = self.print_events()?;
        events.retain(|event| event.is_caused_by(request));
        if events.is_empty() {
            // The request has changed nothing, or its events have expired. Only the cluster can tell.
            self.of_cluster()?;
            return Ok(None);
        }
        let mut last = None;
        for event in &events {
            if event.kind == "operation.accepted"
                && let Some(operation) = &event.operation
            {
                last = Some(self.of_operation(operation)?);
            }
        }
        // A change of the label `awake_hours` has its effect only in a further operation.
        let cluster: Option<Cluster> = self.api.find(&Request::get(&["clusters", &self.cluster.uuid])?)?;
        let is_scheduled = |cluster: Cluster| {
            cluster.hibernation_due.is_some() || (cluster.hibernation.is_some() && cluster.is_busy())
        };
        if cluster.is_some_and(is_scheduled) {
            self.of_cluster()?;
        }
        Ok(last)
    }

    /// Waits until the cluster is idle or deleted, and fails if its status is a failure.
    pub(super) fn of_cluster(&mut self) -> Result<(), Error> {
        let mut due_since = None;
        loop {
            let cluster: Option<Cluster> =
                self.api.find(&Request::get(&["clusters", &self.cluster.uuid])?)?;
            self.print_events()?;
            let Some(cluster) = cluster else { return Ok(()) };
            if let Some(action) = cluster.hibernation_due.as_deref().map(printable) {
                if due_since.get_or_insert_with(Instant::now).elapsed() > MAX_SCHEDULE_WAIT {
                    return Err(self.failure(
                        &format!("its schedule has not made it {action}; ask for that yourself"),
                        None,
                    ));
                }
                self.print_change("awake_hours", &format!("waiting for the cluster to {action}"));
                self.pause()?;
                continue;
            }
            let status = printable(&cluster.status);
            if status.ends_with("_COMPLETE") && !status.starts_with("ROLLBACK") {
                return Ok(());
            }
            if !cluster.is_busy() {
                return Err(
                    self.failure(&format!("its status is {status}"), cluster.status_reason.as_deref())
                );
            }
            self.pause()?;
        }
    }

    /// Waits for an operation and returns it, or fails unless it has succeeded.
    pub(super) fn of_operation(&mut self, id: &str) -> Result<Document<Operation>, Error> {
        loop {
            let operation: Document<Operation> = self.api.fetch(&Request::get(&["operations", id])?)?;
            // After the operation, so that its last events are printed.
            self.print_events()?;
            let kind = printable(&operation.kind);
            let reason = operation.reason.as_deref();
            match operation.state.as_str() {
                "OPEN" => self.print_change(&kind, &printable_or_empty(reason)),
                "SUCCEEDED" => return Ok(operation),
                state => {
                    let outcome = format!("{kind} {} ended as {}", printable(id), printable(state));
                    return Err(self.failure(&outcome, reason));
                }
            }
            self.pause()?;
        }
    }

    fn failure(&self, outcome: &str, reason: Option<&str>) -> Error {
        let reason = reason.map(|reason| format!(": {}", printable(reason))).unwrap_or_default();
        Error::Refused(format!("cluster {}: {outcome}{reason}", self.cluster.name))
    }

    fn pause(&mut self) -> Result<(), Error> {
        self.print_stages()?;
        let waited = self.began.elapsed();
        let name = &self.cluster.name;
        let Some(left) = self.timeout.checked_sub(waited) else {
            return Err(Error::Refused(format!(
                "the wait timed out after {} s; the change of cluster {name} continues",
                self.timeout.as_secs()
            )));
        };
        self.api.sleep((waited / 20).clamp(POLL, SLOW_POLL).min(left));
        Ok(())
    }

    /// Prints the new events that matter to a tenant, and returns all.
    fn print_events(&mut self) -> Result<Vec<Document<ClusterEvent>>, Error> {
        let events = self.events.advance(self.api)?;
        for event in &events {
            let is_wanted = self.only.is_none() || event.operation.as_deref() == self.only;
            if is_wanted && !is_routine(event) {
                note!("{}", describe(event));
            }
        }
        Ok(events)
    }

    fn print_stages(&mut self) -> Result<(), Error> {
        if !self.has_stages {
            return Ok(());
        }
        let request = Request::get(&["clusters", &self.cluster.uuid, "resources"])?;
        let response = self.api.send_unless(&request, &[StatusCode::BAD_REQUEST, StatusCode::NOT_FOUND])?;
        let Some(response) = response else {
            self.has_stages = false;
            return Ok(());
        };
        let ledger: Ledger = decode(response.body)?;
        for node in &ledger.nodes {
            let stage = format!("{} {}", printable(&node.stage), printable_or_empty(node.reason.as_deref()));
            let subject = format!("node {}", printable(&node.name));
            // A node that had joined before the change is no news.
            if node.stage != "joined" || self.printed.contains_key(&subject) {
                self.print_change(&subject, stage.trim_end());
            }
        }
        Ok(())
    }

    fn print_change(&mut self, subject: &str, line: &str) {
        let last = self.printed.insert(subject.to_owned(), line.to_owned());
        if last.as_deref() != Some(line) && !line.is_empty() {
            note!("{subject}: {line}");
        }
    }
}

fn is_routine(event: &ClusterEvent) -> bool {
    let is_step = matches!(event.kind.as_str(), "operation.step.begun" | "operation.step.ended");
    event.object == "ownership" || event.kind == "cluster.observed" || (is_step && event.reason.is_none())
}
