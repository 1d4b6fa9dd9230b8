//! A container's fields for hosting a service, which are not part of Magnum's API.

use std::net::{IpAddr, SocketAddr};

use model::container::{
    Container, ContainerSpec, HealthCheck, Port, RegistryLogin, RestartPolicy,
    port::MAX_PORTS,
    serving::{Endpoint, MAX_REPLICAS, MAX_STOP_TIMEOUT_S},
};
use schemars::JsonSchema;
use serde::Serialize;

use crate::rest::decode::{Fields, Value};

const PORT_MAX: u32 = 65_535;
const CHECK_COMMAND_MAX: usize = 4096;
/// Some registries take a token or a key file as the password.
const PASSWORD_MAX: usize = 8192;
const DAY_S: u32 = 24 * 3600;

/// Each field is left out if it has its default.
#[derive(Serialize, JsonSchema)]
pub(super) struct ServingResponse<'a> {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ports: Vec<PortResponse>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    restart_policy: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "HealthCheckResponse<'a>")]
    health_check: Option<HealthCheckResponse<'a>>,
    /// `starting`, `healthy` or `unhealthy`, while a container with a health check runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    health: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u32")]
    replicas: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u32")]
    running_replicas: Option<u32>,
    /// The seconds between SIGTERM and SIGKILL.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u32")]
    stop_timeout: Option<u32>,
    /// The password is never returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    registry_username: Option<&'a str>,
    /// The exit code of a process that has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "i64")]
    exit_code: Option<i64>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ContainerPort")]
struct PortResponse {
    container_port: u32,
    host_port: u32,
    protocol: &'static str,
    /// `host:port` of each replica that runs.
    addresses: Vec<String>,
}

/// Times are in seconds.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ContainerHealthCheck")]
struct HealthCheckResponse<'a> {
    command: &'a str,
    interval: u32,
    timeout: u32,
    retries: u32,
    start_period: u32,
}

fn address(endpoint: &Endpoint) -> String {
    let socket =
        endpoint.host.parse::<IpAddr>().ok().zip(u16::try_from(endpoint.port).ok()).map(SocketAddr::from);
    socket.map_or_else(|| format!("{}:{}", endpoint.host, endpoint.port), |socket| socket.to_string())
}

impl<'a> From<&'a Container> for ServingResponse<'a> {
    fn from(container: &'a Container) -> Self {
        let spec = &container.spec;
        let serving = container.serving.as_ref();
        let port = |port: &Port| {
            let endpoints = serving.into_iter().flat_map(|serving| &serving.endpoints);
            // Until an update has succeeded, old replicas answer on their former host ports.
            let former = container
                .reserved_ports
                .iter()
                .filter(|old| (old.container_port, old.udp) == (port.container_port, port.udp));
            let is_own =
                |number| former.clone().chain([port]).any(|known| known.host_ports().contains(number));
            let own = endpoints.filter(|endpoint| endpoint.udp == port.udp && is_own(&endpoint.port));
            let addresses = own.map(address).collect();
            PortResponse {
                container_port: port.container_port,
                host_port: port.host_port,
                protocol: port.protocol(),
                addresses,
            }
        };
        Self {
            ports: spec.ports.iter().map(port).collect(),
            restart_policy: Some(spec.restart_policy())
                .filter(|policy| *policy != RestartPolicy::No)
                .map(RestartPolicy::word),
            health_check: spec.health_check.as_ref().map(|check| HealthCheckResponse {
                command: &check.command,
                interval: check.interval_s,
                timeout: check.timeout_s,
                retries: check.retries,
                start_period: check.start_period_s,
            }),
            health: serving.and_then(|serving| serving.health.map(|_| serving.health().word())),
            replicas: spec.replicas,
            running_replicas: spec.replicas.map(|_| serving.map_or(0, |serving| serving.running)),
            stop_timeout: spec.stop_timeout_s,
            registry_username: spec.registry.as_ref().map(|login| login.username.as_str()),
            exit_code: container.exit_code,
        }
    }
}

