//! One seeded run: a schedule of overlapping faults against a workload.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use clap::ValueEnum;
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{
    disaster, losses, maintenance,
    run::{FaultRun, MEMORY_CAP, QUICK_RELOAD, RunSettings},
};
use crate::{
    Error, Verdict,
    backend::Script,
    chaos::{churn, durability::SHORT_LOG, linearizable, outside},
    check::{Outcome, coverage::Coverage},
    history::Verb,
    nemesis::{
        injector::FaultId,
        schedule::{Action, Schedule, ScheduledFault},
        spec::FaultKind,
    },
    rest::admin,
    testbed::Storage,
    workload::{
        Load,
        registers::{Registers, Shape},
    },
};

/// The time under load before the snapshots and copies are taken, and again before the first fault.
const WARM_UP: Duration = Duration::from_millis(500);
/// A member that does not report its role this fast is not targeted as the leader: waiting would shift the
/// schedule.
const LEADER_QUERY: Duration = Duration::from_millis(150);
/// The load is light, about 150 operations per second, so that several runs fit on two cores.
const REGISTER_CLIENTS: Shape = Shape { clients: 8, operations: u64::MAX, pause: Duration::from_millis(100) };
const CREATES_PER_SECOND: u64 = 15;
/// The bursts that may follow the schedule to make up for faults without an effect.
const EXTRA_BURSTS: usize = 3;
/// The name prefixes of the templates that the two workloads create.
const WORKLOAD_TEMPLATES: [&str; 2] = ["r-", "churn"];
/// A lease that the faults of a short run outlast.
const SHORT_LEASE: [(&str, &str); 3] =
    [("conductor.lease", "1500ms"), ("conductor.margin", "500ms"), ("api.default_quota", "1000000")];

/// The clients of a seeded run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
pub enum Workload {
    /// Reads, writes and conditional updates of templates, and a stream of creates
    Registers,
    /// Bays and containers on the scripted backend, whose journal shows the calls of each owner
    Ownership,
}

/// The parameters of a seeded run, apart from the seed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Setup {
    pub(super) members: usize,
    pub(super) workload: Workload,
    pub(super) kinds: Vec<FaultKind>,
}

impl Setup {
    fn schedule(&self, seed: u64) -> Schedule {
        Schedule::generate(seed, self.members, &self.kinds)
    }

    pub(super) fn settings(&self, seed: u64) -> RunSettings {
        let schedule = self.schedule(seed);
        let storage =
            if schedule.contains(FaultKind::FullDisk) { Storage::PrivateDisk } else { Storage::Shared };
        // With a short log a lagging member needs a snapshot; with the default it gets entries.
        let mut tuning = if seed.is_multiple_of(2) { SHORT_LOG.to_vec() } else { Vec::new() };
        if self.workload == Workload::Ownership {
            tuning.extend(SHORT_LEASE);
        }
        if schedule.contains(FaultKind::WrongCertificate) {
            tuning.push(QUICK_RELOAD);
        }
        RunSettings {
            members: self.members,
            storage,
            memory_cap: schedule.contains(FaultKind::MemoryFlood).then_some(MEMORY_CAP),
            tuning,
        }
    }

    pub(super) async fn run(&self, run: &mut FaultRun, seed: u64) -> Result<(), Error> {
        let schedule = self.schedule(seed);
        let _sampling = run.watch_health();
        let outcome = self.exercise(run, &schedule).await;
        // After an error the history can still show lost writes.
        let recovered = outcome.unwrap_or_else(|error| {
            run.summary.error("run", &error);
            false
        });
        losses::check(run, recovered, &WORKLOAD_TEMPLATES).await?;
        run.check_members(recovered).await
    }

    /// Returns whether the group serves in the end.
    async fn exercise(&self, run: &mut FaultRun, schedule: &Schedule) -> Result<bool, Error> {
        let recovered = match self.workload {
            Workload::Registers => registers(run, schedule).await?,
            Workload::Ownership => ownership(run, schedule).await?,
        };
        // The workloads' checkers permit no loss, so a disaster comes after them.
        let Some(disaster) = schedule.disaster.as_ref().filter(|_| recovered && !run.summary.has_findings())
        else {
            return Ok(recovered);
        };
        disaster::strike(run, disaster).await?;
        require_procedure(run, disaster.kind());
        let load = run.start_creates("after-disaster", CREATES_PER_SECOND);
        recover_under(run, load).await
    }
}

