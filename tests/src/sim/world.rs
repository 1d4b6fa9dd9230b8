//! The shared state of a simulation: the members and their disks, the backend and the trace.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use raft::{Handle, Role};
use storage::sim::{CrashKeeps, Faults, SimDisk};

use crate::sim::{cloud::Cloud, trace::Trace};

/// One member of a simulation: its disk outlives it.
pub struct Slot {
    /// The host's name.
    pub name: String,
    /// The member's disk.
    pub disk: SimDisk,
    /// Feeds its random numbers; moves on at every start.
    pub seed: u64,
    life: Mutex<Incarnation>,
}

#[derive(Default)]
struct Incarnation {
    handle: Option<Handle>,
    fatal: Option<String>,
    starts: u64,
}

impl Slot {
    fn new(name: String, seed: u64) -> Self {
        let disk = SimDisk::new(seed);
        // From 512 bytes to 64 KiB, so that a wrong read from the cache makes the members diverge.
        disk.set_cached_table_bytes(512 << (seed % 8));
        disk.set_faults(Faults {
            delay: Duration::from_micros(200)..Duration::from_millis(6),
            ..Faults::default()
        });
        Self { name, disk, seed, life: Mutex::default() }
    }

    fn life(&self) -> MutexGuard<'_, Incarnation> {
        self.life.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a new start and returns its number.
    pub fn starting(&self) -> u64 {
        let mut life = self.life();
        life.starts += 1;
        life.fatal = None;
        life.starts
    }

    /// Records that the member is running.
    pub fn runs(&self, handle: Handle) {
        self.life().handle = Some(handle);
    }

    /// Records that the member exited by itself.
    pub fn ended(&self, why: String) {
        let mut life = self.life();
        life.handle = None;
        life.fatal = Some(why);
    }

    /// Takes the reason why the member exited by itself, if it did.
    pub fn take_fatal(&self) -> Option<String> {
        self.life().fatal.take()
    }

    /// Records a kill and cuts the disk's power.
    pub fn crashed(&self, keeps: CrashKeeps) {
        // Drop the handle outside the lock, because it may own a lot.
        let handle = self.life().handle.take();
        drop(handle);
        self.disk.set_faults(Faults { crash: keeps, ..self.disk.faults() });
        self.disk.crash();
    }

    /// Returns the member's handle while it runs.
    pub fn handle(&self) -> Option<Handle> {
        self.life().handle.clone()
    }
}

/// The shared state of a simulation.
#[derive(Clone)]
pub struct World {
    /// The members.
    pub members: Arc<Vec<Slot>>,
    /// The backend.
    pub cloud: Cloud,
    /// The history and its hash.
    pub trace: Trace,
    /// Join tokens by member name, issued by the first member.
    pub tokens: Arc<Mutex<BTreeMap<String, String>>>,
}

impl World {
    /// Creates the world for a seed.
    pub fn new(seed: u64, members: usize) -> Self {
        let slots = (1..=members)
            .map(|number| Slot::new(format!("m{number}"), seed.wrapping_mul(31).wrapping_add(number as u64)))
            .collect();
        Self {
            members: Arc::new(slots),
            cloud: Cloud::new(seed ^ 0xc10d, 20),
            trace: Trace::default(),
            tokens: Arc::default(),
        }
    }

    /// Returns the member that claims leadership with the highest term, if any.
    pub fn leader(&self) -> Option<usize> {
        let leaders = self.members.iter().enumerate().filter_map(|(position, slot)| {
            let status = slot.handle()?.status();
            (status.role == Role::Leader).then_some((status.term, position))
        });
        leaders.max().map(|(_, position)| position)
    }

    /// Returns a member's join token once it is issued.
    pub fn token(&self, name: &str) -> Option<String> {
        self.tokens.lock().unwrap_or_else(PoisonError::into_inner).get(name).cloned()
    }
}
