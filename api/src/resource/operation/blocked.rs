//! Explains why an open operation is waiting, for the operation's `reason` and the cluster's `status_reason`.

use model::{
    Fault, View,
    cluster::{Cluster, Status},
    id::OperationId,
    operation::{
        self, Kind, Operation, StepOutcome,
        blocked::{self, Blocked},
    },
    version::Gate,
};

use crate::rest::time::Timestamp;

/// The most nodes named in a message.
const NAMED: usize = 5;

/// Returns the reason why the operation starts no batch, or `None` if it is progressing or has ended.
pub fn of_operation(view: &(impl View + ?Sized), operation: &Operation) -> Result<Option<String>, Fault> {
    let blocked = blocked::reason(view, operation)?;
    Ok(blocked.map(|blocked| words(&blocked, operation.id)))
}

/// Returns a cluster's `status_reason`: the reason why its operation is blocked, the stored one, or else
/// the operation's progress.
pub fn of_cluster(view: &(impl View + ?Sized), cluster: &Cluster) -> Result<Option<String>, Fault> {
    let Some(id) = cluster.operation else { return Ok(cluster.status_reason.clone()) };
    let Some(operation) = operation::query::by_id(view, id)? else {
        return Ok(cluster.status_reason.clone());
    };
    // A rollback keeps the reason of the failure that it undoes.
    if cluster.status() == Status::UpdateInProgress
        && let Some(reason) = of_operation(view, &operation)?
    {
        return Ok(Some(reason));
    }
    // Until every member is upgraded, all of them give the response of the earlier release.
    let shows_progress = Gate::StepProgress.is_open(model::meta::cluster_version(view)?);
    if cluster.status_reason.is_none() && shows_progress {
        return Ok(progress(&operation));
    }
    Ok(cluster.status_reason.clone())
}

/// Describes why the current step of an operation has not finished, and the failure that it is being repeated
/// for.
fn progress(operation: &Operation) -> Option<String> {
    let step = operation.steps.last().filter(|step| step.outcome() != StepOutcome::Done)?;
    // A step keeps the failed attempts of earlier batches too.
    let previous = step.attempts.saturating_sub(u32::from(step.outcome() == StepOutcome::Begun));
    let retry = step
        .troubles
        .last()
        .filter(|failed| failed.attempt == previous)
        .map(|failed| format!("retrying after: {}", failed.reason));
    let cause = match (&step.progress, retry) {
        (Some(progress), Some(retry)) => format!("{progress}; {retry}"),
        (progress, retry) => progress.clone().or(retry)?,
    };
    let Some(roll) = operation.roll.as_ref().filter(|roll| !roll.batch.is_empty()) else {
        return Some(cause);
    };
    let verb = match operation.kind() {
        Kind::ClusterUpgrade => "upgrading",
        Kind::ClusterHeal => "replacing",
        Kind::ClusterChange => "changing",
        _ => "removing",
    };
    let names = roll
        .batch
        .iter()
        .map(|node| if node.name.is_empty() { node.external_id.as_str() } else { node.name.as_str() });
    Some(format!("{verb} {} ({} done, {} to go): {cause}", named(names), roll.done, roll.waiting.len()))
}

fn named<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> String {
    let more = if names.len() > NAMED { ", …" } else { "" };
    names.take(NAMED).collect::<Vec<_>>().join(", ") + more
}

fn words(blocked: &Blocked, id: OperationId) -> String {
    match blocked {
        Blocked::Queued => "queued; it starts when the cluster's running operation ends".to_owned(),
        Blocked::Paused { event, waiting } => {
            let by = event
                .as_ref()
                .map(|event| format!(" by {} at {}", event.user_id, Timestamp(event.at_ms)))
                .unwrap_or_default();
            let resume = format!("POST /v1/operations/{id}/resume or `jeroboam operation resume {id}`");
            format!("paused{by}, {} remaining; resume with {resume}", nodes(*waiting))
        }
        Blocked::Full { group, down, most } => {
            let out = format!(
                "{} of node group {group} out of service ({})",
                nodes(down.len()),
                named(down.iter().map(String::as_str))
            );
            format!("waiting for nodes to become ready: {out}, at most {most} allowed; resumes automatically")
        }
    }
}

fn nodes(count: usize) -> String {
    if count == 1 { "1 node".to_owned() } else { format!("{count} nodes") }
}

#[cfg(test)]
mod tests {
    use model::{
        event::Event,
        operation::{FailedAttempt, Machine, Rollout, Step},
    };

    use super::*;

    #[test]
    fn pause_shows_user_time_and_how_to_resume() {
        let id = OperationId::new(uuid::Uuid::from_u128(7));
        let event = Event { user_id: "alice".to_owned(), at_ms: 1_700_000_000_000, ..Event::default() };
        let known = words(&Blocked::Paused { event: Some(Box::new(event)), waiting: 3 }, id);
        assert!(
            known.starts_with("paused by alice at 2023-11-14T22:13:20+00:00, 3 nodes remaining; "),
            "{known}"
        );
        assert!(
            known.contains(&format!("/v1/operations/{id}/resume"))
                && known.contains(&format!("operation resume {id}")),
            "{known}"
        );
        let forgotten = words(&Blocked::Paused { event: None, waiting: 1 }, id);
        assert!(forgotten.starts_with("paused, 1 node remaining; "), "{forgotten}");
    }

    #[test]
    fn progress_names_the_work_and_only_a_failure_that_is_being_retried() {
        let shown = |(outcome, attempts): (StepOutcome, u32),
                     reported: Option<&str>,
                     roll: Option<Rollout>| {
            let troubles = vec![FailedAttempt {
                attempt: 2,
                reason: "connection refused".to_owned(),
                ..FailedAttempt::default()
            }];
            let steps = vec![Step {
                outcome: outcome.into(),
                attempts,
                troubles,
                progress: reported.map(str::to_owned),
                ..Step::default()
            }];
            progress(&Operation { kind: Kind::ClusterUpgrade.into(), steps, roll, ..Operation::default() })
        };
        assert_eq!(
            shown((StepOutcome::Failed, 2), None, None).unwrap(),
            "retrying after: connection refused"
        );
        assert_eq!(
            shown((StepOutcome::Begun, 3), Some("waiting"), None).unwrap(),
            "waiting; retrying after: connection refused"
        );
        assert_eq!(
            (shown((StepOutcome::Done, 3), None, None), shown((StepOutcome::Begun, 4), None, None)),
            (None, None)
        );
        let node = |name: &str| Machine { name: name.to_owned(), ..Machine::default() };
        let roll = Rollout { batch: vec![node("b")], done: 1, ..Rollout::new(1, vec![node("c"), node("d")]) };
        assert_eq!(
            shown((StepOutcome::Begun, 4), Some("waiting"), Some(roll)).unwrap(),
            "upgrading b (1 done, 2 to go): waiting"
        );
    }

    #[test]
    fn wait_shows_its_cause() {
        let down: Vec<String> = (1..=7).map(|number| format!("node-{number}")).collect();
        let full =
            words(&Blocked::Full { group: "workers".to_owned(), down, most: 2 }, OperationId::default());
        for part in [
            "7 nodes of node group workers",
            "(node-1, node-2, node-3, node-4, node-5, …)",
            "at most 2 allowed",
            "resumes automatically",
        ] {
            assert!(full.contains(part), "{part}: {full}");
        }
    }
}
