//! The faults that can be injected on a testbed.

use std::{fmt, time::Duration};

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::damage::Damage;
use crate::testbed::Impairment;

/// A fault without its parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ValueEnum)]
pub enum FaultKind {
    /// No packets between the victims and the other members
    Partition,
    /// No packets to the victims, or none from them
    OneWay,
    /// Two halves are cut apart, and one member reaches both
    Bridge,
    /// A partition that comes and goes
    Flapping,
    /// Random packet loss on the victims' links
    Loss,
    /// Packet delay on the victims' links
    Delay,
    /// Each fsync takes longer
    SlowDisk,
    /// No fsync returns
    HungDisk,
    /// Another file occupies the free space
    FullDisk,
    /// The wall clock jumps, and later jumps back
    ClockJump,
    /// SIGKILL, and later a restart
    Kill,
    /// SIGSTOP, and later SIGCONT
    Pause,
    /// SIGKILL, and a restart with one corrupted file
    Damage,
    /// SIGKILL, and a restart from an older copy of the data directory
    Rollback,
    /// SIGKILL, and a restart without the data directory
    Wipe,
    /// No connections to the victims' peer port; their own connections work
    PeerPort,
    /// A wipe, and a restart with --bootstrap on whichever host
    StrayBootstrap,
    /// Another member's certificate is installed and reloaded
    WrongCertificate,
    /// One project leaves large request bodies unfinished on a member with 1 GiB of memory
    MemoryFlood,
    /// The leader is killed in the middle of a promotion, demotion or replacement
    MembershipChange,
    /// A member with a wrong clock joins and takes the leadership
    SkewedJoin,
    /// A second host starts with a member's certificate and used join token
    UsedToken,
    /// A majority of the members loses data at once
    MajorityLoss,
    /// The group is rebuilt from a backup, on hosts with wrong clocks
    Restore,
}

impl FaultKind {
    /// The name on the command line and in reports.
    #[must_use]
    pub fn name(self) -> String {
        crate::cli_name(&self)
    }

    /// Whether the victim may lose data that it has acknowledged. Raft tolerates that on a minority only.
    #[must_use]
    pub fn loses_data(self) -> bool {
        matches!(self, Self::Damage | Self::Rollback | Self::Wipe | Self::StrayBootstrap)
    }

    /// Whether the fault ends or suspends the victim's process.
    #[must_use]
    pub fn stops_process(self) -> bool {
        self.loses_data() || matches!(self, Self::Kill | Self::Pause)
    }

    /// Whether healing one of the two faults on a member would undo the other, or installing one would
    /// prevent the other.
    #[must_use]
    pub fn conflicts_with(self, other: Self) -> bool {
        let groups: [fn(Self) -> bool; 6] = [
            Self::stops_process,
            |kind| matches!(kind, Self::SlowDisk | Self::HungDisk),
            |kind| kind == Self::FullDisk || kind.loses_data(),
            |kind| kind == Self::ClockJump,
            |kind| kind == Self::WrongCertificate,
            |kind| kind == Self::MemoryFlood,
        ];
        groups.iter().any(|contains| contains(self) && contains(other))
    }
}

/// A fault with its parameters. [`FaultKind`] describes the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultSpec {
    /// A partition in both directions.
    Partition,
    /// A partition in one direction.
    OneWay {
        /// Whether the packets to the victims are dropped; otherwise those from them.
        inbound: bool,
    },
    /// The victims reach only each other and the first of the other members.
    Bridge,
    /// A partition that is switched on or off at this interval.
    Flapping(Duration),
    /// Loss of this percentage of the packets.
    Loss(u8),
    /// This delay in each direction.
    Delay(Duration),
    /// This delay of each fsync.
    SlowDisk(Duration),
    /// A blocked fsync.
    HungDisk,
    /// A disk with little or no free space.
    FullDisk {
        /// The bytes that stay free.
        leave: u64,
    },
    /// A jump of the wall clock by this many seconds.
    ClockJump(i64),
    /// SIGKILL.
    Kill,
    /// SIGSTOP.
    Pause,
    /// Corruption of one file.
    Damage(Damage),
    /// A restart from the copy that [`Injector::back_up`](super::injector::Injector::back_up) took.
    Rollback,
    /// The same without a trace on the member's host, like a return to a block-level snapshot.
    Revert,
    /// A restart with the same configuration and no data.
    Wipe,
    /// Dropped packets to the victims' peer port.
    PeerPort,
    /// A restart with `bootstrap = true` and no data.
    StrayBootstrap,
    /// Another member's certificate and key in the victim's directory.
    WrongCertificate,
    /// This many unfinished requests.
    MemoryFlood(u32),
    /// The record of a [procedure](super::procedure), whose steps are faults of their own.
    Procedure(FaultKind),
}

