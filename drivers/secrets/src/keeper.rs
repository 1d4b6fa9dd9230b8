//! The keys of the members: one of them wraps the data keys of new clusters, and each opens what it has wrapped. All members have the same ones.
//!
//! As text each is one line, `jeroboam-key-1:` and 32 bytes in Base64; empty lines and those that begin with `#` say nothing. The *name* of a key
//! is made of the key, so that two members can tell whether they have the same one without showing it.

use std::{
    fmt,
    sync::{Arc, PoisonError, RwLock},
};

use aws_lc_rs::digest::{SHA256, digest};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use zeroize::Zeroizing;

use crate::{
    DataKey, Error, Secret,
    cipher::{Cipher, KEY_LEN, random},
};

/// What the text of a key begins with.
const PREFIX: &str = "jeroboam-key-1:";

/// Bytes of a key's digest that make its name.
const NAME_LEN: usize = 8;

/// The keys of the members, one at least. Clones share them, so what replaces them counts everywhere. `Debug` shows their names only.
#[derive(Clone)]
pub struct Keeper {
    keys: Arc<RwLock<Arc<[Key]>>>,
}

/// One of the keys.
struct Key {
    cipher: Cipher,
    name: String,
}

/// A data key as it may lie anywhere.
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
        // The key is random and as long as the digest, so its name gives nothing of it away.
        let named = Zeroizing::new([b"jeroboam key name ".as_slice(), bytes.as_slice()].concat());
        let digest = digest(&SHA256, &named);
        let name = digest.as_ref().iter().take(NAME_LEN).map(|byte| format!("{byte:02x}")).collect();
        Ok(Self { cipher: Cipher::new(&bytes)?, name })
    }

    fn wrap(&self, owner: [u8; 16], key: &Secret) -> Result<Wrapped, Error> {
        Ok(Wrapped { by: self.name.clone(), bytes: self.cipher.seal(&about(owner), key)? })
    }
}

impl Keeper {
    /// Reads the text of keys.
    ///
    /// # Errors
    /// If there is none in it, or something else.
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

    /// The text of a new key.
    ///
    /// # Errors
    /// If there is no randomness to be had.
    pub fn generate() -> Result<Secret, Error> {
        let bytes = Zeroizing::new(random::<KEY_LEN>()?);
        let encoded = Zeroizing::new(STANDARD.encode(bytes.as_slice()));
        Ok(Secret::new([PREFIX.as_bytes(), encoded.as_bytes(), b"\n"].concat()))
    }

    /// Takes the keys that another one has: from now on, here and in every clone.
    pub fn replace(&self, with: &Self) {
        let new = with.keys();
        *self.keys.write().unwrap_or_else(PoisonError::into_inner) = new;
    }

    fn keys(&self) -> Arc<[Key]> {
        Arc::clone(&self.keys.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// The name of the first key: what may be shown of it.
    pub fn name(&self) -> String {
        self.keys().first().map(|key| key.name.clone()).unwrap_or_default()
    }

    /// The names of all keys, in their order.
    pub fn names(&self) -> Vec<String> {
        self.keys().iter().map(|key| key.name.clone()).collect()
    }

    /// A new data key for an owner, and the same wrapped by the key of this name; an empty name is the first key's.
    ///
    /// # Errors
    /// If there is no such key, or the library fails.
    pub fn new_data_key(&self, by: &str, owner: [u8; 16]) -> Result<(DataKey, Wrapped), Error> {
        let key = Zeroizing::new(random::<KEY_LEN>()?);
        let key = Secret::new(key.to_vec());
        let wrapped = find(&self.keys(), by)?.wrap(owner, &key)?;
        Ok((DataKey { cipher: Cipher::new(key.bytes())?, owner }, wrapped))
    }

    /// The data key of an owner, unwrapped.
    ///
    /// # Errors
    /// If a key wrapped it that is not here, if it was damaged, or if it is another owner's.
    pub fn data_key(&self, owner: [u8; 16], wrapped: &Wrapped) -> Result<DataKey, Error> {
        let key = self.unwrapped(owner, wrapped)?;
        Ok(DataKey { cipher: Cipher::new(key.bytes()).map_err(|_| Error::Damaged)?, owner })
    }

    /// The same data key, wrapped by the key of this name.
    ///
    /// # Errors
    /// As [`data_key`](Self::data_key), or if there is no such key.
    pub fn wrap_anew(&self, by: &str, owner: [u8; 16], wrapped: &Wrapped) -> Result<Wrapped, Error> {
        let key = self.unwrapped(owner, wrapped)?;
        find(&self.keys(), by)?.wrap(owner, &key)
    }

    fn unwrapped(&self, owner: [u8; 16], wrapped: &Wrapped) -> Result<Secret, Error> {
        find(&self.keys(), &wrapped.by)?.cipher.open(&about(owner), &wrapped.bytes)
    }
}

/// The key of this name; an empty one is the first key's.
fn find<'k>(keys: &'k [Key], name: &str) -> Result<&'k Key, Error> {
    let found = if name.is_empty() { keys.first() } else { keys.iter().find(|key| key.name == name) };
    found.ok_or_else(|| {
        let present = keys.iter().map(|key| key.name.as_str()).collect::<Vec<_>>().join(" and ");
        Error::OtherKey { sealed: name.to_owned(), present }
    })
}

fn about(owner: [u8; 16]) -> Vec<u8> {
    [b"jeroboam data key ".as_slice(), &owner].concat()
}

