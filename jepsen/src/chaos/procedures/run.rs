//! One case: its hosts, and its way through the steps.

use std::{collections::BTreeMap, fs::File, io::Write, net::Ipv4Addr};

use tokio::time::Instant;

use super::{
    Campaign, LIMIT, Outcome,
    case::{Case, Moment},
    clients::Clients,
    interrupt::{Interrupter, Timing},
    step::{Host, Step},
};
use crate::{
    Error,
    backend::{Backend, Journal, Script},
    chaos::Harness,
    cluster::{Member, Placement},
    process::free_port,
    testbed::{ShimControl, ShimField},
};

/// Shorter waits, because there are hundreds of cases.
const TUNING: [(&str, &str); 5] = [
    ("cluster.bootstrap_wait", "100ms"),
    ("secrets.key_reload", "200ms"),
    ("conductor.lease", "2s"),
    ("conductor.margin", "500ms"),
    ("api.default_quota", "1000000"),
];
/// Added to each fsync of the interrupted step, so that a kill falls between its durable changes rather than
/// into a program's start.
const SYNC_DELAY_MS: i64 = 30;

pub(super) struct Run<'a> {
    pub(super) campaign: &'a Campaign,
    pub(super) harness: Harness,
    pub(super) clients: Clients,
    pub(super) interrupter: Interrupter,
    /// The number of each host's latest member.
    pub(super) numbers: BTreeMap<Host, u64>,
    /// A join token that is in no configuration yet.
    pub(super) invited: Option<String>,
    /// The group's ID after a recovery or a restore.
    pub(super) group: Option<String>,
    pub(super) shim: ShimControl,
    /// Every host uses these at a loopback address of its own.
    ports: [u16; 2],
    log: File,
    started: Instant,
    _backend: Backend,
}

impl<'a> Run<'a> {
    /// Prepares a directory with a peer CA. The steps start the members.
    pub(super) async fn start(campaign: &'a Campaign, name: &str) -> Result<Self, Error> {
        let backend = (Script::default(), Journal::of_changes());
        let (mut harness, _backend) =
            Harness::with_backend(&campaign.options, name, 0, &TUNING, backend).await?;
        harness.api_client = harness.api_client.with_attempt(LIMIT / 6).with_retry_limit(LIMIT);
        let log = harness.directory.join("operator.log");
        Ok(Self {
            campaign,
            clients: Clients::default(),
            interrupter: Interrupter::default(),
            numbers: BTreeMap::from([(1, 1)]),
            invited: None,
            group: None,
            shim: ShimControl::create(harness.directory.join("shim"))?,
            ports: [free_port()?, free_port()?],
            log: File::create(&log).map_err(Error::file("create", &log))?,
            started: Instant::now(),
            harness,
            _backend,
        })
    }

    /// Performs the procedure and checks the result. `expected` is the duration of the interrupted step.
    pub(super) async fn execute(
        mut self,
        case: Case<'_>,
        expected: Timing,
        outcome: &mut Outcome,
    ) -> Result<(), Error> {
        self.perform(&case.procedure.before).await?;
        for (index, step) in case.procedure.steps.iter().enumerate() {
            let here = case.interruption.filter(|(at, ..)| *at == index);
            self.shim.set(
                ShimField::SyncDelay,
                if here.is_some() || case.interruption.is_none() { SYNC_DELAY_MS } else { 0 },
            )?;
            self.interrupter = Interrupter::default();
            if let Some((_, Moment::During, victim)) = here {
                self.schedule_kill(victim, step.host, expected).await?;
            }
            let result = self.perform(&[*step]).await;
            let Interrupter { spent, has_killed, .. } = std::mem::take(&mut self.interrupter);
            outcome.interrupted |= has_killed;
            result?;
            outcome.timings.push(spent);
            if let Some((_, Moment::After, victim)) = here {
                let victims = self.victims(victim, step.host).await?;
                outcome.interrupted = self.kill_and_restart(&victims).await?;
            }
        }
        self.shim.set(ShimField::SyncDelay, 0)?;
        self.perform(&case.procedure.after).await?;
        self.check(case.procedure, &mut outcome.summary).await?;
        self.harness.cluster.kill_all().await
    }

    async fn perform(&mut self, steps: &[Step]) -> Result<(), Error> {
        for Step { name, host, actions } in steps {
            for action in *actions {
                self.until_done(&format!("{name}-{host}: {action:?}"), async |run| {
                    Box::pin(run.attempt(*action, *host)).await
                })
                .await?;
            }
        }
        Ok(())
    }

    /// Repeats an attempt while it fails with [`Error::Program`]. A member that exits by itself ends the
    /// case.
    pub(super) async fn until_done(
        &mut self,
        what: &str,
        attempt: impl AsyncFn(&mut Self) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.note(what)?;
        let started = Instant::now();
        let mut last = String::new();
        while started.elapsed() < LIMIT {
            for member in self.harness.cluster.members() {
                member
                    .program
                    .unexpected_exit()
                    .map_or(Ok(()), |status| Err(member.program.ended(status)))?;
            }
            match attempt(self).await {
                Err(Error::Program { reason, .. }) if reason == last => {}
                Err(Error::Program { reason, .. }) => {
                    self.note(&format!("  {reason}"))?;
                    last = reason;
                }
                result => return result,
            }
            self.pause(started.elapsed()).await?;
        }
        Err(Error::late(format!("{what} ({})", last.replace('\n', " ")), LIMIT))
    }

    pub(super) fn note(&mut self, line: &str) -> Result<(), Error> {
        writeln!(self.log, "{:7.3} {line}", self.started.elapsed().as_secs_f64())
            .map_err(Error::file("write", "operator.log"))
    }

    pub(super) fn number(&self, host: Host) -> u64 {
        self.numbers.get(&host).copied().unwrap_or(0)
    }

    pub(super) fn name(&self, host: Host) -> String {
        format!("n{}", self.number(host))
    }

    pub(super) fn member(&mut self, host: Host) -> Result<&mut Member, Error> {
        let name = self.name(host);
        self.harness.cluster.member(&name)
    }

    pub(super) fn running(&mut self) -> Vec<String> {
        let members = self.harness.cluster.members().iter_mut();
        members
            .filter_map(|member| member.program.is_running().then(|| member.endpoint.name.to_string()))
            .collect()
    }

    pub(super) fn placement(&self, host: Host) -> Placement {
        Placement {
            address: Ipv4Addr::new(127, 0, 0, host),
            ports: self.ports,
            launcher: Vec::new(),
            environment: self.shim.environment(&self.campaign.shim),
            data: self.harness.directory.join(format!("host{host}/data")),
        }
    }
}

/// Fails an attempt of [`Run::until_done`] unless the condition holds.
pub(super) fn require(holds: bool, otherwise: impl Into<String>) -> Result<(), Error> {
    if holds { Ok(()) } else { Err(failure(otherwise)) }
}

/// Returns an error after which [`Run::until_done`] tries again.
pub(super) fn failure(reason: impl Into<String>) -> Error {
    Error::Program { program: "jeroboam".to_owned(), reason: reason.into() }
}
