//! API settings and their defaults. Sizes are in bytes.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use model::{driver::Capabilities, quota::Resource};
use openstack_client::KeyStore;
use secrets::Keyring;
use traces::Tracer;

use crate::{control::Control, lookup::Lookups, rest::guard::Rate};

/// Lifetime of a CA: five years, ignoring leap days.
pub(crate) const CA_LIFETIME: Duration = Duration::from_secs(5 * 365 * 24 * 3600);

/// Default limits by resource. A resource without an entry is unlimited. Clusters have
/// [`Settings::default_quota`] instead.
pub type DefaultQuotas = BTreeMap<Resource, u32>;

/// A development server. Its user waits at a terminal, so it refuses requests that other members accept and
/// retry.
#[async_trait::async_trait]
pub trait Development: std::fmt::Debug + Send + Sync {
    /// Fails with a message for the user if the backend of this driver is known to be down.
    async fn check_backend(&self, driver: &str) -> Result<(), String>;
}

/// Restricts and selects the drivers of new clusters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Drivers {
    /// Drivers, by Magnum's name or ours, that new clusters may not use.
    pub disabled: Vec<String>,
    /// The driver for templates that name none. Default: selected from the template.
    pub default: Option<String>,
}

/// Settings of the API; [`Settings::default`] is for a member without a load balancer in front.
#[derive(Clone, Debug)]
pub struct Settings {
    /// This member's display name.
    pub name: String,
    /// The scheme of links: `http` or `https`, as clients see it.
    pub scheme: String,
    /// `host:port` for links when a request names no usable host.
    pub advertised: String,
    /// Whether `X-Forwarded-Proto`, `-Host` and `-Prefix` decide links. Only behind a proxy that sets them.
    pub trust_forwarded: bool,
    /// The Keystone URI in `WWW-Authenticate`.
    pub auth_uri: String,
    /// Time limit for a request's Raft reads and writes. Default 10 s.
    pub request_timeout: Duration,
    /// Time limit for receiving a request body. Default 10 s.
    pub body_timeout: Duration,
    /// The largest body. Default 1 MiB.
    pub max_body_bytes: usize,
    /// Time limit for a classic container operation, and for the request that waits for it. Default 120 s.
    pub container_timeout: Duration,
    /// Time limit for the owner to poll a container's status during a read. Default 1 s.
    pub look_timeout: Duration,
    /// The most container output that is collected. Default 8 MiB.
    pub max_output_bytes: usize,
    /// The memory budget of the requests in flight. Default 256 MiB.
    pub request_memory_bytes: usize,
    /// The largest page size. Default 1,000.
    pub max_limit: usize,
    /// Concurrent watches, followed logs and sessions, excluding a small reserve for administrators.
    /// Default 256.
    pub max_watches: usize,
    /// Interval between keep-alive comments on a watch. Default 15 s.
    pub keep_alive: Duration,
    /// Clusters a project may have when it has no quota of its own.
    pub default_quota: u32,
    /// Default limits for the other resources. Default: unlimited.
    pub default_quotas: DefaultQuotas,
    /// The drivers that new clusters may use.
    pub drivers: Drivers,
    /// Whether Keystone users other than administrators may create `local` clusters with privileged nodes.
    /// Default: no.
    pub tenant_machines: bool,
    /// The ports on which this member listens. No container on its host may publish one.
    pub own_ports: Vec<u16>,
    /// The lifetime of the client certificates that users get. Default: that of a CA.
    pub certificate_lifetime: Duration,
    /// The longest lifetime of a short-lived credential, and its default. Default 1 h.
    pub credential_lifetime: Duration,
    /// Whether there is a store for snapshots. Default: no.
    pub snapshots: bool,
    /// Set only for a development server.
    pub development: Option<Arc<dyn Development>>,
    /// The network drivers that templates may name, by COE. A COE without an entry may use all that it
    /// supports.
    pub network_drivers: BTreeMap<String, Vec<String>>,
    /// Whether `/v1/mservices` merges all members into one row, for tools that expect a single conductor.
    /// Default: one row per member.
    pub one_service: bool,
    /// Whether the web console is served. Default: yes.
    pub console: bool,
    /// Lifetime of a join token. Default 1 h.
    pub join_token_life: Duration,
    /// Validates the OpenStack resources that templates and clusters refer to. Default: no validation.
    pub lookups: Option<Arc<Lookups>>,
    /// The keys that encrypt secrets. Without them, requests that need a secret get 503. Default: none.
    pub keyring: Option<Keyring>,
    /// External store for CA keys. Default: none, so they are encrypted in the state.
    pub key_store: Option<Arc<KeyStore>>,
    /// Whether a cluster gets a Keystone trust from its creator. Default: no.
    pub trusts: bool,
    /// The roles that a trust delegates. Default: none is checked at the request.
    pub trust_roles: Vec<String>,
    /// The clusters that need a trust. Default: all.
    pub trust_demand: Option<Arc<dyn model::driver::TrustDemand>>,
    /// The switches that are on in new clusters unless a label says otherwise. Default: none.
    pub enabled_by_default: Vec<String>,
    /// The clusters whose trust opens no other cluster. Default: new ones.
    pub confine_trusts: model::version::Coverage,
    /// The declarations of the drivers that this release knows, in order of preference. Default: none.
    pub catalog: &'static [&'static dyn Capabilities],
    /// The drivers that this member announces. Default: none.
    pub own_drivers: Vec<String>,
    /// Rate limit per source address on this member. Default: unlimited.
    pub source_rate: Option<Rate>,
    /// Rate limit per project on this member. Default: unlimited.
    pub project_rate: Option<Rate>,
    /// Allowed CORS origins. Default: none.
    pub cors_origins: Vec<String>,
    /// The addresses from which this member may fetch a manifest.
    pub reach: manifest::AddressPolicy,
    /// Executes remote CLI commands. Default: none are accepted.
    pub control: Option<Arc<dyn Control>>,
    /// Records a span for each request. Off by default.
    pub tracer: Tracer,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            name: "jeroboam".to_owned(),
            scheme: "http".to_owned(),
            advertised: "localhost:9511".to_owned(),
            trust_forwarded: false,
            auth_uri: "http://localhost:5000/v3".to_owned(),
            request_timeout: Duration::from_secs(10),
            body_timeout: Duration::from_secs(10),
            max_body_bytes: 1 << 20,
            container_timeout: Duration::from_secs(120),
            look_timeout: Duration::from_secs(1),
            max_output_bytes: 8 << 20,
            request_memory_bytes: 256 << 20,
            max_limit: 1000,
            max_watches: 256,
            keep_alive: Duration::from_secs(15),
            default_quota: model::quota::DEFAULT_CLUSTERS,
            default_quotas: DefaultQuotas::new(),
            drivers: Drivers::default(),
            tenant_machines: false,
            own_ports: Vec::new(),
            certificate_lifetime: CA_LIFETIME,
            credential_lifetime: Duration::from_secs(3600),
            snapshots: false,
            development: None,
            network_drivers: BTreeMap::new(),
            one_service: false,
            console: true,
            join_token_life: Duration::from_secs(3600),
            lookups: None,
            keyring: None,
            key_store: None,
            trusts: false,
            trust_roles: Vec::new(),
            trust_demand: None,
            enabled_by_default: Vec::new(),
            confine_trusts: model::version::Coverage::New,
            catalog: &[],
            own_drivers: Vec::new(),
            source_rate: None,
            project_rate: None,
            cors_origins: Vec::new(),
            reach: manifest::AddressPolicy::default(),
            control: None,
            tracer: Tracer::default(),
        }
    }
}

/// The [`Settings`] that [`App::reload`](crate::App::reload) can change, under the same names.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "documented in Settings")]
pub struct Limits {
    pub source_rate: Option<Rate>,
    pub project_rate: Option<Rate>,
    pub default_quota: u32,
    pub default_quotas: DefaultQuotas,
    pub max_limit: usize,
    pub max_body_bytes: usize,
    pub request_memory_bytes: usize,
    pub max_watches: usize,
    pub body_timeout: Duration,
    pub request_timeout: Duration,
    pub container_timeout: Duration,
}

impl Settings {
    /// Returns these settings with other limits.
    #[must_use]
    pub fn with_limits(self, limits: Limits) -> Self {
        Self {
            source_rate: limits.source_rate,
            project_rate: limits.project_rate,
            default_quota: limits.default_quota,
            default_quotas: limits.default_quotas,
            max_limit: limits.max_limit,
            max_body_bytes: limits.max_body_bytes,
            request_memory_bytes: limits.request_memory_bytes,
            max_watches: limits.max_watches,
            body_timeout: limits.body_timeout,
            request_timeout: limits.request_timeout,
            container_timeout: limits.container_timeout,
            ..self
        }
    }
}
