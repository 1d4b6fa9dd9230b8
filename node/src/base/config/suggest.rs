//! "Did you mean …?" suggestions for unknown keys.

/// Returns the closest of `names` if `unknown` could be a typo of it: the same last segment, or a small edit
/// distance.
pub(super) fn nearest<'a>(unknown: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let last = |name: &str| name.rsplit('.').next().unwrap_or(name).to_owned();
    let limit = 2.max(unknown.len() / 4);
    names
        .map(|name| (if last(name) == last(unknown) { 1 } else { strsim::levenshtein(unknown, name) }, name))
        .filter(|(distance, _)| *distance <= limit)
        .min()
        .map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typo_gets_a_suggestion_and_nonsense_does_not() {
        let names = ["raft.heartbeat", "api.listen", "peer.listen"];
        assert_eq!(nearest("raft.hartbeat", names.into_iter()), Some("raft.heartbeat"));
        assert_eq!(nearest("rest.listen", names.into_iter()), Some("api.listen"));
        assert_eq!(nearest("colour.of.the.sky", names.into_iter()), None);
    }
}
