//! Validates a new manifest and extracts the fields that are stored beside its text.

use std::collections::BTreeMap;

use model::workload::{WorkloadKind, WorkloadSpec};
use serde_json::{Value, json};

use crate::{Error, fail, parse::parse};

/// The only version that these objects have ever had.
const VERSION: &str = "v1";
/// The default namespace.
const NAMESPACE: &str = "default";
/// The longest name: that of a DNS subdomain.
const NAME_MAX: usize = 253;
/// The name that Kubernetes Services gave unnamed ports in 2015.
const PORT_NAME: &str = "k8s-service";
/// The most characters of a manifest that an error repeats.
const QUOTED_MAX: usize = 200;

/// Validates a manifest of this `kind` and returns the spec to store. `url` is its source, if it was
/// downloaded.
///
/// # Errors
/// Fails if the manifest is malformed, is of another kind, or lacks a required field.
pub fn spec(kind: WorkloadKind, text: &str, url: Option<String>) -> Result<WorkloadSpec, Error> {
    let root = Value::Object(parse(text)?);
    if root.pointer("/metadata/name").is_none() && root.pointer("/metadata/generateName").is_some() {
        return fail(
            "metadata.generateName is not supported, because a workload is addressed by its name; set \
             metadata.name",
        );
    }
    expect_value(&root, "/kind", kind.word())?;
    expect_value(&root, "/apiVersion", VERSION)?;
    let namespace = match root.pointer("/metadata/namespace") {
        None | Some(Value::Null) => NAMESPACE.to_owned(),
        Some(Value::String(name)) if name.is_empty() => NAMESPACE.to_owned(),
        Some(_) => text_at(&root, "/metadata/namespace")?,
    };
    let mut spec = WorkloadSpec {
        kind: kind.into(),
        name: text_at(&root, "/metadata/name")?,
        namespace,
        manifest: text.to_owned(),
        manifest_url: url,
        labels: texts_at(&root, "/metadata/labels")?,
        ..WorkloadSpec::default()
    };
    validate_name(&spec.name, "metadata.name", NAME_MAX, |byte| byte == b'.')?;
    validate_name(&spec.namespace, "metadata.namespace", 63, |_| false)?;
    match kind {
        WorkloadKind::Pod => spec.images = images(&root, "/spec/containers")?,
        WorkloadKind::Service => {
            spec.ports = ports(&root)?;
            spec.selector = texts_at(&root, "/spec/selector")?;
        }
        WorkloadKind::ReplicationController => {
            spec.images = images(&root, "/spec/template/spec/containers")?;
            spec.selector = texts_at(&root, "/spec/selector")?;
            spec.labels = texts_at(&root, "/spec/template/metadata/labels")?;
            spec.replicas = replicas(&root)?;
            if spec.labels.is_empty() {
                return fail(
                    "a replication controller needs spec.template.metadata.labels, which are also its \
                     default spec.selector",
                );
            }
        }
    }
    Ok(spec)
}

/// The beginning of the first line, for an error message.
fn excerpt(text: &impl ToString) -> String {
    text.to_string().chars().take_while(|char| *char != '\n').take(QUOTED_MAX).collect()
}

/// Converts a JSON pointer to a dotted field path.
fn field_path(pointer: &str) -> String {
    pointer.trim_start_matches('/').replace('/', ".")
}

/// Fails if a field is present and differs from `word`.
fn expect_value(root: &Value, pointer: &str, word: &str) -> Result<(), Error> {
    match root.pointer(pointer) {
        None | Some(Value::Null) => Ok(()),
        Some(Value::String(found)) if found == word => Ok(()),
        Some(found) => {
            fail(format!("{} of the manifest is {}, not {word}", field_path(pointer), excerpt(found)))
        }
    }
}

fn text_at(root: &Value, pointer: &str) -> Result<String, Error> {
    match root.pointer(pointer) {
        Some(Value::String(text)) => Ok(text.clone()),
        Some(_) => {
            fail(format!("{} of the manifest must be a string; write it in quotes", field_path(pointer)))
        }
        None => fail(format!("the manifest has no {}", field_path(pointer))),
    }
}

/// Reads an optional map of strings. Like Kubernetes, it rejects values that YAML parses as numbers or
/// booleans.
fn texts_at(root: &Value, pointer: &str) -> Result<BTreeMap<String, String>, Error> {
    let map = match root.pointer(pointer) {
        None | Some(Value::Null) => return Ok(BTreeMap::new()),
        Some(Value::Object(map)) => map,
        Some(_) => return fail(format!("{} of the manifest must be a mapping", field_path(pointer))),
    };
    map.iter()
        .map(|(key, value)| match value {
            Value::String(text) => Ok((key.clone(), text.clone())),
            Value::Object(_) | Value::Array(_) if pointer == "/spec/selector" => fail(
                "spec.selector of the manifest must map labels to values; matchLabels and matchExpressions \
                 are not valid for this kind",
            ),
            _ => fail(format!(
                "{}.{} of the manifest must be a string; write it in quotes",
                field_path(pointer),
                excerpt(key)
            )),
        })
        .collect()
}

