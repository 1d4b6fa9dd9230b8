//! Builds the components that need only the configuration and the files that it names.
//!
//! Nothing is started or contacted here. A configuration reload and `jeroboam doctor` build the same
//! components and drop them, so they refuse whatever a start refuses.

use std::sync::Arc;

use api::Lookups;
use drivers_core::Registry;
use model::MemberId;
use openstack_client::KeyStore;
use raft::platform::Platform;
use traces::Tracer;
use uuid::Uuid;

use crate::{
    Error,
    base::{
        certificates::PeerCertificate,
        config::{self, Config},
        last_error::Reported,
    },
    listeners::{autoscaler, tls::Tls},
    server::{
        audit, backup, barbican, discovery, identity,
        telemetry::otlp::{self, Exporter},
    },
};

/// The parts of a member that do not depend on its Raft group.
pub(crate) struct Components {
    pub(crate) lookups: Option<Arc<Lookups>>,
    pub(crate) registry: Registry,
    pub(crate) key_store: Option<Arc<KeyStore>>,
    pub(crate) tls: Option<Arc<Tls>>,
    pub(crate) autoscaler_tls: Option<Arc<Tls>>,
    pub(crate) tracer: Tracer,
    pub(crate) exporter: Option<Exporter>,
}

impl Components {
    /// # Errors
    /// Fails if a setting or a file cannot be used.
    pub(crate) fn load(config: &Config, platform: &Platform) -> Result<Self, Error> {
        let lookups = identity::lookups(config)?;
        let registry =
            drivers::registry(&config.drivers).map_err(|error| config::Error(error.to_string()))?;
        let key_store = barbican::key_store(config)?;
        let tls = config.api.tls.as_ref().map(|tls| Tls::load(&tls.certificate, &tls.key)).transpose()?;
        let autoscaler_tls = config.autoscaler.as_ref().map(autoscaler::load_tls).transpose()?;
        let (tracer, exporter) = otlp::tracer(config.tracing.as_ref(), platform)?;
        // These are built again later: the sinks once the group is known, and the others by a start only.
        audit::sinks(&config.audit, &config.member.name, Uuid::nil(), &Reported::default())?;
        if let Some(bucket) = config.backup.as_ref().and_then(|schedule| schedule.bucket.as_ref()) {
            backup::Bucket::open(bucket)?;
        }
        if let Some(keystone) = &config.keystone {
            identity::session(keystone)?;
        }
        Ok(Self { lookups, registry, key_store, tls, autoscaler_tls, tracer, exporter })
    }
}

/// Checks that a running member could restart with the files in `peer.tls_dir`.
///
/// # Errors
/// Fails if they are invalid, or belong to another member or Raft group.
pub(crate) fn check_peer_certificate(config: &Config, group: Uuid, member: MemberId) -> Result<(), Error> {
    match (&config.discovery, &config.peer.tls_dir) {
        (Some(settings), _) => discovery::credentials::check(&settings.ca_dir),
        (None, Some(directory)) => PeerCertificate::load(directory)?.require_own(group, member),
        (None, None) => Ok(()),
    }
}
