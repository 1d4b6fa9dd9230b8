//! Issues join tokens and admits the members that present them.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use model::{
    MemberId, command,
    member::{INVITATION, Member},
};
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use crate::{
    Error, Write,
    addresses::Addresses,
    member_core::MemberCore,
    membership::{
        change::{Change, ChangeError, MembershipView, RETRY_INTERVAL, change, from_response, to_response},
        contacts::Contact,
        token::{JoinToken, SECRET_BYTES},
    },
    transport::{
        CallError, Destination, Occupant, Purpose, method,
        wire::{self, ChangeResponse, JoinRequest},
    },
};

/// The time limit for one request to one contact.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay between two requests to one contact.
const ATTEMPT_DELAY: Duration = Duration::from_millis(200);

fn digest(secret: &[u8]) -> String {
    Sha256::digest(secret).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Reserves a member id and creates its join token.
pub(crate) async fn create_token(
    core: &MemberCore,
    life: Duration,
    deadline: Instant,
) -> Result<JoinToken, Error> {
    let shared = &core.shared;
    let mut secret = [0; SECRET_BYTES];
    shared.platform.rng.fill(&mut secret);
    let expires_ms =
        shared.write.clock.now_ms().saturating_add(u64::try_from(life.as_millis()).unwrap_or(u64::MAX));
    let name = format!("{INVITATION}:{}:{expires_ms}", digest(&secret));
    let member = join_member(core, Member { name, ..Member::default() }, deadline).await?;
    let contacts = peer_addresses(core).into_iter().map(|(id, address)| (MemberId(id), address)).collect();
    let founding = core.peers.founding().get().copied();
    Ok(JoinToken {
        cluster: shared.identity.cluster,
        member,
        contacts,
        founding,
        secret: Bytes::copy_from_slice(&secret),
    })
}

fn peer_addresses(core: &MemberCore) -> BTreeMap<u64, String> {
    core.membership().nodes().map(|(id, node)| (*id, node.addresses.peer.clone())).collect()
}

/// Creates a member record and returns the id that the replicated counter assigned.
pub(crate) async fn join_member(
    core: &MemberCore,
    member: Member,
    deadline: Instant,
) -> Result<MemberId, Error> {
    let member = Member {
        joined_ms: core.shared.platform.wall.now_ms(),
        version_max: model::version::VERSION,
        ..member
    };
    let command = command::Command::MemberJoin(command::MemberJoin { member });
    let written = core.write(Write::system(command), deadline).await?;
    let done = written.outcome.into_result().map_err(|refusal| Error::Refused(refusal.message))?;
    Ok(MemberId(done.number))
}

/// Serves a join request: any member checks the token, and the leader adds the learner.
pub(crate) async fn serve_join(core: &Arc<MemberCore>, from: MemberId, body: Bytes) -> Result<Bytes, Status> {
    let request: JoinRequest = wire::read("join request", body)?;
    let deadline = Instant::now() + Duration::from_millis(request.within_ms.min(60_000));
    let result = admit(core, from, request, deadline).await;
    let members =
        if matches!(result, Err(ChangeError::Later(_))) { peer_addresses(core) } else { BTreeMap::new() };
    Ok(wire::encode(&ChangeResponse { members, ..to_response(result) }))
}

async fn admit(
    core: &Arc<MemberCore>,
    from: MemberId,
    request: JoinRequest,
    deadline: Instant,
) -> Result<(), ChangeError> {
    // This needs no quorum, which the loss of that voter may have cost. The second check sees a promotion
    // that this member had missed.
    refuse_voter(core, from)?;
    check_token(core, from, &request.secret, deadline).await?;
    refuse_voter(core, from)?;
    let addresses = Addresses { peer: request.peer, api: request.api, name: request.name };
    if addresses.peer.is_empty() {
        return Err(ChangeError::refused("the joining member has no peer address"));
    }
    change(core, Change::AddLearner(from, addresses), deadline).await.map_err(|error| match error {
        Error::Refused(reason) => ChangeError::Refused(reason),
        other => ChangeError::Later(other.to_string()),
    })
}

/// Only a member without data sends a join request, and a voter must have had data.
fn refuse_voter(core: &MemberCore, from: MemberId) -> Result<(), ChangeError> {
    if MembershipView::of(core).voters.contains(&from.0) {
        return Err(ChangeError::refused(format!(
            "member {from} is a voter that has lost its data; remove it, and join with a new token"
        )));
    }
    Ok(())
}

async fn check_token(
    core: &MemberCore,
    member: MemberId,
    secret: &[u8],
    deadline: Instant,
) -> Result<(), ChangeError> {
    let reading = core
        .read(crate::Consistency::Linearizable, deadline)
        .await
        .map_err(|error| ChangeError::Later(error.to_string()))?;
    let record: Option<Member> = model::record::get(&*reading.view, &member.0.to_be_bytes())
        .map_err(|fault| ChangeError::Later(fault.to_string()))?;
    let wrong = || {
        ChangeError::refused(format!(
            "the join token is not valid for member {member}; create a new one with `jeroboam member add`"
        ))
    };
    let name = record.ok_or_else(wrong)?.name;
    let mut parts = name.split(':');
    let title = parts.next();
    let expected = parts.next();
    let expires = parts.next();
    if title != Some(INVITATION) || expected != Some(digest(secret).as_str()) {
        return Err(wrong());
    }
    let expires: u64 = expires.and_then(|text| text.parse().ok()).ok_or_else(wrong)?;
    if core.shared.write.clock.now_ms() > expires {
        return Err(ChangeError::refused(
            "the join token has expired; create a new one with `jeroboam member add`",
        ));
    }
    Ok(())
}

/// Asks all contacts at once, again and again, until one admits or refuses this member.
pub(crate) async fn ask_to_join(
    core: &MemberCore,
    token: &JoinToken,
    own: &Addresses,
    deadline: Instant,
) -> Result<(), Error> {
    let contacts = &core.shared.membership.contacts;
    let mut known = contacts.open();
    for (member, address) in &token.contacts {
        contacts.add(*member, address);
    }
    let attempt = async |contact: Contact, at: Instant| {
        sleep_until(at).await;
        let until = deadline.min(Instant::now() + ATTEMPT_TIMEOUT);
        let result = Box::pin(ask(core, token, &contact, own, until)).await;
        (contact, result)
    };
    let mut attempts = FuturesUnordered::new();
    let mut asked = 0;
    let mut last = Error::Timeout;
    let result = loop {
        tokio::select! {
            biased;
            Ok(()) = known.changed() => {
                let new: Vec<Contact> =
                    known.borrow_and_update().iter().flatten().skip(asked).cloned().collect();
                asked += new.len();
                for contact in new {
                    if contact.member != token.member {
                        attempts.push(attempt(contact, Instant::now()));
                    }
                }
            }
            Some((contact, result)) = attempts.next() => match result {
                Ok(()) | Err(Error::Refused(_)) => break result,
                Err(error) => {
                    // A member's own reason says more than another one's silence.
                    if !matches!(last, Error::NotNow(_)) || matches!(error, Error::NotNow(_)) {
                        last = error;
                    }
                    attempts.push(attempt(contact, Instant::now() + ATTEMPT_DELAY));
                }
            },
            () = sleep_until(deadline) => {
                if attempts.is_empty() {
                    break Err(Error::Refused(String::from("the join token lists no member to contact")));
                }
                break Err(last);
            }
        }
    };
    contacts.close();
    result
}

/// Sends the join request to one contact, and notes the contacts that it leads to.
async fn ask(
    core: &MemberCore,
    token: &JoinToken,
    Contact { member, address }: &Contact,
    own: &Addresses,
    deadline: Instant,
) -> Result<(), Error> {
    let member = *member;
    let contacts = &core.shared.membership.contacts;
    let within = deadline.saturating_duration_since(Instant::now());
    let request = wire::encode(&JoinRequest {
        secret: token.secret().clone(),
        peer: own.peer.clone(),
        api: own.api.clone(),
        name: own.name.clone(),
        within_ms: u64::try_from(within.as_millis()).unwrap_or(u64::MAX),
    });
    let to = Destination { member, address, purpose: Purpose::General };
    let response = match core.peers.unary(to, method::JOIN, request, within).await {
        Ok(response) => response,
        Err(CallError::Timeout(_)) => return Err(Error::Timeout),
        Err(CallError::Failed(reason)) => {
            // Another member may have taken over the address.
            if let Some(Occupant::Member(present)) = core.peers.identify(address).await {
                contacts.add(present, address);
            }
            return Err(Error::Unreachable { to: member, reason });
        }
    };
    let response: ChangeResponse =
        wire::read("join response", response).map_err(|status| Error::NotNow(status.message().to_owned()))?;
    for (member, address) in &response.members {
        contacts.add(MemberId(*member), address);
    }
    from_response(response).map_err(|error| match error {
        ChangeError::NotLeader => Error::NoLeader { retry_after: RETRY_INTERVAL },
        ChangeError::Refused(reason) => Error::Refused(reason),
        ChangeError::Later(reason) => Error::NotNow(reason),
    })
}
