//! The fault schedule of one seed: a pure function of the seed, the cluster size and the permitted kinds.
//!
//! Faults come in bursts, so that they overlap and the cluster still makes progress in between. A whole run
//! has no more faults that lose data than a minority has members. That is stricter than waiting until a
//! victim is ready again: damage can stay undetected in a member that is ready. A [`Maintenance`] before the
//! bursts or a [`Disaster`] after them takes the place of one burst.

use std::time::Duration;

use clap::ValueEnum;

use super::{
    damage::{Damage, FileKind, Method},
    procedure::{Disaster, Maintenance},
    spec::{FaultKind, FaultSpec},
};
use crate::RandomSource;

const BURSTS: u64 = 3;
const BURST_INTERVAL_MS: u64 = 4000;
/// The faults of a burst start within this time of each other. It is shorter than the shortest fault, so they
/// all overlap.
const BURST_SPREAD_MS: u64 = 900;
const DURATION_MS: (u64, u64) = (1000, 2800);
/// The duration of the first fault: long enough for a lease to expire and for bays to move.
const LONG_DURATION_MS: (u64, u64) = (3500, 5000);

/// The interval between the faults of an extra burst.
const EXTRA_STEP: Duration = Duration::from_millis(400);
/// The share of the runs that have a maintenance, and of those that have a disaster.
const MAINTENANCE_PERCENT: u64 = 40;
const DISASTER_PERCENT: u64 = 35;
/// More than fit into a member's memory.
const FLOOD_REQUESTS: u32 = 1100;

/// One planned fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduledFault {
    /// The fault.
    pub spec: FaultSpec,
    /// Its start, counted from the start of the schedule.
    pub start: Duration,
    /// The time until it is healed.
    pub duration: Duration,
    /// The number of victims.
    pub victims: usize,
    /// Whether the leader at that moment is the first victim.
    pub leader_first: bool,
    /// The order in which members, by position in the cluster, become victims.
    pub order: Vec<usize>,
}

/// An action on a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// Install it.
    Begin,
    /// Switch a flapping partition on or off.
    Toggle,
    /// Heal it.
    End,
}

/// The faults of one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// The faults, by start.
    pub faults: Vec<ScheduledFault>,
    /// Whether all members restart once before the faults. That leaves SST files of the log to damage, and
    /// makes the copy for a rollback one of a stopped member instead of a running one.
    pub restart_first: bool,
    /// The procedure before the faults.
    pub maintenance: Option<Maintenance>,
    /// The procedure after the group has recovered from the faults.
    pub disaster: Option<Disaster>,
}