async fn registers(run: &mut FaultRun, schedule: &Schedule) -> Result<bool, Error> {
    let registers =
        Registers::new(run.harness.api_client.clone(), Arc::clone(&run.harness.recorder), REGISTER_CLIENTS);
    let mut load = run.start_creates("create", CREATES_PER_SECOND);
    registers.run(&mut load, &run.harness.rng.fork("registers"));
    let recovered = inject(run, schedule).await? && recover_under(run, load).await?;
    if recovered {
        let expected = registers.made() * run.harness.cluster.names().len() as u64;
        let read = registers.read_all(&run.harness.rng).await;
        run.summary.coverage("registers", Coverage::default().with("final reads", read, expected.max(1)));
    }
    linearizable::judge(&run.harness.recorder.finish()?, &mut run.summary);
    Ok(recovered)
}

async fn ownership(run: &mut FaultRun, schedule: &Schedule) -> Result<bool, Error> {
    let fence = run.harness.rng.percent(50);
    let plan = churn::Plan {
        changes: 0,
        bays: 2 * run.harness.cluster.names().len(),
        clients: 2,
        stale: 0,
        short: true,
    };
    let mut work = churn::Work::begin(&run.harness, &run.backend, &plan).await?;
    run.separate_creates()?;
    let load = run.start_creates("create", CREATES_PER_SECOND / 3);
    // Late calls outlast the short lease, so that they act under their caller's successor.
    run.backend.play(Script {
        late: (10, Duration::from_secs(2), Duration::from_secs(4)),
        ..Script::troubled(fence)
    });
    let mut recovered = inject(run, schedule).await?;
    run.backend.play(Script { fence, ..Script::default() });
    recovered = recovered && recover_under(run, load).await?;
    if recovered {
        work.stop_clients().await;
        recovered = run.recover().await?;
    }
    if !recovered {
        return outside::judge(&run.backend, &run.harness.directory, &mut run.summary).map(|_| false);
    }
    work.judge(&mut run.harness, &run.backend, &mut run.summary).await?;
    run.summary.coverage(
        "ownership",
        Coverage::default().with("bays and containers exercised", work.objects(), plan.bays as u64),
    );
    Ok(true)
}

/// Lets the group recover while the clients go on, and then stops them.
async fn recover_under(run: &mut FaultRun, load: Load) -> Result<bool, Error> {
    if !run.recover().await? {
        return Ok(false);
    }
    FaultRun::stop_clients(load).await?;
    // A damaged member may have exited while the clients finished.
    run.recover().await
}

/// Plays the maintenance and the bursts. Returns false if the group has failed to recover in between.
async fn inject(run: &mut FaultRun, schedule: &Schedule) -> Result<bool, Error> {
    if let Some(maintenance) = schedule.maintenance {
        maintenance::perform(run, maintenance).await?;
        require_procedure(run, maintenance.kind());
    }
    if schedule.faults.is_empty() {
        return Ok(true);
    }
    prepare(run, schedule).await?;
    let mut played = Played::new();
    play(run, schedule, |index| index, &mut played).await?;
    for _ in 0..EXTRA_BURSTS {
        if coverage(run, schedule, &played).verdict() == Verdict::True {
            break;
        }
        if !run.recover().await? {
            return Ok(false);
        }
        let (burst, indexes) = schedule.extra_burst(|index| is_installed(run, &played, index));
        play(run, &burst, |index| indexes[index], &mut played).await?;
    }
    let coverage = coverage(run, schedule, &played);
    run.summary.coverage("faults", coverage);
    Ok(true)
}

/// The faults that were begun, each with its index in the run's schedule.
type Played = Vec<(usize, FaultId)>;

fn is_installed(run: &FaultRun, played: &Played, index: usize) -> bool {
    played.iter().any(|(one, id)| {
        *one == index && run.injector.fault(*id).is_some_and(|fault| fault.evidence.is_some())
    })
}

