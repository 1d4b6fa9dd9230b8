//! Reads the flags of a running API server as the server itself does.
//!
//! A repeated flag with a list adds to that list, and any other replaces its earlier value. The result is one
//! value for each flag, because kubeadm's `extraArgs` cannot repeat one faithfully: an entry discards
//! kubeadm's own value, and some versions sort entries of the same name by their values.

use std::collections::BTreeMap;

/// The flags whose values add up when they are repeated. Of any other, the last one counts.
const LISTS: [&str; 6] = [
    "authorization-mode",
    "disable-admission-plugins",
    "enable-admission-plugins",
    "feature-gates",
    "runtime-config",
    "tls-cipher-suites",
];

/// Returns the value in effect of each flag.
pub(crate) fn effective<'a>(
    flags: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> BTreeMap<&'a str, String> {
    let mut values = BTreeMap::<_, String>::new();
    for (name, value) in flags {
        let present = values.entry(name).or_default();
        *present = if LISTS.contains(&name) { join(&[present, value]) } else { value.to_owned() };
    }
    values
}

/// Returns the flags of a command line in their order: `--name=value`, `--name value`, or `--name` for true.
pub(crate) fn parse(command: &[String]) -> Vec<(&str, &str)> {
    let mut flags = Vec::new();
    let mut words = command.iter().map(String::as_str).peekable();
    while let Some(word) = words.next() {
        let Some(flag) = word.strip_prefix("--") else { continue };
        flags.push(match flag.split_once('=') {
            Some(pair) => pair,
            None => (flag, words.next_if(|next| !next.starts_with("--")).unwrap_or("true")),
        });
    }
    flags
}

/// Keeps only the first occurrence of each item.
fn join(lists: &[&str]) -> String {
    let mut items = Vec::new();
    for item in lists.iter().flat_map(|list| list.split(',')) {
        if !item.is_empty() && !items.contains(&item) {
            items.push(item);
        }
    }
    items.join(",")
}
