//! The members' key-encryption keys. All members have the same set: one key wraps new data keys, and any
//! unwraps those it wrapped.
//!
//! A key file has one key per line, `jeroboam-key-1:` and 32 bytes in Base64; empty lines and `#` comments
//! are ignored. A key's *name* is derived from its hash, so members can compare keys without revealing them.

use std::{
    fmt,
    sync::{Arc, PoisonError, RwLock},
};

use aws_lc_rs::digest::{SHA256, digest};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use model::{cluster_secrets, id::ClusterId};
use zeroize::Zeroizing;

use crate::{
    DataKey, Error, Secret,
    cipher::{Cipher, KEY_LEN, random},
};

/// The prefix of a key's text form.
const PREFIX: &str = "jeroboam-key-1:";

/// Number of digest bytes in a key's name.
const NAME_LEN: usize = 8;

/// A non-empty set of key-encryption keys. Clones share the set and see replacements. `Debug` shows only
/// names.
#[derive(Clone)]
pub struct Keyring {
    keys: Arc<RwLock<Arc<[Key]>>>,
}

/// One key-encryption key.
struct Key {
    cipher: Cipher,
    name: String,
    /// Its line in a key file.
    line: Zeroizing<String>,
}

/// An encrypted data key, safe to store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wrapped {
    /// The name of the key that wrapped it.
    pub by: String,
    /// The wrapped key.
    pub bytes: Vec<u8>,
}

impl Key {
    fn read(line: &str) -> Result<Self, Error> {
        let encoded = line.strip_prefix(PREFIX).ok_or(Error::Key)?;
        let bytes = STANDARD.decode(encoded).map(Zeroizing::new).map_err(|_| Error::Key)?;
        if bytes.len() != KEY_LEN {
            return Err(Error::Key);
        }
        // The key is random and as long as the digest, so the name reveals nothing about it.
        let named = Zeroizing::new([b"jeroboam key name ".as_slice(), bytes.as_slice()].concat());
        let digest = digest(&SHA256, &named);
        let name = digest.as_ref().iter().take(NAME_LEN).map(|byte| format!("{byte:02x}")).collect();
        Ok(Self { cipher: Cipher::new(&bytes)?, name, line: Zeroizing::new(line.to_owned()) })
    }

    fn wrap(&self, owner: [u8; 16], key: &Secret) -> Result<Wrapped, Error> {
        Ok(Wrapped { by: self.name.clone(), bytes: self.cipher.encrypt(&associated_data(owner), key)? })
    }
}

impl Keyring {
    /// Parses a key file.
    ///
    /// # Errors
    /// Fails if it contains no key, or a line that is not a key.
    pub fn read(text: &str) -> Result<Self, Error> {
        // Keys also come from Barbican, which returns an uploaded file unchanged.
        let text = input::normalize(text);
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        let keys: Vec<Key> = lines.map(Key::read).collect::<Result<_, _>>()?;
        if keys.is_empty() {
            return Err(Error::Key);
        }
        Ok(Self { keys: Arc::new(RwLock::new(keys.into())) })
    }

    /// Generates a key and returns it as a line of a key file.
    ///
    /// # Errors
    /// Fails if the system's RNG does.
    pub fn generate() -> Result<Secret, Error> {
        let bytes = Zeroizing::new(random::<KEY_LEN>()?);
        let encoded = Zeroizing::new(STANDARD.encode(bytes.as_slice()));
        Ok(Secret::new([PREFIX.as_bytes(), encoded.as_bytes(), b"\n"].concat()))
    }

    /// Returns the contents of a key file with these keys, followed by the further ones of `others`.
    pub fn export(&self, others: Option<&Self>) -> Secret {
        let own = self.keys();
        let others = others.map(Self::keys).unwrap_or_default();
        let further = others.iter().filter(|other| own.iter().all(|key| key.name != other.name));
        let parts = Vec::from_iter(own.iter().chain(further).flat_map(|key| [key.line.as_bytes(), b"\n"]));
        Secret::new(parts.concat())
    }

    /// Replaces the keys of this keyring and all its clones.
    pub fn replace(&self, with: &Self) {
        let new = with.keys();
        *self.keys.write().unwrap_or_else(PoisonError::into_inner) = new;
    }

