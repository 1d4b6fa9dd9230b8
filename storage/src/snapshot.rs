//! Snapshots: file checkpoints of the state.
//!
//! * **Build**: flush the state, link a checkpoint into `snapshots/<name>/`, and read the applied mark and
//!   membership from the checkpoint itself, because apply continues meanwhile. `<name>.listing` is written
//!   last; a directory without one is garbage.
//! * **Send**: the listing, then its files in order and in chunks, any number of times.
//! * **Receive**: [`Incoming`] writes the chunks, verifies lengths and checksums, and syncs.
//! * **Install**: the files become a new state directory, which is opened and checked. Replacing
//!   `CURRENT_STATE` then commits the switch. The old directory is removed once it has no readers, or at the
//!   next start.
//!
//! The newest snapshot is kept, and older ones while they are referenced. All file I/O runs on the disk's I/O
//! thread.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use bytes::Bytes;

use crate::disk::{Disk, Open, on_disk};
use crate::engine::Kind;
use crate::error::Error;
use crate::format::Format;
use crate::incoming::{Incoming, Received};
use crate::listing::Listing;
use crate::lock::lock;
use crate::mark::Mark;
use crate::paths;
use crate::pending::Pending;
use crate::pointer;
use crate::state::{self, Live, State};
use crate::view::StateView;

const LISTING: &str = ".listing";
const LISTING_BYTES: usize = 64 << 20;

/// A snapshot on this member's disk; its files stay while a clone of this lives.
#[derive(Clone, Debug)]
pub struct Snapshot(Arc<SnapshotInner>);

#[derive(Debug)]
struct SnapshotInner {
    name: String,
    listing: Listing,
    /// Orders the snapshots of one index: a later one links fewer obsolete files.
    serial: u64,
}

impl Snapshot {
    /// Returns the snapshot's name on this disk.
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Returns the snapshot's listing.
    pub fn listing(&self) -> &Listing {
        &self.0.listing
    }

    /// Returns the last entry applied to the snapshot.
    pub fn applied(&self) -> &Mark {
        &self.0.listing.applied
    }

    /// The membership at that position.
    pub fn membership(&self) -> Option<&Bytes> {
        self.0.listing.membership.as_ref()
    }
}

/// The snapshots of one member. Clones share them.
#[derive(Clone)]
pub struct Snapshots(Arc<Inner>);

struct Inner {
    disk: Arc<dyn Disk>,
    state: State,
    incarnation: u64,
    registry: Mutex<Registry>,
}

#[derive(Default)]
struct Registry {
    snapshots: BTreeMap<String, Arc<SnapshotInner>>,
    retired: Vec<Retired>,
    last_serial: u64,
}

/// An old state directory.
struct Retired {
    directory: String,
    /// Lives while the directory has readers.
    in_use: Weak<()>,
}

impl Registry {
    fn next_serial(&mut self) -> u64 {
        self.last_serial += 1;
        self.last_serial
    }

    fn newest(&self) -> Option<&Arc<SnapshotInner>> {
        self.snapshots.values().max_by_key(|snapshot| (snapshot.listing.applied.index, snapshot.serial))
    }
}

impl Snapshots {
    /// Loads the snapshots on the disk, and removes those that an earlier run left unfinished.
    pub(crate) fn open(disk: Arc<dyn Disk>, state: State, incarnation: u64) -> Result<Self, Error> {
        disk.remove(paths::INCOMING)?;
        let mut registry = Registry::default();
        let names = disk.list(paths::SNAPSHOTS)?;
        for listed in names.iter().filter_map(|name| name.strip_suffix(LISTING)) {
            let path = listing_path(listed);
            match read_listing(&*disk, &path) {
                Ok(listing) => {
                    let snapshot = SnapshotInner { name: listed.to_owned(), listing, serial: 0 };
                    registry.snapshots.insert(listed.to_owned(), Arc::new(snapshot));
                }
                Err(error) => {
                    // A snapshot is only a copy, and can be rebuilt.
                    tracing::warn!(snapshot = listed, %error, "removing an unusable snapshot");
                    disk.remove(&path)?;
                }
            }
        }
        for name in &names {
            if !name.ends_with(LISTING) && !registry.snapshots.contains_key(name) {
                disk.remove(&directory_path(name))?;
            }
        }
        let snapshots = Self(Arc::new(Inner { disk, state, incarnation, registry: Mutex::new(registry) }));
        snapshots.prune()?;
        Ok(snapshots)
    }

