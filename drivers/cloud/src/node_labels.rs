//! The labels and taints with which a kubelet registers its node.
//!
//! Besides those of its node group, each node gets Magnum's two labels for group and role. They are validated
//! here, because a node with an invalid one would report the failure only after half an hour.

use drivers_core::Error;
use model::nodegroup::{NodeGroup, Taint};

/// Magnum's label for a node's group.
pub const GROUP: &str = "magnum.openstack.org/nodegroup";
/// Magnum's label for a node's role.
pub const ROLE: &str = "magnum.openstack.org/role";

/// Formats a group's node labels for the kubelet.
pub fn labels(group: &NodeGroup) -> Result<String, Error> {
    // A name or role that is not a valid label value gets no label.
    let magnums =
        [(GROUP, &group.name), (ROLE, &group.role)].into_iter().filter(|(_, text)| is_valid_name(text));
    let own = group.node_labels.iter().map(|(key, text)| (key.as_str(), text));
    let mut formatted = Vec::new();
    for (key, text) in magnums.chain(own) {
        if !is_valid(key, text) {
            return Err(refused("label", key));
        }
        formatted.push(format!("{key}={text}"));
    }
    Ok(formatted.join(","))
}

/// Formats a group's taints for the kubelet.
pub fn taints(group: &NodeGroup) -> Result<String, Error> {
    let mut formatted = Vec::new();
    for Taint { key, value, effect, .. } in &group.node_taints {
        let value = value.as_deref().unwrap_or_default();
        if !is_valid(key, value) {
            return Err(refused("taint", key));
        }
        formatted.push(format!("{key}={value}:{effect}"));
    }
    Ok(formatted.join(","))
}

fn refused(what: &str, key: &str) -> Error {
    let message = "keys and values are at most 63 letters, digits, '-', '_' and '.'; a key may have a \
                   'domain/' prefix, a value may be empty";
    Error::Refused(format!("invalid Kubernetes {what} {key:?}: {message}"))
}

fn is_valid(key: &str, value: &str) -> bool {
    let (domain, word) = key.rsplit_once('/').unwrap_or(("x", key));
    let is_domain = domain.len() <= 253
        && domain.split('.').all(|part| {
            is_valid_name(part) && part.bytes().all(|byte| !byte.is_ascii_uppercase() && byte != b'_')
        });
    is_domain && is_valid_name(word) && (value.is_empty() || is_valid_name(value))
}

/// Whether Kubernetes accepts the text as the name of a label.
pub fn is_valid_name(text: &str) -> bool {
    let ends = [text.bytes().next(), text.bytes().next_back()];
    text.len() <= 63
        && ends.into_iter().all(|end| end.is_some_and(|end| end.is_ascii_alphanumeric()))
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(name: &str, label: (&str, &str), taint: (&str, Option<&str>)) -> NodeGroup {
        let text = |text: &str| text.to_owned();
        NodeGroup {
            name: text(name),
            role: text("gpu"),
            node_labels: [(text(label.0), text(label.1))].into(),
            node_taints: vec![Taint {
                key: text(taint.0),
                value: taint.1.map(text),
                effect: text("NoSchedule"),
            }],
            ..NodeGroup::default()
        }
    }

    #[test]
    fn nodes_are_labelled_with_their_group() {
        let pool = group("pool", ("example.com/tier", ""), ("only", Some("gpu")));
        let message = "magnum.openstack.org/nodegroup=pool,magnum.openstack.org/role=gpu,example.com/tier=";
        assert_eq!(
            (labels(&pool).unwrap().as_str(), taints(&pool).unwrap().as_str()),
            (message, "only=gpu:NoSchedule")
        );
        let named = group("die große", ("a", "b"), ("only", None));
        assert_eq!(
            (labels(&named).unwrap().as_str(), taints(&named).unwrap().as_str()),
            ("magnum.openstack.org/role=gpu,a=b", "only=:NoSchedule")
        );
    }

    #[test]
    fn invalid_labels_and_taints_are_refused() {
        for (key, value) in [
            ("a", "b,c=d"),
            ("a", "b\nPREFIX=x"),
            ("a b", ""),
            ("-a", ""),
            ("/a", ""),
            ("Example.com/a", ""),
            ("a/b/c", ""),
        ] {
            assert!(labels(&group("pool", (key, value), ("only", None))).is_err(), "{key}={value}");
            assert!(taints(&group("pool", ("a", "b"), (key, Some(value)))).is_err(), "{key}={value}");
        }
    }
}
