//! The sessions with which a driver's user acts in its tenants' projects. Clusters thus outlive their creator's account.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use openstack::{Credentials, Scope};

/// The cache is cleared when it reaches this size.
const MAX_CACHED: usize = 4096;

/// Caches a session, and so its token, for each project.
#[derive(Debug)]
pub(crate) struct Tenants<T>(Mutex<BTreeMap<String, Arc<T>>>);

impl<T> Default for Tenants<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> Tenants<T> {
    /// Returns a project's session, which `open` creates from `own` with that scope. `None` if `own` is bound to its project.
    pub(crate) fn get(&self, own: &Credentials, project: &str, open: impl FnOnce(Credentials) -> T) -> Option<Arc<T>> {
        let Credentials::Password { user, password, .. } = own else { return None };
        let scoped = || Credentials::Password { user: user.clone(), password: password.clone(), scope: Scope::Project(project.to_owned()) };
        let mut sessions = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if sessions.len() >= MAX_CACHED {
            sessions.clear();
        }
        Some(Arc::clone(sessions.entry(project.to_owned()).or_insert_with(|| Arc::new(open(scoped())))))
    }
}
