//! Keeps Jeroboam and Cluster API from writing to one cluster at the same time.
//!
//! Members have no access to the management cluster. But Cluster API rewrites an annotation of a Node
//! whenever it reconciles the Node's Machine, which is the first thing that it does after a pause. The
//! operator's command has set another value on the masters, so a changed one freezes the cluster. The
//! annotation is the only record, which is therefore right after any kind of restore.

use adoption::description::{OWNER, OWNER_ANNOTATION};
use drivers_core::{DesiredCluster, Error, limit, untrusted::select::Fields};
use drivers_engines::kubernetes::{client::with_timeout, lenient, list::list_all};
use model::cluster::adoption::{Need, Stage};
use serde_json::Value;

use super::{api::Api, objects::Node};
use crate::{
    base::{settings::Settings, stage},
    records::{rows, state::State},
};

const MASTERS: &str = "/api/v1/nodes?labelSelector=node-role.kubernetes.io/control-plane&";
const FIELDS: Fields = Fields::new(&[&["metadata", "name", "annotations", OWNER_ANNOTATION]]);

/// Returns the reason to freeze a managed cluster. Fails if its API cannot tell.
pub(crate) async fn conflict(
    settings: &Settings,
    desired: &DesiredCluster,
    state: &State,
) -> Result<Option<String>, Error> {
    let step = match stage::of(desired) {
        Some(Stage::Managed) => "manage",
        Some(Stage::Committing) => "commit",
        _ => return Ok(None),
    };
    let api = Api::new(settings, desired, state).await?;
    let is_marked_as_ours = |object: &Value| {
        let Node { metadata, .. } = lenient::read(object);
        if state.masters().all(|slot| slot.name() != metadata.name) {
            return None;
        }
        Some(metadata.annotation(OWNER_ANNOTATION) == Some(OWNER))
    };
    let call = list_all(&api.client, MASTERS, FIELDS, is_marked_as_ours);
    let marks = with_timeout(limit::LOOK, "list the masters", call).await?;
    if !marks.is_empty() && !marks.contains(&false) {
        return Ok(None);
    }
    let cause = "Cluster API may have resumed its work on it";
    let remedy = format!("the cloud's operator must run `jeroboam adopt {step} {}` again", desired.id);
    Ok(Some(format!("the cluster is frozen, because {cause}; {remedy}")))
}

/// Whether Cluster API has worked on a master since its last pause, or was never paused.
pub(crate) async fn has_other_owner(api: &Api<'_>) -> Result<bool, Error> {
    let is_foreign = |object: &Value| {
        let Node { metadata, .. } = lenient::read(object);
        Some(metadata.annotation(OWNER_ANNOTATION).is_some_and(|owner| owner != OWNER))
    };
    let call = list_all(&api.client, MASTERS, FIELDS, is_foreign);
    Ok(with_timeout(limit::LOOK, "list the masters", call).await?.contains(&true))
}

/// Whether no other controller can get the cluster any more.
pub(crate) fn is_final(desired: &DesiredCluster) -> bool {
    stage::of(desired).is_none_or(|stage| stage == Stage::Committed)
}

/// Fails unless the owner may change the cluster now.
pub(crate) async fn require_control(
    settings: &Settings,
    desired: &DesiredCluster,
    state: &State,
) -> Result<(), Error> {
    match stage::of(desired) {
        // After `hand_back`, the ledger has only the workers that were added here.
        Some(Stage::Returned) if state.head.origin.is_none() => Ok(()),
        Some(stage) if !stage.permits(Need::Workers) => {
            Err(Error::Refused(format!("the cluster is {}: {}", stage.word(), stage.limits())))
        }
        _ => match conflict(settings, desired, state).await? {
            Some(reason) => Err(Error::Refused(reason)),
            None => Ok(()),
        },
    }
}

/// As [`require_control`], for a caller that has not read the records.
pub(crate) async fn check_control(settings: &Settings, desired: &DesiredCluster) -> Result<(), Error> {
    if is_final(desired) {
        return Ok(());
    }
    let state = rows::read(desired).await?;
    require_control(settings, desired, &state).await
}
