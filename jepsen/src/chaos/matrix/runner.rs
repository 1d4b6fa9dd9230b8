//! Runs cells one after another on one Raft group of three members.
//!
//! A cell arms a fault point, starts a lifecycle (or another trigger), waits for the fault and restores the
//! member. Its lifecycle continues during the next cells and is checked when it ends, so recovery overlaps
//! with later faults. Every object belongs to one cell, so each finding can be attributed.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use super::{
    cell::{BackendKind, Cell, Fault, Outcomes},
    expiring::{ExpiringBay, ExpiringBays},
    lifecycle::{BackendProbe, Lifecycle, LifecycleHandle},
    point::ArmTarget,
};
use crate::{
    Error, RandomSource, Wait,
    backend::{Backend, Call, Journal, Script},
    chaos::{Harness, Options, churn::Sampler, outside},
    check::{Finding, effects},
    rest::{bay::Bays, baymodel, container},
};

/// The lease of the members here: short, because most of the time is spent waiting for it.
pub(super) const LEASE: Duration = Duration::from_millis(2000);
/// Entries that a member keeps when it purges.
pub(super) const KEPT: usize = 100;
/// The percentage and delay of late changes, some of which take effect after an owner change.
const LATE: (u64, Duration, Duration) = (6, Duration::from_millis(2500), Duration::from_millis(5000));
/// Time limit for all members to serve again.
const READY: Duration = Duration::from_secs(30);
/// Time limit and number of attempts for disarming all members.
const HEARD: (Duration, u32) = (Duration::from_secs(5), 3);
/// The time to wait for a panicked member to exit.
const ENDING: Duration = Duration::from_millis(1500);
/// Time limit for a member's shutdown. Its `stop.*` settings add up to 35 s.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(40);
/// The maximum number of concurrent lifecycles.
const LIFECYCLES: usize = 10;
/// Time limit for the last lifecycles.
const LAST: Duration = Duration::from_secs(420);
/// Time limit for the members to converge at the end.
const SETTLE_LIMIT: Duration = Duration::from_secs(60);

/// Runs cells on one Raft group.
pub(super) struct CellRunner {
    pub(super) name: String,
    pub(super) harness: Harness,
    pub(super) outside: BackendProbe,
    pub(super) expiring: Option<ExpiringBays>,
    pub(super) rng: RandomSource,
    pub(super) backend: Option<Arc<Backend>>,
    model: String,
    image: String,
    pub(super) outcomes: Outcomes,
    /// The read offset in each member's log file.
    read: BTreeMap<String, usize>,
    lifecycles: JoinSet<(usize, Option<String>)>,
    /// The cell of each bay.
    bays: BTreeMap<String, usize>,
    statuses: Sampler,
}

impl CellRunner {
    /// Starts the members in a directory called `name`.
    pub(super) async fn start(
        options: &Options,
        name: &str,
        behind: BackendKind,
        outcomes: Outcomes,
    ) -> Result<Self, Error> {
        let audit = options.directory.join(format!("{name}-audit.jsonl")).display().to_string();
        let lease = format!("{}ms", LEASE.as_millis());
        let kept = KEPT.to_string();
        let mut keys = vec![
            ("conductor.lease", lease.as_str()),
            ("conductor.margin", "500ms"),
            ("raft.keep_entries", &kept),
            ("raft.purge_step", "50"),
            ("raft.lag_threshold", "100"),
            ("api.default_quota", "1000000"),
            ("audit.file", &audit),
        ];
        let (harness, backend) = if behind == BackendKind::Docker {
            // With the default poll intervals: Docker has addresses for about thirty networks.
            (Harness::set(options, name, 3, &keys).await?, None)
        } else {
            keys.extend([("conductor.look_min", "1s"), ("conductor.look_max", "3s")]);
            let script = Script {
                fence: behind == BackendKind::Fence,
                change: (Duration::from_millis(30), Duration::from_millis(80)),
                late: LATE,
                ..Script::default()
            };
            let (harness, backend) =
                Harness::with_backend(options, name, 3, &keys, (script, Journal::of_changes())).await?;
            (harness, Some(Arc::new(backend)))
        };
        let mut rng = harness.rng.fork("cells");
        let model = harness.api_client.create(&baymodel::create("matrix", 0, rng.key())).await?;
        let statuses = Sampler::start(&harness);
        let outside = backend.clone().map_or(BackendProbe::Docker, BackendProbe::Scripted);
        let image =
            if behind == BackendKind::Docker { options.image.clone() } else { "scripted:1".to_owned() };
        let expiring = backend
            .clone()
            .map(|backend| ExpiringBays::new(harness.api_client.clone(), backend, &model, rng.fork("doom")));
        Ok(Self {
            name: name.to_owned(),
            harness,
            outside,
            expiring,
            rng,
            backend,
            model,
            image,
            outcomes,
            read: BTreeMap::new(),
            lifecycles: JoinSet::new(),
            bays: BTreeMap::new(),
            statuses,
        })
    }

