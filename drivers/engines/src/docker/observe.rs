//! Converts Docker API responses to observed state.

use std::collections::{BTreeMap, HashMap};

use bollard::models::{
    ContainerInspectResponse, ContainerState, ContainerStateStatusEnum as DockerStatus, ContainerSummary,
    ContainerSummaryStateEnum as SummaryStatus, EndpointSettings, HealthStatusEnum, SystemInfo,
};
use drivers_core::{NodeCoverage, ObservedContainer, ObservedEngine, ObservedNode, mark};
use model::{cluster::Health, container::ContainerStatus};

/// The most characters that are kept of a health check's output.
const MAX_CHECK_OUTPUT: usize = 300;

/// Converts an inspection. Returns `None` if the container lacks our labels.
pub(crate) fn container(reported: ContainerInspectResponse) -> Option<ObservedContainer> {
    let config = reported.config.unwrap_or_default();
    let state = reported.state.unwrap_or_default();
    let mut observed = labelled(&config.labels?)?;
    observed.external_id = reported.id?;
    observed.image = config.image.unwrap_or_default();
    observed.status = status(&state);
    observed.reason = reason(&state, reported.restart_count.unwrap_or(0));
    if matches!(state.status, Some(DockerStatus::EXITED | DockerStatus::DEAD)) {
        observed.exit_code = state.exit_code;
    }
    observed.address = address(reported.network_settings.and_then(|settings| settings.networks));
    Some(observed)
}

/// Converts the list entry of a running or paused container. Other states need an inspection, and so does a
/// container that serves.
pub(crate) fn listed(reported: &ContainerSummary) -> Option<ObservedContainer> {
    let status = match reported.state? {
        SummaryStatus::RUNNING => ContainerStatus::Running,
        SummaryStatus::PAUSED => ContainerStatus::Paused,
        _ => return None,
    };
    let labels = reported.labels.as_ref()?;
    if labels.contains_key(mark::REPLICAS) {
        return None;
    }
    let mut observed = labelled(labels)?;
    observed.external_id = reported.id.clone()?;
    observed.image = reported.image.clone().unwrap_or_default();
    observed.status = status;
    observed.address = address(reported.network_settings.clone().and_then(|settings| settings.networks));
    Some(observed)
}

/// Reports the engine's host as the cluster's only node.
pub(crate) fn engine(reported: SystemInfo, address: Option<String>) -> ObservedEngine {
    let name = reported.name.unwrap_or_default();
    let node = ObservedNode {
        external_id: reported.id.unwrap_or_else(|| name.clone()),
        name: name.clone(),
        address,
        image: reported.operating_system,
        group: None,
        zone: None,
        master: false,
        ready: true,
        processors: reported.ncpu.and_then(|count| u32::try_from(count).ok()).unwrap_or(0),
        memory_bytes: reported.mem_total.and_then(|bytes| u64::try_from(bytes).ok()).unwrap_or(0),
        kube_version: None,
    };
    let parts = [("api".to_owned(), "ok".to_owned()), (format!("{name}.Ready"), "True".to_owned())];
    ObservedEngine {
        coe_version: reported.server_version.clone(),
        container_version: reported.server_version,
        health: Some(Health::Healthy),
        health_reason: BTreeMap::from(parts),
        nodes: vec![node],
        coverage: NodeCoverage::Unknown,
    }
}

/// Returns a container with only the fields that the labels provide.
pub(crate) fn labelled(labels: &HashMap<String, String>) -> Option<ObservedContainer> {
    let label = |key: &str| labels.get(key).map(String::as_str);
    Some(ObservedContainer {
        id: label(mark::CONTAINER)?.parse().ok()?,
        cluster: label(mark::CLUSTER)?.parse().ok()?,
        external_id: String::new(),
        name: label(mark::NAME).unwrap_or_default().to_owned(),
        epoch: label(mark::EPOCH).and_then(|epoch| epoch.parse().ok()).unwrap_or(0),
        operation: label(mark::OPERATION).and_then(|operation| operation.parse().ok()),
        status: ContainerStatus::Unknown,
        reason: None,
        exit_code: None,
        image: String::new(),
        address: None,
        serving: None,
        replicas: None,
        may_restart: false,
    })
}

