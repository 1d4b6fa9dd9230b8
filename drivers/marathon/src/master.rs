//! What we read from the leading Mesos master: its agents, and the outcome of a task.

use std::collections::BTreeMap;

use drivers_core::Error;
use serde::Deserialize;
use serde_json::{Value, json};

use super::client::Client;

/// The attribute in which the boot script gives an agent the name of its node.
const NODE_ATTRIBUTE: &str = "jeroboam.node";

/// The fields of a master's `GET /state` that we use.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct State {
    pub(super) version: Option<String>,
    pub(super) slaves: Vec<Agent>,
    /// Agents that have not re-registered since this master became leader.
    pub(super) recovered_slaves: Vec<Agent>,
    /// A count, which Mesos writes with a decimal point.
    pub(super) unreachable_slaves: f64,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Agent {
    pub(super) id: String,
    pub(super) hostname: String,
    /// `slave(1)@10.0.0.5:5051`.
    pub(super) pid: String,
    pub(super) active: bool,
    /// Set while the operator drains it.
    pub(super) deactivated: bool,
    pub(super) resources: Resources,
    pub(super) unreserved_resources: Resources,
    pub(super) used_resources: Resources,
    pub(super) attributes: BTreeMap<String, Value>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Resources {
    pub(super) cpus: f64,
    /// In MiB.
    pub(super) mem: f64,
}

impl State {
    pub(super) async fn fetch(client: &Client) -> Result<Self, Error> {
        client.leader("/state", None).await
    }
}

impl Agent {
    pub(super) fn node_name(&self) -> Option<&str> {
        self.attributes.get(NODE_ATTRIBUTE)?.as_str()
    }
}

/// The response of `GET_TASKS`, which is the only one with the tasks' messages.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct AllTasks {
    get_tasks: Tasks,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Tasks {
    completed_tasks: Vec<CompletedTask>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct CompletedTask {
    task_id: TaskId,
    statuses: Vec<TaskStatus>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct TaskId {
    value: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct TaskStatus {
    state: String,
    message: String,
}

/// How a task has ended.
pub(super) enum TaskEnd {
    Finished,
    Failed { message: String },
}

/// Returns the end of a task. The master keeps its last thousand tasks, until it restarts.
pub(super) async fn task_end(client: &Client, id: &str) -> Result<Option<TaskEnd>, Error> {
    let all: AllTasks = client.leader("/api/v1", Some(&json!({"type": "GET_TASKS"}))).await?;
    let task = all.get_tasks.completed_tasks.into_iter().find(|task| task.task_id.value == id);
    let Some(last) = task.and_then(|mut task| task.statuses.pop()) else { return Ok(None) };
    if last.state == "TASK_FINISHED" {
        return Ok(Some(TaskEnd::Finished));
    }
    Ok(Some(TaskEnd::Failed { message: last.message }))
}
