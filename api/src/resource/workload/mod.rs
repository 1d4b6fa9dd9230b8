//! Pods, services and replication controllers. Only the classic API has them.
//!
//! A request never contacts an engine. It parses or fetches the manifest, proposes a command and waits for
//! the resulting operation, so an invalid manifest is a 400 and creates no operation. Statuses are the
//! owner's last observation; the owner watches the engine and polls as soon as it reports a change.
//!
//! A bare name is searched in all of the caller's clusters. If it is ambiguous, the client must name the
//! cluster.

pub(crate) mod classic;
mod operations;
mod output;
pub(crate) mod problem;
mod source;

use model::workload::WorkloadKind;

/// One of the three collections.
#[derive(Debug)]
pub(crate) struct Collection {
    pub(crate) kind: WorkloadKind,
    /// The singular name in messages.
    pub(crate) noun: &'static str,
    /// The name in paths and responses.
    pub(crate) name: &'static str,
    pub(crate) rules: PolicyRules,
    /// Server-owned fields, which a patch may not set.
    pub(crate) internal: &'static [&'static str],
}

/// The policy rule names of one collection.
#[derive(Debug)]
pub(crate) struct PolicyRules {
    pub(crate) create: &'static str,
    pub(crate) delete: &'static str,
    pub(crate) detail: &'static str,
    pub(crate) get: &'static str,
    pub(crate) get_all: &'static str,
    pub(crate) update: &'static str,
}
