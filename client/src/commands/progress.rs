//! Waits for a cluster's operations, and prints their progress on standard error.
//!
//! It polls, and keeps no state at a member, so any member can serve the next poll.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use http::StatusCode;
use serde_json::Value;

use super::{
    Resolved,
    events::{Cursor, POLL, describe},
    render::inline,
};
use crate::{
    Error,
    api::{Api, Request},
};

/// A long operation is polled this often.
const SLOW_POLL: Duration = Duration::from_secs(3);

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

    /// Waits for the operation that an accepted request has started, and returns it. It is null if there was
    /// none.
    pub(super) fn of_request(&mut self, request: &Request) -> Result<Value, Error> {
        let mut events = self.print_events()?;
        events.retain(|event| event["global_request_id"] == request.global_id());
        if events.is_empty() {
            // The request has changed nothing, or its events have expired. Only the cluster can tell.
            return self.of_cluster().map(|()| Value::Null);
        }
        let mut accepted = events.iter().filter(|event| event["type"] == "operation.accepted");
        accepted.try_fold(Value::Null, |_, event| self.of_operation(&inline(&event["operation"])))
    }

    /// Waits until the cluster is idle or deleted, and fails if its status is a failure.
    pub(super) fn of_cluster(&mut self) -> Result<(), Error> {
        loop {
            let response = self
                .api
                .send_unless(&Request::get(&["clusters", &self.cluster.uuid])?, &[StatusCode::NOT_FOUND])?;
            self.print_events()?;
            let Some(cluster) = response.map(|response| response.body) else { return Ok(()) };
            match inline(&cluster["status"]) {
                status if status.ends_with("_IN_PROGRESS") => self.pause()?,
                status if status.ends_with("_COMPLETE") && !status.starts_with("ROLLBACK") => return Ok(()),
                status => {
                    return Err(self.failure(&format!("its status is {status}"), &cluster["status_reason"]));
                }
            }
        }
    }

    /// Waits for an operation and returns it, or fails unless it has succeeded.
    pub(super) fn of_operation(&mut self, id: &str) -> Result<Value, Error> {
        loop {
            let operation = self.api.send(&Request::get(&["operations", id])?)?.body;
            // After the operation, so that its last events are printed.
            self.print_events()?;
            let [kind, state] = ["kind", "state"].map(|field| inline(&operation[field]));
            match state.as_str() {
                "OPEN" => self.print_change(&kind, &inline(&operation["reason"])),
                "SUCCEEDED" => return Ok(operation),
                _ => return Err(self.failure(&format!("{kind} {id} ended as {state}"), &operation["reason"])),
            }
            self.pause()?;
        }
    }

    fn failure(&self, outcome: &str, reason: &Value) -> Error {
        let reason = if reason.is_null() { String::new() } else { format!(": {}", inline(reason)) };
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
    fn print_events(&mut self) -> Result<Vec<Value>, Error> {
        let events = self.events.advance(self.api)?;
        let is_routine = |event: &&Value| {
            let is_step = event["type"] == "operation.step.begun" || event["type"] == "operation.step.ended";
            event["object"] == "ownership"
                || event["type"] == "cluster.observed"
                || (is_step && event["reason"].is_null())
        };
        let is_wanted = |event: &Value| self.only.is_none_or(|operation| event["operation"] == operation);
        events
            .iter()
            .filter(|event| is_wanted(event) && !is_routine(event))
            .for_each(|event| note!("{}", describe(event)));
        Ok(events)
    }

    fn print_stages(&mut self) -> Result<(), Error> {
        if !self.has_stages {
            return Ok(());
        }
        let request = Request::get(&["clusters", &self.cluster.uuid, "resources"])?;
        let response = self.api.send_unless(&request, &[StatusCode::BAD_REQUEST, StatusCode::NOT_FOUND])?;
        self.has_stages = response.is_some();
        for node in response.iter().filter_map(|response| response.body["nodes"].as_array()).flatten() {
            let stage = format!("{} {}", inline(&node["stage"]), inline(&node["reason"]));
            let subject = format!("node {}", inline(&node["name"]));
            // A node that had joined before the change is no news.
            if node["stage"] != "joined" || self.printed.contains_key(&subject) {
                self.print_change(&subject, stage.trim_end());
            }
        }
        Ok(())
    }

    fn print_change(&mut self, subject: &str, line: &str) {
        if self.printed.insert(subject.to_owned(), line.to_owned()).is_none_or(|last| last != line)
            && !line.is_empty()
        {
            note!("{subject}: {line}");
        }
    }
}
