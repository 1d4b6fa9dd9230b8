//! An owned point-in-time view of a RocksDB database.
//!
//! A RocksDB snapshot borrows its database, but a view must outlive the call that created it. `self_cell`
//! ties the two together.

use std::sync::Arc;

use bytes::Bytes;
use rocksdb::{DB, ReadOptions};

use crate::engine::{EngineView, Family, Range, VisitEach, Visitor};
use crate::error::Error;
use crate::rocks::core::Core;
use crate::rocks::owned_snapshot::OwnedSnapshot;

/// A RocksDB snapshot with its database.
pub(crate) struct View {
    snapshot: OwnedSnapshot,
    reading: ReadOptions,
}

impl View {
    /// Takes a snapshot of the database.
    pub(crate) fn new(core: Arc<Core>) -> Self {
        let snapshot = OwnedSnapshot::new(core, |core| {
            let db: &DB = core.database.raw();
            db.snapshot()
        });
        let reading = options(&snapshot);
        Self { snapshot, reading }
    }
}

fn options(snapshot: &OwnedSnapshot) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_snapshot(snapshot.borrow_dependent());
    options
}

impl EngineView for View {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.snapshot.borrow_owner().database.get(family, key, &self.reading)
    }

    fn scan(&self, family: Family, range: Range<'_>, visit: &mut Visitor<'_>) -> Result<(), Error> {
        self.snapshot.borrow_owner().database.scan(family, range, options(&self.snapshot), visit)
    }

    fn get_many(&self, family: Family, keys: &[Vec<u8>]) -> Result<Vec<Option<Bytes>>, Error> {
        self.snapshot.borrow_owner().database.get_many(family, keys, &self.reading)
    }

    fn scan_each(
        &self,
        family: Family,
        prefixes: &[Vec<u8>],
        visit: &mut VisitEach<'_>,
    ) -> Result<(), Error> {
        self.snapshot.borrow_owner().database.scan_each(family, prefixes, options(&self.snapshot), visit)
    }
}
