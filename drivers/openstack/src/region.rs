//! Ties a cluster to its region. Another region responds 404 for all its resources, which would count as
//! their deletion.

use std::sync::Arc;

use drivers_core::{DesiredCluster, Error};
use infrastructure::Role;
use openstack_client::{Collection, Session, Target};

use super::{OpenStack, resolve::failed, state::State};

impl OpenStack {
    /// Returns a session in the cluster's project and region, and records that region in `state`.
    pub(super) async fn session_of(
        &self,
        desired: &DesiredCluster,
        state: &mut State,
    ) -> Result<Arc<Session>, Error> {
        let session = self.session(&desired.project_id)?;
        let cloud = &self.settings.cloud;
        let granted = session.granted().await.map_err(failed("a token for the cluster's project"))?;
        let regions = granted.token.catalog.regions(Target::NOVA.kinds, cloud.interface);
        let configured =
            state.config.as_ref().map_or(cloud.region.clone(), |config| Some(config.region.clone()));
        state.head.region = match (
            state.head.region.take().or(configured.filter(|region| !region.is_empty())),
            regions.as_slice(),
        ) {
            (Some(region), _) => Some(region),
            (None, []) => None,
            (None, [only]) => Some((*only).to_owned()),
            (None, _) if state.config.is_none() && state.ledger.is_empty() && !state.head.initialized => {
                return Err(Error::Refused(format!(
                    "the cloud has the regions {}; set drivers.openstack.region",
                    regions.join(", ")
                )));
            }
            (None, _) => search(&session, state, &regions).await?,
        };
        Ok(match &state.head.region {
            Some(region) if cloud.region.as_ref() != Some(region) => {
                Arc::new(session.in_region(region).await)
            }
            _ => session,
        })
    }
}

/// Finds the network of a cluster whose region was not recorded.
async fn search(session: &Session, state: &State, regions: &[&str]) -> Result<Option<String>, Error> {
    let network = state
        .ledger
        .entries()
        .filter(|entry| entry.role == Role::Network)
        .find_map(|entry| entry.id.as_ref());
    let (Some(network), mut result) = (network, Ok(None)) else { return Ok(None) };
    for region in regions {
        match Collection::NETWORKS.show(&session.in_region(region).await, network, "").await {
            Ok(Some(_)) => return Ok(Some((*region).to_owned())),
            Ok(None) => {}
            Err(error) => result = Err(failed("the cluster's network")(error)),
        }
    }
    result
}
