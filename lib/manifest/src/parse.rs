//! Parses a manifest into its single object, as kubectl and the API server do.

use input::yaml;
use model::workload::MANIFEST_MAX;
use serde_json::{Map, Value};

use crate::{Error, fail};

/// Maps of strings, in which Kubernetes reads null as the empty string.
const STRING_MAPS: [&str; 7] = [
    "/metadata/labels",
    "/metadata/annotations",
    "/spec/selector",
    "/spec/nodeSelector",
    "/spec/template/metadata/labels",
    "/spec/template/metadata/annotations",
    "/spec/template/spec/nodeSelector",
];

/// Parses a stored manifest.
///
/// # Errors
/// The text is too long, is not JSON or YAML, or does not contain exactly one object.
pub fn object(text: &str) -> Result<Map<String, Value>, Error> {
    parse(text).or_else(|error| parse_as_first_release(text).ok_or(error))
}

/// The first release accepted some YAML that kubectl refuses, and the workloads that it stored must keep
/// working.
fn parse_as_first_release(text: &str) -> Option<Map<String, Value>> {
    if text.len() > MANIFEST_MAX {
        return None;
    }
    let budget = serde_saphyr_2::budget! { max_total_scalar_bytes: yaml::EXPANDED_MAX };
    let options = serde_saphyr_2::options! { budget: budget };
    serde_saphyr_2::from_str_with_options(text, options).ok()
}

/// Parses a new manifest.
pub(crate) fn parse(text: &str) -> Result<Map<String, Value>, Error> {
    if text.len() > MANIFEST_MAX {
        return fail(format!("a manifest may have {MANIFEST_MAX} bytes at most"));
    }
    let objects: Vec<Value> =
        documents(text.trim_start_matches('\u{feff}'))?.into_iter().flat_map(list_items).collect();
    let mut object = match <[Value; 1]>::try_from(objects) {
        Ok([object]) => object,
        Err(objects) if objects.is_empty() => return fail("the manifest contains no object"),
        Err(objects) => {
            return fail(format!(
                "the manifest contains {} documents or list items; send one object per request",
                objects.len()
            ));
        }
    };
    apply_defaults(&mut object);
    match object {
        Value::Object(object) => Ok(object),
        _ => fail("the manifest must be a mapping with the keys metadata and spec"),
    }
}

fn documents(text: &str) -> Result<Vec<Value>, Error> {
    let Some(after_brace) = text.trim_start().strip_prefix('{') else { return yaml_documents(text) };
    match serde_json::Deserializer::from_str(text).into_iter().collect::<Result<Vec<Value>, _>>() {
        Ok(mut documents) => {
            for document in &mut documents {
                floats_to_integers(document);
            }
            Ok(documents)
        }
        // Flow-style YAML starts with a brace too. If the text is neither, the first key shows which was
        // meant.
        Err(error) if after_brace.trim_start().starts_with('"') => yaml_documents(text)
            .or_else(|_| fail(format!("the manifest is not valid JSON: {error}{}", input::json_hint(text)))),
        Err(_) => yaml_documents(text),
    }
}

fn yaml_documents(text: &str) -> Result<Vec<Value>, Error> {
    let invalid = |error: yaml::Error| Error(format!("the manifest is not valid YAML: {error}"));
    let documents = yaml::documents(text).map_err(invalid)?;
    for pairs in documents.iter().filter_map(yaml::Node::pairs) {
        // The last duplicate key wins, which would silently drop the first of two concatenated objects.
        let second = |name| pairs.iter().filter(|(key, _)| key.text() == Some(name)).nth(1);
        if let (Some((kind, _)), Some(_)) = (second("kind"), second("metadata")) {
            return fail(format!(
                "the manifest has a second kind on line {}; send one object per request",
                kind.line
            ));
        }
    }
    documents.iter().map(|document| document.to_json().map_err(invalid)).collect()
}

fn floats_to_integers(value: &mut Value) {
    match value {
        Value::Number(number) if number.is_f64() => {
            if let Some(integer) = number.as_f64().and_then(yaml::whole_number) {
                *number = integer.into();
            }
        }
        Value::Array(items) => items.iter_mut().for_each(floats_to_integers),
        Value::Object(map) => map.values_mut().for_each(floats_to_integers),
        _ => {}
    }
}

