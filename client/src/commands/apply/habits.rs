//! The forms that users of Compose and of the flags write. Each is read, or gets a message with the right form.

use serde_json::{Value, json};

use super::{
    diff::entries,
    read::{Entry, Mistake},
};
use crate::commands::{container::create::parse_volume, serving::parse_port};

/// The lists whose items may be written as the value of their flag.
pub(super) const SHORT_FORMS: [&str; 2] = ["ports", "volumes"];
pub(super) const COMPOSE_FILE: &str = "this is a file of Docker Compose; write its services as `clusters: [{name: NAME, \
                                       cluster_template_id: TEMPLATE, containers: [{name: SERVICE, image: IMAGE}]}]`";
const OPERATORS: [&str; 8] = ["&&", "||", "|", ";", "&", ">", ">>", "<"];

/// Returns the right form for a key of Compose.
pub(super) fn advice(key: &str) -> Option<&'static str> {
    Some(match key {
        "restart" => "write restart_policy",
        "healthcheck" => "write `health_check: {command: …}`",
        "test" => "write command, without CMD",
        "mem_limit" => "write memory",
        "container_name" => "write name",
        "stop_grace_period" => "write stop_timeout",
        "deploy" | "scale" => "write replicas, cpus and memory beside the image",
        "depends_on" => "containers start in the order of the file, so put this one after those",
        "networks" | "links" | "expose" => "the containers of a cluster reach each other by name without it",
        "build" => "build and push the image first, and name it in image",
        _ => return None,
    })
}

/// Reads an item of one of the [`SHORT_FORMS`] with the parser of its flag.
pub(super) fn short_item(list: &str, text: &str) -> Result<Value, String> {
    let mut item = if list == "ports" { parse_port(text)? } else { parse_volume(text)? };
    if let Value::Object(fields) = &mut item {
        fields.retain(|_, value| !value.is_null());
    }
    // A flag leaves the types of its further fields to the API.
    for name in ["size", "read_only"] {
        if let Some(text) = item[name].as_str() {
            item[name] = serde_json::from_str(text).map_err(|_| format!("has an invalid {name}"))?;
        }
    }
    Ok(item)
}

/// Fails if `--volume` would take a part of this path for a source or a mode.
pub(super) fn check_mount_path(path: &str) -> Result<(), String> {
    let flag = parse_volume(&path.replace(',', "_"))?;
    if flag["name"].is_null() && flag["read_only"].is_null() {
        return Ok(());
    }
    Err("must be only the path in the container; give name and read_only as fields of their own".to_owned())
}

/// Converts a size with a fraction, such as `1.5g`, to the next smaller unit. The API checks all others.
pub(super) fn memory(text: &str) -> String {
    let lower = text.to_ascii_lowercase();
    let convert = || {
        let size = lower.strip_suffix('b').filter(|rest| rest.ends_with(['k', 'm', 'g'])).unwrap_or(&lower);
        let (number, unit) = size.split_at_checked(size.len().checked_sub(1)?)?;
        let Some((whole, fraction)) = number.split_once('.') else {
            return (size != lower).then(|| size.to_owned());
        };
        let smaller = [("g", 'm'), ("m", 'k')].into_iter().find(|(larger, _)| *larger == unit)?.1;
        let digits: u64 = format!("{whole}{fraction}").parse().ok()?;
        let scale = 10_u64.checked_pow(fraction.len().try_into().ok()?)?;
        Some(format!("{}{smaller}", digits.checked_mul(1024)? / scale))
    };
    convert().unwrap_or_else(|| text.to_owned())
}

/// Whether the whole value is a variable as a shell writes it, such as `$PASSWORD`.
fn is_bare_variable(value: &str) -> bool {
    value.strip_prefix('$').is_some_and(super::variables::is_name)
}

/// Warns of the values of a container that are valid, but that Compose or a shell would read otherwise.
pub(super) fn warnings(container: &Entry, has_variables: bool) -> Vec<Mistake> {
    let mut warnings = Vec::new();
    let mut warn = |field, cause| warnings.push(Mistake { line: container.line(field), cause });
    for field in ["command", "entrypoint"] {
        let words = container.value[field].as_str().and_then(shlex::split).unwrap_or_default();
        if let Some(operator) = words.iter().find(|word| OPERATORS.contains(&word.as_str())) {
            warn(field, format!("no shell runs {field}, so {operator} is an argument; write sh -c '…'"));
        }
    }
    let password = json!({"password": container.value["registry"]["password"]});
    for (field, values) in [("environment", &container.value["environment"]), ("registry", &password)] {
        for (name, value) in entries(values) {
            let value = value.as_str().unwrap_or_default();
            if has_variables && is_bare_variable(value) {
                warn(
                    field,
                    format!("the value of {name} is taken as it is; for a variable, write ${{NAME}}"),
                );
            } else if !has_variables && (value.contains("${") || is_bare_variable(value)) {
                let remedy = "for a variable, write ${NAME} in a file with `version: 2`";
                warn(field, format!("the value of {name} is taken as it is; {remedy}"));
            } else if value.replace("$${", "").contains("$$") {
                warn(
                    field,
                    format!(
                        "the value of {name} keeps both signs of $$, unlike in Compose; for one, write $"
                    ),
                );
            }
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_can_be_combined() {
        assert_eq!(crate::parse_duration("1m30s"), Ok(std::time::Duration::from_secs(90)));
        assert!(["-1m", "1d2", "soon"].iter().all(|text| crate::parse_duration(text).is_err()));
    }

    #[test]
    fn a_size_keeps_its_meaning() {
        let sizes = ["1.5g", "0.5G", "1.25mb", "512MB", "64m", "8388608", "4b", "1.5", "1.5t", "é"];
        assert_eq!(
            sizes.map(memory),
            ["1536m", "512m", "1280k", "512m", "64m", "8388608", "4b", "1.5", "1.5t", "é"]
        );
    }
}
