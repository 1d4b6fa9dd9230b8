//! The service user, the domain for trustees, and their roles.

use std::sync::Arc;

use http::Method;
use input::percent::encoded;
use openstack_client::{
    Credentials, DomainRef, HttpTransport, Limits, Scope, Secret, Session, Target, User, users,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Run, choices,
    domains::{Domains, MAX_DOMAINS},
    failed, report, site, usage,
};
use crate::Error;

const DEFAULT_DOMAIN: &str = "default";
const PROJECT: &str = "service";
pub(super) const TRUSTEE_ADMIN: &str = "trustee_admin";

/// A Keystone object. In a plan, one that does not exist yet has no ID.
#[derive(Clone, Debug)]
pub(super) struct Entity {
    pub(super) name: String,
    pub(super) id: Option<String>,
    is_disabled: bool,
}

impl Entity {
    fn new(name: &str, found: Option<&Listed>) -> Self {
        Self {
            name: name.to_owned(),
            id: found.map(|listed| listed.id.clone()),
            is_disabled: found.is_some_and(|listed| listed.enabled == Some(false)),
        }
    }

    /// An administrator has disabled it on purpose, so the setup does not enable it.
    fn require_enabled(&self, kind: &str) -> Result<(), Error> {
        match &self.id {
            Some(id) if self.is_disabled => Err(Error::Refused(format!(
                "the {kind} {} is disabled; to enable it, run: openstack {kind} set --enable {id}",
                self.name
            ))),
            _ => Ok(()),
        }
    }
}

/// The members' user, and its project.
pub(super) struct Account {
    pub(super) user: Entity,
    pub(super) project: Entity,
}

