//! Parses, validates and downloads Kubernetes manifests.
//!
//! A manifest is one pod, service or replication controller, as JSON or YAML. [`spec`] validates it and
//! returns the fields to store; [`object`] returns the object to send to an engine. Both parse as kubectl
//! does, so an accepted manifest can be applied.
//!
//! [`fetch()`] downloads a manifest, with limits on time, size, redirects and target addresses
//! ([`AddressPolicy`]).
//!
//! Full schema validation is left to the cluster's engine.

mod fetch;
mod parse;
mod reach;
mod read;

pub use fetch::fetch;
pub use parse::object;
pub use reach::{AddressPolicy, parse_range};
pub use read::spec;

/// An invalid manifest or manifest URL. Always the client's error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub String);

fn fail<T>(words: impl Into<String>) -> Result<T, Error> {
    Err(Error(words.into()))
}
