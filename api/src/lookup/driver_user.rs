//! Refuses a cluster in a project in which its driver's user cannot work.

use openstack_client::{Error as Cause, Rejection, RejectionCause, Token};
use tokio::time::timeout_at;

use crate::{error::Error, rest::call::Call};

/// Logs the driver's user in to the caller's project. A failure of another kind refuses nothing: it may pass,
/// and the cluster's owner names it.
///
/// # Errors
/// 403 if that user has no role there, or lacks one of the `roles` that the cluster's trust will delegate.
pub(crate) async fn check_driver_user(call: &Call<'_>, driver: &str, roles: &[String]) -> Result<(), Error> {
    let Some(lookups) = &call.app.settings.lookups else { return Ok(()) };
    let own = lookups.drivers.iter().find(|(name, _)| name == driver);
    let Some(session) = own.and_then(|(_, own)| own.in_project(&call.caller.project_id)) else {
        return Ok(());
    };
    let until = lookups.optional_limit(call.requester());
    let _permit = lookups.permit(until).await?;
    let missing = |user: &str, role: &str| {
        let domain = &call.caller.project_domain_id;
        Error::forbidden(format!(
            "this project cannot have such a cluster yet, because the user {user} lacks the role {role} in it; \
             an operator can run `openstack role add --user {user} --domain {domain} --inherited {role}`"
        ))
        .coded("service-role-missing")
    };
    match timeout_at(until, session.granted()).await {
        Ok(Ok(granted)) => {
            let Token { user, .. } = &*granted.token;
            let lacking = roles.iter().find(|role| granted.token.role(role).is_none());
            lacking.map_or(Ok(()), |role| Err(missing(&user.name, role)))
        }
        Ok(Err(Cause::Rejected(Rejection { user, cause: RejectionCause::NoRole(_) }))) => {
            Err(missing(&user, "member"))
        }
        _ => Ok(()),
    }
}
