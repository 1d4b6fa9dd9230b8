//! An in-memory disk with deterministic crashes, I/O errors and bit rot.
//!
//! Every engine and file has a visible and a durable copy. A submitted batch is visible immediately, and
//! durable once its flush completes. A crash discards the rest, or keeps a random prefix of it. The same seed
//! and calls always give the same behavior, so failures can be replayed. There are no threads or tasks: a
//! flush is a future that sleeps on `tokio::time` and then marks the batches as durable.
//!
//! A handle ([`SimDisk::attach`]) represents one run of a process. After a crash or the next attach, calls on
//! older handles return [`Error::Closed`].
//!
//! Not simulated: torn batches (RocksDB's own tests cover atomicity) and wrong data with a valid checksum.

mod dump;
mod engine;
mod faults;
mod handle;
mod table;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

pub use crate::sim::faults::{CrashKeeps, Faults};
use crate::{
    disk::Disk,
    engine::Family,
    error::Error,
    lock::lock,
    sim::{handle::Handle, table::Table},
};

/// A simulated disk. Clones are the same disk.
#[derive(Clone)]
pub struct SimDisk {
    world: Arc<Mutex<World>>,
}

/// A copy of a disk's content, to simulate a restored backup or a reverted virtual machine.
#[derive(Clone)]
pub struct Image {
    tables: BTreeMap<String, Table>,
    files: BTreeMap<String, File>,
}

pub(crate) struct World {
    rng: ChaCha8Rng,
    pub(crate) faults: Faults,
    generation: u64,
    pub(crate) scans: u64,
    pub(crate) cached_table_bytes: usize,
    pub(crate) tables: BTreeMap<String, Table>,
    pub(crate) files: BTreeMap<String, File>,
}

/// A plain file's visible and durable content.
#[derive(Clone, Debug, Default)]
pub(crate) struct File {
    pub(crate) now: Vec<u8>,
    pub(crate) durable: Option<Vec<u8>>,
}

impl SimDisk {
    /// Creates an empty disk without faults.
    pub fn new(seed: u64) -> Self {
        let rng = ChaCha8Rng::seed_from_u64(seed);
        let world = World {
            rng,
            faults: Faults::default(),
            generation: 0,
            scans: 0,
            cached_table_bytes: crate::engine::CACHED_TABLE_BYTES,
            tables: BTreeMap::new(),
            files: BTreeMap::new(),
        };
        Self { world: Arc::new(Mutex::new(world)) }
    }

    /// Sets the faults for future calls. A failed engine stays failed until the next attach.
    pub fn set_faults(&self, faults: Faults) {
        lock(&self.world).faults = faults;
    }

    /// The faults in force.
    pub fn faults(&self) -> Faults {
        lock(&self.world).faults.clone()
    }

    /// Sets the size of each table in the row cache of states that are opened later, so that a small state
    /// can overflow it.
    pub fn set_cached_table_bytes(&self, bytes: usize) {
        lock(&self.world).cached_table_bytes = bytes;
    }

    /// Returns the number of scans that the row cache has not served, for tests of an operation's cost.
    pub fn scans(&self) -> u64 {
        lock(&self.world).scans
    }

    /// Returns a handle for a new run of the process. Nothing is lost unless the disk has crashed.
    pub fn attach(&self) -> Arc<dyn Disk> {
        let mut world = lock(&self.world);
        world.generation += 1;
        for table in world.tables.values_mut() {
            table.broken = None;
            table.busy_until = None;
        }
        let generation = world.generation;
        drop(world);
        Arc::new(Handle::new(self.world.clone(), generation))
    }

    /// Simulates a power loss: drops unflushed data according to [`Faults::crash`], and invalidates all
    /// handles.
    pub fn crash(&self) {
        let mut world = lock(&self.world);
        world.generation += 1;
        let world = &mut *world;
        for table in world.tables.values_mut() {
            let waiting = table.waiting.len();
            table.crash(kept(&mut world.rng, world.faults.crash, waiting));
        }
        world.files.retain(|_, file| {
            let durable = file.durable.clone().unwrap_or_default();
            let extra = file.now.strip_prefix(durable.as_slice()).map(<[u8]>::to_vec).unwrap_or_default();
            let keep = kept(&mut world.rng, world.faults.crash, extra.len());
            let exists = file.durable.is_some() || keep > 0;
            file.now = durable;
            file.now.extend(extra.into_iter().take(keep));
            file.durable = Some(file.now.clone());
            exists
        });
    }