    /// Waits until another lifecycle may start.
    pub(super) async fn room(&mut self) {
        while self.lifecycles.len() >= LIFECYCLES {
            self.one_ended().await;
        }
    }

    /// Starts a lifecycle for a cell.
    pub(super) fn begin(&mut self, cell: usize, held: bool) -> LifecycleHandle {
        let name = format!("{}-{cell}-{}", self.name, self.rng.between(0, 1_000_000));
        let lifecycle = Lifecycle {
            cell,
            name: name.clone(),
            model: self.model.clone(),
            image: self.image.clone(),
            api_client: self.harness.api_client.clone(),
            outside: self.outside.clone(),
            outcomes: self.outcomes.clone(),
            rng: self.rng.fork(&name),
        };
        let (task, handle) = lifecycle.start(held);
        self.lifecycles.spawn(task);
        handle
    }

    async fn one_ended(&mut self) {
        if let Some(Ok((cell, Some(bay)))) = self.lifecycles.join_next().await {
            self.bays.insert(bay, cell);
        }
    }

    /// Selects the members on which to arm a cell's point.
    pub(super) async fn select_members(&mut self, target: ArmTarget) -> Result<Vec<String>, Error> {
        let names = self.harness.cluster.names();
        let leader = self.harness.cluster.leader(READY).await?;
        let others: Vec<String> = names.iter().filter(|name| **name != leader).cloned().collect();
        Ok(match target {
            ArmTarget::All => names,
            ArmTarget::One => self.rng.pick(&names).cloned().into_iter().collect(),
            ArmTarget::Leader => vec![leader],
            ArmTarget::Follower => self.rng.pick(&others).cloned().into_iter().collect(),
        })
    }

