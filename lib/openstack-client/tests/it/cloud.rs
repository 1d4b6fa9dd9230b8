//! The kit's fake cloud, and sessions with it.

use std::sync::Arc;

use openstack_client::{Credentials, HttpTransport, Limits, Scope, Secret, Session, User};
use testkit::backend::{
    Backend,
    cloud::{Cloud as FakeCloud, PASSWORD, Resources},
};

/// The user of the tests, and its project.
pub(crate) const DEMO: &str = "demo";

pub(crate) struct Cloud {
    pub(crate) url: String,
    backend: Backend,
}

impl Cloud {
    pub(crate) async fn start() -> Self {
        let backend = Backend::start_cloud().await.unwrap();
        Self { url: backend.identity(), backend }
    }

    pub(crate) fn wire() -> Arc<HttpTransport> {
        Arc::new(HttpTransport::new(Limits::default(), None).unwrap())
    }

    pub(crate) fn session(&self) -> Session {
        let scope = Scope::Project(DEMO.to_owned());
        let credentials =
            Credentials::Password { user: User::Id(DEMO.to_owned()), password: Secret::new(PASSWORD), scope };
        Session::new(&self.url, credentials, Self::wire())
    }

    pub(crate) fn state<T>(&self, access: impl FnOnce(&mut FakeCloud) -> T) -> T {
        self.backend.cloud(access)
    }

    pub(crate) fn with<T>(&self, access: impl FnOnce(&mut Resources) -> T) -> T {
        self.state(|cloud| access(&mut cloud.resources))
    }

    /// Returns the requests since the last call.
    pub(crate) fn requests(&self) -> Vec<String> {
        self.state(|cloud| cloud.faults.take_requests()).into_iter().map(|request| request.line).collect()
    }

    /// The same, without those for tokens.
    pub(crate) fn asked(&self) -> Vec<String> {
        self.requests().into_iter().filter(|line| !line.contains("/auth/tokens")).collect()
    }
}
