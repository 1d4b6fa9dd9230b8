//! The domain of trustees: is it there, and may its administrator look after its users?

use std::sync::Arc;

use drivers::trust::Settings;
use openstack::{Error, Limits, Session, Wire, trust};

use super::Finding;

const ABOUT: &str = "trustees";

/// Either of these roles lets somebody make the users of a domain.
const MANAGING: [&str; 2] = ["admin", "manager"];

/// Enters the domain as the driver does, and looks for a user: nobody is made.
pub(super) async fn look(settings: &Settings) -> Finding {
    enter(settings).await.unwrap_or_else(|error| {
        let cure = match error {
            Error::Credentials(_) => {
                "correct keystone.trustee_domain_*, or make what they name: openstack domain create DOMAIN; \
                 openstack user create --domain DOMAIN --password-prompt USER; openstack role add --domain DOMAIN --user-domain DOMAIN --user USER admin"
            }
            Error::Refused { status: 403, .. } => "let Keystone's policy allow the administrator of a domain to list, make and delete its users",
            _ => "see that keystone.auth_url is Keystone's address and is reached from here",
        };
        Finding::mend(ABOUT, error, cure)
    })
}

async fn enter(settings: &Settings) -> Result<Finding, Error> {
    let wire = Wire::new(Limits::default(), settings.authorities.as_deref())?;
    let session = Session::new(&settings.auth_url, settings.administrator.clone(), Arc::new(wire));
    let token = &session.granted().await?.token;
    let domain = token.domain.as_ref().ok_or_else(|| Error::Credentials("its token is for no domain".to_owned()))?;
    let (user, name) = (&token.user.name, &domain.name);
    if !token.roles.iter().any(|role| MANAGING.contains(&role.name.as_str())) {
        let cure = format!("openstack role add --domain {name} --user {} admin", token.user.id);
        return Ok(Finding::mend(ABOUT, format!("{user} may make no users in the domain {name}"), cure));
    }
    trust::named(&session, &domain.id, user).await?;
    Ok(Finding::good(ABOUT, format!("{user} looks after the users of the domain {name}")))
}
