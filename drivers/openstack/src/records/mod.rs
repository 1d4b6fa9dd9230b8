//! The records of a cluster, with the queries and edits that need nothing else.
//!
//! Rows are JSON, and are a stored format: a field never changes its stored name, and a new one has a
//! default.
//!
//! Only `rows` and `keys` touch anything: they read the cluster's ledger. The rest is pure, and an edit takes
//! effect only when the `owner` commits it.

pub(crate) mod config;
pub(crate) mod describe;
pub(crate) mod errand;
pub(crate) mod founding;
pub(crate) mod groups;
pub(crate) mod head;
pub(crate) mod key_sets;
pub(crate) mod keys;
mod passes;
pub(crate) mod rotation;
pub(crate) mod rows;
pub(crate) mod slot;
pub(crate) mod slots;
pub(crate) mod state;
pub(crate) mod token;
