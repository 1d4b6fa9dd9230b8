//! Writes a snapshot of etcd to the store, and reads it back for a new master.
//!
//! A snapshot is a series of parts. Each is compressed with gzip and encrypted with AES-256-GCM under its own
//! name, so parts cannot be exchanged. The key is derived from the key of etcd's CA. The replicated state
//! keeps the [former ones](crate::records::key_sets) for earlier snapshots.

use std::{collections::BTreeMap, io::Write as _};

use drivers_core::{DesiredCluster, Error};
use flate2::{Compression, write::GzEncoder};
use model::snapshot::{Contents, Snapshot};
use secrets::{DataKey, Secret};
use sha2::{Digest as _, Sha256};

use crate::{
    base::store::{self, MAX_PARTS, Objects},
    kubernetes::api::Api,
    records::{
        key_sets::KeySet,
        keys, rows,
        slot::{Boot, Slot},
        state::State,
    },
};

/// The size of a part before compression. With [`MAX_PARTS`] it admits etcd's largest database, of 8 GiB.
const PART_BYTES: usize = 2 << 20;
/// etcd ends a snapshot with its SHA-256.
const DIGEST_BYTES: usize = 32;

/// For each group, the first index from which its nodes may be missing in a snapshot.
pub(crate) struct KnownNodes(BTreeMap<String, u64>);

impl KnownNodes {
    fn of(state: &State) -> Self {
        let mut first_unknown = BTreeMap::new();
        for (group, next_index) in &state.head.next_index {
            let first_booting = state.of_group(group).find(|slot| slot.boot != Boot::Up);
            let index = first_booting.map_or(*next_index, |slot| slot.id.index);
            first_unknown.insert(group.clone(), index);
        }
        Self(first_unknown)
    }

    pub(crate) fn in_snapshot(snapshot: &Snapshot) -> Result<Self, Error> {
        let unreadable = || Error::Refused(format!("the record of snapshot {} cannot be read", snapshot.id));
        let contents = snapshot.contents.as_ref().ok_or_else(unreadable)?;
        let first_unknown = serde_json::from_slice(&contents.nodes).map_err(|_| unreadable())?;
        Ok(Self(first_unknown))
    }

    /// A kubelet registers only once, so a worker whose Node the snapshot lacks would never return.
    pub(crate) fn lacks(&self, slot: &Slot) -> bool {
        self.0.get(&slot.id.group).is_none_or(|first| slot.id.index >= *first)
    }
}

fn failed(error: impl std::fmt::Display) -> Error {
    Error::Broken(format!("failed to pack or unpack a snapshot: {error}"))
}

fn key(desired: &DesiredCluster, set: &KeySet) -> Result<DataKey, Error> {
    DataKey::derive(set.etcd_key.as_bytes(), "jeroboam snapshot", *desired.id.bytes()).map_err(failed)
}

fn compress(plain: &Secret) -> std::io::Result<Secret> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(plain.bytes())?;
    Ok(Secret::new(encoder.finish()?))
}

/// Writes the parts of one attempt.
struct Writer<'a> {
    objects: &'a Objects,
    key: DataKey,
    prefix: String,
    pending: Vec<u8>,
    contents: Contents,
    /// Covers all pieces but `last`.
    digest: Sha256,
    last: Vec<u8>,
}

impl Writer<'_> {
    async fn push(&mut self, piece: Vec<u8>) -> Result<(), Error> {
        self.digest.update(&self.last);
        self.pending.extend_from_slice(&piece);
        self.last = piece;
        if self.pending.len() >= PART_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), Error> {
        if self.contents.parts == MAX_PARTS {
            return Err(Error::Refused("the cluster's etcd is larger than 8 GiB".to_owned()));
        }
        let plain = std::mem::take(&mut self.pending);
        let name = format!("{}{}", self.prefix, self.contents.parts);
        self.contents.parts += 1;
        self.contents.bytes += plain.len() as u64;
        let plain = Secret::new(plain);
        let compressed = tokio::task::spawn_blocking(move || compress(&plain)).await.map_err(failed)?;
        let compressed = compressed.map_err(failed)?;
        let encrypted = self.key.encrypt(&name, &compressed).map_err(failed)?;
        self.objects.put(name, encrypted).await
    }

    async fn finish(mut self) -> Result<Contents, Error> {
        let computed = self.digest.clone().finalize();
        if self.last.len() != DIGEST_BYTES || *computed != *self.last {
            return Err(Error::Broken("etcd has sent an incomplete snapshot".to_owned()));
        }
        if !self.pending.is_empty() {
            self.flush().await?;
        }
        Ok(self.contents)
    }
}