/// The items of a `List` or `PodList`, as `kubectl get` prints them; otherwise the document itself.
fn list_items(mut document: Value) -> Vec<Value> {
    let is_list = document.get("kind").and_then(Value::as_str).is_some_and(|kind| kind.ends_with("List"));
    match document.get_mut("items") {
        Some(Value::Array(items)) if is_list => {
            std::mem::take(items).into_iter().flat_map(list_items).collect()
        }
        _ => vec![document],
    }
}

/// The defaults of the API server that every engine needs.
fn apply_defaults(object: &mut Value) {
    for pointer in STRING_MAPS {
        let Some(Value::Object(map)) = object.pointer_mut(pointer) else { continue };
        for value in map.values_mut().filter(|value| value.is_null()) {
            *value = "".into();
        }
    }
    let labels =
        object.pointer("/spec/template/metadata/labels").filter(|labels| labels.is_object()).cloned();
    if let (Some(labels), Some(Value::Object(spec))) = (labels, object.get_mut("spec"))
        && spec
            .get("selector")
            .is_none_or(|selector| selector.is_null() || selector.as_object().is_some_and(Map::is_empty))
    {
        spec.insert("selector".to_owned(), labels);
    }
}

#[cfg(test)]
mod tests {
    use model::workload::WorkloadKind;
    use serde_json::json;

    use super::*;
    use crate::spec;

    const POD: &str = "kind: Pod\nmetadata: {name: web}\nspec: {containers: [{image: i}], volumes: \
                       [{secret: {defaultMode: 0400}}]}\n";

    #[test]
    fn every_form_of_a_manifest_gives_the_same_object() {
        let expected = json!({
            "kind": "Pod",
            "metadata": {"name": "web"},
            "spec": {"containers": [{"image": "i"}], "volumes": [{"secret": {"defaultMode": 256}}]},
        });
        let flow = format!("{{{}}}", POD.trim().replace('\n', ", "));
        for text in [
            POD.to_owned(),
            format!("---\n{POD}---\n"),
            format!("# generated\n---\n# empty\n---\n{POD}...\n---\n# end\n"),
            format!("\u{feff}# comment\r\n{}", POD.replace('\n', "\r\n")),
            format!("\u{feff}{expected}"),
            format!("{expected}\n---\n"),
            expected.to_string().replace("256", "256.0"),
            format!("kind: List\nitems: [{flow}]"),
            json!({"kind": "PodList", "items": [expected]}).to_string(),
            flow,
        ] {
            let stored = spec(WorkloadKind::Pod, &text, None)
                .unwrap_or_else(|error| panic!("{text}: {error}"))
                .manifest;
            assert_eq!(Value::Object(object(&stored).unwrap()), expected, "{text}");
        }
    }

    #[test]
    fn a_manifest_has_exactly_one_object() {
        for (text, cause) in [
            ("---\n# nothing\n".to_owned(), "no object"),
            (format!("{POD}---\n{POD}"), "2 documents"),
            ("{\"a\": 1}\n{\"a\": 2}".to_owned(), "2 documents"),
            ("kind: List\nitems: [{}, {}]".to_owned(), "2 documents or list items"),
            (POD.repeat(2), "second kind on line 4"),
        ] {
            assert!(parse(&text).unwrap_err().0.contains(cause), "{text}");
        }
    }

    #[test]
    fn a_manifest_gets_the_defaults_of_kubernetes() {
        for selector in ["", "selector: {}, ", "selector: null, "] {
            let template =
                "template: {metadata: {labels: {app: web, empty: null}}, spec: {containers: [{image: i}]}}";
            let text = format!("metadata: {{name: r, namespace: ''}}\nspec: {{{selector}{template}}}");
            let controller = spec(WorkloadKind::ReplicationController, &text, None).unwrap();
            assert_eq!(
                (&controller.selector, controller.namespace.as_str()),
                (&controller.labels, "default")
            );
            assert_eq!(object(&text).unwrap()["spec"]["selector"], json!({"app": "web", "empty": ""}));
        }
        for body in [
            "{clusterIP: None}",
            "{clusterIPs: [None], ports: []}",
            "{type: ExternalName, externalName: db.example}",
        ] {
            assert!(
                spec(WorkloadKind::Service, &format!("metadata: {{name: s}}\nspec: {body}"), None)
                    .unwrap()
                    .ports
                    .is_empty()
            );
        }
    }

    #[test]
    fn a_manifest_stored_by_the_first_release_stays_readable() {
        let text = format!("{POD}status: {{“odd”: key}}\n");
        assert!(spec(WorkloadKind::Pod, &text, None).is_err());
        assert_eq!(object(&text).unwrap()["metadata"]["name"], "web");
    }
}
