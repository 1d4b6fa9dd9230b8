//! Dry runs: `Jeroboam-Dry-Run: true` on the requests that change a cluster's nodes, a template or a
//! container, and on the deletion of clusters.
//!
//! The request is handled as usual, but its command is applied to a throwaway overlay of the state
//! ([`model::preview`]). The response is 200 with the resulting object, or the refusal that the request would
//! get (quota, status, name, revision). Nothing is written, so the idempotency key stays unused. Other routes
//! reject the header with 400, so that a real write is never mistaken for one.

use std::sync::OnceLock;

use http::HeaderName;
use model::{Command, Done, DryRun, Entry, Proposal, View};
use prost::Message as _;
use raft::Reading;
use serde::Serialize;

use crate::{
    error::Error,
    rest::{
        call::Call,
        reply::{Either, Reply},
    },
};

/// Marks the response as a dry run.
const DRY_RUN: HeaderName = HeaderName::from_static("jeroboam-dry-run");

/// The place of a dry run in a [sequence](super::sequence).
#[derive(derive_more::Debug)]
pub(crate) struct Assumed {
    /// The state after the earlier requests, which the handler reads instead of the member's.
    pub(crate) reading: Reading,
    /// The encoded proposal that the handler would write.
    #[debug(skip)]
    pub(super) proposal: OnceLock<Vec<u8>>,
}

impl Assumed {
    pub(super) fn new(reading: Reading) -> Self {
        Self { reading, proposal: OnceLock::new() }
    }
}

/// Returns the entry that would follow the one at `index`.
pub(super) fn entry<'a>(call: &Call<'_>, index: u64, payload: &'a [u8]) -> Entry<'a> {
    let handle = &call.app.handle;
    Entry {
        index: index.saturating_add(1),
        term: handle.leadership().borrow().term,
        at_ms: handle.now_ms(),
        payload,
    }
}

/// Returns the result of a command and the state it would produce.
///
/// # Errors
/// The refusal that the command would get.
pub(crate) fn preview<'v>(
    call: &Call<'_>,
    view: &'v dyn View,
    reading: &Reading,
    command: Command,
) -> Result<(Done, DryRun<'v>), Error> {
    let proposal = Proposal {
        actor: Some(call.actor_of(&command)),
        wall_ms: call.app.handle.platform().wall.now_ms(),
        min_version: model::version::needed(&command),
        command: Some(command),
        ..Proposal::default()
    };
    let payload = proposal.encode_to_vec();
    let (applied, state) = model::preview(view, &entry(call, reading.index, &payload))?;
    if let Some(assumed) = &call.options.assumed {
        assumed.proposal.get_or_init(|| payload);
    }
    Ok((applied.outcome.into_result()?, state))
}

/// The response to a creation, or to its dry run.
pub(crate) type CreatedOrPreviewed<T> = Either<Reply<T, 201>, Reply<T>>;

/// Marks a response if its request is a dry run.
pub(crate) fn mark<T, const STATUS: u16>(call: &Call<'_>, reply: Reply<T, STATUS>) -> Reply<T, STATUS> {
    if call.options.dry_run { reply.with(DRY_RUN, "true") } else { reply }
}

/// Builds the response to a dry run.
pub(crate) fn reply<T: Serialize>(body: &T) -> Result<Reply<T>, Error> {
    Ok(Reply::json(body)?.with(DRY_RUN, "true"))
}
