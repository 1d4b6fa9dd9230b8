//! Reads several labels from one flag, as `openstack coe` does, but keeps a value that has commas of its own.

use std::collections::BTreeSet;

use super::fields::Pair;
use crate::api::printable;

const SEPARATORS: [char; 2] = [',', ';'];

/// The labels that Jeroboam or Magnum defines, one on each line. A test of the member keeps the list current.
const KNOWN: &str = include_str!("known-labels.txt");

fn is_known(name: &str) -> bool {
    KNOWN.lines().any(|known| known == name)
}

/// Returns the labels of a template, cluster or node group in these flags. A value may be any text, as in
/// `dsn=db.example.org;port=5432`, so a flag is split only if each piece names a known label.
pub(super) fn split(flags: &[Pair]) -> Vec<Pair> {
    let mut labels = Vec::new();
    for (key, value) in flags {
        let pieces = split_one(key, value);
        let is_list = pieces.iter().all(|(name, _)| is_known(name)) && has_distinct_keys(&pieces);
        if is_list {
            pieces.iter().for_each(warn_of_inner_label);
            labels.extend(pieces);
            continue;
        }
        if let Some((inner, _)) = pieces.get(1) {
            warn(inner, key);
        } else {
            pieces.iter().for_each(warn_of_inner_label);
        }
        labels.push((key.clone(), value.clone()));
    }
    labels
}

/// Returns the labels of Kubernetes Nodes in these flags. Their values cannot contain a separator.
pub(super) fn split_node_labels(flags: &[Pair]) -> Vec<Pair> {
    flags.iter().flat_map(|(key, value)| split_one(key, value)).collect()
}

fn has_distinct_keys(pairs: &[Pair]) -> bool {
    BTreeSet::from_iter(pairs.iter().map(|(key, _)| key)).len() == pairs.len()
}

/// Warns if a label follows a value that has pairs of its own, such as a component's options.
fn warn_of_inner_label((key, value): &Pair) {
    // Magnum's labels have an underscore, and the keys within Kubernetes' options have none.
    let mut inner_keys = value.split(SEPARATORS).skip(1).filter_map(leading_key);
    if let Some(inner) = inner_keys.find(|inner| inner.contains('_')) {
        warn(inner, key);
    }
}

fn warn(inner: &str, key: &str) {
    note!(
        "jeroboam: warning: {inner} is part of the value of {}; if it is a label, give it its own flag",
        printable(key)
    );
}

fn split_one<'a>(mut key: &'a str, text: &'a str) -> Vec<Pair> {
    let mut labels = Vec::new();
    let mut start = 0;
    for (end, _) in text.match_indices(SEPARATORS) {
        let value = &text[start..end];
        let rest = &text[end + 1..];
        // Options and JSON have pairs of their own, as in --kube-reserved=cpu=1,memory=1Gi.
        if value.contains(['=', '{', '[', '"', '\'']) || value.starts_with("--") {
            break;
        }
        if let Some(next) = leading_key(rest) {
            labels.push((key.to_owned(), value.to_owned()));
            key = next;
            start = text.len() - rest.trim_start().len() + next.len() + 1;
        }
    }
    labels.push((key.to_owned(), text[start..].to_owned()));
    labels
}

fn leading_key(text: &str) -> Option<&str> {
    let (key, _) = text.trim_start().split_once('=')?;
    let is_name = key.chars().all(|char| char.is_ascii_alphanumeric() || "_-./".contains(char));
    (is_name && key.starts_with(char::is_alphanumeric)).then_some(key)
}

#[cfg(test)]
mod tests {
    use super::{super::fields::parse_pair, *};

    #[test]
    fn a_comma_separates_labels_unless_it_belongs_to_a_value() {
        let read = |text| {
            Vec::from_iter(
                split(&[parse_pair(text).unwrap()]).iter().map(|(key, value)| format!("{key}={value}")),
            )
        };
        assert_eq!(
            read("kube_tag=é,etcd_tag=; max_node_count=3"),
            ["kube_tag=é", "etcd_tag=", "max_node_count=3"]
        );
        assert_eq!(
            read("availability_zones=a,b,kubelet_options=--gates=A=true,B=false"),
            ["availability_zones=a,b", "kubelet_options=--gates=A=true,B=false"]
        );
        assert_eq!(split_node_labels(&[parse_pair("a=1,example.org/b=2").unwrap()]).len(), 2);
        for whole in [
            "a=",
            "a=1,",
            "a=1,=2",
            "a=10.0.0.0/8,10.1.0.0/16",
            "a=cpu=1,memory=2",
            r#"a={"b":"c,d=e"}"#,
            "a=b,dc=c,dc=d",
            "dsn=db.example.org;port=5432",
            "oidc_username_prefix=people,dc=org",
            "own=1,kube_tag=v1",
            "kube_tag=a,kube_tag=b",
        ] {
            assert_eq!(read(whole), [whole]);
        }
    }
}
