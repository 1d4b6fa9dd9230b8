//! Scripted scenarios: each reproduces one known failure with as few changes to the product's default
//! settings as it allows.
//!
//! Every scenario ends with the same checks: all members serve again, no create is lost or doubled, and the
//! digests are equal.

mod bootstrap;
mod clocks;
mod data_loss;
mod failover;
mod full_disk;
mod health;
mod majority;
mod memory;
mod mistakes;
mod peer_port;
mod requests;

use std::time::Duration;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::{
    losses, maintenance,
    run::{FaultRun, MEMORY_CAP, QUICK_RELOAD, RunSettings},
};
use crate::{
    Error,
    chaos::durability::SHORT_LOG,
    check::coverage::Coverage,
    nemesis::{
        procedure::{Change, Maintenance, TWO_DAYS},
        spec::FaultSpec,
    },
    testbed::Storage,
};

/// The scenarios.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
pub enum Scenario {
    /// Member 1 loses its data and restarts with --bootstrap
    WipedBootstrap,
    /// The same while it cannot reach the other members
    WipedBootstrapIsolated,
    /// The same while the other members are down
    WipedBootstrapAlone,
    /// The same after member 1 was removed from the group
    RemovedBootstrap,
    /// Member 2 loses its data and restarts with --bootstrap
    SecondHostBootstrap,
    /// The leader returns to a disk snapshot and restarts with a lagging follower; the third member has the
    /// lost writes
    RevertedLeader,
    /// The same while the third member is cut off; it must raise an alarm, and `recover` must bring the
    /// writes back
    RevertedLeaderConflict,
    /// The same with a short log, so that the third member is offered a snapshot
    RevertedLeaderSnapshot,
    /// The two members that hold the newest writes lose the ends of their logs
    TruncatedMajority,
    /// A flipped length bit hides acknowledged entries in the log of the only member that can be elected
    WalBitFlip,
    /// A follower restarts from an older copy of its data directory
    OlderCopy,
    /// All disks fill up, and get space again
    FullDisk,
    /// A learner's disk runs low
    LearnerLowDisk,
    /// A backup that is two days old is restored, and a new member takes the leadership
    OldBackup,
    /// A member whose clock is two days ahead joins and takes the leadership
    SkewedJoin,
    /// An operation is accepted after all members were down for 30 s
    Downtime,
    /// A discovery member restarts with its clock a day ahead, and the clock is corrected
    DiscoveryClock,
    /// The same with an empty data directory
    DiscoveryClockWiped,
    /// One project leaves 2,000 bodies of 1 MiB unfinished on a member with 1 GiB of memory
    MemoryFlood,
    /// Connections to the leader's peer port are dropped
    PeerPort,
    /// The leader is killed during `member demote`
    InterruptedDemotion,
    /// The leader is killed during `member promote`
    InterruptedPromotion,
    /// The leader is killed during `member replace`
    InterruptedReplacement,
    /// A follower reloads another member's certificate
    WrongCertificate,
    /// A wiped member restarts with its used token, which names only a member that is lost too
    TokenOfLostMember,
    /// A follower, then the leader, is cut off from the others
    IsolatedMember,
    /// A follower, then the leader, is the only survivor
    LostQuorum,
    /// The shipped HAProxy configuration routes around a member that is cut off
    BalancerPartition,
    /// Failover without added delay; the median must be at most 0.55 s
    FailoverLocal,
    /// Failover at 40 ms one-way delay
    #[value(name = "failover-40ms")]
    Failover40Ms,
    /// Failover at 100 ms one-way delay
    #[value(name = "failover-100ms")]
    Failover100Ms,
    /// Failover with fsyncs of 200 ms
    FailoverSlowFsync,
}

