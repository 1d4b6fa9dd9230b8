//! The callers of the policy table, one per column, registered in a mock or real Keystone.

use std::time::Duration;

use api::{Identity, KeystoneSettings};
use jiff::{SignedDuration, Timestamp};
use openstack_client::{DomainRef, Scope};
use raft::platform::{OsWallClock, WallClock};
use serde_json::json;
use testkit::backend::{
    Backend,
    cloud::{Scope as TokenScope, describe_token},
};

use crate::{
    cloud::{self, ADMIN, MEMBER},
    keystone::{Accounts, Cloud, project, revoke, rule_domain, token},
};

/// The columns. The admin has its own project. All but `other`, `system` and `domain` belong to the project
/// of the objects, which `member` created. `trust` and `application` act for `member`.
pub(super) const CALLERS: [&str; 13] = [
    "admin",
    "project-admin",
    "member",
    "colleague",
    "reader",
    "other",
    "none",
    "expired",
    "revoked",
    "trust",
    "application",
    "system",
    "domain",
];

/// The lifetime of a token that is meant to expire.
const LIFE: SignedDuration = SignedDuration::from_secs(10);

/// All callers, and the identity service that knows them.
pub(super) struct Callers {
    pub(super) identity: Identity,
    tokens: Vec<Option<String>>,
    /// The project of most of them.
    pub(super) project: String,
    /// Keeps the fake Keystone alive.
    _fake: Option<Backend>,
}

impl Callers {
    /// The token of a column; `None` for the one that has none.
    pub(super) fn token(&self, caller: &str) -> Option<&str> {
        let column = CALLERS.iter().position(|name| *name == caller).unwrap();
        self.tokens[column].as_deref()
    }
}

fn now() -> Timestamp {
    Timestamp::from_millisecond(i64::try_from(OsWallClock.now_ms()).unwrap()).unwrap()
}

/// Registers the callers in a mock Keystone.
pub(super) async fn doubled() -> Callers {
    let backend = cloud::start(&[]).await;
    backend.cloud(|cloud| cloud.resources.all("projects").push(json!({"id": "home"})));
    let add = |token, description| backend.cloud(|cloud| cloud.identity.add_token(token, description));
    let home = TokenScope::Project("home");
    for (caller, user, of, roles) in [
        ("admin", "root", TokenScope::Project("cloud"), ADMIN),
        ("project-admin", "ada", home, ADMIN),
        ("member", "alice", home, MEMBER),
        ("colleague", "carl", home, MEMBER),
        ("reader", "rita", home, &["reader"]),
        ("other", "bob", TokenScope::Project("elsewhere"), MEMBER),
        ("system", "root", TokenScope::System, ADMIN),
        ("domain", "root", TokenScope::Domain, ADMIN),
    ] {
        add(caller, describe_token(user, of, roles));
    }
    let [mut expired, mut trust, mut application] = [(); 3].map(|()| describe_token("alice", home, MEMBER));
    // Keystone forgets expired tokens. If it still described them, their expiry would have to be enforced.
    expired["issued_at"] = json!("2020-01-01T00:00:00.000000Z");
    expired["expires_at"] = json!("2020-01-01T01:00:00.000000Z");
    add("expired", expired);
    trust["OS-TRUST:trust"] = json!({
        "id": "t1",
        "impersonation": true,
        "trustor_user": { "id": "alice" },
        "trustee_user": { "id": "svc" },
    });
    add("trust", trust);
    application["methods"] = json!(["application_credential"]);
    application["application_credential"] = json!({ "id": "c1", "name": "ci", "restricted": true });
    add("application", application);
    Callers {
        identity: cloud::identity(&backend, KeystoneSettings::default()),
        tokens: CALLERS.iter().map(|caller| (*caller != "none").then(|| (*caller).to_owned())).collect(),
        project: "home".to_owned(),
        _fake: Some(backend),
    }
}

/// Registers the callers in a real Keystone.
pub(super) async fn real(cloud: &Cloud) -> Callers {
    let admin = cloud.admin(project("admin"));
    let people = Accounts::make(&admin).await;
    rule_domain(&admin).await;
    let member = people.session(cloud, "alpha", "member");
    let ends = now() + LIFE;
    let short = json!({ "name": "short", "expires_at": ends.strftime("%Y-%m-%dT%H:%M:%S").to_string() });
    let expired = token(&people.application(cloud, &member, short).await).await;
    let revoked = token(&people.session(cloud, "alpha", "member")).await;
    revoke(&member, &revoked).await;
    let mut tokens = Vec::new();
    for caller in CALLERS {
        let of = |who: &str| people.session(cloud, "alpha", who);
        tokens.push(match caller {
            "none" => None,
            "expired" => Some(expired.clone()),
            "revoked" => Some(revoked.clone()),
            "admin" => Some(token(&admin).await),
            "project-admin" => Some(token(&of("admin")).await),
            "other" => Some(token(&people.session(cloud, "beta", "member")).await),
            "trust" => Some(token(&people.trusted(cloud, &member).await.1).await),
            "application" => {
                Some(token(&people.application(cloud, &member, json!({ "name": "ci" })).await).await)
            }
            "system" => Some(token(&cloud.admin(Scope::System)).await),
            "domain" => Some(token(&cloud.admin(Scope::Domain(DomainRef::Id("default".to_owned())))).await),
            who => Some(token(&of(who)).await),
        });
    }
    let left = Duration::try_from(ends.duration_since(now())).unwrap_or_default();
    tokio::time::sleep(left + Duration::from_secs(1)).await;
    Callers {
        identity: people.identity(cloud, Duration::from_secs(60)),
        tokens,
        project: people.alpha,
        _fake: None,
    }
}
