//! Checks against a real cloud (`cargo xtask openstack up`) that the services behave like the fake ones.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use openstack::{
    Credentials, DomainRef, Error, HttpTransport, Limits, Removal, Scope, Secret, Session, User, barbican,
    cinder::{self, Spec},
    glance, keystone, neutron, nova, octavia, trust,
};

/// The cloud's address. Users and their projects have the same names.
struct Real {
    url: String,
    password: String,
    wire: Arc<HttpTransport>,
}

impl Real {
    /// Returns `None` and reports a skip if there is no cloud.
    fn find() -> Option<Self> {
        let Ok(url) = std::env::var("JEROBOAM_TEST_OPENSTACK") else {
            println!("SKIPPED: no cloud (JEROBOAM_TEST_OPENSTACK); `cargo xtask openstack up` starts one");
            return None;
        };
        let password = std::env::var("JEROBOAM_TEST_OPENSTACK_PASSWORD").unwrap();
        let limits = Limits { whole: Duration::from_secs(60), ..Limits::default() };
        Some(Self { url, password, wire: Arc::new(HttpTransport::new(limits, None).unwrap()) })
    }

    fn of(&self, user: &str, domain: &str, scope: Scope) -> Session {
        let user = User::Name { name: user.to_owned(), domain: DomainRef::Name(domain.to_owned()) };
        Session::new(&self.url, Credentials::Password { user, password: Secret::new(&self.password), scope }, self.wire.clone())
    }

    fn user(&self, name: &str) -> Session {
        let domain = DomainRef::Name("Default".to_owned());
        self.of(name, "Default", Scope::ProjectNamed { name: name.to_owned(), domain })
    }
}

/// A name that distinguishes this run's resources.
fn word() -> String {
    format!("it-{}", std::process::id())
}

/// Whether the cloud has the service; reports a skip if not.
fn there<T>(answer: Result<T, Error>) -> Option<T> {
    match answer {
        Err(error @ Error::NoEndpoint { .. }) => {
            println!("SKIPPED: {error}");
            None
        }
        answer => Some(answer.unwrap()),
    }
}

#[tokio::test]
async fn real_networks_are_found_by_name_and_by_id() {
    let Some(cloud) = Real::find() else { return };
    let session = cloud.user("demo");
    let Some(external) = there(neutron::external_networks(&session, "public").await) else { return };
    assert_eq!(external.len(), 1);
    assert_eq!(neutron::networks(&session, &external[0].id).await.unwrap(), external);
    assert_eq!(neutron::networks(&session, "nowhere").await.unwrap(), []);
}

#[tokio::test]
async fn real_cinder_volume_is_created_once_and_deleted() {
    let Some(cloud) = Real::find() else { return };
    let (session, word) = (cloud.user("demo"), word());
    let Some(limits) = there(cinder::limits(&session).await) else { return };
    assert!(limits.have_room(1, 1));
    assert!(!cinder::types(&session).await.unwrap().is_empty());
    let marks = BTreeMap::from([("jeroboam-cluster".to_owned(), word.clone())]);
    let spec = Spec { name: &word, size: 1, volume_type: None, zone: None, marks: &marks };
    let made = cinder::find_or_create(&session, spec).await.unwrap();
    assert_eq!(cinder::find_or_create(&session, spec).await.unwrap().id, made.id);
    assert!(cinder::marked(&session, "jeroboam-cluster", "somebody else").await.unwrap().is_empty());
    until(async || cinder::show(&session, &made.id).await.unwrap().is_some_and(|volume| volume.status == "available")).await;
    let refused = cinder::find_or_create(&session, Spec { name: "too large", size: 1_000_000, ..spec }).await.unwrap_err();
    assert_eq!(refused.status(), Some(413), "{refused}");
    until(async || cinder::clear(&session, "jeroboam-cluster", &word).await.unwrap() == Removal::Gone).await;
    assert_eq!(cinder::show(&session, &made.id).await.unwrap(), None);
}

#[tokio::test]
async fn real_images_and_flavors_are_found() {
    let Some(cloud) = Real::find() else { return };
    let session = cloud.user("demo");
    if let Some(images) = there(glance::images(&session, "atomic").await) {
        assert_eq!(images[0].os_distro.as_deref(), Some("fedora-atomic"));
        assert_eq!(glance::images(&session, &images[0].id).await.unwrap(), images);
        assert!(glance::images(&session, "nowhere").await.unwrap().is_empty());
    }
    if let Some(flavor) = there(nova::flavor(&session, "m1.small").await) {
        let flavor = flavor.unwrap();
        assert_eq!(nova::flavor(&session, &flavor.id).await.unwrap(), Some(flavor));
        assert_eq!(nova::flavor(&session, "nowhere").await.unwrap(), None);
        assert!(nova::has_keypair(&session, "testkey").await.unwrap());
        assert!(!nova::has_keypair(&cloud.user("other"), "testkey").await.unwrap(), "it is another user's");
    }
}

