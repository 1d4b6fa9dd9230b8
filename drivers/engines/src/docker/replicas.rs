//! The Docker containers that make up one of ours, and their combined state.

use std::{collections::HashMap, net::IpAddr, time::Duration};

use bollard::models::{
    ContainerInspectResponse, ContainerStateStatusEnum as DockerStatus, HealthStatusEnum, PortMap,
};
use drivers_core::{Error, ObservedContainer, limit, mark};
use jiff::{SignedDuration, Timestamp};
use model::container::{
    ContainerStatus, Serving,
    serving::{ContainerHealth, Endpoint, MAX_REPLICAS, MAX_STOP_TIMEOUT_S},
};

use super::{name, observe};

/// The restarts from which a replica counts as running only after [`STABLE`]. Otherwise a crash loop would
/// look healthy between crashes.
const LOOP_RESTARTS: i64 = 2;
/// After this run time, Docker resets its own backoff.
const STABLE: SignedDuration = SignedDuration::from_secs(10);

/// One Docker container with our labels.
#[derive(Clone, Debug)]
pub(crate) struct Replica {
    pub(crate) observed: ObservedContainer,
    pub(crate) index: u32,
    pub(crate) version: u64,
    /// Whether it waits to take the place of the replica with its index.
    pub(crate) is_staged: bool,
    /// Its last start; `None` if it has never run, or was only listed.
    pub(crate) started: Option<Timestamp>,
    /// The number of its restarts, while it waits for the next. Only then does Docker show why it has ended.
    pub(crate) restarts: i64,
    /// The time between its stop signal and SIGKILL.
    pub(crate) grace: Duration,
    /// That signal, if its image has chosen one.
    pub(crate) stop_signal: Option<String>,
}

/// Returns the version of the spec in a replica's labels.
pub(crate) fn version(labels: &HashMap<String, String>) -> u64 {
    labels.get(mark::VERSION).and_then(|version| version.parse().ok()).unwrap_or(0)
}

/// Returns the number of replicas in the labels of a container that serves. The tenant may control the
/// engine, so it is bounded.
pub(crate) fn count(labels: &HashMap<String, String>) -> Option<u32> {
    Some(labels.get(mark::REPLICAS)?.parse::<u32>().ok()?.clamp(1, MAX_REPLICAS))
}

/// Returns the error for a replica that a container does not have.
pub(crate) fn missing(index: u32) -> Error {
    Error::Gone(format!("the container has no replica {}", index.saturating_add(1)))
}

/// Replaces Docker's ID in one of its messages, so that the user knows to choose another replica.
pub(super) fn named(message: &str, replica: &Replica) -> String {
    message.replace(&replica.observed.external_id, &format!("replica {}", replica.index.saturating_add(1)))
}

/// Returns whether a replica that runs since `started` is only between two crashes.
pub(crate) fn is_looping(restarts: i64, started: Option<&str>, now: Option<Timestamp>) -> bool {
    let uptime = now.and_then(|now| Some(now.duration_since(started?.parse().ok()?)));
    restarts >= LOOP_RESTARTS && uptime.is_none_or(|uptime| uptime < STABLE)
}

/// Says that only some replicas run, with the reason of another one.
pub(crate) fn shortfall(running: u32, count: u32, reason: Option<&str>) -> String {
    match reason {
        Some(reason) => format!("{running} of {count} replicas are running; {reason}"),
        None => format!("{running} of {count} replicas are running"),
    }
}

impl Replica {
    pub(crate) fn only(observed: ObservedContainer) -> Self {
        Self {
            observed,
            index: 0,
            version: 0,
            is_staged: false,
            started: None,
            restarts: 0,
            grace: limit::GRACE,
            stop_signal: None,
        }
    }

    /// Converts an inspection. `host` stands for a port that is published on all addresses, and `now` is the
    /// engine's time.
    pub(crate) fn of(reported: ContainerInspectResponse, host: &str, now: Option<Timestamp>) -> Option<Self> {
        let labels = reported.config.as_ref()?.labels.as_ref()?;
        let count = count(labels);
        let index = labels.get(mark::REPLICA).and_then(|index| index.parse().ok()).unwrap_or(0);
        let serving = count.map(|_| serving(&reported, host, now));
        let started =
            reported.state.as_ref().and_then(|state| state.started_at.as_ref()?.parse::<Timestamp>().ok());
        let is_restarting =
            reported.state.as_ref().is_some_and(|state| state.status == Some(DockerStatus::RESTARTING));
        let config = reported.config.as_ref()?;
        // The tenant may control the engine.
        let grace_s =
            config.stop_timeout.map(|seconds| seconds.clamp(0, MAX_STOP_TIMEOUT_S.into()).unsigned_abs());
        Some(Self {
            grace: grace_s.map_or(limit::GRACE, Duration::from_secs),
            stop_signal: config.stop_signal.clone().filter(|signal| !signal.is_empty()),
            index,
            version: version(labels),
            is_staged: reported.name.as_ref().is_some_and(|own| own.ends_with(name::STAGED)),
            started: started.filter(|started| *started > Timestamp::UNIX_EPOCH),
            restarts: if is_restarting { reported.restart_count.unwrap_or(0) } else { 0 },
            observed: ObservedContainer { serving, ..observe::container(reported)? },
        })
    }

