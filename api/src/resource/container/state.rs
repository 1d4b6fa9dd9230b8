//! Judges a container for its user. Magnum's `status` cannot: it is `Running` in a crash loop, and `Stopped`
//! after a kill for memory.

use model::container::{Container, ContainerStatus, Wanted, serving::ContainerHealth};
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub(super) enum State {
    Creating,
    Created,
    Running,
    Starting,
    Updating,
    Unhealthy,
    Degraded,
    Restarting,
    Paused,
    Stopped,
    Failed,
    Error,
    Unknown,
}

pub(super) const fn word(wanted: Wanted) -> &'static str {
    match wanted {
        Wanted::Created => "created",
        Wanted::Running => "running",
        Wanted::Stopped => "stopped",
        Wanted::Paused => "paused",
        Wanted::Deleted => "deleted",
    }
}

impl State {
    pub(super) fn of(container: &Container) -> Self {
        // A stop ends the process with a signal, which is no failure.
        let has_failed =
            container.wanted() == Wanted::Running && container.exit_code.is_some_and(|code| code != 0);
        match container.status() {
            ContainerStatus::Unknown if container.engine_id.is_none() => Self::Creating,
            ContainerStatus::Unknown => Self::Unknown,
            _ if container.rollout.is_some() && container.rollout_failure.is_none() => Self::Updating,
            ContainerStatus::Running => Self::of_running(container),
            ContainerStatus::Stopped if has_failed => Self::Failed,
            ContainerStatus::Stopped if container.wanted() == Wanted::Created => Self::Created,
            ContainerStatus::Stopped => Self::Stopped,
            ContainerStatus::Paused => Self::Paused,
            ContainerStatus::Error => Self::Error,
        }
    }

    fn of_running(container: &Container) -> Self {
        let Some(serving) = &container.serving else { return Self::Running };
        match serving.health.map(|_| serving.health()) {
            Some(ContainerHealth::Starting) => Self::Starting,
            _ if serving.running == 0 => Self::Restarting,
            _ if serving.running < container.spec.replica_count() => Self::Degraded,
            Some(ContainerHealth::Unhealthy) => Self::Unhealthy,
            Some(ContainerHealth::Healthy) | None => Self::Running,
        }
    }
}

/// An update that is running or has failed. Replicas may still have the earlier settings.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ContainerRollout")]
pub(super) struct Rollout<'a> {
    operation: Uuid,
    failure: Option<&'a str>,
}

impl<'a> Rollout<'a> {
    pub(super) fn of(container: &'a Container) -> Option<Self> {
        container.rollout.map(|operation| Self {
            operation: operation.uuid(),
            failure: container.rollout_failure.as_deref(),
        })
    }
}

/// The reason why a container needs its user's attention.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ContainerProblem")]
pub(crate) struct Problem<'a> {
    cause: &'a str,
    remedy: &'static str,
}

impl<'a> Problem<'a> {
    pub(crate) fn of(container: &'a Container) -> Option<Self> {
        if let Some(cause) = &container.rollout_failure {
            // After a failed scaling, a rollback would undo the update before it.
            let remedy = if container.is_settled() {
                "The change has failed. Correct the cause, and scale or update the container again."
            } else {
                "The update has failed. Read the logs of that replica, then roll back or update again."
            };
            return Some(Self { cause, remedy });
        }
        let reason = container.status_reason.as_deref();
        // Without an exit code, a start is only accepted and not yet made.
        let has_ended = container.wanted() == Wanted::Running && container.exit_code.is_some();
        let (cause, remedy) = match State::of(container) {
            State::Stopped if has_ended && container.spec.is_service() => (
                "its process has ended, although nobody has stopped it",
                "Read its logs, and start it. With the restart policy always, it returns by itself.",
            ),
            State::Created
            | State::Running
            | State::Starting
            | State::Updating
            | State::Paused
            | State::Stopped => return None,
            State::Unhealthy => {
                ("the health check fails", "Read its logs, and run the health check's command in it.")
            }
            State::Degraded => (
                "some replicas do not run",
                "Read the logs of each replica. If one is missing, start the container.",
            ),
            State::Restarting | State::Failed => (
                "its process has ended",
                "Read its logs, check the containers that it needs, and update its command, environment or memory \
                 limit. Mesos has neither logs nor updates: create another container there.",
            ),
            State::Error => (
                "the engine cannot run it",
                "Correct the cause, and update the container with force. On Mesos, start it again.",
            ),
            State::Creating => (
                reason?,
                "Its creation is being retried. Correct the cause, or update or delete the container.",
            ),
            State::Unknown => (reason?, "Check the health of its cluster."),
        };
        Some(Self { cause: reason.unwrap_or(cause), remedy })
    }
}

#[cfg(test)]
mod tests {
    use model::container::{ContainerSpec, Serving};

    use super::*;

    #[test]
    fn only_a_container_that_does_as_it_was_told_has_no_problem() {
        use ContainerStatus::{Running, Stopped, Unknown};
        for (wanted, status, running, health, exit_code, expected) in [
            (Wanted::Running, Running, 2, None, None, (State::Running, false)),
            (Wanted::Running, Running, 0, Some(ContainerHealth::Starting), None, (State::Starting, false)),
            (Wanted::Running, Running, 2, Some(ContainerHealth::Unhealthy), None, (State::Unhealthy, true)),
            (Wanted::Running, Running, 1, None, None, (State::Degraded, true)),
            (Wanted::Running, Running, 0, None, None, (State::Restarting, true)),
            (Wanted::Running, Stopped, 0, None, Some(0), (State::Stopped, true)),
            (Wanted::Running, Stopped, 0, None, Some(137), (State::Failed, true)),
            (Wanted::Stopped, Stopped, 0, None, Some(137), (State::Stopped, false)),
            (Wanted::Created, Unknown, 0, None, None, (State::Creating, false)),
            (Wanted::Created, Stopped, 0, None, None, (State::Created, false)),
        ] {
            let serving = Some(Serving { running, health: health.map(i32::from), endpoints: Vec::new() });
            let spec = ContainerSpec { replicas: Some(2), ..ContainerSpec::default() };
            let container = Container {
                wanted: wanted.into(),
                status: status.into(),
                spec,
                serving,
                exit_code,
                ..Container::default()
            };
            assert_eq!((State::of(&container), Problem::of(&container).is_some()), expected);
        }
    }
}
