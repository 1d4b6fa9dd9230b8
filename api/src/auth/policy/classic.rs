//! The rule names of the classic API: `bay:*` and `baymodel:*`.
//!
//! A policy file from 2015 must not leave open under the current names what it denies under the old ones. So
//! an override of an old name also applies to the new name, unless the file sets that too. oslo.policy treats
//! renamed rules the same way.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    check::{Check, Rules},
    defaults::{self, DEFAULTS},
};

/// The path, the current rule prefix and the classic one.
const WORDS: [(&str, &str, &str); 2] =
    [("/v1/bays", "cluster:", "bay:"), ("/v1/baymodels", "clustertemplate:", "baymodel:")];

/// Returns the rule name for the request's API. Rules without a classic equivalent keep their name.
pub(crate) fn rule<'r>(path: &str, rule: &'r str) -> &'r str {
    let word = WORDS.iter().find(|(of, ..)| path.starts_with(of));
    word.and_then(|(_, current, old)| defaults::of(&[old, rule.strip_prefix(current)?].concat()))
        .map_or(rule, |old| old.name)
}

/// Returns the old name, new name and check of each rule that is overridden only under its old name.
pub(super) fn renamed(written: &BTreeMap<String, Check>, usual: &Rules) -> Vec<(String, String, Check)> {
    let mut all = usual.clone();
    all.extend(written.clone());
    let pairs = DEFAULTS.iter().filter_map(|rule| {
        let (_, new, old) = WORDS.iter().find(|(.., old)| rule.name.starts_with(old))?;
        Some((rule.name, format!("{new}{}", rule.name.strip_prefix(old)?)))
    });
    let only_old = pairs.filter(|(_, new)| !written.contains_key(new));
    let said = only_old.filter_map(|(old, new)| Some((old.to_owned(), written.get(old)?.clone(), new)));
    // Skip old rules that refer to the new one; copying them would create a cycle.
    said.filter(|(old, _, new)| !leads(&all, old, new)).map(|(old, check, new)| (old, new, check)).collect()
}

/// Whether rule `from` refers to rule `to`, directly or indirectly.
fn leads(rules: &Rules, from: &str, to: &str) -> bool {
    let mut seen = BTreeSet::from([from]);
    let mut left = vec![from];
    while let Some(name) = left.pop() {
        for next in rules.get(name).map(Check::refers).unwrap_or_default() {
            if next == to {
                return true;
            }
            if seen.insert(next) {
                left.push(next);
            }
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bay_routes_use_bay_rules() {
        assert_eq!(rule("/v1/bays/{bay}", "cluster:delete"), "bay:delete");
        assert_eq!(rule("/v1/bays/{bay}", "cluster:force_delete"), "cluster:force_delete");
        assert_eq!(rule("/v1/baymodels", "clustertemplate:publish"), "baymodel:publish");
        assert_eq!(rule("/v1/clusters", "cluster:delete"), "cluster:delete");
        assert_eq!(rule("/v1/bays", "quota:get"), "quota:get");
    }
}