    /// Returns its part of the container's state, also if it was created before the container had further
    /// replicas.
    pub(crate) fn serving(&self) -> Serving {
        let running = (self.observed.status == ContainerStatus::Running).into();
        self.observed.serving.clone().unwrap_or(Serving { running, ..Serving::default() })
    }
}

fn serving(reported: &ContainerInspectResponse, host: &str, now: Option<Timestamp>) -> Serving {
    let Some(state) = reported.state.as_ref().filter(|state| state.status == Some(DockerStatus::RUNNING))
    else {
        return Serving::default();
    };
    let health = match state.health.as_ref().and_then(|health| health.status) {
        Some(HealthStatusEnum::HEALTHY) => Some(ContainerHealth::Healthy),
        Some(HealthStatusEnum::STARTING) => Some(ContainerHealth::Starting),
        Some(HealthStatusEnum::UNHEALTHY) => Some(ContainerHealth::Unhealthy),
        Some(HealthStatusEnum::NONE | HealthStatusEnum::EMPTY) | None => None,
    };
    if is_looping(reported.restart_count.unwrap_or(0), state.started_at.as_deref(), now) {
        return Serving::default();
    }
    let ports = reported.network_settings.as_ref().and_then(|settings| settings.ports.as_ref());
    let endpoints = ports.map(|ports| endpoints(ports, host)).unwrap_or_default();
    Serving { running: 1, health: health.map(i32::from), endpoints }
}

fn endpoints(ports: &PortMap, host: &str) -> Vec<Endpoint> {
    let mut endpoints = Vec::new();
    for (container_port, bindings) in ports {
        let udp = container_port.ends_with("/udp");
        for binding in bindings.iter().flatten() {
            let Some(port) = binding.host_port.as_ref().and_then(|port| port.parse().ok()) else { continue };
            let bound = binding.host_ip.as_ref().and_then(|address| address.parse::<IpAddr>().ok());
            let host = match bound {
                Some(address) if !address.is_unspecified() => address.to_string(),
                _ => host.to_owned(),
            };
            endpoints.push(Endpoint { port, udp, host, node: String::new() });
        }
    }
    endpoints.sort_unstable();
    endpoints.dedup();
    endpoints.truncate(model::container::port::MAX_PORTS);
    endpoints
}

