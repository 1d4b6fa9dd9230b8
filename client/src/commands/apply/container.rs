//! Applies a cluster's containers.

use std::time::Instant;

use http::{Method, StatusCode};
use serde_json::Value;

use super::{
    format::{CONTAINER, Change},
    pass::{Pass, patch},
    project::{self, named, problem, uuid},
    read::Entry,
};
use crate::{
    Error,
    api::Request,
    commands::{
        container::update::{await_rollout, keep_omitted},
        events::POLL,
        progress::Progress,
        render::inline,
    },
};

const CONTAINERS: &str = "containers";

/// Returns a field that the API would refuse, and why. Containers have no dry run.
fn invalid_field(container: &Value, template: &Value) -> Option<(&'static str, &'static str)> {
    let is_size = |text: &str| {
        let text = text.to_ascii_lowercase();
        let bytes = |(unit, shift): (&str, u8)| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(1 << shift);
        [("", 0), ("b", 0), ("k", 10), ("m", 20), ("g", 30)].into_iter().find_map(bytes).is_some_and(|bytes| bytes >= 4 << 20)
    };
    let has_own_volume = container["volumes"].as_array().into_iter().flatten().any(|volume| volume["name"].is_null());
    let rules = [
        (template["coe"] == "kubernetes", "name", "a cluster of Kubernetes runs pods, not containers"),
        (!container["memory"].as_str().is_none_or(is_size), "memory", "memory must have the unit b, k, m or g, and be 4m at least"),
        (container["registry"].is_object() && container["registry"]["password"].is_null(), "registry", "registry needs a password"),
        (has_own_volume && container["replicas"].as_u64() > Some(1), "volumes", "replicas can share only volumes that have a name"),
    ];
    rules.into_iter().find_map(|(is_broken, field, cause)| is_broken.then_some((field, cause)))
}

impl Pass<'_> {
    pub(super) fn containers(&mut self, parent: &Entry, cluster: &Value, template: &Value) -> Result<(), Error> {
        let (api, wanted) = (&self.client.api, parent.children(CONTAINERS));
        let containers = if cluster.is_null() { Vec::new() } else { project::containers(api, cluster)? };
        // First, because a successor may need the ports.
        for live in containers.iter().filter(|live| wanted.iter().all(|entry| live["name"] != entry.name())) {
            self.visit(format!("container {}/{}", parent.name(), inline(&live["name"])), parent, |pass| {
                if pass.flags.prune && pass.deletion(live) && !pass.is_dry() {
                    api.send(&Request::new(Method::DELETE, &[CONTAINERS, uuid(live)])?.waits_for_engine())?;
                    pass.await_container(live, Value::is_null)?;
                }
                Ok(())
            })?;
        }
        for entry in &wanted {
            self.visit(format!("container {}/{}", parent.name(), entry.name()), entry, |pass| {
                let live = named(&containers, entry.name())?;
                if live.is_null() {
                    return pass.create_container(entry, cluster, template);
                }
                pass.note_problem(&live);
                if pass.is_dry() && (live["state"] == "stopped" || live["state"] == "paused") {
                    eprintln!("jeroboam: warning: container {} is {}, and is left so", inline(&live["name"]), inline(&live["state"]));
                }
                pass.update_container(entry, &live, template)
            })?;
        }
        Ok(())
    }

    fn check_container(&mut self, entry: &Entry, fields: &Value, template: &Value) -> Result<(), Error> {
        let Some((field, cause)) = invalid_field(fields, template) else { return Ok(()) };
        self.line = entry.line(field);
        Err(Error::Refused(cause.to_owned()))
    }

    fn update_container(&mut self, entry: &Entry, live: &Value, template: &Value) -> Result<(), Error> {
        self.refuse_fixed(CONTAINER, entry, live)?;
        let Some(mut changes) = self.changes(CONTAINER, Change::Patch, entry, live) else {
            // The record matches as soon as an interrupted run's update is accepted.
            return if live["state"] == "updating" && !self.flags.plan {
                await_rollout(self.client, live, self.flags.timeout)
            } else {
                Ok(())
            };
        };
        if let Some(check) = changes.get_mut("health_check") {
            keep_omitted(check, &live["health_check"]);
        }
        // A password cannot be compared, and a new image may need the file's.
        if entry.value["registry"]["password"].is_string() {
            changes["registry"] = entry.value["registry"].clone();
        }
        let mut checked = changes.clone();
        checked["volumes"] = live["volumes"].clone();
        self.check_container(entry, &checked, template)?;
        if self.is_dry() {
            return Ok(());
        }
        await_rollout(self.client, &self.client.api.send(&patch(&[CONTAINERS, uuid(live)], &changes)?)?.body, self.flags.timeout)
    }

    fn create_container(&mut self, entry: &Entry, cluster: &Value, template: &Value) -> Result<(), Error> {
        let (api, mut body) = (&self.client.api, self.creation(entry, &["image"])?);
        self.check_container(entry, &body, template)?;
        if self.is_dry() {
            return Ok(());
        }
        eprintln!("container {}: starting", inline(&body["name"]));
        body["bay_uuid"] = cluster["uuid"].clone();
        let created = api.send(&Request::new(Method::POST, &[CONTAINERS])?.json(body).waits_for_engine())?.body;
        let started = api.send(&Request::new(Method::PUT, &[CONTAINERS, uuid(&created), "start"])?.waits_for_engine())?;
        if started.status == StatusCode::ACCEPTED {
            Progress::new(api, &self.client.cluster(uuid(cluster))?, self.flags.timeout)
                .of_container(&inline(&started.body["operation"]))?;
        }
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
