//! The callers of the policy table, one per column, registered in a mock or real Keystone.

use std::{sync::Arc, time::Duration};

use api::{Identity, Keystone, KeystoneSettings};
use jiff::{SignedDuration, Timestamp};
use openstack::{DomainRef, Limits, Scope};
use raft::platform::{OsWallClock, WallClock};
use serde_json::json;

use crate::keystone::{
    Accounts, Cloud,
    mock::{self, MockKeystone, TokenOwner, TokenScope},
    project, revoke, rule_domain, token,
};

/// The columns. The admin has its own project. All but `other`, `system` and `domain` belong to the project of the objects, which `member`
/// created. `trust` and `application` act for `member`.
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
    /// Keeps the double alive.
    _double: Option<MockKeystone>,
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
    const ADMIN: &[&str] = &["admin", "member", "reader"];
    const MEMBER: &[&str] = &["member", "reader"];
    let double = MockKeystone::start().await;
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
        double.knows(caller, TokenOwner { user, of, roles });
    }
    let alice = TokenOwner { user: "alice", of: home, roles: MEMBER };
    // Keystone forgets expired tokens. If it still described them, their expiry would have to be enforced.
    double.says("expired", mock::token(alice, "2020-01-01T01:00:00.000000Z"));
    let mut trust = mock::token(alice, mock::LATE);
    trust["OS-TRUST:trust"] =
        json!({ "id": "t1", "impersonation": true, "trustor_user": { "id": "alice" }, "trustee_user": { "id": "svc" } });
    double.says("trust", trust);
    let mut application = mock::token(alice, mock::LATE);
    application["methods"] = json!(["application_credential"]);
    application["application_credential"] = json!({ "id": "c1", "name": "ci", "restricted": true });
    double.says("application", application);
    let keystone = Keystone::new(double.session(Limits::default()), KeystoneSettings::default(), Arc::new(OsWallClock));
    Callers {
        identity: Identity::Keystone(Arc::new(keystone)),
        tokens: CALLERS.iter().map(|caller| (*caller != "none").then(|| (*caller).to_owned())).collect(),
        project: "home".to_owned(),
        _double: Some(double),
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
            "application" => Some(token(&people.application(cloud, &member, json!({ "name": "ci" })).await).await),
            "system" => Some(token(&cloud.admin(Scope::System)).await),
            "domain" => Some(token(&cloud.admin(Scope::Domain(DomainRef::Id("default".to_owned())))).await),
            who => Some(token(&of(who)).await),
        });
    }
    let left = Duration::try_from(ends.duration_since(now())).unwrap_or_default();
    tokio::time::sleep(left + Duration::from_secs(1)).await;
    Callers { identity: people.identity(cloud, Duration::from_secs(60)), tokens, project: people.alpha, _double: None }
}
