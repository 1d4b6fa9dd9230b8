//! Issues join tokens and admits the members that present them.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use model::{
    MemberId, command,
    member::{INVITATION, Member},
};
use sha2::{Digest, Sha256};
use tokio::time::Instant;
use tonic::Status;

use crate::{
    Error, Write,
    addresses::Addresses,
    member_core::MemberCore,
    membership::{
        change::{Change, ChangeError, MembershipView, RETRY_INTERVAL, change, decode_response, encode_response},
        token::{JoinToken, SECRET_BYTES},
    },
    transport::{
        CallError, Destination, Peers, Purpose, method,
        wire::{self, JoinRequest},
    },
};

fn digest(secret: &[u8]) -> String {
    Sha256::digest(secret).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Reserves a member id and creates its join token.
pub(crate) async fn create_token(core: &MemberCore, life: Duration, deadline: Instant) -> Result<JoinToken, Error> {
    let shared = &core.shared;
    let mut secret = [0; SECRET_BYTES];
    shared.platform.rng.fill(&mut secret);
    let expires_ms = shared.write.clock.now_ms().saturating_add(u64::try_from(life.as_millis()).unwrap_or(u64::MAX));
    let name = format!("{INVITATION}:{}:{expires_ms}", digest(&secret));
    let member = join_member(core, Member { name, ..Member::default() }, deadline).await?;
    let contacts = MembershipView::of(core).stored.nodes().map(|(id, addresses)| (MemberId(*id), addresses.peer.clone())).collect();
    Ok(JoinToken { cluster: shared.identity.cluster, member, contacts, secret: Bytes::copy_from_slice(&secret) })
}

/// Creates a member record and returns the id that the replicated counter assigned.
pub(crate) async fn join_member(core: &MemberCore, member: Member, deadline: Instant) -> Result<MemberId, Error> {
    let member = Member { joined_ms: core.shared.platform.wall.now_ms(), version_max: model::version::VERSION, ..member };
    let written = core.write(Write::system(command::Command::MemberJoin(command::MemberJoin { member })), deadline).await?;
    written.outcome.into_result().map(|done| MemberId(done.number)).map_err(|refusal| Error::Refused(refusal.message))
}

/// Serves a join request: any member checks the token, and the leader adds the learner.
pub(crate) async fn serve_join(core: &Arc<MemberCore>, from: MemberId, body: Bytes) -> Result<Bytes, Status> {
    let request: JoinRequest = wire::read("join request", body)?;
    let deadline = Instant::now() + Duration::from_millis(request.within_ms.min(60_000));
    Ok(encode_response(admit(core, from, request, deadline).await))
}

async fn admit(core: &Arc<MemberCore>, from: MemberId, request: JoinRequest, deadline: Instant) -> Result<(), ChangeError> {
    check_token(core, from, &request.secret, deadline).await?;
    // Only a member without data sends a join request, and a voter must have had data.
    if MembershipView::of(core).voters.contains(&from.0) {
        return Err(ChangeError::refused(format!("member {from} is a voter that has lost its data; remove it, and join with a new token")));
    }
    let addresses = Addresses { peer: request.peer, api: request.api, name: request.name };
    if addresses.peer.is_empty() {
        return Err(ChangeError::refused("the joining member has no peer address"));
    }
    change(core, Change::AddLearner(from, addresses), deadline).await.map_err(|error| match error {
        Error::Refused(reason) => ChangeError::Refused(reason),
        other => ChangeError::Later(other.to_string()),
    })
}

async fn check_token(core: &MemberCore, member: MemberId, secret: &[u8], deadline: Instant) -> Result<(), ChangeError> {
    let reading = core.read(crate::Consistency::Linearizable, deadline).await.map_err(|error| ChangeError::Later(error.to_string()))?;
    let record: Option<Member> =
        model::record::get(&*reading.view, &member.0.to_be_bytes()).map_err(|fault| ChangeError::Later(fault.to_string()))?;
    let wrong =
        || ChangeError::refused(format!("the join token is not valid for member {member}; create a new one with `jeroboam member add`"));
    let name = record.ok_or_else(wrong)?.name;
    let mut parts = name.split(':');
    let (title, expected, expires) = (parts.next(), parts.next(), parts.next());
    if title != Some(INVITATION) || expected != Some(digest(secret).as_str()) {
        return Err(wrong());
    }
    let expires: u64 = expires.and_then(|text| text.parse().ok()).ok_or_else(wrong)?;
    if core.shared.write.clock.now_ms() > expires {
        return Err(ChangeError::refused("the join token has expired; create a new one with `jeroboam member add`"));
    }
    Ok(())
}

/// Sends the new member's join request to one contact.
pub(crate) async fn ask_to_join(
    peers: &Peers,
    token: &JoinToken,
    contact: (MemberId, &str),
    own: &Addresses,
    deadline: Instant,
) -> Result<(), Error> {
    let (member, address) = contact;
    let within = deadline.saturating_duration_since(Instant::now());
    let request = wire::encode(&JoinRequest {
        secret: token.secret().clone(),
        peer: own.peer.clone(),
        api: own.api.clone(),
        name: own.name.clone(),
        within_ms: u64::try_from(within.as_millis()).unwrap_or(u64::MAX),
    });
    let to = Destination { member, address, purpose: Purpose::General };
    let response = peers.unary(to, method::JOIN, request, within).await.map_err(|error| match error {
        CallError::Timeout(_) => Error::Timeout,
        CallError::Failed(reason) => Error::Unreachable { to: member, reason },
    })?;
    decode_response(response).map_err(|error| match error {
        ChangeError::NotLeader => Error::NoLeader { retry_after: RETRY_INTERVAL },
        ChangeError::Refused(reason) => Error::Refused(reason),
        ChangeError::Later(reason) => Error::NotNow(reason),
    })
}
