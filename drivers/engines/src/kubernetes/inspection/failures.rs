//! Decides which workloads fail. A start, a rollout and the remains of a failure that has been overcome do not
//! count.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use model::peer::inspection::FailingWorkload;

use crate::kubernetes::{
    observe::{blocked_container, explanation, shortened, unscheduled},
    schema::{Condition, ContainerStatus, ListedController, ListedPod, ObjectMeta},
};

/// The fields of every kind, beside its conditions' types and statuses.
#[rustfmt::skip]
pub(super) const OBJECT: &[&str] = &[
    "metadata", "name", "namespace", "creationTimestamp", "deletionTimestamp", "ownerReferences", "kind",
    "controller", "reason", "message",
];
/// The further fields of a pod.
#[rustfmt::skip]
pub(super) const POD: &[&str] = &[
    "labels", TEMPLATE_HASH, "phase", "lastTransitionTime", "initContainerStatuses", "containerStatuses",
    "restartCount", "state", "lastState", "waiting", "terminated", "exitCode", "startedAt", "finishedAt",
];

/// The label whose value a Deployment appends to the names of its ReplicaSets.
const TEMPLATE_HASH: &str = "pod-template-hash";
/// The time that a pod gets to find a node and become ready.
const PATIENCE: SignedDuration = SignedDuration::from_mins(3);
/// The restarts from which short runs count as a crash loop.
const LOOP_RESTARTS: u32 = 3;
/// The kubelet forgets a container's crashes once it has run for this long.
const STABLE_RUN: SignedDuration = SignedDuration::from_mins(10);
/// Longer than the kubelet's longest pause between two starts.
const LOOP_PERIOD: SignedDuration = SignedDuration::from_mins(6);

/// Returns the failure of the workload that a pod belongs to, if the pod fails.
pub(super) fn of_pod(pod: &ListedPod, now: Timestamp) -> Option<FailingWorkload> {
    let (kind, name) = workload_of(&pod.metadata);
    // The static pods of the control plane have findings of their own.
    if pod.metadata.deletion_timestamp.is_some() || kind == "Node" {
        return None;
    }
    let status = &pod.status;
    let cause = match status.phase.as_str() {
        "Succeeded" => return None,
        // Its controller has replaced it, or reports the failure itself.
        "Failed" if pod.metadata.controller().is_some() => return None,
        "Failed" => {
            explanation(&status.reason, &status.message).unwrap_or_else(|| "it has failed".to_owned())
        }
        _ => status
            .containers()
            .find_map(|container| crash_loop(container, now))
            .or_else(|| blocked_container(status))
            .or_else(|| unready(pod, now))?,
    };
    let pod_name = Some(shortened(&pod.metadata.name));
    Some(FailingWorkload { pod: pod_name, ..failure(&pod.metadata, kind, name, &cause) })
}

/// Returns the kind and the name by which a user knows a pod's workload.
fn workload_of(pod: &ObjectMeta) -> (&str, &str) {
    let Some(owner) = pod.controller() else { return ("Pod", &pod.name) };
    let hash = pod.labels.get(TEMPLATE_HASH).filter(|_| owner.kind == "ReplicaSet");
    match hash.and_then(|hash| owner.name.strip_suffix(hash.as_str())?.strip_suffix('-')) {
        Some(deployment) => ("Deployment", deployment),
        None => (&owner.kind, &owner.name),
    }
}

/// Describes a container that keeps ending. Its state alone would hide that whenever it is between two crashes.
fn crash_loop(container: &ContainerStatus, now: Timestamp) -> Option<String> {
    let current = container.state.terminated.as_ref();
    // An init container or a Job's container that has finally succeeded.
    let has_succeeded = current.is_some_and(|run| run.exit_code == 0);
    if container.restart_count < LOOP_RESTARTS || has_succeeded {
        return None;
    }
    let run = current.or(container.last_state.terminated.as_ref())?;
    let started: Timestamp = run.started_at.parse().ok()?;
    let finished: Timestamp = run.finished_at.parse().ok()?;
    let is_looping =
        finished.duration_since(started) < STABLE_RUN && now.duration_since(finished) < LOOP_PERIOD;
    let ending = if run.reason == "OOMKilled" {
        "for lack of memory".to_owned()
    } else {
        format!("with exit status {}", run.exit_code)
    };
    let ContainerStatus { name, restart_count, .. } = container;
    is_looping.then(|| format!("the container {name} keeps ending {ending}; {restart_count} restarts"))
}

/// Describes a pod that has not been ready for longer than a start takes.
fn unready(pod: &ListedPod, now: Timestamp) -> Option<String> {
    if pod.is_ready() {
        return None;
    }
    let ready = pod.status.conditions.iter().find(|condition| condition.kind == "Ready");
    let since = ready.map_or(&pod.metadata.creation_timestamp, |ready| &ready.last_transition_time);
    if now.duration_since(since.parse().ok()?) < PATIENCE {
        return None;
    }
    let cause = unscheduled(&pod.status).or_else(|| ready.and_then(described));
    Some(cause.unwrap_or_else(|| "it is not ready".to_owned()))
}

