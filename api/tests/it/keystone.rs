//! Every kind of token against a real Keystone (`cargo xtask keystone up`), and outages against a mock.

mod flood;
mod outage;

use std::{sync::Arc, time::Duration};

use api::{Identity, Keystone, KeystoneSettings};
use http::Method;
use openstack_client::{Credentials, DomainRef, HttpTransport, Limits, Scope, Secret, Session, Target, User};
use raft::platform::{OsRandom, OsWallClock, RandomSource};
use serde_json::{Value, json};

use crate::server::Server;

const TEMPLATE: &str = r#"{"name": "web", "image_id": "i", "coe": "swarm", "external_network_id": "public"}"#;

/// Returns Keystone's URL and its administrator's password.
pub(crate) struct Cloud {
    url: String,
    password: String,
    wire: Arc<HttpTransport>,
}

impl Cloud {
    pub(crate) fn find() -> Option<Self> {
        let url = std::env::var("JEROBOAM_TEST_KEYSTONE").ok()?;
        let password = std::env::var("JEROBOAM_TEST_KEYSTONE_PASSWORD").unwrap();
        let limits = Limits { whole: Duration::from_secs(60), ..Limits::default() };
        Some(Self { url, password, wire: Arc::new(HttpTransport::new(limits, None).unwrap()) })
    }

    fn session(&self, credentials: Credentials) -> Session {
        Session::new(&self.url, credentials, self.wire.clone())
    }

    fn by_password(&self, name: &str, password: &str, scope: Scope) -> Session {
        let user = User::Name { name: name.to_owned(), domain: DomainRef::Id("default".to_owned()) };
        self.session(Credentials::Password { user, password: Secret::new(password), scope })
    }

    pub(crate) fn admin(&self, scope: Scope) -> Session {
        self.by_password("admin", &self.password, scope)
    }
}

pub(crate) fn project(name: &str) -> Scope {
    Scope::ProjectNamed { name: name.to_owned(), domain: DomainRef::Id("default".to_owned()) }
}

pub(crate) async fn token(session: &Session) -> String {
    session.granted().await.unwrap().secret.expose().to_owned()
}

async fn post(session: &Session, path: &str, body: Value) -> Value {
    let answer = session.call(Target::KEYSTONE, Method::POST, path, Some(&body)).await.unwrap();
    serde_json::from_slice(&answer.body).unwrap()
}

fn id(answer: &Value, kind: &str) -> String {
    answer[kind]["id"].as_str().unwrap().to_owned()
}

/// Creates the projects and users of one test, with a distinguishing word in their names.
pub(crate) struct Accounts {
    word: String,
    pub(crate) alpha: String,
}

impl Accounts {
    pub(crate) async fn make(admin: &Session) -> Self {
        let word = OsRandom.uuid().simple().to_string();
        let roles: Value = admin.get(Target::KEYSTONE, "/roles").await.unwrap();
        let role = |name: &str| {
            let found = roles["roles"].as_array().unwrap().iter().find(|role| role["name"] == name);
            found.unwrap()["id"].as_str().unwrap().to_owned()
        };
        let mut alpha = String::new();
        let alphas =
            [("member", "member"), ("colleague", "member"), ("reader", "reader"), ("admin", "admin")];
        for (name, users) in [
            ("alpha", alphas.as_slice()),
            ("beta", &[("member", "member")]),
            ("service", &[("admin", "admin")]),
        ] {
            let body = json!({ "project": { "name": format!("{name}-{word}"), "domain_id": "default" } });
            let made = id(&post(admin, "/projects", body).await, "project");
            for (who, held) in users {
                let body = json!({
                    "user": {
                        "name": format!("{name}-{who}-{word}"),
                        "password": "pw",
                        "domain_id": "default",
                    },
                });
                let user = id(&post(admin, "/users", body).await, "user");
                let path = format!("/projects/{made}/users/{user}/roles/{}", role(held));
                admin.call(Target::KEYSTONE, Method::PUT, &path, None).await.unwrap();
            }
            if name == "alpha" {
                alpha = made;
            }
        }
        Self { word, alpha }
    }

    pub(crate) fn session(&self, cloud: &Cloud, name: &str, who: &str) -> Session {
        let scope = project(&format!("{name}-{}", self.word));
        cloud.by_password(&format!("{name}-{who}-{}", self.word), "pw", scope)
    }
}

impl Accounts {
    /// Returns a session that uses a user's application credential.
    pub(crate) async fn application(&self, cloud: &Cloud, holder: &Session, mut with: Value) -> Session {
        let user = holder.granted().await.unwrap().token.user.id.clone();
        with["roles"] = json!([{ "name": "member" }]);
        let body = json!({ "application_credential": with });
        let made = post(holder, &format!("/users/{user}/application_credentials"), body).await;
        let text = |key: &str| made["application_credential"][key].as_str().unwrap().to_owned();
        cloud.session(Credentials::Application { id: text("id"), secret: Secret::new(text("secret")) })
    }

