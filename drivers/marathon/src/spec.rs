//! Converts a container spec to a Marathon app definition.
//!
//! Mesos requires a memory limit, which defaults to [`MEMORY_MIB`].

use std::collections::BTreeMap;

use drivers_core::{DesiredContainer, Error, Mark, limit, mark};
use drivers_engines::docker::spec as docker;
use model::container::Port;
use serde_json::{Map, Value, json};

/// Marathon's backoff before it restarts an exited task; changing the app resets it. Marathon sets an Akka timer for it, and one of more than
/// 248 days fails in a way that stops all launches on that Marathon.
const RESTART_DELAY_S: u32 = 180 * 24 * 3600;
/// The default memory, in MiB.
pub(super) const MEMORY_MIB: u64 = 128;
/// The default number of CPUs.
pub(super) const PROCESSORS: f64 = 0.1;
/// The least memory with which Mesos can start a task, in MiB.
const MIN_MEMORY_MIB: u64 = 32;

/// Builds the definition of a stopped container.
pub(super) fn container(id: &str, mark: &Mark, desired: &DesiredContainer) -> Result<Value, Error> {
    let spec = &desired.spec;
    if !spec.volumes.is_empty() {
        return Err(Error::Refused(
            "container volumes are not supported on Marathon; omit them, or use a cluster with the COE swarm"
                .to_owned(),
        ));
    }
    let memory = spec.memory.as_deref().map(docker::bytes).transpose()?;
    let memory = memory.and_then(|bytes| u64::try_from(bytes).ok()).filter(|bytes| *bytes > 0);
    let words = spec.command.as_deref().map(docker::split_command).transpose()?.unwrap_or_default();
    let mut labels = labels(mark);
    labels.insert(mark::CONTAINER.to_owned(), desired.id.to_string().into());
    labels.insert(mark::NAME.to_owned(), spec.name.clone().into());
    let mapping = |port: &Port| json!({"containerPort": port.container_port, "hostPort": port.host_port, "protocol": port.protocol()});
    let mut app = json!({
        "id": id,
        "instances": 0,
        "cpus": PROCESSORS,
        "mem": memory.map_or(MEMORY_MIB, mib),
        "env": environment(&spec.environment)?,
        "labels": labels,
        "container": {
            "type": "DOCKER",
            "docker": {"image": docker::image(&spec.image)?},
            "portMappings": Vec::from_iter(spec.ports.iter().map(mapping)),
        },
        "networks": [{"mode": "container/bridge"}],
        // Never run two instances at once.
        "upgradeStrategy": {"minimumHealthCapacity": 0, "maximumOverCapacity": 0},
        "taskKillGracePeriodSeconds": limit::GRACE.as_secs(),
    });
    if !words.is_empty() {
        app["args"] = words.into();
    }
    run_once(&mut app);
    Ok(app)
}

/// Sets the fields that make Marathon's relaunches rare; `placement` makes them fail. Each start sets them again,
/// because the apps of earlier releases have other values.
pub(super) fn run_once(app: &mut Value) {
    app["backoffSeconds"] = RESTART_DELAY_S.into();
    app["maxLaunchDelaySeconds"] = RESTART_DELAY_S.into();
    // By default, a task behind a network partition is replaced while it still runs.
    app["unreachableStrategy"] = "disabled".into();
}

/// Builds the definition of a record: an app that never runs, and only holds labels.
pub(super) fn record(id: &str, labels: &Map<String, Value>) -> Value {
    json!({
        "id": id,
        "instances": 0,
        "cmd": "true",
        "cpus": PROCESSORS,
        "mem": MIN_MEMORY_MIB,
        "labels": labels,
        // Without the field, the app would take one of Marathon's 10,001 service ports.
        "portDefinitions": [],
    })
}

/// Returns a mark as app labels.
pub(super) fn labels(mark: &Mark) -> Map<String, Value> {
    mark.labels().into_iter().map(|(key, value)| (key.to_owned(), Value::from(value))).collect()
}

/// Returns `labels` with the mark replaced.
pub(super) fn marked(labels: &BTreeMap<String, String>, mark: &Mark) -> Map<String, Value> {
    let mut marked: Map<String, Value> =
        labels.iter().map(|(key, value)| (key.clone(), Value::from(value.clone()))).collect();
    marked.extend(self::labels(mark));
    marked
}

/// Rounds bytes up to MiB, and to at least [`MIN_MEMORY_MIB`].
pub(super) fn mib(bytes: u64) -> u64 {
    bytes.div_ceil(1 << 20).max(MIN_MEMORY_MIB)
}

fn environment(spec: &BTreeMap<String, String>) -> Result<Map<String, Value>, Error> {
    let mut variables = Map::new();
    for (key, value) in spec {
        docker::variable(key, value)?;
        variables.insert(key.clone(), value.clone().into());
    }
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use model::container::{ContainerSpec, Volume};

    use super::*;

    #[test]
    fn container_maps_to_a_stopped_app_that_does_not_restart() {
        let mark = Mark { cluster: Default::default(), epoch: 7, operation: Default::default() };
        let spec = ContainerSpec {
            name: "my own".to_owned(),
            image: "busybox".to_owned(),
            command: Some("sh -c 'a  b'".to_owned()),
            memory: Some("1000k".to_owned()),
            environment: [("K".to_owned(), "v=w".to_owned())].into(),
            ..ContainerSpec::default()
        };
        let app = container("/x", &mark, &DesiredContainer { spec, ..DesiredContainer::default() }).unwrap();
        assert_eq!(
            (&app["instances"], &app["mem"], &app["args"]),
            (&json!(0), &json!(MIN_MEMORY_MIB), &json!(["sh", "-c", "a  b"]))
        );
        assert_eq!(
            (&app["env"], &app["container"]["docker"]["image"]),
            (&json!({"K": "v=w"}), &json!("busybox:latest"))
        );
        assert_eq!(
            (&app["labels"]["jeroboam.epoch"], &app["labels"]["jeroboam.name"]),
            (&json!("7"), &json!("my own"))
        );
        let silent = container(
            "/x",
            &mark,
            &DesiredContainer {
                spec: ContainerSpec { image: "i".to_owned(), ..Default::default() },
                ..Default::default()
            },
        );
        assert_eq!(silent.unwrap().get("args"), None, "the image's own program runs");
    }

    #[test]
    fn volumes_give_a_clear_error() {
        let mark = Mark { cluster: Default::default(), epoch: 7, operation: Default::default() };
        let volumes = vec![Volume { mount_path: "/data".to_owned(), ..Volume::default() }];
        let spec = ContainerSpec { image: "i".to_owned(), volumes, ..ContainerSpec::default() };
        let refused =
            container("/x", &mark, &DesiredContainer { spec, ..DesiredContainer::default() }).unwrap_err();
        assert!(matches!(&refused, Error::Refused(words) if words.contains("swarm")), "{refused:?}");
    }
}
