//! The same tests on the fake cloud and on a real one (`cargo xtask openstack up`), so that the fake cannot
//! drift from the services.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use http::Method;
use openstack_client::{
    Credentials, DomainRef, Error, HttpTransport, Limits, Removal, Scope, Secret, Session, Target, User,
    barbican,
    cinder::{self, Spec},
    glance, keystone, neutron, nova, octavia, trust,
};
use serde_json::{Value, json};
use testkit::backend::cloud::{Cloud as FakeCloud, PASSWORD};

/// Runs each function as `fake::NAME` and as `real_cloud::NAME`.
macro_rules! on_both {
    ($($name:ident),+) => {
        mod fake {
            $(#[tokio::test]
            async fn $name() {
                let fake = crate::cloud::Cloud::start().await;
                fake.state(super::FakeCloud::add_test_resources);
                super::$name(super::Cloud::at(fake.url.clone(), super::PASSWORD.to_owned())).await;
            })+
        }
        mod real_cloud {
            $(#[tokio::test]
            async fn $name() {
                let Some(cloud) = super::Cloud::real() else { return };
                super::$name(cloud).await;
            })+
        }
    };
}

on_both!(
    networks_are_found_by_name_and_by_id,
    cinder_volume_is_created_found_and_deleted,
    images_and_flavors_are_found,
    trust_is_created_once_and_revoked,
    secret_and_balancer_requests_work,
    logins_and_tokens_are_checked,
    stack_is_unique_and_outlives_its_deletion
);

/// The cloud's address. Users and their projects have the same names.
struct Cloud {
    url: String,
    password: String,
    wire: Arc<HttpTransport>,
}

impl Cloud {
    /// Returns `None` and reports a skip if there is no cloud.
    fn real() -> Option<Self> {
        let Ok(url) = std::env::var("JEROBOAM_TEST_OPENSTACK") else {
            println!("SKIPPED: no cloud (JEROBOAM_TEST_OPENSTACK); `cargo xtask openstack up` starts one");
            return None;
        };
        Some(Self::at(url, std::env::var("JEROBOAM_TEST_OPENSTACK_PASSWORD").unwrap()))
    }

    fn at(url: String, password: String) -> Self {
        let limits = Limits { whole: Duration::from_secs(60), ..Limits::default() };
        Self { url, password, wire: Arc::new(HttpTransport::new(limits, None).unwrap()) }
    }

