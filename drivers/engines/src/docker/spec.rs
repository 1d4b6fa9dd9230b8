//! Converts a container spec to a Docker create request.
//!
//! A command line is split into words with a POSIX shell's quoting rules, but nothing is expanded. Variables,
//! globs and pipes need `sh -c '…'`.

use std::collections::{BTreeMap, HashMap};

use bollard::models::{
    ContainerCreateBody, EndpointSettings, HostConfig, NetworkingConfig, PortBinding, PortMap,
    RestartPolicyNameEnum as Restart,
};
use drivers_core::{DesiredContainer, Error, Mark, mark};
use model::container::RestartPolicy;

use crate::docker::{health_check, volumes};

/// Returns the labels of a new container or service.
pub fn labels(mark: &Mark, desired: &DesiredContainer) -> HashMap<String, String> {
    let own = [(mark::CONTAINER, desired.id.to_string()), (mark::NAME, desired.spec.name.clone())];
    let mut labels = Vec::from(mark.labels());
    labels.extend(own);
    if desired.spec.serves() {
        labels.push((mark::REPLICAS, desired.spec.replica_count().to_string()));
    }
    if desired.spec.version != 0 {
        labels.push((mark::VERSION, desired.spec.version.to_string()));
    }
    labels.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

/// Lets the network's other containers resolve the name. One with a dot is left out, because it could hide a
/// host of the internet.
pub(crate) fn aliases(name: &str) -> Option<Vec<String>> {
    let is_label = (1..=63).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    is_label.then(|| vec![name.to_owned()])
}

fn attachment(name: &str, network: &str) -> Option<NetworkingConfig> {
    let endpoint = EndpointSettings { aliases: Some(aliases(name)?), ..EndpointSettings::default() };
    Some(NetworkingConfig { endpoints_config: Some([(network.to_owned(), endpoint)].into()) })
}

pub(crate) fn nano_cpus(millicpus: u32) -> i64 {
    i64::from(millicpus) * 1_000_000
}

fn port_bindings(desired: &DesiredContainer, replica: u32) -> PortMap {
    let mut bindings = PortMap::new();
    for port in &desired.spec.ports {
        let host_ip = desired.publish_address.map(|address| address.to_string());
        let binding = PortBinding { host_ip, host_port: Some((port.host_port + replica).to_string()) };
        bindings
            .entry(format!("{}/{}", port.container_port, port.protocol()))
            .or_default()
            .get_or_insert_default()
            .push(binding);
    }
    bindings
}

/// Builds the body of the create request for one replica.
pub(crate) fn body(
    mark: &Mark,
    desired: &DesiredContainer,
    replica: u32,
    network: Option<&str>,
) -> Result<ContainerCreateBody, Error> {
    let spec = &desired.spec;
    let cmd = spec.command.as_deref().map(split_command).transpose()?.filter(|words| !words.is_empty());
    let memory = spec.memory.as_deref().map(bytes).transpose()?;
    let mut labels = labels(mark, desired);
    if replica > 0 {
        labels.insert(mark::REPLICA.to_owned(), replica.to_string());
    }
    let ports = Some(port_bindings(desired, replica)).filter(|ports| !ports.is_empty());
    let restart = match spec.restart_policy() {
        RestartPolicy::No => None,
        RestartPolicy::OnFailure => Some(Restart::ON_FAILURE),
        // Docker's `always` also starts a stopped container when the engine restarts.
        RestartPolicy::Always => Some(Restart::UNLESS_STOPPED),
    };
    Ok(ContainerCreateBody {
        hostname: Some(desired.id.to_string()),
        image: Some(image(&spec.image)?),
        cmd,
        // Docker drops the image's entrypoint for one empty word.
        entrypoint: spec.entrypoint.as_deref().map(split_command).transpose()?,
        user: spec.user.clone(),
        stop_timeout: spec.stop_timeout_s.map(i64::from),
        env: Some(environment(&spec.environment)?),
        labels: Some(labels),
        exposed_ports: ports.as_ref().map(|ports| ports.keys().cloned().collect()),
        healthcheck: spec.health_check.as_ref().map(health_check::config).transpose()?,
        networking_config: network.and_then(|network| attachment(&spec.name, network)),
        host_config: Some(HostConfig {
            memory,
            nano_cpus: spec.millicpus.map(nano_cpus),
            port_bindings: ports,
            restart_policy: restart
                .map(|name| bollard::models::RestartPolicy { name: Some(name), maximum_retry_count: None }),
            mounts: Some(volumes::mounts(mark, desired)),
            network_mode: network.map(str::to_owned),
            ..HostConfig::default()
        }),
        ..ContainerCreateBody::default()
    })
}

/// Validates an image reference, and appends `:latest` if it has no tag.
pub fn image(reference: &str) -> Result<String, Error> {
    let known = |byte: u8| byte.is_ascii_alphanumeric() || b"._-/:@".contains(&byte);
    let good =
        (1..=512).contains(&reference.len()) && reference.bytes().all(known) && !reference.contains("..");
    if !good
        || reference.starts_with(['.', '-', '/', ':', '@'])
        || reference.ends_with('/')
        || reference.contains("//")
    {
        return Err(Error::Refused(format!("invalid image name {reference:?}")));
    }
    let last = reference.rsplit('/').next().unwrap_or_default();
    Ok(if last.contains([':', '@']) { reference.to_owned() } else { format!("{reference}:latest") })
}

/// Splits a command line into arguments.
pub fn split_command(line: &str) -> Result<Vec<String>, Error> {
    shlex::split(line).ok_or_else(|| {
        Error::Refused(format!("the command {line:?} has an unclosed quote or a trailing backslash"))
    })
}

/// Parses `<number>[b|k|m|g]` to bytes; the default unit is bytes.
pub fn bytes(text: &str) -> Result<i64, Error> {
    let refused = || {
        Error::Refused(format!("invalid memory size {text:?}; expected an integer followed by b, k, m or g"))
    };
    let digits = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let unit: i64 = match text.strip_prefix(digits).unwrap_or_default().to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "k" => 1 << 10,
        "m" => 1 << 20,
        "g" => 1 << 30,
        _ => return Err(refused()),
    };
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(refused());
    }
    let number: i64 = digits.parse().map_err(|_| refused())?;
    number.checked_mul(unit).ok_or_else(refused)
}

