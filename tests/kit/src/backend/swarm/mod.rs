//! A scripted Swarm manager, served under the paths of the Docker API.
//!
//! Services follow Docker's rules. Names are unique. An update carries the version that was read and is
//! rejected if a newer one exists (with status 500, like the real manager). A service has one task per
//! replica; tasks start and stop after a short delay and are replaced when their spec changes. Exited tasks
//! are not restarted, as the product requests.
//!
//! Not implemented: global services, jobs, other restart policies, secrets, logs, and loss of the manager.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{
    Outcome,
    cloud::Pace,
    program::{Program, SHORT},
    request::Routed,
    world::{Answer, Effect, done, looked, nothing},
};

#[derive(Clone, Debug)]
struct Task {
    id: String,
    /// The revision of the service that the task runs.
    round: u64,
    made: u64,
    state: &'static str,
    error: &'static str,
    exit: Option<u64>,
    /// The time and status of the task's own exit.
    ends: Option<(u64, u64)>,
}

#[derive(Clone, Debug)]
struct Service {
    spec: Value,
    version: u64,
    /// The time at which the tasks converge on the spec.
    due: u64,
    tasks: Vec<Task>,
}

/// The state of the scripted swarm.
#[derive(Clone, Debug)]
pub struct Swarm {
    /// The nodes, and whether each is healthy. The first is the manager.
    pub nodes: BTreeMap<String, bool>,
    services: BTreeMap<String, Service>,
    networks: BTreeSet<String>,
    next: u64,
    pace: Pace,
}

impl Default for Swarm {
    /// Starts with two machines.
    fn default() -> Self {
        let nodes = [("machine-1".to_owned(), true), ("machine-2".to_owned(), true)].into();
        Self { nodes, services: BTreeMap::new(), networks: BTreeSet::new(), next: 0, pace: Pace::default() }
    }
}

impl Swarm {
    /// Lets time pass.
    pub fn pass(&mut self, pace: Pace) {
        self.pace = pace;
        for service in self.services.values_mut() {
            service.pass(pace, &mut self.next);
        }
    }

    /// Names of the services that are there.
    pub fn services(&self) -> Vec<String> {
        self.services.values().map(|service| text(&service.spec, "/Name").to_owned()).collect()
    }

    /// Carries out a request.
    pub(super) fn execute(&mut self, request: &Routed) -> (Answer, Effect) {
        let key = &request.key;
        match request.verb {
            "service.list" => {
                let label = request.filter("label").pop();
                let fits = |service: &Service| label.as_deref().is_none_or(|label| service.carries(label));
                looked(
                    self.services
                        .iter()
                        .filter(|(_, service)| fits(service))
                        .map(|(id, service)| service.shown(id))
                        .collect(),
                )
            }
            "task.list" => {
                let of = request.filter("service");
                if let Some(unknown) = of.iter().find(|id| !self.services.contains_key(id.as_str())) {
                    return missing(unknown);
                }
                let asked = |id: &String| of.is_empty() || of.contains(id);
                let tasks = self
                    .services
                    .iter()
                    .filter(|(id, _)| asked(id))
                    .flat_map(|(id, service)| service.shown_tasks(id));
                looked(tasks.collect())
            }
            "service.show" => match self.find(key).and_then(|id| Some(self.services.get(&id)?.shown(&id))) {
                Some(shown) => looked(shown),
                None => missing(key),
            },
            "service.create" => self.create(&request.body),
            "service.update" => self.update(
                key,
                request.parameter("version").and_then(|text| text.parse().ok()).unwrap_or(0),
                &request.body,
            ),
            "service.remove" => match self.find(key).and_then(|id| self.services.remove(&id)) {
                Some(gone) => done(200, Value::Null, Outcome::Removed, text(&gone.spec, "/Name").to_owned()),
                None => missing(key),
            },
            _ => looked(self.shown_nodes()),
        }
    }

    pub(super) fn create_network(&mut self, spec: &Value) -> (Answer, Effect) {
        let name = text(spec, "/Name").to_owned();
        if !self.networks.insert(name.clone()) {
            return nothing(409, &format!("network with name {name} already exists"));
        }
        done(201, json!({"Id": name, "Warning": ""}), Outcome::Made, name)
    }

    fn find(&self, key: &str) -> Option<String> {
        self.services
            .iter()
            .find(|(id, service)| *id == key || text(&service.spec, "/Name") == key)
            .map(|(id, _)| id.clone())
    }

