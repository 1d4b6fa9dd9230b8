//! What can be set about the API, with its defaults. Times are durations, sizes bytes.

use std::{sync::Arc, time::Duration};

use model::driver::Capabilities;
use openstack::KeyStore;
use secrets::Keeper;

use crate::{admin::control::Control, guard::Rate, lookup::Lookups, quota::defaults::DefaultQuotas};

/// Which drivers clusters may get.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Drivers {
    /// Names of drivers, Magnum's or ours, of which no cluster is made.
    pub disabled: Vec<String>,
    /// The driver of templates that name none. Default: what fits the template.
    pub default: Option<String>,
}

/// Settings of the API; [`Settings::default`] is for a member without a load balancer in front.
#[derive(Clone, Debug)]
pub struct Settings {
    /// This member's name, for people.
    pub name: String,
    /// `http` or `https`, as clients see it: what links begin with.
    pub scheme: String,
    /// `host:port` for links when a request names no usable host.
    pub advertised: String,
    /// Whether `X-Forwarded-Proto`, `-Host` and `-Prefix` decide links. Only behind a proxy that sets them.
    pub trust_forwarded: bool,
    /// What `WWW-Authenticate` names as the place to get a token.
    pub auth_uri: String,
    /// How long a request may wait for the group of members. Default 10 s.
    pub request_timeout: Duration,
    /// How long a request's body may take to arrive. Default 10 s.
    pub body_timeout: Duration,
    /// The largest body. Default 1 MiB.
    pub max_body_bytes: usize,
    /// How long a classic container call waits for its operation, and how long the operation may take. Default 120 s.
    pub container_timeout: Duration,
    /// How long a container's owner is given to look at it while somebody reads it. Default 1 s.
    pub look_timeout: Duration,
    /// How much of a container's output is collected. Default 8 MiB.
    pub max_output_bytes: usize,
    /// How many bytes of large answers may wait for their clients to take them, all together. Default 512 MiB.
    pub max_waiting_bytes: usize,
    /// The longest page of a list. Default 1,000.
    pub max_limit: usize,
    /// Watches at once, without the few that are kept for administrators. Default 256.
    pub max_watches: usize,
    /// How often a watch says that it lives. Default 15 s.
    pub keep_alive: Duration,
    /// Clusters a project may have when it has no quota of its own.
    pub default_quota: u32,
    /// The same for the other resources. Default: unlimited.
    pub default_quotas: DefaultQuotas,
    /// Which drivers clusters may get.
    pub drivers: Drivers,
    /// Whether Keystone users other than administrators may create `local` clusters with privileged nodes. Default: no.
    pub tenant_machines: bool,
    /// Whether the list of services shows all members as one, as tools of a single conductor expect it. Default: one row per member.
    pub one_service: bool,
    /// How long a token with which a member may join is good. Default 1 h.
    pub join_token_life: Duration,
    /// Where what templates and clusters name is looked up. Default nowhere.
    pub lookups: Option<Arc<Lookups>>,
    /// The keys of the members, under which secrets are sealed. Without it what needs a secret is answered with 503. Default none.
    pub keeper: Option<Keeper>,
    /// Where the keys of authorities are kept. Default none: sealed in the state.
    pub key_store: Option<Arc<KeyStore>>,
    /// Whether clusters are lent a trust with the token of who makes them. Default: no.
    pub trusts: bool,
    /// The declarations of the drivers that this release knows, in order of preference. Default: none.
    pub catalog: &'static [&'static dyn Capabilities],
    /// How much a source may ask of this member. Default: as much as it likes.
    pub source_rate: Option<Rate>,
    /// How much a project may ask of this member. Default: as much as it likes.
    pub project_rate: Option<Rate>,
    /// Origins whose pages may ask. Default: none.
    pub cors_origins: Vec<String>,
    /// Where this member may be sent for a manifest.
    pub reach: manifest::Reach,
    /// Who carries out the commands of the binary that come from other machines. Default: nobody.
    pub control: Option<Arc<dyn Control>>,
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
            max_waiting_bytes: 512 << 20,
            max_limit: 1000,
            max_watches: 256,
            keep_alive: Duration::from_secs(15),
            default_quota: model::quota::DEFAULT_CLUSTERS,
            default_quotas: DefaultQuotas::new(),
            drivers: Drivers::default(),
            tenant_machines: false,
            one_service: false,
            join_token_life: Duration::from_secs(3600),
            lookups: None,
            keeper: None,
            key_store: None,
            trusts: false,
            catalog: &[],
            source_rate: None,
            project_rate: None,
            cors_origins: Vec::new(),
            reach: manifest::Reach::default(),
            control: None,
        }
    }
}
