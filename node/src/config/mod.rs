//! What a member is told: one embedded default file, a file of the operator, the environment, flags.
//!
//! The embedded `default.toml` is the schema as well as the manual: a key that does not stand in it does not exist, and a value must have
//! the type its default has. Every layer is flattened to dotted keys, each value remembers where it came from, and only then is it read
//! into [`Config`]; so a complaint can always say which line, variable or flag is wrong. No default stands anywhere else in this crate.
//!
//! Read `layers` (where values come from), then `read` (what they must be), then `show`.

mod layers;
mod read;
mod show;
mod suggest;
mod value;

use std::{path::PathBuf, time::Duration};

pub use layers::{Layers, Origin, Sources};
pub use show::show;
pub(crate) use value::duration;

/// The manual: every key, its default and what it is for.
pub const DEFAULTS: &str = include_str!("default.toml");

/// What is wrong with the configuration, in one line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub String);

/// Everything a member is told, checked.
#[derive(Clone, Debug)]
pub struct Config {
    /// Who it is.
    pub member: Member,
    /// How clients reach it.
    pub api: Api,
    /// Limits of projects that have no quota of their own.
    pub quotas: api::DefaultQuotas,
    /// Whose tokens are taken, if not those of a file.
    pub keystone: Option<Keystone>,
    /// Who lends clusters trusts there, if anybody does.
    pub trusts: Option<drivers::trust::Settings>,
    /// What is looked up in its cloud before it is accepted, if anything.
    pub lookups: Option<api::LookupSettings>,
    /// How members reach it.
    pub peer: Peer,
    /// How it comes into its cluster.
    pub cluster: Cluster,
    /// Where the keys are that seal secrets.
    pub secrets: Secrets,
    /// Consensus.
    pub raft: raft::Settings,
    /// Right to act.
    pub conductor: Conductor,
    /// How many events are kept.
    pub events: Events,
    /// Where audit records go.
    pub audit: Audit,
    /// The Docker Engine, if there is one.
    pub docker: Option<String>,
    /// Whether Keystone users other than administrators may run privileged nodes on it.
    pub tenant_machines: bool,
    /// The cloud whose Heat makes bays, if there is one.
    pub heat: Option<drivers::heat::Settings>,
    /// The Kubernetes servers that bays are put on, if there are any.
    pub attach: Option<drivers::attach::Settings>,
    /// The Marathons that bays are put on, if there are any.
    pub marathon: Option<drivers::mesos::Settings>,
    /// Threads.
    pub runtime: Runtime,
    /// Limits of the steps of a stop.
    pub stop: Stop,
    /// Logging.
    pub log: Log,
}

/// `[member]`
#[derive(Clone, Debug)]
pub struct Member {
    /// What people call it.
    pub name: String,
    /// Failure zone, may be empty.
    pub zone: String,
    /// Where everything is kept.
    pub data_dir: PathBuf,
    /// Share of the work; 100 is ordinary.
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
    /// File of rules.
    pub policy: Option<PathBuf>,
    /// What it shows to clients; `None`: it speaks in the clear.
    pub tls: Option<RestTls>,
    /// Connections at once.
    pub connections: usize,
    /// Connections of one source at once.
    pub connections_per_source: usize,
    /// Limit for the headers of a request.
    pub header_timeout: Duration,
    /// Largest headers of a request, bytes.
    pub header_bytes: usize,
    /// Limit for the arrival of a body.
    pub body_timeout: Duration,
    /// Largest body, bytes.
    pub body_bytes: usize,
    /// How long a client may take nothing of an answer.
    pub write_timeout: Duration,
    /// Longest page.
    pub page: usize,
    /// How much one source may ask.
    pub source_rate: Option<api::Rate>,
    /// How much one project may ask.
    pub project_rate: Option<api::Rate>,
    /// Origins whose pages may ask.
    pub cors_origins: Vec<String>,
    /// Limit for waiting for other members.
    pub request_timeout: Duration,
    /// Limit for calls that act on containers.
    pub container_timeout: Duration,
    /// Clusters a project may have without a quota of its own.
    pub default_quota: u32,
    /// Watches at once.
    pub watches: usize,
    /// Whether forwarding headers decide links.
    pub trust_forwarded: bool,
    /// Which drivers clusters may get.
    pub drivers: api::Drivers,
    /// Whether the list of services shows all members as one.
    pub one_service: bool,
    /// Where a member may be sent for a manifest.
    pub reach: manifest::Reach,
}

/// The certificate of the REST port.
#[derive(Clone, Debug)]
pub struct RestTls {
    /// File of the certificate.
    pub certificate: PathBuf,
    /// File of its key.
    pub key: PathBuf,
    /// How often they are looked at.
    pub reload: Duration,
}

