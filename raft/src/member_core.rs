//! A running member: [`Shared`] state plus the Raft instance and the peer connections.

use std::sync::{Arc, atomic::Ordering};

use model::MemberId;
use openraft::async_runtime::watch::WatchReceiver;
use storage::Snapshots;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::{
    Addresses, Error, LogEntry, Status,
    codec::decode_membership,
    shared::Shared,
    status,
    store::state_machine::StateMachine,
    transport::Peers,
    types::{StoredMembership, Types, index_of},
};

pub(crate) type Raft = openraft::Raft<Types, StateMachine>;

/// A running member.
#[derive(derive_more::Debug)]
#[debug("MemberCore({:?}, ..)", shared.identity)]
pub(crate) struct MemberCore {
    pub(crate) shared: Arc<Shared>,
    pub(crate) raft: Raft,
    pub(crate) peers: Arc<Peers>,
    pub(crate) snapshots: Snapshots,
    pub(crate) started: Instant,
}

impl MemberCore {
    pub(crate) fn status(&self) -> Status {
        status::of(self)
    }

    pub(crate) fn digest(&self) -> Result<(u64, String), Error> {
        let view = self.shared.store.state.view().map_err(Error::storage)?;
        let digest = view.digest(&[]).map_err(Error::storage)?;
        Ok((view.index(), digest.iter().map(|byte| format!("{byte:02x}")).collect()))
    }

    pub(crate) fn log(&self) -> Result<Vec<LogEntry>, Error> {
        let entries = self.shared.store.log.present(0..u64::MAX, usize::MAX).map_err(Error::storage)?;
        entries.into_iter().map(|(_, bytes)| LogEntry::of(bytes)).collect()
    }

    /// Fails if this member has stopped.
    pub(crate) fn ensure_running(&self) -> Result<(), Error> {
        match self.shared.fatal.get() {
            Some(reason) => Err(Error::Fatal(reason)),
            None => Ok(()),
        }
    }

    /// Returns the error for a request that was dropped because the member stopped.
    pub(crate) fn stopped_error(&self) -> Error {
        Error::Fatal(self.shared.fatal.get().unwrap_or_else(|| String::from("it is stopping")))
    }

    /// Returns a member's addresses in the effective membership.
    pub(crate) fn addresses(&self, member: MemberId) -> Option<Addresses> {
        self.raft
            .server_metrics()
            .borrow_watched()
            .membership_config
            .get_node(&member.0)
            .map(|node| node.addresses.clone())
    }

    /// Returns whether `member` is in the effective membership.
    pub(crate) fn is_member(&self, member: MemberId) -> bool {
        self.raft.server_metrics().borrow_watched().membership_config.get_node(&member.0).is_some()
    }

    /// Returns the effective membership, as openraft has last published it.
    pub(crate) fn membership(&self) -> Arc<StoredMembership> {
        self.raft.server_metrics().borrow_watched().membership_config.clone()
    }

    /// See [`crate::Handle::next_membership`].
    pub(crate) async fn next_membership(&self, known: u64, deadline: Instant) -> u64 {
        let index = |membership: &StoredMembership| index_of(membership.log_id().as_ref());
        let applied = || {
            decode_membership(self.shared.store.state.membership().as_deref())
                .map_or(0, |stored| index(&stored))
        };
        let change = async {
            let next = self
                .raft
                .server_metrics()
                .wait_until(|metrics| index(&metrics.membership_config) > known)
                .await
                .ok()?;
            self.wait_applied(index(&next.membership_config), deadline).await.ok()
        };
        drop(timeout_at(deadline, change).await);
        if applied() <= known {
            sleep_until(deadline).await;
        }
        applied().max(known)
    }

    /// Returns the number of proposals in flight on this leader.
    pub(crate) fn proposals(&self) -> usize {
        self.shared.write.proposals.load(Ordering::Relaxed)
    }
}
