//! The flags with which a container hosts a service.

use std::path::PathBuf;

use clap::Args;
use serde_json::{Value, json};

use super::{fields, file_or_stdin};
use crate::{
    Error,
    api::{objects::Container, printable},
    parse_duration,
};

#[derive(Debug, Args)]
pub(super) struct Serving {
    /// Publish a port. Without HOST, a free port from 30000 to 32767 is assigned
    #[arg(long, short, value_name = "[HOST:]PORT[/udp]", value_parser = parse_port)]
    publish: Vec<Value>,
    /// When to start the container again after it has exited [for a new container: no]
    #[arg(long, value_name = "POLICY", value_parser = ["no", "on-failure", "always", "unless-stopped"])]
    restart: Option<String>,
    /// The number of copies to run [for a new container: 1]
    #[arg(long, value_name = "COUNT")]
    replicas: Option<u32>,
    /// A command line that exits with 0 while the container is healthy. A shell runs it if it has shell
    /// syntax
    #[arg(long, value_name = "COMMAND")]
    health_cmd: Option<String>,
    /// The time between two health checks [default: 10s]
    #[arg(long, value_name = "DURATION", value_parser = parse_seconds)]
    health_interval: Option<u64>,
    /// The time limit of one health check [default: 10s]
    #[arg(long, value_name = "DURATION", value_parser = parse_seconds)]
    health_timeout: Option<u64>,
    /// The number of consecutive failures that make the container unhealthy [default: 3]
    #[arg(long, value_name = "COUNT")]
    health_retries: Option<u32>,
    /// The time after a start in which failures do not count
    #[arg(long, value_name = "DURATION", value_parser = parse_seconds)]
    health_start_period: Option<u64>,
    /// The time between SIGTERM and SIGKILL when a replica is stopped or replaced, up to 5m [default: 10s]
    #[arg(long, value_name = "DURATION", value_parser = parse_seconds)]
    stop_timeout: Option<u64>,
    /// Pull the image as this user of its registry
    #[arg(long, value_name = "NAME", requires = "registry_password_file")]
    registry_user: Option<String>,
    /// The file with that user's password; - is standard input
    #[arg(long, value_name = "FILE", requires = "registry_user")]
    registry_password_file: Option<PathBuf>,
}

pub(super) fn parse_port(text: &str) -> Result<Value, String> {
    let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let (host, container) = match ports.split_once(':') {
        Some((host, container)) => (Some(host), container),
        None => (None, ports),
    };
    let number =
        |text: &str| text.parse::<u16>().map_err(|_| "must be a port such as 80, 30080:80 or 53/udp");
    Ok(json!({
        "container_port": number(container)?,
        "host_port": host.map(number).transpose()?,
        "protocol": protocol,
    }))
}

pub(super) fn parse_seconds(text: &str) -> Result<u64, String> {
    let time = parse_duration(text)?;
    if time.subsec_nanos() != 0 {
        return Err("must be whole seconds".to_owned());
    }
    Ok(time.as_secs())
}

impl Serving {
    /// Adds the flags to the body of a create request.
    pub(super) fn add_to(&self, body: &mut Value) -> Result<(), Error> {
        let health_check = json!({
            "command": self.health_cmd,
            "interval": self.health_interval,
            "timeout": self.health_timeout,
            "retries": self.health_retries,
            "start_period": self.health_start_period,
        });
        let has_health_flag =
            health_check.as_object().into_iter().flatten().any(|(_, value)| !value.is_null());
        let mut registry = Value::Null;
        if let Some(file) = &self.registry_password_file {
            let password = input::read_password(file_or_stdin(file)).map_err(Error::unreadable)?;
            registry = json!({"username": self.registry_user, "password": password.as_str()});
        }
        body["ports"] = json!(fields::unless_empty(&self.publish));
        body["restart_policy"] = json!(self.restart);
        body["replicas"] = json!(self.replicas);
        body["health_check"] = if has_health_flag { health_check } else { Value::Null };
        body["stop_timeout"] = json!(self.stop_timeout);
        body["registry"] = registry;
        Ok(())
    }
}

/// An update takes the command from the container's present check, so clap cannot require it.
pub(super) fn require_health_command(check: &Value) -> Result<(), Error> {
    if check.is_object() && check["command"].is_null() {
        return Err(Error::Usage("the container has no health check; give --health-cmd too".to_owned()));
    }
    Ok(())
}

/// Returns `ADDRESS->PORT/PROTOCOL` for each published address of a container.
pub(super) fn addresses(container: &Container) -> Vec<String> {
    let mut addresses = Vec::new();
    for port in &container.ports {
        for address in &port.addresses {
            addresses.push(printable(&format!("{address}->{}/{}", port.container_port, port.protocol)));
        }
    }
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_part_of_a_port_or_a_duration_is_dropped() {
        assert_eq!(
            parse_port("30080:80/udp").unwrap(),
            json!({"container_port": 80, "host_port": 30080, "protocol": "udp"})
        );
        for text in ["", ":80", "80:", "127.0.0.1:8080:80", "80-90", "65536", "80 "] {
            assert!(parse_port(text).is_err(), "{text}");
        }
        assert_eq!((parse_seconds("1m"), parse_seconds("1500ms").is_err()), (Ok(60), true));
    }
}
