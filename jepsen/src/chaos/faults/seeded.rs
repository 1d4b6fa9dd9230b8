//! One seeded run: a schedule of overlapping faults against a workload.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use clap::ValueEnum;
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::run::{FaultRun, RunSettings};
use crate::{
    Error,
    backend::Script,
    chaos::{churn, durability::SHORT_LOG, linearizable, outside},
    check::{Outcome, coverage::Coverage},
    history::Verb,
    nemesis::{
        schedule::{Action, Schedule, ScheduledFault},
        spec::FaultKind,
    },
    rest::admin,
    testbed::Storage,
    workload::registers::{Registers, Shape},
};

/// The time under load before the snapshots and copies are taken, and again before the first fault.
const WARM_UP: Duration = Duration::from_millis(500);
/// A member that does not report its role this fast is not targeted as the leader: waiting would shift the schedule.
const LEADER_QUERY: Duration = Duration::from_millis(150);
/// The load is light, about 150 operations per second, so that several runs fit on two cores.
const REGISTER_CLIENTS: Shape = Shape { clients: 8, operations: u64::MAX, pause: Duration::from_millis(100) };
const CREATES_PER_SECOND: u64 = 15;
/// A lease that the faults of a short run outlast.
const SHORT_LEASE: [(&str, &str); 3] = [("conductor.lease", "1500ms"), ("conductor.margin", "500ms"), ("api.default_quota", "1000000")];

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
        let storage = if self.schedule(seed).contains(FaultKind::FullDisk) { Storage::PrivateDisk } else { Storage::Shared };
        // With a short log a lagging member needs a snapshot; with the default it gets entries.
        let mut tuning = if seed.is_multiple_of(2) { SHORT_LOG.to_vec() } else { Vec::new() };
        if self.workload == Workload::Ownership {
            tuning.extend(SHORT_LEASE);
        }
        RunSettings { members: self.members, storage, tuning }
    }

    pub(super) async fn run(&self, run: &mut FaultRun, seed: u64) -> Result<(), Error> {
        let schedule = self.schedule(seed);
        match self.workload {
            Workload::Registers => registers(run, &schedule).await?,
            Workload::Ownership => ownership(run, &schedule).await?,
        }
        let coverage = coverage(run, &schedule);
        run.summary.coverage("faults", coverage);
        Ok(())
    }
}

async fn registers(run: &mut FaultRun, schedule: &Schedule) -> Result<(), Error> {
    let registers = Registers::new(run.harness.api_client.clone(), Arc::clone(&run.harness.recorder), REGISTER_CLIENTS);
    let mut load = run.start_creates("create", CREATES_PER_SECOND);
    registers.run(&mut load, &run.harness.rng.fork("registers"));
    inject(run, schedule).await?;
    let mut recovered = run.recover().await?;
    if recovered {
        FaultRun::stop_clients(load).await?;
        // A damaged member may have exited while the clients finished.
        recovered = run.recover().await?;
    } else {
        drop(load);
    }
    if recovered {
        let expected = registers.made() * run.harness.cluster.names().len() as u64;
        let read = registers.read_all(&run.harness.rng).await;
        run.summary.coverage("registers", Coverage::default().with("final reads", read, expected.max(1)));
    }
    run.check_creates(recovered, &["r-"]).await?;
    linearizable::judge(&run.harness.recorder.finish()?, &mut run.summary);
    run.check_members(recovered).await
}

async fn ownership(run: &mut FaultRun, schedule: &Schedule) -> Result<(), Error> {
    let fence = run.harness.rng.percent(50);
    let plan = churn::Plan { changes: 0, bays: 2 * run.harness.cluster.names().len(), clients: 2, stale: 0, short: true };
    let mut work = churn::Work::begin(&run.harness, &run.backend, &plan).await?;
    // Late calls outlast the short lease, so that they act under their caller's successor.
    run.backend.play(Script { late: (10, Duration::from_secs(2), Duration::from_secs(4)), ..Script::troubled(fence) });
    inject(run, schedule).await?;
    run.backend.play(Script { fence, ..Script::default() });
    let mut recovered = run.recover().await?;
    if recovered {
        work.stop_clients().await;
        recovered = run.recover().await?;
    }
    if !recovered {
        outside::judge(&run.backend, &run.harness.directory, &mut run.summary)?;
        return run.check_members(false).await;
    }
    // This includes the comparison of the digests.
    let judged = work.judge(&mut run.harness, &run.backend, &mut run.summary).await;
    super::recovery::check_exits(run);
    run.summary.coverage("ownership", Coverage::default().with("bays and containers exercised", work.objects, plan.bays as u64));
    judged.map(drop)
}

/// Prepares the members and plays the schedule.
async fn inject(run: &mut FaultRun, schedule: &Schedule) -> Result<(), Error> {
    prepare(run, schedule).await?;
    let (start, mut begun) = (Instant::now(), BTreeMap::new());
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
    Ok(())
}

/// Gives each member every kind of file, and a copy to be rolled back to.
async fn prepare(run: &mut FaultRun, schedule: &Schedule) -> Result<(), Error> {
    let cluster = &mut run.harness.cluster;
    sleep(WARM_UP).await;
    cluster.compact().await;
    for name in cluster.names() {
        if schedule.contains(FaultKind::Wipe) {
            // As docs/failures.md tells an operator who keeps `bootstrap`: other faults can hide all peers for longer than the default.
            cluster.member(&name)?.set_bootstrap_wait("10m")?;
        }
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
        let statuses = join_all(members.iter().map(|member| timeout(LEADER_QUERY, admin::status(&member.endpoint)))).await;
        let statuses = statuses.into_iter().enumerate().filter_map(|(position, status)| Some((position, status.ok()?.ok()?)));
        let leader = statuses.filter(|(_, status)| status.role == "leader").max_by_key(|(_, status)| status.term);
        order.sort_by_key(|position| leader.as_ref().is_none_or(|(leader, _)| leader != position));
    }
    let eligible = order.into_iter().filter_map(|position| {
        let member = members.get_mut(position)?;
        run.injector.is_eligible(member, fault.spec.kind()).then(|| member.endpoint.name.to_string())
    });
    eligible.take(fault.victims).collect()
}

/// A run proves something only if most of its faults were installed, overlapped, and met a cluster that was at work.
fn coverage(run: &FaultRun, schedule: &Schedule) -> Coverage {
    let timeline = run.timeline();
    let installed: Vec<_> = timeline.faults.iter().filter(|fault| fault.evidence.is_some()).collect();
    let overlapping =
        installed.iter().filter(|fault| installed.iter().any(|other| other.began < fault.began && Some(fault.began) < other.ended));
    let window = installed.first().map_or(0, |fault| fault.began)..installed.iter().filter_map(|fault| fault.ended).max().unwrap_or(0);
    let writes = timeline.operations.iter().filter(|one| one.f != Verb::Read && one.outcome == Outcome::Ok && window.contains(&one.ended));
    let planned = schedule.faults.len() as u64;
    let lossy = |kind: FaultKind| kind.loses_data();
    let planned_losses = schedule.faults.iter().filter(|fault| lossy(fault.spec.kind())).count() as u64;
    Coverage::default()
        .with("faults installed", installed.len() as u64, (planned * 2).div_ceil(3).max(1))
        .with("faults that lose data", installed.iter().filter(|fault| lossy(fault.spec.kind())).count() as u64, planned_losses.min(1))
        .with("faults begun during another", overlapping.count() as u64, u64::from(planned > planned_losses))
        .with("writes acknowledged between the first fault and the last heal", writes.count() as u64, 1)
}