    fn of(&self, user: &str, domain: &str, scope: Scope) -> Session {
        let user = User::Name { name: user.to_owned(), domain: DomainRef::Name(domain.to_owned()) };
        Session::new(
            &self.url,
            Credentials::Password { user, password: Secret::new(&self.password), scope },
            self.wire.clone(),
        )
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

async fn networks_are_found_by_name_and_by_id(cloud: Cloud) {
    let session = cloud.user("demo");
    let Some(external) = there(neutron::external_networks(&session, "public").await) else { return };
    assert_eq!(external.len(), 1);
    assert_eq!(neutron::networks(&session, &external[0].id).await.unwrap(), external);
    assert_eq!(neutron::networks(&session, "nowhere").await.unwrap(), []);
}

async fn cinder_volume_is_created_found_and_deleted(cloud: Cloud) {
    let session = cloud.user("demo");
    let word = word();
    let Some(before) = there(cinder::marked(&session, "jeroboam-cluster", &word).await) else { return };
    assert_eq!(before, []);
    let limits: Value = session.get(Target::CINDER, "/limits").await.unwrap();
    for (limit, used) in
        [("maxTotalVolumes", "totalVolumesUsed"), ("maxTotalVolumeGigabytes", "totalGigabytesUsed")]
    {
        let [limit, used] = [limit, used].map(|name| limits["limits"]["absolute"][name].as_i64().unwrap());
        assert!(limit == -1 || used < limit, "{limits}");
    }
    let marks = BTreeMap::from([("jeroboam-cluster".to_owned(), word.clone())]);
    let spec = Spec { name: &word, size: 1, volume_type: None, zone: None, marks: &marks };
    let made = cinder::create(&session, spec).await.unwrap();
    assert_eq!(cinder::marked(&session, "jeroboam-cluster", &word).await.unwrap()[0].id, made.id);
    assert!(cinder::marked(&session, "jeroboam-cluster", "somebody else").await.unwrap().is_empty());
    until(async || {
        cinder::show(&session, &made.id).await.unwrap().is_some_and(|volume| volume.status == "available")
    })
    .await;
    let refused =
        cinder::create(&session, Spec { name: "too large", size: 1_000_000, ..spec }).await.unwrap_err();
    assert_eq!(refused.status(), Some(413), "{refused}");
    until(async || cinder::remove(&session, &made.id).await.unwrap() == Removal::Gone).await;
    assert_eq!(cinder::show(&session, &made.id).await.unwrap(), None);
}

async fn images_and_flavors_are_found(cloud: Cloud) {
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
        assert!(!nova::has_keypair(&cloud.user("admin"), "testkey").await.unwrap(), "it is another user's");
    }
}

async fn trust_is_created_once_and_revoked(cloud: Cloud) {
    let word = word();
    let trustees = DomainRef::Name("trustees".to_owned());
    let keyring = cloud.of("trustee-admin", "trustees", Scope::Domain(trustees));
    let domain = keyring.granted().await.unwrap().token.domain.clone().unwrap().id;
    let first = trust::trustee(&keyring, &domain, &word, &Secret::new("one")).await.unwrap();
    let trustee = trust::trustee(&keyring, &domain, &word, &Secret::new("two")).await.unwrap();
    assert_eq!(first, trustee);
    let session = cloud.user("demo");
    let spec = trust::Spec { trustee: &trustee, roles: &["member"], optional_roles: &[] };
    let delegated = trust::delegate(&session, spec).await.unwrap();
    assert_eq!(trust::delegate(&session, spec).await.unwrap(), delegated);
    let trusted = |password: &str| {
        let scope = Scope::Trust(delegated.clone());
        let credentials =
            Credentials::Password { user: User::Id(trustee.clone()), password: Secret::new(password), scope };
        Session::new(&cloud.url, credentials, cloud.wire.clone())
    };
    assert!(
        matches!(trusted("one").granted().await, Err(Error::Credentials(_))),
        "the adopted trustee has the new password"
    );
    let granted = trusted("two").granted().await.unwrap();
    assert_eq!(granted.token.user.name, "demo");
    let guest = |token: &Secret| Session::guest(&cloud.url, token.clone(), None, cloud.wire.clone());
    assert_eq!(
        guest(&session.granted().await.unwrap().secret).granted().await.unwrap().token.user.name,
        "demo"
    );
    // The token is valid (a revoked one would get 401), but by Keystone's policy an impersonating trustee is
    // not its subject.
    let refusal = guest(&granted.secret).granted().await.unwrap_err().to_string();
    assert!(refusal.contains("identity:validate_token"), "{refusal}");
    let described = keystone::describe(&cloud.user("admin"), granted.secret.expose()).await.unwrap().unwrap();
    assert!(
        described.trust.is_some() && !described.catalog.is_empty(),
        "a service is told, with the catalog"
    );
    assert_eq!(trust::revoke(&session, &delegated).await.unwrap(), Removal::Gone);
    assert_eq!(trust::revoke(&session, &delegated).await.unwrap(), Removal::Gone);
    assert_eq!(trust::delete_trustee(&keyring, &trustee).await.unwrap(), Removal::Gone);
    assert_eq!(trust::delete_trustee(&keyring, &trustee).await.unwrap(), Removal::Gone);
}

async fn secret_and_balancer_requests_work(cloud: Cloud) {
    let session = cloud.user("demo");
    let word = word();
    if there(barbican::named(&session, &word).await).is_some() {
        let id = barbican::store(&session, &word, barbican::Kind::Certificate, &Secret::new("-----BEGIN"))
            .await
            .unwrap();
        let newer =
            barbican::store(&session, &word, barbican::Kind::Opaque, &Secret::new("newer")).await.unwrap();
        assert_eq!(barbican::named(&session, &word).await.unwrap(), [newer.as_str(), &id]);
        assert_eq!(barbican::remove(&session, &newer).await.unwrap(), Removal::Gone);
        assert_eq!(barbican::payload(&session, &id).await.unwrap().unwrap().expose(), "-----BEGIN");
        assert_eq!(barbican::remove(&session, &id).await.unwrap(), Removal::Gone);
        assert_eq!(barbican::payload(&session, &id).await.unwrap(), None);
    }
    if let Some(balancers) = there(octavia::of_cluster(&session, &word).await) {
        assert!(balancers.is_empty());
    }
}

async fn logins_and_tokens_are_checked(cloud: Cloud) {
    let admin = cloud.user("admin");
    let demo = cloud.user("demo");
    let foreign =
        Scope::ProjectNamed { name: "other".to_owned(), domain: DomainRef::Id("default".to_owned()) };
    let guesser = Cloud::at(cloud.url.clone(), "guessed".to_owned());
    for refused in [guesser.user("demo"), cloud.user("nobody"), cloud.of("demo", "Default", foreign)] {
        assert!(matches!(refused.granted().await, Err(Error::Credentials(_))));
    }
    let unscoped = cloud.of("demo", "Default", Scope::None).granted().await.unwrap();
    assert!(
        unscoped.token.project.is_none()
            && unscoped.token.roles.is_empty()
            && unscoped.token.catalog.is_empty()
    );

    let granted = demo.granted().await.unwrap();
    let validated = keystone::validate(&admin, granted.secret.expose()).await.unwrap().unwrap();
    assert_eq!(
        (&validated.user, &validated.project, validated.catalog.is_empty()),
        (&granted.token.user, &granted.token.project, true)
    );
    assert_eq!(keystone::validate(&admin, "made-up").await, Ok(None));
    assert!(matches!(
        keystone::validate(&cloud.user("other"), granted.secret.expose()).await,
        Err(Error::Credentials(_))
    ));
    let project = validated.project.unwrap().id;
    assert_eq!(
        keystone::own_projects(&demo)
            .await
            .unwrap()
            .into_iter()
            .map(|project| project.id)
            .collect::<Vec<_>>(),
        [project.as_str()]
    );
    assert_eq!(
        (keystone::has_project(&admin, &project).await, keystone::has_project(&admin, "nowhere").await),
        (Ok(true), Ok(false))
    );
}

async fn stack_is_unique_and_outlives_its_deletion(cloud: Cloud) {
    const TEMPLATE: &str = "heat_template_version: 2018-08-31
parameters:
  size:
    type: number
  key:
    type: string
    hidden: true
    default: secret
";
    let session = cloud.user("demo");
    let name = word();
    if there(session.get::<Value>(Target::HEAT, "/stacks").await).is_none() {
        return;
    }
    let send = async |method: Method, path: &str, body: Option<Value>| {
        let response =
            session.ask(Target::HEAT, method, &format!("/stacks{path}"), body.as_ref(), &[]).await.unwrap();
        (response.status.as_u16(), serde_json::from_slice::<Value>(&response.body).unwrap_or_default())
    };
    let create = async |parameters: Value| {
        send(
            Method::POST,
            "",
            Some(json!({"stack_name": name, "template": TEMPLATE, "tags": name, "parameters": parameters})),
        )
        .await
    };
    assert_eq!(send(Method::POST, "", Some(json!({}))).await.0, 400);
    assert_eq!((create(json!({})).await.0, create(json!({"size": 1, "unknown": 1})).await.0), (400, 400));
    let (status, created) = create(json!({"size": 1})).await;
    let (again, conflict) = create(json!({"size": 1})).await;
    assert_eq!((status, again, &conflict["error"]["type"]), (201, 409, &json!("StackExists")));

    let path = format!("/{name}/{}", created["stack"]["id"].as_str().unwrap());
    let show = async || send(Method::GET, &path, None).await.1["stack"].clone();
    let listed =
        async || send(Method::GET, &format!("?tags={name}&with_count=true"), None).await.1["count"].clone();
    until(async || show().await["stack_status"] == "CREATE_COMPLETE").await;
    assert_eq!((send(Method::GET, &format!("/{name}"), None).await.0, listed().await), (302, json!(1)));
    assert_eq!(send(Method::PATCH, &path, Some(json!({"parameters": {"size": 2}}))).await.0, 202);
    until(async || show().await["stack_status"] == "UPDATE_COMPLETE").await;
    let stack = show().await;
    assert_eq!(
        [&stack["parameters"]["size"], &stack["parameters"]["key"], &stack["tags"][0]],
        ["2", "******", &name]
    );

    assert_eq!(send(Method::DELETE, &path, None).await.0, 204);
    until(async || show().await["stack_status"] == "DELETE_COMPLETE").await;
    // Heat hides the stack a moment after it has set that status.
    until(async || listed().await == 0).await;
    assert_eq!(
        (send(Method::GET, &format!("/{name}"), None).await.0, &show().await["stack_status"]),
        (404, &json!("DELETE_COMPLETE"))
    );
    assert_eq!(send(Method::DELETE, &path, None).await.0, 404);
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