impl fmt::Debug for Keeper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keeper({})", self.names().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWNER: [u8; 16] = [7; 16];

    fn keeper() -> Keeper {
        Keeper::read(Keeper::generate().unwrap().text().unwrap()).unwrap()
    }

    fn secret() -> Secret {
        Secret::from("the answer".to_owned())
    }

    #[test]
    fn what_is_sealed_opens_again_and_is_never_twice_the_same() {
        let keeper = keeper();
        let (key, wrapped) = keeper.new_data_key("", OWNER).unwrap();
        let sealed = key.seal("f", &secret()).unwrap();
        assert_ne!(sealed, key.seal("f", &secret()).unwrap(), "a nonce was used twice");
        let again = keeper.data_key(OWNER, &wrapped).unwrap();
        assert_eq!(again.open("f", &sealed).unwrap(), secret());
        assert_eq!(again.open("f", &again.seal("f", &Secret::new(Vec::new())).unwrap()).unwrap().bytes(), b"");
        assert!(!sealed.windows(4).any(|part| part == b"answ"));
    }

    #[test]
    fn for_another_field_owner_or_key_it_does_not_open() {
        let keeper = keeper();
        let (key, wrapped) = keeper.new_data_key("", OWNER).unwrap();
        let sealed = key.seal("f", &secret()).unwrap();
        assert_eq!(key.open("g", &sealed).unwrap_err(), Error::Damaged);
        assert_eq!(keeper.data_key([8; 16], &wrapped).unwrap_err(), Error::Damaged, "a data key is one owner's");
        let (other, _) = keeper.new_data_key("", OWNER).unwrap();
        assert_eq!(other.open("f", &sealed).unwrap_err(), Error::Damaged);
        let stranger = DataKey { owner: [8; 16], ..keeper.data_key(OWNER, &wrapped).unwrap() };
        assert_eq!(stranger.open("f", &sealed).unwrap_err(), Error::Damaged, "moved to another owner");
    }

    #[test]
    fn every_changed_bit_is_found() {
        let keeper = keeper();
        let (key, wrapped) = keeper.new_data_key("", OWNER).unwrap();
        let sealed = key.seal("f", &secret()).unwrap();
        for place in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[place] ^= 1;
            assert_eq!(key.open("f", &changed).unwrap_err(), Error::Damaged, "byte {place}");
            assert_eq!(key.open("f", &sealed[..place]).unwrap_err(), Error::Damaged, "cut at {place}");
        }
        for place in 0..wrapped.bytes.len() {
            let mut changed = wrapped.clone();
            changed.bytes[place] ^= 1;
            assert_eq!(keeper.data_key(OWNER, &changed).unwrap_err(), Error::Damaged, "byte {place}");
        }
    }

    #[test]
    fn another_members_key_is_named() {
        let (ours, theirs) = (keeper(), keeper());
        let (_, wrapped) = ours.new_data_key("", OWNER).unwrap();
        let error = theirs.data_key(OWNER, &wrapped).unwrap_err();
        assert_eq!(error, Error::OtherKey { sealed: ours.name(), present: theirs.name() });
        assert_eq!(ours.name().len(), 2 * NAME_LEN);
    }

    #[test]
    fn the_first_key_wraps_and_all_of_them_open() {
        let [old, new] = [Keeper::generate().unwrap(), Keeper::generate().unwrap()];
        let keeper = Keeper::read(old.text().unwrap()).unwrap();
        let (key, wrapped) = keeper.new_data_key("", OWNER).unwrap();
        let sealed = key.seal("f", &secret()).unwrap();
        let clone = keeper.clone();
        let both = Keeper::read(&format!("# since spring\n{}\n{}", new.text().unwrap(), old.text().unwrap())).unwrap();
        keeper.replace(&both);
        assert_eq!(clone.names(), [both.name(), wrapped.by.clone()], "clones share their keys");
        assert_eq!(clone.data_key(OWNER, &wrapped).unwrap().open("f", &sealed).unwrap(), secret());
        assert_eq!(clone.new_data_key("", OWNER).unwrap().1.by, both.name());
        assert_eq!(clone.new_data_key(&wrapped.by, OWNER).unwrap().1.by, wrapped.by, "the one that is asked for");
        let anew = clone.wrap_anew(&both.name(), OWNER, &wrapped).unwrap();
        let alone = Keeper::read(new.text().unwrap()).unwrap();
        assert_eq!(alone.data_key(OWNER, &anew).unwrap().open("f", &sealed).unwrap(), secret(), "the old key is not needed any more");
        let error = alone.data_key(OWNER, &wrapped).unwrap_err();
        assert_eq!(error, Error::OtherKey { sealed: wrapped.by, present: both.name() });
    }

    #[test]
    fn a_text_that_is_no_key_is_refused() {
        let good = Keeper::generate().unwrap();
        let good = good.text().unwrap().trim();
        let short = good.get(..good.len() - 4).unwrap();
        let besides = format!("{good}\nnonsense");
        for bad in ["", "# none", &besides, "jeroboam-key-1:", "jeroboam-key-2:AAAA", "nonsense", short, &good.replace(':', ": ")] {
            assert_eq!(Keeper::read(bad).unwrap_err(), Error::Key, "{bad}");
        }
        assert_eq!(Keeper::read(good).unwrap().name(), Keeper::read(&format!("\u{feff}# new\r {good}\r\n\n")).unwrap().name());
    }

    #[test]
    fn debug_shows_nothing() {
        let text = Keeper::generate().unwrap();
        let keeper = Keeper::read(text.text().unwrap()).unwrap();
        let (key, _) = keeper.new_data_key("", OWNER).unwrap();
        assert_eq!(format!("{:?} {key:?} {text:?}", secret()), "Secret(..) DataKey(..) Secret(..)");
        assert_eq!(format!("{keeper:?}"), format!("Keeper({})", keeper.name()));
    }
}
