//! What callers may do, in the language of oslo.policy.
//!
//! A rule is a name and a check (`role:member and project_id:%(project_id)s`). The rules that hold when nobody says otherwise stand in
//! `defaults`; an operator's `policy.yaml` (or `policy.json` of old) puts others in their place, and what lies in a folder `policy.d` beside it
//! does so after it. Names are Magnum's where it has them, so that files written for it work as they are; the names of 2015 (`bay:create`)
//! stand beside today's and by default mean them. Files that know only those of 2015 mean today's with them.
//!
//! # Invariants
//! * What cannot be understood says no, as with oslo.policy: a check that cannot be read, a rule that does not exist (and no rule
//!   `default` beside it), a value the target does not have.
//! * Where a rule is for tokens of a project, a token that is for none is allowed nothing by it. A token for a domain is allowed nothing that a
//!   request asks for: who administers one must not act for all.
//! * Rules that refer to each other in a circle are found when they are read, never while somebody waits.
//!
//! # Absent on purpose
//! Checks that ask another server (`http:`): a decision must not wait for one. A file that has them is refused in words. Files are read when a
//! member starts, and not again while it runs. What Magnum allowed before it knew the role reader (`enforce_new_defaults = False`) is not
//! allowed beside today's defaults: a file can say so.
//!
//! Read in this order: `check`, `parse`, `file`, `folder`, `cost`, `defaults`, `classic`.

mod check;
pub(crate) mod classic;
mod cost;
mod defaults;
mod file;
mod folder;
mod parse;

use std::{collections::BTreeMap, path::Path};

pub use check::Target;
use check::{Check, Scene};
pub use defaults::{DEFAULTS, Rule};
pub use file::{Error, File};

use super::Caller;

/// How deep rules may refer to rules.
const DEPTH: usize = 32;

/// The rule that stands for those that do not exist, if there is one.
const FALLBACK: &str = "default";

/// The rules in force.
#[derive(Clone, Debug)]
pub struct Policy {
    rules: BTreeMap<String, Check>,
    /// What is odd about the operator's files, though they can be used.
    warnings: Vec<String>,
}

impl Default for Policy {
    fn default() -> Self {
        let rules =
            DEFAULTS.iter().map(|rule| (rule.name.to_owned(), parse::text(rule.check, &mut Vec::new()).unwrap_or(Check::Never))).collect();
        Self { rules, warnings: Vec::new() }
    }
}

impl Policy {
    /// The defaults, with the rules of a file in their places.
    ///
    /// # Errors
    /// No such file of rules, rules that refer to each other in a circle, checks that would ask another server.
    pub fn with_file(text: &str) -> Result<Self, Error> {
        Self::with_files([File::parse(text)?])
    }

    /// The same with several files: what a later one names takes the place of what an earlier one does.
    ///
    /// # Errors
    /// Rules that refer to each other in a circle.
    pub fn with_files(files: impl IntoIterator<Item = File>) -> Result<Self, Error> {
        let mut written = BTreeMap::new();
        let mut policy = Self::default();
        for file in files {
            written.extend(file.rules);
            policy.warnings.extend(file.warnings);
        }
        let renamed = classic::renamed(&written, &policy.rules);
        policy.warnings.extend(renamed.iter().map(|(old, new, _)| format!("rule {old} is {new} today and holds for both")));
        policy.rules.extend(renamed.into_iter().map(|(_, new, check)| (new, check)));
        policy.rules.extend(written);
        file::doubts(&policy.rules, &mut policy.warnings);
        policy.sound()?;
        Ok(policy)
    }

    /// The same with an operator's file, and what lies in the folder `policy.d` beside it; or with what lies in a folder.
    ///
    /// # Errors
    /// As above, and what cannot be read; it says which file.
    pub fn at(path: &Path) -> Result<Self, Error> {
        Self::with_files(folder::read(path)?)
    }

    /// What is odd about the operator's files: checks that cannot be read (they allow nobody), rules nothing asks for.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Whether a caller may do what the rule is about to the target.
    pub fn allows(&self, caller: &Caller, rule: &str, target: &Target<'_>) -> bool {
        self.decides(caller, rule, target, false) == Some(true)
    }

    /// Whether there may be a target to which a caller may do it; asked before one is looked up.
    pub(crate) fn could_allow(&self, caller: &Caller, rule: &str) -> bool {
        self.decides(caller, rule, &Target::default(), true) != Some(false)
    }

    fn decides(&self, caller: &Caller, rule: &str, target: &Target<'_>, open: bool) -> Option<bool> {
        if defaults::of(rule).is_some_and(|rule| !rule.admits(caller)) {
            return Some(false);
        }
        let scene = Scene { caller, target, of_admin: false, rules: self, open };
        self.check(rule).map_or(Some(false), |check| check.holds(&scene, DEPTH))
    }

    /// Whether a caller acts for the whole cloud: rule `context_is_admin`.
    pub fn admin(&self, caller: &Caller) -> bool {
        let scene = Scene { caller, target: &Target::default(), of_admin: true, rules: self, open: false };
        self.check("context_is_admin").is_some_and(|check| check.holds(&scene, DEPTH) == Some(true))
    }

    /// Names and checks in force, by name.
    pub fn rules(&self) -> impl Iterator<Item = (&str, String)> {
        self.rules.iter().map(|(name, check)| (name.as_str(), check.to_string()))
    }

    fn check(&self, rule: &str) -> Option<&Check> {
        self.rules.get(rule).or_else(|| self.rules.get(FALLBACK))
    }

    /// # Errors
    /// Rules that lead back to themselves, go too deep, or take too many checks.
    fn sound(&self) -> Result<(), Error> {
        let mut verified = BTreeMap::new();
        for name in self.rules.keys() {
            self.follow(name, &mut vec![name], &mut verified)?;
        }
        cost::check(self)
    }

    /// `verified` holds the greatest depth at which each rule has passed, so that a shared rule is not walked once for every path to it.
    fn follow<'a>(&'a self, name: &'a str, path: &mut Vec<&'a str>, verified: &mut BTreeMap<&'a str, usize>) -> Result<(), Error> {
        let Some(check) = self.rules.get(name).filter(|_| verified.get(name) < Some(&path.len())) else { return Ok(()) };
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