/// Stores the snapshot's last attempt. Each attempt starts with another master.
pub(crate) async fn take(
    objects: &Objects,
    api: &Api<'_>,
    state: &State,
    snapshot: &Snapshot,
) -> Result<Contents, Error> {
    let mut masters = Vec::from_iter(state.booted_masters().map(Slot::name));
    // A master whose boot has failed late may serve, and the remedy for that needs a snapshot first.
    if masters.is_empty() {
        masters.extend(state.masters().filter(|slot| slot.has_failed_guest()).map(Slot::name));
    }
    if !masters.is_empty() {
        let earlier_attempts = (snapshot.attempts as usize).saturating_sub(1);
        let first = earlier_attempts % masters.len();
        masters.rotate_left(first);
    }
    let contents = Contents {
        kube_version: api.version().await?,
        nodes: rows::encode(&KnownNodes::of(state).0)?,
        ..Contents::default()
    };
    let mut source = api.snapshot(&masters).await?;
    let key = key(api.desired, &keys::sets(api.desired).await?.current)?;
    let prefix = store::prefix(snapshot, snapshot.attempts);
    let mut writer = Writer {
        objects,
        key,
        prefix,
        pending: Vec::new(),
        contents,
        digest: Sha256::new(),
        last: Vec::new(),
    };
    while let Some(piece) = source.next_blob().await? {
        writer.push(piece).await?;
    }
    writer.finish().await
}

/// Returns a decrypted part, which is still compressed.
pub(crate) async fn read(
    objects: &Objects,
    desired: &DesiredCluster,
    prefix: &str,
    part: u32,
) -> Result<Secret, Error> {
    let name = format!("{prefix}{part}");
    let sets = keys::sets(desired).await?;
    let encrypted = objects.get(&name).await?;
    for set in sets.all() {
        if let Ok(plain) = key(desired, set)?.decrypt(&name, &encrypted) {
            return Ok(plain);
        }
    }
    Err(Error::Refused(format!("part {part} of the snapshot is damaged")))
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    fn key() -> DataKey {
        DataKey::derive(b"secret", "test", [1; 16]).unwrap()
    }

    async fn write(objects: &Objects, snapshot: &Snapshot, pieces: &[Vec<u8>]) -> Result<Contents, Error> {
        let prefix = store::prefix(snapshot, 1);
        let contents = Contents::default();
        let mut writer = Writer {
            objects,
            key: key(),
            prefix,
            pending: Vec::new(),
            contents,
            digest: Sha256::new(),
            last: Vec::new(),
        };
        for piece in pieces {
            writer.push(piece.clone()).await?;
        }
        writer.finish().await
    }

    #[tokio::test]
    async fn only_a_whole_snapshot_is_accepted_and_its_parts_cannot_be_read_or_exchanged() {
        let directory = tempfile::tempdir().unwrap();
        let snapshot = Snapshot { attempts: 1, ..Snapshot::default() };
        let objects = Objects::Directory(directory.path().to_owned());
        let prefix = store::prefix(&snapshot, 1);
        let mut pieces = Vec::from_iter((0..3).map(|byte| vec![byte; PART_BYTES / 2]));
        pieces.push(Sha256::digest(pieces.concat()).to_vec());
        for broken in [&pieces[..3], &pieces[1..], &[]] {
            assert!(write(&objects, &snapshot, broken).await.unwrap_err().to_string().contains("incomplete"));
        }
        let contents = write(&objects, &snapshot, &pieces).await.unwrap();
        assert_eq!((contents.parts, contents.bytes), (2, pieces.concat().len() as u64));
        let mut compressed = Vec::new();
        let mut whole = Vec::new();
        for (part, other) in [(0, 1), (1, 0)] {
            let stored = objects.get(&format!("{prefix}{part}")).await.unwrap();
            assert!(
                key().decrypt(&format!("{prefix}{other}"), &stored).is_err()
                    && !stored.starts_with(b"\x1f\x8b")
            );
            compressed.extend_from_slice(key().decrypt(&format!("{prefix}{part}"), &stored).unwrap().bytes());
        }
        flate2::read::MultiGzDecoder::new(&compressed[..]).read_to_end(&mut whole).unwrap();
        assert!(whole == pieces.concat());

        let later = format!("{}0", store::prefix(&snapshot, 2));
        objects.put(later.clone(), Vec::new()).await.unwrap();
        objects.delete(&snapshot).await.unwrap();
        assert!(
            objects.get(&format!("{prefix}0")).await.is_err() && objects.get(&later).await.is_ok(),
            "a later attempt stays"
        );
        let snapshot = Snapshot { state: model::snapshot::State::Deleting.into(), ..snapshot };
        objects.delete(&snapshot).await.unwrap();
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
        let unmounted = Objects::Directory(directory.path().join("absent"));
        assert!(
            write(&unmounted, &snapshot, &pieces).await.is_err()
                && unmounted.delete(&snapshot).await.is_err()
        );
    }
}
