//! The setup and the final checks that all campaigns share.

use std::{
    collections::BTreeMap,
    ops::Range,
    path::PathBuf,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use crate::{
    Clock, Error, RandomSource, Wait,
    backend::{Backend, Journal, Script},
    check::{Finding, replicas},
    cluster::{Cluster, Settings},
    history::Recorder,
    nemesis::Fault,
    process::Balancer,
    report::Summary,
    rest::{Answer, ApiClient, Endpoint, Reply, Request, admin, bay, baymodel},
};

/// The options of a campaign.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Options {
    /// The product's binary.
    pub binary: PathBuf,
    /// The random seed.
    pub seed: u64,
    /// The parent directory of all runs.
    #[serde(rename = "folder")]
    pub directory: PathBuf,
    /// Keys of the product's configuration for every campaign.
    pub tuning: BTreeMap<String, String>,
    /// Whether a missed target makes the verdict false.
    pub targets: bool,
    /// Whether the directory of a run that passed is kept.
    pub keep: bool,
    /// The image of the containers.
    pub image: String,
    /// An administrator's token, where `tuning` names a Keystone.
    pub token: Option<String>,
    /// The most creates that a stream at a fixed rate keeps in flight; `None` for an open loop.
    #[serde(default)]
    pub backpressure: Option<usize>,
}

/// The members, history and client of one run.
#[derive(Debug)]
pub struct Harness {
    /// The members.
    pub cluster: Cluster,
    /// The history.
    pub recorder: Arc<Recorder>,
    /// The run's random source.
    pub rng: RandomSource,
    /// A client over all members.
    pub api_client: ApiClient,
    /// The run's directory, for histories, logs and data.
    pub directory: PathBuf,
    /// The names of the templates that the campaign needs itself.
    pub(super) templates: Vec<String>,
    /// As in [`Options`].
    pub(super) backpressure: Option<usize>,
}

/// The limit of one attempt of a patient client.
const ATTEMPT: Duration = Duration::from_secs(2);
/// Time limit for one request, including retries.
const RETRY_LIMIT: Duration = Duration::from_secs(15);
/// Time limit for the members to converge at the end.
const SETTLE_LIMIT: Duration = Duration::from_secs(60);
/// Time limit for a bay to get an owner.
const UNOWNED: Duration = Duration::from_secs(10);

impl ApiClient {
    /// Sends a valid request and returns the response. A refusal or a timeout is recorded as a violation.
    pub(super) async fn expect_success(&self, request: &Request, summary: &mut Summary) -> Option<Reply> {
        let wrong = match self.send(request).await {
            Answer::Done(reply) => return Some(reply),
            Answer::Refused(reply) => format!("was refused: {} {}", reply.status, reply.body),
            Answer::Unknown(why) => format!("got no response within {} s: {why}", self.retry_limit.as_secs()),
        };
        summary.finding(format!("{} {} {wrong}", request.method, request.path));
        None
    }

    /// Like [`Self::expect_success`], for a create. Returns the uuid.
    pub(super) async fn expect_created(&self, request: &Request, summary: &mut Summary) -> Option<String> {
        baymodel::uuid(&self.expect_success(request, summary).await?).map(str::to_owned)
    }
}

impl Options {
    /// Describes `size` members in a directory called `name`. The keys of these options override `tuning`.
    pub fn members(&self, name: &str, size: usize, tuning: &[(&str, &str)]) -> Settings {
        let tuning = tuning
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .chain(self.tuning.clone())
            .collect();
        let binary = self.binary.clone();
        let directory = self.directory.join(name);
        let token = self.token.clone();
        Settings { binary, directory, size, tuning, token, ..Settings::default() }
    }

    /// Returns the lease duration configured for this campaign. The default is 5 s.
    pub fn lease(&self) -> Duration {
        let text = self.tuning.get("conductor.lease").map_or("5s", String::as_str);
        let number = |suffix| text.strip_suffix(suffix).and_then(|number| number.parse().ok());
        match (number("ms"), number("s")) {
            (Some(millis), _) => Duration::from_millis(millis),
            (None, Some(seconds)) => Duration::from_secs(seconds),
            (None, None) => Duration::from_secs(5),
        }
    }
}

