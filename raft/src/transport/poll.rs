//! Sends one pre-vote request to all other voters at once.

use model::MemberId;
use tokio::sync::mpsc;

use crate::{
    member_core::MemberCore,
    transport::{Destination, Purpose, method, wire},
    types::StoredMembership,
};

/// Returns the responses as they arrive; the channel closes when every request has ended.
///
/// The requests run to their end even if the receiver is dropped: a cancelled one would leave a half-open connection for the next election.
pub(crate) fn voters(
    core: &MemberCore,
    membership: &StoredMembership,
    request: &wire::VoteRequest,
) -> mpsc::Receiver<(u64, wire::VoteResponse)> {
    let (sender, responses) = mpsc::channel(membership.voter_ids().count().max(1));
    let (body, within) = (wire::encode(request), core.shared.settings.rpc_timeout());
    for voter in membership.voter_ids().filter(|voter| *voter != core.shared.identity.member.0) {
        let Some(address) = membership.get_node(&voter).map(|node| node.peer.clone()) else { continue };
        let (peers, body, sender) = (core.peers.clone(), body.clone(), sender.clone());
        core.shared.tasks.spawn(async move {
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
