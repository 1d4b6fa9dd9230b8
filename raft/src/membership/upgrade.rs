//! Raising the cluster version, which ends a rolling upgrade and rules out a rollback.

use model::{
    Actor, Command, MemberId, VERSION, View,
    command::{MemberStarted, RaiseVersion},
    member::{self, Member},
    version::Gate,
};
use tokio::time::Instant;

use crate::{Consistency, Error, Write, member_core::MemberCore};

/// The progress of an upgrade to this program's [`VERSION`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// The cluster version in force.
    pub cluster_version: u32,
    /// The members that have not yet reported support for [`VERSION`].
    pub outdated: Vec<MemberId>,
}

pub(crate) fn status(core: &MemberCore, view: &dyn View) -> Result<Upgrade, Error> {
    // The record of a member that has just used its token does not show its version yet.
    let outdated = |member: &&Member| {
        if member.is_invitation() { core.is_member(member.id()) } else { member.version_max < VERSION }
    };
    let cluster_version = model::meta::cluster_version(view).map_err(Error::storage)?;
    let members = member::query::all(view).map_err(Error::storage)?;
    Ok(Upgrade { cluster_version, outdated: members.iter().filter(outdated).map(Member::id).collect() })
}

/// Raises the cluster version to [`VERSION`] and returns the previous one.
pub(crate) async fn finalize(
    core: &MemberCore,
    actor: Option<Actor>,
    deadline: Instant,
) -> Result<u32, Error> {
    let view = core.read(Consistency::Linearizable, deadline).await?.view;
    let Upgrade { cluster_version, outdated } = status(core, &*view)?;
    if cluster_version >= VERSION {
        return Ok(cluster_version);
    }
    if !outdated.is_empty() {
        let members: Vec<String> = outdated.iter().map(ToString::to_string).collect();
        let members = members.join(", ");
        return Err(Error::Refused(format!(
            "cannot raise the cluster version to {VERSION}: upgrade or remove these members first: {members}"
        )));
    }
    let write = async |command| {
        let written = core.write(Write { command, actor: actor.clone(), key: None }, deadline).await?;
        written.outcome.into_result().map_err(|refusal| Error::Refused(refusal.message))
    };
    if !Gate::InvitationsDoNotBlockRaise.is_open(cluster_version) {
        // Apply still counts invitations, and must: an old program that replays the raise has to reach the
        // same verdict. So they are rewritten with a command that old programs know. A member that has
        // started meanwhile has a higher incarnation, and wins.
        let members = member::query::all(&*view).map_err(Error::storage)?;
        for member in members {
            if member.is_invitation() && member.version_max < VERSION {
                let member = Member { version_max: VERSION, ..member };
                write(Command::MemberStarted(MemberStarted { member })).await?;
            }
        }
    }
    write(Command::RaiseVersion(RaiseVersion { version: VERSION })).await?;
    Ok(cluster_version)
}
