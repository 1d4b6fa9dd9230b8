//! Sequences of steps: how a seed draws one, and their text form.

use std::{fmt, ops::RangeInclusive, str::FromStr};

use anyhow::{Context, Error, Result, anyhow};
use clap::ValueEnum;
use testkit::RandomSource;

/// The cluster with which a sequence starts. Each has one worker, or two if it is adopted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Shape {
    /// One master with a volume.
    One,
    /// The same behind a load balancer.
    OneBalanced,
    /// Three masters on three hypervisors.
    Three,
    /// Three masters with boot volumes and auto-healing.
    ThreeHealing,
    /// Three masters in three zones, with restricted access, an extra network, and a floating IP of the user.
    Zoned,
    /// Three masters with keepalived in place of Octavia, and IPv6.
    Keepalived,
    /// The same on the user's network without port security, with a chosen address.
    Provider,
    /// Five masters in three zones.
    Five,
    /// The same with auto-healing.
    FiveHealing,
    /// One master with a volume, and a list of zones.
    OneZoned,
    /// `One` and `ThreeHealing` in an installation without a store for snapshots, as a new one is.
    OneWithoutStore,
    ThreeWithoutStore,
    /// Three masters of Cluster API, which the members hold.
    Adopted,
    /// The same with one master.
    AdoptedOne,
}

impl Shape {
    pub(crate) fn is_adopted(self) -> bool {
        matches!(self, Self::Adopted | Self::AdoptedOne)
    }

    pub(crate) fn has_store(self) -> bool {
        !matches!(self, Self::OneWithoutStore | Self::ThreeWithoutStore)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Action {
    // Requests that start an operation on workers.
    Grow,
    Shrink,
    ReplaceWorker,
    AddGroup,
    DeleteGroup,
    UpgradeGroup,
    NodeLabels,
    /// Another flavor, while a disruption budget holds the drain until an autoscaler's resize has added a node.
    RollAndGrow,
    /// Extra networks, security groups, and the type of server.
    WorkerPorts,
    WorkerFlavor,
    // Those that replace no node.
    AddOn,
    SshRanges,
    ApiRanges,
    /// The workers that a roll may add, or may leave unavailable.
    Pace,
    RotateTrust,
    // Those that reach the masters.
    ReplaceMaster,
    MasterFlavor,
    MasterCount,
    KubeletOptions,
    Zones,
    /// The encryption of Secrets, profiling, the names of the API, and config drives.
    ControlPlane,
    KubeletCertificates,
    BrokenOptions,
    Upgrade,
    /// The same with the additional groups.
    UpgradeAll,
    UpgradeToBroken,
    RotateCa,
    RotateKeys,
    Hibernate,
    Wake,
    RestoreSnapshot,
    Undo,
    Retry,
    // Other actions of tenants and operators.
    Cancel,
    Pause,
    Protect,
    Snapshot,
    DeleteSnapshot,
    FleetUpgrade,
    BackUpMembers,
    /// With choice 5, the backup may be older than a CA rotation.
    RestoreMembers,
    RecoverMember,
    RestartMember,
    Resync,
    RenewAddress,
    ResetStatus,
    HourPasses,
    YearsPass,
    CaExpires,
    // The steps of an adoption. The choice interrupts them; see `adoption.rs`.
    Hold,
    Manage,
    GoBack,
    Commit,
    /// Cluster API ends its pause unasked.
    ControllersResume,
    EndFaults,
    // Faults, which last until `EndFaults`.
    TightQuota,
    NoHost,
    /// One zone builds no server.
    ZoneFull,
    NovaDown,
    NeutronDown,
    CinderDown,
    OctaviaDown,
    SlowCreates,
    BalancerError,
    BalancerPending,
    MembersFail,
    /// A user disables the load balancer or a member, or deletes the egress rules.
    BlockTraffic,
    ComputeDown,
    DnsDown,
    ProxyDown,
    Budget,
    Webhook,
    /// The images of servers that start meanwhile give nodes that become ready, but run no pod.
    Podless,
    /// Of the masters that restore a snapshot together, the first, the last, or two die. They do so before
    /// they start etcd or, from the choice 6 on, before their report.
    FoundersDie,
    /// The cloud refuses to delete ports, volumes, or floating IPs.
    RefuseDeletions,
    LockMaster,
    // Accidents and users' edits, whose effects stay.
    WorkerDies,
    MasterDies,
    /// All nodes of one zone stop, and it builds no server until `EndFaults`.
    ZoneDies,
    EtcdCrashes,
    RenewalFails,
    MoveFloatingIp,
    SnapshotVolumes,
    DeleteBalancer,
    DeleteRules,
    AddRoute,
    /// A user adds a member to the API's pool, or a second pool to its load balancer.
    AddPoolMember,
    /// etcd's history reaches its quota or comes near it, or its data does.
    EtcdFills,
    // One of those in `site/objects.rs`.
    DeleteObject,
    EditObject,
    // The lists in `site/tenant.rs`.
    EditServer,
    EditPort,
    EditVolume,
    EditAddress,
    EditNetwork,
    EditGroups,
    EditBalancer,
}

impl Action {
    pub(crate) fn changes_only_workers(self) -> bool {
        self <= Self::WorkerFlavor
    }

    pub(crate) fn starts_operation(self) -> bool {
        self <= Self::Retry
    }

    pub(crate) fn is_of_adoption(self) -> bool {
        (Self::Hold..=Self::ControllersResume).contains(&self)
    }

    /// Those that apply to every cluster.
    pub(crate) fn ordinary() -> Vec<Self> {
        Self::value_variants().iter().copied().filter(|action| !action.is_of_adoption()).collect()
    }

    /// The number of choices that a seed draws from.
    fn choices(self) -> usize {
        match self {
            Self::FoundersDie => 9,
            _ if self >= Self::DeleteObject => 60,
            _ => 6,
        }
    }

    pub(crate) fn is_lasting_fault(self) -> bool {
        (Self::TightQuota..=Self::LockMaster).contains(&self)
    }
}

/// Written as `ACTION[/CHOICE][+SECONDS][=TEXT]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Step {
    pub action: Action,
    /// Selects among the action's targets or variants.
    pub choice: usize,
    /// The next step follows after this many seconds, even if an operation is running.
    pub interrupt_s: Option<u64>,
    /// A text that the step's result must contain.
    pub expected: Option<String>,
}

/// Written as `SHAPE: STEP; STEP`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sequence {
    pub shape: Shape,
    pub steps: Vec<Step>,
}

