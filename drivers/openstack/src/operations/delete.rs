//! Deletes a cluster, or the part of it that was added here before it was handed back.

use drivers_cloud::services;
use drivers_core::{Error, Mark, Progress};
use infrastructure::Kind;
use model::cluster::adoption::{Need, Stage};

use super::SOON;
use crate::{
    adopted::{handover, stack},
    base::stage,
    owner::{OwnedCluster, Purpose, audit},
};

/// Makes one pass of the deletion.
pub(crate) async fn advance(mut owned: OwnedCluster<'_>, mark: &Mark) -> Result<Progress<()>, Error> {
    let is_returned = stage::of(owned.desired) == Some(Stage::Returned);
    if is_returned {
        handover::hand_back(&mut owned.state);
    } else if !stage::permits(owned.desired, Need::Deletion) {
        return Err(Error::Refused("the cluster's adoption has not been committed".to_owned()));
    }
    if let Some(found) = owned.state.head.origin.as_ref().and_then(|origin| origin.stack.clone()) {
        return Box::pin(stack::delete(owned, mark, &found)).await;
    }
    audit::refresh(&mut owned).await?;
    if audit::is_frozen(&owned) {
        // The resources that the records lack go too.
        let survey = audit::survey(&mut owned).await?;
        let found = survey.adopt(&owned.state.ledger, |_| false, owned.now_ms).map_err(Error::Refused)?;
        owned.state.ledger = found.ledger;
    }
    owned.state.begin(&mark.operation.to_string(), owned.now_ms)?;
    owned.state.slots.clear();
    owned.state.config = None;
    owned.state.head.objection = None;
    let has_progressed = owned.pass(Purpose::Whole).await?;

    // The Services of a cluster that is handed back keep running.
    let has_cleared_services = is_returned || delete_services_balancers(&owned).await?;
    if has_cleared_services && owned.state.head.settled_ms.is_some() {
        return Ok(Progress::Done(()));
    }
    Ok(Progress::Working { poll_after: if has_progressed { SOON } else { owned.settings.cloud.poll } })
}

/// Returns whether all are gone.
async fn delete_services_balancers(owned: &OwnedCluster<'_>) -> Result<bool, Error> {
    // The cloud controller would create them again while a server runs.
    if owned.state.ledger.entries().any(|entry| entry.role.kind() == Kind::Server && entry.id.is_some()) {
        return Ok(false);
    }
    let deleted =
        services::delete_load_balancers(&owned.session, &owned.state.cloud_name(owned.desired)).await;
    deleted.map_err(|error| Error::from_openstack("failed to delete the load balancers of services", &error))
}