/// Returns the fields as a patch finds them. The login is left out, because its password is never shown.
pub(super) fn document(spec: &ContainerSpec) -> [(&'static str, Value); 6] {
    let number = |number: u32| Value::Integer(number.into());
    let port = |port: &Port| {
        Value::Map(vec![
            ("container_port".to_owned(), number(port.container_port)),
            ("host_port".to_owned(), number(port.host_port)),
            ("protocol".to_owned(), Value::Text(port.protocol().to_owned())),
        ])
    };
    let check = match &spec.health_check {
        None => Value::Null,
        Some(HealthCheck { command, interval_s, timeout_s, retries, start_period_s }) => Value::Map(vec![
            ("interval".to_owned(), number(*interval_s)),
            ("timeout".to_owned(), number(*timeout_s)),
            ("retries".to_owned(), number(*retries)),
            ("start_period".to_owned(), number(*start_period_s)),
            ("command".to_owned(), Value::Text(command.clone())),
        ]),
    };
    [
        ("ports", Value::List(spec.ports.iter().map(port).collect())),
        ("restart_policy", Value::text(Some(spec.restart_policy().word()))),
        ("health_check", check),
        ("replicas", Value::number(spec.replicas)),
        ("stop_timeout", Value::number(spec.stop_timeout_s)),
        ("registry", Value::Null),
    ]
}

/// Adds the fields to a spec.
pub(super) fn read(fields: &mut Fields, spec: ContainerSpec) -> ContainerSpec {
    let word = fields.choice("restart_policy", &["no", "on-failure", "always", "unless-stopped"]).some();
    let restart_policy = match word.as_deref() {
        None | Some("no") => RestartPolicy::No,
        Some("on-failure") => RestartPolicy::OnFailure,
        Some(_) => RestartPolicy::Always,
    };
    let replicas = fields.exact_integer("replicas", 1, MAX_REPLICAS).some().filter(|count| *count > 1);
    if replicas.is_some() && spec.volumes.iter().any(|volume| volume.name.is_none()) {
        fields.add_error("replicas can share only volumes that have a name");
    }
    ContainerSpec {
        ports: fields.objects("ports", MAX_PORTS, read_port).or(Vec::new()),
        restart_policy: restart_policy.into(),
        health_check: fields.object("health_check", read_health_check),
        replicas,
        stop_timeout_s: fields.exact_integer("stop_timeout", 1, MAX_STOP_TIMEOUT_S).some(),
        registry: fields.object("registry", read_login),
        ..spec
    }
}

fn read_port(fields: &mut Fields) -> Port {
    let is_given = fields.has("container_port");
    let container_port = fields.exact_integer("container_port", 1, PORT_MAX);
    Port {
        container_port: fields.mandatory("container_port", container_port, is_given),
        host_port: fields.exact_integer("host_port", 1, PORT_MAX).or(0),
        udp: fields.choice("protocol", &["tcp", "udp"]).some().is_some_and(|protocol| protocol == "udp"),
        // Set when the host port is reserved.
        count: 0,
    }
}

fn read_health_check(fields: &mut Fields) -> HealthCheck {
    let command = fields.required_within("command", CHECK_COMMAND_MAX);
    if !command.is_empty() && command.trim().is_empty() {
        fields.add_error("command must not be blank");
    }
    HealthCheck {
        command,
        interval_s: fields.exact_integer("interval", 1, DAY_S).or(10),
        timeout_s: fields.exact_integer("timeout", 1, DAY_S).or(10),
        retries: fields.exact_integer("retries", 1, 100).or(3),
        start_period_s: fields.exact_integer("start_period", 0, DAY_S).or(0),
    }
}

fn read_login(fields: &mut Fields) -> RegistryLogin {
    RegistryLogin {
        username: fields.required("username"),
        password: fields.required_within("password", PASSWORD_MAX),
    }
}
