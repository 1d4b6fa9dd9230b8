//! Commands that an owner proposes before and after a backend call. Both are fenced by its epoch.

use prost::Message;

use super::observation::Observation;
use crate::{
    id::OperationId,
    operation::{Failure, Leftover, State, StepOutcome},
};

/// Record the intent to call a backend, before the call.
#[derive(Clone, PartialEq, Message)]
pub struct StepBegin {
    /// The operation.
    #[prost(message, required, tag = "1")]
    pub operation: OperationId,
    /// The owner's epoch; an old one is refused as stale.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The step's name.
    #[prost(string, tag = "3")]
    pub name: String,
    /// The deterministic name of the external resource.
    #[prost(string, tag = "4")]
    pub target: String,
    /// The time during which the call may take effect, in milliseconds.
    #[prost(uint64, tag = "5")]
    pub effect_ms: u64,
    /// Whether this renews the current attempt, whose calls have all returned so far, and restarts
    /// `effect_ms`.
    #[prost(bool, tag = "50")]
    pub goes_on: bool,
    /// Whether the step works on a batch of nodes: the current one, or the next, which the same entry
    /// selects.
    #[prost(bool, tag = "80")]
    pub batch: bool,
    /// With `goes_on`: says why the step has not finished yet. Ignored below cluster version 12.
    #[prost(string, optional, tag = "210")]
    pub progress: Option<String>,
}

/// Record the result of a step.
#[derive(Clone, PartialEq, Message)]
pub struct StepEnd {
    /// The operation.
    #[prost(message, required, tag = "1")]
    pub operation: OperationId,
    /// The owner's epoch.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The step's name.
    #[prost(string, tag = "3")]
    pub name: String,
    /// The step's outcome.
    #[prost(enumeration = "StepOutcome", tag = "4")]
    pub outcome: i32,
    /// The external resource's ID.
    #[prost(string, optional, tag = "5")]
    pub external_id: Option<String>,
    /// A human-readable reason.
    #[prost(string, optional, tag = "6")]
    pub reason: Option<String>,
    /// An observation to apply in the same entry.
    #[prost(message, optional, tag = "7")]
    pub seen: Option<Observation>,
    /// If set, the operation ends in this state in the same entry.
    #[prost(enumeration = "State", optional, tag = "8")]
    pub ends: Option<i32>,
    /// The resources left behind, if this ends a forced deletion.
    #[prost(message, repeated, tag = "50")]
    pub left: Vec<Leftover>,
    /// Whether the leftovers could not be listed, so that apply derives them from the records.
    #[prost(bool, tag = "51")]
    pub leftovers_unknown: bool,
    /// The kind of failure.
    #[prost(enumeration = "Failure", tag = "52")]
    pub failure: i32,
    /// The backoff before the next attempt, in milliseconds.
    #[prost(uint64, tag = "53")]
    pub pause_ms: u64,
    /// The trust that the step created, if any. The same entry wipes the trustor's token.
    #[prost(message, optional, tag = "120")]
    pub delegated: Option<DelegatedTrust>,
    /// Whether the cluster's trusts were revoked, although the rest of a forced deletion is abandoned.
    #[prost(bool, tag = "121")]
    pub returned: bool,
}

/// The Keystone IDs of a trust.
#[derive(Clone, PartialEq, Message)]
pub struct DelegatedTrust {
    /// The trustee's user ID.
    #[prost(string, tag = "1")]
    pub trustee_user_id: String,
    /// The trust's ID.
    #[prost(string, tag = "2")]
    pub trust_id: String,
    /// Set instead of the IDs if the cluster needs no trust yet.
    #[prost(bool, tag = "3")]
    pub is_deferred: bool,
    /// The optional roles that a deferred trust will delegate.
    #[prost(string, repeated, tag = "4")]
    pub optional_roles: Vec<String>,
}
