//! Creates the join token for a peer with an empty data directory, and removes the member that it was before.

use std::{collections::BTreeSet, time::Duration};

use bytes::Bytes;
use model::{MemberId, member::Member};
use raft::{Consistency, Error, Handle, JoinToken};
use tokio::time::Instant;

use super::wire::Applicant;
use crate::server::conditions;

/// The time limit for one invitation.
pub(super) const TIMEOUT: Duration = Duration::from_secs(15);
/// How long a former member gets to show that it still runs.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The token is used at once.
const TOKEN_LIFE: Duration = Duration::from_secs(600);

/// Returns the members at a peer address according to the local state, which may lag. [`invite`] checks them
/// again.
pub(super) async fn known_at(handle: &Handle, address: &str) -> Vec<u64> {
    let records = records(handle, Consistency::Stale, Instant::now()).await.unwrap_or_default();
    members_at(handle, &records, address).into_iter().collect()
}

/// Fails without a quorum, so an applicant cannot help a minority to one.
pub(super) async fn invite(handle: &Handle, applicant: &Applicant) -> Result<JoinToken, Error> {
    let deadline = Instant::now() + TIMEOUT;
    let address = &applicant.address;
    if applicant.group != handle.cluster() {
        return Err(Error::Refused(format!("it belongs to Raft group {}", handle.cluster())));
    }
    let records = records(&handle.clone().fail_fast(), Consistency::Linearizable, deadline).await?;
    // After an interrupted bootstrap, the first ID is not assigned yet and must not go to the applicant.
    if !records.iter().any(|record| record.id() == handle.member()) {
        return Err(Error::NotNow("it is not recorded as a member".to_owned()));
    }
    let former = members_at(handle, &records, address);
    for member in former.iter().copied().map(MemberId) {
        if !applicant.former.contains(&member.0) {
            return Err(Error::NotNow(format!("member {member} has joined at {address} meanwhile")));
        }
        // Two hosts with the same `peer.advertise` must not evict each other.
        let probe = handle.call(member, conditions::METHOD, Bytes::new(), Instant::now() + PROBE_TIMEOUT);
        if member == handle.member() || probe.await.is_ok() {
            return Err(Error::Refused(format!(
                "member {member} is running at {address}; each member needs its own peer.advertise"
            )));
        }
        tracing::warn!(
            %member,
            address,
            "removing a member whose data directory is empty; it joins again under a new ID"
        );
        handle.remove(member, deadline).await?;
    }
    // An interrupted join leaves a reserved ID that has no address yet.
    for record in &records {
        if record.is_invitation() && applicant.former.contains(&record.number) {
            handle.remove(record.id(), deadline).await?;
        }
    }
    handle.create_token(TOKEN_LIFE, deadline).await
}

async fn records(handle: &Handle, consistency: Consistency, deadline: Instant) -> Result<Vec<Member>, Error> {
    let reading = handle.read(consistency, deadline).await?;
    model::member::query::all(&*reading.view).map_err(|fault| Error::Storage(fault.to_string()))
}

/// Raft's membership has the address in use. A record outside it was left by a recovery or an interrupted
/// removal.
fn members_at(handle: &Handle, records: &[Member], address: &str) -> BTreeSet<u64> {
    let status = handle.status();
    let mut members = status.voters;
    members.extend(status.learners);
    let current =
        members.iter().filter(|(_, addresses)| addresses.peer == address).map(|(member, _)| member.0);
    let left =
        records.iter().filter(|record| record.peer_address == address && !members.contains_key(&record.id()));
    current.chain(left.map(|record| record.number)).collect()
}
