//! One Marathon app: its definition, its tasks and its last failure.

use serde_json::{Map, Value, json};

use crate::backend::program::{Program, SHORT};

/// An app whose restart backoff exceeds this many seconds is never restarted.
const PATIENCE_S: u64 = 60;

/// Something that runs.
#[derive(Clone, Debug)]
struct Task {
    id: u64,
    version: String,
    /// The time and status of the task's own exit.
    ends: Option<(u64, u64)>,
    /// The machine it is on.
    agent: String,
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
    /// The version under which something has ended, so that it is not started anew.
    rests: Option<String>,
}

impl App {
    pub(super) fn new(definition: Map<String, Value>, version: &str) -> Self {
        let version = version.to_owned();
        let config = version.clone();
        Self { definition, version, config, tasks: Vec::new(), failure: None, rests: None }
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
        }
    }

    fn image(&self) -> &str {
        self.definition
            .get("container")
            .and_then(|one| one.pointer("/docker/image"))
            .and_then(Value::as_str)
            .unwrap_or_default()
    }

    /// Ends the tasks that are due to exit.
    pub(super) fn pass(&mut self, now: u64) {
        let (ended, running) =
            self.tasks.drain(..).partition::<Vec<_>, _>(|task| task.ends.is_some_and(|(end, _)| end <= now));
        self.tasks = running;
        for task in ended {
            self.rests = Some(self.config.clone());
            if let Some((_, code)) = task.ends.filter(|(_, code)| *code != 0) {
                self.fail(&format!("Container exited with status {code}"), &task.version);
            }
        }
    }

    fn fail(&mut self, message: &str, version: &str) {
        self.failure = Some(json!({
            "appId": self.definition.get("id"),
            "host": "agent-1",
            "message": message,
            "state": "TASK_FAILED",
            "taskId": "t",
            "timestamp": version,
            "version": version,
        }));
    }

    /// Replaces outdated tasks and scales to the desired count on these agents. Returns whether that
    /// succeeded.
    pub(super) fn settle(&mut self, now: u64, agents: &[String], fails: bool, next: &mut u64) -> bool {
        let config = self.config.clone();
        self.tasks.retain(|task| task.version >= config);
        self.tasks.truncate(self.instances());
        let patient = self.definition.get("backoffSeconds").and_then(Value::as_u64).unwrap_or(1) > PATIENCE_S;
        if patient && self.rests.as_ref() == Some(&self.config) {
            return true;
        }
        while self.tasks.len() < self.instances() {
            let version = self.version.clone();
            let program = Program::of(self.image(), self.definition.get("args"));
            let never = match program {
                _ if fails => Some("the agent has no room for it after all".to_owned()),
                Program::NotPulled => {
                    Some(format!("Failed to launch container: Failed to run 'docker pull {}'", self.image()))
                }
                Program::NotFound => Some("Container exited with status 127".to_owned()),
                Program::Ends(_) | Program::Runs => None,
            };
            if let Some(reason) = never {
                self.fail(&reason, &version);
                return false;
            }
            let ends = if let Program::Ends(code) = program {
                Some((now.saturating_add(SHORT), code))
            } else {
                None
            };
            let Some(agent) = agents.get(self.tasks.len() % agents.len().max(1)) else { return false };
            *next += 1;
            self.tasks.push(Task { id: *next, version, ends, agent: agent.clone() });
        }
        true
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
        let healthy = if looked_at { self.tasks.len() } else { 0 };
        let counts = [
            ("tasksStaged", 0),
            ("tasksRunning", self.tasks.len()),
            ("tasksHealthy", healthy),
            ("tasksUnhealthy", 0),
        ];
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
        let mappings = self
            .definition
            .get("container")
            .and_then(|one| one.get("portMappings"))
            .and_then(Value::as_array)
            .map_or(0, Vec::len);
        let ports: Vec<u64> = (0..mappings).map(|index| 31_000 + task.id * 10 + index as u64).collect();
        json!({
            "id": format!("task-{}", task.id),
            "appId": self.definition.get("id"),
            "host": task.agent,
            "slaveId": task.agent,
            "ports": ports,
            "state": "TASK_RUNNING",
            "stagedAt": task.version,
            "startedAt": task.version,
            "version": task.version,
            "ipAddresses": [{"ipAddress": format!("172.17.0.{}", task.id % 250 + 2), "protocol": "IPv4"}],
        })
    }
}
