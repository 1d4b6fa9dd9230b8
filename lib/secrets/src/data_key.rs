//! The data key that encrypts all secrets of one cluster.

use std::fmt;

use aws_lc_rs::hmac;

use crate::{Error, Secret, cipher::Cipher};

/// An unwrapped data key, obtained from a [`crate::Keyring`].
pub struct DataKey {
    pub(crate) cipher: Cipher,
    pub(crate) owner: [u8; 16],
}

impl DataKey {
    /// Derives a key from a secret that never changes, for data that a rotation cannot encrypt again. Each
    /// `purpose` gives another.
    ///
    /// # Errors
    /// Fails if the cryptographic library does.
    pub fn derive(secret: &[u8], purpose: &str, owner: [u8; 16]) -> Result<Self, Error> {
        let key = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), purpose.as_bytes());
        Ok(Self { cipher: Cipher::new(key.as_ref())?, owner })
    }

    /// Encrypts a secret for a field of the owner, such as `keypair.<id>`.
    ///
    /// # Errors
    /// Fails if the cryptographic library does.
    pub fn encrypt(&self, field: &str, secret: &Secret) -> Result<Vec<u8>, Error> {
        self.cipher.encrypt(&self.associated_data(field), secret)
    }

    /// Decrypts a field of the owner.
    ///
    /// # Errors
    /// Fails if the ciphertext is corrupt or belongs to another owner or field.
    pub fn decrypt(&self, field: &str, encrypted: &[u8]) -> Result<Secret, Error> {
        self.cipher.decrypt(&self.associated_data(field), encrypted)
    }

    /// Returns the associated data. The owner's ID has a fixed length, so the concatenation is unambiguous.
    fn associated_data(&self, field: &str) -> Vec<u8> {
        [b"jeroboam field ".as_slice(), &self.owner, field.as_bytes()].concat()
    }
}

impl fmt::Debug for DataKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DataKey(..)")
    }
}
