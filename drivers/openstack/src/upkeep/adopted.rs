//! The part of a round that only an adopted cluster needs.

use drivers_core::Error;
use model::cluster::finding::Code;

use crate::{
    kubernetes::{
        api::Api,
        autoscaler::{self, StandIn},
    },
    operations::workers,
    owner::OwnedCluster,
    plans::scaling,
};

/// Keeps the cluster autoscaled. Returns whether its autoscaler has yet to start.
pub(super) async fn keep_autoscaled(owned: &mut OwnedCluster<'_>, api: &Api<'_>) -> Result<bool, Error> {
    if owned.state.head.origin.is_none() {
        return Ok(false);
    }
    // Without an operation, the autoscaler could not tell what a node of an empty group offers.
    if scaling::is_enabled(&owned.desired.spec) {
        workers::record_shapes(owned).await?;
    }
    let stand_in = autoscaler::reconcile(owned.settings, api, &owned.state).await?;
    let cause = match stand_in {
        StandIn::Settled => None,
        StandIn::Unavailable => Some(
            "the Deployment jeroboam-autoscaler in kube-system has no available pod; look at its events and its \
             log",
        ),
        StandIn::Unserved => {
            Some("the members serve no autoscaler; ask the operator to set autoscaler.advertise")
        }
    };
    owned.state.head.set(Code::AutoscalerDown, cause.map(str::to_owned));
    Ok(stand_in == StandIn::Unavailable)
}
