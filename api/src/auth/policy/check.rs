//! The syntax tree of policy checks, and its evaluation.

use std::{borrow::Cow, fmt};

use rustc_hash::FxHashMap;

use crate::auth::Caller;

/// The deepest chain of rule references.
pub(super) const DEPTH: usize = 32;
/// The rule that stands in for undefined rules, if it is defined.
pub(super) const FALLBACK: &str = "default";

/// The checks by the names of their rules. Only the operator chooses those, so the hash need not resist
/// collisions.
pub(super) type Rules = FxHashMap<String, Check>;

pub(super) fn find<'a>(rules: &'a Rules, name: &str) -> Option<&'a Check> {
    rules.get(name).or_else(|| rules.get(FALLBACK))
}

pub(super) fn is_admin(rules: &Rules, caller: &Caller) -> bool {
    let context = Context { caller, target: &Target::default(), of_admin: true, rules, open: false };
    find(rules, "context_is_admin").is_some_and(|check| check.holds(&context, DEPTH) == Some(true))
}

/// One check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Check {
    /// `@`
    Always,
    /// `!`, or a check that failed to parse.
    Never,
    /// `a and b`
    All(Vec<Check>),
    /// `a or b`
    Any(Vec<Check>),
    /// `not a`
    Not(Box<Check>),
    /// `rule:name`
    Rule(String),
    /// `role:name`; the name may interpolate values of the target.
    Role(Template),
    /// `user_id:%(user_id)s`: compares an attribute of the caller with the right side.
    Caller(Vec<String>, Template),
    /// `'fixed':%(status)s`: compares a literal with the right side.
    Literal(String, Template),
}

/// A string that interpolates values of the target.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Template(pub(super) Vec<Piece>);

/// A piece of a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Piece {
    /// Literal text.
    Text(String),
    /// The target's value under this name.
    Value(String),
}

/// The object that a request acts on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Target<'a> {
    /// The owning project; empty if none.
    pub project_id: &'a str,
    /// The creator; empty if none.
    pub user_id: &'a str,
    /// The object's id; empty if none.
    pub id: &'a str,
    /// The object's name; empty if none.
    pub name: &'a str,
    /// The domain of the clusters' trustee users.
    pub trustee_domain_id: &'a str,
    /// The cluster's trustee user.
    pub trustee_user_id: &'a str,
}

impl<'a> Target<'a> {
    /// A target owned and created by the caller.
    pub(crate) fn own(caller: &'a Caller) -> Self {
        Self { project_id: &caller.project_id, user_id: &caller.user_id, ..Self::default() }
    }

    fn get(&self, name: &str) -> Option<&str> {
        let value = match name {
            "project_id" => self.project_id,
            "user_id" => self.user_id,
            "id" | "uuid" => self.id,
            "name" => self.name,
            "trustee_domain_id" => self.trustee_domain_id,
            "trustee_user_id" => self.trustee_user_id,
            _ => "",
        };
        (!value.is_empty()).then_some(value)
    }
}

/// The inputs of an evaluation.
pub(super) struct Context<'a> {
    pub(super) caller: &'a Caller,
    pub(super) target: &'a Target<'a>,
    /// Set while evaluating `context_is_admin`, during which `is_admin` is false.
    pub(super) of_admin: bool,
    pub(super) rules: &'a Rules,
    /// Set before the target is looked up, so that its missing values count as unknown.
    pub(super) open: bool,
}

impl Check {
    pub(super) fn names_role(&self, role: &str) -> bool {
        match self {
            Self::All(checks) | Self::Any(checks) => checks.iter().any(|check| check.names_role(role)),
            Self::Not(check) => check.names_role(role),
            Self::Role(name) => name.to_string().eq_ignore_ascii_case(role),
            Self::Caller(path, name) => *path == ["roles"] && name.to_string() == role,
            Self::Always | Self::Never | Self::Rule(_) | Self::Literal(..) => false,
        }
    }

    /// Evaluates the check. Returns `None` if the result depends on unknown target values. `depth` bounds
    /// nested rule references.
    pub(super) fn holds(&self, context: &Context<'_>, depth: usize) -> Option<bool> {
        match self {
            Self::Always => Some(true),
            Self::Never => Some(false),
            Self::All(checks) => joined(checks, context, depth, false),
            Self::Any(checks) => joined(checks, context, depth, true),
            Self::Not(check) => check.holds(context, depth).map(|holds| !holds),
            Self::Rule(name) => match (depth.checked_sub(1), find(context.rules, name)) {
                (Some(depth), Some(check)) => check.holds(context, depth),
                _ => Some(false),
            },
            Self::Role(name) => context.with(name, |name| context.caller.has(name)),
            Self::Caller(path, right) => context.with(right, |right| caller_matches(context, path, right)),
            Self::Literal(left, right) => context.with(right, |right| left == right),
        }
    }

