//! Marathon's representation of an app.

use std::{cmp::Reverse, collections::BTreeMap};

use drivers_core::{Error, Mark, mark};
use serde::Deserialize;
use serde_json::Value;

/// Marathon's message goes on with a reason, which is empty for the health checks that Mesos runs.
const KILLED_AS_UNHEALTHY: &str = "Task was killed since health check failed";

/// An app with its embedded resources.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct App {
    pub(super) id: String,
    pub(super) version: String,
    pub(super) cpus: f64,
    /// In MiB.
    pub(super) mem: f64,
    /// Each is a field, an operator and a value.
    pub(super) constraints: Vec<Vec<String>>,
    /// The desired number of tasks.
    pub(super) instances: u32,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) tasks_running: u32,
    pub(super) tasks_healthy: u32,
    tasks_unhealthy: u32,
    /// The deployments that lock the app.
    pub(super) deployments: Vec<Identified>,
    pub(super) tasks: Vec<Task>,
    pub(super) container: Option<Value>,
    pub(super) health_checks: Vec<Value>,
    version_info: VersionInfo,
    last_task_failure: Option<TaskFailure>,
    /// Why no agent takes a missing task. It comes from Marathon's launch queue (`queue`).
    #[serde(skip)]
    pub(super) unschedulable: Option<String>,
}

/// A reference to a deployment.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default)]
pub(super) struct Identified {
    pub(super) id: String,
}

/// An instance of an app that an agent has accepted.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Task {
    id: String,
    /// The agent's host name.
    pub(super) host: Option<String>,
    /// The host ports, in the order of the app's port mappings.
    pub(super) ports: Vec<u16>,
    pub(super) state: TaskState,
    /// The version of the app that it runs.
    version: String,
}

