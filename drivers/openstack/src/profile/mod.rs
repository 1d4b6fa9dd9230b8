//! How a person reaches a cloud: an entry of `clouds.yaml`, or the `OS_*` variables of an openrc file, as openstacksdk reads them.
//!
//! Both are the same flat options (`OS_AUTH_URL` is `auth_url`). A cloud that is named takes none from the variables, so that a password meant
//! for one cloud is never sent to another.
//!
//! Absent on purpose: vendors' profiles, federated log-ins (a token that they gave will do), and `verify: false`.

mod file;

use std::{collections::BTreeMap, sync::Arc};

use crate::{Credentials, Error, Interface, Limits, Realm, Scope, Secret, Session, User, Wire};

/// The variables of a process, by name.
pub type Environment = BTreeMap<String, String>;

/// The options of one cloud. `Debug` shows their names only.
#[derive(Debug)]
pub struct Profile {
    /// Its name in `clouds.yaml`; `None`: it is made of variables.
    cloud: Option<String>,
    options: BTreeMap<String, Secret>,
}

impl Profile {
    /// The cloud of this name, else that of `OS_CLOUD`, else that of `OS_AUTH_URL`; `None` where nothing names one.
    ///
    /// # Errors
    /// [`Error::Settings`] if there is no `clouds.yaml`, if it cannot be read, or has no such cloud.
    pub fn find(name: Option<&str>, environment: &Environment) -> Result<Option<Self>, Error> {
        let options = environment.iter().filter_map(|(name, value)| Some((name.strip_prefix("OS_")?.to_lowercase(), Secret::new(value))));
        let variables = Self { cloud: None, options: options.collect() };
        match name.or(variables.get("cloud")) {
            Some(name) => Ok(Some(Self { cloud: Some(name.to_owned()), options: file::options(name, environment)? })),
            None => Ok(variables.get("auth_url").is_some().then_some(variables)),
        }
    }

    /// A session that has asked for nothing yet.
    ///
    /// # Errors
    /// [`Error::Settings`], which names the option that is missing or wrong.
    pub fn session(&self, limits: Limits) -> Result<Session, Error> {
        let read = |path| std::fs::read(path).map_err(|error| self.wrong("cacert", &format!("names {path}: {error}")));
        let authorities = self.get("cacert").map(read).transpose()?;
        let interface = self.get("interface").or(self.get("endpoint_type")).map(str::parse::<Interface>).transpose();
        let interface = interface.map_err(|reason| self.wrong("interface", &format!("is wrong: {reason}")))?.unwrap_or_default();
        let session = Session::new(self.need("auth_url")?, self.credentials()?, Arc::new(Wire::new(limits, authorities.as_deref())?));
        Ok(session.at(interface, self.get("region_name").map(str::to_owned)))
    }

    fn credentials(&self) -> Result<Credentials, Error> {
        let secret = |option| self.need(option).map(Secret::new);
        match self.auth_type() {
            "password" => Ok(Credentials::Password { user: self.user()?, password: secret("password")?, scope: self.scope() }),
            "token" => Ok(Credentials::Token { token: secret("token")?, scope: self.scope() }),
            "applicationcredential" => {
                let id = self.need("application_credential_id")?.to_owned();
                Ok(Credentials::Application { id, secret: secret("application_credential_secret")? })
            }
            _ => Err(self.wrong("auth_type", "must be password, token or v3applicationcredential; `openstack token issue` gives a token")),
        }
    }

    /// Without its version; where it is not said, by the secret that is there.
    fn auth_type(&self) -> &str {
        match self.get("auth_type") {
            Some(said) => said.trim_start_matches("v3"),
            None if self.get("application_credential_secret").is_some() => "applicationcredential",
            None if self.get("token").is_some() => "token",
            None => "password",
        }
    }

    fn user(&self) -> Result<User, Error> {
        match self.get("user_id") {
            Some(id) => Ok(User::Id(id.to_owned())),
            None => Ok(User::Name { name: self.need("username")?.to_owned(), domain: self.domain_of("user_domain") }),
        }
    }

    fn scope(&self) -> Scope {
        let either = |new, old| self.get(new).or(self.get(old)).map(str::to_owned);
        let named = |name| Scope::ProjectNamed { name, domain: self.domain_of("project_domain") };
        (self.get("trust_id").map(|id| Scope::Trust(id.to_owned())))
            .or_else(|| self.get("system_scope").map(|_| Scope::System))
            .or_else(|| either("project_id", "tenant_id").map(Scope::Project))
            .or_else(|| either("project_name", "tenant_name").map(named))
            .or_else(|| self.realm("domain").map(Scope::Domain))
            .unwrap_or(Scope::None)
    }

    /// In which a user or a project is named.
    fn domain_of(&self, stem: &str) -> Realm {
        let said = [stem, "domain", "default_domain"].into_iter().find_map(|stem| self.realm(stem));
        said.unwrap_or_else(|| Realm::Id(self.get("default_domain").unwrap_or("default").to_owned()))
    }

    fn realm(&self, stem: &str) -> Option<Realm> {
        let by = |way| self.get(&format!("{stem}_{way}")).map(str::to_owned);
        by("id").map(Realm::Id).or_else(|| by("name").map(Realm::Name))
    }

    /// Openrc files leave empty what they do not mean.
    fn get(&self, option: &str) -> Option<&str> {
        self.options.get(option).map(Secret::expose).filter(|value| !value.is_empty())
    }

    fn need(&self, option: &str) -> Result<&str, Error> {
        self.get(option).ok_or_else(|| self.wrong(option, "is missing"))
    }

    /// Names the option as its user has to write it.
    fn wrong(&self, option: &str, how: &str) -> Error {
        Error::Settings(match &self.cloud {
            Some(cloud) => format!("clouds.yaml: {option} of the cloud {cloud} {how}"),
            None => format!("OS_{} {how}", option.to_uppercase()),
        })
    }
}

#[cfg(test)]
mod tests;
