//! Converts swarm services, tasks and nodes to observed state.

use std::collections::{BTreeMap, BTreeSet};

use bollard::models::{
    EndpointPortConfigProtocolEnum as Protocol, Node, NodeSpecAvailabilityEnum as Availability,
    NodeSpecRoleEnum as Role, NodeState, Service, SystemInfo, Task, TaskSpec, TaskState as State,
};
use drivers_core::{Mark, NodeCoverage, ObservedContainer, ObservedEngine, ObservedNode, mark};
use model::{
    cluster::Health,
    container::{
        ContainerStatus, Serving,
        port::MAX_PORTS,
        serving::{ContainerHealth, Endpoint},
    },
};

use crate::docker::{observe::labelled, replicas};

/// The exit codes with which Docker reports that a program could not be started.
const NEVER_RAN: [i64; 4] = [125, 126, 127, 128];

/// One of our services with its tasks.
#[derive(Clone, Debug)]
pub(super) struct ObservedService {
    pub(super) service: Service,
    /// The task of the first replica that does not run, or else of the first. `None` if that replica has none
    /// yet.
    pub(super) task: Option<Task>,
    /// The task of each replica, in the order of their slots.
    pub(super) tasks: Vec<Task>,
    /// The tasks of each replica since its last start or update, oldest first.
    pub(super) histories: Vec<Vec<Task>>,
}

fn history(mut tasks: Vec<&Task>) -> Vec<Task> {
    let created =
        |task: &Task| task.created_at.as_deref().and_then(|created| created.parse::<jiff::Timestamp>().ok());
    tasks.sort_by_key(|task| (created(task), task.version.as_ref().and_then(|version| version.index)));
    let run = |task: &Task| (round(task.spec.as_ref()), version(task.spec.as_ref()));
    let last_run = tasks.chunk_by(|a, b| run(a) == run(b)).next_back().unwrap_or_default();
    last_run.iter().copied().cloned().collect()
}

/// Returns the task that shows a replica's state: its newest, or the one whose end the swarm is about to
/// restart it for.
fn telling(history: &[Task]) -> Option<&Task> {
    let (newest, older) = history.split_last()?;
    let is_waiting = state(newest).is_some_and(|state| state < State::STARTING);
    match older.last() {
        Some(previous) if is_waiting && has_ended(previous) => Some(previous),
        _ => Some(newest),
    }
}

/// Returns whether a task has ended by itself.
pub(super) fn has_ended(task: &Task) -> bool {
    matches!(state(task), Some(State::COMPLETE | State::FAILED | State::REJECTED))
}

/// Returns the version of the container's spec that a task runs.
pub(super) fn version(task: Option<&TaskSpec>) -> u64 {
    task.and_then(|task| task.container_spec.as_ref()?.labels.as_ref()).map_or(0, replicas::version)
}

fn round(spec: Option<&TaskSpec>) -> u64 {
    spec.and_then(|spec| spec.force_update).unwrap_or(0)
}

impl ObservedService {
    /// Pairs a service with its tasks in `tasks`.
    pub(super) fn of(service: Service, tasks: &[Task]) -> Self {
        let mut observed = Self { service, task: None, tasks: Vec::new(), histories: Vec::new() };
        let count = usize::try_from(observed.count()).unwrap_or(1);
        let mut slots = BTreeMap::<_, Vec<&Task>>::new();
        let tasks = Vec::from_iter(tasks.iter().filter(|task| task.service_id == observed.service.id));
        // Scaling down leaves the ended tasks of the removed slots.
        let kept =
            tasks.iter().filter(|task| task.desired_state.is_some_and(|state| state <= State::RUNNING));
        let kept = BTreeSet::from_iter(kept.map(|task| task.slot));
        for task in tasks {
            if kept.len() >= count && !kept.contains(&task.slot) {
                continue;
            }
            let slot = if count > 1 { task.slot } else { None };
            slots.entry(slot).or_default().push(task);
        }
        observed.histories = slots.into_values().map(history).collect();
        // A slot from before a stop may be left beside the new ones.
        observed.histories.sort_by_key(|all| {
            all.last().map(|task| (std::cmp::Reverse(round(task.spec.as_ref())), task.slot))
        });
        observed.histories.truncate(count);
        observed.tasks = observed.histories.iter().filter_map(|history| telling(history)).cloned().collect();
        let behind = observed.tasks.iter().find(|task| observed.state_of(task) != Some(State::RUNNING));
        observed.task = match behind {
            Some(task) => Some(task.clone()),
            None if observed.tasks.len() == count => observed.tasks.first().cloned(),
            None => None,
        };
        observed
    }

