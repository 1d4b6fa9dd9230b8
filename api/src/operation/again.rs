//! Which rules stand before an operation that is asked for again: those of what it does. Otherwise a failed deletion would be a way for everybody who
//! may retry to delete.

use std::borrow::Cow;

use model::{
    View, cluster, container,
    operation::{Kind, Operation, Subject},
    workload::{self, WorkloadKind},
};

use crate::{
    call::Call,
    cluster::{operations as clusters, privileged},
    error::Error,
};

/// The rule of what an operation of this kind does; `workload`: to what, if to one.
fn rule(kind: Kind, workload: Option<WorkloadKind>) -> Cow<'static, str> {
    let noun = match workload {
        Some(WorkloadKind::Pod) => "pod",
        Some(WorkloadKind::Service) => "service",
        Some(WorkloadKind::ReplicationController) => "rc",
        None => "workload",
    };
    match kind {
        Kind::ClusterRotate => Cow::Borrowed("certificate:rotate_ca"),
        Kind::ClusterCredentials => Cow::Borrowed("credential:rotate"),
        // Nobody asks for the first one: the label of the cluster does.
        Kind::ClusterHeal => Cow::Borrowed("cluster:update"),
        kind => Cow::Owned(kind.word().replace("workload.", &format!("{noun}.")).replace('.', ":")),
    }
}

/// Whether the caller may do what an operation does, to what it is about. What that was may be gone; then apply says so.
///
/// # Errors
/// 403 if the policy does not allow it.
pub(super) fn allow(call: &Call<'_>, view: &(impl View + ?Sized), operation: &Operation) -> Result<(), Error> {
    let kind = operation.kind();
    match operation.subject() {
        Subject::Cluster => {
            let Some(cluster) = cluster::query::by_id(view, operation.cluster)? else { return Ok(()) };
            clusters::allow(call, &rule(kind, None), &cluster)?;
            if kind == Kind::ClusterCreate {
                privileged::allow(call, &cluster.driver, &cluster.coe)?;
            }
            if operation.force { clusters::allow(call, "cluster:force_delete", &cluster) } else { Ok(()) }
        }
        Subject::Container(id) => {
            let Some(container) = container::query::by_id(view, id)? else { return Ok(()) };
            call.allow_to(&rule(kind, None), (&container.project_id, &container.user_id), id.uuid(), &container.wish.name)
        }
        Subject::Workload(id) => {
            let Some(workload) = workload::query::by_id(view, id)? else { return Ok(()) };
            let rule = rule(kind, Some(workload.wish.kind()));
            call.allow_to(&rule, (&workload.project_id, &workload.user_id), id.uuid(), &workload.wish.name)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::policy::DEFAULTS;

    #[test]
    fn whatever_may_be_asked_for_again_has_a_rule() {
        let kinds: Vec<Kind> = (0..1000).filter_map(|number| Kind::try_from(number).ok()).collect();
        assert!(kinds.len() > 20, "{kinds:?}");
        for kind in kinds {
            let things = match kind {
                // Only pods run commands.
                Kind::WorkloadExecute => vec![Some(WorkloadKind::Pod)],
                Kind::WorkloadCreate | Kind::WorkloadUpdate | Kind::WorkloadDelete => WorkloadKind::ALL.map(Some).to_vec(),
                _ => vec![None],
            };
            for workload in things {
                let rule = rule(kind, workload);
                assert!(DEFAULTS.iter().any(|known| known.name == rule), "{kind:?}: there is no rule {rule}");
            }
        }
        assert_eq!(rule(Kind::WorkloadDelete, Some(WorkloadKind::ReplicationController)), "rc:delete");
    }
}
