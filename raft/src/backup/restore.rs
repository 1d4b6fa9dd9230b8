//! Turns a backup into the only member of a new Raft group, and fences the old group.
//!
//! The old group may have run long after the backup, and the same backup may have been restored before. Three
//! things therefore move on:
//! * **The group id.** Both ends of every connection check it, so no old member can reach the new group.
//! * **The log index**, to the wall-clock time in microseconds. No group commits a million entries per
//!   second, so this is above every index that was ever used. Epochs, revisions and event ids are log
//!   indexes: none repeats, and a backend that compares epochs prefers the new owners. The index stays below
//!   2^53, the limit of exact numbers in JSON, until the year 2255.
//! * **The member number.** All old members and invitations are removed, which releases their clusters.

use std::{collections::BTreeMap, io::Read, sync::Arc};

use model::{
    Actor, Command, MemberId, Proposal,
    command::{MemberJoin, MemberRemove},
    member::{self, Member},
    meta::Meta,
    record,
};
use prost::Message;
use storage::{
    Disk, Restore, Transaction,
    backup::{Header, Reader, Summary},
};
use uuid::Uuid;

use crate::{
    Addresses, Error,
    codec::{AppliedRecord, VoteRecord, encode_membership},
    store::{log_store, state_machine},
    transport::wire,
    types::{LeaderId, LogId, Membership, StoredMembership, Vote},
};

/// Every restored log begins above this index (September 2001 in microseconds), and no other log ever reaches
/// it.
const RESTORED_INDEX: u64 = 1_000_000_000_000_000;

/// The highest integer that every JSON parser reads exactly.
const MAX_EXACT: u64 = 1 << 53;

/// The member numbers that are left to the members that joined after the backup.
const MEMBER_GAP: u64 = 1000;

/// The term of the new log. Terms are compared only within one Raft group.
const TERM: u64 = 1;

/// Returns whether a log index or an epoch belongs to a Raft group that was restored from a backup.
pub const fn is_after_restore(index: u64) -> bool {
    index >= RESTORED_INDEX
}

/// The Raft group that a restore creates.
#[derive(Clone, Debug)]
pub struct NewGroup {
    /// Its id.
    pub id: Uuid,
    /// The number of its only member; `None` for the first of a new thousand, such as 1001.
    pub member: Option<MemberId>,
    /// That member's addresses.
    pub addresses: Addresses,
    /// The wall-clock time, in Unix milliseconds.
    pub now_ms: u64,
}

/// The result of [`restore`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The backup. The restored rows had its digest when they were read back, before the old members were
    /// removed.
    pub backup: Summary,
    /// The only member.
    pub member: MemberId,
    /// The index at which the new log begins.
    pub index: u64,
    /// The old members and invitations.
    pub removed: Vec<MemberId>,
}

impl NewGroup {
    /// Checks that this group fences the one that wrote `backup`, and returns its member and its first log
    /// index.
    ///
    /// # Errors
    /// [`Error::Refused`] with the reason.
    pub fn check(&self, backup: &Header) -> Result<(MemberId, u64), Error> {
        let refuse = |reason: String| Err(Error::Refused(reason));
        if self.id.to_string() == backup.group {
            return refuse(format!(
                "the restored Raft group needs a new ID: the old members would connect to {}",
                self.id
            ));
        }
        let last = backup.last_member;
        let next_thousand = (last / MEMBER_GAP).saturating_add(1).saturating_mul(MEMBER_GAP);
        let member = self.member.unwrap_or(MemberId(next_thousand.saturating_add(1)));
        if member.0 <= last || member.0 >= MAX_EXACT {
            return refuse(format!(
                "the restored member's number must be above {last}, the last one in the backup, and below \
                 2^53"
            ));
        }
        let index = self.now_ms.saturating_mul(1000);
        if self.now_ms < backup.created_ms
            || index <= backup.index
            || !(RESTORED_INDEX..MAX_EXACT).contains(&index)
        {
            return refuse(
                "this host's clock is wrong or behind the backup's time; set it, because the new epochs \
                 derive from it"
                    .to_owned(),
            );
        }
        Ok((member, index))
    }
}

