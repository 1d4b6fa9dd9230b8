//! A member's configuration, merged from embedded defaults, a file, the environment and flags.
//!
//! The embedded `default.toml` is both the schema and the reference: it lists every key, a value must have
//! the type of its default, and this crate has no other defaults. Each layer is flattened to dotted keys that
//! record their origin before they are read into [`Config`], so an error can name the line, variable or flag.
//!
//! `layers` merges the sources, `read` validates the values, `show` prints them, and `redact` prepares them
//! for reports. `fingerprint` compares them, and `log_filter` knows the names in `log.filter`.

mod export;
mod fingerprint;
mod host;
mod layers;
mod log_filter;
mod read;
mod redact;
mod show;
mod suggest;
mod value;

use std::{path::PathBuf, time::Duration};

pub(crate) use export::export;
pub(crate) use fingerprint::Fingerprint;
pub use layers::{Layers, Origin, Sources};
pub(crate) use redact::redacted;
pub use show::show;
pub(crate) use show::show_json;
pub(crate) use value::is_dialable;

/// The configuration reference: every key with its default and description.
pub const DEFAULTS: &str = include_str!("default.toml");

/// A configuration error, as one line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub String);

/// A validated configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// The values that this configuration was read from.
    pub layers: Layers,
    /// The member's identity and data directory.
    pub member: Member,
    /// The REST API.
    pub api: Api,
    /// Limits of projects that have no quota of their own.
    pub quotas: api::DefaultQuotas,
    /// Keystone authentication; `None` if static tokens are used.
    pub keystone: Option<Keystone>,
    /// Validation of referenced cloud resources, if enabled.
    pub lookups: Option<api::LookupSettings>,
    /// Connections between members.
    pub peer: Peer,
    /// Bootstrapping or joining the Raft group.
    pub cluster: Cluster,
    /// Forming the Raft group from DNS names, if enabled.
    pub discovery: Option<Discovery>,
    /// The location of the master keys.
    pub secrets: Secrets,
    /// Consensus.
    pub raft: raft::Settings,
    /// Leases and poll intervals.
    pub conductor: Conductor,
    /// Event retention.
    pub events: Events,
    /// Audit sinks.
    pub audit: Audit,
    /// Scheduled backups, if enabled.
    pub backup: Option<Schedule>,
    /// The intervals of the member's checks of itself.
    pub conditions: Conditions,
    /// The drivers, and Keystone trusts for their clusters.
    pub drivers: drivers::Settings,
    /// The switches that are on in new clusters unless a label says otherwise.
    pub enabled_by_default: Vec<String>,
    /// Whether Keystone users other than administrators may run privileged nodes on the Docker Engine.
    pub tenant_machines: bool,
    /// The bytes of one project's snapshots, and the clusters that this limit applies to.
    pub snapshot_quota: (u64, model::version::Coverage),
    /// The clusters whose trust opens no other cluster.
    pub confine_trusts: model::version::Coverage,
    /// The configured address for the published ports of containers on that engine.
    pub publish_address: Option<std::net::IpAddr>,
    /// The listener for cluster autoscalers, if enabled.
    pub autoscaler: Option<Autoscaler>,
    /// Threads.
    pub runtime: Runtime,
    /// Shutdown time limits.
    pub stop: Stop,
    /// Logging.
    pub log: Log,
    /// The export of traces; `None` if it is off.
    pub tracing: Option<Tracing>,
}

/// `[member]`
#[derive(Clone, Debug)]
pub struct Member {
    /// Display name.
    pub name: String,
    /// Failure zone, may be empty.
    pub zone: String,
    /// Data directory.
    pub data_dir: PathBuf,
    /// Relative share of the clusters; the default is 100.
    pub weight: u32,
}

