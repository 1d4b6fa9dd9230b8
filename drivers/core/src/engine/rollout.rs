//! The request and the result of [`Engine::converge`](super::Engine::converge).

use std::time::Duration;

use crate::observed::ObservedContainer;

/// The time for which a new replica without a health check must run before the next one is replaced.
pub const SETTLE: Duration = Duration::from_secs(5);

/// Tells how to treat a container's replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rollout {
    /// Whether new replicas are started.
    pub starts: bool,
    /// Whether all replicas have had the spec's version before. If not, each must be ready before the next
    /// one gets it.
    pub is_proven: bool,
    /// Whether missing replicas are created, and no other is touched.
    pub only_heals: bool,
}

/// The state after one step of a rollout.
#[derive(Clone, Debug)]
pub enum Converging {
    /// All replicas match the spec.
    Done(Box<ObservedContainer>),
    /// The engine has been changed, and the next step can follow at once.
    Changed,
    /// Like [`Self::Changed`], with an effect that the user must hear of.
    Noted(String),
    /// The rollout waits, for this reason.
    Waiting(String),
}
