//! Maps an event to a resource, a CADF action and an outcome, or to no audit record.

use model::event::{Event, Verdict};

/// The audit terms for an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Classification<'a> {
    pub(super) resource: &'static str,
    pub(super) action: &'a str,
    pub(super) outcome: &'static str,
}

pub(super) fn classify(event: &Event) -> Option<Classification<'_>> {
    let (resource, action) = match event.object.as_str() {
        "cluster" if event.action == "access" => ("credential", "create"),
        "snapshot" => ("snapshot", if event.action.starts_with("delet") { "delete" } else { "create" }),
        "cluster" => ("cluster", of_cluster(event)?),
        "operation" => of_operation(event)?,
        "container" => ("container", of_container(event)?),
        "pod" => ("pod", of_workload(event)?),
        "service" => ("service", of_workload(event)?),
        "rc" => ("rc", of_workload(event)?),
        "template" => ("clustertemplate", verb(&event.action)),
        // A cluster's own nodes are not audited.
        "node" if event.epoch == 0 => ("node", verb(&event.action)),
        "keypair" => ("x509keypair", verb(&event.action)),
        "quota" => ("quota", verb(&event.action)),
        "federation" => ("federation", verb(&event.action)),
        "member" => ("member", verb(&event.action)),
        // Only moves by users are audited, not the balancer's.
        "ownership" if !event.user_id.is_empty() => ("cluster", "update"),
        "version" | "sink" | "event" | "balance" | "secrets" | "fleet" => ("configuration", "configure"),
        _ => return None,
    };
    let outcome = match event.verdict() {
        Verdict::None => Verdict::Success,
        verdict => verdict,
    };
    Some(Classification { resource, action, outcome: outcome.word() })
}

/// Classifies a cluster event. Its operation events would duplicate it and are skipped.
fn of_cluster(event: &Event) -> Option<&'static str> {
    match event.action.as_str() {
        "observed" | "expiring" | "warning" => None,
        "created" => Some("create"),
        "deleting" | "deleted" => Some("delete"),
        "status" if event.detail.starts_with("CREATE") => Some("create"),
        "status" if event.detail.starts_with("DELETE") => Some("delete"),
        _ => Some("update"),
    }
}

/// Audits the start and end of container and node group operations. Of cluster operations only supersession,
/// which no status shows.
fn of_operation(event: &Event) -> Option<(&'static str, &str)> {
    let (resource, action) = event.kind.split_once('.')?;
    match (resource, event.action.as_str()) {
        ("container", "accepted" | "ended") => Some(("container", action)),
        ("nodegroup", "accepted" | "ended") => Some(("nodegroup", action)),
        ("cluster", "ended") if event.detail.split(' ').nth(1) == Some("SUPERSEDED") => {
            Some(("cluster", action))
        }
        _ => None,
    }
}

/// Classifies a container change that has no operation of its own.
fn of_container(event: &Event) -> Option<&'static str> {
    match event.action.as_str() {
        "updated" => Some("update"),
        "session" => Some("execute"),
        "deleted" if event.kind == "cluster.delete" => Some("delete"),
        _ => None,
    }
}

/// Classifies the acceptance or outcome of a change to a pod, service or replication controller.
fn of_workload(event: &Event) -> Option<&str> {
    match event.action.as_str() {
        "created" => Some("create"),
        "updated" => Some("update"),
        "deleted" => Some("delete"),
        "status" | "refused" => event.kind.split_once('.').map(|(_, action)| action),
        _ => None,
    }
}

/// Maps an event's action to a CADF verb.
fn verb(action: &str) -> &'static str {
    match action {
        "created" | "imported" | "joined" => "create",
        "deleted" | "removed" => "delete",
        "started" => "start",
        _ => "update",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(object: &str, action: &str, detail: &str, kind: &str, verdict: Verdict) -> Event {
        let mut event = Event {
            object: object.to_owned(),
            action: action.to_owned(),
            detail: detail.to_owned(),
            kind: kind.to_owned(),
            ..Event::default()
        };
        event.set_verdict(verdict);
        event
    }

    fn said(object: &str, action: &str, detail: &str, kind: &str, verdict: Verdict) -> Option<String> {
        let event = event(object, action, detail, kind, verdict);
        classify(&event)
            .map(|classify| format!("{}.{} {}", classify.resource, classify.action, classify.outcome))
    }

    #[test]
    fn a_transition_is_one_record() {
        use Verdict::{Failure, None as Nothing, Pending, Success};
        let cases = [
            (("cluster", "created", "CREATE_IN_PROGRESS", "", Pending), Some("cluster.create pending")),
            (("operation", "accepted", "cluster.create", "cluster.create", Pending), None),
            (
                (
                    "operation",
                    "step.begun",
                    "cluster.create provision.create attempt 1",
                    "cluster.create",
                    Pending,
                ),
                None,
            ),
            (("operation", "ended", "cluster.create SUCCEEDED", "cluster.create", Success), None),
            (
                ("cluster", "status", "CREATE_COMPLETE", "cluster.create", Success),
                Some("cluster.create success"),
            ),
            (
                ("cluster", "status", "UPDATE_FAILED", "cluster.update", Failure),
                Some("cluster.update failure"),
            ),
            (("cluster", "deleting", "DELETE_IN_PROGRESS", "", Pending), Some("cluster.delete pending")),
            (
                ("operation", "ended", "cluster.create SUPERSEDED it goes", "cluster.create", Failure),
                Some("cluster.create failure"),
            ),
            (
                ("cluster", "deleted", "DELETE_IN_PROGRESS", "cluster.delete", Success),
                Some("cluster.delete success"),
            ),
            (("cluster", "observed", "CREATE_COMPLETE", "", Nothing), None),
            (
                ("operation", "accepted", "container.start", "container.start", Pending),
                Some("container.start pending"),
            ),
            (
                ("operation", "ended", "container.start FAILED no", "container.start", Failure),
                Some("container.start failure"),
            ),
            (("container", "status", "RUNNING", "container.start", Success), None),
            (
                ("operation", "accepted", "nodegroup.create", "nodegroup.create", Pending),
                Some("nodegroup.create pending"),
            ),
            (("pod", "created", "Unknown", "", Pending), Some("pod.create pending")),
            (("pod", "status", "Failed", "workload.create", Failure), Some("pod.create failure")),
            (("rc", "observed", "Running", "", Nothing), None),
            (("service", "deleted", "Running", "workload.delete", Success), Some("service.delete success")),
            (("template", "created", "", "", Nothing), Some("clustertemplate.create success")),
            (("keypair", "created", "", "", Nothing), Some("x509keypair.create success")),
            (("federation", "deleted", "", "", Nothing), Some("federation.delete success")),
            (("ownership", "assigned", "", "", Nothing), None),
        ];
        for ((object, action, detail, kind, verdict), expected) in cases {
            assert_eq!(
                said(object, action, detail, kind, verdict).as_deref(),
                expected,
                "{object}.{action} {detail}"
            );
        }
    }
}
