//! Client configuration from `clouds.yaml` or the `OS_*` variables of an openrc file, as openstacksdk reads
//! them.
//!
//! Both are the same flat options (`OS_AUTH_URL` is `auth_url`). As with `openstack`, variables override the
//! options of a named cloud. Unlike there, they are ignored if `OS_AUTH_URL` names another Keystone, so that
//! a password meant for one cloud is never sent to another.
//!
//! Not supported: the vendor profiles built into openstacksdk, prompts, and federated or multi-factor logins
//! (a token from one works).

mod file;

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use input::pem;

use crate::{
    Credentials, DomainRef, Error, HttpTransport, Interface, Limits, Scope, Secret, Session, User,
    transport::TlsOptions,
};

/// The variables of a process, by name.
pub type Environment = BTreeMap<String, String>;

type Options = BTreeMap<String, Secret>;

/// The options of a named cloud that a variable can override.
const OVERRIDABLE: [&str; 27] = [
    "application_credential_id",
    "application_credential_name",
    "application_credential_secret",
    "auth_type",
    "auth_url",
    "cacert",
    "cert",
    "default_domain",
    "default_domain_id",
    "default_domain_name",
    "domain_id",
    "domain_name",
    "endpoint",
    "interface",
    "key",
    "password",
    "project_domain_id",
    "project_domain_name",
    "project_id",
    "project_name",
    "system_scope",
    "token",
    "trust_id",
    "user_domain_id",
    "user_domain_name",
    "user_id",
    "username",
];

/// The current name of a deprecated option.
fn renamed(option: &str) -> Option<String> {
    let name = match option {
        "tenant_id" => "project_id",
        "tenant_name" => "project_name",
        "user_name" => "username",
        "auth_token" => "token",
        "auth_plugin" => "auth_type",
        "cloud" => "profile",
        "url" => "endpoint",
        _ => return option.strip_suffix("endpoint_type").map(|service| format!("{service}interface")),
    };
    Some(name.to_owned())
}

/// Normalizes option names and drops empty values, which openrc files use for "unset".
fn options(pairs: impl IntoIterator<Item = (String, Secret)>) -> Options {
    let mut options = Options::new();
    for (name, value) in pairs.into_iter().filter(|(_, value)| !value.expose().is_empty()) {
        match renamed(&name) {
            Some(name) => drop(options.entry(name).or_insert(value)),
            None => drop(options.insert(name, value)),
        }
    }
    options
}

/// Keystone's URL without a version. Identity v2 was removed in 2018, and v3 accepts the same users in the
/// default domain.
fn unversioned(url: &str) -> &str {
    let url = url.trim().trim_end_matches('/');
    ["/v3", "/v2.0"].into_iter().find_map(|version| url.strip_suffix(version)).unwrap_or(url)
}

/// The options of one cloud. `Debug` shows their names only.
#[derive(Debug)]
pub struct Profile {
    /// Its name in `clouds.yaml`; `None` if it comes from variables.
    cloud: Option<String>,
    options: Options,
    /// The expansion of `~` in paths.
    home: Option<PathBuf>,
}

impl Profile {
    /// Returns the cloud named `name` or `OS_CLOUD`, else the one defined by `OS_AUTH_URL` or by
    /// `OS_ENDPOINT` and `OS_TOKEN`; `None` if none of these is set.
    ///
    /// # Errors
    /// [`Error::Settings`] if there is no `clouds.yaml`, if it cannot be read, or has no such cloud.
    pub fn find(name: Option<&str>, environment: &Environment) -> Result<Option<Self>, Error> {
        // An openrc file with CRLF line endings leaves a CR in every value.
        let pairs = environment
            .iter()
            .filter_map(|(name, value)| Some((name.strip_prefix("OS_")?, value.trim_end_matches('\r'))));
        let options = options(pairs.map(|(name, value)| (name.to_lowercase(), Secret::new(value))));
        let variables = Self { cloud: None, options, home: environment.get("HOME").map(PathBuf::from) };
        let usable = variables.get("auth_url").is_some()
            || (variables.get("endpoint").is_some() && variables.get("token").is_some());
        let name = name
            .or(environment.get("OS_CLOUD").map(|name| name.trim_end_matches('\r')))
            .filter(|name| !name.is_empty());
        // openstacksdk calls the cloud of the variables "envvars".
        let Some(name) = name.filter(|name| !(usable && *name == "envvars")) else {
            return Ok(usable.then_some(variables));
        };
        let mut named = Self {
            cloud: Some(name.to_owned()),
            options: file::cloud(name, environment)?,
            home: variables.home.clone(),
        };
        let other_cloud =
            matches!((variables.auth_url(), named.auth_url()), (Ok(theirs), Ok(ours)) if theirs != ours);
        if !other_cloud {
            named.options.extend(
                variables.options.into_iter().filter(|(name, _)| OVERRIDABLE.contains(&name.as_str())),
            );
        }
        Ok(Some(named))
    }