impl Schedule {
    /// Generates the schedule of a seed from the permitted kinds.
    pub fn generate(seed: u64, members: usize, kinds: &[FaultKind]) -> Self {
        let mut rng = RandomSource::seeded(seed).fork("schedule");
        let of = |class: &[FaultKind]| -> Vec<FaultKind> {
            class.iter().copied().filter(|kind| kinds.contains(kind)).collect()
        };
        let simple = kinds
            .iter()
            .copied()
            .filter(|kind| !Maintenance::KINDS.contains(kind) && !Disaster::KINDS.contains(kind));
        let (mut lossy, transient): (Vec<_>, Vec<_>) = simple.partition(|kind| kind.loses_data());
        let maintenance = rng
            .pick(&of(&Maintenance::KINDS))
            .copied()
            .filter(|_| transient.is_empty() || rng.percent(MAINTENANCE_PERCENT));
        let maintenance = maintenance.map(|kind| Maintenance::generate(kind, &mut rng));
        let disaster = rng
            .pick(&of(&Disaster::KINDS))
            .copied()
            .filter(|_| transient.is_empty() || rng.percent(DISASTER_PERCENT));
        let disaster = disaster.map(|kind| Disaster::generate(kind, members, &mut rng));
        let bursts = BURSTS - u64::from(maintenance.is_some() || disaster.is_some());
        if matches!(disaster, Some(Disaster::MajorityLoss(_))) {
            // Its checks rely on the other members being intact.
            lossy.clear();
        }
        if lossy.contains(&FaultKind::Damage) {
            // Damage has far more variants than the others.
            lossy.extend([FaultKind::Damage; 3]);
        }
        let mut faults = Vec::new();
        for burst in 0..bursts {
            for _ in 0..rng.between(2, 4) {
                let Some(&kind) = rng.pick(&transient) else { break };
                let start = burst * BURST_INTERVAL_MS + rng.between(1, BURST_SPREAD_MS);
                let duration = if faults.is_empty() { LONG_DURATION_MS } else { DURATION_MS };
                let Some(mut fault) = plan(kind, start, duration, members, &mut rng) else { continue };
                if kind == FaultKind::Kill && fault.victims == members {
                    // No other fault finds a victim meanwhile, so this one comes last in its burst and ends
                    // before the next.
                    fault.start = Duration::from_millis(burst * BURST_INTERVAL_MS + BURST_SPREAD_MS);
                    fault.duration = fault.duration.min(Duration::from_millis(DURATION_MS.1));
                }
                faults.push(fault);
            }
        }
        for _ in 0..minority(members) {
            if let Some(&kind) = rng.pick(&lossy)
                && (transient.is_empty() || rng.percent(85))
            {
                // First in its burst, while a victim is still free; not in the first burst, so that there is
                // data to lose.
                let start = rng.between(1, bursts) * BURST_INTERVAL_MS;
                faults.extend(plan(kind, start, DURATION_MS, members, &mut rng));
            }
        }
        faults.sort_by_key(|fault| fault.start);
        let needs_tables = faults.iter().any(
            |fault| matches!(fault.spec, FaultSpec::Damage(damage) if damage.file == FileKind::LogTable),
        );
        Self { faults, restart_first: needs_tables || rng.percent(30), maintenance, disaster }
    }

    /// A burst that makes up for faults without an effect, and the index of each of its faults in this
    /// schedule.
    ///
    /// It has two transient faults, preferably missing ones, and one that loses data if none of those was
    /// installed. It starts with a pause, in which writes get through even if the faults have blocked them
    /// all so far.
    pub fn extra_burst(&self, is_installed: impl Fn(usize) -> bool) -> (Self, Vec<usize>) {
        let (lossy, mut indexes): (Vec<_>, Vec<_>) =
            (0..self.faults.len()).partition(|index| self.faults[*index].spec.kind().loses_data());
        indexes.sort_by_key(|index| is_installed(*index));
        indexes.truncate(2);
        // Last, because other faults have no effect on a member that is down.
        indexes.sort_by_key(|index| self.faults[*index].spec.kind().stops_process());
        if !lossy.iter().any(|index| is_installed(*index)) {
            indexes.splice(0..0, lossy.first().copied());
        }
        let replan = |(position, index): (u32, &usize)| {
            let mut fault = ScheduledFault {
                start: EXTRA_STEP * position,
                duration: EXTRA_STEP * 4,
                ..self.faults[*index].clone()
            };
            if let FaultSpec::Damage(damage) = &mut fault.spec {
                // The only method that changes any file.
                damage.method = Method::FlipBit;
            }
            fault
        };
        let faults = (1..).zip(&indexes).map(replan).collect();
        (Self { faults, restart_first: false, maintenance: None, disaster: None }, indexes)
    }

    /// Whether a fault of this kind is planned.
    pub fn contains(&self, kind: FaultKind) -> bool {
        self.faults.iter().any(|fault| fault.spec.kind() == kind)
    }

    /// All actions in order of time, each with the index of its fault.
    pub fn actions(&self) -> Vec<(Duration, usize, Action)> {
        let mut actions = Vec::new();
        for (index, fault) in self.faults.iter().enumerate() {
            let end = fault.start + fault.duration;
            actions.extend([(fault.start, index, Action::Begin), (end, index, Action::End)]);
            if let FaultSpec::Flapping(interval) = fault.spec {
                let toggles = (1..).map(|count| fault.start + interval * count).take_while(|at| *at < end);
                actions.extend(toggles.map(|at| (at, index, Action::Toggle)));
            }
        }
        actions.sort_unstable();
        actions
    }
}

fn minority(members: usize) -> usize {
    members.saturating_sub(1) / 2
}

