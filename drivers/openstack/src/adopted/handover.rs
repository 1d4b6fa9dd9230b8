//! Keeps Jeroboam and Cluster API from writing to one cluster at the same time.
//!
//! Members have no access to the management cluster. But Cluster API rewrites an annotation of a Node
//! whenever it reconciles the Node's Machine, which is the first thing that it does after a pause. The
//! operator's command has set another value on the masters, so a changed one holds the cluster. The
//! annotation is the only record, which is therefore right after any kind of restore.

use adoption::description::{OWNER, OWNER_ANNOTATION};
use drivers_core::{DesiredCluster, Error, limit, provision::Condition, untrusted::select::Fields};
use drivers_engines::kubernetes::{client::with_timeout, list::list_all};
use infrastructure::{Entry, Reconciler, Role};
use model::cluster::{
    adoption::{Need, Stage},
    obstacle::{Obstacle, Reach},
    resync::Findings,
};
use serde_json::Value;

use super::{stack, stage};
use crate::{Settings, api::Api, owner, progress::summary, state::State, step::Step};

const FIELDS: Fields = Fields::new(&[&["metadata", "name", "annotations", OWNER_ANNOTATION]]);

/// Returns the reason to hold a managed cluster again. Fails if its API cannot tell.
async fn conflict(
    settings: &Settings,
    desired: &DesiredCluster,
    state: &State,
) -> Result<Option<String>, Error> {
    if !matches!(stage(desired), Some(Stage::Managed | Stage::Committing)) {
        return Ok(None);
    }
    let api = Api::new(settings, desired, state).await?;
    let is_ours = |node: &Value| {
        let is_master = state.masters().any(|slot| node["metadata"]["name"] == slot.name());
        is_master.then(|| node["metadata"]["annotations"][OWNER_ANNOTATION] == OWNER)
    };
    let masters = list_all(
        &api.client,
        "/api/v1/nodes?labelSelector=node-role.kubernetes.io/control-plane&",
        FIELDS,
        is_ours,
    );
    let masters = with_timeout(limit::LOOK, "list the masters", masters).await?;
    Ok((masters.is_empty() || masters.contains(&false)).then(|| {
        let step = if stage(desired) == Some(Stage::Managed) { "manage" } else { "commit" };
        let remedy = format!("the cloud's operator must run `jeroboam adopt {step} {}` again", desired.id);
        format!("the cluster is held, because Cluster API may have resumed its work on it; {remedy}")
    }))
}

/// Whether no other controller can get the cluster any more.
pub(crate) fn is_final(desired: &DesiredCluster) -> bool {
    stage(desired).is_none_or(|stage| stage == Stage::Committed)
}

/// Fails unless the owner may change the cluster now.
pub(crate) async fn require_control(
    settings: &Settings,
    desired: &DesiredCluster,
    state: &State,
) -> Result<(), Error> {
    match stage(desired) {
        // After `hand_back`, the ledger has only the workers that were added here.
        Some(Stage::Returned) if state.head.origin.is_none() => Ok(()),
        Some(stage) if !stage.permits(Need::Workers) => {
            Err(Error::Refused(format!("the cluster is {}: {}", stage.word(), stage.limits())))
        }
        _ => conflict(settings, desired, state).await?.map_or(Ok(()), |reason| Err(Error::Refused(reason))),
    }
}

/// As [`require_control`], for a caller that has not read the records.
pub(crate) async fn check_control(settings: &Settings, desired: &DesiredCluster) -> Result<(), Error> {
    if is_final(desired) {
        Ok(())
    } else {
        require_control(settings, desired, &owner::read(desired).await?).await
    }
}

pub(crate) async fn obstacles(settings: &Settings, desired: &DesiredCluster) -> Result<Vec<Obstacle>, Error> {
    if desired.adoption.is_none() {
        return Ok(Vec::new());
    }
    let state = owner::read(desired).await?;
    let conflict =
        conflict(settings, desired, &state).await?.map(|reason| Obstacle { reason, ..Obstacle::default() });
    let old = summary(
        state.slots.values().filter(|slot| slot.serving().machine.is_inherited).map(|slot| slot.name()),
        ", ",
    );
    let reason = format!(
        "nodes of Cluster API cannot follow a CA rotation ({old}); first upgrade the cluster to another image"
    );
    let rotation =
        (!old.is_empty()).then(|| Obstacle { reason, reach: Reach::AllNodes.into(), ..Obstacle::default() });
    Ok(conflict.into_iter().chain(rotation).collect())
}

/// Adds the adoption to a cluster's health. `is_poll` permits a call to the cluster.
pub(crate) async fn add_condition(
    settings: &Settings,
    desired: &DesiredCluster,
    is_poll: bool,
    condition: &mut Condition,
) -> Result<(), Error> {
    let Some(stage) = stage(desired).filter(|stage| *stage != Stage::Committed) else { return Ok(()) };
    condition.findings.insert("warning.adoption".to_owned(), stage.limits().to_owned());
    if !stage.permits(Need::Workers) {
        condition.is_held = true;
        condition.is_due = false;
    } else if is_poll {
        // The poll itself reports an API that does not respond.
        let conflict = conflict(settings, desired, &owner::read(desired).await?).await;
        condition.is_held |= !matches!(conflict, Ok(None));
        condition.findings.extend(conflict.ok().flatten().map(|reason| ("adoption".to_owned(), reason)));
    }
    Ok(())
}

/// Describes each change that the owner would make to a held cluster as soon as it may.
pub(crate) async fn first_plan(step: Step<'_>) -> Result<Findings, Error> {
    let notes = match step.state.head.origin.as_ref().and_then(|origin| origin.stack.as_ref()) {
        Some(found) => stack::missing(&step.session, found).await?,
        None => {
            step.api().await?.check_readiness().await?;
            let spec = step.spec_of(&step.state)?;
            // The adopted entries were recorded at time 0, and a missing resource counts only after some
            // seconds.
            Reconciler::new(&step.session, &step.cluster)
                .differences(&spec, &step.state.ledger, u64::MAX)
                .await
        }
    };
    Ok(Findings { epoch: step.epoch, notes, ..Findings::default() })
}

impl State {
    /// Drops all records but those of the workers that were added here. A shared resource that was created
    /// again here stays too, because the cluster runs on it.
    pub(crate) fn hand_back(&mut self) {
        let Some(origin) = self.head.origin.take() else { return };
        let is_of_added_worker = |role: &Role| match role {
            Role::ServerGroup(_) => true,
            _ => role
                .node()
                .is_some_and(|node| self.slots.get(node).is_none_or(|slot| !slot.machine.is_inherited)),
        };
        self.ledger = self.ledger.without(|entry: &Entry| {
            entry.serial < origin.first_own_serial || !is_of_added_worker(&entry.role)
        });
        self.config = None;
        self.head.initialized = false;
        self.head.audit = None;
        self.slots.clear();
    }
}