    /// Copies the durable content.
    pub fn image(&self) -> Image {
        let world = lock(&self.world);
        let tables =
            world.tables.iter().map(|(location, table)| (location.clone(), Table::of(table.durable.clone())));
        let files = world.files.iter().filter_map(|(path, file)| {
            let durable = file.durable.clone()?;
            Some((path.clone(), File { now: durable.clone(), durable: Some(durable) }))
        });
        Image { tables: tables.collect(), files: files.collect() }
    }

    /// Rolls the disk back to `image`, and invalidates all handles.
    pub fn restore(&self, image: &Image) {
        let mut world = lock(&self.world);
        world.generation += 1;
        world.tables = image.tables.clone();
        world.files = image.files.clone();
    }

    /// Permanently flips one bit of a row, in both copies. Returns whether the row exists.
    pub fn rot(&self, location: &str, family: Family, key: &[u8]) -> bool {
        let mut world = lock(&self.world);
        let bit = world.rng.random();
        let Some(table) = world.tables.get_mut(location) else { return false };
        if let Some(cell) = table.durable.family_mut(family).get_mut(key) {
            cell.corrupt(bit);
        }
        let Some(cell) = table.now.family_mut(family).get_mut(key) else { return false };
        cell.corrupt(bit);
        true
    }

    /// Returns the number of batches that a crash could lose, across all engines.
    pub fn unflushed(&self) -> usize {
        lock(&self.world).tables.values().map(|table| table.waiting.len()).sum()
    }

    /// Paths of all engines and files, in order.
    pub fn paths(&self) -> Vec<String> {
        let world = lock(&self.world);
        let mut paths: Vec<String> = world.tables.keys().chain(world.files.keys()).cloned().collect();
        paths.sort();
        paths
    }
}

fn kept(rng: &mut ChaCha8Rng, keeps: CrashKeeps, of: usize) -> usize {
    match keeps {
        CrashKeeps::Nothing => 0,
        CrashKeeps::Prefix => rng.random_range(0..=of),
        CrashKeeps::Everything => of,
    }
}

impl World {
    /// Locks the disk. Fails if `generation` is outdated.
    pub(crate) fn enter(world: &Mutex<Self>, generation: u64) -> Result<MutexGuard<'_, Self>, Error> {
        let entered = lock(world);
        if entered.generation == generation { Ok(entered) } else { Err(Error::Closed) }
    }

    fn happens(&mut self, probability: f64) -> bool {
        probability > 0.0 && self.rng.random_bool(probability.min(1.0))
    }

    /// Decides whether to inject a write error.
    pub(crate) fn write_fault(&mut self) -> Result<(), Error> {
        if self.faults.full {
            return Err(Error::NoSpace { what: "writing to the simulated disk".into() });
        }
        let probability = self.faults.write_error;
        if self.happens(probability) { Err(broken("writing to")) } else { Ok(()) }
    }

    /// Decides whether to inject a flush error.
    pub(crate) fn flush_fault(&mut self) -> Option<Error> {
        let probability = self.faults.flush_error;
        self.happens(probability).then(|| broken("flushing"))
    }

    /// Decides whether to inject a read error.
    pub(crate) fn read_fault(&mut self) -> Result<(), Error> {
        let probability = self.faults.read_error;
        if self.happens(probability) { Err(broken("reading")) } else { Ok(()) }
    }

    /// Decides whether to flip a bit in the row being read, and which.
    pub(crate) fn rot(&mut self) -> Option<u32> {
        let probability = self.faults.rot;
        self.happens(probability).then(|| self.rng.random())
    }

    /// Returns the duration of the next job, or `None` for no delay.
    pub(crate) fn delay(&mut self) -> Option<Duration> {
        let low = self.faults.delay.start;
        let high = self.faults.delay.end;
        (low < high).then(|| self.rng.random_range(low..high))
    }
}

fn broken(doing: &str) -> Error {
    Error::Io {
        what: format!("{doing} the simulated disk").into(),
        reason: "Input/output error (simulated)".into(),
    }
}
