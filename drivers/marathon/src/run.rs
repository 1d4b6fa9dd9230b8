//! The state of a container's one run, as its app shows it.
//!
//! Once the run has ended, the owner scales the app to zero, so that Marathon stops trying to launch it again
//! (`placement`). It adds labels that keep the outcome readable.

use std::collections::BTreeMap;

use drivers_core::{ObservedContainer, mark};
use model::container::{ContainerStatus, Serving, serving::Endpoint};
use serde_json::Value;

use super::{
    app::{App, Task, TaskState},
    client::Client,
    master::{self, TaskEnd},
    services,
};

/// The label of an app that was scaled to zero after its process had exited. Its value is the version that
/// ran, because the label itself makes a new one.
const EXITED: &str = "jeroboam.exited";
/// The same for a run that has [failed](Run::Failed).
const FAILED: &str = "jeroboam.failed";
/// The message of the run's end, if it was known at the scaling. A relaunch may still overwrite Marathon's.
const OUTCOME: &str = "jeroboam.outcome";
/// The longest value of that label, in characters.
const MAX_OUTCOME: usize = 1000;
/// The reason of a run without a failure. Marathon keeps no record of a task that has succeeded.
const SUCCEEDED: &str = "the process has exited";
/// The reason of a run whose failure, if it had one, was overwritten by that of a relaunch.
const UNKNOWN_OUTCOME: &str = "the process has ended, but its exit status is not known";

/// The exit codes with which `docker run` reports that it could not start the program.
const NOT_STARTED: std::ops::RangeInclusive<i64> = 125..=127;

/// The state of a container's process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Run {
    /// It was never started, or was stopped on request.
    Stopped,
    /// It is about to start. The text says what it waits for.
    Waiting(String),
    Running,
    /// Mesos has lost contact with its agent, where it may still run.
    Unreachable(String),
    Exited(String),
    /// It could not be started, or has ended without an exit code, as in a reboot of its agent.
    Failed(String),
}

impl Run {
    pub(super) fn of(app: &App) -> Self {
        if app.tasks_running > 0 {
            return Self::Running;
        }
        if app.instances == 0 {
            return Self::recorded(app);
        }
        if let Some(task) = app.task_in(TaskState::Unreachable) {
            let agent = task.host.as_deref().unwrap_or_default();
            return Self::Unreachable(format!(
                "its agent {agent} is unreachable, and may still run it; restart it to run it elsewhere"
            ));
        }
        if app.task_in(TaskState::Starting).is_some_and(|task| !task.is_relaunch()) {
            return Self::Waiting("its agent is starting it".to_owned());
        }
        let has_run = |failure: &str| exit_code(failure).is_some_and(|code| !NOT_STARTED.contains(&code));
        // The deployment of a start ends once the task runs.
        match first_failure(app, app.config_version()) {
            Some(failure) if app.is_locked() && !has_run(&failure) => Self::Failed(failure),
            None if app.is_locked() => Self::Waiting(
                app.unschedulable.clone().unwrap_or_else(|| "not scheduled on a node yet".to_owned()),
            ),
            // The scaling may still find the outcome.
            Some(failure) if failure == UNKNOWN_OUTCOME => Self::Exited(failure),
            failure => Self::ended(failure),
        }
    }

    /// Reads the outcome that [`end_labels`] has recorded.
    fn recorded(app: &App) -> Self {
        let outcome =
            |version: &str| app.labels.get(OUTCOME).cloned().or_else(|| first_failure(app, version));
        if let Some(version) = app.labels.get(FAILED) {
            return Self::Failed(outcome(version).unwrap_or_else(|| UNKNOWN_OUTCOME.to_owned()));
        }
        app.labels.get(EXITED).map_or(Self::Stopped, |version| Self::ended(outcome(version)))
    }

    fn ended(outcome: Option<String>) -> Self {
        let outcome = outcome.unwrap_or_else(|| SUCCEEDED.to_owned());
        if outcome == SUCCEEDED || exit_code(&outcome).is_some() {
            Self::Exited(outcome)
        } else {
            Self::Failed(outcome)
        }
    }
}

/// Returns the failure of the run that began with this version, as far as Marathon still has it.
fn first_failure(app: &App, version: &str) -> Option<String> {
    let failure = app.failure_since(version)?;
    let is_refused_relaunch =
        app.failure_hides().is_some() && exit_code(&failure) == Some(*NOT_STARTED.start());
    Some(if is_refused_relaunch { UNKNOWN_OUTCOME.to_owned() } else { failure })
}