/// Returns the failure of a Deployment that cannot create its pods, as under a quota or a pod security level.
pub(super) fn of_deployment(deployment: &ListedController) -> Option<FailingWorkload> {
    let cause = described(deployment.condition("ReplicaFailure")?)?;
    Some(failure(&deployment.metadata, "Deployment", &deployment.metadata.name, &cause))
}

/// Returns the Jobs that have failed. A CronJob fails if the last of its Jobs that have ended has.
pub(super) fn of_jobs(jobs: &[ListedController]) -> Vec<FailingWorkload> {
    let has_ended = |job: &&ListedController| job.condition("Failed").or(job.condition("Complete")).is_some();
    let mut ended = Vec::from_iter(jobs.iter().filter(has_ended));
    // These times are all in UTC and have whole seconds, so they sort as text.
    ended.sort_by_key(|job| &job.metadata.creation_timestamp);
    let mut last_runs = BTreeMap::new();
    for job in ended {
        let (kind, name) = match job.metadata.controller() {
            Some(owner) if owner.kind == "CronJob" => ("CronJob", &owner.name),
            _ => ("Job", &job.metadata.name),
        };
        last_runs.insert((&job.metadata.namespace, kind, name), job);
    }
    let failed = last_runs.into_iter().filter_map(|((_, kind, name), job)| {
        let cause = described(job.condition("Failed")?).unwrap_or_else(|| "it has failed".to_owned());
        Some(failure(&job.metadata, kind, name, &cause))
    });
    failed.collect()
}

fn described(condition: &Condition) -> Option<String> {
    explanation(&condition.reason, &condition.message)
}

fn failure(object: &ObjectMeta, kind: &str, name: &str, cause: &str) -> FailingWorkload {
    FailingWorkload {
        namespace: shortened(&object.namespace),
        kind: shortened(kind),
        name: shortened(name),
        cause: shortened(cause),
        pod: None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::kubernetes::lenient;

    fn at(minute: u32) -> String {
        format!("2027-01-09T12:{minute:02}:00Z")
    }

    /// Judges a pod of the Deployment `web` at minute 30.
    fn cause(status: &Value) -> Option<String> {
        let metadata = json!({
            "name": "web-5d9-x",
            "creationTimestamp": at(0),
            "labels": {TEMPLATE_HASH: "5d9"},
            "ownerReferences": [{"kind": "ReplicaSet", "name": "web-5d9", "controller": true}],
        });
        let pod = lenient::read(&json!({"metadata": metadata, "status": status}));
        let failing = of_pod(&pod, at(30).parse().unwrap())?;
        assert_eq!([failing.kind, failing.name], ["Deployment", "web"]);
        Some(failing.cause)
    }

    #[test]
    fn a_start_and_an_overcome_failure_do_not_count() {
        let ready =
            |status, minute| json!([{"type": "Ready", "status": status, "lastTransitionTime": at(minute)}]);
        let restarted = |count, from, to, reason| {
            let run = json!({"exitCode": 137, "reason": reason, "startedAt": at(from), "finishedAt": at(to)});
            let container = json!({"name": "app", "restartCount": count, "lastState": {"terminated": run}});
            json!({"conditions": ready("True", to), "containerStatuses": [container]})
        };
        let waiting = |reason| json!({"conditions": ready("False", 29), "containerStatuses": [{"state": {"waiting": {"reason": reason}}}]});
        let unplaced = json!([{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]);
        for (status, expected) in [
            (json!({"conditions": ready("True", 0)}), None),
            (json!({"conditions": ready("False", 28)}), None),
            (json!({"conditions": ready("False", 26)}), Some("it is not ready")),
            (json!({"conditions": unplaced}), Some("Unschedulable")),
            (json!({"phase": "Failed", "reason": "Evicted"}), None),
            (waiting("ContainerCreating"), None),
            (waiting("ImagePullBackOff"), Some("ImagePullBackOff")),
            (
                restarted(4, 27, 28, "Error"),
                Some("the container app keeps ending with exit status 137; 4 restarts"),
            ),
            (
                restarted(3, 27, 28, "OOMKilled"),
                Some("the container app keeps ending for lack of memory; 3 restarts"),
            ),
            (restarted(1, 27, 28, "Error"), None),
            (restarted(9, 0, 28, "Error"), None),
            (restarted(9, 19, 20, "Error"), None),
        ] {
            assert_eq!(cause(&status).as_deref(), expected, "{status}");
        }
    }

    #[test]
    fn a_cron_job_is_judged_by_its_last_run_that_has_ended() {
        let job = |owner: &str, minute, outcome: &str| {
            let owners = json!([{"kind": "CronJob", "name": owner, "controller": !owner.is_empty()}]);
            let metadata =
                json!({"name": "once", "creationTimestamp": at(minute), "ownerReferences": owners});
            lenient::read(
                &json!({"metadata": metadata, "status": {"conditions": [{"type": outcome, "status": "True"}]}}),
            )
        };
        let jobs = [
            job("recovered", 2, "Complete"),
            job("recovered", 1, "Failed"),
            job("broken", 1, "Complete"),
            job("broken", 2, "Failed"),
            job("broken", 3, "Suspended"),
            job("", 0, "Failed"),
        ];
        let failing =
            Vec::from_iter(of_jobs(&jobs).into_iter().map(|job| format!("{} {}", job.kind, job.name)));
        assert_eq!(failing, ["CronJob broken", "Job once"]);
    }
}