/// Combines the replicas of one container; `None` if there are none. It is running as long as one replica is.
pub(crate) fn combine(mut replicas: Vec<Replica>) -> Option<ObservedContainer> {
    replicas.sort_by_key(|replica| (replica.index, replica.is_staged));
    replicas.dedup_by_key(|replica| replica.index);
    replicas.truncate(usize::try_from(MAX_REPLICAS).ok()?);
    // Labels cannot change, so after scaling they do not tell how many there should be.
    let count = u32::try_from(replicas.len()).ok()?;
    let existing = replicas.iter().filter(|replica| !replica.is_staged).count();
    let mut combined =
        ObservedContainer { replicas: existing.try_into().ok(), ..replicas.first()?.observed.clone() };
    if count == 1 {
        return Some(combined);
    }
    let all = Vec::from_iter(
        replicas
            .into_iter()
            .map(|replica| ObservedContainer { serving: Some(replica.serving()), ..replica.observed }),
    );
    let parts = || all.iter().filter_map(|one| one.serving.as_ref());
    let has = |status| all.iter().any(|one| one.status == status);
    let running = parts().map(|part| part.running).sum();
    let severity =
        |one: &&ObservedContainer| one.serving.as_ref().map(|serving| (serving.running == 0, serving.health));
    // `max_by_key` takes the last of equals, so the reversal prefers the first replica.
    let reason = all
        .iter()
        .rev()
        .filter(|one| one.reason.is_some())
        .max_by_key(severity)
        .and_then(|one| one.reason.as_deref());
    let worst = parts().filter_map(|part| part.health).max();
    let health = worst.map(|worst| if running < count { ContainerHealth::Unhealthy.into() } else { worst });
    combined.serving = Some(Serving {
        running,
        health,
        endpoints: parts().flat_map(|part| part.endpoints.clone()).collect(),
    });
    let statuses = [ContainerStatus::Running, ContainerStatus::Paused, ContainerStatus::Error];
    combined.status = statuses.into_iter().find(|status| has(*status)).unwrap_or(combined.status);
    let is_running = combined.status == ContainerStatus::Running;
    combined.reason = if is_running && running < count {
        Some(shortfall(running, count, reason))
    } else {
        reason.map(str::to_owned)
    };
    let exit_codes = all.iter().filter_map(|one| one.exit_code);
    combined.exit_code = if is_running { None } else { exit_codes.max_by_key(|code| *code != 0) };
    Some(combined)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn replica(index: u32, status: &str, health: &str, exit_code: i64) -> Replica {
        let id = "00000000-0000-0000-0000-000000000001";
        let labels = json!({
            mark::CONTAINER: id,
            mark::CLUSTER: id,
            mark::REPLICAS: "2",
            mark::REPLICA: index.to_string(),
        });
        let bindings = ["0.0.0.0", "::"]
            .map(|address| json!({"HostIp": address, "HostPort": (30_000 + index).to_string()}));
        let reported = json!({
            "Id": index.to_string(),
            "Config": {"Labels": labels},
            "NetworkSettings": {"Ports": {"80/tcp": bindings, "9/udp": null}},
            "State": {"Status": status, "ExitCode": exit_code, "Health": {"Status": health}},
        });
        Replica::of(serde_json::from_value(reported).unwrap(), "192.0.2.1", None).unwrap()
    }

    #[test]
    fn a_crash_loop_does_not_count_as_running_between_its_crashes() {
        let id = "00000000-0000-0000-0000-000000000001";
        for (status, restarts, uptime, running, reason) in [
            ("running", 1, 0, 1, "1 restart"),
            ("running", 19, 9, 0, "19 restarts"),
            ("running", 19, 10, 1, "19 restarts"),
            ("restarting", 3, 60, 0, "3 restarts; killed: out of memory"),
        ] {
            let reported = json!({
                "Id": "a",
                "RestartCount": restarts,
                "Config": {"Labels": {mark::CONTAINER: id, mark::CLUSTER: id, mark::REPLICAS: "1"}},
                "State": {"Status": status, "OOMKilled": true, "StartedAt": "1970-01-01T00:00:00Z"},
            });
            let observed = Replica::of(
                serde_json::from_value(reported).unwrap(),
                "",
                Timestamp::from_second(uptime).ok(),
            )
            .unwrap()
            .observed;
            assert_eq!(
                (observed.serving.unwrap().running, observed.reason.as_deref()),
                (running, Some(reason))
            );
        }
    }

    #[test]
    fn a_replica_that_is_missing_or_down_never_counts_as_healthy() {
        let up = |index| replica(index, "running", "healthy", 0);
        let describe = |replicas| {
            let ObservedContainer { status, reason, exit_code, serving, .. } =
                combine(replicas).unwrap().expecting(2);
            let serving = serving.unwrap();
            let ports = Vec::from_iter(
                serving.endpoints.iter().map(|endpoint| format!("{}:{}", endpoint.host, endpoint.port)),
            );
            format!(
                "{status:?} {:?} {exit_code:?} {ports:?} {}",
                serving.health.map(|_| serving.health()),
                reason.unwrap_or_default()
            )
        };
        for (replicas, expected) in [
            (vec![up(1), up(0)], r#"Running Some(Healthy) None ["192.0.2.1:30000", "192.0.2.1:30001"] "#),
            (vec![up(0), replica(1, "running", "starting", 0)], "Running Some(Starting)"),
            (
                vec![replica(0, "exited", "healthy", 3), up(1)],
                r#"Running Some(Unhealthy) None ["192.0.2.1:30001"] 1 of 2 replicas are running; ended"#,
            ),
            (
                vec![up(1)],
                concat!(
                    r#"Running Some(Unhealthy) None ["192.0.2.1:30001"] "#,
                    "1 of 2 replicas are running; a replica no longer"
                ),
            ),
            (
                vec![replica(0, "exited", "healthy", 3), replica(1, "exited", "healthy", 0)],
                "Stopped None Some(3) [] ended",
            ),
            (
                vec![replica(0, "created", "", 0)],
                "Error None None [] 0 of 2 replicas are running; a replica no longer",
            ),
        ] {
            let described = describe(replicas);
            assert!(described.starts_with(expected), "{described}");
        }
    }
}
