//! Checks that the trustee domain exists and that its administrator may manage its users.

use std::sync::Arc;

use drivers_core::trust::Settings;
use openstack_client::{Error, HttpTransport, Limits, Rejection, RejectionCause, Session, trust};

use super::{Finding, keystone};

const CHECK: &str = "trustees";

const CREATE: &str = "correct keystone.trustee_domain_*, or create the domain and its administrator: openstack \
                      domain create DOMAIN; openstack user create --domain DOMAIN --password-prompt USER; \
                      openstack role add --domain DOMAIN --user-domain DOMAIN --user USER manager";

/// Either of these roles allows creating users in a domain.
const MANAGING: [&str; 2] = ["admin", "manager"];

/// Authenticates as the driver does and searches for a user, without creating one.
pub(super) async fn check(settings: &Settings) -> Vec<Finding> {
    authenticate(settings).await.unwrap_or_else(|error| {
        // Keystone refuses a missing user in the same way.
        if let Error::Rejected(rejection @ Rejection { cause: RejectionCause::Password { .. }, .. }) = &error
        {
            let cure = format!("{}; or {CREATE}", rejection.remedy());
            return vec![Finding::fail(CHECK, rejection.reason(), cure)];
        }
        let cure = match error {
            Error::Credentials(_) => CREATE,
            Error::Refused { status: 403, .. } => {
                "allow domain administrators to list, create and delete users in Keystone's policy"
            }
            _ => "check that keystone.auth_url is Keystone's URL and is reachable from this host",
        };
        vec![keystone::refused(CHECK, &error, cure)]
    })
}

async fn authenticate(settings: &Settings) -> Result<Vec<Finding>, Error> {
    let wire = HttpTransport::new(Limits::default(), settings.authorities.as_deref())?;
    let session = Session::new(&settings.auth_url, settings.administrator.clone(), Arc::new(wire));
    let token = &session.granted().await?.token;
    let domain = token
        .domain
        .as_ref()
        .ok_or_else(|| Error::Credentials("the token is not scoped to a domain".to_owned()))?;
    let user = &token.user.name;
    let name = &domain.name;
    let grant = |role: &str| format!("openstack role add --domain {name} --user {} {role}", token.user.id);
    if MANAGING.iter().all(|role| token.role(role).is_none()) {
        let cure = format!("{}; before OpenStack 2024.2, the role must be admin", grant("manager"));
        return Ok(vec![Finding::fail(
            CHECK,
            format!("{user} may not create users in the domain {name}"),
            cure,
        )]);
    }
    trust::named(&session, &domain.id, user).await?;
    let mut findings =
        vec![Finding::good(CHECK, format!("{user} may manage the users of the domain {name}"))];
    if token.role("admin").is_some() {
        findings.push(Finding::note(
            CHECK,
            format!("{user} has the role admin, with which Keystone's default policy lets it manage the whole cloud"),
            format!("from OpenStack 2024.2 on, run `{}`, and remove the role admin", grant("manager")),
        ));
    }
    findings.extend(keystone::password_rules(CHECK, &session, token).await);
    Ok(findings)
}
