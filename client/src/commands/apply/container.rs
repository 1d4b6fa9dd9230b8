//! Applies a cluster's containers.

use std::time::Instant;

use http::{Method, StatusCode};
use serde_json::Value;

use super::{
    format::{CONTAINER, Change},
    pass::{Pass, patch},
    project::{self, is_planned, named, problem, uuid},
    read::Entry,
};
use crate::{
    Error,
    api::Request,
    commands::{
        container::{
            perform,
            update::{await_rollout, keep_omitted},
        },
        events::POLL,
        render::inline,
    },
};

const CONTAINERS: &str = "containers";

impl Pass<'_> {
    pub(super) fn containers(&mut self, parent: &Entry, cluster: &Value) -> Result<(), Error> {
        let (api, wanted) = (&self.client.api, parent.children(CONTAINERS));
        let containers = if is_planned(cluster) { Vec::new() } else { project::containers(api, cluster)? };
        // First, because a successor may need the ports.
        for live in containers.iter().filter(|live| wanted.iter().all(|entry| live["name"] != entry.name())) {
            self.visit(format!("container {}/{}", parent.name(), inline(&live["name"])), parent, |pass| {
                let request = Request::new(Method::DELETE, &[CONTAINERS, uuid(live)])?.waits_for_engine();
                if pass.flags.prune && pass.deletion(live) && !pass.defer(&request) {
                    api.send(&request)?;
                    pass.await_container(live, Value::is_null)?;
                }
                Ok(())
            })?;
        }
        for entry in &wanted {
            self.visit(format!("container {}/{}", parent.name(), entry.name()), entry, |pass| {
                let live = named(&containers, entry.name())?;
                if live.is_null() {
                    return pass.create_container(entry, cluster);
                }
                if pass.is_dry() && (live["state"] == "stopped" || live["state"] == "paused") {
                    eprintln!("jeroboam: warning: container {} is {}, and is left so", inline(&live["name"]), inline(&live["state"]));
                }
                pass.update_container(entry, &live)
            })?;
        }
        Ok(())
    }

    /// Only the cluster's owner splits a command line, so no dry run finds this mistake.
    fn check_quotes(&mut self, entry: &Entry, fields: &Value) -> Result<(), Error> {
        for name in ["command", "entrypoint", "health_check"] {
            if fields[name].as_str().or(fields[name]["command"].as_str()).is_some_and(|line| shlex::split(line).is_none()) {
                self.line = entry.line(name);
                return Err(Error::Refused(format!("{name} has an unclosed quote or a trailing backslash")));
            }
        }
        Ok(())
    }

    fn update_container(&mut self, entry: &Entry, live: &Value) -> Result<(), Error> {
        self.refuse_fixed(CONTAINER, entry, live)?;
        let Some(mut changes) = self.changes(CONTAINER, Change::Patch, entry, live) else {
            // The record matches as soon as an interrupted run's update is accepted. Until its end, a replica may be down.
            if live["rollout"].is_object() && live["rollout"]["failure"].is_null() && !self.flags.plan {
                await_rollout(self.client, live, self.flags.timeout)?;
            } else {
                self.note_problem(live);
            }
            return Ok(());
        };
        self.note_problem(live);
        if let Some(check) = changes.get_mut("health_check") {
            keep_omitted(check, &live["health_check"]);
        }
        // A password cannot be compared, and a new image may need the file's.
        if entry.value["registry"]["password"].is_string() {
            changes["registry"] = entry.value["registry"].clone();
        }
        self.check_quotes(entry, &changes)?;
        let request = patch(&[CONTAINERS, uuid(live)], &changes)?;
        if self.defer(&request) {
            return Ok(());
        }
        await_rollout(self.client, &self.client.api.send(&request)?.body, self.flags.timeout)
    }

    fn create_container(&mut self, entry: &Entry, cluster: &Value) -> Result<(), Error> {
        let (api, mut body) = (&self.client.api, self.creation(entry, &["image"])?);
        self.check_quotes(entry, &body)?;
        body["cluster_uuid"] = cluster["uuid"].clone();
        let request = Request::new(Method::POST, &[CONTAINERS])?.json(body).waits_for_engine();
        if self.defer(&request) {
            return Ok(());
        }
        eprintln!("container {}: starting", inline(&entry.value["name"]));
        let created = api.send(&request)?.body;
        perform(self.client, &created, "start", self.flags.timeout)?;
        // A crash loop never leaves `starting`.
        let live = self.await_container(&created, |live| live["health"] != "starting" || problem(live).is_some())?;
        problem(&live).map_or(Ok(()), |cause| Err(Error::Refused(cause)))
    }

    /// Polls a container, which is null once it is deleted.
    fn await_container(&self, container: &Value, is_done: impl Fn(&Value) -> bool) -> Result<Value, Error> {
        let (api, began) = (&self.client.api, Instant::now());
        loop {
            let response = api.send_unless(&Request::get(&[CONTAINERS, uuid(container)])?, &[StatusCode::NOT_FOUND])?;
            let live = response.map(|response| response.body).unwrap_or_default();
            if is_done(&live) {
                return Ok(live);
            }
            if began.elapsed() > self.flags.timeout {
                return Err(Error::Refused(format!("the wait timed out after {} s", self.flags.timeout.as_secs())));
            }
            api.sleep(POLL);
        }
    }
}
