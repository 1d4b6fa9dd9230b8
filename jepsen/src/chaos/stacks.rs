//! Runs clusters and their nodes on the scripted Heat while their owners are killed repeatedly.
//!
//! Stack actions are asynchronous: one that a dead owner started continues, and the successor must find it,
//! wait for it and resume. The cloud's state must show one stack per cluster over the whole run, exactly the
//! named nodes removed, never more nodes unavailable than allowed, and each failed node replaced once.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{Harness, Options, churn::Sampler, outside};
use crate::{
    Error,
    backend::{Backend, Journal, Script, cloud},
    check::coverage::Coverage,
    report::{Summary, Table},
    rest::{Answer, ApiClient, Request, baymodel, cluster},
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Number of clusters
    #[arg(long, default_value_t = 12)]
    pub clusters: usize,
    /// Kills of the busiest owner per phase
    #[arg(long, default_value_t = 3)]
    pub kills: u64,
}

/// Workers of each cluster in the beginning.
const WORKERS: usize = 5;
/// Workers that are removed by name.
const NAMED: usize = 3;
/// The maximum number of unavailable nodes.
const BATCH: usize = 1;
/// Time limit for one request, including retries.
const RETRY_LIMIT: Duration = Duration::from_secs(60);
/// Time limit for one phase.
const SETTLE_LIMIT: Duration = Duration::from_secs(240);

/// A cluster, and its workers before a phase, by the ids of their servers.
type Before = BTreeMap<String, BTreeSet<String>>;

struct Run<'a> {
    harness: &'a mut Harness,
    backend: &'a Backend,
    api_client: ApiClient,
    clusters: Vec<String>,
    plan: Plan,
    kills: u64,
    table: Table,
}

/// Runs it.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    let script = Script {
        change: (Duration::from_millis(5), Duration::from_millis(100)),
        lost: 5,
        stack: (Duration::from_millis(1500), Duration::from_millis(4000)),
        ..Script::default()
    };
    let tuning =
        [("api.default_quota", "1000000"), ("conductor.look_min", "1s"), ("conductor.look_max", "4s")];
    let (mut harness, backend) =
        Harness::with_cloud(options, "stacks", 3, &tuning, (script, Journal::default())).await?;
    let title = format!(
        "{} clusters of {WORKERS} workers; the busiest owner is killed {} times in each phase",
        plan.clusters, plan.kills
    );
    let table = Table::new(&title, &["phase", "complete", "correct", "max unavailable", "took, ms"]);
    let api_client = harness.api_client.with_retry_limit(RETRY_LIMIT);
    let mut seen = Sampler::start(&harness);
    let mut run = Run {
        harness: &mut harness,
        backend: &backend,
        api_client,
        clusters: Vec::new(),
        plan,
        kills: 0,
        table,
    };
    let mut summary = Summary::default();
    run.create(&mut summary).await?;
    run.resize(&mut summary).await?;
    run.upgrade(&mut summary).await?;
    run.heal(&mut summary).await?;
    run.groups(&mut summary).await?;
    run.delete(&mut summary).await?;
    let kills = run.kills;
    let statuses = seen.stop().await;
    summary.table(run.table);
    summary.findings(statuses.findings(), &[]);
    let coverage = Coverage::default().with("owners killed", kills, 4 * plan.kills).with(
        "status samples",
        statuses.seen(),
        5 * kills,
    );
    summary.coverage(
        "stacks",
        coverage.with("updates seen in progress", statuses.updates(), 2 * plan.clusters as u64),
    );
    harness.finish(Some(&backend), summary).await
}