impl Sequence {
    /// Returns the number of consecutive seeds that contain every ordered pair of actions.
    pub(crate) fn seeds_for_all_pairs() -> usize {
        let actions = Action::ordinary().len();
        (actions * actions.div_ceil(2)).div_ceil(2)
    }

    /// Two [`triple`]s of adjacent steps follow from the seed's number. The rest is random.
    ///
    /// Independent steps rarely leave an operation half done, so two in three sequences open with that, and a
    /// further request.
    pub(crate) fn draw(seed: usize, length: usize) -> Self {
        let mut random = RandomSource::seeded(seed as u64);
        let all = Action::ordinary();
        let mut below =
            |end: usize| usize::try_from(random.between(0, 1 << 30)).unwrap_or_default() % end.max(1);
        // Faults pile up, and would otherwise leave few operations that get far.
        let frequent = [
            Action::EndFaults,
            Action::Cancel,
            Action::RestoreMembers,
            Action::Resync,
            Action::Upgrade,
            Action::Wake,
        ];
        let requests = all.iter().filter(|action| action.starts_operation());
        let weighted: Vec<Action> =
            all.iter().chain(requests).chain(&frequent).chain(&frequent).copied().collect();
        let mut actions: Vec<Action> = (0..length).map(|_| weighted[below(weighted.len())]).collect();
        let kind = if length < 7 { 0 } else { below(3) };
        let mut among = |range: RangeInclusive<Action>| {
            let candidates = Vec::from_iter(weighted.iter().filter(|action| range.contains(action)));
            *candidates[below(candidates.len())]
        };
        let first = among(Action::ReplaceMaster..=Action::RestoreSnapshot);
        let second = among(Action::ReplaceMaster..=Action::Retry);
        let opening: &[Action] = match kind {
            0 => &[],
            1 => &[first, Action::Cancel, second],
            _ => &[among(Action::TightQuota..=Action::LockMaster), first, second],
        };
        let (start, rest) = actions.split_at_mut(opening.len());
        start.copy_from_slice(opening);
        for (half, number) in
            rest.chunks_mut(rest.len().div_ceil(2).max(1)).filter(|half| half.len() > 2).zip(2 * seed..)
        {
            let at = below(half.len() - 2);
            half[at..at + 3].copy_from_slice(&triple(&all, number));
        }
        let step = |(at, action): (usize, &Action)| {
            let next_needs_operation =
                matches!(actions.get(at + 1), Some(Action::Cancel | Action::Pause | Action::ResetStatus));
            let interrupt_s = (next_needs_operation || below(4) == 0).then(|| 4 * below(20) as u64);
            Step { action: *action, choice: below(action.choices()), interrupt_s, expected: None }
        };
        let steps = actions.iter().enumerate().map(step).collect();
        let shapes = Vec::from_iter(Shape::value_variants().iter().filter(|shape| !shape.is_adopted()));
        Self { steps, shape: *shapes[below(shapes.len())] }
    }

