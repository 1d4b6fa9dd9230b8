//! A Raft group with its clusters and their backend.

use std::{ops::Range, path::Path, time::Duration};

use fleet::{Cloud, Engine, Polls, Window};
use futures::{StreamExt as _, TryStreamExt as _, future::try_join_all, stream};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::{
    changes::{self, WORKERS},
    tenants::{self, Cluster, Tenants},
    wait_until,
};
use crate::{Peer as _, Result, arguments::Backend, jeroboam, usage};

/// The clusters that are being requested at one time. Those of Kubernetes count until they are complete.
const CREATORS: usize = 64;
/// The time limit for the clusters of one [`Group::grow`] to be polled once.
const GROW_TIMEOUT: Duration = Duration::from_secs(1800);
/// A poll is due between one and 1.2 intervals after the last, and late after this much more.
const TOLERANCE: Duration = Duration::from_millis(500);
/// A kubelet reports an unchanged status every five minutes, which is this many of the default poll interval.
const HEARTBEAT_INTERVALS: u32 = 5;

pub(super) struct Group {
    pub members: jeroboam::Cluster,
    pub clusters: Vec<Cluster>,
    backend: Running,
    interval: Duration,
    /// The body of a request for a cluster.
    request: Value,
    /// The number of changes so far.
    changed: usize,
    pub tenants: Tenants,
    _directory: TempDir,
}

enum Running {
    Docker(Engine),
    Kubernetes(Cloud),
}

/// The polls of some intervals, and their cost.
pub(super) struct Observed {
    pub window: Window,
    pub seconds: f64,
    /// Each member's CPU time, in cores.
    pub cores: Vec<f64>,
    /// How long each failed node took to show in its cluster's health.
    pub delays: Vec<Duration>,
}

/// Whether Kubernetes clusters change while they are observed. Those on Docker never do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Activity {
    Idle,
    Changing,
}

impl Group {
    /// Starts a member in each of these slots, which select the ports.
    pub(super) fn start(
        runtime: &Runtime,
        given: Option<&Path>,
        backend: Backend,
        slots: Range<u16>,
        interval: Duration,
        further: &[String],
    ) -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let ports = Vec::from_iter(slots.map(|slot| 24511 + 10 * slot));
        let endpoints = Vec::from_iter(ports.iter().map(|port| format!("127.0.0.1:{port}")));
        let (backend, mut set, mut template, mut request) = match backend {
            Backend::Docker => {
                let engine = Engine::start()?;
                let set = vec![format!("drivers.docker.endpoint=tcp://{}", engine.address)];
                (
                    Running::Docker(engine),
                    set,
                    json!({"coe": "swarm", "driver": "local", "tls_disabled": true}),
                    json!({}),
                )
            }
            Backend::Kubernetes => {
                let port = ports.first().ok_or("a group needs a member")? + 2;
                let cloud = Cloud::start(endpoints.clone(), port, interval * HEARTBEAT_INTERVALS)?;
                let set = cloud_settings(&cloud, directory.path())?;
                let template = json!({
                    "coe": "kubernetes",
                    "driver": "openstack",
                    "apiserver_port": port,
                    "master_lb_enabled": true,
                    "floating_ip_enabled": false,
                    "labels": {"master_lb_floating_ip_enabled": "true"},
                });
                (Running::Kubernetes(cloud), set, template, json!({"node_count": WORKERS}))
            }
        };
        set.extend(["poll_min", "poll_max"].map(|key| format!("conductor.{key}={}ms", interval.as_millis())));
        set.extend(["conductor.health_timeout=10m", "api.default_quota=1000000"].map(str::to_owned));
        set.extend_from_slice(further);
        let settings =
            jeroboam::Settings { ports, set, tenants: tenants::PROJECTS, ..jeroboam::Settings::default() };
        let members = jeroboam::Cluster::start(given, directory.path(), settings)?;
        let tenants = Tenants::new(endpoints)?;
        members.wait_for_voters()?;
        template["name"] = "bench".into();
        template["image_id"] = "atomic".into();
        template["public"] = true.into();
        request["cluster_template_id"] = runtime.block_on(tenants.create_template(&template))?;
        Ok(Self {
            members,
            clusters: Vec::new(),
            backend,
            interval,
            request,
            changed: 0,
            tenants,
            _directory: directory,
        })
    }

    pub(super) fn polls(&self) -> &Polls {
        match &self.backend {
            Running::Docker(engine) => &engine.polls,
            Running::Kubernetes(cloud) => &cloud.polls,
        }
    }

    pub(super) const fn cloud(&self) -> Option<&Cloud> {
        if let Running::Kubernetes(cloud) = &self.backend { Some(cloud) } else { None }
    }

    /// Creates clusters up to this number, and waits until each is complete and has been polled.
    pub(super) fn grow(&mut self, runtime: &Runtime, clusters: usize) -> Result<()> {
        let create = async |number: usize| -> Result<Cluster> {
            let cluster = self.tenants.create(number, self.request.clone()).await?;
            if self.cloud().is_some() {
                self.tenants.wait_for(&cluster, "status", "CREATE_COMPLETE").await?;
            }
            Ok(cluster)
        };
        let created = stream::iter(self.clusters.len()..clusters)
            .map(create)
            .buffer_unordered(CREATORS)
            .try_collect::<Vec<_>>();
        let created = match self.cloud() {
            Some(cloud) => runtime.block_on(cloud.while_servers_boot(created))?,
            None => runtime.block_on(created)?,
        };
        self.clusters.extend(created);
        wait_until("every cluster is polled", GROW_TIMEOUT, || self.polls().polled() >= clusters)
    }

    /// Fails if the oldest Kubernetes cluster has a warning. Owners retry a check that the fakes do not
    /// serve, which distorts every figure.
    pub(super) fn require_no_warning(&self, runtime: &Runtime) -> Result<()> {
        let Some(oldest) = self.clusters.first().filter(|_| self.cloud().is_some()) else { return Ok(()) };
        let shown = runtime.block_on(self.tenants.wait_for(oldest, "health_status", "HEALTHY"))?;
        let warning = shown["health_status_reason"]
            .as_object()
            .into_iter()
            .flatten()
            // The fake's version is old, and that causes no retry.
            .find(|(key, _)| key.starts_with("warning.") && *key != "warning.version");
        warning.map_or(Ok(()), |(key, text)| {
            Err(format!("the fake cluster {} has {key}: {text}", oldest.id).into())
        })
    }

    /// Returns the longest time between two polls of a cluster that counts as on time.
    pub(super) fn gap_limit(&self) -> Duration {
        self.interval.mul_f64(1.2) + TOLERANCE
    }

    /// Watches the polls of all groups at once, for this many of their longest gaps.
    pub(super) fn observe(
        runtime: &Runtime,
        groups: &mut [Self],
        gaps: u32,
        activity: Activity,
    ) -> Result<Vec<Observed>> {
        let length = groups.iter().map(Self::gap_limit).max().unwrap_or_default() * gaps;
        runtime.block_on(try_join_all(groups.iter_mut().map(|group| group.observe_for(length, activity))))
    }

    async fn observe_for(&mut self, length: Duration, activity: Activity) -> Result<Observed> {
        let mut changed = self.changed;
        let seconds = length.as_secs_f64();
        let pids = self.members.pids();
        let measure = async {
            self.polls().begin_window();
            let before = usage::cpu_seconds(&pids)?;
            tokio::time::sleep(length).await;
            let cores = usage::cpu_seconds(&pids)?
                .into_iter()
                .zip(before)
                .map(|(after, before)| (after - before) / seconds);
            Result::Ok((self.polls().window(self.gap_limit()), cores.collect()))
        };
        let change = async {
            let Some(cloud) = self.cloud().filter(|_| activity == Activity::Changing) else {
                return Ok(Vec::new());
            };
            let clusters = (&self.clusters[..], &mut changed);
            cloud
                .while_servers_boot(changes::run((&self.tenants, cloud), clusters, length, self.interval))
                .await
        };
        let ((window, cores), delays) = tokio::try_join!(measure, change)?;
        self.changed = changed;
        Ok(Observed { window, seconds, cores, delays })
    }
}

