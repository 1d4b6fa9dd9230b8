//! The typed layer over `tables`: each record defines its table, its key and its index rows.
//!
//! Invariant: the index rows are exactly those of the stored records. [`put`] deletes the rows that only the
//! previous version had, so records must not be written any other way. Index keys end with the record's key,
//! so a list needs no second lookup to find it. Index rows can also carry a summary of the record
//! ([`Record::covered`]), or all of it ([`Record::CLUSTERED`]), which makes a page one scan.

use prost::Message;

use crate::{
    lookup::{Page, SortKey},
    scope::Scope,
    tables::{Fault, KeyRange, Tables, View, Visit, table},
};

/// The initial capacity of a page. Records are large, so growing the vector is expensive.
const USUAL_PAGE: usize = 128;

/// A value stored in a table under its own key.
pub trait Record: Message + Default + Clone + PartialEq {
    /// The first byte of the record's keys.
    const TABLE: u8;
    /// Indexes whose rows hold the whole record; for records that are listed often and rarely changed.
    const CLUSTERED: &[Index] = &[];
    /// Returns the key within the table.
    fn key(&self) -> Vec<u8>;
    /// Returns an (index, sort key) pair for each index row. [`index_prefix`] turns a pair into the row's
    /// prefix.
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        Vec::new()
    }
    /// Returns the value of the non-clustered index rows: data that scans need without reading the record.
    fn covered(&self) -> Vec<u8> {
        Vec::new()
    }
}

/// The secondary indexes. Append only; a byte is never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Index {
    /// Templates by project, then serial.
    TemplateByProject = 1,
    /// All templates by name, then serial.
    TemplateByName = 2,
    /// Public templates that are not hidden, by serial.
    TemplatePublic = 3,
    /// Clusters by project, then serial.
    ClusterByProject = 4,
    /// All clusters by name, then serial.
    ClusterByName = 5,
    /// Clusters by template.
    ClusterByTemplate = 6,
    /// All clusters by serial.
    ClusterBySerial = 7,
    /// Node groups by cluster, then serial.
    NodeGroupByCluster = 8,
    /// Nodes by project, then serial.
    NodeByProject = 9,
    /// Nodes by cluster, then serial.
    NodeByCluster = 10,
    /// Containers by project, then serial.
    ContainerByProject = 11,
    /// Containers by cluster, then serial.
    ContainerByCluster = 12,
    /// All containers by name, then serial.
    ContainerByName = 13,
    /// Operations by cluster, in order of acceptance.
    OperationByCluster = 14,
    /// Unfinished operations by deadline.
    OperationByDeadline = 15,
    /// Events by cluster, then log index.
    EventByCluster = 16,
    /// Clusters by owner.
    OwnershipByMember = 17,
    /// All templates by serial.
    TemplateBySerial = 18,
    /// Unfinished operations by cluster.
    OperationOpenByCluster = 19,
    /// Idempotency keys by expiry time.
    IdempotencyByExpiry = 20,
    /// Idempotency keys by project, then expiry time.
    IdempotencyByProject = 21,
    /// All containers by serial.
    ContainerBySerial = 22,
    /// All nodes by serial.
    NodeBySerial = 23,
    /// Operations of deleted clusters by expiry time.
    OperationByForget = 24,
    /// Operations with leftover resources, in order of acceptance.
    OperationByLeft = 50,
    /// Key pairs by project, then serial.
    KeyPairByProject = 70,
    /// Key pairs by name.
    KeyPairByName = 71,
    /// Key pairs by cluster, then serial.
    KeyPairByCluster = 72,
    /// Federations by project, then serial.
    FederationByProject = 80,
    /// All federations by name, then serial.
    FederationByName = 81,
    /// All federations by serial.
    FederationBySerial = 82,
    /// Templates by project, then name, then serial.
    TemplateByProjectName = 100,
    /// Public templates that are not hidden, by name, then serial.
    TemplatePublicByName = 101,
    /// Clusters by project, then name, then serial.
    ClusterByProjectName = 102,
    /// Containers by project, then name, then serial.
    ContainerByProjectName = 103,
    /// All quotas by serial.
    QuotaBySerial = 104,
    /// Workloads by project and kind, then serial.
    WorkloadByProject = 110,
    /// Workloads by cluster and kind, then serial.
    WorkloadByCluster = 111,
    /// All workloads by kind, then serial.
    WorkloadBySerial = 112,
    /// All workloads by kind, then name, then serial.
    WorkloadByName = 113,
    /// Workloads by cluster, kind, namespace and name: one each.
    WorkloadByPlace = 114,
    /// Key pairs by project, then name, then serial; those without a name come first.
    KeyPairByProjectName = 160,
    /// Federations by project, then name, then serial.
    FederationByProjectName = 161,
    /// Workloads by kind and project, then name, then serial.
    WorkloadByProjectName = 162,
    /// Snapshots that their cluster's owner has to take or to delete.
    SnapshotUnfinished = 230,
    /// Containers by the host ports that they take; see [`crate::container::port`].
    ContainerByPort = 240,
    /// Queues of idempotency keys by the earliest expiry of a page.
    KeyQueueByExpiry = 241,
}

