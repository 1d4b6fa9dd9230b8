//! Envelope encryption of cluster secrets.
//!
//! Secrets are encrypted before they are proposed, so the log, snapshots and backups contain no plaintext.
//! Each cluster has its own *data key*. It is stored in the state, wrapped by one of the members' keys
//! ([`Keyring`]), which exist only in a file on each member or in Barbican. A keyring may hold several keys,
//! so that they can be rotated without downtime.
//!
//! # Invariants
//! * All encryption is AES-256-GCM with a random 96-bit nonce. A data key encrypts the few secrets of one
//!   cluster, and a members' key wraps one data key per cluster, so both stay far below the safe limit for
//!   random nonces.
//! * A ciphertext is bound to its cluster and field, and does not decrypt anywhere else.
//! * Plaintext lives in a [`Secret`], which is redacted in `Debug` and zeroized on drop. Copies made
//!   elsewhere, such as network buffers or a library's stack, are not.
//!
//! Keys and nonces come from the cryptographic library's RNG, not the platform's: no decision depends on
//! them, and a simulation seed must not predict a key.
//!
//! Reading key files and re-encrypting a cluster under a new data key are left to callers.
//!
//! Reading order: `secret`, `keyring`, `data_key`, `spec`.

mod cipher;
mod data_key;
mod error;
mod keyring;
mod secret;
pub mod spec;

pub use data_key::DataKey;
pub use error::Error;
pub use keyring::{Keyring, Wrapped};
pub use secret::Secret;
