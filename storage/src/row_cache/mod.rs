//! The rows with the highest keys of each table that apply and owners read.
//!
//! IDs begin with their creation time, so these are the newest objects, which have most of the open
//! operations. Small tables fit whole. The cache holds *every* row from some key on, so it also answers scans
//! and lookups of absent keys, which cost most in RocksDB.
//!
//! A commit updates the cache *before* it writes to the engine. So a cached table is the newest version that
//! any view can hold, and it is right for every reader that includes the table's last commit. Older readers
//! ask the engine.

mod suffix;
#[cfg(test)]
mod tests;

use std::sync::{Mutex, MutexGuard, OnceLock};

use bytes::Bytes;
use model::Visit;
use model::record::{Index, index_prefix};
use model::tables::table;

use self::suffix::Suffix;
use crate::engine::{Engine, Range, Visitor};
use crate::error::Error;
use crate::lock::lock;

const TABLES: [u8; 18] = [
    table::META,
    table::CLUSTER,
    table::OPERATION,
    table::OWNERSHIP,
    table::NODE_GROUP,
    table::TEMPLATE,
    table::MEMBER,
    table::QUOTA,
    table::CLUSTER_SECRETS,
    table::CATALOG,
    table::NODE,
    table::REMOVED_NODES,
    table::LEDGER,
    table::CONTAINER,
    table::WORKLOAD,
    table::SNAPSHOT,
    table::SINK,
    table::KEY_QUEUE,
];

/// Each of these counts as a table of its own.
const INDEXES: [Index; 6] = [
    Index::NodeGroupByCluster,
    Index::NodeByCluster,
    Index::OperationByCluster,
    Index::OperationOpenByCluster,
    Index::ContainerByCluster,
    Index::WorkloadByCluster,
];

/// The cache of one engine. It stays empty until the first commit, so that a state that is only inspected
/// pays nothing.
#[derive(Default)]
pub(crate) struct RowCache {
    /// [`TABLES`], then [`INDEXES`].
    tables: OnceLock<Vec<Mutex<Table>>>,
}

struct Table {
    /// The last commit that changed a cached key.
    commit: u64,
    rows: Suffix,
}

impl RowCache {
    /// Returns a row's value for a reader that includes at least `commits` commits; `None` if only the engine
    /// can tell.
    pub(crate) fn get(&self, key: &[u8], commits: u64) -> Option<Option<Bytes>> {
        let table = self.table(key)?;
        if table.commit > commits {
            return None;
        }
        Some(table.rows.get(key))
    }

    /// Visits a range for such a reader. Returns false, and visits nothing, if only the engine can.
    pub(crate) fn scan(&self, range: Range<'_>, commits: u64, visit: &mut Visitor<'_>) -> bool {
        // A copy, because the visitor may be slow or read this table again.
        let rows = self
            .table(range.start)
            .filter(|table| table.commit <= commits)
            .and_then(|table| table.rows.copy(range));
        let Some(rows) = rows else { return false };
        for (key, value) in &rows {
            if visit(key, value) == Visit::Stop {
                break;
            }
        }
        true
    }

    /// Records the changes that the commit with this number is about to write to `engine`. Only the state's
    /// one writer may call it.
    pub(crate) fn update(
        &self,
        engine: &dyn Engine,
        changes: impl Iterator<Item = (Vec<u8>, Option<Bytes>)>,
        commit: u64,
    ) -> Result<(), Error> {
        if self.tables.get().is_none() {
            let prefixes = TABLES
                .iter()
                .map(|table| vec![*table])
                .chain(INDEXES.iter().map(|index| index_prefix(*index, &[])));
            let load =
                |prefix: Vec<u8>| Ok(Mutex::new(Table { commit: 0, rows: Suffix::load(engine, &prefix)? }));
            let tables = prefixes.map(load).collect::<Result<_, Error>>()?;
            self.tables.get_or_init(|| tables);
        }
        for (key, value) in changes {
            if let Some(mut table) = self.table(&key) {
                table.commit = commit;
                table.rows.set(key, value);
            }
        }
        Ok(())
    }

    /// Locks the table whose cached part covers `key`.
    fn table(&self, key: &[u8]) -> Option<MutexGuard<'_, Table>> {
        let position = match key {
            [table::INDEX, index, ..] => {
                TABLES.len() + INDEXES.iter().position(|cached| *cached as u8 == *index)?
            }
            _ => TABLES.iter().position(|cached| key.first() == Some(cached))?,
        };
        self.tables.get()?.get(position).map(lock).filter(|table| table.rows.covers(key))
    }
}