/// Concatenates the parts of a key. Unlike `concat`, it is unrolled, so parts of a fixed length need no call.
#[inline(always)]
pub(crate) fn joined<const N: usize>(parts: [&[u8]; N]) -> Vec<u8> {
    let mut key = Vec::with_capacity(parts.iter().map(|part| part.len()).sum());
    for part in parts {
        key.extend_from_slice(part);
    }
    key
}

/// Returns a record's key prefixed with its table.
pub fn full_key(table: u8, key: &[u8]) -> Vec<u8> {
    joined([&[table], key])
}

/// Returns the prefix of all rows of `index` under `sort`.
pub fn index_prefix(index: Index, sort: &[u8]) -> Vec<u8> {
    joined([&[table::INDEX, index as u8], sort])
}

/// Encodes a text and a serial as a sort key.
pub fn text_serial_key(text: &str, serial: u64) -> Vec<u8> {
    joined([text.as_bytes(), &[0], &serial.to_be_bytes()])
}

/// Encodes a project, a name and a serial as a sort key.
pub fn texts_serial_key(text: &str, name: &str, serial: u64) -> Vec<u8> {
    joined([text.as_bytes(), &[0], name.as_bytes(), &[0], &serial.to_be_bytes()])
}

/// Encodes an ID and a serial as a sort key.
pub fn id_serial_key(id: &[u8; 16], serial: u64) -> Vec<u8> {
    joined([id, &serial.to_be_bytes()])
}

/// Encodes a text as part of a sort key. It ends with a zero byte, which `command::texts` bans from the text
/// itself.
pub fn text_key(text: &str) -> Vec<u8> {
    joined([text.as_bytes(), &[0]])
}

pub(crate) fn index_rows<R: Record>(record: &R) -> Vec<Vec<u8>> {
    let key = record.key();
    record.indexes().iter().map(|entry| index_row(entry, &key)).collect()
}

fn index_row((index, sort): &(Index, Vec<u8>), key: &[u8]) -> Vec<u8> {
    joined([&[table::INDEX, *index as u8], sort, key])
}

/// Returns whether an index row holds the whole record.
pub(crate) fn clustered<R: Record>(row: &[u8]) -> bool {
    R::CLUSTERED.iter().any(|index| row.get(1) == Some(&(*index as u8)))
}

/// Like `encode_to_vec`, but into a buffer that cannot grow, which makes each of the many small writes
/// cheaper.
pub fn encode(message: &impl Message) -> Vec<u8> {
    let mut bytes = vec![0; message.encoded_len()];
    message.encode_raw(&mut bytes.as_mut_slice());
    bytes
}

/// Decodes a stored record.
pub fn decode<R: Message + Default>(key: &[u8], value: &[u8]) -> Result<R, Fault> {
    R::decode(value).map_err(|error| Fault::Record {
        key: format!("{:?}", bytes::Bytes::copy_from_slice(key)),
        reason: error.to_string(),
    })
}

/// Returns the record under `key` of its table.
pub fn get<R: Record>(view: &(impl View + ?Sized), key: &[u8]) -> Result<Option<R>, Fault> {
    let whole = full_key(R::TABLE, key);
    view.get(&whole)?.map(|value| decode(&whole, &value)).transpose()
}

/// Stores a record and updates its index rows.
pub fn put<R: Record>(tables: &mut (impl Tables + ?Sized), record: &R) -> Result<(), Fault> {
    let previous: Option<R> = get(tables, &record.key())?;
    replace(tables, previous.as_ref(), record);
    Ok(())
}

