//! Who may ask for what: Keystone or a file of tokens, the rules, and where what is named is looked up.

use std::{path::Path, sync::Arc, time::Duration};

use api::{Identity, Lookups, Policy, Tokens};
use openstack::{Session, Wire};
use raft::seam::Seams;

use crate::{
    Error,
    config::{self, Config},
};

/// How long an answer may be, in bytes; a token with a large catalog has some hundred thousand.
const ANSWER_MAX: usize = 4 << 20;

/// Where callers are known from.
///
/// # Errors
/// A file that cannot be read.
pub(crate) fn identity(config: &Config, seams: &Seams) -> Result<Identity, Error> {
    let Some(keystone) = &config.keystone else { return Ok(Identity::Tokens(Arc::new(tokens(&config.api)?))) };
    let session = session(keystone)?;
    tracing::info!(keystone = session.auth_url(), "tokens are validated");
    Ok(Identity::Keystone(Arc::new(api::Keystone::new(session, keystone.settings, Arc::clone(&seams.wall)))))
}

/// Who we are to Keystone.
///
/// # Errors
/// Authorities that cannot be read.
pub(crate) fn session(keystone: &config::Keystone) -> Result<Session, Error> {
    session_within(keystone, keystone.settings.wait)
}

/// The same where a call may take so long.
fn session_within(keystone: &config::Keystone, wait: Duration) -> Result<Session, Error> {
    let limits = openstack::Limits { whole: wait, connect: wait, bytes: ANSWER_MAX };
    let wire = Wire::new(limits, keystone.authorities.as_deref()).map_err(|error| config::Error(format!("keystone.cafile: {error}")))?;
    let session = Session::new(&keystone.auth_url, keystone.credentials.clone(), Arc::new(wire));
    Ok(session.at(keystone.interface, keystone.region.clone()))
}

/// Where what people name is looked up, if anywhere: in the cloud whose tokens are taken.
///
/// # Errors
/// A file that cannot be read.
pub(crate) fn lookups(config: &Config) -> Result<Option<Arc<Lookups>>, Error> {
    let (Some(keystone), Some(settings)) = (&config.keystone, &config.lookups) else { return Ok(None) };
    let settings = api::LookupSettings { grace: keystone.settings.grace, ..settings.clone() };
    Ok(Some(Arc::new(Lookups::new(session_within(keystone, settings.wait)?, settings))))
}

/// The rules in force.
///
/// # Errors
/// A file that cannot be used; it says why.
pub(crate) fn rules(file: Option<&Path>) -> Result<Policy, Error> {
    let Some(path) = file else { return Ok(Policy::default()) };
    Ok(Policy::at(path).map_err(|error| config::Error(format!("api.policy: {error}")))?)
}

/// The tokens of a file; none where no file is named.
///
/// # Errors
/// A file that cannot be read.
pub(crate) fn tokens(config: &config::Api) -> Result<Tokens, Error> {
    let Some(path) = &config.tokens else {
        tracing::warn!(
            "neither keystone.auth_url nor api.tokens is given: every request but those for versions and health will be refused"
        );
        return Ok(Tokens::default());
    };
    let wrong = |error: &dyn std::fmt::Display| config::Error(format!("api.tokens {}: {error}", path.display()));
    let text = input::read(path).map_err(|error| config::Error(format!("api.tokens {error}")))?;
    let tokens = Tokens::parse(&text).map_err(|error| wrong(&error.to_string().trim().replace('\n', " ")))?;
    if tokens.is_empty() {
        tracing::warn!(file = %path.display(), "api.tokens contains no token: every request that needs one will be refused");
    }
    Ok(tokens)
}