/// `[api]`
#[derive(Clone, Debug)]
pub struct Api {
    /// `host:port` to listen on.
    pub listen: String,
    /// `host:port` as clients see it.
    pub advertise: String,
    /// File of static tokens.
    pub tokens: Option<PathBuf>,
    /// Policy file.
    pub policy: Option<PathBuf>,
    /// The server certificate; `None` for plain HTTP.
    pub tls: Option<ApiTls>,
    /// Maximum concurrent connections.
    pub connections: usize,
    /// Maximum concurrent connections per source.
    pub connections_per_source: usize,
    /// Memory for the buffers of connections, bytes.
    pub connection_memory_bytes: usize,
    /// Memory for the requests in flight, bytes.
    pub request_memory_bytes: usize,
    /// Timeout for receiving a request's headers.
    pub header_timeout: Duration,
    /// Largest headers of a request, bytes.
    pub header_bytes: usize,
    /// Timeout for receiving a request's body.
    pub body_timeout: Duration,
    /// Largest body, bytes.
    pub body_bytes: usize,
    /// Timeout for a stalled write of a response.
    pub write_timeout: Duration,
    /// Maximum page size.
    pub page: usize,
    /// Rate limit per source.
    pub source_rate: Option<api::Rate>,
    /// Rate limit per project.
    pub project_rate: Option<api::Rate>,
    /// Origins allowed by CORS.
    pub cors_origins: Vec<String>,
    /// Timeout for waiting for other members.
    pub request_timeout: Duration,
    /// Timeout for requests that act on containers.
    pub container_timeout: Duration,
    /// Clusters a project may have without a quota of its own.
    pub default_quota: u32,
    /// Maximum concurrent watches.
    pub watches: usize,
    /// Whether links honour `X-Forwarded-*` headers.
    pub trust_forwarded: bool,
    /// The disabled and default drivers.
    pub drivers: api::Drivers,
    /// The lifetime of the client certificates that users get.
    pub certificate_lifetime: Duration,
    /// The longest lifetime of a short-lived credential.
    pub credential_lifetime: Duration,
    /// The network drivers that templates may name, by COE.
    pub network_drivers: std::collections::BTreeMap<String, Vec<String>>,
    /// Whether the list of services shows all members as one.
    pub one_service: bool,
    /// Whether the web console is served.
    pub console: bool,
    /// The addresses that a `manifest_url` may resolve to.
    pub reach: manifest::AddressPolicy,
}

/// The certificate of the REST port.
#[derive(Clone, Debug)]
pub struct ApiTls {
    /// File of the certificate.
    pub certificate: PathBuf,
    /// File of its key.
    pub key: PathBuf,
    /// Poll interval for both files.
    pub reload: Duration,
}

/// `[autoscaler]`
#[derive(Clone, Debug)]
pub struct Autoscaler {
    /// `host:port` to listen on.
    pub listen: String,
    /// The server certificate.
    pub tls: ApiTls,
    /// Maximum concurrent connections.
    pub connections: usize,
}

/// `[keystone]`
#[derive(Clone, Debug)]
pub struct Keystone {
    /// Keystone's URL.
    pub auth_url: String,
    /// The Keystone URL given to clients.
    pub advertised: String,
    /// The service credentials.
    pub credentials: openstack_client::Credentials,
    /// The region of the catalog endpoints.
    pub region: Option<String>,
    /// The interface of the catalog endpoints.
    pub interface: openstack_client::Interface,
    /// Additional CA certificates, as PEM.
    pub authorities: Option<Vec<u8>>,
    /// Token cache and timeout settings.
    pub settings: api::KeystoneSettings,
}

/// `[peer]`
#[derive(Clone, Debug)]
pub struct Peer {
    /// `host:port` to listen on.
    pub listen: String,
    /// `host:port` as other members dial it.
    pub advertise: String,
    /// Directory with ca.pem, member.pem and member.key; `None` only with `insecure = true`.
    pub tls_dir: Option<PathBuf>,
    /// Poll interval for that directory.
    pub tls_reload: Duration,
}

/// `[cluster]`
#[derive(Clone, Debug)]
pub struct Cluster {
    /// Create a new Raft group if the data directory is empty.
    pub bootstrap: bool,
    /// The configured directory for the membership record.
    pub record_dir: Option<PathBuf>,
    /// Whether this is a development server, which keeps no membership record. It has no key.
    pub is_development: bool,
    /// Additional peer addresses to try when joining.
    pub join: Vec<String>,
    /// The join token, from `token` or `token_file`.
    pub token: Option<openstack_client::Secret>,
    /// Become a voter automatically after joining.
    pub promote: bool,
    /// Raise the cluster version without `jeroboam upgrade finalize`.
    pub auto_finalize: bool,
}

/// `[discovery]`
#[derive(Clone, Debug)]
pub struct Discovery {
    /// The discovery addresses of all members. The first creates the Raft group.
    pub peers: Vec<String>,
    /// `host:port` to listen on.
    pub listen: String,
    /// `peer.tls_dir`, which holds ca.pem and ca.key.
    pub ca_dir: PathBuf,
}

/// `[secrets]`
#[derive(Clone, Debug)]
pub struct Secrets {
    /// The master key file, if set explicitly.
    pub key_file: Option<PathBuf>,
    /// The name of the Barbican secrets that hold the master keys instead.
    pub barbican: Option<String>,
    /// Whether cluster CA keys are stored in Barbican.
    pub certificates_in_barbican: bool,
    /// Poll interval for the file or Barbican.
    pub key_reload: Duration,
}