impl FaultSpec {
    /// The fault without its parameters.
    #[must_use]
    pub fn kind(self) -> FaultKind {
        match self {
            Self::Partition => FaultKind::Partition,
            Self::OneWay { .. } => FaultKind::OneWay,
            Self::Bridge => FaultKind::Bridge,
            Self::Flapping(_) => FaultKind::Flapping,
            Self::Loss(_) => FaultKind::Loss,
            Self::Delay(_) => FaultKind::Delay,
            Self::SlowDisk(_) => FaultKind::SlowDisk,
            Self::HungDisk => FaultKind::HungDisk,
            Self::FullDisk { .. } => FaultKind::FullDisk,
            Self::ClockJump(_) => FaultKind::ClockJump,
            Self::Kill => FaultKind::Kill,
            Self::Pause => FaultKind::Pause,
            Self::Damage(_) => FaultKind::Damage,
            Self::Rollback | Self::Revert => FaultKind::Rollback,
            Self::Wipe => FaultKind::Wipe,
            Self::PeerPort => FaultKind::PeerPort,
            Self::StrayBootstrap => FaultKind::StrayBootstrap,
            Self::WrongCertificate => FaultKind::WrongCertificate,
            Self::MemoryFlood(_) => FaultKind::MemoryFlood,
            Self::Procedure(kind) => kind,
        }
    }

    /// The treatment of packets, if this is a network fault.
    #[must_use]
    pub fn impairment(self) -> Option<Impairment> {
        match self {
            Self::Partition | Self::OneWay { .. } | Self::Bridge | Self::Flapping(_) => Some(Impairment::Cut),
            Self::PeerPort => Some(Impairment::ClosedPeerPort),
            Self::Loss(percent) => Some(Impairment::Loss(percent)),
            Self::Delay(delay) => Some(Impairment::Delay(delay)),
            _ => None,
        }
    }

    /// The directed links that a network fault impairs.
    pub fn links<T: Copy + PartialEq>(self, victims: &[T], others: &[T]) -> Vec<(T, T)> {
        let between = |sources: &[T], destinations: &[T]| -> Vec<(T, T)> {
            sources
                .iter()
                .flat_map(|from| destinations.iter().map(|to| (*from, *to)))
                .filter(|(from, to)| from != to)
                .collect()
        };
        let both_ways = |others: &[T]| [between(victims, others), between(others, victims)].concat();
        match self {
            Self::Partition | Self::Flapping(_) => both_ways(others),
            Self::OneWay { inbound: true } | Self::PeerPort => between(others, victims),
            Self::OneWay { inbound: false } => between(victims, others),
            Self::Bridge => both_ways(others.get(1..).unwrap_or_default()),
            Self::Loss(_) | Self::Delay(_) => [both_ways(others), between(victims, victims)].concat(),
            _ => Vec::new(),
        }
    }
}

impl fmt::Display for FaultSpec {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.kind().name())?;
        match self {
            Self::OneWay { inbound } => formatter.write_str(if *inbound { " inbound" } else { " outbound" }),
            Self::Flapping(time) | Self::Delay(time) | Self::SlowDisk(time) => {
                write!(formatter, " {} ms", time.as_millis())
            }
            Self::Loss(percent) => write!(formatter, " {percent}%"),
            Self::FullDisk { leave: leave @ 1.. } => write!(formatter, " ({} MiB left)", leave >> 20),
            Self::ClockJump(seconds) => write!(formatter, " {seconds:+} s"),
            Self::Revert => formatter.write_str(" in place"),
            Self::Damage(damage) => write!(formatter, " {:?} {:?}", damage.file, damage.method),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_partition_cuts_its_own_links() {
        assert_eq!(FaultSpec::Partition.links(&[1], &[2, 3]), [(1, 2), (1, 3), (2, 1), (3, 1)]);
        assert_eq!(FaultSpec::OneWay { inbound: true }.links(&[1], &[2, 3]), [(2, 1), (3, 1)]);
        assert_eq!(FaultSpec::OneWay { inbound: false }.links(&[1], &[2, 3]), [(1, 2), (1, 3)]);
        assert_eq!(FaultSpec::Bridge.links(&[1], &[2, 3]), [(1, 3), (3, 1)]);
        assert_eq!(FaultSpec::Bridge.links(&[1, 2], &[3, 4, 5]).len(), 8);
        assert_eq!(FaultSpec::Loss(10).links(&[1, 2, 3], &[]).len(), 6);
    }

    #[test]
    fn faults_conflict_only_over_the_same_resource() {
        assert!(
            FaultKind::Kill.conflicts_with(FaultKind::Pause)
                && FaultKind::Rollback.conflicts_with(FaultKind::FullDisk)
        );
        assert!(
            !FaultKind::Kill.conflicts_with(FaultKind::FullDisk)
                && !FaultKind::Partition.conflicts_with(FaultKind::Partition)
        );
    }

    #[test]
    fn reports_use_the_names_of_the_command_line() {
        for kind in FaultKind::value_variants() {
            assert_eq!(FaultKind::from_str(&kind.name(), false), Ok(*kind));
        }
    }
}
