//! Mixed versions: which commands and fields may be written, and who can still follow.
//!
//! The *cluster version* is replicated. A command or a field that older programs do not know is written only under a cluster version
//! that says every member knows it; such a proposal carries that number as its `min_version`. Three rules keep members alike:
//!
//! * a program that meets an entry beyond its own [`VERSION`] faults, because guessing would make its state differ;
//! * an entry beyond the *cluster* version is refused by all, because some member may not know it;
//! * the cluster version goes up only when every member's record says that its program supports it, and never comes down.
//!
//! A change to the behaviour of an existing command (a limit, a refusal, a message, an index row) makes members diverge just as a new command
//! does, but silently. It therefore gets a [`Gate`], and apply keeps the old behaviour until the cluster version opens that gate. The golden
//! logs in `tests/compat` catch a change that has none.

use crate::{
    Change,
    command::{Command, Proposal, RaiseVersion},
    context::{Answer, Context, done, refuse},
    event::Note,
    member::Member,
    meta::Meta,
    outcome::{Class, Refusal},
    quota, record,
    tables::Fault,
};

/// The newest cluster version this build knows.
pub const VERSION: u32 = 7;

/// The cluster version of an empty state, and the least one that this build writes. Builds that know only versions before it were never released:
/// they stop at the first entry of this one, in words, and do not guess.
pub const FIRST: u32 = 4;

/// A change to the behaviour of apply that takes effect with a cluster version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gate {
    /// The record of an unused join token does not keep the cluster version from being raised.
    InvitationsDoNotBlockRaise,
    /// Quotas limit every [`quota::Resource`], not only clusters.
    QuotasForAllResources,
    /// Resizes and node group changes are merged or queued ([`crate::nodegroup::change`]), and removed nodes are remembered.
    MergedGroupChanges,
    /// Commands may carry a warning, which becomes an event.
    Warnings,
}

impl Gate {
    /// Whether the new behaviour applies at this cluster version.
    pub const fn is_open(self, cluster_version: u32) -> bool {
        let since = match self {
            Self::InvitationsDoNotBlockRaise => 5,
            Self::QuotasForAllResources => 6,
            Self::MergedGroupChanges | Self::Warnings => 7,
        };
        cluster_version >= since
    }
}

/// The cluster version that stands in the row of single values.
pub fn of(meta: &Meta) -> u32 {
    meta.version.max(FIRST)
}

/// The cluster version that a command needs: what its proposal says as `min_version`.
pub fn needed(_command: &Command) -> u32 {
    // Commands and fields that a later version brings are told apart here, each with its number.
    FIRST
}

/// Faults when this build cannot follow: the state or the entry is for a newer one.
pub(crate) fn supported(index: u64, meta: &Meta, proposal: &Proposal) -> Result<(), Fault> {
    let needed = of(meta).max(proposal.min_version);
    if needed > VERSION {
        return Err(Fault::TooNew { index, needed, supported: VERSION });
    }
    if proposal.command.is_none() {
        // prost drops what it does not know: a command of a later build looks like none.
        return Err(Fault::TooNew { index, needed: needed.max(VERSION + 1), supported: VERSION });
    }
    Ok(())
}

/// Refuses what the cluster version does not allow yet.
pub(crate) fn raised(meta: &Meta, min_version: u32) -> Result<(), Refusal> {
    if min_version > of(meta) {
        let message = format!("this needs cluster version {min_version}, it is {}; raise it first", of(meta));
        return Err(Refusal::new(Class::Conflict, "version-not-raised", message));
    }
    Ok(())
}

/// Raises the cluster version.
pub(crate) fn raise(context: &mut Context<'_>, command: &RaiseVersion) -> Answer {
    let present = of(&context.meta);
    if command.version == present {
        return done(context.index);
    }
    if command.version < present {
        return refuse(Class::Conflict, "version-lower", format!("the cluster version is {present} and never comes down"));
    }
    let skip_invitations = Gate::InvitationsDoNotBlockRaise.is_open(present);
    for member in record::all::<Member>(context.tables)? {
        if member.version_max < command.version && !(skip_invitations && member.is_invitation()) {
            let message = format!("member {} supports cluster version {} only; upgrade it first", member.number, member.version_max);
            return refuse(Class::Conflict, "member-too-old", message);
        }
    }
    if command.version > VERSION {
        return Err(Fault::TooNew { index: context.index, needed: command.version, supported: VERSION }.into());
    }
    if Gate::QuotasForAllResources.is_open(command.version) && !Gate::QuotasForAllResources.is_open(present) {
        quota::counter::initialize(context.tables)?;
    }
    context.meta.version = command.version;
    context.changes.push(Change::Version);
    context.event(Note::operators("version", command.version.to_string(), "raised"));
    done(context.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_needs_a_version_that_is_not_raised_yet_is_refused_by_all() {
        let meta = Meta { version: FIRST, ..Meta::default() };
        assert!(raised(&meta, FIRST).is_ok());
        assert_eq!(raised(&meta, FIRST + 1).map_err(|refusal| refusal.code), Err("version-not-raised".to_owned()));
        assert_eq!(of(&Meta::default()), FIRST);
    }
}
