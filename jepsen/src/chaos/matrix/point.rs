//! The trigger of each fault point, with one row per point in the binary.
//!
//! A point without a row, or a row without a point, aborts the campaign, so that no point goes untested.

/// The activity that makes members reach a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trigger {
    /// A bay and a container are created, used and deleted.
    Lifecycle,
    /// A lifecycle, while the member is asked to snapshot and purge.
    Snapshot,
    /// A member that was down so long that it can only come back by snapshot.
    Install,
    /// The bay's owner is drained during a lifecycle.
    Drain,
    /// The first poll of a new bay fails, so that a separate log entry finishes its creation later.
    End,
    /// The container is stopped without the owner's knowledge.
    Observation,
    /// An unknown container with the bay's label appears.
    Orphan,
    /// An operation whose backend call hangs reaches its deadline.
    Expiry,
    /// The leadership is handed over.
    Vote,
    /// The member is started again.
    Restart,
    /// A CA and a member certificate are created; no members run.
    Certificate,
}

/// The members on which a point is armed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArmTarget {
    /// On all; the first that comes there has it, and the others are let off.
    All,
    /// Any one member.
    One,
    /// On the leader.
    Leader,
    /// On one that does not lead.
    Follower,
}

/// One row.
#[derive(Clone, Copy, Debug)]
pub struct Point {
    /// The name the product gave it.
    pub name: &'static str,
    /// The activity that reaches the point.
    pub trigger: Trigger,
    /// The members on which the point is armed.
    pub target: ArmTarget,
    /// At the first to this time that it is reached; each run takes one of them.
    pub most: u64,
    /// Whether some runs use real containers.
    pub docker: bool,
}

const fn point(name: &'static str, trigger: Trigger, target: ArmTarget, most: u64) -> Point {
    Point { name, trigger, target, most, docker: false }
}

/// Defines a point that is also tested with real containers.
const fn real(name: &'static str, target: ArmTarget, most: u64) -> Point {
    Point { name, trigger: Trigger::Lifecycle, target, most, docker: true }
}

/// All fault points.
pub const POINTS: &[Point] = &[
    point("api::admission::before", Trigger::Lifecycle, ArmTarget::All, 2),
    point("api::admission::after", Trigger::Lifecycle, ArmTarget::All, 2),
    point("raft::proposal::before", Trigger::Lifecycle, ArmTarget::Leader, 12),
    point("raft::forward::sent", Trigger::Lifecycle, ArmTarget::Follower, 2),
    point("raft::log::append", Trigger::Lifecycle, ArmTarget::One, 15),
    point("raft::log::flushed", Trigger::Lifecycle, ArmTarget::One, 15),
    point("raft::vote::saved", Trigger::Vote, ArmTarget::One, 1),
    point("raft::apply::before", Trigger::Lifecycle, ArmTarget::One, 15),
    point("raft::apply::after", Trigger::Lifecycle, ArmTarget::One, 15),
    point("raft::read::confirmed", Trigger::Lifecycle, ArmTarget::Leader, 4),
    point("storage::snapshot::linked", Trigger::Snapshot, ArmTarget::One, 1),
    point("storage::snapshot::listed", Trigger::Snapshot, ArmTarget::One, 1),
    point("raft::snapshot::built", Trigger::Snapshot, ArmTarget::One, 1),
    point("raft::purge::before", Trigger::Snapshot, ArmTarget::One, 1),
    point("raft::purge::after", Trigger::Snapshot, ArmTarget::One, 1),
    point("raft::snapshot::received", Trigger::Install, ArmTarget::Follower, 1),
    point("storage::switch::before", Trigger::Install, ArmTarget::Follower, 1),
    point("storage::switch::after", Trigger::Install, ArmTarget::Follower, 1),
    point("raft::snapshot::installed", Trigger::Install, ArmTarget::Follower, 1),
    point("raft::snapshot::answered", Trigger::Install, ArmTarget::Follower, 1),
    real("step::intent::before", ArmTarget::All, 6),
    real("step::intent::after", ArmTarget::All, 6),
    real("step::call::before", ArmTarget::All, 6),
    real("step::call::after", ArmTarget::All, 6),
    real("step::record::before", ArmTarget::All, 6),
    real("step::record::after", ArmTarget::All, 6),
    point("operation::end::before", Trigger::End, ArmTarget::All, 1),
    point("operation::end::after", Trigger::End, ArmTarget::All, 1),
    point("look::cluster::after", Trigger::Lifecycle, ArmTarget::All, 1),
    point("status::report::before", Trigger::Observation, ArmTarget::All, 1),
    point("status::report::after", Trigger::Observation, ArmTarget::All, 1),
    point("sweep::orphan::before", Trigger::Orphan, ArmTarget::All, 1),
    point("sweep::orphan::after", Trigger::Orphan, ArmTarget::All, 1),
    point("lease::renewal::before", Trigger::Lifecycle, ArmTarget::One, 2),
    point("lease::renewal::after", Trigger::Lifecycle, ArmTarget::One, 2),
    point("lease::grant::noted", Trigger::Lifecycle, ArmTarget::Leader, 4),
    point("lease::grant::made", Trigger::Lifecycle, ArmTarget::Leader, 4),
    point("owner::assignment::before", Trigger::Lifecycle, ArmTarget::Leader, 1),
    point("owner::assignment::after", Trigger::Lifecycle, ArmTarget::Leader, 1),
    point("owner::handover::asked", Trigger::Drain, ArmTarget::All, 1),
    point("owner::release::before", Trigger::Drain, ArmTarget::All, 1),
    point("owner::release::after", Trigger::Drain, ArmTarget::All, 1),
    point("expire::entry::before", Trigger::Expiry, ArmTarget::Leader, 1),
    point("expire::entry::after", Trigger::Expiry, ArmTarget::Leader, 1),
    point("outbox::delivery::before", Trigger::Lifecycle, ArmTarget::Leader, 2),
    point("outbox::delivery::after", Trigger::Lifecycle, ArmTarget::Leader, 2),
    point("outbox::cursor::after", Trigger::Lifecycle, ArmTarget::Leader, 1),
    real("docker::network::before", ArmTarget::All, 1),
    real("docker::network::made", ArmTarget::All, 1),
    real("docker::container::before", ArmTarget::All, 1),
    real("docker::container::made", ArmTarget::All, 1),
    real("docker::container::acted", ArmTarget::All, 2),
    real("docker::container::removed", ArmTarget::All, 1),
    real("docker::cluster::emptied", ArmTarget::All, 1),
    point("node::boot::entered", Trigger::Restart, ArmTarget::One, 1),
    point("node::start::announced", Trigger::Restart, ArmTarget::One, 1),
    point("certificate::authority::drafted", Trigger::Certificate, ArmTarget::One, 1),
    point("certificate::authority::placed", Trigger::Certificate, ArmTarget::One, 3),
    point("certificate::member::signed", Trigger::Certificate, ArmTarget::One, 1),
    point("certificate::member::key", Trigger::Certificate, ArmTarget::One, 1),
];