    fn keys(&self) -> Arc<[Key]> {
        Arc::clone(&self.keys.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the name of the first key. Names are not secret.
    pub fn name(&self) -> String {
        self.keys().first().map(|key| key.name.clone()).unwrap_or_default()
    }

    /// Returns the names of all keys, in order.
    pub fn names(&self) -> Vec<String> {
        self.keys().iter().map(|key| key.name.clone()).collect()
    }

    /// Generates a data key for `owner` and wraps it with the key named `by`; an empty name selects the first
    /// key.
    ///
    /// # Errors
    /// Fails if there is no such key, or the cryptographic library fails.
    pub fn new_data_key(&self, by: &str, owner: [u8; 16]) -> Result<(DataKey, Wrapped), Error> {
        let key = Zeroizing::new(random::<KEY_LEN>()?);
        let key = Secret::new(key.to_vec());
        let wrapped = find(&self.keys(), by)?.wrap(owner, &key)?;
        Ok((DataKey { cipher: Cipher::new(key.bytes())?, owner }, wrapped))
    }

    /// Unwraps the data key of `owner`.
    ///
    /// # Errors
    /// Fails if the wrapping key is missing, or the data key is corrupt or belongs to another owner.
    pub fn data_key(&self, owner: [u8; 16], wrapped: &Wrapped) -> Result<DataKey, Error> {
        let key = self.unwrapped(owner, wrapped)?;
        Ok(DataKey { cipher: Cipher::new(key.bytes()).map_err(|_| Error::Damaged)?, owner })
    }

    /// Unwraps a cluster's data key as the state stores it.
    ///
    /// # Errors
    /// As [`data_key`](Self::data_key).
    pub fn cluster_key(
        &self,
        cluster: ClusterId,
        stored: &cluster_secrets::DataKey,
    ) -> Result<DataKey, Error> {
        let wrapped = Wrapped { by: stored.wrapped_by.clone(), bytes: stored.key.bytes.clone() };
        self.data_key(*cluster.bytes(), &wrapped)
    }

    /// Rewraps a data key with the key named `by`.
    ///
    /// # Errors
    /// As [`data_key`](Self::data_key), or if there is no such key.
    pub fn rewrap(&self, by: &str, owner: [u8; 16], wrapped: &Wrapped) -> Result<Wrapped, Error> {
        let key = self.unwrapped(owner, wrapped)?;
        find(&self.keys(), by)?.wrap(owner, &key)
    }

    fn unwrapped(&self, owner: [u8; 16], wrapped: &Wrapped) -> Result<Secret, Error> {
        find(&self.keys(), &wrapped.by)?.cipher.decrypt(&associated_data(owner), &wrapped.bytes)
    }
}

/// Returns the key of this name; an empty name selects the first key.
fn find<'k>(keys: &'k [Key], name: &str) -> Result<&'k Key, Error> {
    let found = if name.is_empty() { keys.first() } else { keys.iter().find(|key| key.name == name) };
    found.ok_or_else(|| {
        let present = keys.iter().map(|key| key.name.as_str()).collect::<Vec<_>>().join(" and ");
        Error::OtherKey { encrypted: name.to_owned(), present }
    })
}

