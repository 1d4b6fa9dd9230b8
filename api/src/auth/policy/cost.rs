//! Bounds the work of one decision when the policy is loaded.
//!
//! Limiting the depth of references is not enough: thirty rules that each refer to the next one twice take a
//! billion checks, and so does a rule `default` that refers twice to a missing rule, which stands for
//! `default` again.

use std::collections::BTreeMap;

use super::{
    check::{Check, DEPTH, Rules, find},
    file::Error,
};

/// The most checks that one decision may evaluate.
pub(super) const CHECKS_MAX: u64 = 100_000;

/// # Errors
/// A rule can take more than [`CHECKS_MAX`] checks.
pub(super) fn check(rules: &Rules) -> Result<(), Error> {
    let admin = find(rules, "context_is_admin")
        .map_or(0, |check| Counter { rules, admin: 0, known: BTreeMap::new() }.count(check, DEPTH));
    let mut counter = Counter { rules, admin, known: BTreeMap::new() };
    let too_costly = rules.iter().filter(|(_, check)| counter.count(check, DEPTH) > CHECKS_MAX);
    // The map has no order, and the message must name the same rule each time.
    match too_costly.min_by_key(|(name, _)| *name) {
        Some((rule, _)) => Err(Error::Rule {
            rule: rule.clone(),
            reason: format!("its references expand to more than {CHECKS_MAX} checks"),
        }),
        None => Ok(()),
    }
}

/// Counts the checks that [`Check::holds`] evaluates in the worst case.
struct Counter<'a> {
    rules: &'a Rules,
    /// The cost of `is_admin`, which evaluates the rule `context_is_admin`.
    admin: u64,
    /// Costs by rule and remaining depth.
    known: BTreeMap<(&'a str, usize), u64>,
}

impl<'a> Counter<'a> {
    fn count(&mut self, check: &'a Check, depth: usize) -> u64 {
        let below = match check {
            Check::All(checks) | Check::Any(checks) => {
                checks.iter().map(|check| self.count(check, depth)).fold(0, u64::saturating_add)
            }
            Check::Not(check) => self.count(check, depth),
            Check::Rule(name) => depth.checked_sub(1).map_or(0, |depth| self.rule(name, depth)),
            Check::Caller(path, _) if *path == ["is_admin"] => self.admin,
            _ => 0,
        };
        below.saturating_add(1)
    }

    fn rule(&mut self, name: &'a str, depth: usize) -> u64 {
        if let Some(cost) = self.known.get(&(name, depth)) {
            return *cost;
        }
        let cost = find(self.rules, name).map_or(0, |check| self.count(check, depth));
        self.known.insert((name, depth), cost);
        cost
    }
}

#[cfg(test)]
mod tests {
    use crate::auth::Policy;

    /// Rules `{name}0` to `{name}{levels}`, each referring to the next one twice.
    fn doubling(name: &str, levels: usize, last: &str) -> String {
        let link =
            |level| format!("{name}{level}: rule:{name}{next} or rule:{name}{next}\n", next = level + 1);
        format!("{}{name}{levels}: '{last}'\n", (0..levels).map(link).collect::<String>())
    }

    #[test]
    fn references_that_expand_exponentially_are_rejected() {
        let through_admin = format!(
            "context_is_admin: rule:a0\n{}{}",
            doubling("a", 10, "!"),
            doubling("r", 10, "is_admin:True")
        );
        for file in
            ["default: rule:missing or rule:missing".to_owned(), through_admin, doubling("r", 30, "!")]
        {
            let error = Policy::with_file(&file).map(drop).unwrap_err().to_string();
            assert!(error.contains("more than 100000 checks"), "{error}");
        }
        for file in ["default: rule:missing".to_owned(), doubling("r", 10, "is_admin:True")] {
            Policy::with_file(&file).unwrap();
        }
    }
}
