//! AES-256-GCM encryption. A ciphertext consists of a version byte, the nonce, the encrypted bytes and the
//! tag.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

use crate::{Error, Secret};

/// Version of the ciphertext format.
const LAYOUT: u8 = 1;

/// Key length in bytes.
pub(crate) const KEY_LEN: usize = 32;

/// Tag length in bytes.
const TAG_LEN: usize = 16;

/// An AES-256-GCM key. It has no `Debug`, and the library zeroizes it on drop.
pub(crate) struct Cipher(LessSafeKey);

impl Cipher {
    pub(crate) fn new(key: &[u8]) -> Result<Self, Error> {
        UnboundKey::new(&AES_256_GCM, key).map(|key| Self(LessSafeKey::new(key))).map_err(|_| Error::Key)
    }

    /// Encrypts a secret and authenticates `associated_data`.
    pub(crate) fn encrypt(&self, associated_data: &[u8], secret: &Secret) -> Result<Vec<u8>, Error> {
        let nonce: [u8; NONCE_LEN] = random()?;
        // Encrypted in place. Reserve the full size, so that no reallocation leaves a plaintext copy behind.
        let mut body = Vec::with_capacity(secret.bytes().len() + TAG_LEN);
        body.extend_from_slice(secret.bytes());
        let encrypted = self.0.seal_in_place_append_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::from(associated_data),
            &mut body,
        );
        if encrypted.is_err() {
            drop(Secret::new(body));
            return Err(Error::Library);
        }
        let mut encrypted = Vec::with_capacity(1 + NONCE_LEN + body.len());
        encrypted.push(LAYOUT);
        encrypted.extend_from_slice(&nonce);
        encrypted.extend_from_slice(&body);
        Ok(encrypted)
    }

    /// Decrypts a ciphertext and authenticates `associated_data`.
    pub(crate) fn decrypt(&self, associated_data: &[u8], encrypted: &[u8]) -> Result<Secret, Error> {
        let rest = encrypted.strip_prefix(&[LAYOUT]).ok_or(Error::Damaged)?;
        let (nonce, body) = rest.split_first_chunk::<NONCE_LEN>().ok_or(Error::Damaged)?;
        let mut body = body.to_vec();
        let opened =
            self.0.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(associated_data), &mut body);
        let length = opened.map_err(|_| Error::Damaged)?.len();
        body.truncate(length);
        Ok(Secret::new(body))
    }
}

/// Returns cryptographically secure random bytes.
pub(crate) fn random<const LEN: usize>() -> Result<[u8; LEN], Error> {
    let mut bytes = [0; LEN];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| Error::Library)?;
    Ok(bytes)
}