    /// Begins with a wake-up that meets a fault or a new setting, and is then disturbed. Half of the seed's
    /// steps follow.
    pub(crate) fn draw_waking(seed: usize, length: usize) -> Self {
        use Action::{
            BackUpMembers, BalancerError, BrokenOptions, Cancel, FoundersDie, Hibernate, MasterDies, NoHost,
            RestartMember, RestoreMembers, Resync, Retry, SlowCreates, TightQuota, Upgrade, UpgradeToBroken,
            Wake, ZoneDies,
        };
        let mut random = RandomSource::seeded((seed as u64).rotate_left(32));
        let mut below = |end: usize| usize::try_from(random.between(0, 1 << 30)).unwrap_or_default() % end;
        let settings_and_faults = [
            FoundersDie,
            FoundersDie,
            FoundersDie,
            TightQuota,
            NoHost,
            SlowCreates,
            BalancerError,
            Upgrade,
            UpgradeToBroken,
            BrokenOptions,
        ];
        let disturbances = [Cancel, Cancel, RestartMember, BackUpMembers, MasterDies, ZoneDies];
        let reactions = [Wake, Hibernate, Retry, RestoreMembers, Resync];
        let mut steps = Vec::new();
        for actions in [&[Hibernate][..], &settings_and_faults, &[Wake], &disturbances, &reactions] {
            let interrupt_s = (actions == [Wake]).then(|| 4 * below(9) as u64);
            let action = actions[below(actions.len())];
            steps.push(Step { action, choice: below(action.choices()), interrupt_s, expected: None });
        }
        let ordinary = Self::draw(seed, length / 2);
        steps.extend(ordinary.steps);
        Self { steps, shape: ordinary.shape }
    }

