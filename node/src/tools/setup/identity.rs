//! The service user, the domain for trustees, and their roles.

use std::sync::Arc;

use http::Method;
use input::percent::encoded;
use openstack_client::{Credentials, DomainRef, HttpTransport, Limits, Scope, Secret, Session, Target, User};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Run, choices, failed, site, usage};
use crate::Error;

const DEFAULT_DOMAIN: &str = "default";
const PROJECT: &str = "service";
pub(super) const TRUSTEE_ADMIN: &str = "trustee_admin";

/// A Keystone object. In a plan, one that does not exist yet has no ID.
#[derive(Clone, Debug)]
struct Entity {
    name: String,
    id: Option<String>,
}

/// Where a role applies.
#[derive(Clone, Copy, Debug)]
enum Place<'a> {
    Project(&'a Entity),
    Domain(&'a Entity),
    ProjectsOf(&'a Entity),
}

/// An object in one of Keystone's lists. Only an endpoint has an interface and a URL.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Listed {
    pub(super) id: String,
    pub(super) interface: String,
    pub(super) url: String,
}

impl Run<'_> {
    /// Lists Keystone's objects of one kind whose fields have these values.
    pub(super) async fn list(&self, kind: &str, fields: &[(&str, &str)]) -> Result<Vec<Listed>, Error> {
        let query =
            Vec::from_iter(fields.iter().map(|(name, value)| format!("{name}={}", encoded(value)))).join("&");
        let mut body: Value =
            self.setup.session.get(Target::KEYSTONE, &format!("/{kind}s?{query}")).await.map_err(failed)?;
        serde_json::from_value(body[format!("{kind}s")].take())
            .map_err(|_| Error::Refused(format!("Keystone sent no list of {kind}s")))
    }

    /// Creates an object in Keystone, and returns its ID.
    pub(super) async fn create(&self, kind: &str, fields: Value) -> Result<String, Error> {
        let response = self
            .setup
            .session
            .call(Target::KEYSTONE, Method::POST, &format!("/{kind}s"), Some(&json!({kind: fields})))
            .await;
        let body: Value = serde_json::from_slice(&response.map_err(failed)?.body).unwrap_or_default();
        body[kind]["id"]
            .as_str()
            .map(str::to_owned)
            .ok_or_else(|| Error::Refused(format!("Keystone sent no ID of the {kind}")))
    }

    async fn find(&self, kind: &str, name: &str, domain: Option<&Entity>) -> Result<Entity, Error> {
        let found = match domain.map(|domain| domain.id.as_deref()) {
            None => self.list(kind, &[("name", name)]).await?,
            Some(Some(domain)) => self.list(kind, &[("name", name), ("domain_id", domain)]).await?,
            Some(None) => Vec::new(),
        };
        Ok(Entity { name: name.to_owned(), id: found.first().map(|object| object.id.clone()) })
    }

    async fn provide(&self, kind: &str, name: &str, domain: Option<&Entity>) -> Result<Entity, Error> {
        let mut entity = self.find(kind, name, domain).await?;
        if entity.id.is_none() {
            let mut fields = json!({"name": name});
            if let Some(domain) = domain {
                fields["domain_id"] = json!(domain.id);
            }
            entity.id = self.act(format!("create the {kind} {name}"), self.create(kind, fields)).await?;
        }
        Ok(entity)
    }

    async fn existing(&self, kind: &str, name: &str) -> Result<Entity, Error> {
        let found = self.find(kind, name, None).await?;
        if found.id.is_none() {
            return Err(usage(format!("Keystone has no {kind} {name}")));
        }
        Ok(found)
    }

    pub(super) async fn create_accounts(&self) -> Result<(), Error> {
        let name = &self.decisions.user;
        let default =
            Entity { name: self.survey.default_domain.clone(), id: Some(DEFAULT_DOMAIN.to_owned()) };
        let project = self.provide("project", PROJECT, Some(&default)).await?;
        let user = self.provide_user(name, &default, site::SERVICE_PASSWORD).await?;
        let member = self.existing("role", "member").await?;
        let service = self.provide("role", "service", None).await?;
        for role in [&service, &member] {
            self.grant(&user, role, Place::Project(&project)).await?;
        }
        // Octavia has needed it only up to 2024.2.
        let for_octavia = self.find("role", "load-balancer_member", None).await?;
        let mut tenants = Vec::new();
        for domain in &self.decisions.domains {
            match self.existing("domain", domain).await {
                Err(Error::Config(missing)) if !self.setup.given.domains.contains(domain) => {
                    self.note(format!("{missing} any more; remove it from {}", choices::FILE));
                }
                found => tenants.push(found?),
            }
        }
        for domain in &tenants {
            self.grant(&user, &member, Place::ProjectsOf(domain)).await?;
            if self.survey.has_octavia && for_octavia.id.is_some() {
                self.grant(&user, &for_octavia, Place::ProjectsOf(domain)).await?;
            }
        }
        let trustees = self.provide("domain", name, None).await?;
        if tenants.iter().chain([&default]).any(|domain| domain.id == trustees.id) {
            return Err(usage(format!(
                "the domain {name} has tenants, so it cannot hold the trustees; choose another name with \
                 --user"
            )));
        }
        let admin = self.provide_user(TRUSTEE_ADMIN, &trustees, site::TRUSTEE_PASSWORD).await?;
        self.grant(&admin, &self.existing("role", "admin").await?, Place::Domain(&trustees)).await
    }

    async fn provide_user(&self, name: &str, domain: &Entity, file: &str) -> Result<Entity, Error> {
        let mut user = self.find("user", name, Some(domain)).await?;
        let path = self.setup.directory.join(file);
        let password =
            || Ok::<_, Error>(input::read(&path).map_err(usage)?.trim_end_matches(['\r', '\n']).to_owned());
        let Some(id) = &user.id else {
            self.write_new(file, || {
                secrets::Secret::password()
                    .map(|secret| secret.text().unwrap_or_default().to_owned())
                    .map_err(usage)
            })
            .await?;
            let create = async {
                self.create("user", json!({"name": name, "domain_id": domain.id, "password": password()?}))
                    .await
            };
            user.id =
                self.act(format!("create the user {name} in the domain {}", domain.name), create).await?;
            return Ok(user);
        };
        // A new password would lock out the members of another site.
        let exists = format!("the domain {} has a user {name} already", domain.name);
        let file = path.display();
        if !path.exists() {
            return Err(usage(format!(
                "{exists}. If its members still run, restore {file} and the rest of their directory; for a \
                 second installation, choose another name with --user"
            )));
        }
        let credentials = Credentials::Password {
            user: User::Name {
                name: name.to_owned(),
                domain: DomainRef::Id(domain.id.clone().unwrap_or_default()),
            },
            password: Secret::new(password()?),
            scope: Scope::None,
        };
        let transport =
            HttpTransport::new(Limits::default(), self.setup.cloud_authorities.as_deref().map(str::as_bytes))
                .map_err(failed)?;
        let login = Session::new(&self.survey.auth_url, credentials, Arc::new(transport)).granted().await;
        let fix = format!("to restore it, run: openstack user set --enable --password-prompt {id}");
        login.map_err(|error| {
            Error::Refused(format!(
                "{exists}, and its login with the password in {file} failed: {error}; {fix}"
            ))
        })?;
        Ok(user)
    }

    async fn grant(&self, user: &Entity, role: &Entity, place: Place<'_>) -> Result<(), Error> {
        let (target, start, end, words) = match place {
            Place::Project(project) => (project, "/projects", "", "in the project"),
            Place::Domain(domain) => (domain, "/domains", "", "on the domain"),
            Place::ProjectsOf(domain) => {
                (domain, "/OS-INHERIT/domains", "/inherited_to_projects", "in all projects of the domain")
            }
        };
        let ids = [target, user, role].map(|entity| entity.id.as_deref().map(encoded));
        let path = if let [Some(target), Some(user), Some(role)] = ids {
            format!("{start}/{target}/users/{user}/roles/{role}{end}")
        } else {
            String::new()
        };
        let call = async |method| self.setup.session.call(Target::KEYSTONE, method, &path, None).await;
        if !path.is_empty() {
            match call(Method::GET).await {
                Err(error) if error.status() == Some(404) => {}
                result => return result.map(drop).map_err(failed),
            }
        }
        let action = format!("give {} the role {} {words} {}", user.name, role.name, target.name);
        self.act(action, async { call(Method::PUT).await.map_err(failed) }).await.map(drop)
    }
}
