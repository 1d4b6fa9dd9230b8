//! The leader's side of the lease: tracks grants and decides when a member's clusters may be reassigned.
//!
//! The table covers one term in one process and starts empty. Nothing is reassigned during the first lease +
//! margin, because the previous leader's grants may still be valid. (`Bug::HastyLeader` in the model.)
//!
//! A request counts from its *arrival*, before the read-index round that confirms leadership; the member
//! counts from the even earlier moment at which it sent it. One lock covers both marking a member as suspect
//! and recording a request, so no lease is granted between the decision to reassign a member's clusters and
//! its taking effect. (`Bug::GrantToSuspect`.)

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use model::MemberId;
use tokio::time::Instant;

use crate::ownership::plan::LeaseStatus;

/// Timer resolution; added to make an instant strictly later.
const AFTER: Duration = Duration::from_millis(1);

/// The leases granted by this leader.
#[derive(Debug)]
pub struct Grants {
    lease: Duration,
    margin: Duration,
    inner: Mutex<Option<Term>>,
}

/// The grants of one term.
#[derive(Debug)]
struct Term {
    term: u64,
    since: Instant,
    last: BTreeMap<MemberId, Last>,
}

#[derive(Clone, Copy, Debug)]
struct Last {
    incarnation: u64,
    at: Instant,
    leaving: bool,
    suspect: bool,
}

/// The reason why a lease is denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// This member is not the leader, or does not know it yet.
    #[error("this member is not the leader")]
    NotLeader,
    /// The requester's clusters are being reassigned.
    #[error("this member's clusters are being reassigned")]
    Suspect,
    /// A newer incarnation of the requester has already requested a lease.
    #[error("a newer incarnation of this member has requested a lease")]
    OldIncarnation,
}

/// One member's last grant, for status output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GrantedAgo {
    /// The member.
    pub member: MemberId,
    /// Time since its last request.
    pub ago: Duration,
    /// Whether further leases are denied.
    pub suspect: bool,
}

impl Grants {
    /// Creates the table of a member that is not the leader yet.
    pub fn new(lease: Duration, margin: Duration) -> Self {
        Self { lease, margin, inner: Mutex::new(None) }
    }