/// Starts a scripted backend and returns it with its clock.
async fn scripted(
    options: &Options,
    name: &str,
    script: Script,
    journal: Journal,
) -> Result<(Clock, Backend), Error> {
    let clock = Clock::start();
    let rng = RandomSource::seeded(options.seed).fork(name).fork("backend");
    Ok((clock, Backend::start(clock, rng, script, journal).await?))
}

impl Harness {
    /// Starts `size` members in a directory called `name`.
    pub async fn set(
        options: &Options,
        name: &str,
        size: usize,
        tuning: &[(&str, &str)],
    ) -> Result<Self, Error> {
        Self::start(Clock::start(), options, name, options.members(name, size, tuning)).await
    }

    /// Like [`Self::set`], with a scripted backend instead of a Docker Engine. Backend and history share one
    /// clock.
    pub async fn with_backend(
        options: &Options,
        name: &str,
        size: usize,
        tuning: &[(&str, &str)],
        (script, journal): (Script, Journal),
    ) -> Result<(Self, Backend), Error> {
        let (clock, backend) = scripted(options, name, script, journal).await?;
        let endpoint = backend.endpoint();
        let mut tuning = tuning.to_vec();
        tuning.push(("drivers.docker.endpoint", &endpoint));
        Ok((Self::start(clock, options, name, options.members(name, size, &tuning)).await?, backend))
    }

    /// Like [`Self::with_backend`], plus a scripted cloud for the `heat` driver.
    pub async fn with_cloud(
        options: &Options,
        name: &str,
        size: usize,
        tuning: &[(&str, &str)],
        (script, journal): (Script, Journal),
    ) -> Result<(Self, Backend), Error> {
        let (clock, backend) = scripted(options, name, script, journal).await?;
        let settings = backend.member_settings(&options.directory.join(name))?;
        let used = settings
            .iter()
            .filter(|(key, _)| key.starts_with("drivers.docker.") || key.starts_with("drivers.heat."));
        let tuning: Vec<_> =
            tuning.iter().copied().chain(used.map(|(key, value)| (key.as_str(), value.as_str()))).collect();
        Ok((Self::start(clock, options, name, options.members(name, size, &tuning)).await?, backend))
    }

    /// Starts the members of [`Options::members`], which the caller may have changed.
    pub async fn start(
        clock: Clock,
        options: &Options,
        name: &str,
        settings: Settings,
    ) -> Result<Self, Error> {
        let directory = settings.directory.clone();
        let cluster = Cluster::start(settings).await?;
        let recorder = Arc::new(Recorder::create(&directory, clock)?);
        let rng = RandomSource::seeded(options.seed).fork(name);
        let api_client = ApiClient::new(cluster.roster(), ATTEMPT, RETRY_LIMIT);
        Ok(Self {
            cluster,
            recorder,
            rng,
            api_client,
            directory,
            templates: Vec::new(),
            backpressure: options.backpressure,
        })
    }

    /// Creates a template for the campaign's own use, and returns its uuid.
    pub(super) async fn create_template(&mut self, name: &str) -> Result<String, Error> {
        self.templates.push(name.to_owned());
        self.api_client.create(&baymodel::create(name, 0, self.rng.key())).await
    }

    /// Creates a bay and returns its uuid, without waiting for its completion.
    pub(super) async fn create_bay(&mut self, name: &str, template: &str) -> Result<String, Error> {
        self.api_client.create(&bay::create(name, template, self.rng.key())).await
    }

    /// Starts the load balancer in front of the members, and waits until it serves.
    pub(super) async fn start_balancer(&mut self) -> Result<(Balancer, Endpoint), Error> {
        let members: Vec<String> =
            self.cluster.members().iter().map(|member| member.address.clone()).collect();
        let balancer = Balancer::start(&self.directory, &members)?;
        let front = Endpoint::new("haproxy", balancer.url(), self.cluster.token())?;
        let serves = async || Ok(front.ask(&Request::get("/v1/baymodels?limit=1"), ATTEMPT).await.is_ok());
        if !Wait::every_ms(100, Duration::from_secs(20)).holds(serves).await? {
            return Err(Error::Setup(
                "HAProxy was not ready within 20 s; check that it is installed".to_owned(),
            ));
        }
        Ok((balancer, front))
    }