    /// Returns the number of replicas that it has when it is started.
    pub(super) fn count(&self) -> u32 {
        self.count_label().unwrap_or(1)
    }

    fn count_label(&self) -> Option<u32> {
        replicas::count(self.service.spec.as_ref()?.labels.as_ref()?)
    }

    /// Returns the task of a replica.
    pub(super) fn replica(&self, index: u32) -> Option<&Task> {
        self.tasks.get(usize::try_from(index).ok()?)
    }

    fn label(&self, key: &str) -> Option<&str> {
        self.service.spec.as_ref()?.labels.as_ref()?.get(key).map(String::as_str)
    }

    /// Returns the epoch of the last change.
    pub(super) fn epoch(&self) -> u64 {
        self.label(mark::EPOCH).and_then(|epoch| epoch.parse().ok()).unwrap_or(0)
    }

    /// Returns whether the last change was made under this mark.
    pub(super) fn is_of(&self, mark: &Mark) -> bool {
        self.epoch() == mark.epoch && self.is_by(mark)
    }

    /// Returns whether this mark's operation made the last change, under any epoch.
    pub(super) fn is_by(&self, mark: &Mark) -> bool {
        self.label(mark::OPERATION) == Some(mark.operation.to_string().as_str())
    }

    /// Returns the desired number of replicas.
    pub(super) fn replicas(&self) -> i64 {
        let mode = self.service.spec.as_ref().and_then(|desired| desired.mode.as_ref());
        mode.and_then(|mode| mode.replicated.as_ref()).and_then(|replicated| replicated.replicas).unwrap_or(0)
    }

    /// Returns a task's state, unless it predates the last forced update.
    pub(super) fn state_of(&self, task: &Task) -> Option<State> {
        let wanted = self.service.spec.as_ref().and_then(|desired| desired.task_template.as_ref());
        if round(task.spec.as_ref()) == round(wanted) { state(task) } else { None }
    }

    /// Returns the state of [`Self::task`].
    pub(super) fn current(&self) -> Option<State> {
        self.state_of(self.task.as_ref()?)
    }

    /// Returns whether any task is running or starting.
    pub(super) fn alive(&self) -> bool {
        self.tasks.iter().filter_map(state).any(|state| state <= State::RUNNING)
    }

    /// The swarm counts a task with a health check as running only once it is healthy, and ends one that is
    /// unhealthy.
    fn serving(&self) -> Serving {
        let spec = self.service.spec.as_ref();
        let running = Vec::from_iter(self.tasks.iter().filter(|task| state(task) == Some(State::RUNNING)));
        let ports = spec.and_then(|spec| spec.endpoint_spec.as_ref()?.ports.as_deref()).unwrap_or_default();
        let mut endpoints = Vec::new();
        for node in running.iter().filter_map(|task| task.node_id.as_ref()) {
            for config in ports.iter().take(MAX_PORTS) {
                let Some(port) = config.published_port.and_then(|port| port.try_into().ok()) else {
                    continue;
                };
                let udp = config.protocol == Some(Protocol::UDP);
                // `ports::locate` fills in the host.
                endpoints.push(Endpoint { port, udp, host: String::new(), node: node.clone() });
            }
        }
        let is_checked = spec.and_then(super::spec::health_check).is_some();
        let health = match self.task.as_ref().and_then(state) {
            Some(State::RUNNING) => Some(ContainerHealth::Healthy),
            Some(State::STARTING) => Some(ContainerHealth::Starting),
            _ => (!running.is_empty()).then_some(ContainerHealth::Unhealthy),
        };
        Serving {
            running: running.len().try_into().unwrap_or(u32::MAX),
            health: if is_checked { health.map(i32::from) } else { None },
            endpoints,
        }
    }

    /// Returns whether the service has volumes.
    pub(super) fn mounts(&self) -> bool {
        let template = self.service.spec.as_ref().and_then(|desired| desired.task_template.as_ref());
        let mounts = template
            .and_then(|template| template.container_spec.as_ref())
            .and_then(|container| container.mounts.as_ref());
        mounts.is_some_and(|mounts| !mounts.is_empty())
    }

