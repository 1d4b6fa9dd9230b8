//! A minimal client for OpenStack services.
//!
//! A [`Session`] authenticates to Keystone with [`Credentials`], caches the token until shortly before it
//! expires, and finds endpoints in the token's catalog. Each service has a module with the few calls that
//! Jeroboam makes; [`keystone`] also validates users' tokens. A [`Collection`] creates, lists and deletes
//! resources of any kind as JSON, and a [`Throttle`] bounds the requests to each service. A [`Profile`]
//! builds a session from `clouds.yaml` or the `OS_*` variables.
//!
//! # Invariants
//! * Every request has a timeout and every response a size limit. Redirects are not followed, so a token
//!   never reaches another host.
//! * A token that a service rejects (401) is discarded, and the request is retried once with a new one.
//! * A user's token ([`Session::guest`]) is used as it is and never exchanged for a longer-lived one.
//! * User-supplied names are percent-encoded in paths and queries.
//! * Concurrent callers share one request for a new token.
//! * Secrets and tokens appear neither in `Debug` output nor in errors.
//! * A token's lifetime is `expires_at - issued_at`, counted on the monotonic clock from before the request.
//!   The local wall clock is not used.
//!
//! # Idempotency
//! OpenStack has no idempotency keys, and most names are not unique. So a resource is first looked up by a
//! unique name or metadata, a conflict (409) counts as success, and a call with a lost response can be
//! repeated. A deletion reports its progress as a [`Removal`]. Callers decide when to retry.
//!
//! Keystone v2 and version discovery are not supported.
//!
//! Reading order: `transport`, `credentials`, `token`, `catalog`, `session`, `account`, `keystone`; then any service.

mod access_rule;
mod account;
pub mod barbican;
mod catalog;
pub mod cinder;
mod collection;
mod credentials;
mod error;
pub mod glance;
mod ident;
mod key_store;
pub mod keystone;
pub mod neutron;
pub mod nova;
pub mod octavia;
mod page;
mod password;
mod profile;
mod rejection;
mod removal;
mod session;
mod subnets;
mod throttle;
mod token;
mod transport;
pub mod trust;
pub mod users;

pub use access_rule::AccessRule;
pub use account::Account;
pub use catalog::{Catalog, Interface};
pub use collection::Collection;
pub use credentials::{Credentials, DomainRef, Scope, Secret, User};
pub use error::Error;
pub use key_store::KeyStore;
pub use password::Password;
pub use profile::{Environment, Profile};
pub use rejection::{Cause as RejectionCause, Place, Rejection};
pub use removal::Removal;
pub use session::{Session, Target, with_version};
pub use subnets::Subnets;
pub use throttle::{Rate, Throttle};
pub use token::{Granted, Named, Owned, Token};
pub use transport::{BodyStream, HttpResponse, HttpTransport, Limits, Transport, error_chain};
