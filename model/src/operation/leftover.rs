//! The external resources that a forced deletion leaves behind, recorded before the cluster's records are
//! deleted.
//!
//! An owner that gives up lists them by tag. If that is impossible (no owner, no response, no time), they are
//! derived from the records, which may name a resource that is already gone but omits none.

use crate::{
    cluster::Cluster,
    cluster_secrets, container,
    context::Context,
    id::ClusterId,
    message::Message,
    operation::{Kind, Operation, Step, StepOutcome, Subject, query},
    tables::Fault,
    workload,
};

/// The timeout of a forced deletion: two minutes of log time, in milliseconds.
pub const FORCE_TIMEOUT_MS: u64 = 2 * 60 * 1000;

/// The maximum number of leftovers that one deletion records.
pub const MAX_LEFTOVERS: usize = 1000;

/// The retention of a deletion with leftovers: thirty days of log time, in milliseconds.
pub(crate) const KEPT_MS: u64 = 30 * 24 * 60 * 60 * 1000;

/// An external resource that Jeroboam no longer manages.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Leftover {
    /// The resource type, such as `network`, `container` or `stack`; `unknown` for one that may exist.
    #[prost(string, tag = "1")]
    pub what: String,
    /// The resource's name in the backend.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The backend's ID, where it is known.
    #[prost(string, tag = "3")]
    pub id: String,
}

/// Derives a cluster's external resources from its records. Trustees are omitted if they were revoked
/// (`returned`).
pub(crate) fn recorded(
    context: &Context<'_>,
    cluster: &Cluster,
    returned: bool,
) -> Result<Vec<Leftover>, Fault> {
    let mut left = if returned { Vec::new() } else { trustees(context, cluster.id)? };
    let operations = query::of_cluster(context.tables, cluster.id, usize::MAX)?;
    if !operations.iter().any(removed) {
        left.extend(endpoint(cluster, &operations));
        for container in container::query::of_cluster(context.tables, cluster.id, &crate::Page::ALL)? {
            if let Some(id) = container.engine_id {
                left.push(Leftover { what: "container".to_owned(), name: container.spec.name, id });
            }
        }
        for workload in workload::query::all_of(context.tables, cluster.id)? {
            if let Some(id) = workload.engine_id {
                left.push(Leftover {
                    what: workload.spec.kind().noun().to_owned(),
                    name: workload.spec.name,
                    id,
                });
            }
        }
    }
    left.truncate(MAX_LEFTOVERS);
    Ok(left)
}

/// Returns the trustees that the cluster may have in Keystone. Its deletion ends as soon as they are deleted,
/// so until then they count.
pub(crate) fn trustees(context: &Context<'_>, cluster: ClusterId) -> Result<Vec<Leftover>, Fault> {
    let Some(cluster_secrets) = cluster_secrets::query::of(context.tables, cluster)? else {
        return Ok(Vec::new());
    };
    let left = |turn: u32| {
        let known = cluster_secrets
            .trust
            .iter()
            .chain(&cluster_secrets.pending_trust)
            .find(|trust| trust.turn == turn);
        let id = known.map(|trust| trust.trustee_user_id.clone()).unwrap_or_default();
        Leftover { what: "trustee".to_owned(), name: cluster_secrets::trust::trustee(cluster, turn), id }
    };
    Ok((0..cluster_secrets.trustees).map(left).collect())
}

/// Returns whether the operation is a cluster deletion whose backend call succeeded.
fn removed(operation: &Operation) -> bool {
    operation.kind() == Kind::ClusterDelete
        && operation.steps.iter().any(|step| step.outcome() == StepOutcome::Done)
}

/// Returns the resource that the provisioner created, or may have created.
fn endpoint(cluster: &Cluster, operations: &[Operation]) -> Option<Leftover> {
    let observed = cluster.observed.as_ref().and_then(|observed| observed.backend_id.clone());
    let steps = operations
        .iter()
        .filter(|operation| operation.subject() == Subject::Cluster)
        .flat_map(|operation| &operation.steps);
    let steps: Vec<&Step> = steps.filter(|step| !step.target.is_empty()).collect();
    // The first step may only have created a trust, so prefer one with an external ID.
    let step = steps.iter().find(|step| step.external_id.is_some()).or(steps.first());
    // The target of a batch is the cluster's name, a slash and a suffix.
    let whole = |target: &str| target.split('/').next().unwrap_or_default().to_owned();
    let name = step.map_or_else(|| cluster.wanted.name.clone(), |step| whole(&step.target));
    let made = step.and_then(|step| step.external_id.clone());
    match observed.or(made) {
        Some(id) => Some(Leftover { what: cluster.driver.clone(), name, id }),
        // A call was made, but its result was never recorded.
        None if step.is_some() => Some(Leftover { what: "unknown".to_owned(), name, id: String::new() }),
        None => None,
    }
}

/// Returns the operation's reason for these leftovers, or `None` if there are none.
pub(crate) fn summary(context: &Context<'_>, left: &[Leftover]) -> Option<String> {
    if left.is_empty() {
        return None;
    }
    Some(context.render(&Message::Leftovers { count: left.len() }))
}
