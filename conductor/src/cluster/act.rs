//! The calls of a cluster's own operations.

use std::time::Duration;

use drivers::{ClusterSpec, Error, Mark, Phase, Progress, Provisioned, Provisioner};
use model::{
    View,
    operation::{self, Kind, Operation},
    safe::{self, Lender, Safe},
    tables::Fault,
    template::{self, TemplateWish},
};

use crate::{
    cluster::{
        decide::{LEND, RETURN},
        deposit, trust,
    },
    reconcile::step::Effect,
    shared::Shared,
};

/// What is answered when the same call can go on at once.
const SOON: Progress<()> = Progress::Working { look_again: Duration::from_millis(100) };

/// What a call is told besides the spec, as the state has it after the intent was recorded.
#[derive(Clone, Debug, Default)]
pub(crate) struct Job {
    /// The machines of the present batch, by the backend's own ids.
    nodes: Vec<String>,
    /// The template of an upgrade.
    to: Option<TemplateWish>,
    /// The number of a rotation's credentials.
    credentials: u64,
    /// With what a trust is to be lent.
    pub(super) lender: Option<Lender>,
    /// What the cluster keeps secret, where its trusts may matter.
    pub(super) safe: Option<Safe>,
}

impl Job {
    /// Of this operation, as it stands in `view`.
    pub(crate) fn read(view: &(impl View + ?Sized), operation: &Operation) -> Result<Self, Fault> {
        let Some(operation) = operation::query::by_id(view, operation.id)? else { return Ok(Self::default()) };
        let to = operation.template.map(|id| template::query::by_id(view, id)).transpose()?.flatten();
        let trusts = operation.returns || tells(operation.kind());
        let safe = if trusts { safe::query::of(view, operation.cluster)? } else { None };
        let batch = operation.roll.map(|roll| roll.batch).unwrap_or_default();
        Ok(Self {
            nodes: batch.into_iter().map(|machine| machine.external_id).collect(),
            to: to.map(|template| template.wish),
            credentials: operation.credentials,
            lender: operation.lender,
            safe,
        })
    }
}

/// Whether machines are told of the cluster's trust by operations of this kind.
fn tells(kind: Kind) -> bool {
    matches!(kind, Kind::ClusterCreate | Kind::ClusterCredentials)
}

/// Makes the call of an operation's step once. All of them may be repeated.
pub(crate) async fn call(shared: &Shared, (step, kind, job): (&str, Kind, &Job), mark: &Mark, spec: &ClusterSpec) -> Result<Effect, Error> {
    match step {
        LEND => trust::lend(shared, job).await,
        RETURN => trust::take_back(shared, job, kind == Kind::ClusterDelete).await,
        _ => {
            let trust = if tells(kind) { trust::told(shared, job)? } else { None };
            let told = trust.map(|trust| ClusterSpec { trust: Some(trust), ..spec.clone() });
            provision(shared, (kind, job), mark, told.as_ref().unwrap_or(spec)).await
        }
    }
}

/// Calls the provisioner.
async fn provision(shared: &Shared, (kind, job): (Kind, &Job), mark: &Mark, spec: &ClusterSpec) -> Result<Effect, Error> {
    let provisioner = shared.registry.provisioner(spec)?;
    if matches!(kind, Kind::ClusterCreate | Kind::ClusterRotate) && !deposit::bring(shared, spec.id).await? {
        // That was this call: the provisioner's has all of its time.
        return Ok(went(SOON));
    }
    match kind {
        Kind::ClusterCreate => made(provisioner.create(mark, spec).await?),
        Kind::ClusterDelete => Ok(went(match provisioner.delete(mark, spec).await? {
            Progress::Done(()) if !deposit::clear(shared, spec.id).await? => SOON,
            progress => progress,
        })),
        Kind::ClusterCredentials if spec.trust.is_some() => Ok(went(provisioner.entrust(mark, spec).await?)),
        // Authorities that a rotation has left behind, because it failed, are no part of them.
        Kind::ClusterCredentials => {
            let kept = ClusterSpec { authorities: spec.authorities.in_use(), ..spec.clone() };
            Ok(went(provisioner.rotate(mark, &kept, job.credentials).await?))
        }
        Kind::ClusterRotate => Ok(went(provisioner.rotate(mark, spec, job.credentials).await?)),
        Kind::ClusterUpgrade => {
            let to = job.to.as_ref().ok_or_else(|| Error::Refused("the template of the upgrade is gone".to_owned()))?;
            Ok(went(provisioner.upgrade(mark, spec, to, &job.nodes).await?))
        }
        Kind::ClusterHeal => replace(&*provisioner, mark, spec, &job.nodes).await,
        _ if job.nodes.is_empty() => made(provisioner.update(mark, spec).await?),
        _ => Ok(went(provisioner.remove_nodes(mark, spec, &job.nodes).await?)),
    }
}

async fn replace(provisioner: &dyn Provisioner, mark: &Mark, spec: &ClusterSpec, nodes: &[String]) -> Result<Effect, Error> {
    match nodes {
        [node] => Ok(went(provisioner.replace_node(mark, spec, node).await?)),
        _ => Err(Error::Refused("machines are replaced one by one".to_owned())),
    }
}

fn went(progress: Progress<()>) -> Effect {
    match progress {
        Progress::Done(()) => Effect::default(),
        Progress::Working { look_again } => Effect { again: Some(look_again), ..Effect::default() },
    }
}

fn made(progress: Progress<Provisioned>) -> Result<Effect, Error> {
    match progress {
        Progress::Working { look_again } => Ok(Effect { again: Some(look_again), ..Effect::default() }),
        Progress::Done(Provisioned { phase: Phase::Failed(reason), .. }) => Err(Error::Refused(reason)),
        Progress::Done(provisioned) => {
            Ok(Effect { external_id: Some(provisioned.backend_id.clone()), provisioned: Some(Box::new(provisioned)), ..Effect::default() })
        }
    }
}
