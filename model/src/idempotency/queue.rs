//! Each project's idempotency keys in the order of their creation, which is also the order of their expiry
//! and eviction.
//!
//! The keys are listed in pages, and deleted a page at a time without being read. The newest page is part of
//! the queue's row. So a key costs one row of its own, and no index row. Its record may outlive its expiry
//! until that of its page's last key.

use prost::Message;

use super::key::{CAP, IdempotencyRecord};
use crate::{
    delimited,
    record::{self, Index, Record, full_key, index_prefix, joined, text_serial_key},
    tables::{Fault, KeyRange, Tables, View, Visit, table},
};

/// The keys of a full page. Each new key rewrites the newest page, so it is small.
const PAGE_KEYS: u64 = 16;

/// Consecutive keys of one project.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct KeyPage {
    #[prost(string, tag = "1")]
    pub(crate) project_id: String,
    /// Counts from 1.
    #[prost(uint64, tag = "2")]
    pub(crate) number: u64,
    /// The expiry of its last key.
    #[prost(uint64, tag = "3")]
    pub(crate) expires_ms: u64,
    /// The number of keys that were added, including those that were removed since.
    #[prost(uint64, tag = "4")]
    added: u64,
    /// The [`delimited`] keys of the records, without the project with which each begins.
    #[prost(bytes = "vec", tag = "5")]
    suffixes: Vec<u8>,
}

impl Record for KeyPage {
    const TABLE: u8 = table::KEY_PAGE;
    fn key(&self) -> Vec<u8> {
        text_serial_key(&self.project_id, self.number)
    }
}

impl KeyPage {
    fn new(project_id: &str, number: u64) -> Self {
        Self { project_id: project_id.to_owned(), number, ..Self::default() }
    }

    fn read(view: &(impl View + ?Sized), project_id: &str, number: u64) -> Result<Self, Fault> {
        let missing = || Fault::Record {
            key: format!("page {number} of the keys of {project_id}"),
            reason: "it is missing".to_owned(),
        };
        record::get(view, &text_serial_key(project_id, number))?.ok_or_else(missing)
    }

    /// Returns the keys of its records, with their table.
    pub(crate) fn rows(&self) -> impl Iterator<Item = Vec<u8>> {
        let mut rest = self.suffixes.as_slice();
        std::iter::from_fn(move || {
            Some(joined([&[table::IDEMPOTENCY], self.project_id.as_bytes(), delimited::take(&mut rest)?]))
        })
    }

    fn list(&mut self, row: &[u8]) {
        delimited::push(&mut self.suffixes, row.get(1 + self.project_id.len()..).unwrap_or_default());
    }

    fn without(&self, row: &[u8]) -> Self {
        let mut page = Self { suffixes: Vec::new(), ..self.clone() };
        for other in self.rows() {
            if other != row {
                page.list(&other);
            }
        }
        page
    }

    /// Deletes its records, and returns their number.
    fn delete_keys(&self, tables: &mut dyn Tables) -> usize {
        let mut count = 0;
        for row in self.rows() {
            tables.delete(row);
            count += 1;
        }
        count
    }
}

/// The queue of a project that has keys.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct KeyQueue {
    #[prost(message, required, tag = "1")]
    pub(crate) newest: KeyPage,
    /// The number of the oldest page.
    #[prost(uint64, tag = "2")]
    pub(crate) oldest: u64,
    /// No page expires before this time. It is moved only when it is reached, so that new keys leave the
    /// index alone.
    #[prost(uint64, tag = "3")]
    pub(crate) due_ms: u64,
}

impl Record for KeyQueue {
    const TABLE: u8 = table::KEY_QUEUE;
    fn key(&self) -> Vec<u8> {
        self.newest.project_id.as_bytes().to_vec()
    }
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        vec![(Index::KeyQueueByExpiry, self.due_ms.to_be_bytes().to_vec())]
    }
}

