//! In which project the stack of a cluster lies: in the driver's own, or in the cluster's.
//!
//! In both it is the driver's user who acts, so a cluster outlives whoever asked for it. It has a token for each project that it has lately worked in.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use openstack::{Credentials, Scope, keystone};

use super::{
    cloud::{Cloud, unanswered},
    project::Project,
    settings::Settings,
};
use crate::{error::Error, spec::ClusterSpec};

/// Projects whose tokens are kept; where there are more, all are forgotten and fetched again as they are needed.
const KEPT: usize = 4096;

/// See the module.
#[derive(Debug)]
pub(super) struct Projects {
    own: Arc<Project>,
    tenants: Mutex<BTreeMap<String, Arc<Project>>>,
}

impl Projects {
    /// Opens nothing; errors are about the settings.
    pub(super) fn new(settings: Settings) -> Result<Self, Error> {
        if settings.tenant_projects && !matches!(settings.credentials, Credentials::Password { .. }) {
            let words = "tenant_projects needs a user with a password: an application credential is for one project only";
            return Err(Error::Refused(words.to_owned()));
        }
        let own = Project { cloud: Cloud::new(&settings)?, settings: Arc::new(settings) };
        Ok(Self { own: Arc::new(own), tenants: Mutex::default() })
    }

    /// Where the stack of a cluster is.
    pub(super) fn of(&self, cluster: &ClusterSpec) -> Arc<Project> {
        self.for_tenant(&cluster.project_id)
    }

    /// All in which stacks may be.
    pub(super) async fn all(&self) -> Result<Vec<Arc<Project>>, Error> {
        if !self.own.settings.tenant_projects {
            return Ok(vec![Arc::clone(&self.own)]);
        }
        let ids = keystone::own_projects(&self.own.cloud.session).await.map_err(unanswered)?;
        Ok(ids.iter().map(|id| self.for_tenant(id)).collect())
    }

    fn for_tenant(&self, id: &str) -> Arc<Project> {
        let Project { cloud, settings } = &*self.own;
        let (true, Credentials::Password { user, password, .. }) = (settings.tenant_projects, &settings.credentials) else {
            return Arc::clone(&self.own);
        };
        let mut tenants = self.tenants.lock().unwrap_or_else(PoisonError::into_inner);
        if tenants.len() >= KEPT {
            tenants.clear();
        }
        Arc::clone(tenants.entry(id.to_owned()).or_insert_with(|| {
            let credentials =
                Credentials::Password { user: user.clone(), password: password.clone(), scope: Scope::Project(id.to_owned()) };
            Arc::new(Project { cloud: Cloud { session: cloud.session.beside(credentials) }, settings: Arc::clone(settings) })
        }))
    }
}