    /// Creates a session without contacting Keystone.
    ///
    /// # Errors
    /// [`Error::Settings`], which names the option that is missing or wrong.
    pub fn session(&self, limits: Limits) -> Result<Session, Error> {
        self.service_session(limits, &[])
    }

    /// A session for one service, which honours options such as `SERVICE_endpoint_override` under any of the
    /// service's `types`.
    ///
    /// # Errors
    /// As [`Profile::session`].
    pub fn service_session(&self, limits: Limits, types: &[&str]) -> Result<Session, Error> {
        let specific = |option: &str| {
            types.iter().find_map(|kind| self.get(&format!("{}_{option}", kind.replace('-', "_"))))
        };
        let endpoint =
            specific("endpoint_override").or_else(|| specific("endpoint")).map(|url| self.expand(url));
        let transport = Arc::new(self.transport(limits)?);
        if matches!(self.auth_type(), "admin_token" | "token_endpoint") {
            let endpoint = match endpoint {
                Some(endpoint) => endpoint,
                None => self.require("endpoint")?.to_owned(),
            };
            return Ok(Session::with_static_token(&endpoint, Secret::new(self.require("token")?), transport));
        }
        let interface = match specific("interface").or(self.get("interface")) {
            Some(text) => text
                .parse::<Interface>()
                .map_err(|reason| self.option_error("interface", &format!("is wrong: {reason}")))?,
            None => Interface::default(),
        };
        let region = specific("region_name").or(self.get("region_name")).map(str::to_owned);
        let session = Session::new(&format!("{}/v3", self.auth_url()?), self.credentials()?, transport);
        Ok(session.at(interface, region).with_endpoint(endpoint.as_deref()))
    }

    /// Whether `verify: false` or `insecure: true` turns off the verification of server certificates.
    pub fn is_insecure(&self) -> bool {
        // openstacksdk ignores OS_VERIFY=false.
        self.flag("insecure") == Some(true) || (self.cloud.is_some() && self.flag("verify") == Some(false))
    }

    /// Returns the CA certificates that it trusts beside the system's, as PEM.
    ///
    /// # Errors
    /// [`Error::Settings`] if their file cannot be read.
    pub fn authorities(&self) -> Result<Option<String>, Error> {
        // `verify` may also be the path of a CA bundle.
        let bundle = if self.get("cacert").is_none() && self.cloud.is_some() && self.flag("verify").is_none()
        {
            "verify"
        } else {
            "cacert"
        };
        if self.is_insecure() { Ok(None) } else { self.read_pem(bundle, pem::certificates) }
    }

    fn transport(&self, limits: Limits) -> Result<HttpTransport, Error> {
        let insecure = self.is_insecure();
        let authorities = self.authorities()?;
        let mut identity = None;
        if let Some(certificate) = self.read_pem("cert", pem::certificates)? {
            let key = self
                .read_pem(if self.get("key").is_some() { "key" } else { "cert" }, pem::private_key)?
                .unwrap_or_default();
            identity = Some(input::Text::new([key.as_str(), "\n", certificate.as_str()].concat()));
        }
        let authorities = authorities.as_ref().map(String::as_bytes);
        let identity = identity.as_ref().map(|pem| pem.as_bytes());
        HttpTransport::with_tls(limits, &TlsOptions { authorities, identity, insecure })
    }

    fn read_pem<T>(
        &self,
        option: &str,
        convert: fn(&[u8]) -> Result<T, input::Error>,
    ) -> Result<Option<T>, Error> {
        let Some(path) = self.get(option) else { return Ok(None) };
        let path = path
            .strip_prefix("~/")
            .zip(self.home.as_ref())
            .map_or_else(|| path.into(), |(rest, home)| home.join(rest));
        input::read_with(&path, convert)
            .map(Some)
            .map_err(|error| self.option_error(option, &format!("names {error}")))
    }

    /// Returns Keystone's URL without a version.
    fn auth_url(&self) -> Result<String, Error> {
        if let (None, Some(profile), Some(_)) = (self.get("auth_url"), self.get("profile"), &self.cloud) {
            let cause = format!(
                "is missing, and no clouds-public.yaml gives one for the profile {profile}; add auth_url to \
                 the cloud"
            );
            return Err(self.option_error("auth_url", &cause));
        }
        let url = self.expand(unversioned(self.require("auth_url")?));
        if url.contains("{region_name}") {
            return Err(self.option_error("region_name", "is missing, but auth_url contains {region_name}"));
        }
        Ok(url)
    }

