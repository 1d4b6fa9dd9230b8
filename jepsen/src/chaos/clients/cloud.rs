//! Creates the projects, users and catalog entries for a run in a real Keystone.
//!
//! Nothing is cleaned up. Each run has its own names and region, so runs that share a Keystone do not
//! interfere.

use std::{collections::BTreeMap, path::Path, time::Duration};

use reqwest::Method;
use serde_json::{Value, json};

use super::client::ours;
use crate::{
    Error, RandomSource, Wait,
    chaos::openstack::{IDENTITY, Session},
    process::{Program, free_port},
    rest::cluster::text,
};

/// The password of all users created here.
const PASSWORD: &str = "only-for-tests";
/// Time limit for the Keystone v2.0 proxy to start.
const START: Duration = Duration::from_secs(20);
/// The service's catalog types: that of 2015, that used since 2016, and the official one.
const TYPES: [&str; 3] = ["container", "container-infra", "container-infrastructure-management"];

/// A Keystone, entered as its administrator.
#[derive(Debug)]
pub(super) struct Cloud {
    url: String,
    password: String,
    pub(super) admin: Session,
    roles: Vec<Value>,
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
        let url = url.trim_end_matches('/').to_owned();
        let word = format!("clients-{:x}", RandomSource::fresh_seed());
        let admin = Session::open(&url, password, ("admin", "admin")).await?;
        Ok(Self {
            roles: admin.list(IDENTITY, "/roles", "roles").await?,
            url,
            password: password.to_owned(),
            admin,
            word,
        })
    }

    /// Returns the members' Keystone configuration.
    pub(super) fn tuning(&self) -> BTreeMap<String, String> {
        let pairs = [
            ("auth_url", self.url.as_str()),
            ("username", "admin"),
            ("password", self.password.as_str()),
            ("project_name", "admin"),
        ];
        pairs.into_iter().map(|(key, value)| (format!("keystone.{key}"), value.to_owned())).collect()
    }

    /// Registers the service in the catalog under every type that clients look up.
    pub(super) async fn publish(&self, front: &str) -> Result<(), Error> {
        self.admin.create(IDENTITY, "region", json!({"id": self.word})).await?;
        for kind in TYPES {
            let service =
                match self.admin.list(IDENTITY, &format!("/services?type={kind}"), "services").await?.first()
                {
                    Some(known) => text(known, "id").to_owned(),
                    None => {
                        self.admin.create(IDENTITY, "service", json!({"type": kind, "name": kind})).await?
                    }
                };
            let endpoint = json!({
                "service_id": service,
                "interface": "public",
                "url": format!("{front}/v1"),
                "region_id": self.word,
            });
            self.admin.create(IDENTITY, "endpoint", endpoint).await?;
        }
        Ok(())
    }

    /// Creates a project for a client, with a member and an administrator.
    pub(super) async fn project(&self, client: &str) -> Result<Project, Error> {
        let name = format!("{}-{client}", self.word);
        let id =
            self.admin.create(IDENTITY, "project", json!({"name": name, "domain_id": "default"})).await?;
        for role in ["member", "admin"] {
            let user = json!({"name": user(&name, role), "password": PASSWORD, "domain_id": "default"});
            let user = self.admin.create(IDENTITY, "user", user).await?;
            let held = self.roles.iter().find(|held| held["name"] == role);
            let held = text(held.ok_or_else(|| Error::Setup(format!("Keystone has no role {role}")))?, "id");
            self.admin
                .must(Method::PUT, IDENTITY, &format!("/projects/{id}/users/{user}/roles/{held}"), None)
                .await?;
        }
        let token = Session::open(&self.url, PASSWORD, (&user(&name, "member"), &name)).await?.token;
        Ok(Project { id, name, token })
    }

    /// Returns the environment of the user with this role. `doorway` is the address of the Keystone v2.0
    /// proxy.
    pub(super) fn environment(
        &self,
        project: &Project,
        role: &str,
        doorway: Option<&str>,
    ) -> Vec<(&'static str, String)> {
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
        let arguments =
            vec![ours("keystone_v2.py").display().to_string(), port.to_string(), self.url.clone()];
        let mut program =
            Program::new("keystone-v2", Path::new("python3"), arguments, directory.join("keystone-v2.log"));
        program.start()?;
        let url = format!("http://127.0.0.1:{port}/v2.0");
        let up = async || {
            Ok(self.admin.http.get(&url).send().await.is_ok() || program.unexpected_exit().is_some())
        };
        if !Wait::every_ms(100, START).holds(up).await? || program.unexpected_exit().is_some() {
            return Err(Error::Setup(format!(
                "the Keystone proxy does not respond: {}",
                program.last_line()
            )));
        }
        Ok((program, url))
    }
}

/// Returns the name of the user with a role in a project.
fn user(project: &str, role: &str) -> String {
    format!("{project}-{role}")
}
