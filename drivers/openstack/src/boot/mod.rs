//! Renders all that a node gets for its boot.
//!
//! Its `user_data` has only a one-time token. The node redeems that at any member for its `script`, which has
//! its settings, files and keys, and reports the result the same way (`driver::join`). After that it contacts
//! the members only during a CA rotation.
//!
//! It may read the cluster's secrets and sign with its CA. It calls nothing, and changes no record.

pub(crate) mod file;
mod keepalived;
mod kubeadm;
pub(crate) mod node_certificates;
pub(crate) mod rehearsal;
pub(crate) mod script;
pub(crate) mod user_data;