fn cloud_settings(cloud: &Cloud, directory: &Path) -> Result<Vec<String>> {
    let password = directory.join("password");
    std::fs::write(&password, testkit::backend::cloud::PASSWORD)?;
    let keys = [
        ("auth_url", cloud.auth_url()),
        ("user", fleet::USER.to_owned()),
        ("password_file", password.display().to_string()),
        ("project", fleet::OWN_PROJECT.to_owned()),
        // The cloud's servers ignore this address, and call the members without TLS.
        ("api_url", "https://127.0.0.1:1".to_owned()),
        ("api_cidr", "127.0.0.0/8".to_owned()),
        // The default protects a real cloud, and would make creating the clusters take hours.
        ("requests_per_second", "10000".to_owned()),
    ];
    // Watches get the file descriptors that the limit of clients' connections leaves.
    let others = ["drivers.docker.endpoint=", "api.connections=1000", "api.connections_per_source=1000"]
        .map(str::to_owned);
    Ok(keys.iter().map(|(key, value)| format!("drivers.openstack.{key}={value}")).chain(others).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The fakes must follow the product, and the benchmarks run too rarely to show when they do not.
    #[test]
    fn a_member_creates_a_cluster_on_the_fakes_and_sees_its_node_fail() {
        // A test binary is some directories below the programs.
        let own = std::env::current_exe().unwrap();
        let mut programs = own.ancestors().take(6).map(|directory| directory.join("jeroboam"));
        let Some(program) = programs.find(|path| path.is_file()) else {
            return println!("SKIPPED: the program jeroboam has not been built; `make test` runs it");
        };
        let runtime = crate::runtime().unwrap();
        let interval = Duration::from_secs(1);
        // Its ports are above those of the test kit and of a running benchmark.
        let slots = 800..801;
        let mut group =
            Group::start(&runtime, Some(&program), Backend::Kubernetes, slots, interval, &[]).unwrap();
        group.grow(&runtime, 1).unwrap();
        group.require_no_warning(&runtime).unwrap();
        let observed = runtime.block_on(group.observe_for(interval, Activity::Changing)).unwrap();
        assert_eq!(observed.delays.len(), 1);
    }
}
