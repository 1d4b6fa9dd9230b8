//! A scripted Docker endpoint: real HTTP, no containers.
//!
//! Members reach it through their ordinary driver, given only its address. It models networks, containers and
//! volumes with Docker's rules: container names and bridge interfaces are unique, ids are never reused, and
//! lists filter by label. It sees every call and none of the members' own claims, so the invariants about
//! effects are checked against it.
//!
//! * The **journal** records each call with the sequence numbers of its arrival, effect and response, and
//!   with its caller: member, incarnation, cluster, epoch, operation and step.
//! * The **script** makes calls slow, late, failing or hanging, drops the response after the effect, or makes
//!   cluster health flap. A call that has arrived takes effect even if its caller is gone, so a dead owner's
//!   call can act after its successor has taken over.
//! * The **fence** is the highest epoch that any call has carried for a cluster. When it is on, changes from
//!   a lower epoch are rejected. When it is off, as with real Docker, they take effect and are counted.
//!
//! The same server, journal and script also provide OpenStack ([`cloud`]), Marathon ([`marathon`]), a Swarm
//! manager ([`swarm`]) and a Kubernetes API ([`kubernetes`]).
//!
//! In reading order: [`caller`], [`journal`], `request`, [`events`], [`world`], [`cloud`], [`marathon`],
//! [`swarm`], [`kubernetes`], [`script`], [`listener`], [`server`].
//!
//! Not implemented: images (every image exists), events other than those of containers, and exec. No type is
//! shared with the product or its client library: paths and payloads are written from Docker's API
//! description.

mod booting;
pub mod caller;
pub mod cloud;
pub mod events;
pub mod journal;
pub mod kubernetes;
pub mod listener;
pub mod magnum;
pub mod marathon;
mod masters;
mod program;
mod request;
pub mod s3;
pub mod script;
pub mod server;
mod settings;
pub mod swarm;
#[cfg(test)]
mod tests;
mod tls;
mod virtual_hosts;
pub mod world;

pub use booting::{BootingCloud, join_token};
pub use caller::Caller;
pub use events::Event;
pub use journal::{Call, Journal, Outcome};
pub use masters::Masters;
pub use request::BackendRequest;
pub use script::Script;
pub use server::Backend;
pub use tls::Tls;
pub use virtual_hosts::VirtualHosts;
pub use world::{Effect, World};
