//! Builds authentication (Keystone or static tokens), the access policy and cloud lookups from the
//! configuration.

use std::{path::Path, sync::Arc, time::Duration};

use api::{Identity, Lookups, Policy, Tokens};
use openstack_client::{HttpTransport, Session, with_version};
use raft::platform::Platform;

use crate::{
    Error,
    base::config::{self, Config},
};

/// The maximum response size, in bytes. A token with a large catalog takes a few hundred kilobytes.
const MAX_RESPONSE_BYTES: usize = 4 << 20;

/// Builds the authentication backend.
///
/// # Errors
/// Fails if the token file or the CA certificates are invalid.
pub(crate) fn identity(config: &Config, platform: &Platform) -> Result<Identity, Error> {
    let Some(keystone) = &config.keystone else {
        return Ok(Identity::Tokens(Arc::new(tokens(&config.api)?)));
    };
    let session = session(keystone)?;
    tracing::info!(keystone = session.auth_url(), "validating tokens with Keystone");
    Ok(Identity::Keystone(Arc::new(api::Keystone::new(
        session,
        keystone.settings,
        Arc::clone(&platform.wall),
    ))))
}

/// Opens a session with the service credentials.
///
/// # Errors
/// Fails if the CA certificates cannot be parsed.
pub(crate) fn session(keystone: &config::Keystone) -> Result<Session, Error> {
    session_with_timeout(keystone, keystone.settings.wait)
}

/// Like [`session`], with a custom request timeout.
fn session_with_timeout(keystone: &config::Keystone, wait: Duration) -> Result<Session, Error> {
    let wire = transport(wait, keystone.authorities.as_deref(), "keystone.cafile")?;
    let session = Session::new(&keystone.auth_url, keystone.credentials.clone(), wire);
    Ok(session.at(keystone.interface, keystone.region.clone()))
}

/// `key` is the setting that names the `authorities`.
fn transport(wait: Duration, authorities: Option<&[u8]>, key: &str) -> Result<Arc<HttpTransport>, Error> {
    let limits = openstack_client::Limits { whole: wait, connect: wait, bytes: MAX_RESPONSE_BYTES };
    let wire =
        HttpTransport::new(limits, authorities).map_err(|error| config::Error(format!("{key}: {error}")))?;
    Ok(Arc::new(wire))
}

/// Builds the client that validates referenced resources in Keystone's cloud, if lookups are enabled.
///
/// # Errors
/// Fails if the CA certificates cannot be parsed.
pub(crate) fn lookups(config: &Config) -> Result<Option<Arc<Lookups>>, Error> {
    let (Some(keystone), Some(settings)) = (&config.keystone, &config.lookups) else { return Ok(None) };
    let settings = api::LookupSettings {
        grace: keystone.settings.grace,
        keystone_wait: keystone.settings.wait,
        ..settings.clone()
    };
    let wait = settings.wait.max(settings.keystone_wait);
    let drivers = [
        (drivers_openstack::NAME, config.drivers.openstack.as_ref().map(|driver| &driver.cloud)),
        ("heat", config.drivers.heat.as_ref()),
    ];
    // Names mean the resources of the region in which clusters are built. The catalog would lack a region of
    // another cloud, and no name would be looked up.
    let clouds = drivers.iter().filter_map(|(_, cloud)| *cloud);
    let mut local = clouds.filter(|cloud| with_version(&cloud.auth_url) == with_version(&keystone.auth_url));
    let of_driver = local.find_map(|cloud| cloud.region.clone());
    let region = of_driver.or_else(|| keystone.region.clone());
    let mut lookups =
        Lookups::new(session_with_timeout(keystone, wait)?.at(keystone.interface, region), settings);
    for (name, cloud) in drivers {
        let Some(cloud) = cloud.filter(|cloud| cloud.tenant_projects) else { continue };
        let wire = transport(wait, cloud.authorities.as_deref(), &format!("drivers.{name}.ca_file"))?;
        lookups = lookups.with_driver(name, Session::new(&cloud.auth_url, cloud.credentials.clone(), wire));
    }
    Ok(Some(Arc::new(lookups)))
}

/// Loads the access policy.
///
/// # Errors
/// Fails if the file is unreadable or invalid.
pub(crate) fn rules(file: Option<&Path>) -> Result<Policy, Error> {
    let Some(path) = file else { return Ok(Policy::default()) };
    Ok(Policy::at(path).map_err(|error| config::Error(format!("api.policy: {error}")))?)
}

/// Loads the static tokens; none if no file is configured.
///
/// # Errors
/// Fails if the file is unreadable or invalid.
pub(crate) fn tokens(config: &config::Api) -> Result<Tokens, Error> {
    let Some(path) = &config.tokens else {
        tracing::warn!(
            "neither keystone.auth_url nor api.tokens is set: all requests except version and health checks \
             will be rejected"
        );
        return Ok(Tokens::default());
    };
    let invalid =
        |error: &dyn std::fmt::Display| config::Error(format!("api.tokens {}: {error}", path.display()));
    let text = input::read(path).map_err(|error| config::Error(format!("api.tokens {error}")))?;
    let tokens =
        Tokens::parse(&text).map_err(|error| invalid(&error.to_string().trim().replace('\n', " ")))?;
    if tokens.is_empty() {
        tracing::warn!(
            file = %path.display(),
            "api.tokens contains no token: every request that needs one will be refused"
        );
    }
    Ok(tokens)
}
