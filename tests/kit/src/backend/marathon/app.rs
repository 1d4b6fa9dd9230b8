//! One Marathon app: its definition, its tasks and its last failure.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::master::{self, AgentState, Master};
use crate::backend::program::{Program, SHORT};

/// An app whose restart backoff exceeds this many seconds is never restarted.
const PATIENCE_S: u64 = 60;
const MAX_COMPLETED: usize = 16;
/// The longest timer that Akka accepts.
const MAX_TIMER_S: u64 = 21_474_835;

/// Something that runs.
#[derive(Clone, Debug)]
struct Task {
    id: u64,
    version: String,
    /// The time and status of the task's own exit.
    ends: Option<(u64, u64)>,
    /// The machine it is on.
    agent: String,
    is_unreachable: bool,
}

/// A Marathon app.
#[derive(Clone, Debug)]
pub struct App {
    /// The definition, as it was given and changed.
    pub definition: Map<String, Value>,
    pub(super) version: String,
    /// The version of the last change that was more than of its number.
    pub(super) config: String,
    tasks: Vec<Task>,
    failure: Option<Value>,
    /// The configuration version under which a task has ended. Its backoff is only in Marathon's memory.
    pub(super) delayed: Option<String>,
    /// Whether the script lets the tasks of the last deployment fail.
    pub(super) breaks: bool,
    /// The number of tasks that were launched under the present configuration.
    launches: usize,
    /// The files of Docker's `--cidfile`, each with its agent.
    cid_files: BTreeSet<(String, String)>,
    /// The tasks that have ended, as the master reports them.
    pub(super) completed: Vec<Value>,
}

impl App {
    pub(super) fn new(mut definition: Map<String, Value>, version: &str) -> Self {
        if !definition.contains_key("networks") {
            definition
                .entry("portDefinitions")
                .or_insert_with(|| json!([{"port": 10_000, "name": "default"}]));
        }
        Self {
            definition,
            version: version.to_owned(),
            config: version.to_owned(),
            tasks: Vec::new(),
            failure: None,
            delayed: None,
            breaks: false,
            launches: 0,
            cid_files: BTreeSet::new(),
            completed: Vec::new(),
        }
    }

    /// Returns the value of a label.
    pub fn label(&self, key: &str) -> &str {
        self.definition
            .get("labels")
            .and_then(|labels| labels.get(key))
            .and_then(Value::as_str)
            .unwrap_or_default()
    }

    /// Returns the desired number of tasks.
    pub fn instances(&self) -> usize {
        self.definition
            .get("instances")
            .and_then(Value::as_u64)
            .and_then(|count| usize::try_from(count).ok())
            .unwrap_or(1)
    }

    /// Returns the ids of the running tasks.
    pub(super) fn tasks(&self) -> Vec<String> {
        self.tasks.iter().map(|task| format!("task-{}", task.id)).collect()
    }

    /// Takes another definition.
    pub(super) fn take(&mut self, definition: Map<String, Value>, version: &str) {
        let before = std::mem::replace(&mut self.definition, definition);
        version.clone_into(&mut self.version);
        let without = |definition: &Map<String, Value>| {
            definition
                .iter()
                .filter(|(key, _)| *key != "instances")
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect::<Map<_, _>>()
        };
        if without(&before) != without(&self.definition) {
            version.clone_into(&mut self.config);
            self.launches = 0;
        }
    }

    fn image(&self) -> &str {
        self.definition
            .get("container")
            .and_then(|one| one.pointer("/docker/image"))
            .and_then(Value::as_str)
            .unwrap_or_default()
    }

    fn backoff_s(&self) -> u64 {
        self.definition.get("backoffSeconds").and_then(Value::as_u64).unwrap_or(1)
    }

    /// Returns whether Marathon has set a timer for the app that Akka refuses.
    pub(super) fn overflows_timer(&self) -> bool {
        self.delayed.is_some() && self.backoff_s() > MAX_TIMER_S
    }

    /// Returns whether it has as many tasks as it should.
    pub(super) fn is_complete(&self) -> bool {
        self.tasks.len() >= self.instances()
    }

    /// Ends the tasks that are due to exit, and gives up those that are unreachable.
    pub(super) fn pass(&mut self, now: u64, master: &Master) {
        for task in &mut self.tasks {
            task.is_unreachable = master.agents.get(&task.agent) == Some(&AgentState::Unreachable);
        }
        if self.definition.get("unreachableStrategy").is_none_or(|strategy| strategy != "disabled") {
            self.tasks.retain(|task| !task.is_unreachable);
        }
        let (ended, running) =
            self.tasks.drain(..).partition::<Vec<_>, _>(|task| task.ends.is_some_and(|(end, _)| end <= now));
        self.tasks = running;
        for task in ended {
            self.delayed = Some(self.config.clone());
            let code = task.ends.map_or(0, |(_, code)| code);
            let message = format!("Container exited with status {code}");
            if code == 0 {
                self.complete("TASK_FINISHED", &message);
            } else {
                self.fail(&message, &task.version);
            }
        }
    }

    /// Returns the ID of the last task. It is exact only for an app with one instance.
    fn last_task_id(&self) -> String {
        format!("instance-{}._app.{}", self.config, self.launches)
    }

