//! Plaintext secrets in memory.

use std::fmt;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use zeroize::Zeroizing;

use crate::{
    Error,
    cipher::{KEY_LEN, random},
};

/// Secret bytes, redacted in `Debug` and zeroized on drop.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Zeroizing<Vec<u8>>);

impl Secret {
    /// Takes ownership of the bytes without copying them.
    pub fn new(bytes: Vec<u8>) -> Self {
        Self(Zeroizing::new(bytes))
    }

    /// Generates a random password. A fixed prefix adds both letter cases, a digit and a symbol, which some
    /// services require.
    ///
    /// # Errors
    /// Fails if the system's RNG does.
    pub fn password() -> Result<Self, Error> {
        let bytes = Zeroizing::new(random::<KEY_LEN>()?);
        let encoded = Zeroizing::new(URL_SAFE_NO_PAD.encode(bytes.as_slice()));
        Ok(Self::new([b"Jb1-".as_slice(), encoded.as_bytes()].concat()))
    }

    /// Returns the bytes.
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the secret as text, if it is valid UTF-8.
    pub fn text(&self) -> Option<&str> {
        std::str::from_utf8(&self.0).ok()
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Self {
        Self::new(text.into_bytes())
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_long_and_never_the_same() {
        let one = Secret::password().unwrap();
        let other = Secret::password().unwrap();
        assert_ne!(one, other);
        // 256 random bits, six per character, after the fixed prefix.
        assert_eq!(one.text().unwrap().len(), 4 + 43);
    }
}