/// Stores a key that no page lists, and evicts the oldest page if the project has too many.
pub(super) fn push(tables: &mut dyn Tables, mut key: IdempotencyRecord) -> Result<(), Fault> {
    let project = key.project_id.as_str();
    let mut queue = match record::get::<KeyQueue>(tables, project.as_bytes())? {
        Some(queue) => queue,
        None => {
            let queue = KeyQueue { newest: KeyPage::new(project, 1), oldest: 1, due_ms: key.expires_ms };
            // Writes the index row, which the later overwrite leaves alone.
            record::replace(tables, None, &queue);
            queue
        }
    };
    if queue.newest.added >= PAGE_KEYS {
        record::overwrite(tables, &queue.newest);
        queue.newest = KeyPage::new(project, queue.newest.number + 1);
    }
    if queue.newest.number - queue.oldest > CAP.div_ceil(PAGE_KEYS) {
        let page = KeyPage::read(tables, project, queue.oldest)?;
        page.delete_keys(tables);
        record::delete(tables, &page);
        queue.oldest += 1;
    }
    let row = full_key(table::IDEMPOTENCY, &key.key());
    let page = &mut queue.newest;
    page.list(&row);
    key.page = page.number;
    page.expires_ms = key.expires_ms;
    page.added += 1;
    tables.put(row, record::encode(&key));
    record::overwrite(tables, &queue);
    Ok(())
}

/// Takes an expired key off its page, which would otherwise delete the key's next record.
pub(super) fn remove(tables: &mut dyn Tables, key: &IdempotencyRecord) -> Result<(), Fault> {
    let row = full_key(table::IDEMPOTENCY, &key.key());
    match record::get::<KeyQueue>(tables, key.project_id.as_bytes())? {
        Some(queue) if queue.newest.number == key.page => {
            let newest = queue.newest.without(&row);
            record::overwrite(tables, &KeyQueue { newest, ..queue });
        }
        _ => {
            let page = KeyPage::read(tables, &key.project_id, key.page)?;
            record::overwrite(tables, &page.without(&row));
        }
    }
    Ok(())
}

/// Deletes the expired pages that `limit` keys would fill, and returns the number of their keys.
pub(super) fn expire(tables: &mut dyn Tables, at_ms: u64, limit: usize) -> Result<usize, Fault> {
    let mut deleted = 0;
    let mut budget = limit as u64;
    for before in due(tables, at_ms, limit)? {
        let newest = &before.newest;
        for number in before.oldest..=newest.number {
            let page = if number == newest.number {
                newest.clone()
            } else {
                KeyPage::read(tables, &newest.project_id, number)?
            };
            if page.expires_ms > at_ms || budget == 0 {
                let rest = KeyQueue { oldest: number, due_ms: page.expires_ms, newest: newest.clone() };
                record::replace(tables, Some(&before), &rest);
                break;
            }
            deleted += page.delete_keys(tables);
            budget = budget.saturating_sub(page.added);
            if number == newest.number {
                record::delete(tables, &before)
            } else {
                record::delete(tables, &page)
            }
        }
        if budget == 0 {
            break;
        }
    }
    Ok(deleted)
}

/// Returns up to `limit` queues that may have an expired page.
pub(super) fn due(view: &(impl View + ?Sized), at_ms: u64, limit: usize) -> Result<Vec<KeyQueue>, Fault> {
    let start = index_prefix(Index::KeyQueueByExpiry, &0_u64.to_be_bytes());
    let end = index_prefix(Index::KeyQueueByExpiry, &at_ms.saturating_add(1).to_be_bytes());
    let prefix = start.len();
    let mut projects = Vec::new();
    view.scan(KeyRange { start, end, reverse: false }, &mut |row, _| {
        if projects.len() == limit {
            return Visit::Stop;
        }
        projects.push(row.get(prefix..).unwrap_or_default().to_vec());
        Visit::Continue
    })?;
    record::collect(view, projects.iter().map(Vec::as_slice))
}
