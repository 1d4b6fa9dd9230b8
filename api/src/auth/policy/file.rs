//! An operator's file of rules: YAML, and JSON with it (`policy.json` of old).

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_saphyr::DuplicateKeyPolicy;

use super::{check::Check, defaults, parse};

/// Rules in one file.
const RULES: usize = 2000;

/// Why a file of rules cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// It is not a list of names with checks.
    #[error("it is no list of rules (name: \"check\"): {0}")]
    Form(String),
    /// Rules refer to each other in a circle.
    #[error("rules refer to each other in a circle: {0}")]
    Circle(String),
    /// A rule would ask another server, or take too many checks.
    #[error("rule {rule}: {reason}")]
    Rule {
        /// Which.
        rule: String,
        /// Why not.
        reason: String,
    },
    /// It is one of several.
    #[error("{path}: {error}")]
    In {
        /// Which.
        path: String,
        /// What is wrong with it.
        error: Box<Error>,
    },
    /// There is no such file, or nobody lets us look into it.
    #[error("it cannot be read: {0}")]
    Unreadable(String),
}

/// An operator's file of rules, read.
#[derive(Clone, Debug, Default)]
pub struct File {
    pub(super) rules: BTreeMap<String, Check>,
    pub(super) warnings: Vec<String>,
}

/// A check as a text, or in the form of old.
#[derive(Deserialize)]
#[serde(untagged)]
enum Written {
    Text(String),
    List(Vec<Alternative>),
    Nothing(()),
    Other(serde_json::Value),
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Alternative {
    One(String),
    All(Vec<String>),
}

impl File {
    /// Reads it. As with oslo.policy, of several rules of one name the last one counts.
    ///
    /// # Errors
    /// It is no list of rules, or has a check that would ask another server.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let mut file = Self::default();
        if text.lines().all(|line| line.trim().is_empty() || line.trim_start().starts_with('#')) {
            return Ok(file); // a sample with everything commented out
        }
        let options = serde_saphyr::options! { duplicate_keys: DuplicateKeyPolicy::LastWins };
        let read: Result<Option<BTreeMap<String, Written>>, _> = serde_saphyr::from_str_with_options(text, options);
        let written = read.map_err(|error| Error::Form(first_line(&error.to_string())))?.unwrap_or_default();
        if written.len() > RULES {
            return Err(Error::Form(format!("{} rules are more than {RULES}", written.len())));
        }
        for (name, check) in written {
            let check = check.read(&name, &mut file.warnings)?;
            file.rules.insert(name, check);
        }
        Ok(file)
    }
}

impl Written {
    /// The check; what is not understood allows nobody, and is told of.
    fn read(self, rule: &str, warnings: &mut Vec<String>) -> Result<Check, Error> {
        let mut odd = Vec::new();
        let read = match self {
            Self::Text(text) => parse::text(&text, &mut odd),
            Self::List(alternatives) => parse::list(&alternatives.into_iter().map(Alternative::all).collect::<Vec<_>>(), &mut odd),
            Self::Nothing(()) => Ok(Check::Always),
            Self::Other(other) => {
                return Err(Error::Form(first_line(&format!("rule {rule} is neither a text nor a list of texts: {other}"))));
            }
        };
        warnings.extend(odd.iter().map(|error| format!("rule {rule} has a check that says no: {error}")));
        match read {
            Err(error @ parse::Unread::Remote(_)) => Err(Error::Rule { rule: rule.to_owned(), reason: error.to_string() }),
            Err(error) => {
                warnings.push(format!("rule {rule} allows nobody: {error}"));
                Ok(Check::Never)
            }
            Ok(check) => Ok(check),
        }
    }
}

/// What is odd about rules that lie together.
pub(super) fn doubts(rules: &BTreeMap<String, Check>, warnings: &mut Vec<String>) {
    let referred: Vec<&str> = rules.values().flat_map(Check::refers).collect();
    let known = |name: &str| defaults::of(name).is_some() || name == super::FALLBACK || referred.contains(&name);
    warnings.extend(rules.keys().filter(|name| !known(name)).map(|name| format!("nothing asks for rule {name}")));
    let missing = |name: &&&str| !rules.contains_key(**name);
    warnings.extend(referred.iter().filter(missing).map(|name| format!("there is no rule {name}, though another one refers to it")));
}

impl Alternative {
    fn all(self) -> Vec<String> {
        match self {
            Self::One(check) => vec![check],
            Self::All(checks) => checks,
        }
    }
}

fn first_line(text: &str) -> String {
    text.lines().next().unwrap_or_default().chars().take(300).collect()
}
