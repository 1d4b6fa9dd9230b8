//! The checks of a new manifest, and the fields that are stored beside its text.

use std::collections::BTreeMap;

use model::workload::{WorkloadKind, WorkloadWish};
use serde_json::{Value, json};

use crate::{Error, parse::parse, wrong};

/// The only version that these objects have ever had.
const VERSION: &str = "v1";
/// Where they are when a manifest does not say.
const NAMESPACE: &str = "default";
/// The longest name: that of a DNS subdomain.
const NAME_MAX: usize = 253;
/// What Kubernetes Services called a port without a name in 2015.
const PORT_NAME: &str = "k8s-service";
/// The most characters of a manifest that an error repeats.
const QUOTED_MAX: usize = 200;

/// What is kept of a manifest that asks for this kind of thing; `url`: where it came from, if it was fetched.
///
/// # Errors
/// It is none, or one of something else, or it lacks what must be in it.
pub fn wish(kind: WorkloadKind, text: &str, url: Option<String>) -> Result<WorkloadWish, Error> {
    let whole = Value::Object(parse(text)?);
    if whole.pointer("/metadata/name").is_none() && whole.pointer("/metadata/generateName").is_some() {
        return wrong("metadata.generateName is not supported, because a workload is addressed by its name; set metadata.name");
    }
    said(&whole, "/kind", kind.word())?;
    said(&whole, "/apiVersion", VERSION)?;
    let namespace = match whole.pointer("/metadata/namespace") {
        None | Some(Value::Null) => NAMESPACE.to_owned(),
        Some(Value::String(name)) if name.is_empty() => NAMESPACE.to_owned(),
        Some(_) => text_at(&whole, "/metadata/namespace")?,
    };
    let mut wish = WorkloadWish {
        kind: kind.into(),
        name: text_at(&whole, "/metadata/name")?,
        namespace,
        manifest: text.to_owned(),
        manifest_url: url,
        labels: texts_at(&whole, "/metadata/labels")?,
        ..WorkloadWish::default()
    };
    fits(&wish.name, "metadata.name", NAME_MAX, |byte| byte == b'.')?;
    fits(&wish.namespace, "metadata.namespace", 63, |_| false)?;
    match kind {
        WorkloadKind::Pod => wish.images = images(&whole, "/spec/containers")?,
        WorkloadKind::Service => {
            wish.ports = ports(&whole)?;
            wish.selector = texts_at(&whole, "/spec/selector")?;
        }
        WorkloadKind::ReplicationController => {
            wish.images = images(&whole, "/spec/template/spec/containers")?;
            wish.selector = texts_at(&whole, "/spec/selector")?;
            wish.labels = texts_at(&whole, "/spec/template/metadata/labels")?;
            wish.replicas = replicas(&whole)?;
            if wish.labels.is_empty() {
                return wrong("a replication controller needs spec.template.metadata.labels, which are also its default spec.selector");
            }
        }
    }
    Ok(wish)
}

/// The beginning of the first line, for an error message.
fn excerpt(text: &impl ToString) -> String {
    text.to_string().chars().take_while(|char| *char != '\n').take(QUOTED_MAX).collect()
}

/// A pointer as people write it.
fn words(pointer: &str) -> String {
    pointer.trim_start_matches('/').replace('/', ".")
}

/// Refuses another word than this one, but not that there is none.
fn said(whole: &Value, pointer: &str, word: &str) -> Result<(), Error> {
    match whole.pointer(pointer) {
        None | Some(Value::Null) => Ok(()),
        Some(Value::String(found)) if found == word => Ok(()),
        Some(found) => wrong(format!("{} of the manifest is {}, not {word}", words(pointer), excerpt(found))),
    }
}

fn text_at(whole: &Value, pointer: &str) -> Result<String, Error> {
    match whole.pointer(pointer) {
        Some(Value::String(text)) => Ok(text.clone()),
        Some(_) => wrong(format!("{} of the manifest must be a string; write it in quotes", words(pointer))),
        None => wrong(format!("the manifest has no {}", words(pointer))),
    }
}

/// A mapping from texts to texts, which may be absent. A number or a word that YAML reads as something else is what Kubernetes refuses, too.
fn texts_at(whole: &Value, pointer: &str) -> Result<BTreeMap<String, String>, Error> {
    let map = match whole.pointer(pointer) {
        None | Some(Value::Null) => return Ok(BTreeMap::new()),
        Some(Value::Object(map)) => map,
        Some(_) => return wrong(format!("{} of the manifest must be a mapping", words(pointer))),
    };
    map.iter()
        .map(|(key, value)| match value {
            Value::String(text) => Ok((key.clone(), text.clone())),
            Value::Object(_) | Value::Array(_) if pointer == "/spec/selector" => wrong(
                "spec.selector of the manifest must map labels to values; matchLabels and matchExpressions are not valid for this kind",
            ),
            _ => wrong(format!("{}.{} of the manifest must be a string; write it in quotes", words(pointer), excerpt(key))),
        })
        .collect()
}

fn list_at<'a>(whole: &'a Value, pointer: &str) -> Result<&'a [Value], Error> {
    match whole.pointer(pointer) {
        Some(Value::Array(list)) if !list.is_empty() => Ok(list),
        Some(Value::Object(_)) => wrong(format!("{} of the manifest must be a list; start each item with \"- \"", words(pointer))),
        _ => wrong(format!("the manifest needs at least one of {}", words(pointer))),
    }
}

