//! The record of a rotation.

use infrastructure::spec::NodeId;
use serde::{Deserialize, Serialize};

use super::slot::Slot;

/// The progress of a CA rotation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Rotation {
    pub operation: String,
    /// The digest of the new CA's certificate.
    pub ca: String,
    /// Whether all nodes have trusted both CAs, and are now to use only the new one.
    pub is_switching: bool,
    /// The start of the current phase.
    pub phase_ms: u64,
    /// The last time that silent nodes were notified, and the error of that.
    pub notified_ms: Option<u64>,
    pub problem: Option<String>,
    /// A new certificate for the current CA, if that has expired or is about to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewed: Option<String>,
    /// Whether all masters are known to have the current CA's key, which is not so after a failed switch.
    #[serde(default)]
    pub masters_have_key: bool,
    /// Whether the nodes have a CA that the records lack, and not all of them have made a request yet. A master
    /// that dropped that CA earlier would cut the others off from their annotation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_user: bool,
    /// The time of the first such request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub noticed_ms: Option<u64>,
    /// Set between the two phases, while the other keys are replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<KeyRotation>,
}

impl Rotation {
    /// The name by which nodes know the current phase.
    pub(crate) fn phase(&self) -> String {
        let word = match &self.keys {
            Some(keys) => keys.stage.word(),
            None if self.is_switching => "new",
            None => "both",
        };
        format!("{}-{word}", self.operation)
    }

    /// Whether the first phase has ended, in which each node has bound its token to a new secret.
    pub(crate) const fn has_bound_tokens(&self) -> bool {
        self.is_switching || self.keys.is_some()
    }

    /// Whether this node has a part in the current phase now.
    pub(crate) fn involves(&self, slot: &Slot) -> bool {
        let Some(keys) = &self.keys else { return true };
        keys.stage == KeyStage::Tokens || keys.turn.as_ref() == Some(&slot.id)
    }
}

/// The progress with the keys of a [set](super::key_sets).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct KeyRotation {
    pub stage: KeyStage,
    /// The master that may restart its control plane.
    pub turn: Option<NodeId>,
    /// Continues the list of the Secrets that have yet to be written again.
    pub position: String,
}

/// The stages, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum KeyStage {
    /// The masters accept the new keys too.
    Accept,
    /// They sign and encrypt with them.
    Use,
    /// The owner writes all Secrets again.
    Rewrite,
    /// The kubelets give their pods new tokens.
    Tokens,
    /// The owner restarts the workloads, and leaves other pods time to read their tokens.
    Restart,
    /// The masters drop the old keys, and purge etcd's files.
    Drop,
}

impl KeyStage {
    /// No word begins with another.
    const fn word(self) -> &'static str {
        match self {
            Self::Accept => "accept",
            Self::Use => "use",
            Self::Rewrite => "rewrite",
            Self::Tokens => "tokens",
            Self::Restart => "restart",
            Self::Drop => "drop",
        }
    }

    /// Whether the masters do it one after the other, because each restarts its etcd.
    pub(crate) const fn takes_turns(self) -> bool {
        matches!(self, Self::Accept | Self::Use | Self::Drop)
    }
}