/// Asks the Mesos master for the outcome that a relaunch has overwritten in Marathon.
async fn hidden_outcome(client: &Client, app: &App) -> Option<String> {
    // A master that does not answer must not keep the app from being scaled.
    match master::task_end(client, &app.failure_hides()?).await.ok()?? {
        TaskEnd::Finished => Some(SUCCEEDED.to_owned()),
        TaskEnd::Failed { message } => Some(message),
    }
}

/// Returns the labels that record the end of a run, or `None` if it has not ended or is recorded already.
pub(super) async fn end_labels(client: &Client, app: &App) -> Option<BTreeMap<String, String>> {
    let mut labels = BTreeMap::from([(end_label(app)?.to_owned(), app.config_version().to_owned())]);
    let mut outcome = first_failure(app, app.config_version());
    if outcome.as_deref() == Some(UNKNOWN_OUTCOME) {
        outcome = hidden_outcome(client, app).await.or(outcome);
    }
    labels.extend(outcome.map(|text| (OUTCOME.to_owned(), text.chars().take(MAX_OUTCOME).collect())));
    Some(labels)
}

/// Returns the label for the kind of the run's end, if Marathon could still launch the app again.
fn end_label(app: &App) -> Option<&'static str> {
    match Run::of(app) {
        _ if app.instances == 0 => None,
        Run::Exited(_) => Some(EXITED),
        Run::Failed(_) => Some(FAILED),
        _ => None,
    }
}

/// Returns an app's labels without the record of an earlier run.
pub(super) fn without_end(app: &App) -> BTreeMap<String, String> {
    let mut labels = app.labels.clone();
    labels.retain(|key, _| ![EXITED, FAILED, OUTCOME].contains(&key.as_str()));
    labels
}

/// Converts an app to a container, or returns `None` if it lacks a container's labels.
pub(super) fn container(app: &App) -> Option<ObservedContainer> {
    let run = Run::of(app);
    let exit_code = match &run {
        // Marathon stores a failure a moment after the task has gone, so its absence counts only later.
        Run::Exited(reason) if reason == SUCCEEDED && app.instances == 0 => Some(0),
        Run::Exited(reason) => exit_code(reason),
        _ => None,
    };
    let (status, reason) = match run {
        Run::Stopped => (ContainerStatus::Stopped, None),
        Run::Running => (ContainerStatus::Running, None),
        // Mesos does not tell whether the kernel has sent the signal.
        Run::Exited(reason) if exit_code == Some(drivers_core::observed::KILLED) => {
            let hint = format!("it was killed, perhaps for exceeding its memory limit of {} MiB", app.mem);
            (ContainerStatus::Stopped, Some(format!("{reason}: {hint}")))
        }
        Run::Waiting(reason) | Run::Exited(reason) => (ContainerStatus::Stopped, Some(reason)),
        Run::Unreachable(reason) => (ContainerStatus::Unknown, Some(reason)),
        Run::Failed(reason) => (ContainerStatus::Error, Some(reason)),
    };
    let task = app.task_in(TaskState::Running);
    let image = app.container.as_ref().and_then(|container| container.pointer("/docker/image")?.as_str());
    Some(ObservedContainer {
        id: app.label(mark::CONTAINER)?,
        cluster: app.label(mark::CLUSTER)?,
        external_id: app.id.clone(),
        name: app.labels.get(mark::NAME).cloned().unwrap_or_default(),
        epoch: app.epoch(),
        operation: app.label(mark::OPERATION),
        status,
        reason,
        exit_code,
        image: image.unwrap_or_default().to_owned(),
        address: task.and_then(|task| task.host.clone()),
        serving: serving(app, task),
        replicas: None,
        may_restart: end_label(app).is_some(),
    })
}

/// Returns the published ports of the task that runs, or `None` if the container has none.
fn serving(app: &App, task: Option<&Task>) -> Option<Serving> {
    let mappings = services::ports(app.container.as_ref()?);
    if mappings.is_empty() {
        return None;
    }
    let Some(task) = task else { return Some(Serving::default()) };
    let host = task.host.clone().unwrap_or_default();
    let endpoint = |(mapping, port): (&Value, &u16)| Endpoint {
        port: (*port).into(),
        udp: mapping["protocol"] == "udp",
        host: host.clone(),
        node: host.clone(),
    };
    let endpoints = mappings.iter().zip(&task.ports).map(endpoint).collect();
    Some(Serving { running: 1, health: None, endpoints })
}

