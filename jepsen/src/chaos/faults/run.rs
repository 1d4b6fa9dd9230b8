//! The state of one run on a testbed, and the steps that all runs share.

use std::{fs, sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};

use super::{quorum_loss::MajorityFault, recovery};
use crate::{
    Clock, Error, RandomSource,
    backend::{Backend, Journal, Script},
    chaos::{Harness, Options},
    check::{health::PermittedLoss, operation},
    cluster::{Joins, Settings},
    history::Recorder,
    nemesis::{
        injector::{FaultId, Injector},
        spec::FaultSpec,
    },
    report::{
        Summary,
        html::{Losses, Timeline},
    },
    rest::{Answer, ApiClient, Endpoint, Roster, baymodel},
    testbed::{GATEWAY, Storage, Testbed},
    workload::{
        Load,
        creates::{self, Creates},
        health::HealthSampler,
    },
};

/// The names of templates that are not part of the recorded creates begin with this.
pub(super) const UNRECORDED: &str = "unrecorded-";
/// The limit for members that already serve to reach the same log index.
const CATCH_UP: Duration = Duration::from_secs(15);
const ELECTION: Duration = Duration::from_secs(20);
const TRANSFER_RETRY: Duration = Duration::from_millis(100);
/// Lets a member reload a changed certificate while a short fault lasts.
pub(super) const QUICK_RELOAD: (&str, &str) = ("peer.tls_reload", "200ms");
/// The memory of each member in a run with a memory flood.
pub(super) const MEMORY_CAP: u64 = 1 << 30;

/// The cluster that a run needs.
#[derive(Clone, Debug)]
pub(super) struct RunSettings {
    pub(super) members: usize,
    pub(super) storage: Storage,
    pub(super) memory_cap: Option<u64>,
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
    /// The history with the creates of templates. Usually that is the harness's.
    pub(super) creates: Arc<Recorder>,
    pub(super) health: HealthSampler,
    /// Set while a data fault on a majority entitles the operator to run `recover`.
    pub(super) majority_fault: Option<MajorityFault>,
    pub(super) permitted_losses: Vec<PermittedLoss>,
    /// The permitted losses that occurred.
    pub(super) losses: Losses,
}

impl FaultRun {
    pub(super) async fn start(options: &Options, name: &str, settings: RunSettings) -> Result<Self, Error> {
        let clock = Clock::start();
        let mut testbed =
            Testbed::create(&options.directory.join(name), settings.storage, settings.memory_cap).await?;
        let mut hosts = Vec::new();
        for _ in 0..settings.members {
            hosts.push(testbed.add_host(0).await?);
        }
        // Every run has the scripted backend: by default a member would use the Docker Engine of the real
        // host.
        let rng = RandomSource::seeded(options.seed).fork("backend");
        let backend = Backend::start_on(GATEWAY, clock, rng, Script::default(), Journal::default()).await?;
        let endpoint = backend.endpoint();
        let mut tuning: Vec<(&str, &str)> = settings.tuning;
        tuning.push(("drivers.docker.endpoint", &endpoint));
        let members =
            Settings { placements: hosts.into(), ..options.members(name, settings.members, &tuning) };
        let harness = Harness::start(clock, options, name, members).await?;
        let injector = Injector::new(testbed, Arc::clone(&harness.recorder));
        Ok(Self {
            creates: Arc::clone(&harness.recorder),
            health: HealthSampler::new(harness.cluster.console(), clock),
            harness,
            injector,
            backend,
            summary: Summary::default(),
            targets: options.targets,
            majority_fault: None,
            permitted_losses: Vec::new(),
            losses: Losses::default(),
        })
    }

    /// Records the creates of templates in a history of their own, for a workload that records other creates.
    pub(super) fn separate_creates(&mut self) -> Result<(), Error> {
        let directory = self.harness.directory.join("creates");
        fs::create_dir(&directory).map_err(Error::file("create", &directory))?;
        self.creates = Arc::new(Recorder::create(&directory, self.harness.recorder.clock())?);
        Ok(())
    }