fn plan(
    kind: FaultKind,
    start_ms: u64,
    (shortest, longest): (u64, u64),
    members: usize,
    rng: &mut RandomSource,
) -> Option<ScheduledFault> {
    let some = 1 + usize::try_from(rng.between(0, minority(members) as u64)).unwrap_or(0);
    let victims = match kind {
        _ if kind.loses_data() => 1,
        FaultKind::MemoryFlood => 1,
        FaultKind::Bridge => minority(members),
        FaultKind::Loss | FaultKind::Delay | FaultKind::SlowDisk if rng.percent(40) => members,
        FaultKind::Kill | FaultKind::HungDisk | FaultKind::FullDisk if rng.percent(15) => members,
        _ => some,
    };
    let mut order: Vec<usize> = (0..members).collect();
    rng.shuffle(&mut order);
    Some(ScheduledFault {
        spec: parameters(kind, rng)?,
        start: Duration::from_millis(start_ms),
        duration: Duration::from_millis(rng.between(shortest, longest)),
        victims,
        leader_first: rng.percent(50),
        order,
    })
}

/// `None` for the kinds that are procedures.
fn parameters(kind: FaultKind, rng: &mut RandomSource) -> Option<FaultSpec> {
    Some(match kind {
        FaultKind::Partition => FaultSpec::Partition,
        FaultKind::OneWay => FaultSpec::OneWay { inbound: rng.percent(50) },
        FaultKind::Bridge => FaultSpec::Bridge,
        FaultKind::Flapping => FaultSpec::Flapping(Duration::from_millis(rng.between(150, 600))),
        FaultKind::Loss => FaultSpec::Loss(one_of(&[10, 20, 30, 50], rng)),
        FaultKind::Delay => FaultSpec::Delay(Duration::from_millis(one_of(&[10, 40, 100, 250], rng))),
        FaultKind::SlowDisk => FaultSpec::SlowDisk(Duration::from_millis(one_of(&[20, 80, 200, 500], rng))),
        FaultKind::HungDisk => FaultSpec::HungDisk,
        FaultKind::FullDisk => FaultSpec::FullDisk { leave: 0 },
        FaultKind::ClockJump => FaultSpec::ClockJump(one_of(&[-86_400, -3600, -10, 10, 3600, 86_400], rng)),
        FaultKind::Kill => FaultSpec::Kill,
        FaultKind::Pause => FaultSpec::Pause,
        FaultKind::Damage => FaultSpec::Damage(damage(rng)),
        FaultKind::Rollback => FaultSpec::Rollback,
        FaultKind::Wipe => FaultSpec::Wipe,
        FaultKind::PeerPort => FaultSpec::PeerPort,
        FaultKind::StrayBootstrap => FaultSpec::StrayBootstrap,
        FaultKind::WrongCertificate => FaultSpec::WrongCertificate,
        FaultKind::MemoryFlood => FaultSpec::MemoryFlood(FLOOD_REQUESTS),
        FaultKind::MembershipChange
        | FaultKind::SkewedJoin
        | FaultKind::UsedToken
        | FaultKind::MajorityLoss
        | FaultKind::Restore => {
            return None;
        }
    })
}

fn damage(rng: &mut RandomSource) -> Damage {
    // The write-ahead log holds the newest acknowledged writes and the vote, so it gets a larger share.
    let file = if rng.percent(20) { FileKind::LogWal } else { one_of(FileKind::value_variants(), rng) };
    let method = if file == FileKind::LogWal && rng.percent(30) {
        Method::RecordLength
    } else {
        one_of(&[Method::FlipBit, Method::FlipBit, Method::ZeroSector, Method::Truncate, Method::Delete], rng)
    };
    Damage { file, method, position: usize::try_from(rng.between(0, 1 << 31)).unwrap_or(0) }
}