/// Plays the faults of a schedule. `original` maps their indexes to those in the run's schedule.
async fn play(
    run: &mut FaultRun,
    schedule: &Schedule,
    original: impl Fn(usize) -> usize,
    played: &mut Played,
) -> Result<(), Error> {
    let start = Instant::now();
    let mut begun = BTreeMap::new();
    for (at, index, action) in schedule.actions() {
        sleep_until(start + at).await;
        match (action, begun.get(&index)) {
            (Action::Begin, _) => {
                let fault = &schedule.faults[index];
                let victims = choose_victims(run, fault).await;
                if victims.is_empty() {
                    run.summary.note(format!("{} was left out: no member was free for it", fault.spec));
                } else {
                    begun.insert(index, run.begin(fault.spec, &victims).await?);
                }
            }
            (Action::Toggle, Some(id)) => run.injector.toggle(*id).await?,
            (Action::End, Some(id)) => run.end(*id).await?,
            (_, None) => {}
        }
    }
    played.extend(begun.into_iter().map(|(index, id)| (original(index), id)));
    Ok(())
}

/// Makes the verdict unknown unless a procedure of this kind had its effect.
fn require_procedure(run: &mut FaultRun, kind: FaultKind) {
    let installed = run
        .injector
        .faults()
        .iter()
        .filter(|fault| fault.spec.kind() == kind && fault.evidence.is_some())
        .count();
    run.summary.coverage("procedure", Coverage::default().with(kind.name(), installed as u64, 1));
}

/// Gives each member every kind of file, and a copy to be rolled back to.
async fn prepare(run: &mut FaultRun, schedule: &Schedule) -> Result<(), Error> {
    let cluster = &mut run.harness.cluster;
    sleep(WARM_UP).await;
    cluster.compact().await;
    for name in cluster.names() {
        if schedule.restart_first {
            cluster.member(&name)?.program.kill().await?;
        }
        if schedule.contains(FaultKind::Rollback) {
            run.injector.back_up(cluster.member(&name)?).await?;
        }
        cluster.restart(&name).await?;
    }
    sleep(WARM_UP).await;
    Ok(())
}

/// The first eligible members in the fault's order, or with the leader moved to the front.
async fn choose_victims(run: &mut FaultRun, fault: &ScheduledFault) -> Vec<String> {
    let members = run.harness.cluster.members();
    let mut order = fault.order.clone();
    if fault.leader_first {
        let statuses =
            join_all(members.iter().map(|member| timeout(LEADER_QUERY, admin::status(&member.endpoint))))
                .await;
        let statuses = statuses
            .into_iter()
            .enumerate()
            .filter_map(|(position, status)| Some((position, status.ok()?.ok()?)));
        let leader =
            statuses.filter(|(_, status)| status.role == "leader").max_by_key(|(_, status)| status.term);
        order.sort_by_key(|position| leader.as_ref().is_none_or(|(leader, _)| leader != position));
    }
    let eligible = order.into_iter().filter_map(|position| {
        let member = members.get_mut(position)?;
        run.injector.is_eligible(member, fault.spec.kind()).then(|| member.endpoint.name.to_string())
    });
    eligible.take(fault.victims).collect()
}

/// A run proves something only if most of its faults were installed, overlapped, and met a cluster that was
/// at work.
fn coverage(run: &FaultRun, schedule: &Schedule, played: &Played) -> Coverage {
    let timeline = run.timeline();
    let installed: Vec<_> = played
        .iter()
        .filter_map(|(_, id)| run.injector.fault(*id))
        .filter(|fault| fault.evidence.is_some())
        .collect();
    let overlapping = installed.iter().filter(|fault| {
        installed.iter().any(|other| other.began < fault.began && Some(fault.began) < other.ended)
    });
    let window = installed.iter().map(|fault| fault.began).min().unwrap_or(0)
        ..installed.iter().filter_map(|fault| fault.ended).max().unwrap_or(0);
    let writes = timeline
        .operations
        .iter()
        .filter(|one| one.f != Verb::Read && one.outcome == Outcome::Ok && window.contains(&one.ended));
    let planned = schedule.faults.len() as u64;
    let lossy = |kind: FaultKind| kind.loses_data();
    let planned_losses = schedule.faults.iter().filter(|fault| lossy(fault.spec.kind())).count() as u64;
    Coverage::default()
        .with(
            "faults installed",
            (0..schedule.faults.len()).filter(|index| is_installed(run, played, *index)).count() as u64,
            (planned * 2).div_ceil(3).max(1),
        )
        .with(
            "faults that lose data",
            installed.iter().filter(|fault| lossy(fault.spec.kind())).count() as u64,
            planned_losses.min(1),
        )
        .with("faults begun during another", overlapping.count() as u64, u64::from(planned > planned_losses))
        .with("writes acknowledged between the first fault and the last heal", writes.count() as u64, 1)
}
