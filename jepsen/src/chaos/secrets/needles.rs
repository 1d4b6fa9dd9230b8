//! Searches arbitrary file contents for many strings at once.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use aho_corasick::AhoCorasick;
use base64::{Engine as _, prelude::BASE64_STANDARD};

use crate::{Error, RandomSource};

/// Shorter strings would match by chance, and are left out.
const SHORTEST: usize = 8;
/// The base64 alphabet. Random strings of it have no repetitions, so compression leaves them intact.
const LETTERS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
/// The prefix of every P-256 key in PKCS #8.
const ANY_KEY: &str = "MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg";

/// Generates a unique random string.
pub(super) fn canary(rng: &mut RandomSource) -> String {
    (0..48).filter_map(|_| rng.pick(LETTERS).copied()).map(char::from).collect()
}

/// A set of strings to search for.
#[derive(Debug, Default)]
pub(in crate::chaos) struct Needles {
    /// Descriptions with the bytes to search for.
    all: Vec<(String, Vec<u8>)>,
}

impl Needles {
    /// Adds a string with its description.
    pub(in crate::chaos) fn add(&mut self, what: &str, text: impl AsRef<[u8]>) {
        if text.as_ref().len() >= SHORTEST {
            self.all.push((what.to_owned(), text.as_ref().to_vec()));
        }
    }

    /// Adds the secret of a PEM private key: the raw scalar, and the parts of the text that encode it.
    pub(super) fn add_key(&mut self, what: &str, pem: &str) {
        let lines: Vec<&str> = pem.lines().filter(|line| !line.starts_with('-')).collect();
        // A P-256 key in PKCS #8 is a common 36-byte prefix, the private scalar and the public key.
        let number = decoded(&lines.concat()).get(36..68).map(<[u8]>::to_vec);
        let texts =
            [lines.first().and_then(|line| line.get(48..)), lines.get(1).and_then(|line| line.get(..24))];
        for part in texts.into_iter().flatten().map(|text| text.as_bytes().to_vec()).chain(number) {
            self.add(what, part);
        }
    }

    /// Adds the patterns that reveal any private key.
    pub(in crate::chaos) fn add_any_key(&mut self) {
        self.add("a private key in PEM", "PRIVATE KEY-----");
        self.add("a private key in base64", ANY_KEY);
        self.add("a private key in DER", decoded(ANY_KEY));
    }

    /// Returns the number of strings.
    pub(in crate::chaos) fn count(&self) -> usize {
        self.all.len()
    }

    /// Returns the descriptions of the strings that occur in `bytes`.
    #[expect(clippy::expect_used, reason = "only gigabytes of patterns exceed the automaton's limits")]
    pub(super) fn found(&self, bytes: &[u8]) -> BTreeSet<&str> {
        let search = AhoCorasick::new(self.all.iter().map(|(_, text)| text)).expect("few patterns");
        search
            .find_overlapping_iter(bytes)
            .map(|found| self.all[found.pattern().as_usize()].0.as_str())
            .collect()
    }
}

/// Decodes base64.
fn decoded(text: &str) -> Vec<u8> {
    BASE64_STANDARD.decode(text).unwrap_or_default()
}

/// Lists all files under a path.
///
/// # Errors
/// A directory cannot be read.
pub(super) fn files(path: &Path) -> Result<Vec<PathBuf>, Error> {
    if !path.is_dir() {
        // Skip sockets.
        return Ok(path.is_file().then(|| path.to_owned()).into_iter().collect());
    }
    let mut all = Vec::new();
    for entry in std::fs::read_dir(path).map_err(Error::file("list", path))? {
        all.extend(files(&entry.map_err(Error::file("list", path))?.path())?);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Made for this test and used nowhere.
    const PEM: &str = "-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgAAECAwQFBgcICQoL
DA0ODxAREhMUFRYXGBkaGxwdHh+hRANCAAQAAAAAAAAAAAAAAAAAAAAAAAAAAAAA
AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA
-----END PRIVATE KEY-----
";

    #[test]
    fn secrets_are_found_at_any_position() {
        let mut needles = Needles::default();
        needles.add("one", "abcdefghij");
        needles.add("two", "abcdefghxy");
        needles.add("too short", "abc");
        assert_eq!(needles.count(), 2);
        assert_eq!(needles.found(b"..abcdefghij"), BTreeSet::from(["one"]));
        assert_eq!(needles.found(b"abcdefghxy and abcdefghij"), BTreeSet::from(["one", "two"]));
        assert!(needles.found(b"abcdefghi abcdefgh").is_empty() && needles.found(b"").is_empty());
    }

    #[test]
    fn a_key_is_found_as_its_number_and_in_parts_of_its_text() {
        let mut needles = Needles::default();
        needles.add_key("key", PEM);
        let number: Vec<u8> = (0..32).collect();
        for text in
            [number.as_slice(), b"{AAECAwQFBgcICQoL\\nDA0O", b"DA0ODxAREhMUFRYXGBkaGxwd", PEM.as_bytes()]
        {
            assert_eq!(needles.found(text), BTreeSet::from(["key"]), "{text:?}");
        }
        // The prefix that all such keys share.
        assert!(needles.found(b"MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg").is_empty());
    }

    #[test]
    fn unknown_key_is_found_by_its_format() {
        let mut needles = Needles::default();
        needles.add_any_key();
        assert_eq!(
            needles.found(PEM.as_bytes()),
            BTreeSet::from(["a private key in PEM", "a private key in base64"])
        );
        assert_eq!(
            needles.found(&decoded(PEM.lines().nth(1).unwrap())),
            BTreeSet::from(["a private key in DER"])
        );
    }

    #[test]
    fn all_directories_are_searched() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(directory.path().join("a/b")).unwrap();
        for file in ["one", "a/two", "a/b/three"] {
            std::fs::write(directory.path().join(file), "x").unwrap();
        }
        assert_eq!(files(directory.path()).unwrap().len(), 3);
        assert_eq!(files(&directory.path().join("one")).unwrap().len(), 1);
        assert!(files(&directory.path().join("nothing")).unwrap().is_empty());
    }

    #[test]
    fn no_two_canaries_are_the_same() {
        let mut rng = RandomSource::seeded(1);
        let one = canary(&mut rng);
        let two = canary(&mut rng);
        assert!(one != two && one.len() == 48, "{one}");
    }
}