/// Where a role applies.
#[derive(Clone, Copy, Debug)]
enum Place<'a> {
    Project(&'a Entity),
    Domain(&'a Entity),
    ProjectsOf(&'a Entity),
}

/// An object in one of Keystone's lists. Only an endpoint has an interface and a URL, and only a credential
/// has a blob.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Listed {
    pub(super) id: String,
    name: String,
    enabled: Option<bool>,
    pub(super) interface: String,
    pub(super) url: String,
    pub(super) blob: String,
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
        if kind == "role" {
            // Policies ignore the case of a role's name, but Keystone's filter may not.
            let found =
                self.list(kind, &[]).await?.into_iter().find(|role| role.name.eq_ignore_ascii_case(name));
            let name = found.as_ref().map_or(name, |role| &role.name);
            return Ok(Entity::new(name, found.as_ref()));
        }
        let found = match domain.map(|domain| domain.id.as_deref()) {
            None => self.list(kind, &[("name", name)]).await?,
            Some(Some(domain)) => self.list(kind, &[("name", name), ("domain_id", domain)]).await?,
            Some(None) => Vec::new(),
        };
        Ok(Entity::new(name, found.first()))
    }

    async fn provide(&self, kind: &str, name: &str, domain: Option<&Entity>) -> Result<Entity, Error> {
        let mut entity = self.find(kind, name, domain).await?;
        entity.require_enabled(kind)?;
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

    /// Returns the domain of the service user and its project.
    pub(super) async fn home_domain(&self, given: Option<&str>) -> Result<Entity, Error> {
        let Some(name) = given else {
            let name = self.survey.default_domain.clone();
            return Ok(Entity { name, id: Some(DEFAULT_DOMAIN.to_owned()), is_disabled: false });
        };
        let domain = self.existing("domain", name).await?;
        domain.require_enabled("domain")?;
        Ok(domain)
    }

    pub(super) async fn create_accounts(&self, home: &Entity) -> Result<Account, Error> {
        let name = &self.decisions.user;
        let project = self.provide("project", PROJECT, Some(home)).await?;
        let user = self.provide_user(name, home, site::SERVICE_PASSWORD).await?;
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
        self.note_other_domains(&user, &member).await?;
        if self.survey.has_octavia && for_octavia.id.is_some() {
            self.note(format!(
                "the cloud has the role {0}; if Octavia's policy demands it, a cluster's Services get load \
                 balancers only if its creator has it: openstack role add --user USER --project PROJECT {0}",
                for_octavia.name
            ));
        }
        let trustees = self.provide("domain", name, None).await?;
        let has_tenants = trustees.id.as_deref() == Some(DEFAULT_DOMAIN)
            || tenants.iter().chain([home]).any(|domain| domain.id == trustees.id);
        if has_tenants {
            return Err(usage(format!(
                "the domain {name} has tenants, so it cannot hold the trustees; choose another name with \
                 --user"
            )));
        }
        let admin = self.provide_user(TRUSTEE_ADMIN, &trustees, site::TRUSTEE_PASSWORD).await?;
        self.let_manage(&admin, &trustees).await?;
        Ok(Account { user, project })
    }

    async fn note_other_domains(&self, user: &Entity, member: &Entity) -> Result<(), Error> {
        let Domains { with_tenants, unread } = &self.survey.domains;
        for name in with_tenants.iter().chain([&self.survey.default_domain]) {
            if self.decisions.domains.iter().any(|served| served.eq_ignore_ascii_case(name)) {
                continue;
            }
            // The domain may have been renamed, or an operator may have granted the role.
            let domain = self.find("domain", name, None).await?;
            if !self.is_granted(user, member, Place::ProjectsOf(&domain)).await? {
                let option = report::quoted(name);
                self.note(format!(
                    "the projects of the domain {name} cannot have clusters; add --domain {option}"
                ));
            }
        }
        if *unread > 0 {
            self.note(format!(
                "only {MAX_DOMAINS} domains were searched for tenants; name those of the other {unread} with --domain"
            ));
        }
        Ok(())
    }

    /// Gives a user the weakest role with which it can manage the users of its domain. By Keystone's default
    /// policy, `admin` on any domain can manage the whole cloud, and `manager` works from 2024.2 on.
    async fn let_manage(&self, user: &Entity, domain: &Entity) -> Result<(), Error> {
        let place = Place::Domain(domain);
        let admin = self.existing("role", "admin").await?;
        if self.is_granted(user, &admin, place).await? {
            return Ok(());
        }
        let manager = self.find("role", "manager", None).await?;
        if manager.id.is_some() {
            if self.is_plan && !self.is_granted(user, &manager, place).await? {
                self.note(format!(
                    "{} also gets the role admin, with which it can manage the whole cloud, if Keystone's \
                     policy does not let a manager create users, as before 2024.2",
                    user.name
                ));
                return self.grant(user, &manager, place).await;
            }
            self.grant(user, &manager, place).await?;
            if self.may_manage(user, domain).await? {
                return Ok(());
            }
        }
        self.note(format!(
            "{} needs the role admin on this Keystone, and can manage the whole cloud with it",
            user.name
        ));
        self.grant(user, &admin, place).await
    }

    /// Tries a change of the user itself that has no effect.
    async fn may_manage(&self, user: &Entity, domain: &Entity) -> Result<bool, Error> {
        let scope = Scope::Domain(DomainRef::Id(domain.id.clone().unwrap_or_default()));
        let session = self.session_of(&user.name, domain, site::TRUSTEE_PASSWORD, scope)?;
        let path = format!("/users/{}", encoded(user.id.as_deref().unwrap_or_default()));
        match session
            .call(Target::KEYSTONE, Method::PATCH, &path, Some(&json!({"user": {"options": {}}})))
            .await
        {
            Ok(_) => Ok(true),
            Err(error) if error.status() == Some(403) => Ok(false),
            // The real run exempts the user before it asks.
            Err(error) if self.is_plan && has_expired(&error) => Ok(true),
            Err(error) => Err(failed(error)),
        }
    }

    pub(super) fn password(&self, file: &str) -> Result<String, Error> {
        // As the members read it.
        let password = input::read_password(&self.setup.directory.join(file)).map_err(usage)?;
        Ok(password.to_string())
    }

    fn session_of(&self, name: &str, domain: &Entity, file: &str, scope: Scope) -> Result<Session, Error> {
        let user = User::Name {
            name: name.to_owned(),
            domain: DomainRef::Id(domain.id.clone().unwrap_or_default()),
        };
        let credentials = Credentials::Password { user, password: Secret::new(self.password(file)?), scope };
        let authorities = self.setup.cloud_authorities.as_deref().map(str::as_bytes);
        let transport = HttpTransport::new(Limits::default(), authorities).map_err(failed)?;
        Ok(Session::new(&self.survey.auth_url, credentials, Arc::new(transport)))
    }

    async fn provide_user(&self, name: &str, domain: &Entity, file: &str) -> Result<Entity, Error> {
        let mut user = self.find("user", name, Some(domain)).await?;
        user.require_enabled("user")?;
        let path = self.setup.directory.join(file);
        let Some(id) = &user.id else {
            self.write_new(file, super::new_password).await?;
            let create = async {
                let fields = json!({"name": name, "domain_id": domain.id, "password": self.password(file)?});
                match users::create(&self.setup.session, fields).await {
                    Ok(created) => Ok(created.id),
                    Err(error) if error.status() == Some(403) => Err(Error::Refused(format!(
                        "{error}; if that domain is a read-only directory, begin again with --user-domain and a new --dir"
                    ))),
                    Err(error) => Err(failed(error)),
                }
            };
            user.id =
                self.act(format!("create the user {name} in the domain {}", domain.name), create).await?;
            return Ok(user);
        };
        // A new password would lock out the members of another site.
        let exists = format!("the domain {} has a user {name} already", domain.name);
        let shown = path.display();
        if !path.exists() {
            return Err(usage(format!(
                "{exists}. If its members still run, restore {shown} and the rest of their directory; for a \
                 second installation, choose another name with --user"
            )));
        }
        let record = users::show(&self.setup.session, id).await.map_err(failed)?;
        let unexempt = record.filter(|record| !record.open_exemptions().is_empty());
        match self.session_of(name, domain, file, Scope::None)?.granted().await {
            Ok(_) => {}
            // Keystone says so only for the right password, which the exemption makes valid again.
            Err(error) if unexempt.is_some() && has_expired(&error) => {}
            Err(error) => {
                return Err(Error::Refused(format!(
                    "{exists}, and its login with the password in {shown} failed: {error}; to restore it, run: \
                     openstack user set --enable --password-prompt {id}"
                )));
            }
        }
        if let Some(record) = unexempt {
            let exempt = async { users::exempt(&self.setup.session, &record).await.map_err(failed) };
            self.act(format!("exempt {name} from password expiry and lockout"), exempt).await?;
        }
        Ok(user)
    }

    async fn is_granted(&self, user: &Entity, role: &Entity, place: Place<'_>) -> Result<bool, Error> {
        let Some(path) = place.path(user, role) else { return Ok(false) };
        match self.setup.session.call(Target::KEYSTONE, Method::GET, &path, None).await {
            Err(error) if error.status() == Some(404) => Ok(false),
            result => result.map(|_| true).map_err(failed),
        }
    }

    async fn grant(&self, user: &Entity, role: &Entity, place: Place<'_>) -> Result<(), Error> {
        if self.is_granted(user, role, place).await? {
            return Ok(());
        }
        let path = place.path(user, role).unwrap_or_default();
        let put = async {
            self.setup.session.call(Target::KEYSTONE, Method::PUT, &path, None).await.map_err(failed)
        };
        self.act(format!("give {} the role {} {}", user.name, role.name, place.words()), put).await.map(drop)
    }
}

impl Place<'_> {
    fn words(self) -> String {
        match self {
            Self::Project(project) => format!("in the project {}", project.name),
            Self::Domain(domain) => format!("on the domain {}", domain.name),
            Self::ProjectsOf(domain) => format!("in all projects of the domain {}", domain.name),
        }
    }

    /// Returns the path of an assignment; `None` in a plan, while a part of it does not exist.
    fn path(self, user: &Entity, role: &Entity) -> Option<String> {
        let (target, start, end) = match self {
            Self::Project(project) => (project, "/projects", ""),
            Self::Domain(domain) => (domain, "/domains", ""),
            Self::ProjectsOf(domain) => (domain, "/OS-INHERIT/domains", "/inherited_to_projects"),
        };
        let [target, user, role] = [target, user, role].map(|entity| entity.id.as_deref().map(encoded));
        Some(format!("{start}/{}/users/{}/roles/{}{end}", target?, user?, role?))
    }
}

fn has_expired(error: &openstack_client::Error) -> bool {
    matches!(error, openstack_client::Error::Credentials(message) if message.contains("password is expired"))
}
