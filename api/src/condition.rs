//! Something that stops a member, or will stop it, unless an operator acts.
//!
//! The process that embeds the API finds the conditions. Their JSON is part of the status route, of the
//! control protocol, and of the members' reports to each other.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The urgency of a condition. The more urgent one sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Severity {
    /// An operator must act now.
    Alarm,
    /// There is still time, or the state may be intended.
    Warning,
}

impl Severity {
    /// Returns its name in JSON, metrics and messages.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Alarm => "alarm",
            Self::Warning => "warning",
        }
    }
}

/// The members whose restart a condition makes unsafe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum RestartScope {
    /// It does not concern restarts.
    None,
    /// The member that has the condition.
    Member,
    /// Every member.
    Group,
}

/// One problem of a member or of the Raft group, with its remedy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Condition {
    /// Its urgency.
    pub severity: Severity,
    /// A stable name, such as `certificate`. A later release may add others.
    pub kind: String,
    /// The member that has it; null if it concerns the whole group.
    pub member: Option<u64>,
    /// The setting or service that tells two conditions of one kind apart; may be empty.
    pub subject: String,
    /// What is wrong.
    pub problem: String,
    /// What an operator can do.
    pub remedy: String,
    /// The members that must not be restarted meanwhile.
    pub forbids_restart_of: RestartScope,
}

impl Condition {
    /// Whether it is unsafe to restart this member.
    pub fn forbids_restart(&self, member: u64) -> bool {
        match self.forbids_restart_of {
            RestartScope::None => false,
            RestartScope::Member => self.member == Some(member),
            RestartScope::Group => true,
        }
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.problem, self.remedy)
    }
}