    /// Converts the service to a container, or returns `None` if it lacks our labels.
    pub(super) fn container(&self) -> Option<ObservedContainer> {
        let desired = self.service.spec.as_ref()?;
        let mut observed = labelled(desired.labels.as_ref()?)?;
        observed.external_id = self.service.id.clone()?;
        let container = desired.task_template.as_ref().and_then(|template| template.container_spec.as_ref());
        observed.image = container.and_then(|container| container.image.clone()).unwrap_or_default();
        let (status, reason) = self.status();
        observed.status = status;
        observed.reason = reason;
        observed.serving = self.count_label().map(|_| self.serving());
        let running = observed.serving.as_ref().map_or(0, |serving| serving.running);
        if running > 0 && running < self.count() {
            let reason = replicas::shortfall(running, self.count(), observed.reason.as_deref());
            observed.status = ContainerStatus::Running;
            observed.reason = Some(reason);
        }
        if observed.status == ContainerStatus::Stopped && self.replicas() > 0 {
            observed.exit_code = self.exit_code();
        }
        Some(observed)
    }

    fn exit_code(&self) -> Option<i64> {
        let status = self.task.as_ref()?.status.as_ref()?;
        if !matches!(status.state?, State::COMPLETE | State::FAILED) {
            return None;
        }
        status.container_status.as_ref()?.exit_code
    }

    /// Returns the status of [`Self::task`].
    pub(super) fn status(&self) -> (ContainerStatus, Option<String>) {
        let running = self.task.as_ref().and_then(state) == Some(State::RUNNING);
        if self.replicas() == 0 {
            return (if running { ContainerStatus::Running } else { ContainerStatus::Stopped }, None);
        }
        let message =
            || self.task.as_ref()?.status.as_ref()?.err.clone().filter(|message| !message.is_empty());
        match self.current() {
            Some(State::RUNNING) => (ContainerStatus::Running, None),
            Some(State::STARTING) if self.serving().health.is_some() => (ContainerStatus::Running, None),
            Some(State::COMPLETE) => (ContainerStatus::Stopped, Some("the process has exited".to_owned())),
            Some(State::FAILED) if self.exit_code().is_some_and(|code| !NEVER_RAN.contains(&code)) => {
                let code = self.exit_code().unwrap_or_default();
                (ContainerStatus::Stopped, Some(format!("ended with exit status {code}")))
            }
            Some(State::FAILED | State::REJECTED) => (
                ContainerStatus::Error,
                message().or_else(|| Some("the container failed to start".to_owned())),
            ),
            Some(State::SHUTDOWN | State::REMOVE | State::ORPHANED) => {
                (ContainerStatus::Unknown, Some("the container's node is down".to_owned()))
            }
            _ => (
                ContainerStatus::Stopped,
                message().or_else(|| Some("not scheduled on a node yet".to_owned())),
            ),
        }
    }
}

pub(super) fn state(task: &Task) -> Option<State> {
    task.status.as_ref()?.state
}

/// Builds the cluster's state from the manager's info and the swarm's nodes.
pub(super) fn engine(reported: SystemInfo, nodes: Vec<Node>) -> ObservedEngine {
    let mut nodes: Vec<ObservedNode> = nodes.into_iter().filter_map(node).collect();
    nodes.sort_by(|a, b| (&a.name, &a.external_id).cmp(&(&b.name, &b.external_id)));
    let word = |ready: bool| if ready { "True" } else { "False" }.to_owned();
    let mut health_reason: BTreeMap<String, String> =
        nodes.iter().map(|node| (format!("{}.Ready", node.name), word(node.ready))).collect();
    health_reason.insert("api".to_owned(), "ok".to_owned());
    let healthy = nodes.iter().all(|node| node.ready);
    ObservedEngine {
        coe_version: reported.server_version.clone(),
        container_version: reported.server_version,
        health: Some(if healthy { Health::Healthy } else { Health::Unhealthy }),
        health_reason,
        nodes,
        coverage: NodeCoverage::All,
    }
}

