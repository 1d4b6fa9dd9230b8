//! Checks that the OpenStack resources which a template or cluster refers to exist and are visible to the
//! caller.
//!
//! A request that names a missing image, flavor, key pair or network is rejected before anything is written,
//! instead of failing minutes later during provisioning. Lookups use the caller's own token, so they reflect
//! the caller's permissions and leak nothing.
//!
//! # Invariants
//! * Lookups are read-only.
//! * Hits are cached per token for [`Settings::cache_ttl`]. Misses are never cached, because users create the
//!   resource and retry.
//! * A request's lookups run concurrently, bounded by [`Settings::wait`] and the request's deadline. A
//!   timeout is a 503 with `Retry-After`, never a success or a 500. Only a slow read in [`suitability`]
//!   refuses nothing.
//! * Concurrent requests with the same token and reference share one lookup.
//! * While Keystone is down, a cached catalog stays valid for another [`Settings::grace`].
//! * An update checks only the fields it changes, so a template whose image is gone can still be renamed or
//!   hidden.
//! * The caches and the concurrency are bounded. Only the digests of tokens are stored.
//!
//! Services missing from the caller's catalog or from the configuration are skipped. Without OpenStack there
//! is no [`Lookups`].

mod cache;
pub(crate) mod choices;
mod classic;
pub(crate) mod cloud_init;
mod driver_user;
mod labelled;
mod neutron;
mod reference;
mod spec;
mod suitability;

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use openstack_client::{Secret, Session, Target, Token, keystone, trust};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::{Instant, timeout_at},
};

pub use self::reference::Service;
pub(crate) use self::spec::{cluster, flavor_size, image_in_use, machines, root_volume, template};
use self::{
    cache::Cache,
    reference::{Reference, Resolved},
};
pub(crate) use self::{
    driver_user::check_driver_user,
    labelled::{in_labels, in_new_cluster, zone},
    suitability::Candidate,
};
use crate::error::Error;

/// The most requests that may run lookups concurrently.
const CONCURRENCY: usize = 32;

/// The request on whose behalf the cloud is asked.
#[derive(Clone, Copy)]
pub(crate) struct Requester<'a> {
    pub(crate) token: &'a Secret,
    pub(crate) request_id: &'a str,
    pub(crate) deadline: Instant,
}

/// Lookup settings.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The services to query. Default: all.
    pub services: Vec<Service>,
    /// The time for which a successful lookup is cached. Default 30 s.
    pub cache_ttl: Duration,
    /// The extra time for which a token's catalog is used while Keystone is unavailable. Default 5 min.
    pub grace: Duration,
    /// The timeout of a request's lookups. Default 5 s.
    pub wait: Duration,
    /// The timeout for reading a new token's catalog, which comes before that. Default 5 s.
    pub keystone_wait: Duration,
    /// Whether settings that the cloud cannot serve are refused. Default: yes.
    pub check_cloud: bool,
    /// Whether those checks assume Neutron's default policy for ports, which also keeps them off others'
    /// unshared networks. Default: yes.
    pub default_port_policy: bool,
}

impl Default for Settings {
    fn default() -> Self {
        let services = vec![Service::Nova, Service::Glance, Service::Neutron];
        Self {
            services,
            cache_ttl: Duration::from_secs(30),
            grace: Duration::from_secs(300),
            wait: Duration::from_secs(5),
            keystone_wait: Duration::from_secs(5),
            check_cloud: true,
            default_port_policy: true,
        }
    }
}

/// A caching resolver of OpenStack resources.
#[derive(Debug)]
pub struct Lookups {
    /// The service's own session, used to fetch callers' catalogs from Keystone.
    own: Session,
    settings: Settings,
    cache: Cache,
    permits: Semaphore,
    /// By the name of each driver that works in its tenants' projects, the session of its user.
    drivers: Vec<(String, Session)>,
}

impl Lookups {
    /// Creates a resolver with the session's endpoint selection. Its user must be allowed to validate other
    /// users' tokens.
    pub fn new(own: Session, settings: Settings) -> Self {
        let cache = Cache::new(settings.cache_ttl);
        Self { own, cache, settings, permits: Semaphore::new(CONCURRENCY), drivers: Vec::new() }
    }

    /// Has creations check that the user of this driver can work in the caller's project.
    #[must_use]
    pub fn with_driver(mut self, name: &str, session: Session) -> Self {
        self.drivers.push((name.to_owned(), session));
        self
    }