    fn complete(&mut self, state: &str, message: &str) {
        let status = json!({"state": state, "message": message});
        self.completed.push(json!({"task_id": {"value": self.last_task_id()}, "statuses": [status]}));
        // A pod that keeps failing would fill the list.
        self.completed.truncate(MAX_COMPLETED);
    }

    /// Returns the only agent that its constraints allow.
    fn pinned(&self) -> Option<&str> {
        let constraint = self.definition.get("constraints")?.get(0)?;
        constraint[2].as_str().filter(|_| constraint[0] == "hostname")
    }

    /// Creates the file of `--cidfile` on the agent, and returns whether it was there already.
    fn has_run_on(&mut self, agent: &str) -> bool {
        let parameter =
            self.definition.get("container").map(|container| &container["docker"]["parameters"][0]);
        let file = parameter.filter(|parameter| parameter["key"] == "cidfile");
        file.is_some_and(|file| !self.cid_files.insert((agent.to_owned(), file["value"].to_string())))
    }

    fn fail(&mut self, message: &str, version: &str) {
        self.complete("TASK_FAILED", message);
        self.failure = Some(json!({
            "appId": self.definition.get("id"),
            "host": "agent-1",
            "message": message,
            "state": "TASK_FAILED",
            "taskId": self.last_task_id(),
            "timestamp": version,
            "version": version,
        }));
    }

    /// Replaces outdated tasks, and scales to the desired count on these agents.
    pub(super) fn settle(&mut self, now: u64, agents: &[&String], next: &mut u64) {
        let config = self.config.clone();
        self.tasks.retain(|task| task.version >= config);
        self.tasks.truncate(self.instances());
        let waits = self.backoff_s() > PATIENCE_S && self.delayed.as_ref() == Some(&config);
        if self.is_complete() || waits || master::shortage(&self.definition).is_some() {
            return;
        }
        let agents: Vec<&String> = agents
            .iter()
            .copied()
            .filter(|agent| self.pinned().is_none_or(|pinned| pinned == *agent))
            .collect();
        while !self.is_complete() {
            let Some(agent) = agents.get(self.tasks.len() % agents.len().max(1)) else { return };
            let version = self.version.clone();
            let program = Program::of(self.image(), self.definition.get("args"));
            self.launches += 1;
            let never = match program {
                _ if self.breaks => Some("the agent has no room for it after all".to_owned()),
                Program::NotPulled => {
                    let pull = format!("'docker pull {}': exited with status 1", self.image());
                    Some(format!("Failed to launch container: Failed to run {pull}"))
                }
                _ if self.has_run_on(agent) => Some("Container exited with status 125".to_owned()),
                Program::NotFound => Some("Container exited with status 127".to_owned()),
                Program::Ends(_) | Program::Runs => None,
            };
            if let Some(reason) = never {
                self.delayed = Some(config);
                self.fail(&reason, &version);
                return;
            }
            let ends = if let Program::Ends(code) = program {
                Some((now.saturating_add(SHORT), code))
            } else {
                None
            };
            *next += 1;
            self.tasks.push(Task {
                id: *next,
                version,
                ends,
                agent: (*agent).clone(),
                is_unreachable: false,
            });
        }
    }

    /// Renders the app as Marathon does.
    pub(super) fn shown(&self, embed: &[String], deployments: &[&str]) -> Value {
        let mut shown = self.definition.clone();
        let mut put = |key: &str, value: Value| shown.insert(key.to_owned(), value);
        put("version", json!(self.version));
        put("versionInfo", json!({"lastScalingAt": self.version, "lastConfigChangeAt": self.config}));
        // Health checks always pass.
        let looked_at = self
            .definition
            .get("healthChecks")
            .and_then(Value::as_array)
            .is_some_and(|checks| !checks.is_empty());
        let running = self.tasks.iter().filter(|task| !task.is_unreachable).count();
        let healthy = if looked_at { running } else { 0 };
        let counts =
            [("tasksStaged", 0), ("tasksRunning", running), ("tasksHealthy", healthy), ("tasksUnhealthy", 0)];
        for (key, count) in counts {
            put(key, json!(count));
        }
        let has = |part: &str| embed.iter().any(|one| one == part);
        if has("tasks") {
            put("tasks", self.tasks.iter().map(|task| self.task(task)).collect());
        }
        if has("deployments") || has("tasks") {
            put("deployments", deployments.iter().map(|id| json!({ "id": id })).collect());
        }
        if let Some(failure) = self.failure.as_ref().filter(|_| has("lastTaskFailure")) {
            put("lastTaskFailure", failure.clone());
        }
        Value::Object(shown)
    }

    fn task(&self, task: &Task) -> Value {
        let port = |(any, asked): (u64, u64)| if asked == 0 { any } else { asked };
        let ports: Vec<u64> =
            (31_000 + task.id % 100 * 10..).zip(master::host_ports(&self.definition)).map(port).collect();
        json!({
            "id": format!("task-{}", task.id),
            "appId": self.definition.get("id"),
            "host": task.agent,
            "slaveId": task.agent,
            "ports": ports,
            "state": if task.is_unreachable { "TASK_UNREACHABLE" } else { "TASK_RUNNING" },
            "stagedAt": task.version,
            "startedAt": task.version,
            "version": task.version,
            "ipAddresses": [{"ipAddress": format!("172.17.0.{}", task.id % 250 + 2), "protocol": "IPv4"}],
        })
    }
}