fn list_at<'a>(root: &'a Value, pointer: &str) -> Result<&'a [Value], Error> {
    match root.pointer(pointer) {
        Some(Value::Array(list)) if !list.is_empty() => Ok(list),
        Some(Value::Object(_)) => fail(format!(
            "{} of the manifest must be a list; start each item with \"- \"",
            field_path(pointer)
        )),
        _ => fail(format!("the manifest needs at least one of {}", field_path(pointer))),
    }
}

fn images(root: &Value, pointer: &str) -> Result<Vec<String>, Error> {
    let image = |container: &Value| match container.get("image") {
        Some(Value::String(image)) if !image.is_empty() => Ok(image.clone()),
        Some(Value::Number(_) | Value::Bool(_)) => {
            fail(format!("an image in {} must be a string; write it in quotes", field_path(pointer)))
        }
        _ => fail(format!("one of {} in the manifest has no image", field_path(pointer))),
    };
    list_at(root, pointer)?.iter().map(image).collect()
}

fn ports(root: &Value) -> Result<Vec<String>, Error> {
    let is = |pointer, word: &str| root.pointer(pointer).is_some_and(|value| value == word);
    let dns_only =
        is("/spec/clusterIP", "None") || is("/spec/clusterIPs/0", "None") || is("/spec/type", "ExternalName");
    if dns_only
        && root
            .pointer("/spec/ports")
            .is_none_or(|ports| ports.is_null() || ports.as_array().is_some_and(Vec::is_empty))
    {
        return Ok(Vec::new());
    }
    let port = |port: &Value| {
        let Value::Object(port) = port else {
            return fail("each item of spec.ports must be a mapping, such as {port: 80}");
        };
        if !port.get("port").and_then(Value::as_u64).is_some_and(|number| (1..=65_535).contains(&number)) {
            return fail("each item of spec.ports needs a port: a number from 1 to 65535, without quotes");
        }
        let mut port = port.clone();
        port.entry("name").or_insert_with(|| json!(PORT_NAME));
        port.entry("protocol").or_insert_with(|| json!("TCP"));
        Ok(Value::Object(port).to_string())
    };
    list_at(root, "/spec/ports")?.iter().map(port).collect()
}

fn replicas(root: &Value) -> Result<Option<u32>, Error> {
    match root.pointer("/spec/replicas") {
        None | Some(Value::Null) => Ok(None),
        Some(number) => match number.as_u64().and_then(|number| u32::try_from(number).ok()) {
            Some(number) => Ok(Some(number)),
            None => fail("spec.replicas of the manifest must be a whole number of 0 or more, without quotes"),
        },
    }
}

/// Validates a Kubernetes name: lowercase letters, digits, inner dashes, and the characters that `besides`
/// accepts.
fn validate_name(name: &str, what: &str, max: usize, besides: fn(u8) -> bool) -> Result<(), Error> {
    let edge = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let inner = |byte: u8| edge(byte) || byte == b'-' || besides(byte);
    let bytes = name.as_bytes();
    let ends = bytes.first().copied().is_some_and(edge) && bytes.last().copied().is_some_and(edge);
    if ends && bytes.len() <= max && bytes.iter().copied().all(inner) {
        return Ok(());
    }
    let name = excerpt(&name.escape_default());
    fail(format!(
        "{what} \"{name}\" is not a valid name: use up to {max} lowercase letters, digits and inner dashes"
    ))
}

#[cfg(test)]
mod fuzz;

#[cfg(test)]
mod tests {
    use model::workload::MANIFEST_MAX;

    use super::*;
    use crate::object;

    const POD: &str = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: web\n  labels: {name: web}\nspec:\n  \
                       containers:\n  - {name: web, image: nginx}\n";

    fn parse_error_of(kind: WorkloadKind, text: &str) -> String {
        spec(kind, text, None).unwrap_err().to_string()
    }

    #[test]
    fn yaml_and_json_give_the_same_manifest() {
        let yaml = spec(WorkloadKind::Pod, POD, None).unwrap();
        let text = Value::Object(object(POD).unwrap()).to_string();
        let json = spec(WorkloadKind::Pod, &text, None).unwrap();
        assert_eq!(
            WorkloadSpec { manifest: String::new(), ..yaml.clone() },
            WorkloadSpec { manifest: String::new(), ..json }
        );
        assert_eq!(
            (yaml.name.as_str(), yaml.namespace.as_str(), yaml.images.as_slice()),
            ("web", "default", ["nginx".to_owned()].as_slice())
        );
        assert_eq!(yaml.labels.get("name").map(String::as_str), Some("web"));
    }