impl Scenario {
    pub(super) fn settings(self) -> RunSettings {
        RunSettings {
            // Five, so that the group keeps its quorum without the two victims.
            members: if self == Self::TokenOfLostMember { 5 } else { 3 },
            storage: if matches!(self, Self::FullDisk | Self::LearnerLowDisk) {
                Storage::PrivateDisk
            } else {
                Storage::Shared
            },
            memory_cap: (self == Self::MemoryFlood).then_some(MEMORY_CAP),
            tuning: match self {
                Self::RevertedLeaderSnapshot => SHORT_LOG.to_vec(),
                Self::WrongCertificate => vec![QUICK_RELOAD],
                _ => Vec::new(),
            },
        }
    }

    pub(super) async fn run(self, run: &mut FaultRun) -> Result<(), Error> {
        let outcome = Box::pin(self.play(run)).await.map_err(|error| run.summary.error("run", &error));
        // The verdict of a failed scenario is settled, and its group may never recover.
        let recovered = outcome.is_ok() && !run.summary.has_findings() && run.recover().await?;
        losses::check(run, recovered, &[]).await?;
        run.check_members(recovered).await?;
        // Some evidence is collected only when its fault is healed.
        if recovered {
            let faults = run.injector.faults();
            let installed = faults.iter().filter(|fault| fault.evidence.is_some()).count() as u64;
            run.summary.coverage(
                "faults",
                Coverage::default().with("faults installed", installed, faults.len().max(1) as u64),
            );
        }
        Ok(())
    }

    async fn play(self, run: &mut FaultRun) -> Result<(), Error> {
        let millis = Duration::from_millis;
        match self {
            Self::WipedBootstrap
            | Self::WipedBootstrapIsolated
            | Self::WipedBootstrapAlone
            | Self::RemovedBootstrap
            | Self::SecondHostBootstrap => bootstrap::after_wipe(run, self).await,
            Self::RevertedLeader => majority::revert_with_witness(run).await,
            Self::RevertedLeaderConflict => majority::revert_without_witness(run, false).await,
            Self::RevertedLeaderSnapshot => majority::revert_without_witness(run, true).await,
            Self::TruncatedMajority => majority::truncate(run).await,
            Self::OldBackup => clocks::old_backup(run).await,
            Self::SkewedJoin => maintain(run, Maintenance::SkewedJoin(TWO_DAYS)).await,
            Self::Downtime => clocks::downtime(run).await,
            Self::DiscoveryClock => clocks::discovery(run, FaultSpec::Kill).await,
            Self::DiscoveryClockWiped => clocks::discovery(run, FaultSpec::Wipe).await,
            Self::MemoryFlood => memory::flood(run).await,
            Self::PeerPort => peer_port::close_at_leader(run).await,
            Self::InterruptedDemotion => maintain(run, Maintenance::MembershipChange(Change::Demote)).await,
            Self::InterruptedPromotion => maintain(run, Maintenance::MembershipChange(Change::Promote)).await,
            Self::InterruptedReplacement => {
                maintain(run, Maintenance::MembershipChange(Change::Replace)).await
            }
            Self::WrongCertificate => mistakes::wrong_certificate(run).await,
            Self::TokenOfLostMember => mistakes::token_of_lost_member(run).await,
            Self::LearnerLowDisk => full_disk::low_learner(run).await,
            Self::WalBitFlip => data_loss::wal_bit_flip(run).await,
            Self::OlderCopy => data_loss::older_copy(run).await,
            Self::FullDisk => full_disk::fill_and_release(run).await,
            Self::IsolatedMember | Self::LostQuorum => health::minority(run, self).await,
            Self::BalancerPartition => health::balancer(run).await,
            Self::FailoverLocal => failover::measure(run, None).await,
            Self::Failover40Ms => failover::measure(run, Some(FaultSpec::Delay(millis(40)))).await,
            Self::Failover100Ms => failover::measure(run, Some(FaultSpec::Delay(millis(100)))).await,
            Self::FailoverSlowFsync => failover::measure(run, Some(FaultSpec::SlowDisk(millis(200)))).await,
        }
    }
}

/// Runs a procedure of the seeded runs by itself.
async fn maintain(run: &mut FaultRun, maintenance: Maintenance) -> Result<(), Error> {
    run.create_through(&run.harness.cluster.names(), "before", 10).await?;
    maintenance::perform(run, maintenance).await
}