/// A container whose start failed is in error. One that ran and exited is stopped, whatever its exit code.
fn status(state: &ContainerState) -> ContainerStatus {
    let failed = state.error.as_deref().is_some_and(|error| !error.is_empty());
    match state.status {
        Some(DockerStatus::RUNNING | DockerStatus::RESTARTING | DockerStatus::STOPPING) => {
            ContainerStatus::Running
        }
        Some(DockerStatus::PAUSED) => ContainerStatus::Paused,
        Some(DockerStatus::CREATED) if failed => ContainerStatus::Error,
        Some(DockerStatus::CREATED | DockerStatus::EXITED | DockerStatus::STOPPED) => {
            ContainerStatus::Stopped
        }
        Some(DockerStatus::DEAD) => ContainerStatus::Error,
        Some(DockerStatus::REMOVING | DockerStatus::EMPTY) | None => ContainerStatus::Unknown,
    }
}

fn reason(state: &ContainerState, restarts: i64) -> Option<String> {
    let is_up = matches!(state.status, Some(DockerStatus::RUNNING | DockerStatus::RESTARTING));
    if !is_up || restarts <= 0 {
        return cause(state);
    }
    let count = restart_count(restarts);
    match cause(state) {
        Some(cause) => Some(format!("{count}; {cause}")),
        None => Some(count),
    }
}

pub(crate) fn restart_count(restarts: i64) -> String {
    format!("{restarts} restart{}", if restarts == 1 { "" } else { "s" })
}

/// Returns the reason for which an ended container was killed, if it was.
pub(crate) fn kill_reason(reported: &ContainerInspectResponse) -> Option<String> {
    let state = reported.state.as_ref()?;
    if state.oom_killed == Some(true) {
        return cause(state);
    }
    // Docker calls every ended container unhealthy.
    let failures = state.health.as_ref()?.failing_streak?;
    let allowed = reported.config.as_ref()?.healthcheck.as_ref()?.retries?;
    if failures >= allowed { failed_check(state) } else { None }
}

fn failed_check(state: &ContainerState) -> Option<String> {
    let health = state.health.as_ref().filter(|health| health.status == Some(HealthStatusEnum::UNHEALTHY))?;
    let last = health.log.as_ref()?.last()?;
    // A program's error is at the end of its output.
    let words: Vec<&str> = last.output.as_deref().unwrap_or_default().split_whitespace().collect();
    let line = words.join(" ");
    let excess = line.chars().count().saturating_sub(MAX_CHECK_OUTPUT);
    let output: String = line.chars().skip(excess).collect();
    let separator = if output.is_empty() { "" } else { ": " };
    Some(format!("the health check failed with exit status {}{separator}{output}", last.exit_code?))
}

fn cause(state: &ContainerState) -> Option<String> {
    if let Some(error) = state.error.as_ref().filter(|error| !error.is_empty()) {
        return Some(error.clone());
    }
    match (state.status, state.oom_killed, state.exit_code) {
        (Some(DockerStatus::RUNNING), ..) => failed_check(state),
        (Some(DockerStatus::EXITED | DockerStatus::RESTARTING), Some(true), _) => {
            Some(drivers_core::observed::OUT_OF_MEMORY.to_owned())
        }
        (Some(DockerStatus::EXITED), _, Some(code)) if code != 0 => {
            Some(format!("ended with exit status {code}"))
        }
        (Some(DockerStatus::RESTARTING), _, Some(code)) => {
            Some(format!("{} {code}", drivers_core::observed::RESTARTING))
        }
        (Some(DockerStatus::DEAD), ..) => Some("the engine failed to remove the container".to_owned()),
        (Some(DockerStatus::REMOVING), ..) => Some("the container is being removed".to_owned()),
        _ => None,
    }
}

