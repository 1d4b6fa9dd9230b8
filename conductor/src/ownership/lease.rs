//! The owner's side of the lease: decides whether this member may still call backends.
//!
//! A grant is valid for one lease from the moment its request was *sent*, which is before the leader starts
//! counting. (`Bug::LeaseFromReply` in the model.) It covers the clusters assigned to this incarnation in the
//! state at the granted index or later. So [`Lease::may_act`] requires an index at or after the epoch, and
//! its caller must read the state *after* the grant was recorded.
//!
//! While the lease is renewed in time, no cluster can be taken from this member. After it expires any may
//! have been, and a later grant vouches only for the state at its index. So each unbroken run of grants has a
//! *generation*: take a [`Proof`], then check the state, then make the call under that proof. A call never
//! outlives its generation.
//!
//! [`Lease::guard`] checks the lease before *every* poll of the call's future, so a process that was paused
//! notices the expiry before it sends another byte. With a backend that does not fence, only the gap between
//! that check and the send remains uncovered.

use std::{
    future::Future,
    pin::{Pin, pin},
    task::{Context, Poll},
    time::Duration,
};

use tokio::{
    sync::watch,
    time::{Instant, Sleep, sleep_until},
};

/// The current grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CurrentGrant {
    /// Expiry time.
    pub until: Instant,
    /// The log index of the grant.
    pub index: u64,
    /// Identifies the unbroken run of grants.
    pub generation: u64,
}

impl CurrentGrant {
    /// Returns the remaining time, if the grant covers `epoch`.
    fn covers(self, epoch: u64) -> Option<Duration> {
        let left = self.until.saturating_duration_since(Instant::now());
        (self.index >= epoch && !left.is_zero()).then_some(left)
    }
}

/// Proof that the lease was valid for an epoch. Check ownership in the state after taking it and before
/// making a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proof {
    epoch: u64,
    generation: u64,
}

/// The lease of this incarnation of this member.
#[derive(Debug)]
pub struct Lease {
    grant: watch::Sender<Option<CurrentGrant>>,
}

/// The lease expired during a call. The call was dropped and its effect is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the owner's lease expired")]
pub struct Lapsed;

impl Default for Lease {
    fn default() -> Self {
        Self { grant: watch::Sender::new(None) }
    }
}

impl Lease {
    /// Records a grant valid for `lease` from `sent`. This member must have applied `index`. Grants that
    /// arrive out of order never shorten the lease.
    pub fn granted(&self, sent: Instant, lease: Duration, index: u64) {
        let now = Instant::now();
        self.grant.send_modify(|grant| {
            let before = grant.unwrap_or(CurrentGrant { until: sent, index: 0, generation: 0 });
            *grant = Some(CurrentGrant {
                until: before.until.max(sent + lease),
                index: before.index.max(index),
                generation: before.generation + u64::from(before.until <= now),
            });
        });
    }

    /// Gives up the lease: no new call starts, and running calls are dropped.
    pub fn surrender(&self) {
        self.grant.send_modify(|grant| {
            if let Some(grant) = grant {
                grant.until = Instant::now();
            }
        });
    }

    /// Returns the remaining time if the lease covers `epoch`. The caller must still check that the epoch is
    /// its own.
    pub fn may_act(&self, epoch: u64) -> Option<Duration> {
        (*self.grant.borrow())?.covers(epoch)
    }

    /// Returns a proof if the lease covers `epoch`.
    pub fn prove(&self, epoch: u64) -> Option<Proof> {
        let generation = (*self.grant.borrow())?.generation;
        let proof = Proof { epoch, generation };
        self.left_of(proof).is_some().then_some(proof)
    }

    /// Returns a proof's remaining time. Reads the grant only once: between two reads the process could pause
    /// and get a new one.
    fn left_of(&self, proof: Proof) -> Option<Duration> {
        let grant = (*self.grant.borrow())?;
        if grant.generation != proof.generation {
            return None;
        }
        grant.covers(proof.epoch)
    }

    /// Returns the lease's remaining time, regardless of epoch.
    pub fn left(&self) -> Duration {
        let grant = *self.grant.borrow();
        grant.map_or(Duration::ZERO, |grant| grant.until.saturating_duration_since(Instant::now()))
    }

    /// Waits until this member may act under `epoch`. Cancel safe.
    pub async fn wait(&self, epoch: u64) {
        let mut grant = self.grant.subscribe();
        while self.may_act(epoch).is_none() {
            if grant.changed().await.is_err() {
                return; // the sender lives in self
            }
        }
    }

