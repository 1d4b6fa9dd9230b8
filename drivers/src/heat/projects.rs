//! Selects the project of a cluster's stack: the driver's own, or with `tenant_projects` the cluster's.
//!
//! The driver's user acts in both, so a cluster outlives its creator's account. Tokens are cached per project.

mod sweep;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use openstack::{Credentials, Scope, keystone};
use tokio::time::Instant;

use self::sweep::Sweep;
use super::{
    cloud::{Cloud, transport_error},
    project::Project,
    settings::Settings,
};
use crate::{desired::DesiredCluster, error::Error, limit, observed::TaggedResource};

/// The session cache is cleared when it reaches this size.
const MAX_CACHED: usize = 4096;
/// The time in which one call lists tenant projects. It ends before the call's timeout, so that the progress is kept.
const SWEEP_TIME: Duration = limit::LOOK.saturating_sub(Duration::from_secs(2));

/// The driver's own project, and a cache of tenant projects.
#[derive(Debug)]
pub(super) struct Projects {
    own: Arc<Project>,
    tenants: Mutex<BTreeMap<String, Arc<Project>>>,
    sweep: Sweep<TaggedResource>,
}

impl Projects {
    /// Creates the sessions without connecting. Fails if the settings are invalid.
    pub(super) fn new(settings: Settings) -> Result<Self, Error> {
        if settings.tenant_projects && !matches!(settings.credentials, Credentials::Password { .. }) {
            let message = "tenant_projects needs a user with a password: an application credential is for one project only";
            return Err(Error::Refused(message.to_owned()));
        }
        // Not an error: existing clusters must still be served.
        if let Err(reason) = settings.check_node_authorities() {
            tracing::warn!("{reason}");
        }
        let own = Project { cloud: Cloud::new(&settings)?, settings: Arc::new(settings) };
        Ok(Self { own: Arc::new(own), tenants: Mutex::default(), sweep: Sweep::default() })
    }

    /// Returns the project of a cluster's stack.
    pub(super) fn of(&self, cluster: &DesiredCluster) -> Arc<Project> {
        self.for_tenant(&cluster.project_id)
    }

    /// Lists the tagged stacks and volumes of all projects. With many tenant projects it takes several calls, and all but the last
    /// return [`Error::Busy`].
    pub(super) async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        let list = |project: Arc<Project>| async move { Ok([project.all().await?, project.tagged_volumes().await?].concat()) };
        if !self.own.settings.tenant_projects {
            return list(Arc::clone(&self.own)).await;
        }
        let deadline = Instant::now() + SWEEP_TIME;
        let ids = keystone::own_projects(&self.own.cloud.session).await.map_err(transport_error)?;
        self.sweep.advance(ids, deadline, |id| list(self.for_tenant(id))).await
    }

    fn for_tenant(&self, id: &str) -> Arc<Project> {
        let Project { cloud, settings } = &*self.own;
        let (true, Credentials::Password { user, password, .. }) = (settings.tenant_projects, &settings.credentials) else {
            return Arc::clone(&self.own);
        };
        let mut tenants = self.tenants.lock().unwrap_or_else(PoisonError::into_inner);
        if tenants.len() >= MAX_CACHED {
            tenants.clear();
        }
        Arc::clone(tenants.entry(id.to_owned()).or_insert_with(|| {
            let credentials =
                Credentials::Password { user: user.clone(), password: password.clone(), scope: Scope::Project(id.to_owned()) };
            Arc::new(Project { cloud: Cloud { session: cloud.session.with_credentials(credentials) }, settings: Arc::clone(settings) })
        }))
    }
}
