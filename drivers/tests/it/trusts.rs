//! Creates, adopts and revokes trusts on a real Keystone (`cargo xtask keystone up`), and checks that they
//! depend on their trustor.

use std::{sync::Arc, time::Duration};

use drivers_core::{
    Trusts,
    trust::{Keystone, Settings},
};
use http::Method;
use model::command::DelegatedTrust;
use openstack_client::{
    Credentials, DomainRef, Error, Granted, HttpTransport, Limits, Scope, Secret, Session, Target, User,
};
use serde_json::{Value, json};

/// Where Keystone is, and its administrator.
struct Cloud {
    url: String,
    wire: Arc<HttpTransport>,
    admin: Session,
    /// Distinguishes this run's users from those of other runs.
    word: String,
}

fn by_password(user: User, password: &str, scope: Scope) -> Credentials {
    Credentials::Password { user, password: Secret::new(password), scope }
}

impl Cloud {
    /// Returns `None`, and prints SKIPPED, if there is no Keystone.
    fn find(test: &str) -> Option<Self> {
        let Ok(url) = std::env::var("JEROBOAM_TEST_KEYSTONE") else {
            println!("SKIPPED: no Keystone (JEROBOAM_TEST_KEYSTONE); `cargo xtask keystone up` starts one");
            return None;
        };
        let password = std::env::var("JEROBOAM_TEST_KEYSTONE_PASSWORD").unwrap();
        let limits = Limits { whole: Duration::from_secs(60), ..Limits::default() };
        let wire = Arc::new(HttpTransport::new(limits, None).unwrap());
        let domain = DomainRef::Id("default".to_owned());
        let user = User::Name { name: "admin".to_owned(), domain: domain.clone() };
        let scope = Scope::ProjectNamed { name: "admin".to_owned(), domain };
        let admin = Session::new(&url, by_password(user, &password, scope), wire.clone());
        Some(Self { url, wire, admin, word: format!("{test}-{}", std::process::id()) })
    }

    async fn make(&self, kind: &str, mut spec: Value) -> String {
        spec["name"] = json!(format!("{}-{}", spec["name"].as_str().unwrap(), self.word));
        let answer = self
            .admin
            .call(Target::KEYSTONE, Method::POST, &format!("/{kind}s"), Some(&json!({ kind: spec })))
            .await
            .unwrap();
        let made: Value = serde_json::from_slice(&answer.body).unwrap();
        made[kind]["id"].as_str().unwrap().to_owned()
    }

    /// A user with a role in a project or a domain.
    async fn user(&self, name: &str, domain: &str, role: &str, place: &str) -> String {
        let user = self.make("user", json!({ "name": name, "domain_id": domain, "password": "pw" })).await;
        let roles: Value = self.admin.get(Target::KEYSTONE, &format!("/roles?name={role}")).await.unwrap();
        let role = roles["roles"][0]["id"].as_str().unwrap();
        let path = format!("/{place}/users/{user}/roles/{role}");
        self.admin.call(Target::KEYSTONE, Method::PUT, &path, None).await.unwrap();
        user
    }

    /// Creates a trustee domain and a project.
    async fn trusts_and_project(&self) -> (Keystone, String) {
        let trustees = self.make("domain", json!({ "name": "trustees" })).await;
        let keeper = self.user("keeper", &trustees, "admin", &format!("domains/{trustees}")).await;
        let trusts = Keystone::new(Settings {
            auth_url: self.url.clone(),
            public_url: Some("http://public:5000/".to_owned()),
            administrator: by_password(User::Id(keeper), "pw", Scope::Domain(DomainRef::Id(trustees))),
            roles: vec!["member".to_owned()],
            optional_roles: vec!["reader".to_owned(), "nobody-has-this".to_owned()],
            authorities: None,
        });
        (trusts.unwrap(), self.make("project", json!({ "name": "alpha", "domain_id": "default" })).await)
    }

    fn session(&self, user: &str, password: &str, scope: Scope) -> Session {
        Session::new(&self.url, by_password(User::Id(user.to_owned()), password, scope), self.wire.clone())
    }

    /// Requests a token as a node with this trust would.
    async fn entrusted(&self, delegated: &DelegatedTrust, password: &str) -> Result<Arc<Granted>, Error> {
        self.session(&delegated.trustee_user_id, password, Scope::Trust(delegated.trust_id.clone()))
            .granted()
            .await
    }
}

