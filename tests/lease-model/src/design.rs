//! A design under test: its safeguards, its workload, its fault budget and its planted bug.
//!
//! Each safeguard and bug can be toggled alone. `protocol` implements their effects.

/// One step of the workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Job {
    /// Create the object with this number.
    Create(u8),
    /// Remove the object with this number.
    Delete(u8),
}

/// A planted mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// No bug.
    None,
    /// The lease runs from when the grant arrived.
    LeaseFromReply,
    /// A restarted member keeps the epoch of its previous incarnation.
    EpochKeptOnRestart,
    /// A new leader re-assigns without waiting until the last leader's grants have run out.
    HastyLeader,
    /// A deposed leader keeps granting leases, because there is no read-index round.
    GrantWithoutReadIndex,
    /// The leader grants a lease to a member whose clusters it is reassigning.
    GrantToSuspect,
    /// An old epoch's call is waited for only if its step is still open, not if the step was taken up again
    /// and ended since.
    WaitForOpenStepsOnly,
    /// Only the newest unanswered call is remembered: one of this epoch then hides one of an earlier epoch.
    NewestUnansweredOnly,
    /// The leader forgives a member while an assignment that takes the cluster from it may still come.
    ForgiveInDoubt,
    /// The leader suspects a member before the lease it granted last has run out.
    EarlySuspicion,
    /// The leader moves a cluster whose owner has not released it.
    MoveWithoutRelease,
    /// A member continues its step after releasing, because its lease is still valid.
    ActAfterRelease,
    /// A release closes a step whose call has an unknown outcome, so the call is forgotten.
    ReleaseClosesStep,
    /// A grant that arrives after the lease expired renews the previous ownership without reading the state.
    NoLookAfterGrant,
    /// The state's assignment is taken as one's own whichever start it names.
    AnyIncarnation,
    /// Earlier calls are waited for as long as they may act, not strictly longer.
    ShortQuiesce,
    /// The wait for earlier calls starts at the intent instead of at the waiter's epoch, although the call
    /// may have been sent much later.
    QuiesceFromIntent,
}

/// The safeguards of a design. With all off, it is Magnum's 2015 lock, which a member loses by missing a
/// ping.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Design {
    /// Leases are granted, checked before each call and waited out before a reassignment. The log rejects old
    /// epochs.
    pub(crate) lease: bool,
    /// The intent is in the log before the call.
    pub(crate) intent: bool,
    /// The target refuses calls with an older epoch than it has seen.
    pub(crate) fence: bool,
    /// A create finds the object by its name and takes it.
    pub(crate) adopt: bool,
    /// A call that is not create-or-adopt waits until calls of earlier epochs can no longer take effect.
    pub(crate) wait_earlier: bool,
    /// Also wait until the member's own unanswered calls can no longer take effect.
    pub(crate) wait_own: bool,
    /// Whether a member may pause between the lease check and the call.
    pub(crate) pause_before_send: bool,
    /// The workload.
    pub(crate) jobs: &'static [Job],
    /// The fault budgets: restarts or losses of the cluster by timeout; lost calls or responses; leader
    /// changes.
    pub(crate) troubles: [u8; 3],
    /// The number of requested handovers.
    pub(crate) handovers: u8,
    /// A planted mistake.
    pub(crate) bug: Bug,
}
