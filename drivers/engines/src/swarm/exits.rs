//! Explains a service's ended tasks: crash loops, kills for memory and failed health checks.
//!
//! A swarm restarts a replica as a new task, and knows only the old one's exit status. The cause is known to
//! the engine of its node.

use std::{sync::Arc, time::Duration};

use bollard::models::{Task, TaskState as State};
use drivers_core::{Error, ObservedContainer};
use jiff::Timestamp;
use model::container::{ContainerStatus, serving::ContainerHealth};

use super::{
    address::NodeClients,
    nodes,
    observe::{ObservedService, state},
    spec,
};
use crate::docker::{CallError, Client, observe, replicas};

/// By default, a swarm remembers five tasks of a replica.
const REMEMBERED_RESTARTS: i64 = 4;
/// A node that does not respond must not fail the poll.
const NODE_TIMEOUT: Duration = Duration::from_secs(2);
/// The most nodes' containers that one poll inspects.
const MAX_INSPECTIONS: usize = 16;

fn exit_code(task: &Task) -> Option<i64> {
    if !matches!(state(task), Some(State::COMPLETE | State::FAILED)) {
        return None;
    }
    task.status.as_ref()?.container_status.as_ref()?.exit_code
}

/// A replica that the swarm has restarted.
struct Restarted<'a> {
    count: i64,
    ended: &'a Task,
    newest: &'a Task,
}

impl<'a> Restarted<'a> {
    fn of(history: &'a [Task]) -> Option<Self> {
        let (newest, older) = history.split_last()?;
        if state(newest)? > State::RUNNING {
            return None;
        }
        let ended = older.last()?;
        // After a drain or the loss of its node, a replica's problem is not its earlier crash. Nor is it
        // while no node has room.
        if exit_code(ended).is_none() || newest.status.as_ref()?.err.is_some() {
            return None;
        }
        let count = older.iter().filter_map(exit_code).count();
        Some(Self { count: count.try_into().ok()?, ended, newest })
    }

    fn is_up(&self) -> bool {
        state(self.newest) == Some(State::RUNNING)
    }

    fn is_looping(&self, now: Option<Timestamp>) -> bool {
        let started = match &self.newest.status {
            Some(status) if self.is_up() => status.timestamp.as_deref(),
            _ => None,
        };
        state(self.newest) < Some(State::STARTING) || replicas::is_looping(self.count, started, now)
    }

    fn summary(&self) -> String {
        if self.count < REMEMBERED_RESTARTS {
            observe::restart_count(self.count)
        } else {
            format!("at least {REMEMBERED_RESTARTS} restarts")
        }
    }
}

fn restarted(service: &ObservedService) -> impl Iterator<Item = Restarted<'_>> {
    let histories = if service.replicas() > 0 { service.histories.as_slice() } else { &[] };
    histories.iter().filter_map(|history| Restarted::of(history))
}

/// Shows restarts as a single engine does. Returns the task whose end is the container's problem.
fn count_restarts<'a>(
    service: &'a ObservedService,
    container: &mut ObservedContainer,
    now: Option<Timestamp>,
) -> Option<&'a Task> {
    let (looping, steady): (Vec<_>, Vec<_>) = restarted(service).partition(|replica| replica.is_looping(now));
    let worst = if container.status == ContainerStatus::Error {
        None
    } else {
        looping.iter().max_by_key(|replica| replica.count)
    };
    let (Some(worst), Some(serving)) = (worst, &mut container.serving) else {
        if container.reason.is_none() {
            container.reason = steady.iter().max_by_key(|replica| replica.count).map(Restarted::summary);
        }
        let task = service.task.as_ref()?;
        let has_exited =
            service.replicas() > 0 && service.state_of(task).is_some() && exit_code(task).is_some();
        return has_exited.then_some(task);
    };
    // The swarm counts a replica as running between two crashes.
    let between_crashes = looping.iter().filter(|replica| replica.is_up()).count();
    serving.running = serving.running.saturating_sub(between_crashes.try_into().ok()?);
    let has_health = serving.health.is_some() && serving.running > 0;
    serving.health = has_health.then(|| ContainerHealth::Unhealthy.into());
    let reason = format!("{}; restarting after exit status {}", worst.summary(), exit_code(worst.ended)?);
    container.reason = Some(if service.count() > 1 {
        replicas::shortfall(serving.running, service.count(), Some(&reason))
    } else {
        reason
    });
    container.status = ContainerStatus::Running;
    container.exit_code = None;
    Some(worst.ended)
}

