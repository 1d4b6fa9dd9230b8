//! Checks that the trustee domain exists and that its administrator may manage its users.

use std::sync::Arc;

use drivers_core::trust::Settings;
use openstack_client::{Error, HttpTransport, Limits, Session, trust};

use super::Finding;

const CHECK: &str = "trustees";

/// Either of these roles allows creating users in a domain.
const MANAGING: [&str; 2] = ["admin", "manager"];

/// Authenticates as the driver does and searches for a user, without creating one.
pub(super) async fn check(settings: &Settings) -> Finding {
    authenticate(settings).await.unwrap_or_else(|error| {
        let cure = match error {
            Error::Credentials(_) => {
                "correct keystone.trustee_domain_*, or create the domain and its administrator: openstack \
                 domain create DOMAIN; openstack user create --domain DOMAIN --password-prompt USER; \
                 openstack role add --domain DOMAIN --user-domain DOMAIN --user USER admin"
            }
            Error::Refused { status: 403, .. } => {
                "allow domain administrators to list, create and delete users in Keystone's policy"
            }
            _ => "check that keystone.auth_url is Keystone's URL and is reachable from this host",
        };
        Finding::fail(CHECK, error, cure)
    })
}

async fn authenticate(settings: &Settings) -> Result<Finding, Error> {
    let wire = HttpTransport::new(Limits::default(), settings.authorities.as_deref())?;
    let session = Session::new(&settings.auth_url, settings.administrator.clone(), Arc::new(wire));
    let token = &session.granted().await?.token;
    let domain = token
        .domain
        .as_ref()
        .ok_or_else(|| Error::Credentials("the token is not scoped to a domain".to_owned()))?;
    let user = &token.user.name;
    let name = &domain.name;
    if !token.roles.iter().any(|role| MANAGING.contains(&role.name.as_str())) {
        let cure = format!("openstack role add --domain {name} --user {} admin", token.user.id);
        return Ok(Finding::fail(CHECK, format!("{user} may not create users in the domain {name}"), cure));
    }
    trust::named(&session, &domain.id, user).await?;
    Ok(Finding::good(CHECK, format!("{user} may manage the users of the domain {name}")))
}
