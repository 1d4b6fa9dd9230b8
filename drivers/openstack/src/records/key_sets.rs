//! The keys that only a rotation of all keys replaces: those of etcd's CA and of service accounts. The keys of
//! Secrets and of snapshots are derived from the former. Pure.
//!
//! A new set is first accepted by all masters, then used, and only then do they drop the previous one. Each of
//! these moves is stored before a master hears of it. So a master that boots at any time works with all
//! others.

use std::collections::BTreeMap;

use drivers_core::Error;
use model::ledger::digest;
use secrets::Secret;
use serde::{Deserialize, Serialize};

use super::{
    keys::{self, ACCOUNTS_KEY, ETCD_CERTIFICATE, ETCD_KEY},
    rows,
};

/// The entry of the provisioner's secret with the sets beside the current one.
const ENTRY: &str = "key-sets";
/// The name of the set with which a cluster was created. Encrypted Secrets begin with their set's name.
const FIRST_NAME: &str = "jeroboam-1";
/// Each rotation that fails halfway leaves one more previous set.
const MAX_PREVIOUS: usize = 8;
/// A snapshot can be restored after this many rotations.
const MAX_RETIRED: usize = 100;

/// The keys of one generation, as PEM.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct KeySet {
    pub name: String,
    pub etcd_key: String,
    /// Set if it cannot be derived from the key, because Magnum has chosen its subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_certificate: Option<String>,
    /// Empty once the set is retired.
    pub accounts_key: String,
}

impl KeySet {
    fn generate() -> Result<Self, Error> {
        let etcd_key = keys::new_key()?.pem().to_owned();
        let accounts_key = keys::new_key()?.pem().to_owned();
        // A counter could repeat after a restore of the members.
        let name = format!("jeroboam-{:.12}", digest(&etcd_key));
        Ok(Self { name, etcd_key, etcd_certificate: None, accounts_key })
    }
}

/// The stored form of [`ENTRY`].
#[derive(Default, Serialize, Deserialize)]
struct Others {
    /// The name of the current set, unless that is the first.
    name: Option<String>,
    /// Masters may accept it, and none has used it.
    next: Option<KeySet>,
    /// Masters may still use them. The newest is first.
    previous: Vec<KeySet>,
    /// Only snapshots need them. The newest is first.
    retired: Vec<KeySet>,
}

/// All sets of a cluster.
pub(crate) struct KeySets {
    pub current: KeySet,
    others: Others,
}

impl KeySets {
    /// Reads the sets from the entries of the provisioner's secret, and leaves only those that are files.
    pub(crate) fn take(entries: &mut BTreeMap<String, String>) -> Result<Self, Error> {
        let others: Others = match entries.remove(ENTRY) {
            Some(text) => serde_json::from_str(&text).map_err(|_| keys::unreadable())?,
            None => Others::default(),
        };
        let current = KeySet {
            name: others.name.clone().unwrap_or_else(|| FIRST_NAME.to_owned()),
            etcd_key: entries.get(ETCD_KEY).cloned().ok_or_else(keys::unreadable)?,
            etcd_certificate: entries.get(ETCD_CERTIFICATE).cloned(),
            accounts_key: entries.get(ACCOUNTS_KEY).cloned().unwrap_or_default(),
        };
        Ok(Self { current, others })
    }

    /// Returns the provisioner's secret with these sets and the other `entries`.
    pub(crate) fn into_secret(self, mut entries: BTreeMap<String, String>) -> Result<Secret, Error> {
        let KeySet { name, etcd_key, etcd_certificate, accounts_key } = self.current;
        entries.insert(ETCD_KEY.to_owned(), etcd_key);
        entries.insert(ACCOUNTS_KEY.to_owned(), accounts_key);
        if etcd_certificate.is_none() {
            entries.remove(ETCD_CERTIFICATE);
        }
        let others = Others { name: Some(name), ..self.others };
        entries.insert(ENTRY.to_owned(), serde_json::to_string(&others).map_err(|_| keys::unreadable())?);
        Ok(Secret::new(rows::encode(&entries)?))
    }

    pub(crate) const fn next(&self) -> Option<&KeySet> {
        self.others.next.as_ref()
    }

    /// Returns the sets that a master must accept beside the current one.
    pub(crate) fn accepted(&self) -> impl Iterator<Item = &KeySet> {
        self.others.next.iter().chain(&self.others.previous)
    }

    /// Returns all sets that may have encrypted a Secret or a snapshot, the current one first.
    pub(crate) fn all(&self) -> impl Iterator<Item = &KeySet> {
        [&self.current].into_iter().chain(self.accepted()).chain(&self.others.retired)
    }

    /// Generates the next set, in place of one that an earlier attempt has never used.
    pub(crate) fn add_next(&mut self) -> Result<(), Error> {
        self.others.next = Some(KeySet::generate()?);
        Ok(())
    }

    /// Makes the next set the current one.
    pub(crate) fn promote(&mut self) {
        let Some(next) = self.others.next.take() else { return };
        let former = std::mem::replace(&mut self.current, next);
        self.others.previous.insert(0, former);
        self.retire_from(MAX_PREVIOUS);
    }

    /// Ends the acceptance of all previous sets.
    pub(crate) fn retire_previous(&mut self) {
        self.retire_from(0);
    }

    fn retire_from(&mut self, first: usize) {
        let Others { previous, retired, .. } = &mut self.others;
        let leaving = previous.split_off(first.min(previous.len()));
        let without_signer = |set| KeySet { accounts_key: String::new(), etcd_certificate: None, ..set };
        retired.splice(..0, leaving.into_iter().map(without_signer));
        retired.truncate(MAX_RETIRED);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(sets: KeySets) -> KeySets {
        let secret = sets.into_secret(BTreeMap::new()).unwrap();
        KeySets::take(&mut serde_json::from_slice(secret.bytes()).unwrap()).unwrap()
    }

    #[test]
    fn a_set_that_was_used_stays_readable_however_its_rotation_ends() {
        let (secret, _) = keys::generate(false).unwrap();
        let mut sets = KeySets::take(&mut serde_json::from_slice(secret.bytes()).unwrap()).unwrap();
        let mut used = vec![(FIRST_NAME.to_owned(), sets.current.etcd_key.clone())];
        // Each rotation gets this far.
        for stages in [3, 1, 2, 1, 3].into_iter().chain([2; 12]).chain([3]) {
            sets.add_next().unwrap();
            sets = stored(sets);
            if stages >= 2 {
                sets.promote();
                used.insert(0, (sets.current.name.clone(), sets.current.etcd_key.clone()));
                assert_eq!(sets.accepted().next().unwrap().name, used[1].0);
            }
            if stages == 3 {
                sets.retire_previous();
                assert_eq!(sets.accepted().count(), 0);
            }
            sets = stored(sets);
            let is_used = |set: &&KeySet| sets.next().is_none_or(|next| next.name != set.name);
            let known = sets.all().filter(is_used).map(|set| (set.name.clone(), set.etcd_key.clone()));
            assert!(Vec::from_iter(known) == used && sets.accepted().count() <= MAX_PREVIOUS + 1);
        }
    }
}