impl Run<'_> {
    async fn create(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let model = self.template("stacks", "first").await?;
        let requests: Vec<Request> = (0..self.plan.clusters)
            .map(|number| {
                let labels = json!({"auto_healing_enabled": "true", "auto_healing_after": "5"});
                let body = json!({
                    "name": format!("stack-{number}"),
                    "cluster_template_id": model,
                    "node_count": WORKERS,
                    "labels": labels,
                });
                cluster::create(body, self.harness.rng.key())
            })
            .collect();
        let (began, accepted) = self.ask(&requests, summary).await;
        self.clusters = accepted;
        let complete = self.kill_until("CREATE_COMPLETE").await?;
        let right = self.right(summary, "created exactly once", |cluster, _| {
            self.backend.look(|world, _| {
                world.cloud.ever(cluster) == 1 && workers(&world.cloud, cluster).len() == WORKERS
            })
        });
        self.row("create", (complete, right), began, summary);
        Ok(())
    }

    /// Removes some workers by their servers, not the youngest and not the oldest.
    async fn resize(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let before = self.before();
        let named: Before = before
            .iter()
            .map(|(cluster, all)| (cluster.clone(), all.iter().skip(1).take(NAMED).cloned().collect()))
            .collect();
        let requests = self.for_each_cluster("resize", |cluster| {
            json!({
                "node_count": WORKERS - NAMED,
                "nodes_to_remove": named.get(cluster),
                "max_batch_size": BATCH,
            })
        });
        let (began, _) = self.ask(&requests, summary).await;
        let complete = self.kill_until("UPDATE_COMPLETE").await?;
        let right = self.right(summary, "exactly the named nodes are gone", |cluster, now| {
            let before = before.get(cluster);
            let named = named.get(cluster);
            before
                .zip(named)
                .is_some_and(|(before, named)| *now == before.difference(named).cloned().collect())
        });
        self.row("resize with named nodes", (complete, right), began, summary);
        Ok(())
    }

    async fn upgrade(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let before = self.before();
        let next = self.template("next", "second").await?;
        let requests =
            self.for_each_cluster("upgrade", |_| json!({"cluster_template": next, "max_batch_size": BATCH}));
        let (began, _) = self.ask(&requests, summary).await;
        let complete = self.kill_until("UPDATE_COMPLETE").await?;
        let right = self.right(
            summary,
            "the nodes are unchanged, and all machines, including masters, have the new image",
            |cluster, now| {
                let images = self.backend.look(|world, _| images(&world.cloud, cluster));
                before.get(cluster) == Some(now) && images == BTreeSet::from(["second".to_owned()])
            },
        );
        self.row("upgrade", (complete, right), began, summary);
        Ok(())
    }

    /// Fails one worker of each cluster and checks its replacement.
    async fn heal(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let before = self.before();
        let failing: BTreeMap<String, String> =
            before.iter().filter_map(|(cluster, all)| Some((cluster.clone(), all.last()?.clone()))).collect();
        let made = self.made();
        self.backend.meddle(|world| failing.values().for_each(|server| world.cloud.fail(server)));
        let began = Instant::now();
        self.kills_during(async |run| {
            let now = run.before();
            failing.iter().all(|(cluster, server)| now.get(cluster).is_some_and(|all| !all.contains(server)))
        })
        .await?;
        let complete = self.kill_until("UPDATE_COMPLETE").await?;
        // Leave time for an erroneous second replacement.
        sleep(Duration::from_secs(15)).await;
        let right = self.right(summary, "the failed node is replaced exactly once", |cluster, now| {
            let (Some(before), Some(failed)) = (before.get(cluster), failing.get(cluster)) else {
                return false;
            };
            let kept: BTreeSet<String> = before.iter().filter(|server| *server != failed).cloned().collect();
            now.len() == before.len() && kept.is_subset(now) && !now.contains(failed)
        });
        for (cluster, now) in self.made() {
            let more = now.saturating_sub(made.get(&cluster).copied().unwrap_or(0));
            if more != 1 {
                summary.finding(format!(
                    "{more} machines of {cluster} were created to replace one failed machine"
                ));
            }
        }
        self.row("healing", (complete, right), began, summary);
        Ok(())
    }

    /// Adds a node group with one worker, then deletes it.
    async fn groups(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let before = self.before();
        for (phase, more) in [("add a node group", 1), ("delete the node group", 0)] {
            let request = |cluster: &String| {
                let path = format!("/v1/clusters/{cluster}/nodegroups");
                let key = self.harness.rng.key();
                let pool = json!({"name": "pool", "node_count": 1});
                let request = match more {
                    0 => Request::change(Method::DELETE, format!("{path}/pool"), None, key),
                    _ => Request::change(Method::POST, path, Some(pool), key),
                };
                request.newest()
            };
            let requests: Vec<Request> = self.clusters.iter().map(request).collect();
            let (began, _) = self.ask(&requests, summary).await;
            let complete = self.kill_until("UPDATE_COMPLETE").await?;
            let right = self.right(summary, phase, |cluster, now| {
                before
                    .get(cluster)
                    .is_some_and(|before| before.is_subset(now) && now.len() == before.len() + more)
            });
            self.row(phase, (complete, right), began, summary);
        }
        Ok(())
    }

    async fn delete(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let requests: Vec<Request> =
            self.clusters.iter().map(|uuid| cluster::delete(uuid, self.harness.rng.key())).collect();
        let (began, _) = self.ask(&requests, summary).await;
        self.kills_during(async |run| run.backend.look(|world, _| world.cloud.stacks().is_empty())).await?;
        let left = self.backend.look(|world, _| world.cloud.stacks().len());
        if left > 0 {
            summary.finding(format!("{left} clusters leaked a stack"));
        }
        self.row("delete", (self.clusters.len(), self.clusters.len() - left), began, summary);
        Ok(())
    }

    /// Creates a Heat template and returns its uuid.
    async fn template(&mut self, name: &str, image: &str) -> Result<String, Error> {
        let body = json!({
            "name": name,
            "image_id": image,
            "keypair_id": "chaos",
            "coe": "swarm",
            "driver": "heat",
            "external_network_id": "public",
        });
        self.api_client.create(&cluster::template(body, self.harness.rng.key())).await
    }

    fn for_each_cluster(&mut self, action: &str, body: impl Fn(&str) -> Value) -> Vec<Request> {
        let request = |cluster: &String| {
            let path = format!("/v1/clusters/{cluster}/actions/{action}");
            Request::change(Method::POST, path, Some(body(cluster)), self.harness.rng.key()).newest()
        };
        self.clusters.iter().map(request).collect()
    }

    /// Sends all requests and returns the uuids in the responses.
    async fn ask(&mut self, requests: &[Request], summary: &mut Summary) -> (Instant, Vec<String>) {
        let began = Instant::now();
        let answers =
            futures::future::join_all(requests.iter().map(|request| self.api_client.send(request))).await;
        let mut uuids = Vec::new();
        for answer in answers {
            match answer {
                Answer::Done(reply) => uuids.extend(baymodel::uuid(&reply).map(str::to_owned)),
                other => summary.finding(format!("a valid request was not accepted: {other:?}")),
            }
        }
        (began, uuids)
    }

    /// Workers of all clusters now.
    fn before(&self) -> Before {
        self.backend.look(|world, _| {
            self.clusters.iter().map(|cluster| (cluster.clone(), workers(&world.cloud, cluster))).collect()
        })
    }

    /// Returns the number of machines ever created, by cluster.
    fn made(&self) -> BTreeMap<String, u64> {
        let made = |fake: &cloud::Cloud, cluster: &str| {
            fake.stacks().get(cluster).into_iter().flatten().map(|stack| stack.made()).sum::<u64>()
        };
        self.backend.look(|world, _| {
            self.clusters.iter().map(|cluster| (cluster.clone(), made(&world.cloud, cluster))).collect()
        })
    }

    /// Counts the clusters that satisfy `right`.
    fn right(
        &self,
        summary: &mut Summary,
        words: &str,
        right: impl Fn(&str, &BTreeSet<String>) -> bool,
    ) -> usize {
        let now = self.before();
        let wrong: Vec<_> = now.iter().filter(|(cluster, all)| !right(cluster, all)).collect();
        for (cluster, all) in &wrong {
            summary.finding(format!("cluster {cluster}: expected: {words}; found {all:?}"));
        }
        now.len() - wrong.len()
    }

    /// Kills until all clusters have this status, or the time is over; how many have.
    async fn kill_until(&mut self, status: &str) -> Result<usize, Error> {
        self.kills_during(async |run| run.complete(status).await == run.clusters.len()).await?;
        Ok(self.complete(status).await)
    }

    /// Kills until something holds, or the time is over.
    async fn kills_during(&mut self, done: impl AsyncFn(&Self) -> bool) -> Result<(), Error> {
        let started = Instant::now();
        let mut killed = 0;
        while !done(self).await && started.elapsed() < SETTLE_LIMIT {
            if killed < self.plan.kills {
                self.kill().await?;
                killed += 1;
            }
            sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    }

    /// Kills the owner of the most clusters, and restarts it before or after the takeover.
    async fn kill(&mut self) -> Result<(), Error> {
        sleep(Duration::from_millis(self.harness.rng.between(200, 2500))).await;
        let most = self
            .harness
            .cluster
            .busiest_owner(|cluster| self.clusters.iter().any(|one| one == cluster))
            .await;
        let Some(name) = most else { return Ok(()) };
        let down = self.harness.downtime(0..1500, 7000..8000);
        self.harness.kill_for(&name, down).await?;
        self.kills += 1;
        Ok(())
    }

    async fn complete(&self, status: &str) -> usize {
        outside::count(self.harness, status, |uuid| self.clusters.contains(uuid)).await
    }

    fn row(&mut self, phase: &str, (complete, right): (usize, usize), began: Instant, summary: &mut Summary) {
        let most = self.backend.look(|world, _| {
            world.cloud.stacks().values().flatten().map(|stack| stack.most_out).max().unwrap_or(0)
        });
        if complete != self.clusters.len() {
            summary.finding(format!("{phase}: {complete} of {} clusters are complete", self.clusters.len()));
        }
        if most > BATCH {
            summary.finding(format!(
                "{phase}: {most} nodes of a cluster were unavailable at once; the limit is {BATCH}"
            ));
        }
        self.table.values(&[&phase, &complete, &right, &most, &began.elapsed().as_millis()]);
    }
}

/// Ids of a cluster's workers.
fn workers(fake: &cloud::Cloud, cluster: &str) -> BTreeSet<String> {
    fake.stacks()
        .get(cluster)
        .into_iter()
        .flatten()
        .flat_map(|stack| stack.minions())
        .map(|server| server.id.clone())
        .collect()
}

/// Images of all of a cluster's machines.
fn images(fake: &cloud::Cloud, cluster: &str) -> BTreeSet<String> {
    fake.stacks()
        .get(cluster)
        .into_iter()
        .flatten()
        .flat_map(|stack| stack.masters().chain(stack.minions()))
        .map(|server| server.image.clone())
        .collect()
}
