//! Validates Kubernetes node labels and taints.

use std::collections::BTreeMap;

use model::{Class, nodegroup::Taint};

use crate::{
    error::Error,
    rest::decode::{Given, Object, Value, fields::shortened},
};

/// The label domains that Kubernetes reserves.
const OWN: [&str; 2] = ["kubernetes.io", "k8s.io"];

/// Reserved prefixes under which any label may be set.
const PREFIXES: [&str; 2] = ["kubelet.kubernetes.io", "node.kubernetes.io"];

/// Reserved keys that may be set.
const KEYS: [&str; 12] = [
    "beta.kubernetes.io/arch",
    "beta.kubernetes.io/instance-type",
    "beta.kubernetes.io/os",
    "failure-domain.beta.kubernetes.io/region",
    "failure-domain.beta.kubernetes.io/zone",
    "kubernetes.io/arch",
    "kubernetes.io/hostname",
    "kubernetes.io/os",
    "node.kubernetes.io/instance-type",
    "node.kubernetes.io/windows-build",
    "topology.kubernetes.io/region",
    "topology.kubernetes.io/zone",
];

/// The valid taint effects.
const EFFECTS: [&str; 3] = ["NoSchedule", "PreferNoSchedule", "NoExecute"];

/// The most taints per node group.
const TAINTS: usize = 256;

/// The longest taint key or value, in bytes: a domain (253), a slash and a name (63). Bounded because all
/// groups are read together.
const TEXT_MAX: usize = 317;

fn conflict<T>(message: impl Into<String>) -> Result<T, Error> {
    Err(Error::class(Class::Conflict, message))
}

/// Whether a label of this key may be set.
fn allowed(key: &str) -> bool {
    let Some((prefix, _)) = key.split_once('/') else { return true };
    let own = OWN
        .iter()
        .any(|own| prefix == *own || prefix.strip_suffix(own).is_some_and(|rest| rest.ends_with('.')));
    !own || PREFIXES.contains(&prefix) || KEYS.contains(&key)
}

/// Fails with 409 if a label is reserved by Kubernetes.
pub(super) fn labels(labels: &BTreeMap<String, String>) -> Result<(), Error> {
    match labels.keys().find(|key| !allowed(key)) {
        Some(key) => conflict(format!("the node label {:?} is reserved by Kubernetes", shortened(key))),
        None => Ok(()),
    }
}

/// Reads taints.
///
/// # Errors
/// 400 if the value is not a list, 409 for an invalid taint.
pub(crate) fn taints(given: Given<Value>) -> Result<Vec<Taint>, Error> {
    match given {
        Given::Absent | Given::Null => Ok(Vec::new()),
        Given::Set(Value::List(list)) if list.len() <= TAINTS => list.into_iter().map(taint).collect(),
        Given::Set(Value::List(_)) => conflict(format!("a node group may have at most {TAINTS} taints")),
        Given::Set(other) => Err(Error::invalid(format!("node_taints must be a list, not {}", other.kind()))),
    }
}

fn taint(value: Value) -> Result<Taint, Error> {
    let Value::Map(object) = value else {
        return conflict("a taint must be an object with key, value and effect");
    };
    let mut taint = Taint::default();
    for (name, value) in object {
        match (name.as_str(), value) {
            ("key", Value::Text(key)) => taint.key = key,
            ("value", Value::Text(value)) => taint.value = Some(value),
            ("value", Value::Null) => {}
            ("effect", Value::Text(effect)) => taint.effect = effect,
            ("key" | "value" | "effect", _) => {
                return conflict(format!("{name} of a taint must be a string"));
            }
            _ => return conflict(format!("unknown taint field {:?}", shortened(&name))),
        }
    }
    if taint.key.is_empty() {
        return conflict("a taint needs a key");
    }
    if taint.key.len().max(taint.value.as_ref().map_or(0, String::len)) > TEXT_MAX {
        return conflict(format!("key and value of a taint may have at most {TEXT_MAX} bytes"));
    }
    if !EFFECTS.contains(&taint.effect.as_str()) {
        return conflict(format!("the effect of a taint must be one of {}", EFFECTS.join(", ")));
    }
    Ok(taint)
}

/// Converts taints for a patch document.
pub(super) fn document(taints: &[Taint]) -> Value {
    let text = |text: &str| Value::Text(text.to_owned());
    let entry = |taint: &Taint| {
        let mut object =
            Object::from([("key".to_owned(), text(&taint.key)), ("effect".to_owned(), text(&taint.effect))]);
        if let Some(value) = &taint.value {
            object.push(("value".to_owned(), text(value)));
        }
        Value::Map(object)
    };
    Value::List(taints.iter().map(entry).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kubernetes_keeps_its_own_labels() {
        for key in [
            "tier",
            "example.com/tier",
            "notkubernetes.io/x",
            "node.kubernetes.io/any",
            "kubernetes.io/os",
            "topology.kubernetes.io/zone",
        ] {
            assert!(allowed(key), "{key}");
        }
        for key in [
            "kubernetes.io/role",
            "node-role.kubernetes.io/master",
            "k8s.io/x",
            "a.k8s.io/x",
            "sub.node.kubernetes.io/x",
        ] {
            assert!(!allowed(key), "{key}");
        }
    }

    #[test]
    fn taints_round_trip_through_json() {
        let list = |text: &str| taints(Given::Set(Value::parse(text).unwrap()));
        let read = list(r#"[{"key":"a","value":"b","effect":"NoExecute"},{"key":"c","value":null,"effect":"NoSchedule"}]"#).unwrap();
        assert_eq!(taints(Given::Set(document(&read))).unwrap(), read);
        for (bad, status) in [
            (r#"[{"key":"a"}]"#, 409),
            (r#"[{"effect":"NoExecute"}]"#, 409),
            (r#"[{"key":"a","effect":"Never"}]"#, 409),
            (r#"[{"key":1,"effect":"NoExecute"}]"#, 409),
            (r#"[{"key":"a","effect":"NoExecute","more":"x"}]"#, 409),
            ("[7]", 409),
            ("{}", 400),
        ] {
            assert_eq!(list(bad).unwrap_err().status(), status, "{bad}");
        }
    }

    #[test]
    fn taint_length_limits_match_kubernetes() {
        let of = |key: usize, value: usize| {
            let text = |length| Value::Text("x".repeat(length));
            let effect = Value::Text("NoExecute".to_owned());
            let object = vec![
                ("key".to_owned(), text(key)),
                ("value".to_owned(), text(value)),
                ("effect".to_owned(), effect),
            ];
            taints(Given::Set(Value::List(vec![Value::Map(object)])))
        };
        assert!(of(TEXT_MAX, TEXT_MAX).is_ok());
        for (key, value) in [(TEXT_MAX + 1, 1), (1, TEXT_MAX + 1)] {
            assert_eq!(of(key, value).unwrap_err().status(), 409);
        }
    }
}
