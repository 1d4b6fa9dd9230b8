//! Explains why a rolling operation is waiting and how to resume it, for the operation's `reason` and the cluster's `status_reason`.

use model::{
    Fault, View,
    cluster::{Cluster, Status},
    id::OperationId,
    operation::{
        self, Operation,
        blocked::{Blocked, held},
    },
};

use crate::rest::time::Timestamp;

/// The most nodes named in a message.
const NAMED: usize = 5;

/// Returns the reason why the operation starts no batch, or `None` if it is progressing or has ended.
pub fn of_operation(view: &(impl View + ?Sized), operation: &Operation) -> Result<Option<String>, Fault> {
    Ok(held(view, operation)?.map(|held| words(&held, operation.id)))
}

/// Returns a cluster's `status_reason`: the reason why its operation is waiting, or else the stored one.
pub fn of_cluster(view: &(impl View + ?Sized), cluster: &Cluster) -> Result<Option<String>, Fault> {
    // Only rolling operations can be held, and they show as an update.
    let operation = cluster.operation.filter(|_| cluster.status() == Status::UpdateInProgress);
    let operation = operation.map(|id| operation::query::by_id(view, id)).transpose()?.flatten();
    let held = operation.map(|operation| of_operation(view, &operation)).transpose()?.flatten();
    Ok(held.or_else(|| cluster.status_reason.clone()))
}

fn words(held: &Blocked, id: OperationId) -> String {
    match held {
        Blocked::Queued => "queued; it starts when the cluster's running operation ends".to_owned(),
        Blocked::Paused { event, waiting } => {
            let by = event.as_ref().map(|event| format!(" by {} at {}", event.user_id, Timestamp(event.at_ms))).unwrap_or_default();
            let resume = format!("POST /v1/operations/{id}/resume or `jeroboam operation resume {id}`");
            format!("paused{by}, {} remaining; resume with {resume}", nodes(*waiting))
        }
        Blocked::Full { group, down, most } => {
            let more = if down.len() > NAMED { ", …" } else { "" };
            let named = down.iter().take(NAMED).map(String::as_str).collect::<Vec<_>>().join(", ");
            let out = format!("{} of node group {group} out of service ({named}{more})", nodes(down.len()));
            format!("waiting for nodes to become ready: {out}, at most {most} allowed; resumes automatically")
        }
    }
}

fn nodes(count: usize) -> String {
    if count == 1 { "1 node".to_owned() } else { format!("{count} nodes") }
}

#[cfg(test)]
mod tests {
    use model::event::Event;

    use super::*;

    #[test]
    fn pause_shows_user_time_and_how_to_resume() {
        let id = OperationId::new(uuid::Uuid::from_u128(7));
        let event = Event { user_id: "alice".to_owned(), at_ms: 1_700_000_000_000, ..Event::default() };
        let known = words(&Blocked::Paused { event: Some(Box::new(event)), waiting: 3 }, id);
        assert!(known.starts_with("paused by alice at 2023-11-14T22:13:20+00:00, 3 nodes remaining; "), "{known}");
        assert!(known.contains(&format!("/v1/operations/{id}/resume")) && known.contains(&format!("operation resume {id}")), "{known}");
        let forgotten = words(&Blocked::Paused { event: None, waiting: 1 }, id);
        assert!(forgotten.starts_with("paused, 1 node remaining; "), "{forgotten}");
    }

    #[test]
    fn wait_shows_its_cause() {
        let down: Vec<String> = (1..=7).map(|number| format!("node-{number}")).collect();
        let full = words(&Blocked::Full { group: "workers".to_owned(), down, most: 2 }, OperationId::default());
        for part in
            ["7 nodes of node group workers", "(node-1, node-2, node-3, node-4, node-5, …)", "at most 2 allowed", "resumes automatically"]
        {
            assert!(full.contains(part), "{part}: {full}");
        }
    }
}
