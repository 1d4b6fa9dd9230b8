//! Authorization with oslo.policy rules.
//!
//! A rule is a name and a check (`role:member and project_id:%(project_id)s`). `defaults` holds the built-in
//! rules. An operator's `policy.yaml` (or `policy.json`) overrides them, followed by the files in `policy.d`.
//! The names are Magnum's, so its policy files work unchanged. The classic names (`bay:create`) default to
//! the current rules, and overriding only a classic name overrides both.
//!
//! # Invariants
//! * Errors deny, as with oslo.policy: an invalid check, an undefined rule (unless there is a rule
//!   `default`), a missing target value.
//! * A project rule denies tokens without a project. A domain-scoped token is denied every request, because a
//!   domain administrator must not act on the whole cloud.
//! * Cycles between rules are detected at load time, never during a request.
//!
//! # Not supported
//! * Remote checks (`http:`): a decision must not wait for another server. A file that has one is rejected.
//! * Reloading: files are read when the member starts.
//! * Magnum's defaults from before the reader role (`enforce_new_defaults = False`). A policy file can
//!   restore them.
//!
//! Read in this order: `check`, `parse`, `file`, `directory`, `cost`, `defaults`, `classic`.

mod check;
pub(crate) mod classic;
mod cost;
mod defaults;
mod directory;
mod file;
mod parse;

use std::{collections::BTreeMap, path::Path};

pub use check::Target;
use check::{Check, Context, DEPTH, Rules};
pub use defaults::{DEFAULTS, Rule};
pub use file::{Error, File};

use super::Caller;

/// The rules in force.
#[derive(Clone, Debug)]
pub struct Policy {
    rules: Rules,
    /// Non-fatal problems in the policy files.
    warnings: Vec<String>,
}

impl Default for Policy {
    fn default() -> Self {
        let rules = DEFAULTS
            .iter()
            .map(|rule| {
                (rule.name.to_owned(), parse::text(rule.check, &mut Vec::new()).unwrap_or(Check::Never))
            })
            .collect();
        Self { rules, warnings: Vec::new() }
    }
}

impl Policy {
    /// Returns the defaults, overridden by the rules in `text`.
    ///
    /// # Errors
    /// The text is not a policy file, or has a cycle or a remote check.
    pub fn with_file(text: &str) -> Result<Self, Error> {
        Self::with_files([File::parse(text)?])
    }

    /// Returns the defaults, overridden by each file in turn.
    ///
    /// # Errors
    /// The rules have a cycle.
    pub fn with_files(files: impl IntoIterator<Item = File>) -> Result<Self, Error> {
        let mut written = BTreeMap::new();
        let mut policy = Self::default();
        for file in files {
            written.extend(file.rules);
            policy.warnings.extend(file.warnings);
        }
        for classic::Renamed { old, new, check } in classic::renamed(&written, &policy.rules) {
            policy.warnings.push(format!("rule {old} was renamed to {new}; its check applies to both"));
            policy.rules.insert(new, check);
        }
        policy.rules.extend(written);
        file::lint(&BTreeMap::from_iter(policy.rules.clone()), &mut policy.warnings);
        policy.validate()?;
        Ok(policy)
    }

    /// Loads a policy file and the adjacent `policy.d` directory, or all files in a directory.
    ///
    /// # Errors
    /// A file is unreadable or invalid; the error names it.
    pub fn at(path: &Path) -> Result<Self, Error> {
        Self::with_files(directory::read(path)?)
    }

    /// Returns the non-fatal problems in the policy files, such as invalid checks (which deny) and unused
    /// rules.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Whether `rule` allows `caller` to act on `target`.
    pub fn allows(&self, caller: &Caller, rule: &str, target: &Target<'_>) -> bool {
        self.decides(caller, rule, target, false) == Some(true)
    }

    /// Whether `rule` could allow `caller` for some target. Used before the target is looked up.
    pub(crate) fn could_allow(&self, caller: &Caller, rule: &str) -> bool {
        self.decides(caller, rule, &Target::default(), true) != Some(false)
    }

    fn decides(&self, caller: &Caller, rule: &str, target: &Target<'_>, open: bool) -> Option<bool> {
        if defaults::of(rule).is_some_and(|rule| !rule.accepts_scope(caller)) {
            return Some(false);
        }
        let context = Context { caller, target, of_admin: false, rules: &self.rules, open };
        check::find(&self.rules, rule).map_or(Some(false), |check| check.holds(&context, DEPTH))
    }

    /// Whether `caller` is a cloud administrator according to the rule `context_is_admin`.
    pub fn admin(&self, caller: &Caller) -> bool {
        check::is_admin(&self.rules, caller)
    }

    /// Whether any rule tests for `role` by name.
    pub(super) fn names_role(&self, role: &str) -> bool {
        self.rules.values().any(|check| check.names_role(role))
    }

    /// Returns the effective rules and their checks, sorted by name.
    pub fn rules(&self) -> impl Iterator<Item = (&str, String)> {
        BTreeMap::from_iter(&self.rules).into_iter().map(|(name, check)| (name.as_str(), check.to_string()))
    }

    /// Fails if the rules have a cycle, nest too deeply or take too many checks.
    fn validate(&self) -> Result<(), Error> {
        let mut verified = BTreeMap::new();
        for name in BTreeMap::from_iter(&self.rules).into_keys() {
            self.follow(name, &mut vec![name], &mut verified)?;
        }
        cost::check(&self.rules)
    }

    /// `verified` holds the greatest depth at which each rule has passed, so that a shared rule is not walked
    /// once for every path to it.
    fn follow<'a>(
        &'a self,
        name: &'a str,
        path: &mut Vec<&'a str>,
        verified: &mut BTreeMap<&'a str, usize>,
    ) -> Result<(), Error> {
        if verified.get(name).is_some_and(|depth| *depth >= path.len()) {
            return Ok(());
        }
        let Some(check) = self.rules.get(name) else { return Ok(()) };
        for next in check.refers() {
            if path.contains(&next) || path.len() >= DEPTH {
                path.push(next);
                return Err(Error::Circle(path.join(" -> ")));
            }
            path.push(next);
            self.follow(next, path, verified)?;
            path.pop();
        }
        verified.insert(name, path.len());
        Ok(())
    }
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod tests;
