//! Queries for cluster ownership.

use crate::{
    id::{ClusterId, MemberId},
    ownership::Ownership,
    record::{self, Index},
    tables::{Fault, View},
};

/// Returns a cluster's assignment. Without an owner it has the last epoch, or 0 if there was none.
pub fn of(view: &(impl View + ?Sized), cluster: ClusterId) -> Result<Option<Ownership>, Fault> {
    record::get(view, cluster.bytes())
}

/// Returns up to `limit` assignments to any incarnation of a member.
pub fn by_member(
    view: &(impl View + ?Sized),
    member: MemberId,
    limit: usize,
) -> Result<Vec<Ownership>, Fault> {
    record::list_by(view, Index::OwnershipByMember, &member.0.to_be_bytes(), limit)
}

/// Returns up to `limit` clusters without an owner.
pub fn unowned(view: &(impl View + ?Sized), limit: usize) -> Result<Vec<Ownership>, Fault> {
    by_member(view, MemberId(0), limit)
}

/// Returns all assignments.
pub fn all(view: &(impl View + ?Sized)) -> Result<Vec<Ownership>, Fault> {
    record::all(view)
}

/// Returns whether the cluster has an owner whose epoch is `epoch`.
pub fn is_current(view: &(impl View + ?Sized), cluster: ClusterId, epoch: u64) -> Result<bool, Fault> {
    Ok(of(view, cluster)?.is_some_and(|ownership| ownership.member != 0 && ownership.epoch == epoch))
}
