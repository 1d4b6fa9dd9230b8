//! A real Keystone (`cargo xtask keystone up`): a project and a user for the loads, and their tokens.

use std::time::Duration;

use reqwest::{Client, Method, Response};
use serde_json::{Value, json};

use crate::Result;

/// The variables with Keystone's URL and administrator password, as in the tests.
const URL: &str = "JEROBOAM_TEST_KEYSTONE";
const PASSWORD: &str = "JEROBOAM_TEST_KEYSTONE_PASSWORD";
/// The password of the loads' user.
const USERS: &str = "only-for-loads";

/// Keystone with a project and a member of it.
pub(super) struct Keystone {
    client: Client,
    url: String,
    password: String,
    /// The unique name of the project and the user.
    name: String,
}

impl Keystone {
    /// Creates the project and the user.
    pub(super) async fn prepare() -> Result<Self> {
        let told = |name: &str| {
            std::env::var(name)
                .map_err(|_| format!("{name} is not set; `cargo xtask bench peer` starts a Keystone"))
        };
        let client = Client::builder().no_proxy().timeout(Duration::from_secs(60)).build()?;
        let name = format!("bench-{:016x}", rand::random::<u64>());
        let keystone = Self { client, url: told(URL)?, password: told(PASSWORD)?, name };
        let admin = keystone.authenticate("admin", &keystone.password, "admin").await?;
        let project =
            keystone.make(&admin, "project", json!({"name": keystone.name, "domain_id": "default"})).await?;
        let user = keystone
            .make(&admin, "user", json!({"name": keystone.name, "password": USERS, "domain_id": "default"}))
            .await?;
        let roles = keystone.ask(&admin, Method::GET, "/roles?name=member", None).await?;
        let roles: Value = roles.json().await?;
        let role =
            roles.pointer("/roles/0/id").and_then(Value::as_str).ok_or("Keystone has no role member")?;
        keystone
            .ask(&admin, Method::PUT, &format!("/projects/{project}/users/{user}/roles/{role}"), None)
            .await?;
        Ok(keystone)
    }

    /// Returns the URL, including the version.
    pub(super) fn url(&self) -> &str {
        &self.url
    }

    /// Returns the administrator's password.
    pub(super) fn password(&self) -> &str {
        &self.password
    }

    /// Issues a new project-scoped token for the user.
    pub(super) async fn token(&self) -> Result<String> {
        self.authenticate(&self.name, USERS, &self.name).await
    }

    async fn authenticate(&self, user: &str, password: &str, project: &str) -> Result<String> {
        let domain = json!({"id": "default"});
        let body = json!({"auth": {
            "identity": {
                "methods": ["password"],
                "password": {"user": {"name": user, "password": password, "domain": domain}},
            },
            "scope": {"project": {"name": project, "domain": domain}},
        }});
        let answer = self
            .client
            .post(format!("{}/auth/tokens", self.url))
            .json(&body)
            .send()
            .await?
            .error_for_status()?;
        let token = answer.headers().get("x-subject-token").ok_or("Keystone's response has no token")?;
        Ok(token.to_str()?.to_owned())
    }

    async fn ask(&self, token: &str, method: Method, path: &str, body: Option<Value>) -> Result<Response> {
        let mut request =
            self.client.request(method, format!("{}{path}", self.url)).header("x-auth-token", token);
        if let Some(body) = body {
            request = request.json(&body);
        }
        Ok(request.send().await?.error_for_status()?)
    }

    /// Creates a resource and returns its id.
    async fn make(&self, token: &str, kind: &str, fields: Value) -> Result<String> {
        let answer =
            self.ask(token, Method::POST, &format!("/{kind}s"), Some(json!({ kind: fields }))).await?;
        let made: Value = answer.json().await?;
        let id = made.pointer(&format!("/{kind}/id")).and_then(Value::as_str);
        Ok(id.ok_or_else(|| format!("Keystone's new {kind} has no id"))?.to_owned())
    }
}
