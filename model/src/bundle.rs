//! Bundles: log entries with several proposals, which share the entry's cost in Raft, in the log and in the
//! origin window.
//!
//! They also share its index, which becomes the revision of the objects that they change. No reader sees a
//! state between two of them, so a revision still identifies one state of an object. The leader bundles only
//! commands with different [`subject`]s, so that two clients' writes to one object never return the same
//! revision; an owner's report may share one with them. Commands whose index is an epoch, a cursor or a
//! serial have no subject, and stay alone.
//!
//! The payload is an encoded [`Proposal`] that begins with the repeated field 6, the bundled proposals, and
//! has only `min_version` besides. So an earlier release stores it unchanged, and asks for an upgrade instead
//! of applying it.

use prost::Message as _;

use crate::{Command, Proposal};

/// The most proposals in a bundle. The origin window depends on it, so a higher limit needs a cluster
/// version.
pub const PROPOSALS_MAX: usize = 32;

/// The cluster version of [`crate::version::Gate::Bundles`].
pub(crate) const SINCE: u32 = 17;

/// Field 6, length-delimited.
const FIELD_KEY: u8 = 6 << 3 | 2;

/// Returns the ID of the object that a command is about, or `None` if the command needs an entry of its own.
pub fn subject(command: &Command) -> Option<&[u8; 16]> {
    Some(match command {
        Command::TemplateCreate(command) => command.id.bytes(),
        Command::TemplateUpdate(command) => command.id.bytes(),
        Command::TemplateDelete(command) => command.id.bytes(),
        Command::ClusterCreate(command) => command.id.bytes(),
        Command::ClusterUpdate(command) => command.id.bytes(),
        Command::ClusterResize(command) => command.id.bytes(),
        Command::ContainerCreate(command) => command.cluster.bytes(),
        Command::WorkloadCreate(command) => command.cluster.bytes(),
        Command::LedgerWrite(command) => command.cluster.bytes(),
        Command::StepBegin(command) => command.operation.bytes(),
        Command::StepEnd(command) => command.operation.bytes(),
        Command::OperationEnd(command) => command.operation.bytes(),
        _ => return None,
    })
}

/// Returns the payload of an entry with these encoded proposals.
pub fn pack<'a>(proposals: impl Iterator<Item = &'a [u8]> + Clone) -> Vec<u8> {
    let end = Proposal { min_version: SINCE, ..Proposal::default() }.encode_to_vec();
    let length = |proposal: &[u8]| 1 + prost::length_delimiter_len(proposal.len()) + proposal.len();
    let mut payload = Vec::with_capacity(proposals.clone().map(length).sum::<usize>() + end.len());
    for proposal in proposals {
        payload.push(FIELD_KEY);
        crate::delimited::push(&mut payload, proposal);
    }
    payload.extend(end);
    payload
}

/// Returns the encoded proposals of a bundle; `None` for any other payload.
pub(crate) fn unpack(mut payload: &[u8]) -> Option<Vec<&[u8]>> {
    let mut proposals = Vec::new();
    while let [FIELD_KEY, rest @ ..] = payload {
        payload = rest;
        proposals.push(crate::delimited::take(&mut payload)?);
    }
    if !(1..=PROPOSALS_MAX).contains(&proposals.len()) {
        return None;
    }
    let end = Proposal::decode(payload).ok()?;
    (end.min_version == SINCE).then_some(proposals)
}
