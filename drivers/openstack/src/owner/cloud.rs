//! This member's sessions in the cloud.
//!
//! A cluster is tied to its region. Another region responds 404 for all its resources, which would count as
//! their deletion.

use std::{sync::Arc, time::Duration};

use drivers_cloud::tenants::Tenants;
use drivers_core::{DesiredCluster, Error, caller::CallerTransport, trust::Token};
use infrastructure::Role;
use openstack_client::{Collection, Rate, Session, Target, Throttle, Transport};

use super::caches::Caches;
use crate::{
    base::{errors::failed, settings::Settings},
    records::state::State,
};
/// The longest time that a request waits for its turn.
const MAX_WAIT: Duration = Duration::from_secs(10);

/// The part of the driver that all clusters share.
#[derive(Debug)]
pub(crate) struct Cloud {
    pub settings: Settings,
    /// In the driver's own project. All sessions share its throttle.
    pub own_session: Session,
    pub caches: Caches,
    transport: Arc<dyn Transport>,
    tenants: Tenants<Session>,
}

impl Cloud {
    pub(crate) fn new(settings: Settings, wire: impl Transport) -> Self {
        let cloud = &settings.cloud;
        let rate = Rate {
            per_second: settings.requests_per_second,
            concurrent: settings.concurrent_requests,
            max_wait: MAX_WAIT,
        };
        let transport: Arc<dyn Transport> = Arc::new(Throttle::new(Arc::new(CallerTransport(wire)), rate));
        let own_session = Session::new(&cloud.auth_url, cloud.credentials.clone(), Arc::clone(&transport))
            .at(cloud.interface, cloud.region.clone());
        Self { settings, own_session, caches: Caches::default(), transport, tenants: Tenants::default() }
    }

    /// Returns a session of the driver's user in this project.
    pub(crate) fn session(&self, project: &str) -> Result<Arc<Session>, Error> {
        let session = self.tenants.get(&self.settings.cloud.credentials, project, |credentials| {
            self.own_session.with_credentials(credentials)
        });
        session.ok_or_else(|| Error::Refused("drivers.openstack needs a user with a password".to_owned()))
    }

    /// Returns a session with a user's own token.
    pub(crate) fn guest_session(&self, token: &str) -> Session {
        let cloud = &self.settings.cloud;
        Session::guest(&cloud.auth_url, Token::new(token), None, Arc::clone(&self.transport))
            .at(cloud.interface, cloud.region.clone())
    }

    /// Returns a session in the cluster's project and region, and records that region in `state`.
    pub(crate) async fn session_of(
        &self,
        desired: &DesiredCluster,
        state: &mut State,
    ) -> Result<Arc<Session>, Error> {
        let session = self.session(&desired.project_id)?;
        let cloud = &self.settings.cloud;
        let granted = session.granted().await.map_err(failed("a token for the cluster's project"))?;
        if state.head.region.is_none() {
            let configured = match &state.config {
                Some(config) => Some(config.region.clone()),
                None => cloud.region.clone(),
            };
            state.head.region = configured.filter(|region| !region.is_empty());
        }
        if state.head.region.is_none() {
            let regions = granted.token.catalog.regions(Target::NOVA.kinds, cloud.interface);
            state.head.region = find_region(&session, state, &regions).await?;
        }
        match &state.head.region {
            Some(region) if cloud.region.as_ref() != Some(region) => {
                Ok(Arc::new(session.in_region(region).await))
            }
            _ => Ok(session),
        }
    }
}

/// Finds the region of a cluster for which none was recorded or configured, by its network.
async fn find_region(session: &Session, state: &State, regions: &[&str]) -> Result<Option<String>, Error> {
    if regions.len() < 2 {
        return Ok(regions.first().map(|only| (*only).to_owned()));
    }
    if state.config.is_none() && state.ledger.is_empty() && !state.head.initialized {
        let regions = regions.join(", ");
        return Err(Error::Refused(format!(
            "the cloud has the regions {regions}; set drivers.openstack.region"
        )));
    }
    let mut networks = state.ledger.entries().filter(|entry| entry.role == Role::Network);
    let Some(network) = networks.find_map(|entry| entry.id.as_ref()) else { return Ok(None) };
    // A region that fails matters only if no other has the network.
    let mut result = Ok(None);
    for region in regions {
        match Collection::NETWORKS.show(&session.in_region(region).await, network, "").await {
            Ok(Some(_)) => return Ok(Some((*region).to_owned())),
            Ok(None) => {}
            Err(error) => result = Err(failed("the cluster's network")(error)),
        }
    }
    result
}