/// Like [`put`], for a caller that has the previous version (`None` for a new record).
pub fn replace<R: Record>(tables: &mut (impl Tables + ?Sized), previous: Option<&R>, record: &R) {
    let key = record.key();
    let entries = record.indexes();
    let covered = record.covered();
    let whole = encode(record);
    debug_assert!(previous.is_none_or(|previous| previous.key() == key), "a record keeps its key");
    let before = previous.map(R::indexes).unwrap_or_default();
    let same = previous.is_some_and(|previous| previous.covered() == covered);
    for entry in before.iter().filter(|entry| !entries.contains(entry)) {
        tables.delete(index_row(entry, &key));
    }
    for entry in &entries {
        if R::CLUSTERED.contains(&entry.0) {
            tables.put(index_row(entry, &key), whole.clone());
        } else if !same || !before.contains(entry) {
            tables.put(index_row(entry, &key), covered.clone());
        }
    }
    tables.put(full_key(R::TABLE, &key), whole);
}

/// Like [`put`], for a record whose index rows, if it has any, are unchanged.
pub(crate) fn overwrite<R: Record>(tables: &mut (impl Tables + ?Sized), record: &R) {
    tables.put(full_key(R::TABLE, &record.key()), encode(record));
}

/// Returns whether there is a record under `key` of `R`'s table; reads no index and decodes nothing.
pub fn exists<R: Record>(view: &(impl View + ?Sized), key: &[u8]) -> Result<bool, Fault> {
    Ok(view.get(&full_key(R::TABLE, key))?.is_some())
}

/// Removes a record and its index rows.
pub fn delete<R: Record>(tables: &mut (impl Tables + ?Sized), record: &R) {
    for row in index_rows(record) {
        tables.delete(row);
    }
    tables.delete(full_key(R::TABLE, &record.key()));
}

/// Visits all records of a table in key order.
pub fn each<R: Record>(view: &(impl View + ?Sized), visit: &mut dyn FnMut(R) -> Visit) -> Result<(), Fault> {
    each_in(view, KeyRange::prefix(&[R::TABLE]), visit)
}

/// Decodes and visits the values of a range. One that cannot be decoded ends the scan with a fault.
pub(crate) fn each_in<R: Message + Default>(
    view: &(impl View + ?Sized),
    range: KeyRange,
    visit: &mut dyn FnMut(R) -> Visit,
) -> Result<(), Fault> {
    let mut fault = None;
    view.scan(range, &mut |key, value| match decode(key, value) {
        Ok(record) => visit(record),
        Err(error) => {
            fault = Some(error);
            Visit::Stop
        }
    })?;
    match fault {
        Some(fault) => Err(fault),
        None => Ok(()),
    }
}

/// Returns all records of a table. Use it only for small tables and checks.
pub fn all<R: Record>(view: &(impl View + ?Sized)) -> Result<Vec<R>, Fault> {
    let mut records = Vec::new();
    each(view, &mut |record| {
        records.push(record);
        Visit::Continue
    })?;
    Ok(records)
}

/// Returns the keys (within `R`'s table) of up to `limit` rows of `index` under `sort`, in order. `key_len`
/// is the length of `R`'s keys.
pub fn keys_by<R: Record>(
    view: &(impl View + ?Sized),
    index: Index,
    sort: &[u8],
    key_len: usize,
    limit: usize,
) -> Result<Vec<Vec<u8>>, Fault> {
    let mut keys = Vec::new();
    if limit == 0 {
        return Ok(keys);
    }
    view.scan(KeyRange::prefix(&index_prefix(index, sort)), &mut |row, _| {
        keys.push(row[row.len().saturating_sub(key_len)..].to_vec());
        if keys.len() < limit { Visit::Continue } else { Visit::Stop }
    })?;
    Ok(keys)
}

/// Returns up to `limit` records of `index` under `sort`, in order. Their keys must be 16-byte IDs.
pub fn list_by<R: Record>(
    view: &(impl View + ?Sized),
    index: Index,
    sort: &[u8],
    limit: usize,
) -> Result<Vec<R>, Fault> {
    let mut records = Vec::new();
    for key in keys_by::<R>(view, index, sort, 16, limit)? {
        if let Some(record) = get(view, &key)? {
            records.push(record);
        }
    }
    Ok(records)
}

/// Returns one page of the rows of `index` under `sort`, each as its [`SortKey`] followed by the record key.
/// Reads no other rows.
pub fn rows<P: SortKey>(
    view: &(impl View + ?Sized),
    index: Index,
    sort: &[u8],
    page: &Page<P>,
) -> Result<Vec<Vec<u8>>, Fault> {
    walk(view, index_prefix(index, sort), page, Vec::new(), |row, _| Ok(Some(row.to_vec())))
}