    /// The time on the history's clock.
    pub(super) fn now(&self) -> u64 {
        self.harness.recorder.clock().now()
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

    /// A member's number as an argument of a command.
    pub(super) fn number(&mut self, member: &str) -> Result<String, Error> {
        Ok(self.harness.cluster.member(member)?.number.to_string())
    }

    pub(super) async fn leader(&self) -> Result<String, Error> {
        self.harness.cluster.leader(ELECTION).await
    }

    /// Joins a member on a new host whose clock is `skew` seconds ahead. Returns its name.
    pub(super) async fn add_member(&mut self, joins: Joins, skew: i64) -> Result<String, Error> {
        self.harness.cluster.place_next(self.injector.testbed.add_host(skew).await?);
        let name = self.harness.cluster.add(joins).await?;
        self.record_skew(&name, skew).await?;
        Ok(name)
    }

    /// Turns the clock offset of a new host into a fault, so that it is reported and healed like any other.
    pub(super) async fn record_skew(&mut self, member: &str, skew: i64) -> Result<(), Error> {
        if skew == 0 { Ok(()) } else { self.begin_on(FaultSpec::ClockJump(skew), member).await.map(drop) }
    }

    /// Makes a member the leader. A transfer can fail on a busy machine, so it is repeated.
    pub(super) async fn transfer_leadership(&mut self, to: &str) -> Result<(), Error> {
        let number = self.number(to)?;
        let started = Instant::now();
        while self.leader().await? != to {
            let outcome = self.harness.cluster.tell(to, &["member", "transfer-leader", &number]).await;
            if started.elapsed() > ELECTION {
                outcome?;
                return Err(Error::late(format!("{to} to take the leadership"), ELECTION));
            }
            sleep(TRANSFER_RETRY).await;
        }
        Ok(())
    }

    /// The leader and the two followers of a cluster of three.
    pub(super) async fn roles(&self) -> Result<[String; 3], Error> {
        let leader = self.leader().await?;
        let mut names = self.harness.cluster.names();
        names.sort_by_key(|name| *name != leader);
        names.try_into().map_err(|names| Error::Setup(format!("expected three members, found {names:?}")))
    }

    /// Starts a recorded stream of creates through all members.
    pub(super) fn start_creates(&self, prefix: &str, per_second: u64) -> Load {
        let mut load = Load::default();
        let creates = Creates::new(self.harness.api_client.clone(), Arc::clone(&self.creates));
        creates.run(&mut load, prefix, per_second, self.harness.rng.fork(prefix));
        load
    }

    /// Makes recorded creates one after the other, with retries, through these members only. All must be
    /// acknowledged.
    pub(super) async fn create_through(
        &mut self,
        members: &[impl AsRef<str>],
        prefix: &str,
        count: u64,
    ) -> Result<(), Error> {
        let roster = Roster::of(
            members.iter().map(|member| self.endpoint(member.as_ref())).collect::<Result<_, _>>()?,
        );
        let client =
            ApiClient::new(roster, self.harness.api_client.attempt, self.harness.api_client.retry_limit);
        for name in (0..count).map(|number| format!("{prefix}-{number}")) {
            let begin = creates::invoke(&self.creates, &name);
            let answer = client.send(&baymodel::create(&name, 0, self.harness.rng.key())).await;
            self.creates.record(creates::completed(begin, answer.clone()));
            match answer {
                Answer::Done(_) => {}
                Answer::Refused(reply) => {
                    return Err(Error::Setup(format!("the create of {name} was refused: {}", reply.body)));
                }
                Answer::Unknown(why) => {
                    return Err(Error::late(format!("the create of {name} ({why})"), client.retry_limit));
                }
            }
        }
        Ok(())
    }

    /// Samples the members' health until the returned load is dropped.
    pub(super) fn watch_health(&self) -> Load {
        let mut load = Load::default();
        self.health.run(&mut load, self.harness.api_client.roster().clone());
        load
    }

    /// Lets the clients finish their requests in flight.
    pub(super) async fn stop_clients(load: Load) -> Result<(), Error> {
        if load.stop().await { Ok(()) } else { Err(Error::Setup("a client task panicked".to_owned())) }
    }

    /// Heals all faults, and waits until all members serve and have caught up. Returns whether they did; if
    /// not, that is a finding.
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
            self.harness
                .cluster
                .complaints()
                .into_iter()
                .for_each(|complaint| self.summary.finding(complaint));
        }
        recovery::check_exits(self);
        Ok(())
    }

    pub(super) fn timeline(&self) -> Timeline {
        let mut operations = operation::pair(&self.harness.recorder.since(0));
        if !Arc::ptr_eq(&self.creates, &self.harness.recorder) {
            operations.extend(operation::pair(&self.creates.since(0)));
        }
        Timeline {
            faults: self.injector.faults().to_vec(),
            exits: self.injector.exits().to_vec(),
            operations,
        }
    }
}
