//! Explains to operators why an open operation is not starting its next batch.
//!
//! The result is for display only. It is derived from the state and never stored, so it cannot be stale. The
//! user who paused an operation is known only while the event is retained.

use crate::{
    event::{self, Event},
    node,
    operation::{Operation, Pick},
    tables::{Fault, View},
};

/// The reason why no batch starts.
#[derive(Clone, Debug, PartialEq)]
pub enum Blocked {
    /// The operation waits for the cluster's running operation.
    Queued,
    /// A user paused the operation.
    Paused {
        /// The pause event, if it is still retained.
        event: Option<Box<Event>>,
        /// The number of remaining nodes.
        waiting: usize,
    },
    /// Too many nodes are unavailable.
    Full {
        /// The node group of the next batch.
        group: String,
        /// The names of its unavailable nodes.
        down: Vec<String>,
        /// The maximum number of unavailable nodes.
        most: usize,
    },
}

/// Returns why an open operation starts no batch. `None` if it is not blocked or does not run in batches.
pub fn reason(view: &(impl View + ?Sized), operation: &Operation) -> Result<Option<Blocked>, Fault> {
    if !operation.open() {
        return Ok(None);
    }
    if operation.queued {
        return Ok(Some(Blocked::Queued));
    }
    let Some(roll) = &operation.roll else { return Ok(None) };
    let nodes = node::query::of_cluster(view, operation.cluster)?;
    Ok(match (roll.pick(&nodes), roll.waiting.first()) {
        (Pick::Paused, _) => Some(Blocked::Paused {
            event: paused(view, operation)?.map(Box::new),
            waiting: roll.waiting.len(),
        }),
        (Pick::Full, Some(next)) => {
            let down_ids = roll.down(&nodes, &next.group);
            let mut down = Vec::new();
            for node in &nodes {
                if let Some(id) = node.external_id.as_deref()
                    && down_ids.contains(id)
                {
                    down.push(node.name.as_deref().unwrap_or(id).to_owned());
                }
            }
            Some(Blocked::Full { group: next.group.clone(), down, most: roll.limit(next) })
        }
        _ => None,
    })
}

/// Returns the operation's last pause event.
fn paused(view: &(impl View + ?Sized), operation: &Operation) -> Result<Option<Event>, Fault> {
    let id = operation.id.to_string();
    event::query::latest(view, operation.cluster, |event| {
        event.object == "operation" && event.action == "paused" && event.id == id
    })
}