    #[test]
    fn each_kind_has_required_fields() {
        let service = r#"{"metadata": {"name": "s"},
            "spec": {"ports": [{"port": 88, "targetPort": 6379}], "selector": {"a": "b"}}}"#;
        let service = spec(WorkloadKind::Service, service, Some("http://h/s".to_owned())).unwrap();
        assert_eq!(service.ports, [r#"{"port":88,"targetPort":6379,"name":"k8s-service","protocol":"TCP"}"#]);
        assert_eq!(service.manifest_url.as_deref(), Some("http://h/s"));
        let rc = "metadata: {name: r}\nspec:\n  replicas: 20\n  selector: {a: b}\n  template:\n    \
                  metadata: {labels: {a: b}}\n    spec: {containers: [{image: i}]}\n";
        let rc = spec(WorkloadKind::ReplicationController, rc, None).unwrap();
        assert_eq!(
            (rc.replicas, rc.images.as_slice(), rc.labels.len()),
            (Some(20), ["i".to_owned()].as_slice(), 1)
        );
        for (kind, text, field_path) in [
            (WorkloadKind::Pod, "[1, 2]", "must be a mapping"),
            (WorkloadKind::Pod, "{\"a\": ", "not valid JSON"),
            (WorkloadKind::Pod, "a: [", "not valid YAML: line 1"),
            (WorkloadKind::Pod, "a: 1\n---\nb: 2\n", "one object per request"),
            (WorkloadKind::Pod, "metadata: {generateName: a-}", "generateName"),
            (WorkloadKind::Pod, "metadata: {name: a}\nspec: {containers: {image: i}}", "must be a list"),
            (WorkloadKind::Pod, "spec: {containers: [{image: i}]}", "no metadata.name"),
            (WorkloadKind::Pod, "metadata: {name: 5}", "must be a string"),
            (WorkloadKind::Pod, "metadata: {name: a}", "spec.containers"),
            (WorkloadKind::Pod, "metadata: {name: a}\nspec: {containers: [{name: c}]}", "no image"),
            (
                WorkloadKind::Pod,
                "metadata: {name: A_b}\nspec: {containers: [{image: i}]}",
                "not a valid name",
            ),
            (
                WorkloadKind::Pod,
                "metadata: {name: a, namespace: a.b}\nspec: {containers: [{image: i}]}",
                "metadata.namespace",
            ),
            (WorkloadKind::Pod, "metadata: {name: a, labels: {version: 1}}", "quotes"),
            (WorkloadKind::Service, "kind: Pod\nmetadata: {name: a}", "not Service"),
            (WorkloadKind::Pod, "apiVersion: v1beta3\nmetadata: {name: a}", "not v1"),
            (WorkloadKind::Service, "metadata: {name: a}\nspec: {ports: [{port: 0}]}", "1 to 65535"),
            (WorkloadKind::Service, "metadata: {name: a}\nspec: {ports: []}", "spec.ports"),
            (
                WorkloadKind::ReplicationController,
                "metadata: {name: a}\nspec: {template: {spec: {containers: [{image: i}]}}}",
                "spec.selector",
            ),
        ] {
            assert!(
                parse_error_of(kind, text).contains(field_path),
                "{text}: {}",
                parse_error_of(kind, text)
            );
        }
    }

    #[test]
    fn oversized_or_deep_manifests_are_refused() {
        assert!(object(&"a".repeat(MANIFEST_MAX + 1)).is_err());
        assert!(object(&format!("{{\"a\":{}", "[".repeat(100_000))).is_err());
        assert!(object(&"[".repeat(100_000)).is_err());
        let laughs = (1..12).fold("a0: &a0 [x, x, x, x, x, x, x, x]\n".to_owned(), |text, number| {
            let before = format!("*a{}, ", number - 1).repeat(8);
            format!("{text}a{number}: &a{number} [{}]\n", before.trim_end_matches(", "))
        });
        assert!(object(&laughs).is_err());
        let long = "x".repeat(100_000);
        assert!(object(&format!("a: &a {long}\nb: [{}]", "*a, ".repeat(90))).is_err());
        for text in [
            format!("kind: {long}"),
            format!(r#"{{"metadata": {{"name": "a", "labels": {{"{long}": 1}}}}}}"#),
        ] {
            assert!(parse_error_of(WorkloadKind::Pod, &text).len() < 2 * QUOTED_MAX);
        }
    }
}
