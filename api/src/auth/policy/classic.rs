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

/// A classic collection, and the prefixes of its rules in both APIs.
struct Prefixes {
    path: &'static str,
    current: &'static str,
    classic: &'static str,
}

const PREFIXES: [Prefixes; 2] = [
    Prefixes { path: "/v1/bays", current: "cluster:", classic: "bay:" },
    Prefixes { path: "/v1/baymodels", current: "clustertemplate:", classic: "baymodel:" },
];

/// A rule that is overridden only under its old name.
pub(super) struct Renamed {
    pub(super) old: &'static str,
    pub(super) new: String,
    pub(super) check: Check,
}

/// Returns the rule name for the request's API. Rules without a classic equivalent keep their name.
pub(crate) fn rule<'r>(path: &str, rule: &'r str) -> &'r str {
    let Some(prefixes) = PREFIXES.iter().find(|prefixes| path.starts_with(prefixes.path)) else {
        return rule;
    };
    let Some(action) = rule.strip_prefix(prefixes.current) else { return rule };
    defaults::of(&[prefixes.classic, action].concat()).map_or(rule, |classic| classic.name)
}

/// Returns the current name of a classic rule.
fn current_name(old: &str) -> Option<String> {
    PREFIXES.iter().find_map(|prefixes| {
        let action = old.strip_prefix(prefixes.classic)?;
        Some([prefixes.current, action].concat())
    })
}

/// Returns the rules that are overridden only under their old names.
pub(super) fn renamed(written: &BTreeMap<String, Check>, usual: &Rules) -> Vec<Renamed> {
    let mut all = usual.clone();
    all.extend(written.clone());
    let mut renamed = Vec::new();
    for rule in DEFAULTS {
        let old = rule.name;
        let Some(new) = current_name(old) else { continue };
        let Some(check) = written.get(old) else { continue };
        // Skip old rules that refer to the new one; copying them would create a cycle.
        if !written.contains_key(&new) && !leads(&all, old, &new) {
            renamed.push(Renamed { old, new, check: check.clone() });
        }
    }
    renamed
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