    fn create(&mut self, spec: &Value) -> (Answer, Effect) {
        let name = text(spec, "/Name").to_owned();
        if text(spec, "/TaskTemplate/ContainerSpec/Image").is_empty() {
            return nothing(
                400,
                "rpc error: code = InvalidArgument desc = ContainerSpec: image reference must be provided",
            );
        }
        if self.find(&name).is_some() {
            return nothing(
                409,
                "rpc error: code = AlreadyExists desc = name conflicts with an existing object",
            );
        }
        self.next += 1;
        let id = format!("{:025}", self.next);
        let service = Service {
            spec: spec.clone(),
            version: self.next,
            due: self.pace.now.saturating_add(self.pace.takes),
            tasks: Vec::new(),
        };
        self.services.insert(id.clone(), service);
        done(201, json!({"ID": id}), Outcome::Made, name)
    }

    fn update(&mut self, key: &str, version: u64, spec: &Value) -> (Answer, Effect) {
        let Some(id) = self.find(key) else { return missing(key) };
        self.next += 1;
        let Some(service) = self.services.get_mut(&id) else { return missing(key) };
        if service.version != version {
            return nothing(500, "rpc error: code = Unknown desc = update out of sequence");
        }
        service.spec = spec.clone();
        service.version = self.next;
        service.due = self.pace.now.saturating_add(self.pace.takes);
        done(200, json!({"Warnings": null}), Outcome::Changed, text(spec, "/Name").to_owned())
    }

    fn shown_nodes(&self) -> Value {
        let node = |(index, (name, well)): (usize, (&String, &bool))| {
            json!({
                "ID": format!("n{index}"), "Version": {"Index": 1},
                "Spec": {"Role": if index == 0 { "manager" } else { "worker" }, "Availability": "active"},
                "Description": {
                    "Hostname": name,
                    "Resources": {"NanoCPUs": 2_000_000_000_u64, "MemoryBytes": 1_u64 << 33},
                },
                // All machines share the one scripted engine.
                "Status": {"State": if *well { "ready" } else { "down" }, "Addr": "127.0.0.1"},
            })
        };
        self.nodes.iter().enumerate().map(node).collect()
    }
}

impl Service {
    fn carries(&self, label: &str) -> bool {
        let (key, value) = label.split_once('=').unwrap_or((label, ""));
        self.spec["Labels"].get(key).and_then(Value::as_str) == Some(value)
    }

    fn round(&self) -> u64 {
        self.spec.pointer("/TaskTemplate/ForceUpdate").and_then(Value::as_u64).unwrap_or(0)
    }

    fn pass(&mut self, pace: Pace, next: &mut u64) {
        for task in self.tasks.iter_mut().filter(|task| task.state == "running") {
            if let Some((_, code)) = task.ends.filter(|(end, _)| *end <= pace.now) {
                task.state = if code == 0 { "complete" } else { "failed" };
                task.error = if code == 0 { "" } else { "task: non-zero exit" };
                task.exit = Some(code);
            }
        }
        if self.due > pace.now {
            return;
        }
        let round = self.round();
        let replicas = self.spec.pointer("/Mode/Replicated/Replicas").and_then(Value::as_u64).unwrap_or(1);
        for task in self
            .tasks
            .iter_mut()
            .filter(|task| task.state == "running" && (replicas == 0 || task.round != round))
        {
            task.state = "shutdown";
        }
        if replicas == 0 || self.tasks.iter().any(|task| task.round == round && task.state != "shutdown") {
            return;
        }
        *next += 1;
        let container = &self.spec["TaskTemplate"]["ContainerSpec"];
        let (state, error, exit, ends) = match Program::of(text(container, "/Image"), container.get("Args")) {
            Program::NotPulled => ("rejected", "No such image: registry.invalid/nowhere:1", None, None),
            Program::NotFound => {
                ("failed", "starting container failed: no such file or directory", Some(127), None)
            }
            Program::Ends(code) => ("running", "", None, Some((pace.now.saturating_add(SHORT), code))),
            Program::Runs => ("running", "", None, None),
        };
        self.tasks.push(Task { id: format!("t{next}"), round, made: *next, state, error, exit, ends });
    }

    fn shown(&self, id: &str) -> Value {
        json!({"ID": id, "Version": {"Index": self.version}, "Spec": self.spec})
    }

    fn shown_tasks(&self, id: &str) -> Vec<Value> {
        let shown = |task: &Task| {
            json!({
                "ID": task.id,
                "Version": {"Index": task.made},
                "ServiceID": id,
                "NodeID": "n0",
                "Spec": {"ForceUpdate": task.round},
                "CreatedAt": format!("2026-01-01T00:00:00.{:09}Z", task.made),
                "Status": {
                    "State": task.state,
                    "Err": task.error,
                    "ContainerStatus": {"ContainerID": task.id, "ExitCode": task.exit},
                },
            })
        };
        self.tasks.iter().map(shown).collect()
    }
}

fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

fn missing(key: &str) -> (Answer, Effect) {
    nothing(404, &format!("service {key} not found"))
}
