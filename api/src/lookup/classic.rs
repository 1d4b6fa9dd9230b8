//! Additional lookups of the classic API.

/// Whether this route requires a template's key pair to exist. The current API checks only a cluster's.
pub(super) fn wants_keypair(path: &str) -> bool {
    path.starts_with("/v1/baymodels")
}