fn associated_data(owner: [u8; 16]) -> Vec<u8> {
    [b"jeroboam data key ".as_slice(), &owner].concat()
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keyring({})", self.names().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWNER: [u8; 16] = [7; 16];

    fn keyring() -> Keyring {
        Keyring::read(Keyring::generate().unwrap().text().unwrap()).unwrap()
    }

    fn secret() -> Secret {
        Secret::from("the answer".to_owned())
    }

    #[test]
    fn encryption_round_trips_with_unique_ciphertexts() {
        let keyring = keyring();
        let (key, wrapped) = keyring.new_data_key("", OWNER).unwrap();
        let encrypted = key.encrypt("f", &secret()).unwrap();
        assert_ne!(encrypted, key.encrypt("f", &secret()).unwrap(), "a nonce was used twice");
        let again = keyring.data_key(OWNER, &wrapped).unwrap();
        assert_eq!(again.decrypt("f", &encrypted).unwrap(), secret());
        assert_eq!(
            again.decrypt("f", &again.encrypt("f", &Secret::new(Vec::new())).unwrap()).unwrap().bytes(),
            b""
        );
        assert!(!encrypted.windows(4).any(|part| part == b"answ"));
    }

    #[test]
    fn decryption_fails_for_another_field_owner_or_key() {
        let keyring = keyring();
        let (key, wrapped) = keyring.new_data_key("", OWNER).unwrap();
        let encrypted = key.encrypt("f", &secret()).unwrap();
        assert_eq!(key.decrypt("g", &encrypted).unwrap_err(), Error::Damaged);
        assert_eq!(
            keyring.data_key([8; 16], &wrapped).unwrap_err(),
            Error::Damaged,
            "a data key is one owner's"
        );
        let (other, _) = keyring.new_data_key("", OWNER).unwrap();
        assert_eq!(other.decrypt("f", &encrypted).unwrap_err(), Error::Damaged);
        let stranger = DataKey { owner: [8; 16], ..keyring.data_key(OWNER, &wrapped).unwrap() };
        assert_eq!(stranger.decrypt("f", &encrypted).unwrap_err(), Error::Damaged, "moved to another owner");
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let keyring = keyring();
        let (key, wrapped) = keyring.new_data_key("", OWNER).unwrap();
        let encrypted = key.encrypt("f", &secret()).unwrap();
        for place in 0..encrypted.len() {
            let mut changed = encrypted.clone();
            changed[place] ^= 1;
            assert_eq!(key.decrypt("f", &changed).unwrap_err(), Error::Damaged, "byte {place}");
            assert_eq!(key.decrypt("f", &encrypted[..place]).unwrap_err(), Error::Damaged, "cut at {place}");
        }
        for place in 0..wrapped.bytes.len() {
            let mut changed = wrapped.clone();
            changed.bytes[place] ^= 1;
            assert_eq!(keyring.data_key(OWNER, &changed).unwrap_err(), Error::Damaged, "byte {place}");
        }
    }

    #[test]
    fn another_members_key_is_named() {
        let ours = keyring();
        let theirs = keyring();
        let (_, wrapped) = ours.new_data_key("", OWNER).unwrap();
        let error = theirs.data_key(OWNER, &wrapped).unwrap_err();
        assert_eq!(error, Error::OtherKey { encrypted: ours.name(), present: theirs.name() });
        assert_eq!(ours.name().len(), 2 * NAME_LEN);
    }

    #[test]
    fn first_key_wraps_and_all_keys_unwrap() {
        let [old, new] = [Keyring::generate().unwrap(), Keyring::generate().unwrap()];
        let keyring = Keyring::read(old.text().unwrap()).unwrap();
        let (key, wrapped) = keyring.new_data_key("", OWNER).unwrap();
        let encrypted = key.encrypt("f", &secret()).unwrap();
        let clone = keyring.clone();
        let both =
            Keyring::read(&format!("# since spring\n{}\n{}", new.text().unwrap(), old.text().unwrap()))
                .unwrap();
        keyring.replace(&both);
        assert_eq!(clone.names(), [both.name(), wrapped.by.clone()], "clones share their keys");
        assert_eq!(clone.data_key(OWNER, &wrapped).unwrap().decrypt("f", &encrypted).unwrap(), secret());
        assert_eq!(clone.new_data_key("", OWNER).unwrap().1.by, both.name());
        assert_eq!(
            clone.new_data_key(&wrapped.by, OWNER).unwrap().1.by,
            wrapped.by,
            "the one that is asked for"
        );
        let anew = clone.rewrap(&both.name(), OWNER, &wrapped).unwrap();
        let alone = Keyring::read(new.text().unwrap()).unwrap();
        assert_eq!(
            alone.data_key(OWNER, &anew).unwrap().decrypt("f", &encrypted).unwrap(),
            secret(),
            "the old key is not needed any more"
        );
        let error = alone.data_key(OWNER, &wrapped).unwrap_err();
        assert_eq!(error, Error::OtherKey { encrypted: wrapped.by, present: both.name() });
    }

    #[test]
    fn malformed_key_is_refused() {
        let good = Keyring::generate().unwrap();
        let good = good.text().unwrap().trim();
        let short = good.get(..good.len() - 4).unwrap();
        let besides = format!("{good}\nnonsense");
        for bad in [
            "",
            "# none",
            &besides,
            "jeroboam-key-1:",
            "jeroboam-key-2:AAAA",
            "nonsense",
            short,
            &good.replace(':', ": "),
        ] {
            assert_eq!(Keyring::read(bad).unwrap_err(), Error::Key, "{bad}");
        }
        assert_eq!(
            Keyring::read(good).unwrap().name(),
            Keyring::read(&format!("\u{feff}# new\r {good}\r\n\n")).unwrap().name()
        );
    }

    #[test]
    fn debug_shows_nothing() {
        let text = Keyring::generate().unwrap();
        let keyring = Keyring::read(text.text().unwrap()).unwrap();
        let (key, _) = keyring.new_data_key("", OWNER).unwrap();
        assert_eq!(format!("{:?} {key:?} {text:?}", secret()), "Secret(..) DataKey(..) Secret(..)");
        assert_eq!(format!("{keyring:?}"), format!("Keyring({})", keyring.name()));
    }
}
