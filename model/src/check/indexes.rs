//! Invariants of the key space: records are stored under their own keys, index rows match the records, and no
//! other keys exist.

use std::collections::BTreeMap;

use crate::{
    catalog::CatalogEntry,
    cluster::Cluster,
    cluster_secrets::ClusterSecrets,
    container::Container,
    event::Event,
    federation::Federation,
    idempotency::{
        IdempotencyRecord, ProposalRecord,
        queue::{KeyPage, KeyQueue},
    },
    keypair::KeyPair,
    ledger::LedgerRow,
    member::Member,
    node::{Node, removed::RemovedNodes},
    nodegroup::NodeGroup,
    operation::Operation,
    ownership::Ownership,
    quota::Quota,
    record::{self, Index, Record, full_key, index_prefix, index_rows},
    sink::Sink,
    snapshot::Snapshot,
    tables::{Fault, KeyRange, View, Visit, table},
    template::Template,
    workload::Workload,
};

pub(super) fn check(view: &(impl View + ?Sized), violations: &mut Vec<String>) -> Result<(), Fault> {
    let mut rows = BTreeMap::new();
    check_table::<CatalogEntry>(view, &mut rows, violations)?;
    check_table::<Cluster>(view, &mut rows, violations)?;
    check_table::<Container>(view, &mut rows, violations)?;
    check_table::<Event>(view, &mut rows, violations)?;
    check_table::<Federation>(view, &mut rows, violations)?;
    check_table::<KeyPage>(view, &mut rows, violations)?;
    check_table::<KeyQueue>(view, &mut rows, violations)?;
    check_table::<KeyPair>(view, &mut rows, violations)?;
    check_table::<LedgerRow>(view, &mut rows, violations)?;
    check_table::<Member>(view, &mut rows, violations)?;
    check_table::<Node>(view, &mut rows, violations)?;
    check_table::<NodeGroup>(view, &mut rows, violations)?;
    check_table::<Operation>(view, &mut rows, violations)?;
    check_table::<Ownership>(view, &mut rows, violations)?;
    check_table::<Quota>(view, &mut rows, violations)?;
    check_table::<IdempotencyRecord>(view, &mut rows, violations)?;
    check_table::<ProposalRecord>(view, &mut rows, violations)?;
    check_table::<RemovedNodes>(view, &mut rows, violations)?;
    check_table::<ClusterSecrets>(view, &mut rows, violations)?;
    check_table::<Sink>(view, &mut rows, violations)?;
    check_table::<Snapshot>(view, &mut rows, violations)?;
    check_table::<Template>(view, &mut rows, violations)?;
    check_table::<Workload>(view, &mut rows, violations)?;
    view.scan(KeyRange::prefix(&[table::INDEX]), &mut |row, value| {
        match rows.remove(row) {
            None => violations.push(format!("index row {row:?} belongs to no record")),
            Some(covered) if covered != value => {
                violations.push(format!("index row {row:?} does not match its record"))
            }
            Some(_) => {}
        }
        Visit::Continue
    })?;
    violations.extend(rows.keys().map(|row| format!("index row {row:?} is missing")));
    texts(view, violations)?;
    known_tables(view, violations)
}

/// The layout of a name index's rows, before the serial and the ID.
struct NameIndex {
    index: Index,
    leading_bytes: usize,
    texts: usize,
}

