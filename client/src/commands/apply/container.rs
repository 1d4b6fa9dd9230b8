//! Applies a cluster's containers.

use std::{
    ops::{Deref, Range},
    time::{Duration, Instant},
};

use http::{Method, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    cluster::Parent,
    diff::items,
    format::{CONTAINER, Change},
    pass::{Pass, patch},
    project::{self, Live as _, named},
    read::Entry,
    target::without_nulls,
};
use crate::{
    Error,
    api::{
        Request, decode,
        objects::{Container, Document},
        printable,
    },
    commands::{
        container::{await_creation, perform, update::await_rollout},
        events::POLL,
    },
};

const CONTAINERS: &str = "containers";
/// The host ports that the API chooses from.
const ASSIGNED_PORTS: Range<u32> = 30_000..32_768;
/// The time for which a new container without a health check must run, as in an update.
const SETTLE: Duration = Duration::from_secs(5);
/// The name of the container that tries an image. The next `--prune` deletes one that an interrupted run has
/// left.
const TRIAL: &str = "jeroboam-apply-trial";

fn deletion(container: &Container) -> Result<Request, Error> {
    Ok(Request::new(Method::DELETE, &[CONTAINERS, &container.uuid])?.waits_for_engine())
}

fn subject(cluster: &Entry, name: &str) -> String {
    format!("container {}/{name}", cluster.name())
}

fn refuse_problem(container: Option<&Container>) -> Result<(), Error> {
    match container.and_then(Container::problem) {
        Some(cause) => Err(Error::Refused(cause)),
        None => Ok(()),
    }
}

/// The host ports and Cinder volumes that a container names. The file and the API have the same fields.
#[derive(Deserialize)]
struct Claims {
    replicas: Option<u64>,
    #[serde(default)]
    ports: Vec<PortClaim>,
    #[serde(default)]
    volumes: Vec<VolumeClaim>,
}

#[derive(Deserialize)]
struct PortClaim {
    host_port: Option<u64>,
}

#[derive(Deserialize)]
struct VolumeClaim {
    id: Option<String>,
}

impl Claims {
    /// Replicas take consecutive ports.
    fn host_ports(&self) -> impl Iterator<Item = Range<u64>> {
        let count = self.replicas.unwrap_or(1);
        self.ports
            .iter()
            .filter_map(|port| port.host_port)
            .map(move |first| first..first.saturating_add(count))
    }

    fn volume_ids(&self) -> impl Iterator<Item = &str> {
        self.volumes.iter().filter_map(|volume| volume.id.as_deref())
    }

    fn overlap(&self, other: &Self) -> bool {
        let share_port = self
            .host_ports()
            .any(|own| other.host_ports().any(|other| own.start < other.end && other.start < own.end));
        let share_volume = self.volume_ids().any(|own| other.volume_ids().any(|other| own == other));
        share_port || share_volume
    }
}

/// Returns whether any of these containers names a host port or a Cinder volume of `one`.
fn competes<'a>(one: &Value, others: impl IntoIterator<Item = &'a Value>) -> Result<bool, Error> {
    let claims: Claims = decode(without_nulls(one))?;
    for other in others {
        if claims.overlap(&decode(without_nulls(other))?) {
            return Ok(true);
        }
    }
    Ok(false)
}

