//! Selects the project of a cluster's stack: the driver's own, or with `tenant_projects` the cluster's.

use std::sync::Arc;

use drivers_cloud::{
    sweep::{SWEEP_TIME, Sweep},
    tenants::Tenants,
};
use drivers_core::{DesiredCluster, Error, TaggedResource};
use openstack_client::keystone;
use tokio::time::Instant;

use super::{
    Settings,
    cloud::{Cloud, transport_error},
    project::Project,
};

/// The driver's own project, and a cache of tenant projects.
#[derive(Debug)]
pub(super) struct Projects {
    own: Arc<Project>,
    tenants: Tenants<Project>,
    sweep: Sweep<TaggedResource>,
}

impl Projects {
    /// Creates the sessions without connecting. Fails if the settings are invalid.
    pub(super) fn new(settings: Settings) -> Result<Self, Error> {
        if settings.tenant_projects && settings.credentials.in_project("any").is_none() {
            let message = "tenant_projects needs a user with a password: an application credential is for \
                           one project only";
            return Err(Error::Refused(message.to_owned()));
        }
        // Not an error: existing clusters must still be served.
        if let Err(reason) = settings.check_node_authorities(super::NAME) {
            tracing::warn!("{reason}");
        }
        let own = Project { cloud: Cloud::new(&settings)?, settings: Arc::new(settings) };
        Ok(Self { own: Arc::new(own), tenants: Tenants::default(), sweep: Sweep::default() })
    }

    /// Returns the project of a cluster's stack.
    pub(super) fn of(&self, cluster: &DesiredCluster) -> Arc<Project> {
        self.for_tenant(&cluster.project_id)
    }

    /// Lists the tagged stacks and volumes of all projects. With many tenant projects it takes several calls,
    /// and all but the last return [`Error::Busy`].
    pub(super) async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        let list = |project: Arc<Project>| async move {
            Ok([project.all().await?, project.tagged_volumes().await?].concat())
        };
        if !self.own.settings.tenant_projects {
            return list(Arc::clone(&self.own)).await;
        }
        let deadline = Instant::now() + SWEEP_TIME;
        let projects = keystone::own_projects(&self.own.cloud.session).await.map_err(transport_error)?;
        let ids = projects.into_iter().map(|project| project.id).collect();
        self.sweep.advance(ids, deadline, |id| list(self.for_tenant(id))).await
    }

    fn for_tenant(&self, id: &str) -> Arc<Project> {
        let Project { cloud, settings } = &*self.own;
        if !settings.tenant_projects {
            return Arc::clone(&self.own);
        }
        let open = |credentials| Project {
            cloud: Cloud { session: cloud.session.with_credentials(credentials) },
            settings: Arc::clone(settings),
        };
        let tenant = self.tenants.get(&settings.credentials, id, open);
        tenant.unwrap_or_else(|| Arc::clone(&self.own))
    }
}