    /// Creates a trust from a user, and returns the service session that uses it.
    pub(crate) async fn trusted(&self, cloud: &Cloud, holder: &Session) -> (String, Session) {
        let user = holder.granted().await.unwrap().token.user.id.clone();
        let trustee = self.session(cloud, "service", "admin").granted().await.unwrap().token.user.id.clone();
        let body = json!({ "trust": {
            "trustor_user_id": user,
            "trustee_user_id": trustee,
            "project_id": self.alpha,
            "impersonation": true,
            "roles": [{ "name": "member" }],
        } });
        let trust = id(&post(holder, "/OS-TRUST/trusts", body).await, "trust");
        let name = format!("service-admin-{}", self.word);
        let session = cloud.by_password(&name, "pw", Scope::Trust(trust.clone()));
        (trust, session)
    }

    /// Returns the service's token validator.
    pub(crate) fn identity(&self, cloud: &Cloud, cache_ttl: Duration) -> Identity {
        let settings =
            KeystoneSettings { cache_ttl, wait: Duration::from_secs(60), ..KeystoneSettings::default() };
        Identity::Keystone(Arc::new(Keystone::new(
            self.session(cloud, "service", "admin"),
            settings,
            Arc::new(OsWallClock),
        )))
    }
}

/// Revokes a token.
pub(crate) async fn revoke(holder: &Session, secret: &str) {
    let subject = (http::HeaderName::from_static("x-subject-token"), secret.parse().unwrap());
    holder.ask(Target::KEYSTONE, Method::DELETE, "/auth/tokens", None, &[subject]).await.unwrap();
}

/// Gives the administrator its role for the domain, too.
pub(crate) async fn rule_domain(admin: &Session) {
    let granted = admin.granted().await.unwrap();
    let held = granted.token.roles.iter().find(|role| role.name == "admin").unwrap();
    let path = format!("/domains/default/users/{}/roles/{}", granted.token.user.id, held.id);
    admin.call(Target::KEYSTONE, Method::PUT, &path, None).await.unwrap();
}

async fn server(cloud: &Cloud, people: &Accounts) -> Server {
    let identity = people.identity(cloud, Duration::from_millis(200));
    Server::start_as(identity, |settings| settings.request_timeout = Duration::from_secs(60)).await
}

#[tokio::test]
async fn tokens_of_every_scope_match_keystone() {
    let Some(cloud) = Cloud::find() else {
        println!("SKIPPED: no Keystone (JEROBOAM_TEST_KEYSTONE); `cargo xtask keystone up` starts one");
        return;
    };
    let admin = cloud.admin(project("admin"));
    let people = Accounts::make(&admin).await;
    let server = server(&cloud, &people).await;
    let member = people.session(&cloud, "alpha", "member");

    let made =
        server.post("/v1/clustertemplates", TEMPLATE).as_(&token(&member).await).send().await.is(201).json();
    assert_eq!(made["project_id"], people.alpha.as_str());
    let path = format!("/v1/baymodels/{}", made["uuid"].as_str().unwrap());

    let reader = token(&people.session(&cloud, "alpha", "reader")).await;
    server.get(&path).as_(&reader).send().await.is(200);
    server.post("/v1/baymodels", TEMPLATE).as_(&reader).send().await.is(403);
    let stranger = token(&people.session(&cloud, "beta", "member")).await;
    server.get(&path).as_(&stranger).send().await.is(404);
    server.get(&path).as_(&token(&admin).await).send().await.is(200);
    let refused = server.get(&path).as_("gAAAAmade-up").send().await.is(401);
    assert!(refused.header("www-authenticate").unwrap().starts_with("Keystone uri="));

    // An application credential acts for its project, with its creator's roles.
    let application = people.application(&cloud, &member, json!({ "name": "ci" })).await;
    server.get(&path).as_(&token(&application).await).send().await.is(200);

    // A trust: the service acts as the member.
    let (trust, session) = people.trusted(&cloud, &member).await;
    let trusted = token(&session).await;
    server.get(&path).as_(&trusted).send().await.is(200);
    member.call(Target::KEYSTONE, Method::DELETE, &format!("/OS-TRUST/trusts/{trust}"), None).await.unwrap();
    tokio::time::sleep(Duration::from_millis(300)).await;
    server.get(&path).as_(&trusted).send().await.is(401);

    // Tokens without a project can do nothing in projects, whatever their role.
    rule_domain(&admin).await;
    for scope in [Scope::System, Scope::Domain(DomainRef::Id("default".to_owned())), Scope::None] {
        let session = cloud.admin(scope.clone());
        let Ok(granted) = session.granted().await else { panic!("{scope:?}") };
        let answer = server.post("/v1/baymodels", TEMPLATE).as_(granted.secret.expose()).send().await;
        assert_eq!(answer.status.as_u16(), 403, "{scope:?}: {}", answer.text);
    }
}

#[tokio::test]
async fn revoked_token_is_refused_on_revalidation() {
    let Some(cloud) = Cloud::find() else {
        println!("SKIPPED: no Keystone (JEROBOAM_TEST_KEYSTONE); `cargo xtask keystone up` starts one");
        return;
    };
    let people = Accounts::make(&cloud.admin(project("admin"))).await;
    let server = server(&cloud, &people).await;
    let member = people.session(&cloud, "alpha", "member");
    let secret = token(&member).await;
    server.get("/v1/baymodels").as_(&secret).send().await.is(200);
    revoke(&member, &secret).await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    server.get("/v1/baymodels").as_(&secret).send().await.is(401);
}
