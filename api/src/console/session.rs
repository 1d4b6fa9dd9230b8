//! Logging in and out, and describing the caller.
//!
//! A browser often cannot reach Keystone, or is stopped by its CORS rules, so the member exchanges the
//! credentials for a token. It contacts only its configured Keystone, and neither stores nor logs the
//! credentials.

use std::{collections::BTreeMap, sync::Arc};

use http::{HeaderName, HeaderValue, Method, header};
use openstack_client::{Credentials, DomainRef, Scope, Secret, Target, User};
use schemars::JsonSchema;
use serde::Serialize;

use super::require_enabled;
use crate::{
    auth::{Caller, Identity, Keystone},
    error::Error,
    resource::cluster::driver,
    rest::{
        call::Call,
        decode::Fields,
        reply::{NoContent, Reply},
    },
};

const SUBJECT_TOKEN: HeaderName = HeaderName::from_static("x-subject-token");

/// Keystone's limit for a password, in characters.
const PASSWORD_MAX: usize = 4096;

/// The policy rules behind the console's buttons.
const ACTIONS: &str =
    "certificate:create certificate:rotate_ca cluster:create cluster:delete cluster:resize \
                       cluster:restore cluster:update cluster:upgrade
    clustertemplate:create clustertemplate:delete clustertemplate:update container:create container:delete \
                       container:execute container:logs
    container:pause container:reboot container:start container:stop container:unpause container:update \
                       credential:admin credential:viewer
    nodegroup:create nodegroup:delete nodegroup:update operation:cancel operation:pause operation:retry \
                       snapshot:create snapshot:delete";

/// Returns the Keystone that validates tokens, unless this member uses static tokens.
pub(super) fn keystone(call: &Call<'_>) -> Option<Arc<Keystone>> {
    match &call.app.identity {
        Identity::Keystone(keystone) => Some(Arc::clone(keystone)),
        Identity::Tokens(_) => None,
    }
}

fn require_keystone(call: &Call<'_>) -> Result<Arc<Keystone>, Error> {
    require_enabled(call)?;
    keystone(call).ok_or_else(|| Error::invalid("this member uses static tokens, not Keystone"))
}

fn read_secret(fields: &mut Fields, key: &str) -> Secret {
    let present = fields.has(key);
    let given = fields.text_within(key, 1, PASSWORD_MAX);
    Secret::new(fields.mandatory(key, given, present))
}

fn read_credentials(fields: &mut Fields) -> Credentials {
    if fields.has("application_credential_id") {
        let id = fields.required("application_credential_id");
        return Credentials::Application { id, secret: read_secret(fields, "application_credential_secret") };
    }
    Credentials::Password {
        user: User::Name {
            name: fields.required("username"),
            domain: DomainRef::Name(fields.required("user_domain_name")),
        },
        password: read_secret(fields, "password"),
        scope: Scope::ProjectNamed {
            name: fields.required("project_name"),
            domain: DomainRef::Name(fields.required("project_domain_name")),
        },
    }
}

/// Runs calls to Keystone within its time limit. The cause of a failure is only logged, because the client
/// may be anonymous.
async fn ask<T>(
    keystone: &Keystone,
    calls: impl Future<Output = Result<T, openstack_client::Error>>,
) -> Result<T, Error> {
    let reason = match tokio::time::timeout(keystone.timeout(), calls).await {
        Ok(Ok(answer)) => return Ok(answer),
        Ok(Err(error)) => error.to_string(),
        Err(elapsed) => elapsed.to_string(),
    };
    tracing::warn!(%reason, "a console request to Keystone failed");
    Err(Error::busy("the identity service is unavailable; retry later"))
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Issued<'a> {
    token: &'a str,
}

/// `POST /console/login`: exchanges a password or an application credential for a Keystone token.
pub(crate) async fn login(call: &Call<'_>) -> Result<Reply<Issued<'static>, 201>, Error> {
    let keystone = require_keystone(call)?;
    let mut fields = call.fields()?;
    let credentials = read_credentials(&mut fields);
    fields.finish()?;
    let session = keystone.session().with_credentials(credentials);
    let granted = ask(&keystone, async {
        match session.granted().await {
            // Keystone answers 404 for an unknown application credential. One message for all causes reveals
            // no names.
            Err(
                openstack_client::Error::Credentials(_)
                | openstack_client::Error::Refused { status: 400 | 404, .. },
            ) => Ok(None),
            other => other.map(Some),
        }
    });
    let granted =
        granted.await?.ok_or_else(|| Error::unauthenticated("Keystone rejected these credentials."))?;
    let reply = Reply::json(&Issued { token: granted.secret.expose() })?;
    Ok(reply.with(header::CACHE_CONTROL, "no-store"))
}

/// `POST /console/logout`: revokes the caller's token in Keystone, with that token's own authority.
pub(crate) async fn logout(call: &Call<'_>) -> Result<NoContent, Error> {
    let keystone = require_keystone(call)?;
    call.no_body()?;
    let mut subject = HeaderValue::try_from(call.token.expose()).map_err(Error::internal)?;
    subject.set_sensitive(true);
    let revoked = ask(&keystone, async {
        let Some(token) =
            openstack_client::keystone::validate(keystone.session(), call.token.expose()).await?
        else {
            return Ok(true);
        };
        let session = keystone.session().with_guest_token(call.token.clone(), Arc::new(token));
        let response = session
            .ask(Target::KEYSTONE, Method::DELETE, "/auth/tokens", None, &[(SUBJECT_TOKEN, subject)])
            .await?;
        Ok(response.status.is_success())
    });
    if !revoked.await? {
        return Err(Error::bad_gateway("Keystone did not revoke the token"));
    }
    keystone.forget(call.token.expose());
    Ok(Reply::nothing())
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Session<'a> {
    user_id: &'a str,
    user_name: &'a str,
    project_id: &'a str,
    project_name: &'a str,
    /// Whether lists include the objects of all projects.
    all_projects: bool,
    /// Whether the caller may use the operator API.
    operator: bool,
    /// Whether each rule could allow the caller. This only hides buttons; the API checks every request.
    allowed: BTreeMap<&'static str, bool>,
    /// The COEs of each driver that can create clusters.
    drivers: BTreeMap<&'static str, &'static [&'static str]>,
}

/// `GET /console/session`: the caller, and the actions that the policy allows it.
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<Session<'static>>, Error> {
    require_enabled(call)?;
    let Caller { user_id, user_name, project_id, project_name, .. } = &*call.caller;
    // The console must open without a quorum.
    let view = call.app.handle.read(raft::Consistency::Stale, call.deadline).await?.view;
    let session = Session {
        drivers: driver::usable(&*view, &call.app.settings)?
            .map(|driver| (driver.name(), driver.coes()))
            .collect(),
        user_id,
        user_name,
        project_id,
        project_name,
        all_projects: call.admin,
        operator: call.allow("jeroboam:admin").is_ok(),
        allowed: ACTIONS.split_whitespace().map(|rule| (rule, call.allow_any(rule).is_ok())).collect(),
    };
    Ok(Reply::json(&session)?.with(header::CACHE_CONTROL, "no-store"))
}
