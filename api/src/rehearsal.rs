//! Dry runs: `Jeroboam-Dry-Run: true` on what makes, sizes, changes or upgrades a cluster, and on what deletes several.
//!
//! Everything is done as for the request itself, up to the command; that one is then applied to the state as it is read, and thrown away
//! ([`model::rehearse`]). So the answer is 200 with the cluster and the operation as they would be, or the refusal the request would have met:
//! quota, phase, name, revision. Nothing is written, so no idempotency key is used up. Elsewhere the header is refused (400), because nobody
//! may believe that a request was not meant which was.

use http::{HeaderName, StatusCode};
use model::{Command, Done, Entry, Proposal, Rehearsal, View, operation::Operation};
use prost::Message as _;
use raft::Reading;
use serde::Serialize;

use crate::{
    call::Call,
    error::Error,
    operation::current::{self as operation, Shape},
    reply::Reply,
};

/// Marks the answer.
const DRY_RUN: HeaderName = HeaderName::from_static("jeroboam-dry-run");

/// What a command would be answered with, and the state it would leave.
///
/// # Errors
/// The refusal it would meet.
pub(crate) fn rehearse<'v>(
    call: &Call<'_>,
    view: &'v dyn View,
    reading: &Reading,
    command: Command,
) -> Result<(Done, Rehearsal<'v>), Error> {
    let handle = &call.app.handle;
    let proposal = Proposal {
        actor: Some(call.actor_of(&command)),
        wall_ms: handle.seams().wall.now_ms(),
        min_version: model::version::needed(&command),
        command: Some(command),
        ..Proposal::default()
    };
    let payload = proposal.encode_to_vec();
    let entry = Entry {
        index: reading.index.saturating_add(1),
        term: handle.leadership().borrow().term,
        at_ms: handle.now_ms(),
        payload: &payload,
    };
    let (applied, state) = model::rehearse(view, &entry)?;
    Ok((applied.outcome.into_result()?, state))
}

#[derive(Serialize)]
struct Planned<'a, C> {
    dry_run: bool,
    cluster: C,
    /// What would be worked on; none where the request would only note something.
    operation: Option<Shape<'a>>,
}

/// The answer to a dry run.
pub(crate) async fn answer(call: &Call<'_>, cluster: impl Serialize, planned: Option<&Operation>) -> Result<Reply, Error> {
    let reading = call.app.handle.read(raft::Consistency::Stale, call.deadline).await?;
    let now_ms = call.app.handle.now_ms();
    let operation = planned.map(|planned| operation::shape(&*reading.view, planned, now_ms)).transpose()?;
    Ok(Reply::json(StatusCode::OK, &Planned { dry_run: true, cluster, operation })?.with(DRY_RUN, "true"))
}

/// The answer to a dry run that is no single cluster's.
pub(crate) fn listed(body: &impl Serialize) -> Result<Reply, Error> {
    Ok(Reply::ok(body)?.with(DRY_RUN, "true"))
}
