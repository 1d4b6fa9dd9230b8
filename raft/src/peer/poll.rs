//! Sends one pre-vote request to all other voters at once.

use model::MemberId;
use tokio::sync::mpsc;

use super::{Destination, Purpose, method, wire};
use crate::{inner::Inner, types::StoredMembership};

/// Returns the responses as they arrive; the channel closes when every request has ended.
///
/// The requests run to their end even if the receiver is dropped: a cancelled one would leave a half-open connection for the next election.
pub(crate) fn voters(inner: &Inner, membership: &StoredMembership, request: &wire::VoteRequest) -> mpsc::Receiver<(u64, wire::VoteAnswer)> {
    let (sender, responses) = mpsc::channel(membership.voter_ids().count().max(1));
    let (body, within) = (wire::encode(request), inner.shared.settings.rpc_timeout());
    for voter in membership.voter_ids().filter(|voter| *voter != inner.shared.identity.member.0) {
        let Some(address) = membership.get_node(&voter).map(|node| node.peer.clone()) else { continue };
        let (peers, body, sender) = (inner.peers.clone(), body.clone(), sender.clone());
        inner.shared.tasks.spawn(async move {
            let to = Destination { member: MemberId(voter), address: &address, purpose: Purpose::Log };
            let response = Box::pin(peers.unary(to, method::PRE_VOTE, body, within)).await;
            match response.and_then(|bytes| Ok(wire::read("vote response", bytes)?)) {
                Ok(response) => sender.send((voter, response)).await.unwrap_or(()),
                Err(error) => tracing::debug!(voter, %error, "pre-vote request failed"),
            }
        });
    }
    responses
}