impl Pass<'_> {
    pub(super) fn containers(&mut self, parent: &Entry, cluster: &Parent) -> Result<(), Error> {
        let api = &self.client.api;
        let wanted = parent.children(CONTAINERS);
        let containers =
            if cluster.is_planned { Vec::new() } else { project::containers(api, &cluster.uuid)? };
        if !self.flags.prune {
            let names = containers.iter().map(|live| live.name.clone()).collect();
            self.note_unlisted(parent, CONTAINERS, names, "--prune deletes them");
        }
        // A pruned container that is no obstacle keeps its data until its successors run.
        let mut obstacles = Vec::new();
        let mut others = Vec::new();
        for live in &containers {
            if !self.flags.prune || wanted.iter().any(|entry| live.name == entry.name()) {
                continue;
            }
            if competes(&live.json, wanted.iter().map(|entry| &entry.value))? {
                obstacles.push(live);
            } else {
                others.push(live);
            }
        }
        for entry in &wanted {
            if !self.is_dry() && competes(&entry.value, obstacles.iter().map(|live| &live.json))? {
                self.visit(subject(parent, entry.name()), entry, |pass| {
                    pass.try_image(entry, &cluster.uuid)
                })?;
            }
        }
        for live in obstacles {
            self.delete_container(parent, live)?;
        }
        for entry in &wanted {
            self.visit(subject(parent, entry.name()), entry, |pass| {
                match named(&containers, entry.name())? {
                    Some(live) => pass.update_container(entry, live),
                    None => pass.create_container(entry, &cluster.uuid),
                }
            })?;
        }
        if !others.is_empty() && !self.is_dry() {
            self.await_settled();
            let successors = project::containers(api, &cluster.uuid)?;
            for entry in &wanted {
                self.visit(subject(parent, entry.name()), entry, |_| {
                    let successor = named(&successors, entry.name())?;
                    refuse_problem(successor.map(Deref::deref))
                })?;
            }
        }
        for live in others {
            self.delete_container(parent, live)?;
        }
        Ok(())
    }

    /// A successor cannot start while its port or volume is taken. An unstarted copy without either shows at
    /// least that its image exists.
    fn try_image(&self, entry: &Entry, cluster: &str) -> Result<(), Error> {
        let fields = ["image", "registry", "command", "entrypoint"]
            .into_iter()
            .filter(|name| !entry.value[name].is_null());
        let mut body: Value = fields.map(|name| (name, entry.value[name].clone())).collect();
        if body["image"].is_null() {
            return Ok(());
        }
        body["name"] = json!(TRIAL);
        body["cluster_uuid"] = json!(cluster);
        let request = Request::new(Method::POST, &[CONTAINERS])?.json(body).waits_for_engine();
        // A failed creation may leave a container too.
        let created = await_creation(self.client, &request);
        for live in project::containers(&self.client.api, cluster)? {
            if live.name == TRIAL {
                self.remove(&live)?;
            }
        }
        created.map(drop)
    }

    fn delete_container(&mut self, parent: &Entry, live: &Container) -> Result<(), Error> {
        self.visit(subject(parent, &printable(&live.name)), parent, |pass| {
            let is_approved = pass.deletion(&live.uuid, &live.own_data());
            if is_approved && !pass.defer(&deletion(live)?) {
                pass.remove(live)?;
            }
            Ok(())
        })?;
        Ok(())
    }

    fn remove(&self, live: &Container) -> Result<(), Error> {
        self.client.api.send_unless(&deletion(live)?, &[StatusCode::NOT_FOUND])?;
        self.await_container(live, |now| now.is_none())?;
        Ok(())
    }

    /// Only the cluster's owner splits a command line, so no dry run finds this mistake.
    fn check_quotes(&mut self, entry: &Entry, fields: &Value) -> Result<(), Error> {
        for name in ["command", "entrypoint", "health_check"] {
            let line = fields[name].as_str().or(fields[name]["command"].as_str());
            if line.is_some_and(|line| shlex::split(line).is_none()) {
                self.line = entry.line(name);
                return Err(Error::Refused(format!("{name} has an unclosed quote or a trailing backslash")));
            }
        }
        Ok(())
    }

    /// A host port that the file has dropped stays, because the API keeps the address of a port in an update.
    fn note_host_ports(&mut self, entry: &Entry, live: &Container) {
        let is_omitted = |port: &Value| port["host_port"].is_null();
        let omitted = Vec::from_iter(items(&entry.value["ports"]).iter().filter(|port| is_omitted(port)));
        for port in live.ports.iter().filter(|port| !ASSIGNED_PORTS.contains(&port.host_port)) {
            if omitted.iter().any(|given| given["container_port"] == port.container_port) {
                let remedy = "for another, give it, or apply once without that port";
                self.note_kept(&format!("ports.host_port {}, unlike a new one; {remedy}", port.host_port));
            }
        }
    }

    /// Shows the changes of a container's settings, and returns them.
    fn container_changes(
        &mut self,
        given: &Entry,
        live: &Document<Container>,
    ) -> Result<Option<Value>, Error> {
        let entry = self.resolve(CONTAINER, given, &live.json, &json!({"image": live.image}));
        self.note_host_ports(&entry, live);
        let mut changes = self.changes(CONTAINER, Change::Patch, &entry, &live.json);
        if let Some(volumes) = self.added_volumes(given, &live.json)? {
            changes.get_or_insert_with(|| json!({}))["volumes"] = volumes;
        }
        Ok(changes)
    }

    /// Adds a start to the plan.
    fn show_start(&mut self, entry: &Entry, live: &Container) {
        // The file has no such field, so errors stay with the line of the first change.
        let line = self.line;
        self.show(entry, "state", &json!(live.state), &json!("running"));
        self.line = line;
    }

    fn update_container(&mut self, entry: &Entry, live: &Document<Container>) -> Result<(), Error> {
        let has_ended = live.state == "stopped" && live.wanted.as_deref() == Some("running");
        if self.is_dry() && matches!(live.state.as_str(), "stopped" | "paused") && !has_ended {
            note!("jeroboam: warning: container {} is {}, and is left so", printable(&live.name), live.state);
        }
        // A container that has vanished, or could not be created or started, is replaced even without a
        // change.
        let is_broken = live.state == "error";
        let mut changes = match self.container_changes(entry, live)? {
            Some(changes) => changes,
            None if is_broken => json!({}),
            None if live.state == "created" || live.is_ended_service() => return self.resume(entry, live),
            None => return self.check_unchanged(live),
        };
        self.note_problem(live.problem());
        let needs_start = is_broken || matches!(live.state.as_str(), "creating" | "created");
        if needs_start {
            self.show_start(entry, live);
        }
        if has_ended || live.state == "failed" {
            self.explain("it has ended, and runs again");
        }
        if is_broken && !live.volumes.is_empty() {
            self.explain("a volume that the engine has lost starts empty");
        }
        // A password cannot be compared, and a new image may need the file's.
        if entry.value["registry"]["password"].is_string() {
            changes["registry"] = entry.value["registry"].clone();
        }
        self.check_quotes(entry, &changes)?;
        let request = patch(&[CONTAINERS, &live.uuid], &changes)?.query("force", is_broken.then_some(true));
        if self.defer(&request) {
            return Ok(());
        }
        let updated = self.client.api.fetch(&request)?;
        await_rollout(self.client, &updated, self.flags.timeout)?;
        if !needs_start {
            return Ok(());
        }
        // The update has started it if it was to run, and a job must not run twice.
        let now = self.find_container(live)?;
        if now.is_some_and(|now| now.status == "Stopped" && now.exit_code.is_none()) {
            self.start_container(live)?;
        }
        Ok(())
    }

    /// Starts a container that an interrupted run has created, or a service that nobody has stopped.
    fn resume(&mut self, entry: &Entry, live: &Container) -> Result<(), Error> {
        self.note_problem(live.problem());
        self.show_start(entry, live);
        if self.is_dry() { Ok(()) } else { self.start_container(live) }
    }

    /// The record matches as soon as an interrupted run's update is accepted. Until its end, a replica may be
    /// down.
    fn check_unchanged(&mut self, live: &Container) -> Result<(), Error> {
        let is_updating = live.rollout.as_ref().is_some_and(|rollout| rollout.failure.is_none());
        if is_updating && !self.flags.plan {
            return await_rollout(self.client, live, self.flags.timeout);
        }
        self.note_problem(live.problem());
        Ok(())
    }

    fn create_container(&mut self, entry: &Entry, cluster: &str) -> Result<(), Error> {
        let api = &self.client.api;
        let mut body = self.creation(entry, &["image"])?;
        self.check_quotes(entry, &body)?;
        self.check_volumes(entry, items(&body["volumes"]))?;
        body["cluster_uuid"] = json!(cluster);
        let request = Request::new(Method::POST, &[CONTAINERS])?.json(body).waits_for_engine();
        if self.defer(&request) {
            return Ok(());
        }
        note!("container {}: starting", printable(entry.name()));
        let created = await_creation(self.client, &request)?;
        self.yield_to_earlier(CONTAINERS, &project::containers(api, cluster)?, &created.uuid)?;
        self.start_container(&created)
    }

    fn start_container(&mut self, container: &Container) -> Result<(), Error> {
        perform(self.client, container, "start", self.flags.timeout)?;
        // A crash loop never leaves `starting`.
        let is_decided =
            |live: &Container| live.health.as_deref() != Some("starting") || live.problem().is_some();
        let live = self.await_container(container, |live| live.is_none_or(is_decided))?;
        if live.as_ref().is_none_or(|live| live.health.is_none()) {
            self.settles = Instant::now() + SETTLE;
        }
        refuse_problem(live.as_ref())
    }

    fn find_container(&self, container: &Container) -> Result<Option<Container>, Error> {
        self.client.api.find(&Request::get(&[CONTAINERS, &container.uuid])?)
    }

    /// Polls a container, which is `None` once it is deleted.
    fn await_container(
        &self,
        container: &Container,
        is_done: impl Fn(Option<&Container>) -> bool,
    ) -> Result<Option<Container>, Error> {
        let began = Instant::now();
        loop {
            let live = self.find_container(container)?;
            if is_done(live.as_ref()) {
                return Ok(live);
            }
            if began.elapsed() > self.flags.timeout {
                return Err(Error::Refused(format!(
                    "the wait timed out after {} s",
                    self.flags.timeout.as_secs()
                )));
            }
            self.client.api.sleep(POLL);
        }
    }
}