    /// Resolves `references` and returns the results in the same order.
    ///
    /// # Errors
    /// A missing or forbidden resource takes precedence over an unavailable service (503).
    async fn resolve(
        &self,
        requester: Requester<'_>,
        references: &[Reference<'_>],
    ) -> Result<Vec<Resolved>, Error> {
        let token = requester.token;
        let known = || references.iter().map(|reference| self.known(token, reference)).collect::<Vec<_>>();
        let mut results = known();
        let Some((first, _)) = references.iter().zip(&results).find(|(_, resolved)| resolved.is_none())
        else {
            return Ok(results.into_iter().flatten().collect());
        };
        let flight = self.cache.flight(token, first);
        let leading = flight.try_lock();
        if leading.is_err() {
            // Leave time to look up whatever the other request has not found by then.
            let patience = requester.deadline.min(Instant::now() + self.settings.wait / 2);
            drop(timeout_at(patience, flight.lock()).await);
            results = known();
        }
        let _permit = self.permit(self.limit(requester)).await?;
        let session = &self.session(requester).await?;
        let until = self.limit(requester);
        let open = references.iter().zip(&mut results).filter(|(_, resolved)| resolved.is_none());
        let asked = open.map(|(reference, resolved)| async move {
            let found = reference.resolve(session, until).await?;
            self.cache.insert(token, reference, &found);
            *resolved = Some(found);
            Ok::<(), Error>(())
        });
        let refused = join_all(asked).await.into_iter().filter_map(Result::err);
        match refused.min_by_key(|error| error.status().is_server_error()) {
            Some(first) => Err(first),
            None => Ok(results.into_iter().flatten().collect()),
        }
    }

    /// Whether Keystone is known to forbid trusts to the caller's token. Older releases allow them to
    /// unrestricted application credentials, so Keystone is asked.
    pub(crate) async fn trusts_are_forbidden(&self, requester: Requester<'_>) -> bool {
        let Ok(_permit) = self.permit(self.limit(requester)).await else { return false };
        let Ok(described) = self.described(requester).await else { return false };
        let Some(credential) = &described.application_credential else { return false };
        if credential.restricted || credential.access_rules.is_some() {
            return true;
        }
        let session = self
            .own
            .with_guest_token(requester.token.clone(), described)
            .with_request_id(requester.request_id);
        timeout_at(self.limit(requester), trust::may_list(&session)).await == Ok(Ok(false))
    }

    /// Deletes a user's application credential. Returns `None` unless it is known to be gone.
    pub(crate) async fn delete_credential(
        &self,
        requester: Requester<'_>,
        user: &str,
        id: &str,
    ) -> Option<()> {
        let _permit = self.permit(self.limit(requester)).await.ok()?;
        let session = self.session(requester).await.ok()?;
        let until = self.limit(requester);
        timeout_at(until, keystone::delete_application_credential(&session, user, id)).await.ok()?.ok()
    }

    /// Returns the time by which a request's lookups must end.
    fn limit(&self, requester: Requester<'_>) -> Instant {
        requester.deadline.min(Instant::now() + self.settings.wait)
    }

    /// Returns the time by which checks must end that refuse nothing if they are slow. It leaves the request
    /// time for its write.
    fn optional_limit(&self, requester: Requester<'_>) -> Instant {
        let now = Instant::now();
        now + self.settings.wait.min(requester.deadline.saturating_duration_since(now) / 2)
    }

    /// The time that Keystone takes here does not count towards the lookups' own limit.
    async fn session(&self, requester: Requester<'_>) -> Result<Session, Error> {
        let described = self.described(requester).await?;
        let session = self.own.with_guest_token(requester.token.clone(), described);
        let session = session.with_request_id(requester.request_id).on_behalf_of_user(&self.own);
        match timeout_at(requester.deadline, session).await {
            Ok(session) => session.map_err(|error| Error::busy(error.to_string())),
            Err(_) => Err(Error::busy("timed out waiting for Keystone")),
        }
    }

    fn known(&self, token: &Secret, reference: &Reference<'_>) -> Option<Resolved> {
        if self.settings.services.contains(&reference.service()) {
            self.cache.resolved(token, reference)
        } else {
            Some(Resolved::Skipped)
        }
    }

    async fn permit(&self, until: Instant) -> Result<SemaphorePermit<'_>, Error> {
        match timeout_at(until, self.permits.acquire()).await {
            Ok(Ok(permit)) => Ok(permit),
            _ => Err(Error::busy("too many concurrent OpenStack lookups; retry later")),
        }
    }

    /// Returns a token's description with its service catalog. As for authentication, a cached one is used
    /// while Keystone is unavailable.
    async fn described(&self, requester: Requester<'_>) -> Result<Arc<Token>, Error> {
        let token = requester.token;
        let before = self.cache.token(token);
        if let Some((at, known)) = &before
            && at.elapsed() < self.settings.cache_ttl
        {
            return Ok(Arc::clone(known));
        }
        let before = before.filter(|(at, _)| at.elapsed() < self.settings.cache_ttl + self.settings.grace);
        // With an older description to fall back on, a Keystone that hangs must leave time for the others.
        let wait = if before.is_some() { self.settings.wait / 2 } else { self.settings.keystone_wait };
        let patience = requester.deadline.min(Instant::now() + wait);
        let trouble = match timeout_at(patience, keystone::describe(&self.own, token.expose())).await {
            Ok(Ok(Some(described))) => {
                let described = Arc::new(trim_catalog(described));
                self.cache.insert_token(token, Arc::clone(&described));
                return Ok(described);
            }
            Ok(Ok(None)) => return Err(Error::unauthenticated("The token has expired or was revoked.")),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "timed out waiting for Keystone".to_owned(),
        };
        before.map(|(_, known)| known).ok_or_else(|| Error::busy(trouble))
    }
}

/// Drops the catalog entries that lookups do not use.
fn trim_catalog(mut token: Token) -> Token {
    let services = [Target::NOVA, Target::GLANCE, Target::NEUTRON, Target::OCTAVIA, Target::CINDER];
    token.catalog.keep(&services.map(|service| service.kinds).concat());
    token
}
