//! The kit's fake cloud, and the member's account in it.

use std::sync::Arc;

use api::{Identity, Keystone, KeystoneSettings};
use openstack_client::{Credentials, HttpTransport, Limits, Scope, Secret, Session, User};
use raft::platform::OsWallClock;
use testkit::backend::{Backend, cloud};

/// The roles of an ordinary user.
pub(crate) const MEMBER: &[&str] = &["member", "reader"];
pub(crate) const ADMIN: &[&str] = &["admin", "member", "reader"];

/// Starts a cloud. Each token is given with its user, project and roles.
pub(crate) async fn start(tokens: &[(&str, &str, &str, &[&str])]) -> Backend {
    let backend = Backend::start_cloud().await.unwrap();
    for (token, user, project, roles) in tokens {
        backend.cloud(|cloud| {
            cloud
                .identity
                .add_token(token, cloud::describe_token(user, cloud::Scope::Project(project), roles))
        });
    }
    backend
}

/// Returns the member's own session.
pub(crate) fn session(backend: &Backend, limits: Limits) -> Session {
    let user = User::Id("admin".to_owned());
    let scope = Scope::Project("admin".to_owned());
    let credentials = Credentials::Password { user, password: Secret::new(cloud::PASSWORD), scope };
    Session::new(&backend.identity(), credentials, Arc::new(HttpTransport::new(limits, None).unwrap()))
}

/// Returns the member's token validator.
pub(crate) fn identity(backend: &Backend, settings: KeystoneSettings) -> Identity {
    let limits = Limits { whole: settings.wait, connect: settings.wait, ..Limits::default() };
    Identity::Keystone(Arc::new(Keystone::new(session(backend, limits), settings, Arc::new(OsWallClock))))
}
