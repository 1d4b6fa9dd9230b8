//! `[drivers.heat]`

use drivers::heat;
use openstack::{Credentials, DomainRef, Scope, Secret, User};

use super::{Error, Reader};

impl Reader<'_> {
    pub(super) fn heat(&self, key: &str) -> Result<heat::Settings, Error> {
        let auth_url = self.text(key)?.trim();
        if !["http://", "https://"].iter().any(|scheme| auth_url.starts_with(scheme)) || !auth_url.trim_end_matches('/').ends_with("/v3") {
            return Err(self.invalid(key, "must be a Keystone URL including the version, such as https://cloud.example:5000/v3"));
        }
        let api_cidr = self.optional("drivers.heat.api_cidr", |read, key| Ok(read.text(key)?.trim().to_owned()))?;
        let missing = "must name the members' network, such as 10.1.0.0/24; cluster engines without TLS are reachable only from there";
        Ok(heat::Settings {
            auth_url: auth_url.to_owned(),
            region: self.optional("drivers.heat.region", |read, key| Ok(read.text(key)?.to_owned()))?,
            credentials: self.cloud_credentials()?,
            tenant_projects: self.flag("drivers.heat.tenant_projects")?,
            authorities: self.optional("drivers.heat.ca_file", |read, key| Ok(read.ca_file(key)?.into_bytes()))?,
            poll: self.duration("drivers.heat.poll")?,
            api_cidr: api_cidr.ok_or_else(|| self.invalid("drivers.heat.api_cidr", missing))?,
        })
    }

    /// Reads an application credential, or else a user with a project.
    fn cloud_credentials(&self) -> Result<Credentials, Error> {
        let text = |key: &str| {
            let given = self.optional(key, |read, key| Ok(read.text(key)?.to_owned()))?;
            given.ok_or_else(|| self.invalid(key, "must be set when drivers.heat.auth_url is, unless an application credential is used"))
        };
        let secret = |key: &str| -> Result<Secret, Error> { Ok(Secret::new(self.optional(key, Self::password_file)?.unwrap_or_default())) };
        if let Some(id) = self.optional("drivers.heat.application_credential", |read, key| Ok(read.text(key)?.to_owned()))? {
            text("drivers.heat.application_credential_secret_file")?;
            return Ok(Credentials::Application { id, secret: secret("drivers.heat.application_credential_secret_file")? });
        }
        text("drivers.heat.password_file")?;
        Ok(Credentials::Password {
            user: User::Name { name: text("drivers.heat.user")?, domain: DomainRef::Name(text("drivers.heat.user_domain")?) },
            password: secret("drivers.heat.password_file")?,
            scope: Scope::ProjectNamed {
                name: text("drivers.heat.project")?,
                domain: DomainRef::Name(text("drivers.heat.project_domain")?),
            },
        })
    }
}
