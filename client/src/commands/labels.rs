//! Reads several labels from one flag, as `openstack coe` does, but keeps a value that has commas of its own.

use std::collections::BTreeSet;

use super::fields::Pair;
use crate::api::printable;

const SEPARATORS: [char; 2] = [',', ';'];

/// Returns the labels in these flags, and warns of one that may have been taken for a part of a value.
pub(super) fn split(flags: &[Pair]) -> Vec<Pair> {
    let labels = Vec::from_iter(flags.iter().flat_map(|(key, value)| split_one(key, value)));
    // A repeated key, as in base=people,dc=example,dc=org, shows that the commas are the value's.
    let is_list = BTreeSet::from_iter(labels.iter().map(|(key, _)| key)).len() == labels.len();
    let labels = if is_list { labels } else { flags.to_vec() };
    for (key, value) in &labels {
        // Magnum's labels have an underscore, and the keys within Kubernetes' options have none.
        let mut inner_keys = value.split(SEPARATORS).skip(1).filter_map(leading_key);
        if let Some(inner) = inner_keys.find(|inner| inner.contains('_')) {
            note!(
                "jeroboam: warning: {inner} is part of the value of {}; if it is a label, give it its own \
                 flag",
                printable(key)
            );
        }
    }
    labels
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
        assert_eq!(read("a=é,b=; example.org/c=3"), ["a=é", "b=", "example.org/c=3"]);
        assert_eq!(
            read("zones=a,b,options=--gates=A=true,B=false"),
            ["zones=a,b", "options=--gates=A=true,B=false"]
        );
        for whole in [
            "a=",
            "a=1,",
            "a=1,=2",
            "a=10.0.0.0/8,10.1.0.0/16",
            "a=cpu=1,memory=2",
            r#"a={"b":"c,d=e"}"#,
            "a=b,dc=c,dc=d",
        ] {
            assert_eq!(read(whole), [whole]);
        }
    }
}