#[tokio::test]
async fn real_trust_is_created_once_and_revoked() {
    let Some(cloud) = Real::find() else { return };
    let word = word();
    let trustees = DomainRef::Name("trustees".to_owned());
    let keyring = cloud.of("trustee-admin", "trustees", Scope::Domain(trustees));
    let domain = keyring.granted().await.unwrap().token.domain.clone().unwrap().id;
    let first = trust::trustee(&keyring, &domain, &word, &Secret::new("one")).await.unwrap();
    let trustee = trust::trustee(&keyring, &domain, &word, &Secret::new("two")).await.unwrap();
    assert_eq!(first, trustee);
    let session = cloud.user("demo");
    let spec = trust::Spec { trustee: &trustee, roles: &["member"] };
    let delegated = trust::delegate(&session, spec).await.unwrap();
    assert_eq!(trust::delegate(&session, spec).await.unwrap(), delegated);
    let trusted = |password: &str| {
        let scope = Scope::Trust(delegated.clone());
        let credentials = Credentials::Password { user: User::Id(trustee.clone()), password: Secret::new(password), scope };
        Session::new(&cloud.url, credentials, cloud.wire.clone())
    };
    assert!(matches!(trusted("one").granted().await, Err(Error::Credentials(_))), "the adopted trustee has the new password");
    let granted = trusted("two").granted().await.unwrap();
    assert_eq!(granted.token.user.name, "demo");
    let guest = |token: &Secret| Session::guest(&cloud.url, token.clone(), None, cloud.wire.clone());
    assert_eq!(guest(&session.granted().await.unwrap().secret).granted().await.unwrap().token.user.name, "demo");
    // The token is valid (a revoked one would get 401), but by Keystone's policy an impersonating trustee is not its subject.
    let refusal = guest(&granted.secret).granted().await.unwrap_err().to_string();
    assert!(refusal.contains("identity:validate_token"), "{refusal}");
    let described = keystone::describe(&cloud.user("admin"), granted.secret.expose()).await.unwrap().unwrap();
    assert!(described.trust.is_some() && !described.catalog.is_empty(), "a service is told, with the catalog");
    assert_eq!(trust::revoke(&session, &delegated).await.unwrap(), Removal::Gone);
    assert_eq!(trust::revoke(&session, &delegated).await.unwrap(), Removal::Gone);
    assert_eq!(trust::delete_trustee(&keyring, &trustee).await.unwrap(), Removal::Gone);
    assert_eq!(trust::delete_trustee(&keyring, &trustee).await.unwrap(), Removal::Gone);
}

#[tokio::test]
async fn real_secret_and_balancer_requests_work() {
    let Some(cloud) = Real::find() else { return };
    let (session, word) = (cloud.user("demo"), word());
    if there(barbican::named(&session, &word).await).is_some() {
        let id = barbican::store(&session, &word, barbican::Kind::Certificate, &Secret::new("-----BEGIN")).await.unwrap();
        let newer = barbican::store(&session, &word, barbican::Kind::Opaque, &Secret::new("newer")).await.unwrap();
        assert_eq!(barbican::named(&session, &word).await.unwrap(), [newer.as_str(), &id]);
        assert_eq!(barbican::remove(&session, &newer).await.unwrap(), Removal::Gone);
        assert_eq!(barbican::payload(&session, &id).await.unwrap().unwrap().expose(), "-----BEGIN");
        assert_eq!(barbican::remove(&session, &id).await.unwrap(), Removal::Gone);
        assert_eq!(barbican::payload(&session, &id).await.unwrap(), None);
    }
    if let Some(balancers) = there(octavia::tagged(&session, "jeroboam-cluster=nobody").await) {
        assert!(balancers.is_empty());
        assert!(octavia::of_cluster(&session, &word).await.unwrap().is_empty());
    }
}

/// Waits a minute at the most.
async fn until(mut reached: impl AsyncFnMut() -> bool) {
    for _ in 0..300 {
        if reached().await {
            return;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    panic!("it did not come to that within a minute");
}