/// Validates an environment variable.
pub fn variable(key: &str, value: &str) -> Result<(), Error> {
    if key.is_empty() || key.contains(['=', '\0']) || value.contains('\0') {
        return Err(Error::Refused(format!(
            "invalid environment variable {key:?}: a name must be non-empty without '=', and NUL is not \
             allowed"
        )));
    }
    Ok(())
}

pub(crate) fn environment(spec: &BTreeMap<String, String>) -> Result<Vec<String>, Error> {
    let mut variables = Vec::new();
    for (key, value) in spec {
        variable(key, value)?;
        variables.push(format!("{key}={value}"));
    }
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_split_as_a_shell_splits_words() {
        assert_eq!(
            split_command(r#"sh -c 'echo "a  b"; echo $X' a\ b "c'd""#).unwrap(),
            ["sh", "-c", r#"echo "a  b"; echo $X"#, "a b", "c'd"]
        );
        assert_eq!(split_command("  ").unwrap(), [""; 0]);
        for bad in ["echo 'a", "echo \"a", "echo a\\"] {
            assert!(matches!(split_command(bad), Err(Error::Refused(_))), "{bad}");
        }
    }

    #[test]
    fn memory_has_four_units() {
        for (text, want) in
            [("0", 0), ("7", 7), ("7b", 7), ("4k", 4096), ("512M", 512 << 20), ("2g", 2 << 30)]
        {
            assert_eq!(bytes(text).unwrap(), want, "{text}");
        }
        for bad in ["", "m", "1.5g", "-1m", "1mm", "1 m", "99999999999g", "99999999999999999999", "1t", "+1m"]
        {
            assert!(matches!(bytes(bad), Err(Error::Refused(_))), "{bad}");
        }
    }

    #[test]
    fn an_image_without_a_tag_means_latest() {
        for (text, want) in [
            ("busybox", "busybox:latest"),
            ("busybox:1", "busybox:1"),
            ("host:5000/a/b", "host:5000/a/b:latest"),
            ("host:5000/a/b:c", "host:5000/a/b:c"),
            ("a@sha256:00", "a@sha256:00"),
        ] {
            assert_eq!(image(text).unwrap(), want);
        }
        for bad in ["", "a b", "../containers", "a/../b", "/a", "a/", "a?b", "a%2f", "-a", "a//b"] {
            assert!(matches!(image(bad), Err(Error::Refused(_))), "{bad}");
        }
    }

    #[test]
    fn an_environment_has_no_equals_sign_in_a_name() {
        let one = |key: &str| environment(&[(key.to_owned(), "v=w".to_owned())].into());
        assert_eq!(one("K").unwrap(), ["K=v=w"]);
        assert!(one("").is_err() && one("a=b").is_err() && one("a\0").is_err());
    }
}
