//! Reads the flags of a running API server as the server itself does.
//!
//! A repeated flag with a list adds to that list, and any other replaces its earlier value. The result is one
//! value for each flag, because kubeadm's `extraArgs` cannot repeat one faithfully: an entry discards
//! kubeadm's own value, and some versions sort entries of the same name by their values.

/// The meaning of a flag that is given several times.
#[derive(Clone, Copy)]
pub(crate) enum Repetition {
    /// The last value counts.
    Replaces,
    /// The values are comma-separated lists, and all count in their order.
    Accumulates,
}

/// Returns the single value that means the same as all occurrences of a flag in a command line.
pub(crate) fn value(command: &[String], name: &str, repetition: Repetition) -> Option<String> {
    let values = occurrences(command, name);
    let last = values.last()?;
    match repetition {
        Repetition::Replaces => Some((*last).to_owned()),
        Repetition::Accumulates => Some(join(&values)),
    }
}

/// Finds both `--name=value` and `--name value`.
fn occurrences<'a>(command: &'a [String], name: &str) -> Vec<&'a str> {
    let flag = format!("--{name}");
    let mut values = Vec::new();
    let mut words = command.iter().map(String::as_str);
    while let Some(word) = words.next() {
        match word.split_once('=') {
            Some((found, value)) if found == flag => values.push(value),
            None if word == flag => values.extend(words.next()),
            _ => {}
        }
    }
    values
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
