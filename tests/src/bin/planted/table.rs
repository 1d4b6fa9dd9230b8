//! The bugs of `tests/planted-bugs.patch`, and the checks that must catch them.
//!
//! Each check is the cheapest one that sees the bug's effect: on the state (`model`), on the log and the
//! backend (`conductor`), on a backend over HTTP (`drivers`), or on clients (`api`). The bugs `i1` to
//! `i10` violate the invariants of those numbers in `tests/sequences`.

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

/// A check that passes without a bug, and fails with it.
#[derive(Clone, Copy)]
pub(crate) enum Check {
    /// An integration test.
    Test {
        /// Its crate.
        package: &'static str,
        /// Its name with its modules.
        name: &'static str,
    },
    /// A replay by the sequence tester.
    Sequence {
        /// The invariant that must fail.
        invariant: u8,
        /// The shape and the steps.
        text: &'static str,
    },
}

impl Check {
    /// The crate whose program runs it.
    pub(crate) const fn package(self) -> &'static str {
        match self {
            Self::Test { package, .. } => package,
            Self::Sequence { .. } => "sequences",
        }
    }

    /// What that program runs.
    pub(crate) const fn subject(self) -> &'static str {
        match self {
            Self::Test { name, .. } => name,
            Self::Sequence { text, .. } => text,
        }
    }
}

const fn test(package: &'static str, name: &'static str) -> Check {
    Check::Test { package, name }
}

const fn model(name: &'static str) -> Check {
    test("model", name)
}

const fn conducting(name: &'static str) -> Check {
    test("conductor", name)
}

const fn sequence(invariant: u8, text: &'static str) -> Check {
    Check::Sequence { invariant, text }
}

/// All planted bugs.
pub(crate) const BUGS: [Bug; 21] = [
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
        checks: &[test("drivers", "adopting::lost_create_is_adopted_by_the_next_owner")],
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
            test("api", "clusters::concurrent_creates_fill_the_quota_exactly"),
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
    Bug {
        name: "i1",
        what: "a removed master stays a member of etcd",
        place: "drivers/openstack/src/masters/remove.rs",
        checks: &[sequence(1, "three: master-count")],
    },
    Bug {
        name: "i2",
        what: "the first listener of a load balancer is taken for the API's",
        place: "drivers/openstack/infrastructure/src/client/listener.rs",
        checks: &[sequence(2, "three: add-pool-member/3; upgrade")],
    },
    Bug {
        name: "i3",
        what: "an operation waits for resources that it does not need",
        place: "drivers/openstack/src/records/passes.rs",
        checks: &[sequence(3, "three: refuse-deletions; replace-worker")],
    },
    Bug {
        name: "i4",
        what: "a cluster's deletion ends before its resources are gone",
        place: "drivers/openstack/src/operations/delete.rs",
        checks: &[sequence(4, "one: grow")],
    },
    Bug {
        name: "i5",
        what: "a cluster without DNS is reported as healthy",
        place: "drivers/engines/src/kubernetes/system.rs",
        checks: &[sequence(5, "one: dns-down")],
    },
    Bug {
        name: "i6",
        what: "the members overlook that Cluster API has resumed",
        place: "drivers/openstack/src/kubernetes/control.rs",
        checks: &[sequence(6, "adopted: manage; controllers-resume; grow")],
    },
    Bug {
        name: "i7",
        what: "a node counts as booted before it has run a pod",
        place: "drivers/cloud/src/kubeadm.rs",
        checks: &[sequence(7, "three: podless; worker-flavor")],
    },
    Bug {
        name: "i8",
        what: "an operation keeps out the repairs that it waits for",
        place: "conductor/src/cluster/care.rs",
        checks: &[sequence(8, "three: delete-balancer+16; shrink")],
    },
    Bug {
        name: "i9",
        what: "an upgrade adds the template's labels to those of the user",
        place: "model/src/cluster/own_labels.rs",
        checks: &[sequence(9, "three: upgrade")],
    },
    Bug {
        name: "i10",
        what: "the cloud is not asked why the API is silent",
        place: "drivers/openstack/src/upkeep/health.rs",
        checks: &[sequence(10, "one: edit-server")],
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