/// Parses the exit code from the message, its only source in Marathon. That of a failed pull has one too.
fn exit_code(message: &str) -> Option<i64> {
    let code = message.strip_prefix("Container exited with status ")?;
    code.split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const OLD: &str = "2026-01-01T00:00:00.001Z";
    const STARTED: &str = "2026-01-01T00:00:00.002Z";
    const LATER: &str = "2026-01-01T00:00:00.003Z";

    fn reported(instances: u32, task: Option<&str>, locked: bool, failure: Option<(&str, u8)>) -> Value {
        let id = uuid::Uuid::from_u128(1).to_string();
        json!({
            "instances": instances,
            "tasksRunning": u32::from(task == Some("TASK_RUNNING")),
            "tasks": Vec::from_iter(task.map(|state| json!({"state": state}))),
            "versionInfo": {"lastConfigChangeAt": STARTED},
            "labels": {mark::CONTAINER: id, mark::CLUSTER: id},
            "deployments": if locked { json!([{"id": "d"}]) } else { json!([]) },
            "lastTaskFailure": failure.map(|(version, code)| {
                json!({"message": format!("Container exited with status {code}"), "version": version})
            }),
        })
    }

    #[test]
    fn a_run_that_was_cut_short_is_no_success() {
        let mut reported = reported(1, None, false, Some((STARTED, 0)));
        reported["lastTaskFailure"]["message"] = "Abnormal executor termination: unknown container".into();
        let observed = container(&serde_json::from_value(reported).unwrap()).unwrap();
        assert_eq!((observed.status, observed.may_restart), (ContainerStatus::Error, true));
    }

    #[test]
    fn a_kill_names_the_memory_limit() {
        let mut reported = reported(1, None, false, Some((STARTED, 137)));
        reported["mem"] = 64.0.into();
        let observed = container(&serde_json::from_value(reported).unwrap()).unwrap();
        assert_eq!(observed.exit_code, Some(137));
        assert!(observed.reason.unwrap().ends_with("memory limit of 64 MiB"));
    }

    #[test]
    fn only_an_ended_run_may_restart_and_its_outcome_survives_the_scaling() {
        use ContainerStatus::{Error, Running, Stopped, Unknown};
        for (mut reported, expected) in [
            (reported(0, None, false, None), (Stopped, None, false)),
            (reported(0, None, true, Some((STARTED, 3))), (Stopped, None, false)),
            (reported(1, Some("TASK_RUNNING"), false, Some((OLD, 3))), (Running, None, false)),
            (reported(1, Some("TASK_UNREACHABLE"), false, None), (Unknown, None, false)),
            (reported(1, Some("TASK_STAGING"), false, None), (Stopped, None, false)),
            (reported(1, None, true, None), (Stopped, None, false)),
            (reported(1, None, true, Some((OLD, 3))), (Stopped, None, false)),
            (reported(1, None, true, Some((STARTED, 127))), (Error, None, true)),
            (reported(1, None, true, Some((STARTED, 3))), (Stopped, Some(3), true)),
            (reported(1, None, false, Some((STARTED, 127))), (Stopped, Some(127), true)),
            (reported(1, None, false, Some((OLD, 3))), (Stopped, None, true)),
        ] {
            let app: App = serde_json::from_value(reported.clone()).unwrap();
            let observed = container(&app).unwrap();
            assert_eq!((observed.status, observed.exit_code, observed.may_restart), expected, "{reported}");
            let Some(key) = end_label(&app) else { continue };
            reported["labels"][key] = STARTED.into();
            reported["instances"] = 0.into();
            reported["versionInfo"]["lastConfigChangeAt"] = LATER.into();
            let scaled = container(&serde_json::from_value(reported).unwrap());
            let has_succeeded = observed.reason.as_deref() == Some(SUCCEEDED);
            let exit_code = if has_succeeded { Some(0) } else { observed.exit_code };
            assert_eq!(scaled, Some(ObservedContainer { may_restart: false, exit_code, ..observed }));
        }
    }
}
