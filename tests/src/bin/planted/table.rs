//! The bugs of `tests/planted-bugs.patch`, and the checks that must catch them.
//!
//! Each check is the cheapest one that sees the bug's effect: on the state (`model`), on the log and the
//! backend (`conductor`), on a backend over HTTP (`drivers`), or on clients (`api`).

/// One planted bug.
pub(crate) struct Bug {
    /// Its name in `planted!("…")`.
    pub(crate) name: &'static str,
    /// A description of the mistake.
    pub(crate) what: &'static str,
    /// The file in which it is planted (the first, if it takes several).
    pub(crate) place: &'static str,
    /// The checks that must find it, each.
    pub(crate) checks: &'static [Check],
}

/// A named test.
#[derive(Clone, Copy)]
pub(crate) struct Check {
    /// Its crate.
    pub(crate) package: &'static str,
    /// Its name with its modules.
    pub(crate) test: &'static str,
}

const fn model(test: &'static str) -> Check {
    Check { package: "model", test }
}

const fn conducting(test: &'static str) -> Check {
    Check { package: "conductor", test }
}

/// All planted bugs.
pub(crate) const BUGS: [Bug; 11] = [
    Bug {
        name: "m5",
        what: "a forwarded write has no deduplication key",
        place: "model/src/idempotency/origin.rs",
        checks: &[
            model("idempotency::the_same_proposal_changes_nothing_the_second_time"),
            conducting("fencing::a_write_that_is_forwarded_again_is_applied_once"),
        ],
    },
    Bug {
        name: "m6",
        what: "neither apply nor the owner checks the epoch",
        place: "model/src/ownership/query.rs",
        checks: &[
            model("operation::an_old_epoch_reports_nothing"),
            conducting("fencing::late_report_of_a_partitioned_owner_is_ignored"),
        ],
    },
    Bug {
        name: "m6-mark",
        what: "calls carry no epoch, so no backend can fence them",
        place: "conductor/src/reconcile/step.rs",
        checks: &[conducting("fencing::every_effect_is_marked_with_its_epoch")],
    },
    Bug {
        name: "m7",
        what: "a restarted member gets its cluster back under the old epoch",
        place: "model/src/ownership/apply.rs",
        checks: &[
            model("ownership::new_incarnation_gets_its_own_epoch"),
            conducting("group::a_restarted_member_gets_its_bay_back_under_a_new_epoch_without_waiting"),
        ],
    },
    Bug {
        name: "m8",
        what: "the call is made before its intent is in the log",
        place: "conductor/src/reconcile/step.rs",
        checks: &[
            conducting("fencing::in_flight_call_is_in_the_log_when_its_owner_dies"),
            conducting("fencing::deletion_waits_for_a_dead_owners_call"),
        ],
    },
    Bug {
        name: "m9",
        what: "a resumed step creates a duplicate instead of adopting the resource",
        place: "drivers/engines/src/docker/containers.rs",
        checks: &[Check { package: "drivers", test: "adopting::lost_create_is_adopted_by_the_next_owner" }],
    },
    Bug {
        name: "m10",
        what: "a deletion removes the record before the backend confirms it",
        place: "conductor/src/reconcile/step.rs",
        checks: &[conducting("fencing::record_is_removed_only_after_backend_resources")],
    },
    Bug {
        name: "m11",
        what: "the planner skips clusters whose owner was removed",
        place: "conductor/src/ownership/plan.rs",
        checks: &[conducting("fencing::the_bay_of_a_removed_member_finds_a_new_owner")],
    },
    Bug {
        name: "m16",
        what: "the quota is checked in the API instead of in apply",
        place: "model/src/cluster/create.rs",
        checks: &[
            model("quota::quota_is_never_exceeded_and_deletion_frees_it"),
            Check { package: "api", test: "clusters::concurrent_creates_fill_the_quota_exactly" },
        ],
    },
    Bug {
        name: "m17",
        what: "a superseded operation still writes its cluster's status",
        place: "model/src/operation/apply.rs",
        checks: &[model("recovery::late_end_of_a_superseded_operation_keeps_the_status")],
    },
    Bug {
        name: "m18",
        what: "a lease is counted from the response instead of the request",
        place: "conductor/src/ownership/renew.rs",
        checks: &[conducting("fencing::lease_runs_from_the_request_despite_a_late_response")],
    },
];

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, process::Command};

    use super::*;

    const PATCH: &str = include_str!("../../../planted-bugs.patch");

    #[test]
    fn the_table_matches_the_patch() {
        let mut planted = BTreeSet::new();
        for section in PATCH.split("\n+++ ").skip(1) {
            let file = section.lines().next().unwrap();
            planted.extend(
                section.split("planted!(\"").skip(1).map(|rest| (rest.split('"').next().unwrap(), file)),
            );
        }
        for bug in &BUGS {
            assert!(planted.contains(&(bug.name, bug.place)), "{} is not planted in {}", bug.name, bug.place);
            assert!(!bug.checks.is_empty());
        }
        let names: BTreeSet<&str> = planted.iter().map(|(name, _)| *name).collect();
        assert_eq!(names, BUGS.iter().map(|bug| bug.name).collect());
    }

    #[test]
    fn the_patch_still_applies() {
        let check = Command::new("git")
            .args(["-C", "..", "apply", "-p0", "--check", "tests/planted-bugs.patch"])
            .output()
            .unwrap();
        assert!(check.status.success(), "{}", String::from_utf8_lossy(&check.stderr));
    }
}
