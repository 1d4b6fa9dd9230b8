//! The operator's commands. The tenants' are in `jeroboam_client`.
//!
//! It may import the rest of the crate, and only `main` imports it.
//!
//! * [`cli`] parses every command, and carries most to a running member with [`crate::server::control`].
//! * `setup` prepares a cloud, `doctor` runs preflight checks, and `dev` prepares a development server.
//! * `import` migrates from Magnum, and `adopt` takes over its running clusters.

mod adopt;
pub mod cli;
mod dev;
mod doctor;
mod import;
mod setup;
