//! A retry must pass the policy rule of the original action. Otherwise any user who may retry could complete
//! a failed deletion.

use std::borrow::Cow;

use model::{
    View, cluster, container,
    operation::{Kind, Operation, Subject},
    workload::{self, WorkloadKind},
};

use crate::{
    error::Error,
    resource::cluster::privileged,
    rest::call::{Call, PolicyObject},
};

/// Returns the policy rule for an operation of `kind`; `workload` is the kind of its target, if that is a
/// workload.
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
        // No user requests the original healing; a cluster label triggers it.
        Kind::ClusterHeal | Kind::ClusterChange => Cow::Borrowed("cluster:update"),
        Kind::ClusterHibernate | Kind::ClusterWake => Cow::Borrowed("cluster:resize"),
        Kind::ContainerHeal => Cow::Borrowed("container:start"),
        kind => Cow::Owned(kind.word().replace("workload.", &format!("{noun}.")).replace('.', ":")),
    }
}

/// Fails with 403 unless the caller may perform the operation on its target. A deleted target is left for
/// apply to report.
pub(super) fn allow(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    operation: &Operation,
) -> Result<(), Error> {
    let kind = operation.kind();
    match operation.subject() {
        Subject::Cluster => {
            let Some(cluster) = cluster::query::by_id(view, operation.cluster)? else { return Ok(()) };
            call.allow_cluster(&rule(kind, None), &cluster)?;
            // A resize can ask for the replacement of a master too.
            if operation.roll.as_ref().is_some_and(|roll| roll.needs_quorum) {
                call.allow_cluster("cluster:resize", &cluster)?;
            }
            if kind == Kind::ClusterCreate {
                privileged::allow(call, &cluster.driver, &cluster.coe)?;
            }
            if operation.force {
                call.allow_cluster("cluster:force_delete", &cluster)?;
            }
            Ok(())
        }
        Subject::Container(id) => {
            let Some(container) = container::query::by_id(view, id)? else { return Ok(()) };
            let object = PolicyObject {
                project_id: &container.project_id,
                user_id: &container.user_id,
                id: id.uuid(),
                name: &container.spec.name,
            };
            call.allow_to(&rule(kind, None), object)
        }
        Subject::Workload(id) => {
            let Some(workload) = workload::query::by_id(view, id)? else { return Ok(()) };
            let rule = rule(kind, Some(workload.spec.kind()));
            let object = PolicyObject {
                project_id: &workload.project_id,
                user_id: &workload.user_id,
                id: id.uuid(),
                name: &workload.spec.name,
            };
            call.allow_to(&rule, object)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::policy::DEFAULTS;

    #[test]
    fn every_retryable_operation_has_a_rule() {
        let kinds: Vec<Kind> = (0..1000).filter_map(|number| Kind::try_from(number).ok()).collect();
        assert!(kinds.len() > 20, "{kinds:?}");
        for kind in kinds {
            let things = match kind {
                // Only pods run commands.
                Kind::WorkloadExecute => vec![Some(WorkloadKind::Pod)],
                Kind::WorkloadCreate | Kind::WorkloadUpdate | Kind::WorkloadDelete => {
                    WorkloadKind::ALL.map(Some).to_vec()
                }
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