    /// Runs a backend call while `proof` is valid, and drops it afterwards.
    pub async fn guard<F: Future>(&self, proof: Proof, call: F) -> Result<F::Output, Lapsed> {
        let first = self.grant.borrow().map_or_else(Instant::now, |grant| grant.until);
        let guarded = Guarded { lease: self, proof, alarm: pin!(sleep_until(first)), call: pin!(call) };
        guarded.await
    }
}

struct Guarded<'a, F> {
    lease: &'a Lease,
    proof: Proof,
    alarm: Pin<&'a mut Sleep>,
    call: Pin<&'a mut F>,
}

impl<F: Future> Future for Guarded<'_, F> {
    type Output = Result<F::Output, Lapsed>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = &mut *self;
        loop {
            // Check the clock first: after a process pause the timer may not have fired yet.
            let Some(left) = this.lease.left_of(this.proof) else { return Poll::Ready(Err(Lapsed)) };
            if this.alarm.as_mut().poll(context).is_pending() {
                break;
            }
            // Renewed since the timer was set: reset it and check again.
            this.alarm.as_mut().reset(Instant::now() + left);
        }
        this.call.as_mut().poll(context).map(Ok)
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::{advance, sleep};

    use super::*;

    const LEASE: Duration = Duration::from_secs(5);

    #[tokio::test(start_paused = true)]
    async fn lease_runs_from_the_request_time() {
        let lease = Lease::default();
        assert_eq!(lease.may_act(1), None);
        let sent = Instant::now();
        advance(Duration::from_secs(3)).await;
        lease.granted(sent, LEASE, 10);
        assert_eq!(lease.may_act(10), Some(Duration::from_secs(2)));
        advance(Duration::from_secs(2)).await;
        assert_eq!(lease.may_act(10), None);
    }

    #[tokio::test(start_paused = true)]
    async fn lease_does_not_cover_newer_assignments() {
        let lease = Lease::default();
        lease.granted(Instant::now(), LEASE, 10);
        assert_eq!(lease.may_act(11), None);
        lease.granted(Instant::now(), LEASE, 11);
        assert_eq!(lease.may_act(11), Some(LEASE));
    }

    #[tokio::test(start_paused = true)]
    async fn late_response_to_an_old_request_is_ignored() {
        let lease = Lease::default();
        let first = Instant::now();
        advance(Duration::from_secs(2)).await;
        lease.granted(Instant::now(), LEASE, 12);
        lease.granted(first, LEASE, 10);
        assert_eq!(lease.may_act(12), Some(LEASE));
    }

    #[tokio::test(start_paused = true)]
    async fn guarded_call_stops_at_expiry_and_continues_on_renewal() {
        let lease = std::sync::Arc::new(Lease::default());
        lease.granted(Instant::now(), LEASE, 1);
        let proof = lease.prove(1).unwrap();
        assert_eq!(lease.guard(proof, async { 5 }).await, Ok(5));
        let began = Instant::now();
        let renewed = std::sync::Arc::clone(&lease);
        let renewals = tokio::spawn(async move {
            sleep(Duration::from_secs(4)).await;
            renewed.granted(Instant::now(), LEASE, 2);
        });
        assert_eq!(lease.guard(proof, pending::<()>()).await, Err(Lapsed));
        assert_eq!(began.elapsed().as_secs(), 9);
        renewals.await.unwrap();
        // After an expiry another member may have acted, so an earlier call must not continue under the next
        // grant.
        lease.granted(Instant::now(), LEASE, 3);
        assert_eq!(lease.guard(proof, async { 5 }).await, Err(Lapsed));
        let proof = lease.prove(1).unwrap();
        assert_eq!(lease.guard(proof, async { 5 }).await, Ok(5));
    }

    #[tokio::test(start_paused = true)]
    async fn grant_wakes_waiters() {
        let lease = std::sync::Arc::new(Lease::default());
        let other = std::sync::Arc::clone(&lease);
        let waits = tokio::spawn(async move { other.wait(4).await });
        sleep(Duration::from_secs(1)).await;
        lease.granted(Instant::now(), LEASE, 3);
        sleep(Duration::from_secs(1)).await;
        assert!(!waits.is_finished());
        lease.granted(Instant::now(), LEASE, 4);
        waits.await.unwrap();
        lease.surrender();
        assert_eq!(lease.may_act(4), None);
    }
}