    /// Fills in placeholders such as `{region_name}`.
    fn expand(&self, url: &str) -> String {
        let values = ["region_name", "project_id", "project_name"]
            .into_iter()
            .filter_map(|name| Some((name, self.get(name)?)));
        values.fold(url.to_owned(), |url, (name, value)| url.replace(&format!("{{{name}}}"), value))
    }

    fn credentials(&self) -> Result<Credentials, Error> {
        let secret = |option| self.require(option).map(Secret::new);
        match self.auth_type() {
            "password" | "v2password" | "v3password" => Ok(Credentials::Password {
                user: self.user()?,
                password: secret("password")?,
                scope: self.scope(),
            }),
            "token" | "v2token" | "v3token" => {
                Ok(Credentials::Token { token: secret("token")?, scope: self.scope() })
            }
            "applicationcredential" | "v3applicationcredential" => {
                let secret = secret("application_credential_secret")?;
                let has_id = self.get("application_credential_id").is_some();
                match self.get("application_credential_name") {
                    Some(name) if !has_id => Ok(Credentials::NamedApplication {
                        name: name.to_owned(),
                        user: self.user()?,
                        secret,
                    }),
                    _ => Ok(Credentials::Application {
                        id: self.require("application_credential_id")?.to_owned(),
                        secret,
                    }),
                }
            }
            other => {
                let supported = "password, token, v3applicationcredential or admin_token (`openstack token \
                                 issue` gives a token)";
                Err(self.option_error(
                    "auth_type",
                    &format!("is {other}, which is not supported; use {supported}"),
                ))
            }
        }
    }

    /// Returns `auth_type`, or infers it from the secrets present. A password comes first, as with
    /// `openstack`.
    fn auth_type(&self) -> &str {
        let has = |option| self.get(option).is_some();
        match self.get("auth_type") {
            Some(given) => given,
            None if has("endpoint") && has("token") => "admin_token",
            None if has("password") && (has("username") || has("user_id")) => "password",
            None if has("application_credential_secret") => "v3applicationcredential",
            None if has("token") => "token",
            None => "password",
        }
    }

    fn user(&self) -> Result<User, Error> {
        match self.get("user_id") {
            Some(id) => Ok(User::Id(id.to_owned())),
            None => Ok(User::Name {
                name: self.require("username")?.to_owned(),
                domain: self.domain_of("user_domain"),
            }),
        }
    }

    fn scope(&self) -> Scope {
        let owned = |option| self.get(option).map(str::to_owned);
        let named = |name| Scope::ProjectNamed { name, domain: self.domain_of("project_domain") };
        (self.get("trust_id").map(|id| Scope::Trust(id.to_owned())))
            .or_else(|| self.get("system_scope").map(|_| Scope::System))
            .or_else(|| owned("project_id").map(Scope::Project))
            .or_else(|| owned("project_name").map(named))
            .or_else(|| self.domain_ref("domain").map(Scope::Domain))
            .unwrap_or(Scope::None)
    }

    /// Returns the domain of a user or project name.
    fn domain_of(&self, stem: &str) -> DomainRef {
        let given = [stem, "domain", "default_domain"].into_iter().find_map(|stem| self.domain_ref(stem));
        given.unwrap_or_else(|| DomainRef::Id(self.get("default_domain").unwrap_or("default").to_owned()))
    }

    fn domain_ref(&self, stem: &str) -> Option<DomainRef> {
        let by = |way| self.get(&format!("{stem}_{way}")).map(str::to_owned);
        by("id").map(DomainRef::Id).or_else(|| by("name").map(DomainRef::Name))
    }

    fn get(&self, option: &str) -> Option<&str> {
        self.options.get(option).map(Secret::expose)
    }

    /// `None` if the option is absent or not a YAML boolean.
    fn flag(&self, option: &str) -> Option<bool> {
        match self.get(option)?.to_lowercase().as_str() {
            "true" | "yes" | "on" => Some(true),
            "false" | "no" | "off" | "0" => Some(false),
            _ => None,
        }
    }

    fn require(&self, option: &str) -> Result<&str, Error> {
        self.get(option).ok_or_else(|| self.option_error(option, "is missing"))
    }

    /// Builds an error that names the option as the user writes it.
    fn option_error(&self, option: &str, how: &str) -> Error {
        Error::Settings(match &self.cloud {
            Some(cloud) => format!("clouds.yaml: {option} of the cloud {cloud} {how}"),
            None => format!("OS_{} {how}", option.to_uppercase()),
        })
    }
}

#[cfg(test)]
mod tests;