    fn locked<T>(&self, work: impl FnOnce(&mut Option<Term>) -> T) -> T {
        work(&mut self.inner.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Starts a term with no knowledge of earlier grants.
    pub fn begin(&self, term: u64) {
        self.locked(|inner| *inner = Some(Term { term, since: Instant::now(), last: BTreeMap::new() }));
    }

    /// Ends the term.
    pub fn end(&self) {
        self.locked(|inner| *inner = None);
    }

    /// Returns the current term, if this member is the leader.
    pub fn term(&self) -> Option<u64> {
        self.locked(|inner| inner.as_ref().map(|term| term.term))
    }

    /// Records a request. Call this before the read-index round; the returned term must still equal
    /// [`Self::term`] after it.
    pub fn request(&self, member: MemberId, incarnation: u64, leaving: bool) -> Result<u64, Denied> {
        self.locked(|inner| {
            let term = inner.as_mut().ok_or(Denied::NotLeader)?;
            if let Some(last) = term.last.get(&member) {
                if last.incarnation > incarnation {
                    return Err(Denied::OldIncarnation);
                }
                if last.suspect && last.incarnation == incarnation {
                    return Err(Denied::Suspect);
                }
            }
            term.last.insert(member, Last { incarnation, at: Instant::now(), leaving, suspect: false });
            Ok(term.term)
        })
    }

    /// Returns a member's lease status. A member found lost is suspect until [`Self::readmit`].
    pub fn lease_status(&self, member: MemberId, incarnation: u64) -> LeaseStatus {
        self.locked(|inner| {
            let Some(term) = inner.as_mut() else { return LeaseStatus::Silent };
            let now = Instant::now();
            let since = term.since;
            let patience = self.lease + self.margin;
            let Some(last) = term.last.get_mut(&member) else {
                // No request in this term: the previous leader may have granted leases until it was replaced.
                return if now.duration_since(since) > patience {
                    term.last.insert(member, Last { incarnation, at: since, leaving: false, suspect: true });
                    LeaseStatus::Lost
                } else {
                    LeaseStatus::Silent
                };
            };
            let silence = now.duration_since(last.at);
            if silence > patience && now.duration_since(since) > patience {
                last.suspect = true;
            }
            if last.suspect {
                LeaseStatus::Lost
            } else if last.leaving || silence > self.lease {
                LeaseStatus::Silent
            } else {
                LeaseStatus::Present
            }
        })
    }

    /// Lets a lost member request leases again, once its clusters are reassigned or there is nothing to
    /// reassign.
    pub fn readmit(&self, member: MemberId) {
        self.locked(|inner| {
            if let Some(last) = inner.as_mut().and_then(|term| term.last.get_mut(&member)) {
                last.suspect = false;
            }
        });
    }

    /// Whether all leases granted by earlier leaders have expired.
    pub fn old_leases_expired(&self) -> bool {
        let patience = self.lease + self.margin;
        self.locked(|inner| inner.as_ref().is_some_and(|term| term.since.elapsed() > patience))
    }

    /// Returns when the next member becomes lost if it stays silent; `None` if there is none or this member
    /// is not the leader.
    pub fn next_loss(&self) -> Option<Instant> {
        let patience = self.lease + self.margin;
        self.locked(|inner| {
            let term = inner.as_ref()?;
            let last_request =
                term.last.values().filter(|last| !last.suspect).map(|last| last.at.max(term.since));
            // Members that never sent a request count from the start of the term.
            let losses = last_request.chain([term.since]).map(|last_request| last_request + patience + AFTER);
            losses.filter(|loss| *loss > Instant::now()).min()
        })
    }

    /// Returns the time since a member's last request, or since the start of the term; `None` if this member
    /// is not the leader.
    pub fn silence(&self, member: MemberId) -> Option<Duration> {
        self.locked(|inner| {
            let term = inner.as_ref()?;
            Some(term.last.get(&member).map_or(term.since, |last| last.at).elapsed())
        })
    }

    /// Lists each member's last grant.
    pub fn list(&self) -> Vec<GrantedAgo> {
        self.locked(|inner| {
            let all = inner.iter().flat_map(|term| &term.last);
            all.map(|(member, last)| GrantedAgo {
                member: *member,
                ago: last.at.elapsed(),
                suspect: last.suspect,
            })
            .collect()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: Duration = Duration::from_secs(5);
    const MARGIN: Duration = Duration::from_secs(1);
    const A: MemberId = MemberId(1);

    fn leading() -> Grants {
        let grants = Grants::new(LEASE, MARGIN);
        grants.begin(7);
        grants
    }

    async fn pass(ms: u64) {
        tokio::time::advance(Duration::from_millis(ms)).await;
    }

    #[tokio::test(start_paused = true)]
    async fn non_leader_grants_no_lease() {
        let grants = Grants::new(LEASE, MARGIN);
        assert_eq!(grants.request(A, 1, false), Err(Denied::NotLeader));
        grants.begin(1);
        assert_eq!(grants.request(A, 1, false), Ok(1));
        grants.end();
        assert_eq!(grants.request(A, 1, false), Err(Denied::NotLeader));
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_is_lost_only_after_lease_and_margin() {
        let grants = leading();
        pass(10_000).await;
        grants.request(A, 1, false).unwrap();
        assert_eq!(grants.lease_status(A, 1), LeaseStatus::Present);
        pass(5_001).await;
        assert_eq!(grants.lease_status(A, 1), LeaseStatus::Silent);
        pass(998).await;
        assert_eq!(grants.lease_status(A, 1), LeaseStatus::Silent);
        pass(2).await;
        assert_eq!(grants.lease_status(A, 1), LeaseStatus::Lost);
    }

    #[tokio::test(start_paused = true)]
    async fn next_lease_expiry_is_known() {
        let grants = Grants::new(LEASE, MARGIN);
        assert_eq!(grants.next_loss(), None, "it does not lead");
        grants.begin(7);
        grants.request(A, 1, false).unwrap();
        tokio::time::sleep_until(grants.next_loss().unwrap()).await;
        assert_eq!(
            (grants.lease_status(A, 1), grants.lease_status(MemberId(2), 1)),
            (LeaseStatus::Lost, LeaseStatus::Lost)
        );
        assert_eq!(grants.next_loss(), None, "there is nobody left to wait for");
        grants.readmit(A);
        grants.request(A, 1, false).unwrap();
        pass(1_000).await;
        let loss = grants.next_loss().unwrap();
        assert_eq!(loss - Instant::now(), LEASE + AFTER, "a lease and a margin after it was heard");
        grants.request(A, 1, false).unwrap();
        assert_eq!(grants.next_loss(), Some(loss + Duration::from_secs(1)));
    }

    #[tokio::test(start_paused = true)]
    async fn lost_member_gets_no_lease_until_its_clusters_move() {
        let grants = leading();
        pass(6_001).await;
        assert_eq!(grants.lease_status(A, 1), LeaseStatus::Lost);
        assert_eq!(grants.request(A, 1, false), Err(Denied::Suspect));
        assert_eq!(grants.lease_status(A, 1), LeaseStatus::Lost);
        grants.readmit(A);
        assert_eq!(grants.request(A, 1, false), Ok(7));
        assert_eq!(grants.lease_status(A, 1), LeaseStatus::Present);
    }

    #[tokio::test(start_paused = true)]
    async fn new_leader_waits_out_earlier_leases() {
        let grants = leading();
        pass(5_999).await;
        assert_eq!(grants.lease_status(A, 1), LeaseStatus::Silent);
        assert!(!grants.old_leases_expired());
        // A second term in the same process knows nothing of the first either.
        grants.begin(8);
        pass(5_999).await;
        assert_eq!(grants.lease_status(A, 1), LeaseStatus::Silent);
        pass(2).await;
        assert_eq!(grants.lease_status(A, 1), LeaseStatus::Lost);
        assert!(grants.old_leases_expired());
    }

    #[tokio::test(start_paused = true)]
    async fn new_incarnation_gets_a_lease_and_fences_the_old_one() {
        let grants = leading();
        pass(6_001).await;
        assert_eq!(grants.lease_status(A, 1), LeaseStatus::Lost);
        assert_eq!(grants.request(A, 2, false), Ok(7));
        assert_eq!(grants.request(A, 1, false), Err(Denied::OldIncarnation));
    }

    #[tokio::test(start_paused = true)]
    async fn leaving_member_keeps_its_lease_and_gets_no_clusters() {
        let grants = leading();
        grants.request(A, 1, true).unwrap();
        assert_eq!(grants.lease_status(A, 1), LeaseStatus::Silent);
    }
}
