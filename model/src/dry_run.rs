//! Dry runs: applies an entry with the real apply code to an overlay that is then discarded.
//!
//! A dry run gets exactly the response that the request would get at that moment, including quota, name and
//! status checks, and shows the resulting records. It reserves nothing, so the real request may still get
//! another result.

use std::{collections::BTreeMap, ops::Deref};

use bytes::Bytes;

use crate::{
    apply::{Applied, Entry, apply, begin},
    cluster,
    id::OperationId,
    ledger,
    operation::{self, Kind, Operation, State, end::End},
    record,
    tables::{Fault, KeyRange, Tables, View, Visit},
};

/// An overlay of uncommitted changes on a view.
#[derive(Clone)]
pub struct Overlay<B> {
    below: B,
    /// `None` marks a deleted row.
    changes: BTreeMap<Vec<u8>, Option<Bytes>>,
}

/// The state after one entry.
pub type DryRun<'v> = Overlay<&'v dyn View>;

impl<B> std::fmt::Debug for Overlay<B> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Overlay").field("changes", &self.changes.len()).finish_non_exhaustive()
    }
}

/// Applies an entry to an overlay on `view`, which is not modified.
///
/// # Errors
/// As [`apply`].
pub fn preview<'v>(view: &'v dyn View, entry: &Entry<'_>) -> Result<(Applied, DryRun<'v>), Fault> {
    let mut dry_run = Overlay::new(view);
    let applied = apply(&mut dry_run, entry)?;
    Ok((applied, dry_run))
}

impl<B: Deref<Target: View>> Overlay<B> {
    /// Creates an overlay without changes.
    pub fn new(below: B) -> Self {
        Self { below, changes: BTreeMap::new() }
    }

    /// Applies an entry, and at the next index lets its operation succeed, so that a further dry run can
    /// build on it.
    ///
    /// # Errors
    /// As [`apply`].
    pub fn assume(&mut self, entry: &Entry<'_>) -> Result<(), Fault> {
        let done = apply(self, entry)?.outcome.into_result().unwrap_or_default();
        let Ok(id) = uuid::Uuid::from_slice(&done.operation) else { return Ok(()) };
        let started = operation::query::by_id(&*self, OperationId::new(id))?;
        let Some(started) = started.filter(Operation::open).filter(|started| !started.queued) else {
            return Ok(());
        };
        let mut context = begin(self, &Entry { index: entry.index.saturating_add(1), ..*entry })?;
        operation::end::end(&mut context, &started, End { state: State::Succeeded, ..End::default() })?;
        if matches!(started.kind(), Kind::ClusterCreate | Kind::ClusterUpgrade)
            && let Some(previous) = cluster::query::by_id(context.tables, started.cluster)?
        {
            // Only the driver could describe the new servers. The old ones would look like an unfinished
            // upgrade.
            ledger::remove(&mut context, previous.id)?;
            let mut cluster = previous.clone();
            let observed = cluster.observed.get_or_insert_default();
            observed.api_address.get_or_insert_with(|| "unknown".to_owned());
            observed.coe_version = None;
            record::replace(context.tables, Some(&previous), &cluster);
        }
        record::overwrite(context.tables, &context.meta);
        match context.fault {
            Some(fault) => Err(fault),
            None => Ok(()),
        }
    }
}

impl<B: Deref<Target: View>> View for Overlay<B> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        match self.changes.get(key) {
            Some(changed) => Ok(changed.clone()),
            None => self.below.get(key),
        }
    }

    fn scan(&self, range: KeyRange, visit: &mut dyn FnMut(&[u8], &[u8]) -> Visit) -> Result<(), Fault> {
        if range.start >= range.end {
            return Ok(());
        }
        let reverse = range.reverse;
        let mut rows = self.changes.range(range.start.clone()..range.end.clone());
        let mut step = move || if reverse { rows.next_back() } else { rows.next() };
        let mut own = step();
        let mut going = true;
        self.below.scan(range, &mut |key, value| {
            // The changes up to this key come first, and one with the same key replaces it.
            let is_reached = |changed: &[u8]| if reverse { changed >= key } else { changed <= key };
            while let Some((changed, new)) = own
                && is_reached(changed)
            {
                own = step();
                going = going && new.as_ref().is_none_or(|new| visit(changed, new) == Visit::Continue);
                if !going {
                    return Visit::Stop;
                }
                if changed.as_slice() == key {
                    return Visit::Continue;
                }
            }
            going = visit(key, value) == Visit::Continue;
            if going { Visit::Continue } else { Visit::Stop }
        })?;
        while going && let Some((changed, new)) = own {
            own = step();
            going = new.as_ref().is_none_or(|new| visit(changed, new) == Visit::Continue);
        }
        Ok(())
    }
}

impl<B: Deref<Target: View>> Tables for Overlay<B> {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.changes.insert(key, Some(Bytes::from(value)));
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.changes.insert(key, None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::MemoryTables;

    fn seen(view: &dyn View, reverse: bool, at_most: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut seen = Vec::new();
        let range = KeyRange { start: vec![1], end: vec![9], reverse };
        view.scan(range, &mut |key, value| {
            seen.push((key.to_vec(), value.to_vec()));
            if seen.len() < at_most { Visit::Continue } else { Visit::Stop }
        })
        .unwrap();
        seen
    }

    /// Covers every combination of put, replace and delete on every state of four keys.
    #[test]
    fn reads_see_uncommitted_changes() {
        for (below, change) in (0_u32..16).flat_map(|below| (0_u32..81).map(move |change| (below, change))) {
            let mut tables = MemoryTables::default();
            for key in (0..4_u8).filter(|key| below >> key & 1 == 1) {
                tables.put(vec![key + 2], vec![0]);
            }
            let mut done = tables.clone();
            let mut dry_run = Overlay::new(&tables);
            for key in 0..4_u8 {
                let over: [&mut dyn Tables; 2] = [&mut done, &mut dry_run];
                for state in over {
                    match change / 3_u32.pow(key.into()) % 3 {
                        0 => {}
                        1 => state.put(vec![key + 2], vec![1]),
                        _ => state.delete(vec![key + 2]),
                    }
                }
            }
            for (reverse, at_most) in [(false, 9), (true, 9), (false, 1), (true, 2)] {
                assert_eq!(
                    seen(&dry_run, reverse, at_most),
                    seen(&done, reverse, at_most),
                    "{below} {change}"
                );
            }
            for key in 1..8 {
                assert_eq!(dry_run.get(&[key]).unwrap(), done.get(&[key]).unwrap());
            }
        }
    }
}