fn address(networks: Option<HashMap<String, EndpointSettings>>) -> Option<String> {
    let mut addresses: Vec<String> =
        networks?.into_values().filter_map(|endpoint| endpoint.ip_address).collect();
    addresses.retain(|address| !address.is_empty());
    addresses.into_iter().min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bollard::models::ContainerConfig;

    const ID: &str = "00000000-0000-0000-0000-000000000001";

    #[test]
    fn a_crash_loop_keeps_its_exit_status_until_it_ends() {
        let observe = |status, running, earlier: Option<String>| {
            let reported = ContainerInspectResponse { restart_count: Some(4), ..reported(status, "", 3) };
            let serving = Some(model::container::Serving { running, ..Default::default() });
            ObservedContainer { serving, ..container(reported).unwrap() }
                .with_last_crash(earlier.as_deref(), 1)
                .reason
        };
        let crashed = observe(DockerStatus::RESTARTING, 0, None);
        assert_eq!(crashed.as_deref(), Some("4 restarts; restarting after exit status 3"));
        assert_eq!(observe(DockerStatus::RUNNING, 0, crashed.clone()), crashed);
        assert_eq!(observe(DockerStatus::RUNNING, 1, crashed).as_deref(), Some("4 restarts"));
    }

    fn reported(word: DockerStatus, error: &str, exit_code: i64) -> ContainerInspectResponse {
        let labels = [(mark::CONTAINER, ID), (mark::CLUSTER, ID), (mark::EPOCH, "7")];
        let labels = labels.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let state = ContainerState {
            status: Some(word),
            error: Some(error.to_owned()),
            exit_code: Some(exit_code),
            ..ContainerState::default()
        };
        ContainerInspectResponse {
            id: Some("abc".to_owned()),
            config: Some(ContainerConfig { labels: Some(labels), ..ContainerConfig::default() }),
            state: Some(state),
            ..ContainerInspectResponse::default()
        }
    }

    #[test]
    fn every_docker_state_is_mapped() {
        use ContainerStatus::{Error, Paused, Running, Stopped, Unknown};
        for (word, error, exit, status, reason) in [
            (DockerStatus::CREATED, "", 0, Stopped, None),
            (DockerStatus::CREATED, "no such program", 127, Error, Some("no such program")),
            (DockerStatus::RUNNING, "", 0, Running, None),
            (DockerStatus::PAUSED, "", 0, Paused, None),
            (DockerStatus::RESTARTING, "", 1, Running, Some("restarting after exit status 1")),
            (DockerStatus::EXITED, "", 0, Stopped, None),
            (DockerStatus::EXITED, "", 3, Stopped, Some("ended with exit status 3")),
            (DockerStatus::REMOVING, "", 0, Unknown, Some("the container is being removed")),
            (DockerStatus::DEAD, "", 0, Error, Some("the engine failed to remove the container")),
        ] {
            let observed = container(reported(word, error, exit)).unwrap();
            assert_eq!((observed.status, observed.reason.as_deref()), (status, reason), "{word}");
            assert_eq!(
                observed.exit_code,
                (word == DockerStatus::EXITED || word == DockerStatus::DEAD).then_some(exit),
                "{word}"
            );
            assert_eq!((observed.epoch, observed.operation), (7, None));
        }
    }

    #[test]
    fn objects_without_valid_labels_are_foreign() {
        for broken in [mark::CONTAINER, mark::CLUSTER] {
            for label in [None, Some("not an id")] {
                let mut reported = reported(DockerStatus::RUNNING, "", 0);
                let labels = reported.config.as_mut().and_then(|config| config.labels.as_mut()).unwrap();
                labels.remove(broken);
                labels.extend(label.map(|label| (broken.to_owned(), label.to_owned())));
                assert_eq!(container(reported), None);
            }
        }
    }
}