    /// Spreads one half of the seed's steps over an adoption, and appends the other. One in three goes back
    /// before it is adopted again.
    ///
    /// Half of the adoption's steps are interrupted, and repeated after another step.
    pub(crate) fn draw_adopted(seed: usize, length: usize) -> Self {
        use Action::{
            Commit, ControllersResume, GoBack, Grow, Hold, Manage, ReplaceWorker, RestartMember,
            RestoreMembers, Shrink,
        };
        let mut random = RandomSource::seeded(!(seed as u64));
        let mut below = |end: usize| usize::try_from(random.between(0, 1 << 30)).unwrap_or_default() % end;
        let mut last = Self::draw(seed, length).steps;
        let mut ordinary = last.split_off(length / 2);
        let mut steps = Vec::new();
        let managed = [
            Grow,
            Grow,
            Grow,
            Shrink,
            ReplaceWorker,
            ControllersResume,
            ControllersResume,
            RestartMember,
            RestoreMembers,
            Hold,
        ];
        let course: &[Action] =
            if below(3) == 0 { &[Manage, GoBack, Manage, Commit] } else { &[Manage, Commit] };
        let step = |action, choice, interrupt_s| Step { action, choice, interrupt_s, expected: None };
        for &action in course {
            steps.extend((below(2) == 0).then(|| ordinary.pop()).flatten());
            if below(2) == 0 {
                steps.push(step(action, 1 + below(5), (below(2) == 0).then_some(0)));
                steps.extend(if below(3) == 0 {
                    Some(step(ControllersResume, 0, None))
                } else {
                    ordinary.pop()
                });
            }
            steps.push(step(action, 0, None));
            if action == Manage {
                for _ in 0..=below(3) {
                    steps.push(step(
                        managed[below(managed.len())],
                        below(6),
                        (below(2) == 0).then(|| 4 * below(5) as u64),
                    ));
                }
                steps.extend(
                    steps.iter().any(|step| step.action == ControllersResume).then(|| step(Manage, 0, None)),
                );
            }
        }
        steps.append(&mut last);
        Self { steps, shape: if below(4) == 0 { Shape::AdoptedOne } else { Shape::Adopted } }
    }

    /// Removes and simplifies steps for as long as the sequence `fails`.
    pub(crate) fn shrink(mut self, fails: impl Fn(&Self) -> bool) -> Self {
        let edits: [fn(&mut Vec<Step>, usize); 2] =
            [|steps, at| drop(steps.remove(at)), |steps, at| steps[at].interrupt_s = None];
        for edit in edits {
            for at in (0..self.steps.len()).rev() {
                let mut simpler = self.clone();
                edit(&mut simpler.steps, at);
                if simpler != self && fails(&simpler) {
                    self = simpler;
                }
            }
        }
        self
    }
}

/// Returns three actions. In `all`, the second is an even distance after the first, and the third the next
/// odd distance after the second. Consecutive numbers thus give every ordered pair.
fn triple(all: &[Action], number: usize) -> [Action; 3] {
    let count = all.len();
    // The factor is a prime, and spreads the triples of a short run over all actions.
    let number = number.wrapping_mul(1009);
    let middle = number % count;
    let distance = 2 * (number / count % count.div_ceil(2));
    [middle + count - distance, middle, middle + distance + 1].map(|position| all[position % count])
}

fn name(value: &impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&name(&self.action))?;
        (self.choice > 0).then(|| write!(f, "/{}", self.choice)).transpose()?;
        self.interrupt_s.iter().try_for_each(|seconds| write!(f, "+{seconds}"))?;
        self.expected.iter().try_for_each(|text| write!(f, "={text}"))
    }
}

impl fmt::Display for Sequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}: {}",
            name(&self.shape),
            Vec::from_iter(self.steps.iter().map(Step::to_string)).join("; ")
        )
    }
}

fn suffix<T: FromStr>(text: &mut &str, separator: char) -> Result<Option<T>> {
    let Some((rest, suffix)) = text.split_once(separator) else { return Ok(None) };
    *text = rest;
    suffix.parse().map(Some).map_err(|_| anyhow!("{suffix:?} is not a number"))
}

impl FromStr for Sequence {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let (shape, steps) = text.split_once(':').context("expected SHAPE: STEP; STEP")?;
        let step = |mut text: &str| {
            let expected = suffix(&mut text, '=')?;
            let interrupt_s = suffix(&mut text, '+')?;
            let choice = suffix(&mut text, '/')?;
            Ok(Step {
                action: Action::from_str(text, false).map_err(Error::msg)?,
                choice: choice.unwrap_or(0),
                interrupt_s,
                expected,
            })
        };
        let steps = steps
            .split(';')
            .map(str::trim)
            .filter(|step| !step.is_empty())
            .map(step)
            .collect::<Result<_>>()?;
        Ok(Self { shape: Shape::from_str(shape.trim(), false).map_err(Error::msg)?, steps })
    }
}
