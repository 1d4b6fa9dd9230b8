//! The digest that identifies a state, and its backup.

use sha2::{Digest, Sha256};

/// The SHA-256 of a sequence of rows.
#[derive(Default)]
pub(crate) struct RowDigest(Sha256);

impl RowDigest {
    pub(crate) fn add(&mut self, key: &[u8], value: &[u8]) {
        for part in [key, value] {
            // The length prefix keeps different splits of the same bytes apart.
            self.0.update((part.len() as u64).to_le_bytes());
            self.0.update(part);
        }
    }

    pub(crate) fn finish(self) -> [u8; 32] {
        self.0.finalize().into()
    }
}
