//! The ports that tenants and their clusters connect to, and the limits that protect a member from them.
//!
//! It imports only [`crate::base`]: the server passes in whatever answers the requests.
//!
//! * `serve` is the REST listener. `connections` admits its connections, `client` and `framing` guard their
//!   streams, `linger` ends them, and `tunnel` takes over those of private clusters.
//! * `autoscaler` serves the cluster autoscalers of the driver `openstack`.
//! * Both use `tls` and `source_limit`.

pub(crate) mod autoscaler;
mod client;
mod connections;
mod framing;
mod linger;
pub(crate) mod serve;
mod source_limit;
pub(crate) mod tls;
mod tunnel;
