//! What the server, its listeners and the tools share. It imports none of them.
//!
//! * [`config`] loads the configuration; `config/default.toml` is its reference.
//! * [`certificates`] reads and creates the peer PKI, and `reload` polls such files for changes.
//! * `error` has the errors that end the program, and `last_error` those of background tasks.
//! * `private_file` writes files that contain secrets.

pub mod certificates;
pub mod config;
pub(crate) mod error;
pub(crate) mod last_error;
pub(crate) mod private_file;
pub(crate) mod reload;
