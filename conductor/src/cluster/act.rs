//! Driver calls for operations on a cluster itself.

use std::time::Duration;

use drivers_core::{DesiredCluster, Error, Mark, Phase, Progress, Provisioned};
use model::operation::Kind;

use crate::{
    cluster::{
        decide::{DELEGATE, RETURN},
        deposit,
        job::{Job, passes_trust},
        trust,
    },
    reconcile::effect::Effect,
    shared::Shared,
    snapshots,
};

/// Progress of a call that can be repeated at once.
const SOON: Progress<()> = Progress::Working { poll_after: Duration::from_millis(100) };

/// Makes one call for a step that changes no nodes. All of these calls are idempotent.
pub(crate) async fn call(
    shared: &Shared,
    step: &str,
    kind: Kind,
    job: &Job,
    mark: &Mark,
    desired: &DesiredCluster,
) -> Result<Effect, Error> {
    match step {
        DELEGATE => trust::delegate(shared, job, mark, desired).await,
        RETURN => trust::revoke(shared, job, kind == Kind::ClusterDelete).await,
        _ => {
            let trust = match &job.cluster_secrets {
                Some(secrets) if passes_trust(kind) => {
                    trust::credentials(&shared.registry, shared.settings.keyring.as_ref(), secrets).await?
                }
                _ => None,
            };
            let with_trust = trust.map(|trust| DesiredCluster { trust: Some(trust), ..desired.clone() });
            provision(shared, kind, job, mark, with_trust.as_ref().unwrap_or(desired)).await
        }
    }
}

async fn provision(
    shared: &Shared,
    kind: Kind,
    job: &Job,
    mark: &Mark,
    desired: &DesiredCluster,
) -> Result<Effect, Error> {
    let provisioner = shared.registry.provisioner(desired)?;
    if matches!(kind, Kind::ClusterCreate | Kind::ClusterRotate)
        && !deposit::store_keys(shared, desired.id).await?
    {
        // Storing the keys counts as this call, so that the provisioner's call gets its full time limit.
        return Ok(Effect::from(SOON));
    }
    let credentials = || provisioner.credentials().ok_or_else(|| desired.unsupported("replace credentials"));
    match kind {
        Kind::ClusterCreate => provisioned_effect(provisioner.create(mark, desired).await?),
        Kind::ClusterDelete => {
            if let Progress::Working { poll_after } = provisioner.delete(mark, desired).await? {
                return Ok(Effect::again_after(poll_after));
            }
            if job.deletes_volumes
                && let Progress::Working { poll_after } =
                    provisioner.delete_persistent_volumes(desired).await?
            {
                return Ok(Effect::again_after(poll_after));
            }
            if !snapshots::are_deleted(shared, desired.id).await? {
                return Ok(Effect::again_after(Duration::from_secs(1)));
            }
            if !deposit::delete_keys(shared, desired.id).await? {
                return Ok(Effect::from(SOON));
            }
            let reason = provisioner.kept(mark.operation, desired).await;
            Ok(Effect { reason, ..Effect::default() })
        }
        // The nodes have no trust to replace.
        Kind::ClusterCredentials if job.has_deferred_trust() => Ok(Effect::default()),
        Kind::ClusterCredentials if desired.trust.is_some() => {
            Ok(Effect::from(credentials()?.install_trust(mark, desired).await?))
        }
        // CAs left behind by a failed rotation are excluded.
        Kind::ClusterCredentials => {
            let kept = DesiredCluster { authorities: desired.authorities.in_use(), ..desired.clone() };
            Ok(Effect::from(credentials()?.rotate(mark, &kept, job.credentials).await?))
        }
        Kind::ClusterRotate if job.rotates_all_keys => {
            Ok(Effect::from(credentials()?.rotate_all_keys(mark, desired).await?))
        }
        Kind::ClusterRotate => Ok(Effect::from(credentials()?.rotate(mark, desired, job.credentials).await?)),
        other => Err(Error::Refused(format!("{} has no such step", other.word()))),
    }
}

pub(super) fn provisioned_effect(progress: Progress<Provisioned>) -> Result<Effect, Error> {
    match progress {
        Progress::Working { poll_after } => Ok(Effect::again_after(poll_after)),
        Progress::Done(Provisioned { phase: Phase::Failed(reason), .. }) => Err(Error::Refused(reason)),
        Progress::Done(provisioned) => Ok(Effect {
            external_id: Some(provisioned.backend_id.clone()),
            provisioned: Some(Box::new(provisioned)),
            ..Effect::default()
        }),
    }
}
