//! The phases of a master. Pure.
//!
//! ```text
//!                ┌────────── reinstate ──────────┐
//!                ▼                               │
//! Starting ──► Serving ──► Preparing ──► Prepared or SuccessorFailed
//!               ▲ │ │                       │
//!               │ │ └───── no overlap ──────┤ release
//!               │ ▼                         ▼
//!               │ Expelled ───────► (AwaitingExpulsions)
//!               │                           │
//!               └─────── boot ────────── Joining ◄──► Failed
//! ```

use infrastructure::{Stage, gate::Overlap};

use crate::records::{
    slot::{Boot, Slot},
    state::State,
    token::Token,
};

/// Whether the successors of masters must [show](crate::boot::rehearsal) that they run pods.
pub(crate) fn rehearses(state: &State) -> bool {
    state.config.as_ref().is_some_and(|config| !config.options.skips_node_checks)
}

/// The place of a master in its life. It follows from the slot's stored fields, and is not stored itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// It has no predecessor, and has not booted yet.
    Starting,
    Serving,
    /// Its outgoing server serves, and the successor is being built.
    Preparing,
    /// The successor has come as far as it can beside the outgoing server.
    Prepared,
    /// Its outgoing server serves, and the successor has failed.
    SuccessorFailed,
    /// Its old server is given up. The new one gets no script until the owner has looked for dead masters.
    AwaitingExpulsions,
    /// Its old server is given up, and the new one is being built or booting.
    Joining,
    /// It has no server that has booted, and gets another only by a rollback or a request.
    Failed,
    /// It was dead when another master had to join. Its server can never be a member of etcd again.
    Expelled,
}

impl Phase {
    pub(crate) fn of(state: &State, slot: &Slot) -> Self {
        if let Some(overlap) = slot.overlap() {
            return Self::beside_outgoing(state, slot, overlap);
        }
        match (&slot.boot, &slot.former) {
            _ if slot.is_expelled => Self::Expelled,
            (Boot::Up, _) => Self::Serving,
            (Boot::Failed(_), _) => Self::Failed,
            (Boot::Waiting, None) => Self::Starting,
            (Boot::Waiting, Some(former)) if former.awaits_expulsions => Self::AwaitingExpulsions,
            (Boot::Waiting, Some(_)) => Self::Joining,
        }
    }

    fn beside_outgoing(state: &State, slot: &Slot, overlap: Overlap) -> Self {
        let tokens = || state.tokens.values().filter(|token| token.node == slot.id);
        // A request alone shows that the image starts, and that it reaches the members.
        let is_proven = |token: &Token| token.has_rehearsed || (token.claim.is_some() && !rehearses(state));
        let is_prepared = match (&slot.boot, overlap) {
            (Boot::Failed(_), _) => return Self::SuccessorFailed,
            (Boot::Up, _) => true,
            (Boot::Waiting, Overlap::Port) => slot.addresses.fixed.is_some(),
            (Boot::Waiting, Overlap::Server) => slot.stage == Stage::Running && tokens().any(is_proven),
        };
        if is_prepared { Self::Prepared } else { Self::Preparing }
    }

    /// Whether the node's newest server may get its boot script.
    pub(crate) fn admits_script(self) -> bool {
        match self {
            Self::Starting | Self::Joining | Self::Serving | Self::Failed => true,
            Self::Preparing
            | Self::Prepared
            | Self::SuccessorFailed
            | Self::AwaitingExpulsions
            | Self::Expelled => false,
        }
    }
}
