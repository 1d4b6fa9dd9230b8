//! Dry runs: `Jeroboam-Dry-Run: true` on the requests that change a cluster's nodes, and on bulk deletion.
//!
//! The request is handled as usual, but its command is applied to a throwaway overlay of the state ([`model::preview`]). The response is
//! 200 with the resulting cluster and operation, or the refusal that the request would get (quota, status, name, revision). Nothing is
//! written, so the idempotency key stays unused. Other routes reject the header with 400, so that a real write is never mistaken for one.

use http::HeaderName;
use model::{Command, Done, DryRun, Entry, Proposal, View};
use prost::Message as _;
use raft::Reading;
use serde::Serialize;

use crate::{
    error::Error,
    rest::{call::Call, reply::Reply},
};

/// Marks the response as a dry run.
const DRY_RUN: HeaderName = HeaderName::from_static("jeroboam-dry-run");

/// Returns the result of a command and the state it would produce.
///
/// # Errors
/// The refusal that the command would get.
pub(crate) fn preview<'v>(call: &Call<'_>, view: &'v dyn View, reading: &Reading, command: Command) -> Result<(Done, DryRun<'v>), Error> {
    let handle = &call.app.handle;
    let proposal = Proposal {
        actor: Some(call.actor_of(&command)),
        wall_ms: handle.platform().wall.now_ms(),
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
    let (applied, state) = model::preview(view, &entry)?;
    Ok((applied.outcome.into_result()?, state))
}

/// Builds the response to a dry run.
pub(crate) fn reply<T: Serialize>(body: &T) -> Result<Reply<T>, Error> {
    Ok(Reply::json(body)?.with(DRY_RUN, "true"))
}
