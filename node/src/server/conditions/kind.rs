//! The kinds of conditions. Their names are released: they are labels of a metric.

use api::{Condition, RestartScope, Severity};
use model::MemberId;

/// One kind of condition. `docs/operating/conditions.md` describes each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Kind(pub(crate) &'static str);

macro_rules! kinds {
    ($($constant:ident = $name:literal;)*) => {
        $(pub(crate) const $constant: Kind = Kind($name);)*
        #[cfg(test)]
        const ALL: &[Kind] = &[$($constant),*];
    };
}

kinds! {
    BACKUP_FAILED = "backup_failed";
    BACKUP_STALE = "backup_stale";
    CERTIFICATE = "certificate";
    CLOCK = "clock";
    DIRECTORY = "directory";
    DISK_SPACE = "disk_space";
    DRIVER_WITHDRAWN = "driver_withdrawn";
    KEY_ONLY_IN_MEMORY = "key_only_in_memory";
    MASTER_KEY = "master_key";
    NEXT_START = "next_start";
    NO_BACKUPS = "no_backups";
    NO_MASTER_KEY = "no_master_key";
    NO_SNAPSHOTS = "no_snapshots";
    NOT_APPLIED = "not_applied";
    NOT_PROMOTED = "not_promoted";
    OTHER_GROUP = "other_group";
    RAFT = "raft";
    REFUSED_FILES = "refused_files";
    SERVICE = "service";
    SETTING_DIFFERS = "setting_differs";
    UNKNOWN_NAME = "unknown_name";
}

impl Kind {
    /// Returns a condition of the whole group that forbids no restart. [`Refine`] changes that.
    pub(crate) fn raise(
        self,
        severity: Severity,
        problem: impl ToString,
        remedy: impl ToString,
    ) -> Condition {
        Condition {
            severity,
            kind: self.0.to_owned(),
            member: None,
            subject: String::new(),
            problem: problem.to_string(),
            remedy: remedy.to_string(),
            forbids_restart_of: RestartScope::None,
        }
    }

    pub(crate) fn alarm(self, problem: impl ToString, remedy: impl ToString) -> Condition {
        self.raise(Severity::Alarm, problem, remedy)
    }

    pub(crate) fn warning(self, problem: impl ToString, remedy: impl ToString) -> Condition {
        self.raise(Severity::Warning, problem, remedy)
    }
}

/// Sets the further fields of a condition.
pub(crate) trait Refine {
    /// Names the member, also at the start of the problem.
    fn on(self, member: MemberId) -> Self;
    /// Names the member, for a problem whose text already does.
    fn of(self, member: MemberId) -> Self;
    fn about(self, subject: impl ToString) -> Self;
    fn forbidding(self, scope: RestartScope) -> Self;
}

impl Refine for Condition {
    fn on(self, member: MemberId) -> Self {
        Self { problem: format!("on member {member}, {}", self.problem), ..self }.of(member)
    }

    fn of(self, member: MemberId) -> Self {
        Self { member: Some(member.0), ..self }
    }

    fn about(self, subject: impl ToString) -> Self {
        Self { subject: subject.to_string(), ..self }
    }

    fn forbidding(self, scope: RestartScope) -> Self {
        Self { forbids_restart_of: scope, ..self }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    #[test]
    fn the_manual_has_a_row_for_each_kind() {
        let page = include_str!("../../../../docs/operating/conditions.md");
        let (_, table) = page.split_once("## Kinds").unwrap();
        let rows = table.lines().take_while(|line| !line.starts_with("## "));
        let documented =
            BTreeSet::from_iter(rows.filter_map(|row| row.strip_prefix("| `")?.split('`').next()));
        assert_eq!(documented, super::ALL.iter().map(|kind| kind.0).collect());
    }
}