/// The states of a task in Mesos.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
pub(super) enum TaskState {
    #[default]
    #[serde(rename = "TASK_STAGING", alias = "TASK_STARTING")]
    Starting,
    #[serde(rename = "TASK_RUNNING")]
    Running,
    #[serde(rename = "TASK_UNREACHABLE")]
    Unreachable,
    /// It is being killed, or has ended.
    #[serde(other)]
    Ending,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct VersionInfo {
    last_config_change_at: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct TaskFailure {
    task_id: String,
    message: String,
    state: String,
    version: String,
}

/// `GET /v2/apps/<id>`.
#[derive(Debug, Deserialize)]
pub(super) struct One {
    pub(super) app: App,
}

/// `GET /v2/apps`.
#[derive(Debug, Deserialize)]
pub(super) struct Many {
    pub(super) apps: Vec<App>,
}

impl App {
    /// Parses a label.
    pub(super) fn label<T: std::str::FromStr>(&self, key: &str) -> Option<T> {
        self.labels.get(key)?.parse().ok()
    }

    /// Returns the epoch of the last change, or 0 if the label is missing.
    pub(super) fn epoch(&self) -> u64 {
        self.label(mark::EPOCH).unwrap_or(0)
    }

    /// Returns whether the last change was made under this mark.
    pub(super) fn is_of(&self, mark: &Mark) -> bool {
        self.epoch() == mark.epoch && self.is_by(mark)
    }

    /// Returns whether this mark's operation made the last change, under any epoch.
    pub(super) fn is_by(&self, mark: &Mark) -> bool {
        self.label(mark::OPERATION) == Some(mark.operation)
    }

    /// Fails if a newer owner has changed the app.
    pub(super) fn check_epoch(&self, mark: &Mark) -> Result<(), Error> {
        if self.epoch() <= mark.epoch {
            return Ok(());
        }
        Err(Error::Refused(format!(
            "the app {} was changed under the epoch {}, which is newer than {}",
            self.id,
            self.epoch(),
            mark.epoch
        )))
    }

    /// Returns whether this mark may override the app's deployment: one of a former owner or of a finished
    /// operation, but not its own.
    pub(super) fn yields_to(&self, mark: &Mark) -> bool {
        self.epoch() < mark.epoch || (self.epoch() == mark.epoch && !self.is_of(mark))
    }

    /// Returns whether a deployment locks the app.
    pub(super) fn is_locked(&self) -> bool {
        !self.deployments.is_empty()
    }

    /// Returns the version of the last change that was more than scaling. Versions are timestamps in one
    /// format, so they compare as strings.
    pub(super) fn config_version(&self) -> &str {
        &self.version_info.last_config_change_at
    }

    /// Returns the last task failure since the app was last changed.
    pub(super) fn failure(&self) -> Option<String> {
        self.failure_since(self.config_version())
    }

    /// Returns the last task failure, unless it was of an earlier version than this.
    pub(super) fn failure_since(&self, version: &str) -> Option<String> {
        let failure =
            self.last_task_failure.as_ref().filter(|failure| failure.version.as_str() >= version)?;
        if failure.message.starts_with(KILLED_AS_UNHEALTHY) {
            return Some("it was killed, because its liveness probe has failed".to_owned());
        }
        Some(if failure.message.is_empty() { failure.state.clone() } else { failure.message.clone() })
    }

    /// Returns why a task that has not failed does not get ready.
    pub(super) fn obstacle(&self) -> Option<String> {
        if self.unschedulable.is_none() && self.tasks_unhealthy > 0 {
            return Some("its liveness probe fails".to_owned());
        }
        self.unschedulable.clone()
    }

    /// Returns the ID of an instance's first task, if the last failure was of a later one.
    pub(super) fn failure_hides(&self) -> Option<String> {
        first_task_id(&self.last_task_failure.as_ref()?.task_id)
    }

    /// Returns a task in this state: one of the newest version, which a rolling update does not end.
    pub(super) fn task_in(&self, state: TaskState) -> Option<&Task> {
        self.tasks.iter().filter(|task| task.state == state).min_by_key(|task| Reverse(&task.version))
    }

    /// Returns whether an instance has no agent.
    pub(super) fn lacks_tasks(&self) -> bool {
        let current = self.tasks.iter().filter(|task| task.version.as_str() >= self.config_version());
        u32::try_from(current.count()).is_ok_and(|count| count < self.instances)
    }

    /// Returns whether tasks of an earlier definition are left.
    pub(super) fn has_outdated_tasks(&self) -> bool {
        self.tasks.iter().any(|task| task.version.as_str() < self.config_version())
    }
}

/// Returns the ID of the first task of the same instance, unless this is it. A task's ID ends with the number
/// of its launch.
fn first_task_id(id: &str) -> Option<String> {
    let (instance, launch) = id.rsplit_once('.')?;
    (launch.parse::<u64>().ok()? > 1).then(|| format!("{instance}.1"))
}

impl Task {
    /// Returns whether an earlier task of its instance has ended.
    pub(super) fn is_relaunch(&self) -> bool {
        first_task_id(&self.id).is_some()
    }

    /// Returns `host:port` for the port mapping at this index. The task's own IP address is of no use: it is
    /// on the Docker bridge of its agent.
    pub(super) fn address(&self, mapping: usize) -> Option<String> {
        Some(format!("{}:{}", self.host.as_ref()?, self.ports.get(mapping)?))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn newer_epoch_wins_and_own_deployment_continues() {
        let mark = |epoch, operation| Mark {
            cluster: Default::default(),
            epoch,
            operation: uuid::Uuid::from_u128(operation).into(),
        };
        let labels = json!({mark::EPOCH: "7", mark::OPERATION: uuid::Uuid::from_u128(1).to_string()});
        let app: App = serde_json::from_value(json!({"labels": labels})).unwrap();
        assert!(
            app.check_epoch(&mark(6, 1)).is_err()
                && app.check_epoch(&mark(7, 1)).is_ok()
                && app.check_epoch(&mark(8, 1)).is_ok()
        );
        assert!(
            !app.yields_to(&mark(6, 1))
                && !app.yields_to(&mark(7, 1))
                && app.yields_to(&mark(7, 2))
                && app.yields_to(&mark(8, 1))
        );
    }
}
