//! The state of one run on a testbed, and the checks that all runs share.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;

use super::recovery;
use crate::{
    Clock, Error, RandomSource,
    backend::{Backend, Journal, Script},
    chaos::{Harness, Options},
    check::{coverage::Coverage, operation, sets},
    nemesis::{
        injector::{FaultId, Injector},
        spec::FaultSpec,
    },
    report::{Summary, Table, html::Timeline},
    rest::{Endpoint, baymodel},
    testbed::{GATEWAY, Storage, Testbed},
    workload::{Load, creates::Creates},
};

/// The names of templates that are not part of the recorded creates begin with this.
pub(super) const UNRECORDED: &str = "unrecorded-";
/// The limit for members that already serve to reach the same log index.
const CATCH_UP: Duration = Duration::from_secs(15);
const ELECTION: Duration = Duration::from_secs(20);

/// The cluster that a run needs.
#[derive(Clone, Debug)]
pub(super) struct RunSettings {
    pub(super) members: usize,
    pub(super) storage: Storage,
    /// Configuration keys that differ from the product's defaults.
    pub(super) tuning: Vec<(&'static str, &'static str)>,
}

/// A cluster on a testbed, its faults so far, and the findings so far.
#[derive(Debug)]
pub(super) struct FaultRun {
    pub(super) harness: Harness,
    pub(super) injector: Injector,
    pub(super) backend: Backend,
    pub(super) summary: Summary,
    /// Whether a figure worse than its target makes the verdict false.
    pub(super) targets: bool,
}

impl FaultRun {
    pub(super) async fn start(options: &Options, name: &str, settings: RunSettings) -> Result<Self, Error> {
        let clock = Clock::start();
        let mut testbed = Testbed::create(&options.directory.join(name), settings.storage).await?;
        let mut hosts = Vec::new();
        for _ in 0..settings.members {
            hosts.push(testbed.add_host().await?);
        }
        // Every run has the scripted backend: by default a member would use the Docker Engine of the real host.
        let rng = RandomSource::seeded(options.seed).fork("backend");
        let backend = Backend::start_on(GATEWAY, clock, rng, Script::default(), Journal::default()).await?;
        let endpoint = backend.endpoint();
        let mut tuning: Vec<(&str, &str)> = settings.tuning;
        tuning.push(("drivers.docker.endpoint", &endpoint));
        let harness = Harness::on_hosts(clock, options, name, &tuning, hosts).await?;
        let injector = Injector::new(testbed, Arc::clone(&harness.recorder));
        Ok(Self { harness, injector, backend, summary: Summary::default(), targets: options.targets })
    }

    pub(super) async fn begin(&mut self, spec: FaultSpec, victims: &[String]) -> Result<FaultId, Error> {
        self.injector.begin(&mut self.harness.cluster, spec, victims).await
    }

    /// Installs a fault on one member.
    pub(super) async fn begin_on(&mut self, spec: FaultSpec, victim: &str) -> Result<FaultId, Error> {
        self.begin(spec, &[victim.to_owned()]).await
    }

    pub(super) async fn end(&mut self, fault: FaultId) -> Result<(), Error> {
        self.injector.end(&mut self.harness.cluster, fault).await
    }

    pub(super) fn endpoint(&mut self, member: &str) -> Result<Endpoint, Error> {
        Ok(self.harness.cluster.member(member)?.endpoint.clone())
    }

    /// The leader and the two followers of a cluster of three.
    pub(super) async fn roles(&self) -> Result<[String; 3], Error> {
        let leader = self.harness.cluster.leader(ELECTION).await?;
        let mut names = self.harness.cluster.names();
        names.sort_by_key(|name| *name != leader);
        names.try_into().map_err(|names| Error::Setup(format!("expected three members, found {names:?}")))
    }

    /// Starts a recorded stream of creates through all members.
    pub(super) fn start_creates(&self, prefix: &str, per_second: u64) -> Load {
        let mut load = Load::default();
        let creates = Creates::new(self.harness.api_client.clone(), Arc::clone(&self.harness.recorder));
        creates.run(&mut load, prefix, per_second, self.harness.rng.fork(prefix));
        load
    }

    /// Lets the clients finish their requests in flight.
    pub(super) async fn stop_clients(load: Load) -> Result<(), Error> {
        if load.stop().await { Ok(()) } else { Err(Error::Setup("a client task panicked".to_owned())) }
    }

    /// Heals all faults, and waits until all members serve and have caught up. Returns whether they did; if not, that is a finding.
    pub(super) async fn recover(&mut self) -> Result<bool, Error> {
        self.injector.end_all(&mut self.harness.cluster).await?;
        if !recovery::restore_service(self).await? {
            return Ok(false);
        }
        let caught_up = self.harness.cluster.settled(CATCH_UP).await;
        Ok(caught_up.map_err(|error| self.summary.error("recovery", &error)).is_ok())
    }

    /// Checks the members' exits and logs and, if the cluster has recovered, compares their digests.
    pub(super) async fn check_members(&mut self, recovered: bool) -> Result<(), Error> {
        if recovered {
            self.harness.final_checks(&mut self.summary).await?;
        } else {
            self.harness.cluster.complaints().into_iter().for_each(|complaint| self.summary.finding(complaint));
        }
        recovery::check_exits(self);
        Ok(())
    }

    /// Compares the recorded creates with each member's list of templates. `other` are the name prefixes of other workloads.
    pub(super) async fn check_creates(&mut self, recovered: bool, other: &[&str]) -> Result<(), Error> {
        let members = self.harness.api_client.roster().all();
        let mut lists = BTreeMap::new();
        for (member, list) in members.iter().zip(join_all(members.iter().map(|member| baymodel::list(member, None))).await) {
            match list {
                Ok(mut list) => {
                    list.retain(|one| !one.name.starts_with(UNRECORDED) && !other.iter().any(|prefix| one.name.starts_with(prefix)));
                    lists.insert(member.name.to_string(), list);
                }
                Err(error) if recovered => return Err(error),
                // The failed recovery is a finding already; the other members' lists can still show lost writes.
                Err(_) => {}
            }
        }
        let events = self.harness.recorder.finish()?;
        let report = sets::check(&operation::pair(&events), &lists);
        self.summary.findings(&report.findings, &events);
        let mut table = Table::new("creates", &["acknowledged", "refused", "unknown", "lost", "duplicated"]);
        table.row(&[report.acknowledged, report.refused, report.unknown, report.lost, report.twice].map(|count| count.to_string()));
        self.summary.table(table);
        self.summary.coverage("creates", Coverage::default().with("acknowledged creates", report.acknowledged as u64, 10));
        Ok(())
    }

    pub(super) fn timeline(&self) -> Timeline {
        let operations = operation::pair(&self.harness.recorder.since(0));
        Timeline { faults: self.injector.faults().to_vec(), exits: self.injector.exits().to_vec(), operations }
    }
}