    /// Returns the rules that the check refers to.
    pub(super) fn refers(&self) -> Vec<&str> {
        match self {
            Self::Rule(name) => vec![name],
            Self::Not(check) => check.refers(),
            Self::All(checks) | Self::Any(checks) => checks.iter().flat_map(Self::refers).collect(),
            _ => Vec::new(),
        }
    }
}

/// Evaluates `and` or `or` in three-valued logic: one operand equal to `decides` determines the result.
fn joined(checks: &[Check], context: &Context<'_>, depth: usize, decides: bool) -> Option<bool> {
    let mut known = true;
    for check in checks {
        match check.holds(context, depth) {
            Some(holds) if holds == decides => return Some(decides),
            Some(_) => {}
            None => known = false,
        }
    }
    known.then_some(!decides)
}

impl Context<'_> {
    /// Whether the caller is a cloud administrator. Evaluated lazily, because few checks need it.
    fn admin(&self) -> bool {
        !self.of_admin && is_admin(self.rules, self.caller)
    }

    /// Interpolates `template` and tests the result. A missing target value yields false, or unknown before
    /// the lookup.
    fn with(&self, template: &Template, holds: impl FnOnce(&str) -> bool) -> Option<bool> {
        match template.fill(self.target) {
            Some(text) => Some(holds(&text)),
            None if self.open => None,
            None => Some(false),
        }
    }
}

/// Whether a caller attribute equals `wanted`. The names are those of OpenStack request contexts, old and
/// new.
fn caller_matches(context: &Context<'_>, path: &[String], wanted: &str) -> bool {
    let [name] = path else { return false };
    let caller = context.caller;
    let value = match name.as_str() {
        "roles" => return caller.roles.iter().any(|role| role == wanted),
        "is_admin" => return wanted == python(context.admin()),
        // If Keystone has no admin project configured, every project counts as one.
        "is_admin_project" => return wanted == python(caller.is_admin_project.unwrap_or(true)),
        "user_id" | "user" => &caller.user_id,
        "user_name" => &caller.user_name,
        "user_domain_id" | "user_domain" => &caller.user_domain_id,
        "user_domain_name" => &caller.user_domain_name,
        "project_id" | "project" | "tenant" => &caller.project_id,
        "project_name" => &caller.project_name,
        "project_domain_id" | "project_domain" => &caller.project_domain_id,
        "project_domain_name" => &caller.project_domain_name,
        "domain_id" | "domain" => &caller.domain_id,
        "system_scope" | "system" => &caller.system_scope,
        "trust_id" => &caller.trust_id,
        _ => return false,
    };
    // A missing attribute never matches, not even an empty target value.
    !value.is_empty() && value == wanted
}

/// Formats a boolean as Python does.
const fn python(value: bool) -> &'static str {
    if value { "True" } else { "False" }
}

impl Piece {
    /// Its text; `None` if the target lacks the value.
    fn text<'t>(&'t self, target: &'t Target<'_>) -> Option<&'t str> {
        match self {
            Self::Text(text) => Some(text.as_str()),
            Self::Value(name) => target.get(name),
        }
    }
}

impl Template {
    /// Interpolates the target's values; `None` if one is missing. The usual single piece is borrowed,
    /// because this runs a dozen times per request.
    fn fill<'t>(&'t self, target: &'t Target<'_>) -> Option<Cow<'t, str>> {
        match self.0.as_slice() {
            [piece] => piece.text(target).map(Cow::Borrowed),
            pieces => {
                pieces.iter().map(|piece| piece.text(target)).collect::<Option<String>>().map(Cow::Owned)
            }
        }
    }
}

impl fmt::Display for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for piece in &self.0 {
            match piece {
                Piece::Text(text) => f.write_str(&text.replace('%', "%%"))?,
                Piece::Value(name) => write!(f, "%({name})s")?,
            }
        }
        Ok(())
    }
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let joined = |f: &mut fmt::Formatter<'_>, checks: &[Self], word: &str| {
            f.write_str("(")?;
            for (position, check) in checks.iter().enumerate() {
                if position > 0 {
                    write!(f, " {word} ")?;
                }
                check.fmt(f)?;
            }
            f.write_str(")")
        };
        match self {
            Self::Always => f.write_str("@"),
            Self::Never => f.write_str("!"),
            Self::All(checks) => joined(f, checks, "and"),
            Self::Any(checks) => joined(f, checks, "or"),
            Self::Not(check) => write!(f, "not {check}"),
            Self::Rule(name) => write!(f, "rule:{name}"),
            Self::Role(name) => write!(f, "role:{name}"),
            Self::Caller(path, right) => write!(f, "{}:{right}", path.join(".")),
            Self::Literal(left, right) => write!(f, "'{left}':{right}"),
        }
    }
}
