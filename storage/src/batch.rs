//! A batch of changes that becomes visible and durable as one.
//!
//! All keys and values share one buffer, so a batch of hundreds of log entries costs only a few allocations.
//! The engine copies them once more into its own format.

use crate::engine::Family;

/// Changes of one engine, applied in order and atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    bytes: Vec<u8>,
    steps: Vec<Step>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Step {
    operation: Operation,
    family: Family,
    first: usize,
    second: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    Put,
    Delete,
    DeleteRange,
}

/// One change of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change<'a> {
    /// Set a value.
    Put {
        /// The column family.
        family: Family,
        /// The key.
        key: &'a [u8],
        /// The new value.
        value: &'a [u8],
    },
    /// Remove a key, present or not.
    Delete {
        /// The column family.
        family: Family,
        /// The key.
        key: &'a [u8],
    },
    /// Remove all keys of a range.
    DeleteRange {
        /// The column family.
        family: Family,
        /// First key, inclusive.
        start: &'a [u8],
        /// End, exclusive.
        end: &'a [u8],
    },
}

impl Batch {
    /// Creates an empty batch with capacity for `changes` changes of `bytes` bytes in total.
    pub fn with_capacity(changes: usize, bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes), steps: Vec::with_capacity(changes) }
    }

    /// Sets a value.
    pub fn put(&mut self, family: Family, key: &[u8], value: &[u8]) {
        self.push(Operation::Put, family, key, value);
    }

    /// Removes a key, present or not.
    pub fn delete(&mut self, family: Family, key: &[u8]) {
        self.push(Operation::Delete, family, key, &[]);
    }

    /// Removes all keys from `start` (inclusive) to `end` (exclusive); an empty or inverted range removes
    /// nothing.
    pub fn delete_range(&mut self, family: Family, start: &[u8], end: &[u8]) {
        if start < end {
            self.push(Operation::DeleteRange, family, start, end);
        }
    }

    /// Returns whether the batch has no changes.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Returns the number of changes.
    pub fn len(&self) -> usize {
        self.steps.len()
    }

    /// Returns the total bytes of all keys and values.
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Iterates over the changes in order.
    pub fn changes(&self) -> impl Iterator<Item = Change<'_>> {
        let mut rest = self.bytes.as_slice();
        self.steps.iter().map_while(move |step| {
            let (first, tail) = rest.split_at_checked(step.first)?;
            let (second, tail) = tail.split_at_checked(step.second)?;
            rest = tail;
            Some(match step.operation {
                Operation::Put => Change::Put { family: step.family, key: first, value: second },
                Operation::Delete => Change::Delete { family: step.family, key: first },
                Operation::DeleteRange => {
                    Change::DeleteRange { family: step.family, start: first, end: second }
                }
            })
        })
    }

    fn push(&mut self, operation: Operation, family: Family, first: &[u8], second: &[u8]) {
        self.bytes.extend_from_slice(first);
        self.bytes.extend_from_slice(second);
        self.steps.push(Step { operation, family, first: first.len(), second: second.len() });
    }
}
