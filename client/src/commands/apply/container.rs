//! Applies a cluster's containers.

use std::time::{Duration, Instant};

use http::{Method, StatusCode};
use serde_json::{Value, json};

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
            await_creation, perform,
            update::{await_rollout, keep_omitted},
        },
        events::POLL,
        render::inline,
    },
};

const CONTAINERS: &str = "containers";
/// The time for which a new container without a health check must run, as in an update.
const SETTLE: Duration = Duration::from_secs(5);
/// The name of the container that tries an image. The next `--prune` deletes one that an interrupted run has
/// left.
const TRIAL: &str = "jeroboam-apply-trial";

fn deletion(container: &Value) -> Result<Request, Error> {
    Ok(Request::new(Method::DELETE, &[CONTAINERS, uuid(container)])?.waits_for_engine())
}

/// Returns whether two containers name the same host port or Cinder volume.
fn competes(one: &Value, other: &Value) -> bool {
    let claims = |container: &Value| {
        let values = |list: &str, field: &'static str| {
            container[list].as_array().into_iter().flatten().map(move |entry| &entry[field])
        };
        let ports = values("ports", "host_port").filter_map(Value::as_u64);
        let ports =
            ports.map(|first| first..first.saturating_add(container["replicas"].as_u64().unwrap_or(1)));
        (Vec::from_iter(ports), Vec::from_iter(values("volumes", "id").filter(|id| id.is_string()).cloned()))
    };
    let (ports, volumes) = claims(one);
    let (other_ports, other_volumes) = claims(other);
    ports.iter().any(|own| other_ports.iter().any(|other| own.start < other.end && other.start < own.end))
        || volumes.iter().any(|id| other_volumes.contains(id))
}