    /// Chooses a killed member's downtime in milliseconds: within its lease half of the time, otherwise until
    /// after the takeover.
    pub(super) fn downtime(&mut self, within_lease: Range<u64>, after_takeover: Range<u64>) -> Duration {
        let range = if self.rng.percent(50) { within_lease } else { after_takeover };
        Duration::from_millis(self.rng.between(range.start, range.end))
    }

    /// Kills a member, restarts it after `downtime`, and returns the time of the kill.
    pub(super) async fn kill_for(&mut self, victim: &str, downtime: Duration) -> Result<u64, Error> {
        Fault::Kill.run(&mut self.cluster, victim, &self.recorder, downtime).await
    }

    /// Runs the final checks, also on the scripted backend's journal if there is one, and stops the members.
    pub(super) async fn finish(
        mut self,
        backend: Option<&Backend>,
        mut summary: Summary,
    ) -> Result<Summary, Error> {
        self.final_checks(&mut summary).await?;
        if let Some(backend) = backend {
            super::outside::judge(backend, &self.directory, &mut summary)?;
        }
        self.cluster.stop().await.map(|()| summary)
    }

    /// Waits for the bay's owner and returns its member ID, or `None` if the bay does not exist.
    pub(super) async fn owner(&self, bay: &str) -> Option<u64> {
        let owner = async || {
            Ok(self
                .cluster
                .ownership()
                .await
                .into_iter()
                .find(|row| row.cluster == bay)
                .map(|row| row.member))
        };
        Wait::every_ms(50, UNOWNED).find("an owner", owner).await.ok()
    }

    /// Kills the owner of a bay, and starts it again after its lease is over; whether the bay had another
    /// owner then.
    pub(super) async fn fail_over(&mut self, bay: &str) -> Result<bool, Error> {
        let before = self.owner(bay).await;
        let Some(victim) = before.and_then(|number| self.cluster.name_of(number)) else { return Ok(false) };
        let down = Duration::from_millis(self.rng.between(7000, 8000));
        self.kill_for(&victim, down).await?;
        Ok(self.owner(bay).await != before)
    }

    /// Checks that all members are alive and have converged on equal states, and that no response was a 5xx
    /// other than 503.
    pub async fn final_checks(&mut self, summary: &mut Summary) -> Result<(), Error> {
        for complaint in self.cluster.complaints() {
            summary.finding(complaint);
        }
        if let Err(late) = self.cluster.settled(SETTLE_LIMIT).await {
            summary.finding(format!("liveness: {late}"));
            return Ok(());
        }
        match self.replicas().await {
            Ok(findings) => summary.findings(&findings, &[]),
            Err(late) => summary.finding(format!("liveness: {late}")),
        }
        let tally = self.api_client.tally();
        let broken = tally.broken.load(Ordering::Relaxed);
        if broken > 0 {
            summary.finding(format!("{broken} responses were 5xx other than 503"));
        }
        let [attempts, unreachable, lost, unavailable, throttled] =
            [&tally.attempts, &tally.unreachable, &tally.lost, &tally.unavailable, &tally.throttled]
                .map(|count| count.load(Ordering::Relaxed));
        summary.note(format!(
            "attempts {attempts}, no connection {unreachable}, response lost {lost}, 503 {unavailable}, 429 \
             {throttled}"
        ));
        Ok(())
    }

    /// Compares the members' digests at one index. If they do not converge, the error has each member's last
    /// response.
    pub(super) async fn replicas(&self) -> Result<Vec<Finding>, Error> {
        let members = self.api_client.roster().all();
        let mut states = Vec::new();
        let compare = async || {
            let responses = futures::future::join_all(members.iter().map(admin::replica)).await;
            let describe =
                |replica: &replicas::Replica| format!("{} is at {}", replica.member, replica.applied);
            states = responses
                .iter()
                .map(|response| response.as_ref().map_or_else(Error::to_string, describe))
                .collect();
            Ok(responses
                .into_iter()
                .collect::<Result<Vec<_>, _>>()
                .ok()
                .and_then(|all| replicas::check(&all)))
        };
        let findings = Wait::every_ms(200, SETTLE_LIMIT).last(compare, Option::is_some).await?;
        findings.ok_or_else(|| {
            Error::late(
                format!("the members to converge on one log index ({})", states.join("; ")),
                SETTLE_LIMIT,
            )
        })
    }
}