    /// The newest snapshot.
    pub fn latest(&self) -> Option<Snapshot> {
        lock(&self.0.registry).newest().map(|snapshot| Snapshot(snapshot.clone()))
    }

    /// Computes [`StateView::digest`] on the disk's I/O thread.
    pub fn digest(&self, view: Arc<StateView>) -> Pending<[u8; 32]> {
        on_disk(&self.0.disk, move || view.digest(&[]))
    }

    /// Builds a durable snapshot of the current state, advances [`State::flushed_applied`], and removes older
    /// snapshots.
    ///
    /// # Errors
    /// [`Error::Refused`] if nothing was ever applied, or an engine error.
    pub fn build(&self) -> impl Future<Output = Result<Snapshot, Error>> + Send + 'static {
        let this = self.clone();
        async move {
            let live = this.0.state.live();
            let Some(mark) = live.applied() else {
                return Err(Error::Refused("cannot build a snapshot of an empty state".into()));
            };
            let serial = lock(&this.0.registry).next_serial();
            let name = format!("{:020}-{}-{serial}", mark.index, this.0.incarnation);
            let files = live.engine.checkpoint(&directory_path(&name)).await?;
            // After the checkpoint, so that the flushed mark covers the entries that were applied meanwhile.
            // Otherwise the log would keep them until the next snapshot.
            state::flush(live).await?;
            model::fault_point!("storage::snapshot::linked");
            let disk = this.0.disk.clone();
            on_disk(&disk.clone(), move || {
                let checkpoint =
                    disk.engine(&directory_path(&name), Kind::State, Open::ReadOnly).and_then(Live::open)?;
                let applied = checkpoint
                    .applied()
                    .ok_or_else(|| Error::corrupt("the new snapshot", "it has no applied mark"))?;
                let listing =
                    Listing { format: Format::NEWEST, applied, membership: checkpoint.membership(), files };
                drop(checkpoint);
                disk.replace(&listing_path(&name), &listing.encode())?;
                model::fault_point!("storage::snapshot::listed");
                let snapshot = Arc::new(SnapshotInner { name: name.clone(), listing, serial });
                lock(&this.0.registry).snapshots.insert(name, snapshot.clone());
                this.prune()?;
                Ok(Snapshot(snapshot))
            })
            .await
        }
    }

    /// Reads at most `max` bytes of a snapshot file from `offset`. Returns no bytes at the end of the file.
    ///
    /// # Errors
    /// [`Error::Snapshot`] when the snapshot has no such file.
    pub fn read(&self, snapshot: &Snapshot, file: &str, offset: u64, max: usize) -> Pending<Bytes> {
        let no_file =
            Error::Snapshot { name: snapshot.name().into(), reason: format!("it has no file {file}").into() };
        if !snapshot.listing().files.iter().any(|entry| entry.name == file) {
            return Pending::ready(Err(no_file));
        }
        let path = format!("{}/{file}", directory_path(snapshot.name()));
        let disk = self.0.disk.clone();
        let in_use = snapshot.clone();
        on_disk(&self.0.disk, move || {
            let bytes = disk.read(&path, offset, max)?.ok_or(no_file);
            drop(in_use);
            bytes
        })
    }

    /// Starts receiving a snapshot. Only one is received at a time; an earlier attempt is abandoned.
    ///
    /// # Errors
    /// [`Error::Snapshot`] when the state is newer already.
    pub fn receive(&self, listing: Listing) -> Result<Incoming, Error> {
        self.refuse_older(&listing)?;
        let serial = lock(&self.0.registry).next_serial();
        let path = format!("{}/{}-{serial}", paths::INCOMING, listing.applied.index);
        Ok(Incoming::new(self.0.disk.clone(), path, listing))
    }

    /// Replaces the state with a received snapshot. On return the switch is durable, and new views see the
    /// new state.
    ///
    /// # Errors
    /// [`Error::Snapshot`] if the files do not match the listing or the state has become newer. The old state
    /// is then kept.
    pub fn install(&self, received: Received) -> Pending<()> {
        let this = self.clone();
        on_disk(&self.0.disk, move || this.switch(&received))
    }

    fn switch(&self, received: &Received) -> Result<(), Error> {
        let Inner { disk, state, .. } = &*self.0;
        let listing = received.listing();
        self.refuse_older(listing)?;
        let old = pointer::read(&**disk)?;
        let fresh = pointer::next(&**disk)?;
        disk.rename(received.path(), &fresh)?;
        let opened = disk.engine(&fresh, Kind::State, Open::Existing).and_then(Live::open);
        let live = opened.and_then(|live| {
            if live.applied().as_ref() == Some(&listing.applied) && live.membership() == listing.membership {
                return Ok(live);
            }
            Err(snapshot_error(
                listing,
                "the applied index or membership in its files differs from its listing",
            ))
        });
        let live = match live {
            Ok(live) => live,
            Err(error) => {
                disk.remove(&fresh)?;
                return Err(error);
            }
        };
        model::fault_point!("storage::switch::before");
        pointer::write(&**disk, &fresh)?;
        model::fault_point!("storage::switch::after");
        let in_use = state.replace(live);
        lock(&self.0.registry).retired.push(Retired { directory: old, in_use });
        self.sweep()
    }

    fn refuse_older(&self, listing: &Listing) -> Result<(), Error> {
        match self.0.state.applied() {
            Some(applied) if applied.index > listing.applied.index => {
                Err(snapshot_error(listing, &format!("the state is at {} already", applied.index)))
            }
            _ => Ok(()),
        }
    }

    /// Removes snapshots that are neither the newest nor referenced.
    fn prune(&self) -> Result<(), Error> {
        let gone: Vec<String> = {
            let mut registry = lock(&self.0.registry);
            let newest = registry.newest().map(|snapshot| snapshot.name.clone());
            let gone = registry.snapshots.values().filter(|snapshot| {
                Some(&snapshot.name) != newest.as_ref() && Arc::strong_count(snapshot) == 1
            });
            let gone: Vec<String> = gone.map(|snapshot| snapshot.name.clone()).collect();
            for name in &gone {
                registry.snapshots.remove(name);
            }
            gone
        };
        for name in gone {
            self.0.disk.remove(&listing_path(&name))?;
            self.0.disk.remove(&directory_path(&name))?;
        }
        self.sweep()
    }

    /// Removes old state directories that have no readers left.
    fn sweep(&self) -> Result<(), Error> {
        let is_unused = |retired: &mut Retired| retired.in_use.strong_count() == 0;
        let unused: Vec<Retired> = lock(&self.0.registry).retired.extract_if(.., is_unused).collect();
        for retired in unused {
            self.0.disk.remove(&retired.directory)?;
        }
        Ok(())
    }
}

fn snapshot_error(listing: &Listing, reason: &str) -> Error {
    Error::Snapshot { name: format!("at {}", listing.applied.index).into(), reason: reason.into() }
}

fn directory_path(name: &str) -> String {
    format!("{}/{name}", paths::SNAPSHOTS)
}

fn listing_path(name: &str) -> String {
    format!("{}/{name}{LISTING}", paths::SNAPSHOTS)
}

fn read_listing(disk: &dyn Disk, path: &str) -> Result<Listing, Error> {
    let bytes = disk.read(path, 0, LISTING_BYTES)?.unwrap_or_default();
    Listing::decode(&bytes)
}
