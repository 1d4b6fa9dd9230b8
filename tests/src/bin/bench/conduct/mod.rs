//! Measures the conductor: how many clusters a Raft group keeps polled, on a Docker Engine that responds at once.

pub(crate) mod capacity;
mod engine;
pub(crate) mod fleet;
mod quota;

use std::{
    ops::Range,
    path::Path,
    time::{Duration, Instant},
};

use engine::{Engine, Window};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::{
    Peer as _, Result,
    jeroboam::{Cluster, Settings, TOKEN},
    usage,
};

/// Concurrent create requests.
const CREATORS: usize = 64;
/// The time limit for the clusters of one [`Group::grow`] to be polled once.
const GROW_TIMEOUT: Duration = Duration::from_secs(1800);
/// A poll is due between one and 1.2 intervals after the last, and late after this much more.
const TOLERANCE: Duration = Duration::from_millis(500);

/// A Raft group with its clusters.
struct Group {
    members: Cluster,
    engine: Engine,
    interval: Duration,
    clusters: usize,
    template: Value,
    http: reqwest::Client,
    runtime: Runtime,
    _directory: TempDir,
}

/// The polls of some intervals, and their cost.
struct Observed {
    window: Window,
    seconds: f64,
    /// Each member's CPU time, in cores.
    cores: Vec<f64>,
}

impl Group {
    /// Starts a member in each of these slots, which select the ports.
    fn start(given: Option<&Path>, slots: Range<u16>, interval: Duration) -> Result<Self> {
        let (directory, engine) = (tempfile::tempdir()?, Engine::start()?);
        let set = vec![
            format!("drivers.docker.endpoint=tcp://{}", engine.address),
            format!("conductor.poll_min={}ms", interval.as_millis()),
            format!("conductor.poll_max={}ms", interval.as_millis()),
            "conductor.health_timeout=10m".to_owned(),
            "api.default_quota=1000000".to_owned(),
        ];
        let ports = slots.map(|slot| 24511 + 10 * slot).collect();
        let members = Cluster::start(given, directory.path(), Settings { ports, set, ..Settings::default() })?;
        members.wait_for_voters()?;
        let http = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(60)).build()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mut group = Self { members, engine, interval, clusters: 0, template: Value::Null, http, runtime, _directory: directory };
        let template = json!({"name": "bench", "coe": "swarm", "image_id": "fedora", "driver": "local", "tls_disabled": true});
        group.template = group.runtime.block_on(group.create(0, "clustertemplates", &template))?["uuid"].clone();
        Ok(group)
    }

    /// Creates an object through a member that depends on `number`. Repeats the request while the group is overloaded.
    async fn create(&self, number: usize, collection: &str, body: &Value) -> Result<Value> {
        let url = format!("http://{}/v1/{collection}", self.members.endpoint(number % self.members.size()));
        for _ in 0..100 {
            let request = self.http.post(&url).header("x-auth-token", TOKEN).header("idempotency-key", format!("{collection}-{number}"));
            // The member may have closed this connection while it was idle.
            let Ok(response) = request.json(body).send().await else { continue };
            match response.status().as_u16() {
                200..300 => return Ok(response.json().await?),
                503 => tokio::time::sleep(Duration::from_millis(200)).await,
                status => return Err(format!("POST {url}: {status} {}", response.text().await?).into()),
            }
        }
        Err(format!("POST {url} keeps failing").into())
    }

    /// Creates clusters up to this number, and waits until each is complete and has been polled.
    fn grow(&mut self, clusters: usize) -> Result<()> {
        let create = async |number: usize| {
            self.create(number, "clusters", &json!({"name": format!("c{number}"), "cluster_template_id": self.template})).await.map(drop)
        };
        self.runtime.block_on(stream::iter(self.clusters..clusters).map(create).buffer_unordered(CREATORS).try_collect::<()>())?;
        self.clusters = clusters;
        wait_until("every cluster is polled", GROW_TIMEOUT, || self.engine.polled() >= clusters)
    }

    /// Runs `work`, and returns each member's CPU time meanwhile, in seconds.
    fn cpu_of(pids: &[u32], work: impl FnOnce() -> Result<()>) -> Result<Vec<f64>> {
        let read = || pids.iter().map(|pid| usage::cpu_us(&[*pid])).collect::<Result<Vec<u64>>>();
        let before = read()?;
        work()?;
        Ok(read()?.into_iter().zip(before).map(|(after, before)| (after - before) as f64 / 1e6).collect())
    }

    /// Returns the longest time between two polls of a cluster that counts as on time.
    fn gap_limit(&self) -> Duration {
        self.interval.mul_f64(1.2) + TOLERANCE
    }

    /// Watches the polls of all groups at once, for this many of their longest gaps.
    fn observe(groups: &[Self], gaps: u32) -> Result<Vec<Observed>> {
        let length = groups.iter().map(Self::gap_limit).max().unwrap_or_default() * gaps;
        let pids: Vec<u32> = groups.iter().flat_map(|group| group.members.pids()).collect();
        groups.iter().for_each(|group| group.engine.begin_window());
        let cpu = Self::cpu_of(&pids, || {
            crate::pause(length);
            Ok(())
        })?;
        let seconds = length.as_secs_f64();
        let mut cores = cpu.into_iter().map(|cpu| cpu / seconds);
        let observed = |group: &Self| Observed {
            window: group.engine.window(group.gap_limit()),
            seconds,
            cores: cores.by_ref().take(group.members.size()).collect(),
        };
        Ok(groups.iter().map(observed).collect())
    }
}

/// Returns the leader's value, and the mean of the others.
fn leader_and_others(values: &[f64], leader: usize) -> (f64, f64) {
    let own = values.get(leader).copied().unwrap_or_default();
    (own, (values.iter().sum::<f64>() - own) / values.len().saturating_sub(1).max(1) as f64)
}

fn wait_until(what: &str, limit: Duration, done: impl Fn() -> bool) -> Result<()> {
    let end = Instant::now() + limit;
    while !done() {
        if Instant::now() > end {
            return Err(format!("timed out waiting until {what}").into());
        }
        crate::pause(Duration::from_millis(200));
    }
    Ok(())
}
