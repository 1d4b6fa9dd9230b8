//! Converts a container spec to a swarm service spec.

use bollard::models::{
    EndpointPortConfig, EndpointPortConfigProtocolEnum as Protocol,
    EndpointPortConfigPublishModeEnum as PublishMode, EndpointSpec, HealthConfig, Limit, ServiceSpec,
    ServiceSpecMode, ServiceSpecModeReplicated, TaskSpec, TaskSpecContainerSpec, TaskSpecPlacement,
    TaskSpecResources, TaskSpecRestartPolicy, TaskSpecRestartPolicyConditionEnum as Condition,
};
use drivers_core::{DesiredContainer, Error, Mark, limit};
use model::container::{Port, RestartPolicy};

use crate::docker::{health_check, name, spec, volumes};

/// Label with a service's health check, as JSON. Members of 0.2.0 cannot read the field itself, so without
/// the label their updates would remove it.
const HEALTH_CHECK: &str = "jeroboam.health_check";

/// Returns the health check of a service that has been read from the swarm.
pub(super) fn health_check(service: &ServiceSpec) -> Option<HealthConfig> {
    serde_json::from_str(service.labels.as_ref()?.get(HEALTH_CHECK)?).ok()
}

/// Builds a service with zero replicas, pinned to `machine` if given.
pub(super) fn service(
    mark: &Mark,
    desired: &DesiredContainer,
    machine: Option<&str>,
) -> Result<ServiceSpec, Error> {
    let spec = &desired.spec;
    let args =
        spec.command.as_deref().map(spec::split_command).transpose()?.filter(|words| !words.is_empty());
    let memory = spec.memory.as_deref().map(spec::bytes).transpose()?.filter(|bytes| *bytes > 0);
    let mut labels = spec::labels(mark, desired);
    let container = TaskSpecContainerSpec {
        image: Some(spec::image(&spec.image)?),
        command: spec.entrypoint.as_deref().map(spec::split_command).transpose()?,
        args,
        user: spec.user.clone(),
        env: Some(spec::environment(&spec.environment)?),
        hostname: Some(desired.id.to_string()),
        // These labels identify the container's events.
        labels: Some(labels.clone()),
        mounts: Some(volumes::mounts(mark, desired)),
        healthcheck: spec.health_check.as_ref().map(health_check::config).transpose()?,
        stop_grace_period: i64::try_from(limit::GRACE.as_nanos()).ok(),
        ..TaskSpecContainerSpec::default()
    };
    if let Some(check) = &container.healthcheck {
        labels.insert(HEALTH_CHECK.to_owned(), serde_json::json!(check).to_string());
    }
    let limits =
        Limit { memory_bytes: memory, nano_cpus: spec.millicpus.map(spec::nano_cpus), ..Limit::default() };
    let limits = Some(limits).filter(|limits| *limits != Limit::default());
    let condition = match spec.restart_policy() {
        RestartPolicy::No => Condition::NONE,
        RestartPolicy::OnFailure => Condition::ON_FAILURE,
        RestartPolicy::Always => Condition::ANY,
    };
    let ports = Some(Vec::from_iter(spec.ports.iter().map(published))).filter(|ports| !ports.is_empty());
    let pinned_to = |machine: &str| TaskSpecPlacement {
        constraints: Some(vec![format!("node.id=={machine}")]),
        ..TaskSpecPlacement::default()
    };
    Ok(ServiceSpec {
        name: Some(name::container(desired.id)),
        labels: Some(labels),
        task_template: Some(TaskSpec {
            container_spec: Some(container),
            resources: limits
                .map(|limits| TaskSpecResources { limits: Some(limits), ..TaskSpecResources::default() }),
            restart_policy: Some(TaskSpecRestartPolicy {
                condition: Some(condition),
                ..TaskSpecRestartPolicy::default()
            }),
            placement: machine.map(pinned_to),
            force_update: Some(0),
            ..TaskSpec::default()
        }),
        mode: Some(replicated(0)),
        endpoint_spec: ports.map(|ports| EndpointSpec { ports: Some(ports), mode: None }),
        ..ServiceSpec::default()
    })
}

fn published(port: &Port) -> EndpointPortConfig {
    EndpointPortConfig {
        name: None,
        protocol: Some(if port.udp { Protocol::UDP } else { Protocol::TCP }),
        target_port: Some(port.container_port.into()),
        published_port: Some(port.host_port.into()),
        publish_mode: Some(PublishMode::HOST),
    }
}

fn replicated(replicas: i64) -> ServiceSpecMode {
    ServiceSpecMode {
        replicated: Some(ServiceSpecModeReplicated { replicas: Some(replicas) }),
        ..ServiceSpecMode::default()
    }
}

/// Sets a service's mark and replica count. `force_update` replaces a running task, and reruns an exited one.
pub(super) fn changed(
    mut desired: ServiceSpec,
    mark: &Mark,
    replicas: i64,
    force_update: bool,
) -> ServiceSpec {
    let labels = desired.labels.get_or_insert_default();
    labels.extend(mark.labels().into_iter().map(|(key, value)| (key.to_owned(), value)));
    desired.mode = Some(replicated(replicas));
    // The pauses of a rollout would slow a restart.
    desired.update_config = None;
    let check = health_check(&desired);
    let template = desired.task_template.get_or_insert_default();
    if let Some(container) = &mut template.container_spec {
        container.healthcheck = check;
    }
    if force_update {
        template.force_update = Some(template.force_update.unwrap_or(0).wrapping_add(1));
    }
    desired
}

#[cfg(test)]
mod tests {
    use model::container::{ContainerSpec, Volume};

    use super::*;

    #[test]
    fn container_with_volumes_is_pinned_to_their_node() {
        let mark = Mark { cluster: Default::default(), epoch: 7, operation: Default::default() };
        let volumes = vec![Volume { mount_path: "/data".to_owned(), ..Volume::default() }];
        let spec = ContainerSpec { image: "i".to_owned(), volumes, ..ContainerSpec::default() };
        let desired = DesiredContainer { spec, ..DesiredContainer::default() };
        let created = |machine| service(&mark, &desired, machine).unwrap().task_template.unwrap();
        let mounts = created(None).container_spec.unwrap().mounts.unwrap();
        assert_eq!(mounts.iter().map(|mount| mount.target.as_deref()).collect::<Vec<_>>(), [Some("/data")]);
        assert_eq!(created(Some("n1")).placement.unwrap().constraints.unwrap(), ["node.id==n1"]);
        assert_eq!(created(None).placement, None);
    }
}
