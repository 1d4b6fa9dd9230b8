//! The sessions with which a driver's user acts in its tenants' projects. Clusters thus outlive their
//! creator's account.

use std::sync::Arc;

use drivers_core::cache::Cache;
use openstack_client::Credentials;

/// The most sessions that are kept without being in use.
const SPARE: usize = 4096;

/// Caches a session, and so its token, for each project.
#[derive(Debug)]
pub struct Tenants<T>(Cache<String, T, SPARE>);

impl<T> Default for Tenants<T> {
    fn default() -> Self {
        Self(Cache::default())
    }
}

impl<T> Tenants<T> {
    /// Returns a project's session, which `open` creates from `own` with that scope. `None` if `own` is bound
    /// to its project.
    pub fn get(
        &self,
        own: &Credentials,
        project: &str,
        open: impl FnOnce(Credentials) -> T,
    ) -> Option<Arc<T>> {
        let create = || own.in_project(project).map(open).ok_or(());
        self.0.get(project.to_owned(), |_| true, create).ok()
    }
}