fn node(reported: Node) -> Option<ObservedNode> {
    let desired = reported.spec.unwrap_or_default();
    let status = reported.status.unwrap_or_default();
    let description = reported.description.unwrap_or_default();
    let resources = description.resources.unwrap_or_default();
    let processors = resources.nano_cpus.unwrap_or(0) / 1_000_000_000;
    Some(ObservedNode {
        external_id: reported.id?,
        name: description.hostname.unwrap_or_default(),
        address: status.addr.filter(|address| !address.is_empty()),
        image: None,
        group: None,
        zone: None,
        master: desired.role == Some(Role::MANAGER),
        ready: status.state == Some(NodeState::READY) && desired.availability == Some(Availability::ACTIVE),
        processors: u32::try_from(processors).unwrap_or(0),
        memory_bytes: resources.memory_bytes.and_then(|bytes| u64::try_from(bytes).ok()).unwrap_or(0),
        kube_version: None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const ID: &str = "00000000-0000-0000-0000-000000000001";

    fn observed(replicas: i64, tasks: Value) -> ObservedService {
        let service = json!({
            "ID": "s", "Version": {"Index": 7},
            "Spec": {
                "Name": "jeroboam-1",
                "Labels": {
                    "jeroboam.container": ID,
                    "jeroboam.cluster": ID,
                    "jeroboam.epoch": "7",
                    "jeroboam.operation": ID,
                },
                "Mode": {"Replicated": {"Replicas": replicas}},
                "TaskTemplate": {"ContainerSpec": {"Image": "i"}, "ForceUpdate": 2},
            },
        });
        let tasks: Vec<Task> = serde_json::from_value(tasks).unwrap();
        ObservedService::of(serde_json::from_value(service).unwrap(), &tasks)
    }

    fn task(round: u64, state: &str, status: Value) -> Value {
        let mut status = status;
        status["State"] = state.into();
        json!({
            "ID": format!("t{round}"),
            "ServiceID": "s",
            "CreatedAt": format!("2026-01-01T00:00:0{round}Z"),
            "Spec": {"ForceUpdate": round},
            "Status": status,
        })
    }

    #[test]
    fn newest_task_of_the_last_round_gives_container_status() {
        use ContainerStatus::{Error, Running, Stopped};
        let exited = |code: i64| json!({"ContainerStatus": {"ExitCode": code}, "Err": "in words"});
        let none = || json!({});
        for (replicas, tasks, status, exit) in [
            (0, json!([]), Stopped, None),
            (0, json!([task(2, "running", none())]), Running, None),
            (0, json!([task(2, "shutdown", none())]), Stopped, None),
            (1, json!([]), Stopped, None),
            (1, json!([task(2, "running", none()), task(1, "shutdown", none())]), Running, None),
            (1, json!([task(1, "running", none())]), Stopped, None),
            (1, json!([task(2, "complete", exited(0))]), Stopped, Some(0)),
            (1, json!([task(2, "failed", exited(3))]), Stopped, Some(3)),
            (1, json!([task(2, "failed", exited(127))]), Error, None),
            (1, json!([task(2, "rejected", json!({"Err": "No such image"}))]), Error, None),
        ] {
            let observed = observed(replicas, tasks.clone());
            let container = observed.container().unwrap();
            assert_eq!((container.status, container.exit_code), (status, exit), "{replicas} {tasks}");
        }
    }

    #[test]
    fn nodes_are_ready_when_reachable_and_active() {
        let node = |id: &str, role: &str, state: &str, availability: &str| {
            json!({
                "ID": id,
                "Spec": {"Role": role, "Availability": availability},
                "Status": {"State": state, "Addr": "10.0.0.1"},
                "Description": {
                    "Hostname": format!("host-{id}"),
                    "Resources": {"NanoCPUs": 2_000_000_000_i64, "MemoryBytes": 1024},
                },
            })
        };
        let nodes = json!([
            node("b", "worker", "ready", "drain"),
            node("a", "manager", "ready", "active"),
            node("c", "worker", "down", "active")
        ]);
        let observed = engine(SystemInfo::default(), serde_json::from_value(nodes).unwrap());
        let rows: Vec<_> = observed
            .nodes
            .iter()
            .map(|node| (node.name.as_str(), node.master, node.ready, node.processors))
            .collect();
        assert_eq!(
            rows,
            [("host-a", true, true, 2), ("host-b", false, false, 2), ("host-c", false, false, 2)]
        );
        assert_eq!(observed.health, Some(Health::Unhealthy));
    }
}