const NAMES: [NameIndex; 12] = [
    NameIndex { index: Index::TemplateByName, leading_bytes: 0, texts: 1 },
    NameIndex { index: Index::TemplatePublicByName, leading_bytes: 0, texts: 1 },
    NameIndex { index: Index::TemplateByProjectName, leading_bytes: 0, texts: 2 },
    NameIndex { index: Index::ClusterByName, leading_bytes: 0, texts: 1 },
    NameIndex { index: Index::ClusterByProjectName, leading_bytes: 0, texts: 2 },
    NameIndex { index: Index::ContainerByName, leading_bytes: 0, texts: 1 },
    NameIndex { index: Index::ContainerByProjectName, leading_bytes: 0, texts: 2 },
    NameIndex { index: Index::KeyPairByProjectName, leading_bytes: 0, texts: 2 },
    NameIndex { index: Index::FederationByName, leading_bytes: 0, texts: 1 },
    NameIndex { index: Index::FederationByProjectName, leading_bytes: 0, texts: 2 },
    NameIndex { index: Index::WorkloadByName, leading_bytes: 1, texts: 1 },
    NameIndex { index: Index::WorkloadByProjectName, leading_bytes: 1, texts: 2 },
];

/// Checks that indexed texts contain no zero byte. It is their terminator, so another one would break the
/// sort order.
fn texts(view: &(impl View + ?Sized), violations: &mut Vec<String>) -> Result<(), Fault> {
    for NameIndex { index, leading_bytes, texts } in NAMES {
        view.scan(KeyRange::prefix(&index_prefix(index, &[])), &mut |row, _| {
            let from_texts = row.get(2 + leading_bytes..).unwrap_or_default();
            let mut parts = from_texts.splitn(texts + 1, |byte| *byte == 0);
            if parts.nth(texts).map(<[u8]>::len) != Some(8 + 16) {
                violations.push(format!("index row {row:?} has a zero byte in a text"));
            }
            Visit::Continue
        })?;
    }
    Ok(())
}

/// Checks that each record is stored under its own key, and collects its expected index rows.
fn check_table<R: Record>(
    view: &(impl View + ?Sized),
    rows: &mut BTreeMap<Vec<u8>, Vec<u8>>,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let mut fault = None;
    view.scan(KeyRange::prefix(&[R::TABLE]), &mut |key, value| match record::decode::<R>(key, value) {
        Ok(record) => {
            if full_key(R::TABLE, &record.key()) != key {
                violations.push(format!("the record under {key:?} has another key"));
            }
            for row in index_rows(&record) {
                let value =
                    if record::clustered::<R>(&row) { record.encode_to_vec() } else { record.covered() };
                rows.insert(row, value);
            }
            Visit::Continue
        }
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

fn known_tables(view: &(impl View + ?Sized), violations: &mut Vec<String>) -> Result<(), Fault> {
    const TABLES: [u8; 25] = [
        table::CATALOG,
        table::CLUSTER,
        table::CONTAINER,
        table::EVENT,
        table::FEDERATION,
        table::IDEMPOTENCY,
        table::INDEX,
        table::KEY_PAGE,
        table::KEY_PAIR,
        table::KEY_QUEUE,
        table::LEDGER,
        table::MEMBER,
        table::META,
        table::NODE,
        table::NODE_GROUP,
        table::OPERATION,
        table::ORIGIN,
        table::OWNERSHIP,
        table::QUOTA,
        table::REMOVED_NODES,
        table::CLUSTER_SECRETS,
        table::SINK,
        table::SNAPSHOT,
        table::TEMPLATE,
        table::WORKLOAD,
    ];
    let everything = KeyRange { start: Vec::new(), end: vec![0xff; 2], reverse: false };
    view.scan(everything, &mut |key, _| {
        if !key.first().is_some_and(|first| TABLES.contains(first)) {
            violations.push(format!("the key {key:?} is in no table"));
        }
        Visit::Continue
    })
}

/// Checks that serials are unique and do not exceed their counter.
pub(super) fn serials(
    kind: &str,
    counter: u64,
    serials: impl Iterator<Item = u64>,
    violations: &mut Vec<String>,
) {
    let mut seen = BTreeMap::new();
    for serial in serials {
        *seen.entry(serial).or_insert(0_u32) += 1;
    }
    for (serial, times) in seen {
        if times > 1 || serial == 0 || serial > counter {
            violations.push(format!(
                "serial {serial} of a {kind} is there {times} times, the counter is at {counter}"
            ));
        }
    }
}