pub(super) fn one_of<T: Copy>(choices: &[T], rng: &mut RandomSource) -> T {
    rng.pick(choices).copied().unwrap_or(choices[0])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn schedule(seed: u64, members: usize) -> Schedule {
        Schedule::generate(seed, members, FaultKind::value_variants())
    }

    #[test]
    fn the_seed_decides_the_schedule() {
        assert_eq!(schedule(7, 3), schedule(7, 3));
        assert_ne!(schedule(7, 3), schedule(8, 3));
    }

    #[test]
    fn data_is_lost_on_a_minority_at_most() {
        for (members, limit) in [(3, 1), (5, 2)] {
            let victims = |seed| {
                schedule(seed, members)
                    .faults
                    .iter()
                    .filter(|one| one.spec.kind().loses_data())
                    .map(|one| one.victims)
                    .sum()
            };
            assert_eq!((0..1000).map(victims).max(), Some::<usize>(limit));
        }
    }

    #[test]
    fn a_majority_loss_hits_a_quorum_and_no_other_member_loses_data() {
        for (members, quorum) in [(3, 2), (5, 3)] {
            let mut losses = 0;
            for schedule in (0..200).map(|seed| schedule(seed, members)) {
                let Some(Disaster::MajorityLoss(loss)) = &schedule.disaster else { continue };
                losses += 1;
                assert_eq!(loss.faults.len(), quorum);
                assert!(!schedule.faults.iter().any(|fault| fault.spec.kind().loses_data()));
            }
            assert!(losses >= 20, "{losses}");
        }
    }

    #[test]
    fn an_extra_burst_repeats_missing_faults_but_never_a_second_loss() {
        for schedule in (0..100).map(|seed| schedule(seed, 5)) {
            let lossy: Vec<usize> = (0..schedule.faults.len())
                .filter(|index| schedule.faults[*index].spec.kind().loses_data())
                .collect();
            let losses = |(burst, _): (Schedule, _)| {
                burst.faults.iter().filter(|fault| fault.spec.kind().loses_data()).count()
            };
            assert_eq!(losses(schedule.extra_burst(|_| false)), lossy.len().min(1));
            assert_eq!(losses(schedule.extra_burst(|index| Some(&index) == lossy.last())), 0);
            let missing = (0..schedule.faults.len()).rfind(|index| !lossy.contains(index)).unwrap();
            assert!(schedule.extra_burst(|index| index != missing).1.contains(&missing));
        }
    }

    #[test]
    fn every_fault_overlaps_another() {
        for seed in 0..200 {
            let faults = schedule(seed, 3).faults;
            for fault in &faults {
                let overlaps = |other: &&ScheduledFault| {
                    other.start < fault.start + fault.duration && fault.start < other.start + other.duration
                };
                assert!(faults.iter().filter(overlaps).count() >= 2, "seed {seed}: {fault:?}");
            }
        }
    }

    #[test]
    fn two_hundred_seeds_cover_every_fault_and_every_file() {
        let specs: Vec<FaultSpec> =
            (0..200).flat_map(|seed| schedule(seed, 3).faults).map(|fault| fault.spec).collect();
        let procedures = |schedule: Schedule| {
            [schedule.maintenance.map(Maintenance::kind), schedule.disaster.as_ref().map(Disaster::kind)]
        };
        let mut kinds: BTreeSet<_> =
            (0..200).flat_map(|seed| procedures(schedule(seed, 3))).flatten().collect();
        kinds.extend(specs.iter().map(|spec| spec.kind()));
        let files: BTreeSet<_> = specs
            .iter()
            .filter_map(|spec| if let FaultSpec::Damage(one) = spec { Some(one.file) } else { None })
            .collect();
        assert_eq!(
            (kinds.len(), files.len()),
            (FaultKind::value_variants().len(), FileKind::value_variants().len())
        );
    }

    #[test]
    fn a_flapping_partition_toggles_between_its_begin_and_its_end() {
        let mut schedule = Schedule::generate(1, 3, &[FaultKind::Flapping]);
        assert!(schedule.faults.iter().all(|fault| fault.spec.kind() == FaultKind::Flapping));
        schedule.faults.truncate(1);
        let actions: Vec<Action> = schedule.actions().into_iter().map(|(_, _, action)| action).collect();
        let [Action::Begin, toggles @ .., Action::End] = actions.as_slice() else { panic!("{actions:?}") };
        assert!(toggles.len() >= 5 && toggles.iter().all(|action| *action == Action::Toggle));
    }
}