/// `[keystone]`
#[derive(Clone, Debug)]
pub struct Keystone {
    /// Its address.
    pub auth_url: String,
    /// Where clients are sent for a token.
    pub advertised: String,
    /// Who we are to it.
    pub credentials: openstack::Credentials,
    /// Which region of the catalog.
    pub region: Option<String>,
    /// Which endpoints of the catalog.
    pub interface: openstack::Interface,
    /// Further authorities for TLS, PEM.
    pub authorities: Option<Vec<u8>>,
    /// What is remembered of tokens.
    pub settings: api::KeystoneSettings,
}

/// `[peer]`
#[derive(Clone, Debug)]
pub struct Peer {
    /// `host:port` to listen on.
    pub listen: String,
    /// `host:port` as other members dial it.
    pub advertise: String,
    /// Folder with ca.pem, member.pem, member.key; `None` only with `insecure = true`.
    pub tls_dir: Option<PathBuf>,
    /// How often it is looked at.
    pub tls_reload: Duration,
}

/// `[cluster]`
#[derive(Clone, Debug)]
pub struct Cluster {
    /// Make a new cluster in an empty folder.
    pub bootstrap: bool,
    /// Further peer addresses to knock at.
    pub join: Vec<String>,
    /// The token of `member add`, read from its file if need be.
    pub token: Option<openstack::Secret>,
    /// Become a voter without being asked.
    pub promote: bool,
    /// Raise the cluster version without `jeroboam upgrade finalize`.
    pub auto_finalize: bool,
}

/// `[secrets]`
#[derive(Clone, Debug)]
pub struct Secrets {
    /// The file that is named.
    pub key_file: Option<PathBuf>,
    /// The name of the secrets in Barbican that hold them instead.
    pub barbican: Option<String>,
    /// Whether the keys of bays' authorities are kept in Barbican.
    pub certificates_in_barbican: bool,
    /// How often the file or Barbican is looked at.
    pub key_reload: Duration,
}

/// `[conductor]`
#[derive(Clone, Copy, Debug)]
pub struct Conductor {
    /// How long a grant lasts.
    pub lease: Duration,
    /// What the leader waits on top.
    pub margin: Duration,
    /// The shortest and the longest time between two looks at a bay.
    pub looks: (Duration, Duration),
    /// How long nobody may have looked at a bay before its health is unknown.
    pub unseen: Duration,
}

/// `[events]`
#[derive(Clone, Copy, Debug)]
pub struct Events {
    /// For readers.
    pub keep: u64,
    /// Besides, for sinks.
    pub backlog: u64,
}

/// `[audit]`
#[derive(Clone, Debug)]
pub struct Audit {
    /// A file on this member.
    pub file: Option<AuditFile>,
    /// A receiver of HTTP.
    pub webhook: Option<AuditWebhook>,
}

/// A receiver of audit records.
#[derive(Clone)]
pub struct AuditWebhook {
    /// Where it listens.
    pub url: String,
    /// Limit for one request.
    pub timeout: Duration,
    /// What it knows us by.
    pub token: Option<String>,
}

/// The token is nobody's to read, and with many receivers the address is a secret, too.
impl std::fmt::Debug for AuditWebhook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AuditWebhook").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

/// A file of audit records.
#[derive(Clone, Debug)]
pub struct AuditFile {
    /// Where.
    pub path: PathBuf,
    /// How long it may grow.
    pub bytes: u64,
    /// How many old ones are kept.
    pub keep: u32,
}

/// `[runtime]`
#[derive(Clone, Copy, Debug)]
pub struct Runtime {
    /// Threads for everything but Raft.
    pub workers: usize,
    /// Nice value of Raft's thread.
    pub raft_nice: i32,
    /// Whether its memory may be written to a disk when it crashes.
    pub core_dumps: bool,
}

/// `[stop]`
#[derive(Clone, Copy, Debug)]
pub struct Stop {
    /// How long /readyz says no before connections are closed.
    pub announce: Duration,
    /// Limit for requests that run.
    pub requests: Duration,
    /// Limit for steps that run.
    pub conductor: Duration,
    /// Limit for handing over the leadership.
    pub transfer: Duration,
    /// Limit for Raft's end, hand-over and flush included.
    pub raft: Duration,
}

/// `[log]`
#[derive(Clone, Debug)]
pub struct Log {
    /// How lines look.
    pub format: Format,
    /// Directives of `tracing_subscriber::EnvFilter`.
    pub filter: String,
}

/// How log lines look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// For people.
    Human,
    /// One JSON object per line.
    Json,
}

impl Config {
    /// Reads all layers and checks them.
    ///
    /// # Errors
    /// One line that names the key and where its value came from.
    pub fn load(sources: &Sources) -> Result<Self, Error> {
        read::config(&Layers::load(sources)?)
    }
}
