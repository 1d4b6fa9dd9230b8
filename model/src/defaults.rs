//! Magnum's defaults for omitted request fields.
//!
//! The API fills them in when it builds a command. Apply never does, so changing a default does not affect
//! existing log entries.

/// Default timeout of cluster operations, in minutes. Used for the deadline; the record keeps null.
pub use crate::cluster::create::DEFAULT_TIMEOUT_MIN as CREATE_TIMEOUT_MIN;
/// Default number of clusters per project.
pub use crate::quota::DEFAULT_CLUSTERS as CLUSTER_QUOTA;

/// Default timeout for bays created through an API version before 2016: unlimited.
pub const CLASSIC_CREATE_TIMEOUT_MIN: u32 = 0;

/// Default size of `default-worker`.
pub const NODE_COUNT: u32 = 1;

/// Default size of `default-master`.
pub const MASTER_COUNT: u32 = 1;

/// Default server type.
pub const SERVER_TYPE: &str = "vm";

/// Default for whether nodes get floating IPs.
pub const FLOATING_IP_ENABLED: bool = true;

/// Timeout of a container operation, in milliseconds of log time. It has to cover an image pull.
pub const CONTAINER_TIMEOUT_MS: u64 = 10 * 60 * 1000;

/// Timeout for stopping, pausing, unpausing, starting or deleting a container, in milliseconds of log time.
pub const CONTAINER_ACT_TIMEOUT_MS: u64 = 2 * 60 * 1000;

/// Timeout of a workload operation, in milliseconds of log time. Pods may be slow to terminate.
pub const WORKLOAD_TIMEOUT_MS: u64 = 5 * 60 * 1000;

/// The size in bytes at which an engine's driver cuts the output of an execute. It appends a notice, so only
/// cut output is longer.
pub const EXECUTE_BYTES: u64 = 1024 * 1024;

/// The COEs that a template may name.
pub const COES: [&str; 4] = ["kubernetes", "swarm", "swarm-mode", "mesos"];

/// Returns the default network driver of a COE.
pub fn network_driver(coe: &str) -> &'static str {
    if coe == "kubernetes" { "flannel" } else { "docker" }
}

/// Parses a boolean in any spelling that Magnum accepts.
pub fn boolean(text: &str) -> Option<bool> {
    let among = |words: [&str; 6]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    if among(["1", "t", "true", "on", "y", "yes"]) {
        Some(true)
    } else if among(["0", "f", "false", "off", "n", "no"]) {
        Some(false)
    } else {
        None
    }
}

/// Generates an object name from two random numbers: a Greek letter, a number from 1 to 24, and the kind.
pub fn name(letter: u64, number: u64, kind: &str) -> String {
    let place = usize::try_from(letter % 24).unwrap_or_default();
    let word = LETTERS.get(place).copied().unwrap_or("omega");
    format!("{word}-{}-{kind}", number % 24 + 1)
}

const LETTERS: [&str; 24] = [
    "alpha", "beta", "gamma", "delta", "epsilon", "zeta", "eta", "theta", "iota", "kappa", "lambda", "mu",
    "nu", "xi", "omicron", "pi", "rho", "sigma", "tau", "upsilon", "phi", "chi", "psi", "omega",
];