#[tokio::test]
async fn trust_ends_with_its_trustor_and_another_user_renews_it() {
    let Some(cloud) = Cloud::find("trusts") else { return };
    let (trusts, project) = cloud.trusts_and_project().await;
    let place = format!("projects/{project}");
    let alice = cloud.user("alice", "default", "member", &place).await;
    let bob = cloud.user("bob", "default", "member", &place).await;
    assert_eq!(trusts.public_url().await.unwrap(), "http://public:5000/v3");

    let token = cloud.session(&alice, "pw", Scope::Project(project.clone())).granted().await.unwrap();
    let delegated = trusts.delegate("cluster-0", "one", token.secret.expose(), None).await.unwrap();
    assert_eq!(
        trusts.delegate("cluster-0", "one", token.secret.expose(), None).await.unwrap(),
        delegated,
        "the next owner adopts it"
    );
    let known = cloud.entrusted(&delegated, "one").await.unwrap();
    assert_eq!(
        (known.token.user.id.as_str(), known.token.project.as_ref().unwrap().id.as_str()),
        (alice.as_str(), project.as_str())
    );
    assert!(known.token.roles.iter().all(|role| role.name != "admin"));

    cloud.admin.call(Target::KEYSTONE, Method::DELETE, &format!("/users/{alice}"), None).await.unwrap();
    assert!(cloud.entrusted(&delegated, "one").await.is_err());
    assert!(
        trusts.delegate("cluster-0", "one", token.secret.expose(), None).await.unwrap_err().is_final(),
        "nobody holds her token any more"
    );
    let session = cloud.session(&bob, "pw", Scope::Project(project));
    let token = session.granted().await.unwrap();
    let delegated = trusts.delegate("cluster-1", "two", token.secret.expose(), None).await.unwrap();
    assert_eq!(cloud.entrusted(&delegated, "two").await.unwrap().token.user.id, bob);

    for trustee in ["cluster-0", "cluster-1", "cluster-1"] {
        trusts.revoke(trustee).await.unwrap();
    }
    let trust = session
        .ask(Target::KEYSTONE, Method::GET, &format!("/OS-TRUST/trusts/{}", delegated.trust_id), None, &[])
        .await
        .unwrap();
    assert_eq!(trust.status.as_u16(), 404, "it goes with its trustee");
}

#[tokio::test]
async fn a_trust_of_the_drivers_user_outlives_its_requester_and_gives_no_more_rights() {
    let Some(cloud) = Cloud::find("service-trusts") else { return };
    let (trusts, project) = cloud.trusts_and_project().await;
    let elsewhere = cloud.make("project", json!({ "name": "beta", "domain_id": "default" })).await;
    let log_in = async |name, role, project: &String| {
        let user = cloud.user(name, "default", role, &format!("projects/{project}")).await;
        cloud.session(&user, "pw", Scope::Project(project.clone())).granted().await.unwrap()
    };
    let service = log_in("service", "member", &project).await;
    let alice = log_in("alice", "member", &project).await;
    let delegate = async |trustee, requester: &Granted| {
        trusts.delegate(trustee, "one", requester.secret.expose(), Some(&service.secret)).await
    };
    let delegated = delegate("cluster-0", &alice).await.unwrap();
    cloud
        .admin
        .call(Target::KEYSTONE, Method::DELETE, &format!("/users/{}", alice.token.user.id), None)
        .await
        .unwrap();
    let known = cloud.entrusted(&delegated, "one").await.unwrap();
    assert_eq!(
        (&known.token.user.id, &known.token.project.as_ref().unwrap().id),
        (&delegated.trustee_user_id, &project)
    );

    let reader = log_in("reader", "reader", &project).await;
    let stranger = log_in("stranger", "member", &elsewhere).await;
    for (trustee, requester, cause) in [
        ("cluster-1", reader, "lacks the role member"),
        ("cluster-2", stranger, "not scoped to"),
        ("cluster-3", known, "may not create trusts"),
    ] {
        let error = delegate(trustee, &requester).await.unwrap_err();
        assert!(error.is_final() && error.to_string().contains(cause), "{error}");
    }
    trusts.revoke("cluster-0").await.unwrap();
    assert!(cloud.entrusted(&delegated, "one").await.is_err());
}
