//! Reads a container's spec from a create request or a patch.

use std::collections::BTreeMap;

use model::container::ContainerSpec;

use super::{serving, volume};
use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::{Fields, Object, Value},
        patch::{self, Rules},
    },
};

/// The longest command line.
pub(super) const COMMAND_MAX: usize = 65_536;

/// The smallest memory limit that engines accept, in bytes.
const MEMORY_MIN: u64 = 4 << 20;

/// Reads the fields common to create and update. `image_id` is the pre-2015 name of `image`.
pub(super) fn read(fields: &mut Fields, others: ContainerSpec) -> ContainerSpec {
    let image = if fields.has("image_id") && !fields.has("image") { "image_id" } else { "image" };
    let memory = fields.text("memory").some();
    if memory.as_deref().is_some_and(|memory| bytes_of(memory).is_none_or(|bytes| bytes < MEMORY_MIN)) {
        fields.add_error(
            "memory must be a whole number with the unit b, k, m or g, such as 1536m, and 4m at least",
        );
    }
    let millicpus = fields.text("cpus").some().map(|text| millicpus(&text));
    if millicpus == Some(None) {
        fields.add_error("cpus must be a number from 0.01 to 1024, with at most three decimals");
    }
    ContainerSpec {
        entrypoint: fields.text_within("entrypoint", 1, COMMAND_MAX).some(),
        user: fields.text("user").some(),
        millicpus: millicpus.flatten(),
        name: fields.text("name").or(String::new()),
        image: fields.required(image),
        command: fields.text_within("command", 1, COMMAND_MAX).some(),
        memory,
        environment: fields.dictionary("environment").or(BTreeMap::new()),
        ..others
    }
}

/// The engines give a container no such alias, because a name with a dot could hide a host of the internet.
pub(super) fn warn_of_name(call: &Call<'_>, name: &str) {
    if name.len() > 63 || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
        call.warn(
            "other containers cannot reach it by this name, which needs up to 63 letters, digits, - and _",
        );
    }
}

/// Parses a size such as `512m` into bytes.
fn bytes_of(memory: &str) -> Option<u64> {
    let lower = memory.to_ascii_lowercase();
    let digits = lower.trim_end_matches(|char: char| char.is_ascii_alphabetic());
    let unit = match lower.get(digits.len()..)? {
        "" | "b" => 1,
        "k" => 1 << 10,
        "m" => 1 << 20,
        "g" => 1 << 30,
        _ => return None,
    };
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let number: u64 = digits.parse().ok()?;
    number.checked_mul(unit).filter(|bytes| i64::try_from(*bytes).is_ok())
}

/// Parses a number of CPUs, such as `1.5`, into thousandths.
fn millicpus(text: &str) -> Option<u32> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits = format!("{whole}{fraction:0<3}");
    let is_plain = fraction.len() <= 3 && digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|millicpus| is_plain && (10..=1_024_000).contains(millicpus))
}

pub(super) fn cpus(spec: &ContainerSpec) -> Option<String> {
    spec.millicpus.map(|millicpus| (f64::from(millicpus) / 1000.0).to_string())
}

fn document(spec: &ContainerSpec) -> Object {
    let environment =
        spec.environment.iter().map(|(key, value)| (key.clone(), Value::Text(value.clone()))).collect();
    let fields = [
        ("name", Value::Text(spec.name.clone())),
        ("image", Value::Text(spec.image.clone())),
        ("command", Value::text(spec.command.as_deref())),
        ("memory", Value::text(spec.memory.as_deref())),
        ("entrypoint", Value::text(spec.entrypoint.as_deref())),
        ("user", Value::text(spec.user.as_deref())),
        ("cpus", Value::text(cpus(spec).as_deref())),
        ("environment", Value::Map(environment)),
        ("volumes", volume::document(&spec.volumes)),
    ];
    fields.into_iter().chain(serving::document(spec)).map(|(name, value)| (name.to_owned(), value)).collect()
}

/// Returns `spec` after the patch in `body`.
pub(super) fn patched(spec: &ContainerSpec, body: &[u8], rules: &Rules) -> Result<ContainerSpec, Error> {
    let mut named = Vec::new();
    let mut fields = patch::apply_noting(document(spec), body, rules, &mut named)?;
    let volumes = volume::read_changed(&mut fields, &spec.volumes);
    let new = read(&mut fields, ContainerSpec { volumes, ..spec.clone() });
    let mut new = serving::read(&mut fields, new);
    fields.finish()?;
    if !named.iter().any(|name| name == "registry") {
        // Otherwise a user who may update the container could have the password sent to any host.
        let is_same_host = registry_host(&new.image) == registry_host(&spec.image);
        new.registry = if is_same_host { spec.registry.clone() } else { None };
    }
    Ok(new)
}

/// Returns `None` for Docker's default registry.
pub(super) fn registry_host(image: &str) -> Option<&str> {
    let is_host = |part: &&str| {
        *part == "localhost" || part.contains(|char: char| matches!(char, '.' | ':' | 'A'..='Z'))
    };
    image.split_once('/').map(|(first, _)| first).filter(is_host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpus_are_decimal() {
        assert_eq!(["1.5", ".25", "2", "0.010"].map(millicpus), [1500, 250, 2000, 10].map(Some));
        assert!(
            ["", "0", "0.001", "1.0001", "1,5", "-1", "+1", "1e1", "2000"]
                .iter()
                .all(|text| millicpus(text).is_none())
        );
    }

    #[test]
    fn a_login_stays_only_with_its_registry() {
        let registry =
            Some(model::container::RegistryLogin { username: "u".to_owned(), password: "p".to_owned() });
        let spec = ContainerSpec {
            name: "a".to_owned(),
            image: "r.example/a:1".to_owned(),
            registry,
            ..ContainerSpec::default()
        };
        let rules = Rules { internal: &[], fixed: &[], dictionaries: &[] };
        let change = |image: &str| {
            patched(
                &spec,
                format!(r#"[{{"op":"replace","path":"/image","value":"{image}"}}]"#).as_bytes(),
                &rules,
            )
        };
        assert_eq!(change("r.example/b:2").unwrap().registry, spec.registry);
        assert!(
            ["other.example/a:1", "a:1", "r.example:1/a"]
                .iter()
                .all(|image| change(image).unwrap().registry.is_none())
        );
    }

    #[test]
    fn memory_has_a_unit() {
        for (text, bytes) in [
            ("512m", Some(512 << 20)),
            ("4M", Some(4 << 20)),
            ("4194304", Some(4 << 20)),
            ("4194304b", Some(4 << 20)),
            ("1g", Some(1 << 30)),
        ] {
            assert_eq!(bytes_of(text), bytes, "{text}");
        }
        for bad in [
            "",
            "m",
            "-1m",
            "1t",
            "1mm",
            "1.5g",
            "99999999999999999999g",
            "18446744073709551615k",
            " 1m",
            "1 m",
        ] {
            assert_eq!(bytes_of(bad), None, "{bad}");
        }
    }
}