    /// Arms a cell's point on these members.
    ///
    /// Returns false if one is down. The previous cell may have hit two members, and the second may have
    /// exited only now.
    pub(super) async fn arm(&mut self, cell: &Cell, members: &[String]) -> Result<bool, Error> {
        self.forget_logs();
        let order = cell.order();
        let words = ["fault", "arm", &order];
        let told = members.iter().map(|name| self.harness.cluster.tell(name, &words));
        let told: Vec<(&String, Result<String, Error>)> =
            members.iter().zip(futures::future::join_all(told).await).collect();
        for (name, answer) in told {
            // The member may have reached the point before it responded.
            if let Err(error) = answer
                && self.hit(cell.point.name).is_none()
            {
                if !self.harness.cluster.exits(name, ENDING).await? {
                    return Err(Error::Setup(format!("failed to set fault points on {name}: {error}")));
                }
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Resumes and disarms all members.
    ///
    /// A member that stops itself at this moment cannot respond, so it is resumed and asked again. `ready`
    /// reports one that never responds.
    pub(super) async fn free(&mut self) -> Result<(), Error> {
        let (limit, times) = HEARD;
        for _ in 0..times {
            self.resume_all()?;
            if timeout(limit, self.disarm(None)).await.is_ok() {
                break;
            }
        }
        self.resume_all()
    }

    fn resume_all(&mut self) -> Result<(), Error> {
        self.harness.cluster.members().iter_mut().try_for_each(|member| member.program.resume_if_running())
    }

    /// Disarms all members that respond. A stopped one does not.
    pub(super) async fn disarm(&mut self, but: Option<&str>) {
        let names: Vec<String> =
            self.harness.cluster.names().into_iter().filter(|name| Some(name.as_str()) != but).collect();
        let told = names.iter().map(|name| self.harness.cluster.tell(name, &["fault", "clear"]));
        for answer in futures::future::join_all(told).await {
            // A member that is down has no armed points.
            answer.map(drop).unwrap_or(());
        }
    }

    /// Skips the current contents of the log files.
    pub(super) fn forget_logs(&mut self) {
        for member in self.harness.cluster.members() {
            let length = std::fs::metadata(member.program.log())
                .map_or(0, |data| usize::try_from(data.len()).unwrap_or(0));
            self.read.insert(member.endpoint.name.to_string(), length);
        }
    }

    /// Returns the first member whose log shows that the point was reached.
    pub(super) fn hit(&mut self, point: &str) -> Option<String> {
        let mark = format!("fault point {point}: ");
        for member in self.harness.cluster.members() {
            let name = member.endpoint.name.to_string();
            let log = std::fs::read(member.program.log()).unwrap_or_default();
            let news = log.get(self.read.get(&name).copied().unwrap_or(0)..).unwrap_or_default();
            if String::from_utf8_lossy(news).contains(&mark) {
                return Some(name);
            }
        }
        None
    }

    /// Waits for it.
    pub(super) async fn hit_within(&mut self, point: &str, limit: Duration) -> Option<String> {
        Wait::every_ms(25, limit).find(point, async || Ok(self.hit(point))).await.ok()
    }

    /// Waits for the consequences of the fault, then restores the member.
    pub(super) async fn heal(&mut self, cell: &Cell, victim: &str) -> Result<(), Error> {
        match cell.fault {
            Fault::Kill => {
                self.harness.cluster.exits(victim, Duration::from_secs(5)).await?;
                self.harness.cluster.member(victim)?.program.kill().await?;
                self.disarm(Some(victim)).await;
                self.away().await;
            }
            Fault::Panic => {
                self.disarm(Some(victim)).await;
                if self.harness.cluster.exits(victim, ENDING).await? {
                    self.away().await;
                }
            }
            Fault::Stop => {
                let until = Instant::now() + LEASE * 2;
                // Another member may have reached the point before it was disarmed, and cannot respond.
                timeout(LEASE, self.disarm(Some(victim))).await.unwrap_or(());
                tokio::time::sleep_until(until).await;
                self.free().await?;
            }
            Fault::Lost => self.disarm(None).await,
        }
        self.ready(cell.number).await
    }

    /// Chooses a downtime that ends either within the lease or after the takeover.
    async fn away(&mut self) {
        let over = LEASE + Duration::from_millis(800);
        sleep(if self.rng.percent(50) { Duration::from_millis(self.rng.between(0, 500)) } else { over })
            .await;
    }

    /// Makes all members serve. One that runs but does not serve is a violation, unless a late fault or an
    /// aborted cell left it stopped.
    pub(super) async fn ready(&mut self, cell: usize) -> Result<(), Error> {
        for name in self.harness.cluster.names() {
            let program = &mut self.harness.cluster.member(&name)?.program;
            program.set_environment("JEROBOAM_FAULTS", None);
            program.start()?;
            program.resume_if_running()?;
        }
        for name in self.harness.cluster.names() {
            let mut served = self.serves(&name).await;
            if served.is_err() && self.harness.cluster.member(&name)?.program.is_paused() {
                self.free().await?;
                served = self.serves(&name).await;
            }
            if let Err(error) = served {
                let program = &mut self.harness.cluster.member(&name)?.program;
                let still = if program.is_paused() { "is stopped" } else { "is not stopped" };
                let words = format!(
                    "running but not serving: {error}; the process {still}, last log line: {}",
                    program.last_line()
                );
                program.kill().await?;
                self.outcomes.found(cell, words);
                self.harness.cluster.restart(&name).await?;
            }
        }
        Ok(())
    }

    async fn serves(&mut self, name: &str) -> Result<(), Error> {
        match self.harness.cluster.serving(name, READY).await {
            // A process may exit a moment after its panic.
            Err(Error::Ended { .. }) => self.harness.cluster.restart(name).await,
            served => served,
        }
    }

    /// Stops everything and checks the final state.
    pub(super) async fn end(mut self, last: usize) -> Result<(), Error> {
        self.free().await?;
        let disarmed = Instant::now();
        self.ready(last).await?;
        let lifecycles = async {
            while !self.lifecycles.is_empty() {
                self.one_ended().await;
            }
        };
        if timeout(LAST, lifecycles).await.is_err() {
            self.outcomes.found(last, "lifecycles did not finish");
        }
        // After a panic, a member serves until its running steps end or time out. Those of the expiring bays
        // always time out.
        while disarmed.elapsed() < SHUTDOWN_LIMIT {
            self.ready(last).await?;
            sleep(ENDING).await;
        }
        self.ready(last).await?;
        let statuses = self.statuses.stop().await;
        self.check_expired(last).await;
        self.check_members(last).await;
        self.check_orphans(last).await;
        self.check_effects(last);
        self.attribute_findings(statuses.findings(), last);
        if let Some(backend) = &self.backend {
            backend.write(&self.harness.directory)?;
        }
        // The members are dropped with the group; the matrix does not test their shutdown.
        Ok(())
    }

    /// Checks that every expired operation ended within the guaranteed time.
    async fn check_expired(&mut self, last: usize) {
        let Some(expiring) = &mut self.expiring else { return };
        expiring.end();
        let mut overdue = expiring.overdue();
        overdue.iter().for_each(|_| self.outcomes.note(last, |outcome| outcome.accepted += 1));
        while !overdue.is_empty() {
            // Evaluate the deadline before listing, so that the list is newer.
            let late: Vec<bool> = overdue.iter().map(ExpiringBay::is_overdue).collect();
            let Some(bays) = self.listing().await else {
                self.outcomes.found(
                    last,
                    "failed to list the bays on any member, so the timed-out bays cannot be checked",
                );
                return;
            };
            overdue = overdue
                .into_iter()
                .zip(late)
                .filter_map(|(expiring_bay, late)| self.still_waits(last, expiring_bay, late, &bays))
                .collect();
            sleep(Duration::from_millis(200)).await;
        }
    }

    /// Returns the bay if it is still in progress and not yet overdue. Records any violation.
    fn still_waits(
        &mut self,
        last: usize,
        expiring_bay: ExpiringBay,
        late: bool,
        bays: &Bays,
    ) -> Option<ExpiringBay> {
        match bays.all.iter().find(|bay| bay.uuid == expiring_bay.bay) {
            None => self.outcomes.found(
                last,
                format!("bay {} was accepted and never deleted, but is not listed", expiring_bay.bay),
            ),
            Some(bay) if !bay.status.ends_with("_IN_PROGRESS") => {
                self.outcomes.note(last, |outcome| outcome.ended += 1)
            }
            Some(bay) if late => self.outcomes.found(
                last,
                format!("bay {} is still {} a minute after its deadline", expiring_bay.bay, bay.status),
            ),
            Some(_) => return Some(expiring_bay),
        }
        None
    }

    /// Lists all bays, retrying until a member responds, since an election may be in progress.
    async fn listing(&self) -> Option<Bays> {
        Wait::every_ms(200, SETTLE_LIMIT)
            .find("a list", async || Ok(outside::list(self.harness.api_client.roster()).await))
            .await
            .ok()
    }

    /// Checks for unexpected panics and exits, and for differing states.
    async fn check_members(&mut self, last: usize) {
        let asked = |words: &str| words.contains("node/src/faults/");
        for complaint in self.harness.cluster.complaints().iter().filter(|words| !asked(words)) {
            self.outcomes.found(last, complaint.clone());
        }
        if let Err(late) = self.harness.cluster.settled(SETTLE_LIMIT).await {
            self.outcomes.found(last, format!("liveness: {late}"));
            return;
        }
        match self.harness.replicas().await {
            Ok(findings) => {
                findings.iter().for_each(|finding| self.outcomes.found(last, finding.to_string()))
            }
            Err(late) => self.outcomes.found(last, format!("liveness: {late}")),
        }
    }

    /// Checks that deleted bays leaked nothing and that complete ones have exactly one network, allowing time
    /// for calls in flight.
    async fn check_orphans(&self, last: usize) {
        let Some(backend) = &self.backend else { return };
        let leaks = async || Ok(self.listing().await.map(|bays| outside::left_of(&bays, backend)));
        match Wait::every_ms(200, SETTLE_LIMIT)
            .last(leaks, |leaks| leaks.as_ref().is_none_or(Vec::is_empty))
            .await
        {
            Ok(Some(findings)) => self.attribute_findings(&findings, last),
            _ => self
                .outcomes
                .found(last, "failed to list the bays on any member, so orphans cannot be checked"),
        }
    }

    /// Attributes findings about bays to the cells that created them.
    fn attribute_findings(&self, findings: &[Finding], last: usize) {
        for finding in findings {
            let cell = finding.key.as_ref().and_then(|bay| self.bays.get(&**bay)).copied().unwrap_or(last);
            self.outcomes.found(cell, finding.to_string());
        }
    }

    /// Checks the journal for each cell's bays.
    fn check_effects(&self, last: usize) {
        let Some(backend) = &self.backend else { return };
        let fence = backend.script().fence;
        let (calls, nameless) = backend.look(|_, journal| (journal.calls().to_vec(), journal.nameless()));
        if nameless > 0 {
            self.outcomes.found(last, format!("{nameless} calls had no caller headers"));
        }
        for (cell, report) in by_cell(calls, fence, &self.bays, last) {
            for finding in &report.findings {
                self.outcomes.found(cell, finding.to_string());
            }
            self.outcomes.note(cell, |outcome| {
                outcome.stale += report.stale_attempted;
                outcome.stale_effective += report.stale_effective;
            });
        }
    }

    /// Containers the API lists for a bay.
    pub(super) async fn listed(&self, bay: &str) -> BTreeSet<String> {
        let list = self
            .harness
            .api_client
            .roster()
            .ask_any(|member| async move { container::list(&member, bay).await })
            .await;
        list.into_iter().flatten().map(|one| one.uuid).collect()
    }
}

/// Checks the journal per bay and attributes each report to a cell.
///
/// That is the cell of the bay's lifecycle. The last cell gets the rest: expired bays, creates without an
/// outcome, and calls without a bay. The same invariants apply to them.
fn by_cell(
    calls: Vec<Call>,
    fence: bool,
    bays: &BTreeMap<String, usize>,
    last: usize,
) -> Vec<(usize, effects::Report)> {
    let mut of_bay: BTreeMap<String, Vec<Call>> = BTreeMap::new();
    for call in calls {
        let bay = call.caller.as_ref().map_or_else(String::new, |caller| caller.cluster.to_string());
        of_bay.entry(bay).or_default().push(call);
    }
    let judged = of_bay
        .into_iter()
        .map(|(bay, calls)| (bays.get(&bay).copied().unwrap_or(last), effects::check(&calls, fence)));
    judged.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        backend::{Caller, Outcome},
        check::synthetic,
    };

    fn made(place: u64, bay: Option<&str>) -> Call {
        let call = synthetic::call(place, bay.unwrap_or("nobody's"), 4, 4, Outcome::Made);
        Call {
            caller: bay
                .zip(call.caller.clone())
                .map(|(bay, caller)| Caller { cluster: bay.into(), ..caller }),
            ..call
        }
    }

    #[test]
    fn unowned_calls_count_against_the_last_cell() {
        let bays = BTreeMap::from([("a".to_owned(), 3)]);
        let calls = vec![made(1, Some("a")), made(2, Some("doomed")), made(3, Some("doomed")), made(4, None)];
        let judged = by_cell(calls, false, &bays, 9);
        let found: Vec<_> = judged
            .iter()
            .flat_map(|(cell, report)| report.findings.iter().map(move |one| (*cell, one.invariant)))
            .collect();
        assert_eq!(found, [(9, "every call identifies its caller"), (9, "no duplicate")]);
        assert!(judged.iter().any(|(cell, report)| *cell == 3 && report.effective == 1));
    }
}
