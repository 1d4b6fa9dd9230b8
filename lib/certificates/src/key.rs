//! Private keys that are redacted in `Debug` and zeroized on drop.

use std::fmt;

use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PublicKeyData, SignatureAlgorithm, SigningKey};
use zeroize::{Zeroize as _, Zeroizing};

use crate::Error;

/// A private key as PKCS #8 PEM, redacted in `Debug`.
#[derive(Clone, PartialEq, Eq)]
pub struct PrivateKey(Zeroizing<String>);

impl PrivateKey {
    /// Generates an ECDSA P-256 key.
    pub fn generate() -> Result<Self, Error> {
        Signer::new().map(|signer| signer.private())
    }

    /// Returns the PEM text. Encrypt it, or write it to a file that only its owner can read.
    pub fn pem(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PrivateKey(..)")
    }
}

/// A signing key. Wraps the library's type, which is not zeroized on drop.
pub(crate) struct Signer(KeyPair);

impl Signer {
    /// Generates an ECDSA P-256 key.
    pub(crate) fn new() -> Result<Self, Error> {
        KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map(Self).map_err(Error::Library)
    }

    /// Parses a PEM key (PKCS #8, SEC 1 or PKCS #1).
    pub(crate) fn from_pem(text: &str) -> Result<Self, Error> {
        KeyPair::from_pem(text).map(Self).map_err(Error::Key)
    }

    /// Exports the key as PEM.
    pub(crate) fn private(&self) -> PrivateKey {
        PrivateKey(Zeroizing::new(self.0.serialize_pem()))
    }
}

impl Drop for Signer {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl PublicKeyData for Signer {
    fn der_bytes(&self) -> &[u8] {
        self.0.der_bytes()
    }
    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.0.algorithm()
    }
}

impl SigningKey for Signer {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        self.0.sign(message)
    }
}
