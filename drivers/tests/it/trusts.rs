//! Creates, adopts and revokes trusts on a real Keystone (`cargo xtask keystone up`), and checks that they depend on their trustor.

use std::{sync::Arc, time::Duration};

use drivers::{
    Trusts,
    trust::{Keystone, Settings},
};
use http::Method;
use model::command::DelegatedTrust;
use openstack::{Credentials, DomainRef, Error, Granted, HttpTransport, Limits, Scope, Secret, Session, Target, User};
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
    fn find() -> Option<Self> {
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
        Some(Self { url, wire, admin, word: format!("trusts-{}", std::process::id()) })
    }

    async fn make(&self, kind: &str, mut spec: Value) -> String {
        spec["name"] = json!(format!("{}-{}", spec["name"].as_str().unwrap(), self.word));
        let answer = self.admin.call(Target::KEYSTONE, Method::POST, &format!("/{kind}s"), Some(&json!({ kind: spec }))).await.unwrap();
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

    fn session(&self, user: &str, password: &str, scope: Scope) -> Session {
        Session::new(&self.url, by_password(User::Id(user.to_owned()), password, scope), self.wire.clone())
    }

    /// Requests a token as a node with this trust would.
    async fn entrusted(&self, delegated: &DelegatedTrust, password: &str) -> Result<Arc<Granted>, Error> {
        self.session(&delegated.trustee_user_id, password, Scope::Trust(delegated.trust_id.clone())).granted().await
    }
}

#[tokio::test]
async fn trust_ends_with_its_trustor_and_another_user_renews_it() {
    let Some(cloud) = Cloud::find() else { return };
    let trustees = cloud.make("domain", json!({ "name": "trustees" })).await;
    let keyring = cloud.user("keeper", &trustees, "admin", &format!("domains/{trustees}")).await;
    let project = cloud.make("project", json!({ "name": "alpha", "domain_id": "default" })).await;
    let place = format!("projects/{project}");
    let alice = cloud.user("alice", "default", "member", &place).await;
    let bob = cloud.user("bob", "default", "member", &place).await;
    let trusts = Keystone::new(Settings {
        auth_url: cloud.url.clone(),
        public_url: Some("http://public:5000/".to_owned()),
        administrator: by_password(User::Id(keyring), "pw", Scope::Domain(DomainRef::Id(trustees))),
        roles: vec!["member".to_owned()],
        authorities: None,
    });
    let trusts = trusts.unwrap();
    assert_eq!(trusts.public_url().await.unwrap(), "http://public:5000/v3");

    let token = cloud.session(&alice, "pw", Scope::Project(project.clone())).granted().await.unwrap();
    let delegated = trusts.delegate("cluster-0", "one", token.secret.expose()).await.unwrap();
    assert_eq!(trusts.delegate("cluster-0", "one", token.secret.expose()).await.unwrap(), delegated, "the next owner adopts it");
    let known = cloud.entrusted(&delegated, "one").await.unwrap();
    assert_eq!((known.token.user.id.as_str(), known.token.project.as_ref().unwrap().id.as_str()), (alice.as_str(), project.as_str()));
    assert!(known.token.roles.iter().all(|role| role.name != "admin"));

    cloud.admin.call(Target::KEYSTONE, Method::DELETE, &format!("/users/{alice}"), None).await.unwrap();
    assert!(cloud.entrusted(&delegated, "one").await.is_err());
    assert!(trusts.delegate("cluster-0", "one", token.secret.expose()).await.unwrap_err().is_final(), "nobody holds her token any more");
    let session = cloud.session(&bob, "pw", Scope::Project(project));
    let token = session.granted().await.unwrap();
    let delegated = trusts.delegate("cluster-1", "two", token.secret.expose()).await.unwrap();
    assert_eq!(cloud.entrusted(&delegated, "two").await.unwrap().token.user.id, bob);

    for trustee in ["cluster-0", "cluster-1", "cluster-1"] {
        trusts.revoke(trustee).await.unwrap();
    }
    let trust = session.ask(Target::KEYSTONE, Method::GET, &format!("/OS-TRUST/trusts/{}", delegated.trust_id), None, &[]).await.unwrap();
    assert_eq!(trust.status.as_u16(), 404, "it goes with its trustee");
}