/// Creates a member in an empty data directory from a backup. Blocks. On failure the directory holds no
/// member and no database.
///
/// # Errors
/// [`Error::Refused`] if the backup cannot be used or [`NewGroup::check`] fails; [`Error::Storage`] if the
/// directory cannot be used.
pub async fn restore(
    disk: Arc<dyn Disk>,
    backup: Reader<impl Read>,
    group: NewGroup,
) -> Result<Restored, Error> {
    let (member, first) = group.check(backup.header())?;
    let directory = Restore::begin(disk).await.map_err(Error::storage)?;
    let backup = directory.load(backup).await.map_err(|error| match error {
        storage::Error::Backup(reason) => Error::Refused(reason.to_string()),
        other => Error::storage(other),
    })?;
    let mut entries =
        OfflineEntries { transaction: directory.state.begin(), index: first, wall_ms: group.now_ms };
    let removed = entries.replace_members(member, &group.addresses)?;
    let OfflineEntries { transaction, index, .. } = entries;

    // The directory now looks like that of a member that has just installed a snapshot: all entries are
    // applied and purged.
    let log_id = LogId::new(LeaderId { term: TERM, node_id: member.0 }, index);
    let applied = AppliedRecord {
        log_id: Some(log_id.into()),
        at_ms: model::meta::log_time(&transaction).map_err(Error::storage)?,
    };
    let voters = vec![[member.0].into()];
    let nodes = BTreeMap::from([(member.0, group.addresses.into())]);
    let membership = Membership::new(voters, nodes).map_err(Error::storage)?;
    let membership = encode_membership(&StoredMembership::new(Some(log_id), membership));
    directory
        .state
        .commit(transaction, state_machine::mark(applied), Some(membership))
        .map_err(Error::storage)?;
    let vote = VoteRecord::from(Vote { leader_id: log_id.leader_id, committed: true });
    directory.log.save_vote(wire::encode(&vote)).await.map_err(Error::storage)?;
    directory.log.purge_to(log_store::mark(log_id)).await.map_err(Error::storage)?;
    directory.finish(group.id, member.0).await.map_err(Error::storage)?;
    Ok(Restored { backup, member, index, removed })
}

/// Applies commands without a log. This is safe because every later member starts from a snapshot of the
/// result.
struct OfflineEntries {
    transaction: Transaction,
    index: u64,
    wall_ms: u64,
}

impl OfflineEntries {
    /// Removes all members and adds `new`. Returns the removed ones.
    fn replace_members(&mut self, new: MemberId, addresses: &Addresses) -> Result<Vec<MemberId>, Error> {
        let old: Vec<MemberId> =
            member::query::all(&self.transaction).map_err(Error::storage)?.iter().map(Member::id).collect();
        for member in &old {
            self.apply(Command::MemberRemove(MemberRemove { member: member.0 }))?;
        }
        let meta = Meta::read(&self.transaction).map_err(Error::storage)?;
        record::replace(&mut self.transaction, None, &Meta { members: new.0 - 1, ..meta });
        let Addresses { peer, api, name } = addresses.clone();
        let member = Member {
            name,
            peer_address: peer,
            api_address: api,
            version_max: model::VERSION,
            ..Member::default()
        };
        self.apply(Command::MemberJoin(MemberJoin { member }))?;
        Ok(old)
    }

    fn apply(&mut self, command: Command) -> Result<(), Error> {
        let proposal = Proposal {
            actor: Some(Actor {
                user_id: "backup restore".to_owned(),
                all_projects: true,
                ..Actor::default()
            }),
            wall_ms: self.wall_ms,
            min_version: model::version::needed(&command),
            command: Some(command),
            ..Proposal::default()
        };
        self.index += 1;
        // Log time stands still, as it does while all members are stopped.
        let entry =
            model::Entry { index: self.index, term: TERM, at_ms: 0, payload: &proposal.encode_to_vec() };
        let applied = model::apply(&mut self.transaction, &entry).map_err(Error::storage)?;
        applied.outcome.into_result().map(drop).map_err(|refusal| Error::Refused(refusal.message))
    }
}
