//! Marathon's representation of an app, and its conversion to a container.

use std::collections::BTreeMap;

use drivers_core::{Error, Mark, ObservedContainer, mark};
use model::container::ContainerStatus;
use serde::Deserialize;
use serde_json::Value;

/// An app with its embedded resources.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct App {
    pub(super) id: String,
    /// The desired number of tasks.
    pub(super) instances: u32,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) tasks_running: u32,
    pub(super) tasks_healthy: u32,
    /// The deployments that lock the app.
    pub(super) deployments: Vec<Identified>,
    pub(super) tasks: Vec<Task>,
    pub(super) container: Option<Value>,
    pub(super) health_checks: Vec<Value>,
    version_info: VersionInfo,
    last_task_failure: Option<TaskFailure>,
}

/// A reference to a deployment.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Identified {
    pub(super) id: String,
}

/// A running or staged instance of an app.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Task {
    /// The agent's host name.
    pub(super) host: Option<String>,
    /// The host ports, in the order of the app's port mappings.
    pub(super) ports: Vec<u16>,
    ip_addresses: Vec<Address>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Address {
    ip_address: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct VersionInfo {
    last_config_change_at: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct TaskFailure {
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

    /// Returns the last task failure since the app was last changed.
    pub(super) fn failure(&self) -> Option<String> {
        // Versions are timestamps in one format, so they compare as strings.
        let failure = self
            .last_task_failure
            .as_ref()
            .filter(|failure| failure.version >= self.version_info.last_config_change_at)?;
        Some(if failure.message.is_empty() { failure.state.clone() } else { failure.message.clone() })
    }

    /// Returns the container's status and reason.
    ///
    /// Marathon restarts exited tasks, but our apps have such a long backoff (see `spec`) that they count as
    /// stopped. A task that never started is an error, and its deployment continues.
    fn status(&self) -> (ContainerStatus, Option<String>) {
        if self.tasks_running > 0 {
            return (ContainerStatus::Running, None);
        }
        if self.instances == 0 {
            return (ContainerStatus::Stopped, None);
        }
        match self.failure() {
            Some(failure) if self.is_locked() => (ContainerStatus::Error, Some(failure)),
            Some(failure) => (ContainerStatus::Stopped, Some(failure)),
            None if self.is_locked() => {
                (ContainerStatus::Stopped, Some("not scheduled on a node yet".to_owned()))
            }
            None => (ContainerStatus::Stopped, Some("the process has exited".to_owned())),
        }
    }

    /// Converts the app to a container, or returns `None` if it lacks a container's labels.
    pub(super) fn container(&self) -> Option<ObservedContainer> {
        let (status, reason) = self.status();
        let exit_code =
            if status == ContainerStatus::Stopped { reason.as_deref().and_then(exit_code) } else { None };
        let address = if status == ContainerStatus::Running {
            self.tasks.first().and_then(Task::address)
        } else {
            None
        };
        Some(ObservedContainer {
            serving: None,
            replicas: None,
            id: self.label(mark::CONTAINER)?,
            cluster: self.label(mark::CLUSTER)?,
            external_id: self.id.clone(),
            name: self.labels.get(mark::NAME).cloned().unwrap_or_default(),
            epoch: self.epoch(),
            operation: self.label(mark::OPERATION),
            status,
            reason,
            exit_code,
            image: self.image().unwrap_or_default(),
            address,
        })
    }

    fn image(&self) -> Option<String> {
        self.container.as_ref()?.pointer("/docker/image")?.as_str().map(str::to_owned)
    }
}

impl Task {
    /// Returns the task's IP address, or else its agent's host name.
    pub(super) fn address(&self) -> Option<String> {
        self.ip_addresses.iter().find_map(|address| address.ip_address.clone()).or_else(|| self.host.clone())
    }
}

/// Parses the exit code from the message, its only source in Marathon. It is for display only.
fn exit_code(message: &str) -> Option<i64> {
    let (_, code) = message.split_once("exited with status ")?;
    code.split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn app(instances: u32, running: u32, locked: bool, failure: Option<&str>) -> App {
        let id = "00000000-0000-0000-0000-000000000001";
        let mut reported = json!({
            "id": "/a",
            "instances": instances,
            "tasksRunning": running,
            "versionInfo": {"lastConfigChangeAt": "2026-01-01T00:00:00.002Z"},
            "labels": {
                "jeroboam.container": id,
                "jeroboam.cluster": id,
                "jeroboam.epoch": "7",
                "jeroboam.operation": id,
            },
            "deployments": if locked { json!([{"id": "d"}]) } else { json!([]) },
        });
        if let Some(version) = failure {
            reported["lastTaskFailure"] = json!({
                "message": "Container exited with status 3",
                "state": "TASK_FAILED",
                "version": version,
            });
        }
        serde_json::from_value(reported).unwrap()
    }

    #[test]
    fn running_exited_and_never_started_apps_are_distinguished() {
        use ContainerStatus::{Error, Running, Stopped};
        let old = Some("2026-01-01T00:00:00.001Z");
        let new = Some("2026-01-01T00:00:00.002Z");
        for (instances, running, locked, failure, status, exit) in [
            (0, 0, false, None, Stopped, None),
            (0, 0, true, new, Stopped, None),
            (1, 1, false, old, Running, None),
            (1, 0, true, None, Stopped, None),
            (1, 0, true, old, Stopped, None),
            (1, 0, true, new, Error, None),
            (1, 0, false, new, Stopped, Some(3)),
            (1, 0, false, None, Stopped, None),
        ] {
            let observed = app(instances, running, locked, failure).container().unwrap();
            assert_eq!(
                (observed.status, observed.exit_code),
                (status, exit),
                "{instances} {running} {locked} {failure:?}"
            );
            assert_eq!(observed.reason.is_some(), instances == 1 && running == 0);
        }
    }

    #[test]
    fn newer_epoch_wins_and_own_deployment_continues() {
        let mark = |epoch, operation| Mark {
            cluster: Default::default(),
            epoch,
            operation: uuid::Uuid::from_u128(operation).into(),
        };
        let app = app(0, 0, true, None);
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
