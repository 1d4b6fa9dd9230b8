//! Judges a workload for its user. A pod's `status` cannot: it is `Running` in a crash loop. The other kinds
//! show no status at all.

use model::workload::{Workload, WorkloadStatus};
use schemars::JsonSchema;
use serde::Serialize;

/// The reason why a workload needs its user's attention.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "WorkloadProblem")]
pub(crate) struct Problem {
    cause: String,
    remedy: &'static str,
}

impl Problem {
    pub(crate) fn of(workload: &Workload) -> Option<Self> {
        let wanted = workload.spec.replicas.unwrap_or(1);
        let cause = match (workload.status(), &workload.status_reason, workload.ready) {
            (WorkloadStatus::Succeeded, ..) => return None,
            (_, Some(reason), _) => reason.clone(),
            (WorkloadStatus::Failed, None, _) => "it has failed".to_owned(),
            (WorkloadStatus::Pending, None, Some(ready)) if ready < wanted => {
                format!("{ready} of {wanted} pods are ready")
            }
            _ => return None,
        };
        Some(Self {
            cause,
            remedy: "If this lasts, check the nodes and, on Kubernetes, the pods' logs. Then update the manifest.",
        })
    }
}

#[test]
fn a_reason_a_failure_and_missing_pods_are_problems() {
    use WorkloadStatus::{Failed, Pending, Running, Succeeded};
    for (status, reason, ready, expected) in [
        (Running, Some("CrashLoopBackOff"), None, Some("CrashLoopBackOff")),
        (Failed, None, None, Some("it has failed")),
        (Pending, None, Some(0), Some("0 of 1 pods are ready")),
        (Pending, None, Some(2), None),
        (Pending, None, None, None),
        (Succeeded, Some("Completed"), None, None),
    ] {
        let workload = Workload {
            status: status.into(),
            status_reason: reason.map(str::to_owned),
            ready,
            ..Workload::default()
        };
        assert_eq!(Problem::of(&workload).map(|problem| problem.cause).as_deref(), expected);
    }
}