/// `[conductor]`
#[derive(Clone, Copy, Debug)]
pub struct Conductor {
    /// The duration of a lease.
    pub lease: Duration,
    /// The leader's extra wait before it reassigns clusters.
    pub margin: Duration,
    /// The percentage of its weight that a member has while it leads.
    pub leader_weight: u32,
    /// The shortest and longest interval between two polls of a cluster.
    pub poll_interval: (Duration, Duration),
    /// The interval of the check for failing workloads.
    pub workload_interval: Duration,
    /// The most engines whose events are watched.
    pub watches: usize,
    /// A cluster's health becomes unknown if it could not be polled for this long.
    pub health_timeout: Duration,
}

/// `[conditions]`
#[derive(Clone, Copy, Debug)]
pub struct Conditions {
    /// The interval for files, directories and the other members.
    pub interval: Duration,
    /// The interval for services.
    pub service_interval: Duration,
}

/// `[events]`
#[derive(Clone, Copy, Debug)]
pub struct Events {
    /// Events retained for readers.
    pub keep: u64,
    /// Additional events retained for audit sinks.
    pub backlog: u64,
}

/// `[audit]`
#[derive(Clone, Debug)]
pub struct Audit {
    /// A file on this member.
    pub file: Option<AuditFile>,
    /// An HTTP endpoint.
    pub webhook: Option<AuditWebhook>,
}

/// A receiver of audit records.
#[derive(Clone, derive_more::Debug)]
// Omits the token and the URL, which often contains a secret too.
#[debug("AuditWebhook({timeout:?}, ..)")]
pub struct AuditWebhook {
    /// The URL to post to.
    pub url: String,
    /// Timeout of one request.
    pub timeout: Duration,
    /// The bearer token.
    pub token: Option<String>,
}

/// A file of audit records.
#[derive(Clone, Debug)]
pub struct AuditFile {
    /// The file's path.
    pub path: PathBuf,
    /// The size at which it is rotated, in bytes.
    pub bytes: u64,
    /// The number of rotated files to keep.
    pub keep: u32,
}

/// `[runtime]`
#[derive(Clone, Copy, Debug)]
pub struct Runtime {
    /// Threads for everything but Raft; 0 chooses by the number of cores.
    pub workers: usize,
    /// Nice value of Raft's thread.
    pub raft_nice: i32,
    /// Whether a crash may write a core dump.
    pub core_dumps: bool,
}

/// `[stop]`
#[derive(Clone, Copy, Debug)]
pub struct Stop {
    /// The time for which /readyz fails before connections are closed.
    pub readiness_delay: Duration,
    /// Limit for running requests.
    pub requests: Duration,
    /// Limit for running steps.
    pub conductor: Duration,
    /// Limit for the leadership transfer.
    pub transfer: Duration,
    /// Limit for Raft's shutdown, including the transfer and the flush.
    pub raft: Duration,
}

/// `[log]`
#[derive(Clone, Debug)]
pub struct Log {
    /// The output format.
    pub format: Format,
    /// Directives of `tracing_subscriber::EnvFilter`.
    pub filter: String,
    /// The targets in it that no part of the program logs under.
    pub unknown_targets: Vec<String>,
    /// The directory for Guru Meditation Reports; `None` for standard error.
    pub report_dir: Option<PathBuf>,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Human-readable text.
    Human,
    /// One JSON object per line.
    Json,
}

impl Config {
    /// Reads and validates all layers.
    ///
    /// # Errors
    /// Fails on the first invalid value, naming its key and origin.
    pub fn load(sources: &Sources) -> Result<Self, Error> {
        read::config(&Layers::load(sources)?)
    }
}

/// `[backup]`
#[derive(Clone, Debug)]
pub struct Schedule {
    /// The directory of the files.
    pub directory: PathBuf,
    /// The time between two backups.
    pub interval: Duration,
    /// The number of this member's files that are kept.
    pub keep: usize,
    /// The bucket that gets a copy of each.
    pub bucket: Option<BackupBucket>,
}

/// The bucket of scheduled backups.
#[derive(Clone, Debug)]
pub struct BackupBucket {
    /// Its place and its key.
    pub bucket: Bucket,
    /// Additional CA certificates, as PEM.
    pub authorities: Option<String>,
}

/// An S3 bucket.
#[derive(Clone, Debug)]
pub struct Bucket {
    /// The URL of the service, with a final slash.
    pub endpoint: String,
    /// The bucket's name.
    pub name: String,
    /// The region in the signatures.
    pub region: String,
    /// The ID of the access key.
    pub access_key: String,
    /// Its secret.
    pub secret_key: openstack_client::Secret,
}

/// `[tracing]`
#[derive(Clone, Debug)]
pub struct Tracing {
    /// The URL to post spans to.
    pub url: http::Uri,
    /// The bearer token.
    pub token: Option<openstack_client::Secret>,
    /// Additional CA certificates, as PEM.
    pub authorities: Option<String>,
    /// The share of traces that are recorded.
    pub percent: u8,
    /// The most spans that wait for export.
    pub queue: usize,
}
