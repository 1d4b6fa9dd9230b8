//! Keeps lists in messages short.

const MAX_NAMED: usize = 3;

/// Joins the first few items, and counts the rest.
pub(crate) fn summary(items: impl Iterator<Item = String>, separator: &str) -> String {
    let items = Vec::from_iter(items);
    let (named, rest) = items.split_at(items.len().min(MAX_NAMED));
    if rest.is_empty() {
        named.join(separator)
    } else {
        format!("{}{separator}and {} more", named.join(separator), rest.len())
    }
}