impl Pass<'_> {
    pub(super) fn containers(&mut self, parent: &Entry, cluster: &Value) -> Result<(), Error> {
        let api = &self.client.api;
        let wanted = parent.children(CONTAINERS);
        let containers = if is_planned(cluster) { Vec::new() } else { project::containers(api, cluster)? };
        let unlisted = containers
            .iter()
            .filter(|live| self.flags.prune && wanted.iter().all(|entry| live["name"] != entry.name()));
        // The others keep their data until their successors run.
        let (obstacles, others): (Vec<_>, Vec<_>) =
            unlisted.partition(|live| wanted.iter().any(|entry| competes(live, &entry.value)));
        if !self.is_dry() {
            for entry in
                wanted.iter().filter(|entry| obstacles.iter().any(|live| competes(live, &entry.value)))
            {
                self.visit(format!("container {}/{}", parent.name(), entry.name()), entry, |pass| {
                    pass.try_image(entry, cluster)
                })?;
            }
        }
        obstacles.into_iter().try_for_each(|live| self.delete_container(parent, live))?;
        for entry in &wanted {
            self.visit(format!("container {}/{}", parent.name(), entry.name()), entry, |pass| {
                let live = named(&containers, entry.name())?;
                if live.is_null() {
                    return pass.create_container(entry, cluster);
                }
                if pass.is_dry() && (live["state"] == "stopped" || live["state"] == "paused") {
                    note!(
                        "jeroboam: warning: container {} is {}, and is left so",
                        inline(&live["name"]),
                        inline(&live["state"])
                    );
                }
                pass.update_container(entry, &live)
            })?;
        }
        if !others.is_empty() && !self.is_dry() {
            self.await_settled();
            let successors = project::containers(api, cluster)?;
            for entry in &wanted {
                let check = |_: &mut Self| {
                    problem(&named(&successors, entry.name())?)
                        .map_or(Ok(()), |cause| Err(Error::Refused(cause)))
                };
                self.visit(format!("container {}/{}", parent.name(), entry.name()), entry, check)?;
            }
        }
        others.into_iter().try_for_each(|live| self.delete_container(parent, live))
    }

    /// A successor cannot start while its port or volume is taken. An unstarted copy without either shows at
    /// least that its image exists.
    fn try_image(&self, entry: &Entry, cluster: &Value) -> Result<(), Error> {
        let fields = ["image", "registry", "command", "entrypoint"]
            .into_iter()
            .filter(|name| !entry.value[name].is_null());
        let mut body: Value = fields.map(|name| (name, entry.value[name].clone())).collect();
        if body["image"].is_null() {
            return Ok(());
        }
        body["name"] = json!(TRIAL);
        body["cluster_uuid"] = cluster["uuid"].clone();
        let created = await_creation(
            self.client,
            &Request::new(Method::POST, &[CONTAINERS])?.json(body).waits_for_engine(),
        );
        for trial in
            project::containers(&self.client.api, cluster)?.iter().filter(|live| live["name"] == TRIAL)
        {
            self.remove(trial)?;
        }
        created.map(drop)
    }

    fn delete_container(&mut self, parent: &Entry, live: &Value) -> Result<(), Error> {
        let delete = |pass: &mut Self| {
            if pass.deletion(live) && !pass.defer(&deletion(live)?) { pass.remove(live) } else { Ok(()) }
        };
        self.visit(format!("container {}/{}", parent.name(), inline(&live["name"])), parent, delete).map(drop)
    }

    fn remove(&self, live: &Value) -> Result<(), Error> {
        self.client.api.send_unless(&deletion(live)?, &[StatusCode::NOT_FOUND])?;
        self.await_container(live, Value::is_null).map(drop)
    }

    /// Only the cluster's owner splits a command line, so no dry run finds this mistake.
    fn check_quotes(&mut self, entry: &Entry, fields: &Value) -> Result<(), Error> {
        for name in ["command", "entrypoint", "health_check"] {
            if fields[name]
                .as_str()
                .or(fields[name]["command"].as_str())
                .is_some_and(|line| shlex::split(line).is_none())
            {
                self.line = entry.line(name);
                return Err(Error::Refused(format!("{name} has an unclosed quote or a trailing backslash")));
            }
        }
        Ok(())
    }

    fn update_container(&mut self, entry: &Entry, live: &Value) -> Result<(), Error> {
        self.refuse_fixed(CONTAINER, entry, live)?;
        // A container that has vanished, or could not be created or started, is replaced even without a
        // change.
        let is_broken = live["state"] == "error";
        let Some(mut changes) =
            self.changes(CONTAINER, Change::Patch, entry, live).or_else(|| is_broken.then(|| json!({})))
        else {
            // The record matches as soon as an interrupted run's update is accepted. Until its end, a replica
            // may be down.
            if live["rollout"].is_object() && live["rollout"]["failure"].is_null() && !self.flags.plan {
                await_rollout(self.client, live, self.flags.timeout)?;
            } else {
                self.note_problem(live);
            }
            return Ok(());
        };
        self.note_problem(live);
        let needs_start = is_broken || live["state"] == "creating" || live["state"] == "created";
        if needs_start {
            let line = self.line;
            self.show(entry, "state", &live["state"], &json!("running"));
            self.line = line;
        }
        if let Some(check) = changes.get_mut("health_check") {
            keep_omitted(check, &live["health_check"]);
        }
        // A password cannot be compared, and a new image may need the file's.
        if entry.value["registry"]["password"].is_string() {
            changes["registry"] = entry.value["registry"].clone();
        }
        self.check_quotes(entry, &changes)?;
        let request = patch(&[CONTAINERS, uuid(live)], &changes)?.query("force", is_broken.then_some(true));
        if self.defer(&request) {
            return Ok(());
        }
        await_rollout(self.client, &self.client.api.send(&request)?.body, self.flags.timeout)?;
        // The update has started it if it was to run, and a job must not run twice.
        let is_unstarted = |now: Value| now["status"] == "Stopped" && now["exit_code"].is_null();
        if needs_start && is_unstarted(self.await_container(live, |_| true)?) {
            self.start_container(live)
        } else {
            Ok(())
        }
    }

    fn create_container(&mut self, entry: &Entry, cluster: &Value) -> Result<(), Error> {
        let api = &self.client.api;
        let mut body = self.creation(entry, &["image"])?;
        self.check_quotes(entry, &body)?;
        body["cluster_uuid"] = cluster["uuid"].clone();
        let request = Request::new(Method::POST, &[CONTAINERS])?.json(body).waits_for_engine();
        if self.defer(&request) {
            return Ok(());
        }
        note!("container {}: starting", inline(&entry.value["name"]));
        let created = await_creation(self.client, &request)?;
        self.yield_to_earlier(CONTAINERS, &project::containers(api, cluster)?, uuid(&created))?;
        self.start_container(&created)
    }

    fn start_container(&mut self, container: &Value) -> Result<(), Error> {
        perform(self.client, container, "start", self.flags.timeout)?;
        // A crash loop never leaves `starting`.
        let live =
            self.await_container(container, |live| live["health"] != "starting" || problem(live).is_some())?;
        if live["health"].is_null() {
            self.settles = Instant::now() + SETTLE;
        }
        problem(&live).map_or(Ok(()), |cause| Err(Error::Refused(cause)))
    }

    /// Polls a container, which is null once it is deleted.
    fn await_container(&self, container: &Value, is_done: impl Fn(&Value) -> bool) -> Result<Value, Error> {
        let api = &self.client.api;
        let began = Instant::now();
        loop {
            let response =
                api.send_unless(&Request::get(&[CONTAINERS, uuid(container)])?, &[StatusCode::NOT_FOUND])?;
            let live = response.map(|response| response.body).unwrap_or_default();
            if is_done(&live) {
                return Ok(live);
            }
            if began.elapsed() > self.flags.timeout {
                return Err(Error::Refused(format!(
                    "the wait timed out after {} s",
                    self.flags.timeout.as_secs()
                )));
            }
            api.sleep(POLL);
        }
    }
}
