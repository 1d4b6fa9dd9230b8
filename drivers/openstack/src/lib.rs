//! How are the services of an OpenStack cloud asked?
//!
//! A [`Session`] is one identity at one Keystone: it gets a token with its [`Credentials`], keeps it until shortly before its end, knows
//! from the token's catalog where each service is, and makes requests with it. On top stand one module per service with the few calls that
//! are made of it; [`keystone`] also says what a token that somebody else brought stands for. A [`Profile`] makes the session of a
//! person, out of `clouds.yaml` or the `OS_*` variables.
//!
//! # Invariants
//! * Every request has a limit in time, every answer one in bytes, and redirects are not followed: a token must not go where nobody sent it.
//! * A token that a service refuses (401) is thrown away and asked for again once, never more often.
//! * A guest's token ([`Session::guest`]) is used as it is and never exchanged for a longer one.
//! * What people wrote stands encoded in paths and queries: no name leads a request elsewhere.
//! * However many wait for a new token, one request fetches it.
//! * Secrets and tokens are shown by no `Debug` and stand in no error.
//! * Times: how long a token is good follows from the two times Keystone wrote into it, counted on the monotonic clock from before the
//!   request; the wall clock of this machine decides nothing here.
//!
//! # How something is made, found and removed
//! Services know no idempotency keys, and most names are not unique. So what is made here is looked for first, by a name or a mark that only
//! it has; that it is there already (409) is as good as made; and a lost answer is mended by asking again. What is removed may be gone
//! already, on its way, or held by something else ([`Removal`]).
//! How often and for how long something is repeated is decided by whoever calls.
//!
//! # Absent on purpose
//! Keystone v2, discovery of versions by their documents, retries (whoever calls knows what a repetition means), servers, and every other call
//! nobody makes.
//!
//! Read in this order: `transport`, `credentials`, `token`, `catalog`, `session`, `keystone`; then any service.

pub mod barbican;
mod catalog;
pub mod cinder;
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
mod profile;
mod removal;
mod session;
mod token;
mod transport;
pub mod trust;

pub use catalog::{Catalog, Interface};
pub use credentials::{Credentials, Realm, Scope, Secret, User};
pub use error::Error;
pub use key_store::KeyStore;
pub use profile::{Environment, Profile};
pub use removal::Removal;
pub use session::{Session, Target};
pub use token::{Granted, Named, Owned, Token};
pub use transport::{Answer, Limits, Transport, Wire, words};
