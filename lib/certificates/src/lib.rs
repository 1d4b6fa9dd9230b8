//! Creates CAs and issues X.509 certificates.
//!
//! A [`CertificateAuthority`] issues certificates for mutual TLS and for clients, and signs certificate
//! signing requests ([`SigningRequest`]). Input and output are PEM; storage and encryption are up to the
//! caller. The current time is a parameter, so no clock is read. Keys come from the cryptographic library's
//! RNG even in simulations, which stay deterministic because no decision depends on a key.
//!
//! # Invariants
//! * Generated keys are ECDSA P-256.
//! * A loaded CA's key matches its certificate, and that certificate may sign.
//! * No issued certificate outlives its CA or is itself a CA.
//! * Private keys are redacted in `Debug` and zeroized on drop.
//!
//! Revocation lists and intermediate CAs are not supported.
//!
//! Reading order: `key`, `authority`, `issue`, `signing`.

mod authority;
mod error;
mod issue;
mod key;
mod signing;
mod validity_period;

pub use authority::CertificateAuthority;
pub use error::Error;
pub use issue::{Client, Issued, Request};
pub use key::PrivateKey;
pub use signing::{SigningOptions, SigningRequest};
