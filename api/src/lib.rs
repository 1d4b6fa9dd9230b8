//! The REST API: Magnum's current API and its classic API of 2014 over one model, plus the operator API.
//!
//! `rest` holds the HTTP plumbing. `router` matches a request, and `rest::request` authenticates it,
//! negotiates the microversion and reads the body. The handlers are in `resource` and `admin`. The classic
//! API's terms appear only in files named `classic.rs`, in the route table and in `rest::version`.
//!
//! # Invariants
//! * A request never changes an external system. It reads the state and proposes commands; only a cluster's
//!   owner acts on them. It may query OpenStack to validate its token and the resources it refers to
//!   (`lookup`).
//! * This crate validates the form of a request. Checks that must not race run when the command is applied.
//! * An object of another project is not found (404), never forbidden.
//! * `error` holds the only mapping from errors to statuses.
//! * Every response carries the log index it reflects. Every wait has a deadline.
//!
//! # Requirements on the server
//! This crate limits request rates, the size and duration of bodies, and the memory of requests. The process
//! that embeds it must:
//! * Serve [`service`] over HTTP/1.1 and limit the duration and size of request heads (hyper:
//!   `header_read_timeout`, `max_headers`, `max_buf_size`), the number and memory of connections, and clients
//!   that do not read their responses.
//! * Insert a [`Peer`] into each request's extensions.
//! * Close a connection after a request with ambiguous framing or a chunked body.
//! * Call [`App::stop`] before its graceful shutdown.

mod admin;
mod app;
pub mod audit;
mod auth;
mod condition;
mod console;
mod control;
mod discovery;
mod encrypt;
mod error;
mod finalized;
mod health;
mod join;
mod lookup;
mod metrics;
mod openapi;
mod resource;
mod rest;
mod router;
mod settings;
mod watch;

pub use admin::{map, members, operations, orphans, ownership, plan};
pub use app::App;
pub use auth::{Caller, Error as TokenError, Identity, Keystone, KeystoneSettings, Policy, Tokens, policy};
pub use condition::{Condition, RestartScope, Severity};
pub use control::{Control, Operator};
pub use lookup::{Lookups, Service as LookupService, Settings as LookupSettings};
pub use metrics::exposition;
pub use resource::cluster::{
    NODES_MAX,
    driver::{is_magnum as is_magnum_driver, named as named_driver},
    import::ImportPreview,
};
pub use resource::operation::blocked;
pub use resource::template::network_drivers;
pub use rest::guard::{Activity, Framing, Peer, Rate, cors::is_origin, grouped};
pub use router::{router, routes, service};
pub use settings::{DefaultQuotas, Development, Drivers, Limits, Settings};
