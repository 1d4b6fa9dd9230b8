//! Sends one pre-vote request to several members at once.

use model::MemberId;
use tokio::sync::mpsc;

use crate::{
    member_core::MemberCore,
    transport::{Destination, Purpose, method, wire},
    types::StoredMembership,
};

/// Returns the responses of `targets` as they arrive; the channel closes when every request has ended. Both
/// sides compare their log time.
///
/// The requests run to their end even if the receiver is dropped: a cancelled one would leave a half-open
/// connection for the next election.
pub(crate) fn members(
    core: &MemberCore,
    membership: &StoredMembership,
    targets: impl Iterator<Item = u64>,
    mut request: wire::VoteRequest,
) -> mpsc::Receiver<(u64, wire::VoteResponse)> {
    let (sender, responses) = mpsc::channel(membership.nodes().count().max(1));
    request.clock = Some(core.shared.write.clock.reading());
    let body = wire::encode(&request);
    let within = core.shared.settings.rpc_timeout();
    for member in targets.filter(|member| *member != core.shared.identity.member.0) {
        let Some(address) = membership.get_node(&member).map(|node| node.addresses.peer.clone()) else {
            continue;
        };
        let shared = core.shared.clone();
        let peers = core.peers.clone();
        let body = body.clone();
        let sender = sender.clone();
        core.shared.tasks.spawn(async move {
            let to = Destination { member: MemberId(member), address: &address, purpose: Purpose::Log };
            let response = Box::pin(peers.unary(to, method::PRE_VOTE, body, within)).await;
            match response.and_then(|bytes| Ok(wire::read::<wire::VoteResponse>("vote response", bytes)?)) {
                Ok(response) => {
                    shared.write.clock.compare(response.clock);
                    sender.send((member, response)).await.unwrap_or(());
                }
                Err(error) => tracing::debug!(member, %error, "pre-vote request failed"),
            }
        });
    }
    responses
}
