//! Creates the projects, users and catalog entries for a run in a real Keystone.
//!
//! Nothing is cleaned up. Each run has its own names and region, so runs that share a Keystone do not interfere.

use std::{collections::BTreeMap, path::Path, time::Duration};

use reqwest::{Client as Http, Method};
use serde_json::{Value, json};

use super::client::ours;
use crate::{
    Error, RandomSource, Wait,
    process::{Program, free_port},
};

/// The password of all users created here.
const PASSWORD: &str = "only-for-tests";
/// Time limit for one request to Keystone, which serves one at a time.
const LIMIT: Duration = Duration::from_secs(60);
/// Time limit for the Keystone v2.0 proxy to start.
const START: Duration = Duration::from_secs(20);
/// The service's catalog types: that of 2015, that used since 2016, and the official one.
const TYPES: [&str; 3] = ["container", "container-infra", "container-infrastructure-management"];

/// A Keystone, entered as its administrator.
#[derive(Debug)]
pub(super) struct Cloud {
    url: String,
    password: String,
    http: Http,
    token: String,
    roles: BTreeMap<String, String>,
    /// The unique name of this run.
    word: String,
}

/// A project with one user per role.
#[derive(Clone, Debug)]
pub(super) struct Project {
    /// The project id.
    pub(super) id: String,
    name: String,
    /// A token of its member.
    pub(super) token: String,
}

impl Cloud {
    /// Enters.
    pub(super) async fn enter(url: &str, password: &str) -> Result<Self, Error> {
        let http = Http::builder()
            .no_proxy()
            .timeout(LIMIT)
            .build()
            .map_err(|error| Error::Setup(format!("failed to build the HTTP client: {error}")))?;
        let word = format!("clients-{:x}", RandomSource::fresh_seed());
        let (url, password) = (url.trim_end_matches('/').to_owned(), password.to_owned());
        let mut cloud = Self { url, password, http, token: String::new(), roles: BTreeMap::new(), word };
        cloud.token = cloud.token("admin", &cloud.password, "admin").await?;
        let roles = cloud.ask(Method::GET, "/roles", None).await?;
        for role in roles.get("roles").and_then(Value::as_array).into_iter().flatten() {
            cloud.roles.insert(text(role, "name"), text(role, "id"));
        }
        Ok(cloud)
    }

    /// Returns the administrator's token.
    pub(super) fn administrator(&self) -> &str {
        &self.token
    }

    /// Returns the members' Keystone configuration.
    pub(super) fn tuning(&self) -> BTreeMap<String, String> {
        let pairs =
            [("auth_url", self.url.as_str()), ("username", "admin"), ("password", self.password.as_str()), ("project_name", "admin")];
        pairs.into_iter().map(|(key, value)| (format!("keystone.{key}"), value.to_owned())).collect()
    }

    /// Registers the service in the catalog under every type that clients look up.
    pub(super) async fn publish(&self, front: &str) -> Result<(), Error> {
        self.ask(Method::POST, "/regions", Some(json!({"region": {"id": self.word}}))).await?;
        for kind in TYPES {
            let known = self.ask(Method::GET, &format!("/services?type={kind}"), None).await?;
            let known = known.get("services").and_then(Value::as_array).and_then(|services| services.first()).map(|one| text(one, "id"));
            let service = match known {
                Some(service) => service,
                None => {
                    let made = self.ask(Method::POST, "/services", Some(json!({"service": {"type": kind, "name": kind}}))).await?;
                    inner(&made, "service")
                }
            };
            let endpoint = json!({"service_id": service, "interface": "public", "url": format!("{front}/v1"), "region_id": self.word});
            self.ask(Method::POST, "/endpoints", Some(json!({"endpoint": endpoint}))).await?;
        }
        Ok(())
    }

    /// Creates a project for a client, with a member and an administrator.
    pub(super) async fn project(&self, client: &str) -> Result<Project, Error> {
        let name = format!("{}-{client}", self.word);
        let made = self.ask(Method::POST, "/projects", Some(json!({"project": {"name": name, "domain_id": "default"}}))).await?;
        let id = inner(&made, "project");
        for role in ["member", "admin"] {
            let user = json!({"name": user(&name, role), "password": PASSWORD, "domain_id": "default"});
            let user = inner(&self.ask(Method::POST, "/users", Some(json!({"user": user}))).await?, "user");
            let held = self.roles.get(role).ok_or_else(|| Error::Setup(format!("Keystone has no role {role}")))?;
            self.ask(Method::PUT, &format!("/projects/{id}/users/{user}/roles/{held}"), None).await?;
        }
        let token = self.token(&user(&name, "member"), PASSWORD, &name).await?;
        Ok(Project { id, name, token })
    }

