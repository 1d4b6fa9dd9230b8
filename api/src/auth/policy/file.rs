//! Parses a policy file: YAML, or JSON for the legacy `policy.json`.

use std::collections::BTreeMap;

use input::yaml::{self, Node};
use serde::Deserialize;

use super::{
    check::{Check, FALLBACK},
    defaults, parse,
};

/// The most rules in one file.
const RULES: usize = 2000;

/// An unusable policy file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The file is not a map from rule names to checks.
    #[error("expected a map of rules (name: \"check\"): {0}")]
    Form(String),
    /// Rules refer to each other in a cycle.
    #[error("circular reference between rules: {0}")]
    Circle(String),
    /// A rule has a remote check, or takes too many checks.
    #[error("rule {rule}: {reason}")]
    Rule {
        /// The rule's name.
        rule: String,
        /// The reason.
        reason: String,
    },
    /// An error in a named file.
    #[error("{path}: {error}")]
    In {
        /// The file's path.
        path: String,
        /// The underlying error.
        error: Box<Error>,
    },
    /// The file is missing or cannot be read.
    #[error("failed to read: {0}")]
    Unreadable(String),
    /// The file is not Unicode text. The error names it.
    #[error(transparent)]
    Input(input::Error),
}

/// A parsed policy file.
#[derive(Clone, Debug, Default)]
pub struct File {
    pub(super) rules: BTreeMap<String, Check>,
    pub(super) warnings: Vec<String>,
}

/// A check as a string, or in the legacy list form.
#[derive(Deserialize)]
#[serde(untagged)]
enum Written {
    Text(String),
    List(Vec<Alternative>),
    Nothing(()),
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Alternative {
    One(String),
    All(Vec<String>),
}

impl File {
    /// Parses a policy file. As with oslo.policy, the last of duplicate rules wins.
    ///
    /// # Errors
    /// The file is not a map of rules, or has a remote check.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let mut file = Self::default();
        // YAML 1.1, which oslo.policy reads, also ends a line at these. Otherwise a comment would swallow the
        // rules after it.
        let text = text.replace(['\u{85}', '\u{2028}', '\u{2029}'], "\n");
        if text.split_whitespace().take(3).eq(["RULE", "CHECK", "FROM"]) {
            return Err(Error::Form(
                "it is the table that `jeroboam policy list` prints; start from `jeroboam policy sample`"
                    .to_owned(),
            ));
        }
        let Some(root) = yaml::document(&text).map_err(|error| Error::Form(error.to_string()))? else {
            return Ok(file);
        };
        let not_a_rule = |node: &Node| {
            Error::Form(format!("line {}: expected a rule name, a colon, a space and a check", node.line))
        };
        let mut lines = BTreeMap::new();
        for (key, _) in root.pairs().ok_or_else(|| not_a_rule(&root))? {
            let name = key.text().ok_or_else(|| not_a_rule(key))?;
            if let Some(earlier) = lines.insert(name, key.line) {
                file.warnings.push(format!(
                    "rule {name} is defined on lines {earlier} and {}; the last one is used",
                    key.line
                ));
            }
        }
        let written = root.entries();
        if written.len() > RULES {
            return Err(Error::Form(format!("{} rules are more than {RULES}", written.len())));
        }
        for (name, node) in written {
            let check = Written::parse(name, node)?.read(name, &mut file.warnings)?;
            file.rules.insert(name.to_owned(), check);
        }
        Ok(file)
    }
}

impl Written {
    fn parse(rule: &str, node: &Node) -> Result<Self, Error> {
        let invalid =
            |cause: &str| Error::Form(first_line(&format!("line {}: rule {rule} {cause}", node.line)));
        // An unquoted ! is a YAML tag on an empty value, which would allow everybody instead of nobody.
        if node.custom_tag().is_some() {
            return Err(invalid("starts with an unquoted !; put the check in quotes"));
        }
        if node.text().is_some_and(|check| check.starts_with(['“', '”', '„', '‘'])) {
            return Err(invalid("is in typographic quotes; replace them with straight ones"));
        }
        let hint = if node.pairs().is_some() {
            "; if the rules below it are indented, remove the indentation"
        } else {
            ""
        };
        let written = node.to_json().ok().and_then(|value| serde_json::from_value(value).ok());
        written.ok_or_else(|| invalid(&format!("is neither a string nor a list of strings{hint}")))
    }

    /// Parses the check. An invalid one denies all requests and adds a warning.
    fn read(self, rule: &str, warnings: &mut Vec<String>) -> Result<Check, Error> {
        let mut invalid_checks = Vec::new();
        let invisible = |char: &char| {
            (char.is_control() && !char.is_whitespace())
                || matches!(char, '\u{200b}' | '\u{2060}' | '\u{feff}')
        };
        if let Self::Text(text) = &self
            && let Some(char) = text.chars().find(invisible)
        {
            warnings.push(format!(
                "rule {rule} contains the invisible character U+{:04X}; remove it",
                u32::from(char)
            ));
        }
        let read = match self {
            Self::Text(text) => parse::text(&text, &mut invalid_checks),
            Self::List(alternatives) => {
                let alternatives: Vec<_> = alternatives.into_iter().map(Alternative::all).collect();
                parse::list(&alternatives, &mut invalid_checks)
            }
            Self::Nothing(()) => {
                warnings.push(format!(
                    "rule {rule} has no check, so it allows everybody; write \"@\" if that is intended"
                ));
                Ok(Check::Always)
            }
        };
        for error in invalid_checks {
            warnings.push(format!("rule {rule} has an invalid check, which evaluates to false: {error}"));
        }
        match read {
            Err(error @ parse::ParseError::Remote(_)) => {
                Err(Error::Rule { rule: rule.to_owned(), reason: error.to_string() })
            }
            Err(error) => {
                warnings.push(format!("rule {rule} is invalid and denies all requests: {error}"));
                Ok(Check::Never)
            }
            Ok(check) => Ok(check),
        }
    }
}

/// Adds warnings for unused and undefined rules.
pub(super) fn lint(rules: &BTreeMap<String, Check>, warnings: &mut Vec<String>) {
    let referred: Vec<&str> = rules.values().flat_map(Check::refers).collect();
    let known = |name: &str| defaults::of(name).is_some() || name == FALLBACK || referred.contains(&name);
    for name in rules.keys() {
        if !known(name) {
            warnings.push(format!("rule {name} is unused"));
        }
    }
    for name in referred {
        if !rules.contains_key(name) {
            warnings.push(format!("rule {name} is referenced but not defined"));
        }
    }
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
