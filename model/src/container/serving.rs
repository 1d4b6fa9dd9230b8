//! The settings that let a container host a service, and their observed state.

use std::fmt;

use prost::Message;

/// The most replicas of a container.
pub const MAX_REPLICAS: u32 = 32;

/// The longest time between SIGTERM and SIGKILL, in seconds.
pub const MAX_STOP_TIMEOUT_S: u32 = 300;

/// When the engine starts a container again after its process has exited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum RestartPolicy {
    /// Never.
    No = 0,
    /// After an exit status other than 0.
    OnFailure = 1,
    /// Unless its user has stopped it.
    Always = 2,
}

impl RestartPolicy {
    /// Returns the name used in the API.
    pub fn word(self) -> &'static str {
        match self {
            Self::No => "no",
            Self::OnFailure => "on-failure",
            Self::Always => "always",
        }
    }
}

/// A command that the engine runs in the container to judge its health.
#[derive(Clone, PartialEq, Message)]
pub struct HealthCheck {
    /// The command line. Exit status 0 means healthy.
    #[prost(string, tag = "1")]
    pub command: String,
    /// Seconds between two runs.
    #[prost(uint32, tag = "2")]
    pub interval_s: u32,
    /// Seconds after which a run has failed.
    #[prost(uint32, tag = "3")]
    pub timeout_s: u32,
    /// The number of consecutive failures that make the container unhealthy.
    #[prost(uint32, tag = "4")]
    pub retries: u32,
    /// Seconds after a start in which failures do not count.
    #[prost(uint32, tag = "5")]
    pub start_period_s: u32,
}

/// The login at the registry of a container's image. `Debug` omits the password.
#[derive(Clone, PartialEq, Message)]
#[prost(skip_debug)]
pub struct RegistryLogin {
    /// The user.
    #[prost(string, tag = "1")]
    pub username: String,
    /// Empty in the log and in the state, which have it only in the spec's envelope.
    #[prost(string, tag = "2")]
    pub password: String,
}

impl fmt::Debug for RegistryLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RegistryLogin").field(&self.username).finish()
    }
}

/// The result of a container's health checks. Later values are worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum ContainerHealth {
    /// The last run succeeded.
    Healthy = 0,
    /// No run has succeeded since the start.
    Starting = 1,
    /// Too many runs have failed, or a replica does not run.
    Unhealthy = 2,
}

impl ContainerHealth {
    /// Returns the name used in the API.
    pub fn word(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Starting => "starting",
            Self::Unhealthy => "unhealthy",
        }
    }
}

/// The observed state of a container that [serves](super::ContainerSpec::serves).
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct Serving {
    /// The number of replicas that run.
    #[prost(uint32, tag = "1")]
    pub running: u32,
    /// The worst health of all replicas; `None` without a health check, or if none runs.
    #[prost(enumeration = "ContainerHealth", optional, tag = "2")]
    pub health: Option<i32>,
    /// The published ports of the replicas that run.
    #[prost(message, repeated, tag = "3")]
    pub endpoints: Vec<Endpoint>,
}

/// An address at which one replica's port is published.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Message)]
pub struct Endpoint {
    /// The host's port.
    #[prost(uint32, tag = "1")]
    pub port: u32,
    /// Whether the protocol is UDP, and not TCP.
    #[prost(bool, tag = "2")]
    pub udp: bool,
    /// The host's address, as the engine knows it.
    #[prost(string, tag = "3")]
    pub host: String,
    /// The node's name; empty if the engine has only one.
    #[prost(string, tag = "4")]
    pub node: String,
}