    /// Returns the environment of the user with this role. `doorway` is the address of the Keystone v2.0 proxy.
    pub(super) fn environment(&self, project: &Project, role: &str, doorway: Option<&str>) -> Vec<(&'static str, String)> {
        let mut environment = vec![
            ("OS_AUTH_URL", doorway.unwrap_or(&self.url).to_owned()),
            ("OS_USERNAME", user(&project.name, role)),
            ("OS_PASSWORD", PASSWORD.to_owned()),
            ("OS_TENANT_NAME", project.name.clone()),
            ("OS_REGION_NAME", self.word.clone()),
        ];
        if doorway.is_none() {
            environment.extend([
                ("OS_PROJECT_NAME", project.name.clone()),
                ("OS_USER_DOMAIN_ID", "default".to_owned()),
                ("OS_PROJECT_DOMAIN_ID", "default".to_owned()),
                ("OS_IDENTITY_API_VERSION", "3".to_owned()),
            ]);
        }
        environment
    }

    /// Starts the doorway for clients that only know API v2.0; its address.
    pub(super) async fn doorway(&self, directory: &Path) -> Result<(Program, String), Error> {
        let port = free_port()?;
        let arguments = vec![ours("keystone_v2.py").display().to_string(), port.to_string(), self.url.clone()];
        let mut program = Program::new("keystone-v2", Path::new("python3"), arguments, directory.join("keystone-v2.log"));
        program.start()?;
        let url = format!("http://127.0.0.1:{port}/v2.0");
        let up = async || Ok(self.http.get(&url).send().await.is_ok() || program.unexpected_exit().is_some());
        if !Wait::every_ms(100, START).holds(up).await? || program.unexpected_exit().is_some() {
            return Err(Error::Setup(format!("the Keystone proxy does not respond: {}", program.last_line())));
        }
        Ok((program, url))
    }

    async fn token(&self, name: &str, password: &str, project: &str) -> Result<String, Error> {
        let domain = json!({"id": "default"});
        let user = json!({"name": name, "password": password, "domain": domain});
        let identity = json!({"methods": ["password"], "password": {"user": user}});
        let body = json!({"auth": {"identity": identity, "scope": {"project": {"name": project, "domain": domain}}}});
        let answer = self.http.post(format!("{}/auth/tokens", self.url)).json(&body).send().await.map_err(|error| silent(&error))?;
        let token = answer.headers().get("x-subject-token").and_then(|token| token.to_str().ok()).map(str::to_owned);
        token.ok_or_else(|| Error::Setup(format!("Keystone issued no token for {name}: {}", answer.status())))
    }

    async fn ask(&self, method: Method, path: &str, body: Option<Value>) -> Result<Value, Error> {
        let mut request = self.http.request(method.clone(), format!("{}{path}", self.url)).header("X-Auth-Token", &self.token);
        if let Some(body) = &body {
            request = request.json(body);
        }
        let answer = request.send().await.map_err(|error| silent(&error))?;
        let status = answer.status();
        let bytes = answer.bytes().await.map_err(|error| silent(&error))?;
        if !status.is_success() {
            let words = String::from_utf8_lossy(&bytes).into_owned();
            return Err(Error::Setup(format!("Keystone responded to {method} {path} with {status}: {words}")));
        }
        Ok(serde_json::from_slice(&bytes).unwrap_or(Value::Null))
    }
}

/// Returns the name of the user with a role in a project.
fn user(project: &str, role: &str) -> String {
    format!("{project}-{role}")
}

fn silent(error: &reqwest::Error) -> Error {
    Error::Setup(format!("Keystone request failed: {error}"))
}

fn text(row: &Value, key: &str) -> String {
    row.get(key).and_then(Value::as_str).unwrap_or_default().to_owned()
}

/// Returns the id in a create response.
fn inner(made: &Value, kind: &str) -> String {
    made.get(kind).map(|one| text(one, "id")).unwrap_or_default()
}