/// Asks the task's node why it was killed. `None` if it was not, or if the node cannot tell.
pub(super) async fn kill_reason(manager: &Arc<Client>, clients: &NodeClients, task: &Task) -> Option<String> {
    let inspect = async {
        let (client, id) = nodes::container_of(manager, clients, task).await?;
        let reported = client.docker()?.inspect_container(&id, None).await.map_err(CallError::from)?;
        Ok::<_, Error>(observe::kill_reason(&reported))
    };
    tokio::time::timeout(NODE_TIMEOUT, Box::pin(inspect)).await.ok()?.ok()?
}

/// Returns the containers, with their restarts and the causes of their exits.
pub(super) async fn explain(
    manager: &Arc<Client>,
    clients: &NodeClients,
    mut all: Vec<(ObservedService, ObservedContainer)>,
) -> Result<Vec<ObservedContainer>, Error> {
    let has_restarts = all.iter().any(|(service, _)| restarted(service).next().is_some());
    let now = if has_restarts { manager.now().await? } else { None };
    let mut inspections = Vec::new();
    for (service, container) in &mut all {
        let is_checked = service.service.spec.as_ref().and_then(spec::health_check).is_some();
        let Some(task) = count_restarts(service, container, now) else { continue };
        // A node can tell only of a failed health check, or of a lack of memory.
        if !is_checked && exit_code(task) != Some(drivers_core::observed::KILLED) {
            continue;
        }
        inspections.push(async move {
            let Some(cause) = kill_reason(manager, clients, task).await else { return };
            container.reason = Some(match &container.reason {
                Some(reason) => format!("{reason}; {cause}"),
                None => cause,
            });
        });
    }
    inspections.truncate(MAX_INSPECTIONS);
    futures::future::join_all(inspections).await;
    Ok(all.into_iter().map(|(_, container)| container).collect())
}

#[cfg(test)]
mod tests {
    use drivers_core::mark;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_crash_loop_is_restarting_in_each_of_its_phases() {
        let id = "00000000-0000-0000-0000-000000000001";
        let labels = json!({mark::CONTAINER: id, mark::CLUSTER: id, mark::REPLICAS: "1"});
        let service = json!({"ID": "s", "Spec": {"Labels": labels, "Mode": {"Replicated": {"Replicas": 1}}}});
        for (states, uptime, expected) in [
            ("failed", 0, "Stopped 0 ended with exit status 3"),
            ("failed ready", 0, "Running 0 1 restart; restarting after exit status 3"),
            ("failed running", 0, "Running 1 1 restart"),
            ("failed failed starting", 60, "Running 0 2 restarts; restarting after exit status 3"),
            ("failed failed running", 9, "Running 0 2 restarts; restarting after exit status 3"),
            ("failed failed failed failed running", 10, "Running 1 at least 4 restarts"),
            ("failed failed complete", 0, "Stopped 0 the process has exited"),
            ("failed shutdown pending", 0, "Stopped 0 not scheduled on a node yet"),
            ("shutdown shutdown running", 0, "Running 1 "),
        ] {
            let tasks = Vec::from_iter(states.split(' ').enumerate().map(|(index, state)| {
                let status = json!({
                    "State": state,
                    "Timestamp": "1970-01-01T00:00:00Z",
                    "ContainerStatus": {"ExitCode": 3},
                });
                serde_json::from_value(json!({
                    "ServiceID": "s",
                    "Version": {"Index": index},
                    "Status": status,
                }))
                .unwrap()
            }));
            let service = ObservedService::of(serde_json::from_value(service.clone()).unwrap(), &tasks);
            let mut shown = service.container().unwrap();
            count_restarts(&service, &mut shown, Timestamp::from_second(uptime).ok());
            assert_eq!(
                format!(
                    "{:?} {} {}",
                    shown.status,
                    shown.serving.unwrap().running,
                    shown.reason.unwrap_or_default()
                ),
                expected
            );
        }
    }
}
