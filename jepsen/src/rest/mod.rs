//! Clients of the public API.
//!
//! * [`endpoint`]: one attempt against one member; yields the response, or whether the request may have
//!   arrived.
//! * [`api_client`]: retries across members with one idempotency key.
//! * [`baymodel`], [`bay`], [`cluster`], [`container`]: requests and responses of the objects that workloads
//!   use.
//! * [`operation`]: accepted changes and their steps.
//! * [`admin`]: a member's status, ownership and metrics.
//!
//! Payloads are deliberately written as plain JSON, so that no type is shared with the product.

pub mod admin;
pub mod api_client;
pub mod bay;
pub mod baymodel;
pub mod cluster;
pub mod container;
pub mod endpoint;
pub mod operation;

pub use api_client::{Answer, ApiClient, Roster, Tally};
pub use endpoint::{Attempt, Endpoint, Reply, Request};