fn images(whole: &Value, pointer: &str) -> Result<Vec<String>, Error> {
    let image = |container: &Value| match container.get("image") {
        Some(Value::String(image)) if !image.is_empty() => Ok(image.clone()),
        Some(Value::Number(_) | Value::Bool(_)) => wrong(format!("an image in {} must be a string; write it in quotes", words(pointer))),
        _ => wrong(format!("one of {} in the manifest has no image", words(pointer))),
    };
    list_at(whole, pointer)?.iter().map(image).collect()
}

fn ports(whole: &Value) -> Result<Vec<String>, Error> {
    let is = |pointer, word: &str| whole.pointer(pointer).is_some_and(|value| value == word);
    let dns_only = is("/spec/clusterIP", "None") || is("/spec/clusterIPs/0", "None") || is("/spec/type", "ExternalName");
    if dns_only && whole.pointer("/spec/ports").is_none_or(|ports| ports.is_null() || ports.as_array().is_some_and(Vec::is_empty)) {
        return Ok(Vec::new());
    }
    let port = |port: &Value| {
        let Value::Object(port) = port else { return wrong("each item of spec.ports must be a mapping, such as {port: 80}") };
        if !port.get("port").and_then(Value::as_u64).is_some_and(|number| (1..=65_535).contains(&number)) {
            return wrong("each item of spec.ports needs a port: a number from 1 to 65535, without quotes");
        }
        let mut port = port.clone();
        port.entry("name").or_insert_with(|| json!(PORT_NAME));
        port.entry("protocol").or_insert_with(|| json!("TCP"));
        Ok(Value::Object(port).to_string())
    };
    list_at(whole, "/spec/ports")?.iter().map(port).collect()
}

fn replicas(whole: &Value) -> Result<Option<u32>, Error> {
    match whole.pointer("/spec/replicas") {
        None | Some(Value::Null) => Ok(None),
        Some(number) => match number.as_u64().and_then(|number| u32::try_from(number).ok()) {
            Some(number) => Ok(Some(number)),
            None => wrong("spec.replicas of the manifest must be a whole number of 0 or more, without quotes"),
        },
    }
}

/// A name as Kubernetes has them: small letters, digits and dashes, and whatever `besides` allows.
fn fits(name: &str, what: &str, max: usize, besides: fn(u8) -> bool) -> Result<(), Error> {
    let edge = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let inner = |byte: u8| edge(byte) || byte == b'-' || besides(byte);
    let bytes = name.as_bytes();
    let ends = bytes.first().copied().is_some_and(edge) && bytes.last().copied().is_some_and(edge);
    if ends && bytes.len() <= max && bytes.iter().copied().all(inner) {
        return Ok(());
    }
    let name = excerpt(&name.escape_default());
    wrong(format!("{what} \"{name}\" is not a valid name: use up to {max} lowercase letters, digits and inner dashes"))
}

#[cfg(test)]
mod fuzz;

#[cfg(test)]
mod tests {
    use model::workload::MANIFEST_MAX;

    use super::*;
    use crate::object;

    const POD: &str =
        "apiVersion: v1\nkind: Pod\nmetadata:\n  name: web\n  labels: {name: web}\nspec:\n  containers:\n  - {name: web, image: nginx}\n";

    fn said_of(kind: WorkloadKind, text: &str) -> String {
        wish(kind, text, None).unwrap_err().to_string()
    }

    #[test]
    fn yaml_and_json_say_the_same() {
        let yaml = wish(WorkloadKind::Pod, POD, None).unwrap();
        let text = Value::Object(object(POD).unwrap()).to_string();
        let json = wish(WorkloadKind::Pod, &text, None).unwrap();
        assert_eq!(WorkloadWish { manifest: String::new(), ..yaml.clone() }, WorkloadWish { manifest: String::new(), ..json });
        assert_eq!(
            (yaml.name.as_str(), yaml.namespace.as_str(), yaml.images.as_slice()),
            ("web", "default", ["nginx".to_owned()].as_slice())
        );
        assert_eq!(yaml.labels.get("name").map(String::as_str), Some("web"));
    }

    #[test]
    fn each_kind_needs_what_it_needs() {
        let service = r#"{"metadata": {"name": "s"}, "spec": {"ports": [{"port": 88, "targetPort": 6379}], "selector": {"a": "b"}}}"#;
        let service = wish(WorkloadKind::Service, service, Some("http://h/s".to_owned())).unwrap();
        assert_eq!(service.ports, [r#"{"port":88,"targetPort":6379,"name":"k8s-service","protocol":"TCP"}"#]);
        assert_eq!(service.manifest_url.as_deref(), Some("http://h/s"));
        let rc = "metadata: {name: r}\nspec:\n  replicas: 20\n  selector: {a: b}\n  template:\n    metadata: {labels: {a: b}}\n    spec: {containers: [{image: i}]}\n";
        let rc = wish(WorkloadKind::ReplicationController, rc, None).unwrap();
        assert_eq!((rc.replicas, rc.images.as_slice(), rc.labels.len()), (Some(20), ["i".to_owned()].as_slice(), 1));
        for (kind, text, words) in [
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
            (WorkloadKind::Pod, "metadata: {name: A_b}\nspec: {containers: [{image: i}]}", "not a valid name"),
            (WorkloadKind::Pod, "metadata: {name: a, namespace: a.b}\nspec: {containers: [{image: i}]}", "metadata.namespace"),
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
            assert!(said_of(kind, text).contains(words), "{text}: {}", said_of(kind, text));
        }
    }

    #[test]
    fn what_is_long_or_deep_is_refused_and_not_suffered() {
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
        for text in [format!("kind: {long}"), format!(r#"{{"metadata": {{"name": "a", "labels": {{"{long}": 1}}}}}}"#)] {
            assert!(said_of(WorkloadKind::Pod, &text).len() < 2 * QUOTED_MAX);
        }
    }
}
