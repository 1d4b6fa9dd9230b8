//! Private keys: shown to nobody, wiped when they are dropped.

use std::fmt;

use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PublicKeyData, SignatureAlgorithm, SigningKey};
use zeroize::{Zeroize as _, Zeroizing};

use crate::Error;

/// A private key as PKCS #8 in PEM; `Debug` shows nothing of it.
#[derive(Clone, PartialEq, Eq)]
pub struct PrivateKey(Zeroizing<String>);

impl PrivateKey {
    /// A new one, ECDSA P-256, that belongs to no certificate.
    pub fn generate() -> Result<Self, Error> {
        Signer::new().map(|signer| signer.private())
    }

    /// The text: to be written to a file that only its owner may read, or to be sealed.
    pub fn pem(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PrivateKey(..)")
    }
}

/// A key that signs. The library's own form of it is not wiped by itself.
pub(crate) struct Signer(KeyPair);

impl Signer {
    /// A new key.
    pub(crate) fn new() -> Result<Self, Error> {
        KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map(Self).map_err(Error::Library)
    }

    /// The key of a text (PKCS #8, SEC 1 or PKCS #1 in PEM).
    pub(crate) fn from_pem(text: &str) -> Result<Self, Error> {
        KeyPair::from_pem(text).map(Self).map_err(Error::Key)
    }

    /// The key as text.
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