/// Fills the empty `rows` by calling `take` with each row's key (without `prefix`) and value.
fn walk<T, P: SortKey>(
    view: &(impl View + ?Sized),
    prefix: Vec<u8>,
    page: &Page<P>,
    mut rows: Vec<T>,
    take: impl Fn(&[u8], &[u8]) -> Result<Option<T>, Fault>,
) -> Result<Vec<T>, Fault> {
    let mut range = KeyRange::prefix(&prefix);
    range.reverse = page.descending;
    if let Some(after) = &page.after {
        let passed = KeyRange::prefix(&[prefix.as_slice(), &after.bytes()].concat());
        if page.descending { range.end = passed.start } else { range.start = passed.end }
    }
    let mut fault = None;
    if page.limit == 0 {
        return Ok(rows);
    }
    view.scan(range, &mut |row, value| {
        match take(row.get(prefix.len()..).unwrap_or_default(), value) {
            Ok(Some(taken)) => rows.push(taken),
            Ok(None) => {}
            Err(error) => fault = Some(error),
        }
        if rows.len() < page.limit && fault.is_none() { Visit::Continue } else { Visit::Stop }
    })?;
    match fault {
        Some(fault) => Err(fault),
        None => Ok(rows),
    }
}

/// Returns the records of one page of `index` under `sort`.
pub fn page<R: Record, P: SortKey>(
    view: &(impl View + ?Sized),
    index: Index,
    sort: &[u8],
    page: &Page<P>,
) -> Result<Vec<R>, Fault> {
    if !R::CLUSTERED.contains(&index) {
        let rows = rows(view, index, sort, page)?;
        return collect(view, rows.iter().filter_map(|row| P::record_key(row)));
    }
    let records = Vec::with_capacity(page.limit.min(USUAL_PAGE));
    walk(view, index_prefix(index, sort), page, records, |row, value| match value {
        // Written before cluster version 4.
        [] => get(view, P::record_key(row).unwrap_or_default()),
        whole => decode(row, whole).map(Some),
    })
}

/// Returns the records with these keys, in order, skipping missing ones.
pub fn collect<'k, R: Record>(
    view: &(impl View + ?Sized),
    keys: impl Iterator<Item = &'k [u8]>,
) -> Result<Vec<R>, Fault> {
    let keys: Vec<Vec<u8>> = keys.map(|key| full_key(R::TABLE, key)).collect();
    let values = view.get_many(&keys)?;
    let found = keys.iter().zip(values).filter_map(|(key, value)| value.map(|value| decode(key, &value)));
    found.collect()
}

/// Returns the first [`few`] records with this name that match `wanted`.
pub fn named<R: Record>(
    view: &(impl View + ?Sized),
    index: Index,
    name: &str,
    wanted: impl Fn(&R) -> bool,
) -> Result<Vec<R>, Fault> {
    few(view, index, &text_key(name), wanted)
}

/// Returns a [`few`] records with this name that are in the scope and match `wanted`. Other projects' records
/// cost a project nothing.
pub fn named_in<R: Record>(
    view: &(impl View + ?Sized),
    scope: Scope<'_>,
    (by_name, by_project_and_name): (Index, Index),
    name: &str,
    wanted: impl Fn(&R) -> bool,
) -> Result<Vec<R>, Fault> {
    match scope {
        Scope::All => named(view, by_name, name, wanted),
        Scope::Project(project) => {
            few(view, by_project_and_name, &[text_key(project), text_key(name)].concat(), wanted)
        }
    }
}

/// Returns the first records of `index` under `sort` that match `wanted`: as many as a lookup needs.
pub fn few<R: Record>(
    view: &(impl View + ?Sized),
    index: Index,
    sort: &[u8],
    wanted: impl Fn(&R) -> bool,
) -> Result<Vec<R>, Fault> {
    let mut found = Vec::new();
    let mut fault = None;
    view.scan(KeyRange::prefix(&index_prefix(index, sort)), &mut |row, _| {
        let key = row.get(row.len().saturating_sub(16)..).unwrap_or_default();
        match get::<R>(view, key) {
            Ok(Some(record)) if wanted(&record) => found.push(record),
            Ok(_) => {}
            Err(error) => fault = Some(error),
        }
        if found.len() <= crate::lookup::LISTED && fault.is_none() { Visit::Continue } else { Visit::Stop }
    })?;
    match fault {
        Some(fault) => Err(fault),
        None => Ok(found),
    }
}
