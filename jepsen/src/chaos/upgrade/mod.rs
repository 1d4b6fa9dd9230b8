//! A rolling upgrade from the previous release, a rollback, a second upgrade and its finalization, all under
//! load.
//!
//! Clients create templates and bays during every step. The load pauses between steps, so that the digests of
//! members with different programs can be compared at one log index. Snapshots cross the version boundary in
//! both directions, and a join token of the previous release stays unused until the end. Each program
//! finishes operations of the driver `openstack` that the other has begun.

mod openstack;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use tokio::time::sleep;

use self::openstack::Clusters;
use super::{Harness, Options, outside};
use crate::{
    Error, Wait,
    backend::{Backend, Journal, Script},
    check::coverage::Coverage,
    cluster::{Cluster, Joins},
    report::{Summary, Table},
    rest::Request,
    workload::{Load, bays::Bays, creates::Creates},
};

/// Template creates per second.
const RATE: u64 = 50;
/// Clients that create and delete bays.
const BAY_CLIENTS: usize = 8;
/// The load runs for this long before and after each step.
const MARGIN: Duration = Duration::from_secs(1);
/// The limit for a member to stop or catch up, and for the bays to complete.
const LIMIT: Duration = Duration::from_secs(60);

struct Run {
    harness: Harness,
    previous: PathBuf,
    current: PathBuf,
    bays: Bays,
    /// Absent if the previous release lacks the driver.
    clusters: Option<Clusters>,
    steps: u64,
    table: Table,
    summary: Summary,
}

/// Runs the campaign from the binary `previous` to the one in `options`.
pub async fn run(options: &Options, previous: &Path) -> Result<Summary, Error> {
    let old = Options { binary: previous.to_owned(), ..options.clone() };
    // A short log, so that a new member needs a snapshot.
    let mut tuning =
        vec![("api.default_quota", "1000000"), ("raft.keep_entries", "100"), ("raft.purge_interval", "1s")];
    let clusters = Clusters::start(previous, &options.directory).await?;
    tuning.extend(
        clusters
            .iter()
            .flat_map(|clusters| &clusters.settings)
            .map(|(key, value)| (key.as_str(), value.as_str())),
    );
    let script =
        Script { change: (Duration::from_millis(50), Duration::from_millis(450)), ..Script::default() };
    let (mut harness, backend) =
        Harness::with_backend(&old, "upgrade", 3, &tuning, (script, Journal::of_changes())).await?;
    let template = harness.create_template("bays").await?;
    let mut run = Run {
        bays: Bays::new(harness.api_client.clone(), &template),
        harness,
        clusters,
        previous: previous.to_owned(),
        current: options.binary.clone(),
        steps: 0,
        table: Table::new("steps", &["step", "cluster version", "digests"]),
        summary: Summary::default(),
    };
    run.scenario().await?;
    run.judge(&backend).await
}

impl Run {
    async fn scenario(&mut self) -> Result<(), Error> {
        let previous = self.previous.clone();
        let current = self.current.clone();
        let token = self.harness.cluster.invite().await?;
        let held = self.step("previous release", async |_| Ok(())).await?;
        if let Some(clusters) = &mut self.clusters {
            clusters.prepare(&mut self.harness, held, &mut self.summary).await?;
        }
        self.hand_over_clusters(true).await?;

        for name in ["n1", "n2", "n3"] {
            self.held_step(&format!("upgrade {name}"), held, async |cluster| {
                switch(cluster, name, &current).await
            })
            .await?;
            if name != "n3" {
                self.expect_refused_finalize(held).await?;
            }
        }
        self.hand_over_clusters(true).await?;
        self.held_step("roll back n3 by replacing it", held, async |cluster| {
            replace(cluster, "n3", &previous).await
        })
        .await?;
        self.expect_refused_finalize(held).await?;
        for name in ["n1", "n2"] {
            self.held_step(&format!("roll back {name}"), held, async |cluster| {
                switch(cluster, name, &previous).await
            })
            .await?;
        }
        self.hand_over_clusters(true).await?;

        let remaining: Vec<String> =
            self.harness.cluster.names().into_iter().filter(|name| name != "n2").collect();
        self.held_step("upgrade n2 by replacing it", held, async |cluster| {
            replace(cluster, "n2", &current).await
        })
        .await?;
        for name in &remaining {
            self.held_step(&format!("upgrade {name}"), held, async |cluster| {
                switch(cluster, name, &current).await
            })
            .await?;
        }
        let raised = self
            .step("finalize", async |cluster| cluster.tell("n1", &["upgrade", "finalize"]).await.map(drop))
            .await?;
        self.hand_over_clusters(false).await?;
        if raised != self.supported_version().await? {
            self.summary.finding(format!("finalizing left the cluster version at {raised}"));
        }

        // A release with the same cluster version can always be rolled back to.
        if raised > held {
            self.step("refuse a late rollback of n1", async |cluster| {
                late_rollback(cluster, "n1", (&previous, &current)).await
            })
            .await?;
        }
        self.step("join with the old token", async |cluster| {
            cluster.admit(token, Joins::AsVoter).await.map(drop)
        })
        .await
        .map(drop)
    }

    /// Performs `action` under load, compares the digests, and returns the cluster version.
    async fn step(
        &mut self,
        name: &str,
        action: impl AsyncFnOnce(&mut Cluster) -> Result<(), Error>,
    ) -> Result<u64, Error> {
        self.steps += 1;
        let prefix = format!("step{}", self.steps);
        let rng = self.harness.rng.fork(&prefix);
        let creates = Creates::new(self.harness.api_client.clone(), Arc::clone(&self.harness.recorder));
        let mut load = Load::default();
        creates.run(&mut load, &prefix, RATE, rng.fork("creates"));
        self.bays.run(&mut load, BAY_CLIENTS, &rng);
        sleep(MARGIN).await;
        action(&mut self.harness.cluster).await?;
        sleep(MARGIN).await;
        if !load.stop().await || creates.skipped() > 0 {
            return Err(Error::Setup(format!("the clients did not keep up the load in the step \"{name}\"")));
        }

        let differences = self
            .harness
            .replicas()
            .await
            .map_err(|late| Error::Setup(format!("after the step \"{name}\": {late}")))?;
        self.summary.findings(&differences, &[]);
        let status = self
            .harness
            .cluster
            .member("n1")?
            .endpoint
            .ask(&Request::get("/v1/jeroboam/status"), LIMIT)
            .await?;
        let version = status.body["cluster_version"]
            .as_u64()
            .ok_or_else(|| Error::Setup("the status has no cluster version".to_owned()))?;
        self.table.row(&[
            name.to_owned(),
            version.to_string(),
            if differences.is_empty() { "equal" } else { "DIFFER" }.to_owned(),
        ]);
        Ok(version)
    }

    /// A step after which the cluster version must still be `held`.
    async fn held_step(
        &mut self,
        name: &str,
        held: u64,
        action: impl AsyncFnOnce(&mut Cluster) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let version = self.step(name, action).await?;
        if version != held {
            self.summary
                .finding(format!("the cluster version went from {held} to {version} in the step \"{name}\""));
        }
        Ok(())
    }

    /// Finishes the open operations of the driver `openstack`, and may begin others for the next program.
    async fn hand_over_clusters(&mut self, begins: bool) -> Result<(), Error> {
        let Some(clusters) = &mut self.clusters else { return Ok(()) };
        clusters.finish(&mut self.harness, &mut self.summary).await?;
        if begins { clusters.begin(&mut self.harness).await } else { Ok(()) }
    }

    /// Returns the newest cluster version of the current program, which member n1 must run.
    async fn supported_version(&mut self) -> Result<u64, Error> {
        self.harness.cluster.use_binary(&self.current);
        let status = self.harness.cluster.tell("n1", &["upgrade", "status", "--json"]).await?;
        let version = serde_json::from_str::<serde_json::Value>(&status)
            .ok()
            .and_then(|status| status["supported_version"].as_u64());
        version.ok_or_else(|| Error::Setup(format!("the upgrade status has no supported version: {status}")))
    }

    async fn expect_refused_finalize(&mut self, held: u64) -> Result<(), Error> {
        if self.supported_version().await? == held {
            return Ok(());
        }
        match self.harness.cluster.tell("n1", &["upgrade", "finalize"]).await {
            Err(error) if error.to_string().contains("upgrade or remove these members first") => {}
            other => self
                .summary
                .finding(format!("finalizing with a member of the previous release resulted in {other:?}")),
        }
        Ok(())
    }

    async fn judge(self, backend: &Backend) -> Result<Summary, Error> {
        let Self { harness, bays, clusters, table, mut summary, .. } = self;
        summary.table(table);
        let compare = async || {
            let mut listed = outside::must_list(harness.api_client.roster()).await?;
            listed
                .all
                .retain(|bay| clusters.as_ref().is_none_or(|clusters| !clusters.uuids.contains(&bay.uuid)));
            Ok([bays.wrong(&listed.all), outside::left_of(&listed, backend)].concat())
        };
        let wrong = Wait::every_ms(1000, LIMIT).last(compare, Vec::is_empty).await?;
        summary.findings(&[wrong, bays.refusals()].concat(), &[]);

        let (_, report) = harness.check_creates(&mut summary).await?;
        if bays.unknown() > 0 {
            summary.finding(format!("{} requests for bays had no outcome", bays.unknown()));
        }
        let failed = (report.failed() + bays.refusals().len()) as u64 + bays.unknown();
        let templates = report.acknowledged as u64;
        let created = bays.expected_states().len() as u64;
        let mut writes = Table::new("writes", &["templates", "bays", "failed", "lost", "duplicated"]);
        writes.row(
            &[templates, created, failed, report.lost as u64, report.twice as u64]
                .map(|count| count.to_string()),
        );
        summary.table(writes);
        summary.coverage(
            "upgrade",
            Coverage::default().with("templates", templates, 1000).with("bays", created, 100),
        );

        harness.finish(Some(backend), summary).await
    }
}

async fn stop(cluster: &mut Cluster, name: &str) -> Result<(), Error> {
    let status = cluster.member(name)?.program.stop(LIMIT).await?;
    if !status.success() {
        cluster.complain(format!("{name} stopped with {status}"));
    }
    Ok(())
}

/// Restarts a member with another program and makes it the leader, so that each program leads the other one.
async fn switch(cluster: &mut Cluster, name: &str, binary: &Path) -> Result<(), Error> {
    stop(cluster, name).await?;
    cluster.member(name)?.program.set_binary(binary);
    cluster.restart(name).await?;
    cluster.settled(LIMIT).await?;
    let number = cluster.member(name)?.number.to_string();
    cluster.tell(name, &["member", "transfer-leader", &number]).await.map(drop)
}

/// Replaces a member by a new one that runs `binary` and receives a snapshot from the other program.
async fn replace(cluster: &mut Cluster, name: &str, binary: &Path) -> Result<(), Error> {
    if cluster.statuses().await.iter().any(|status| status.purged == 0) {
        return Err(Error::Setup(
            "a log has not been purged, so a new member would need no snapshot".to_owned(),
        ));
    }
    cluster.use_binary(binary);
    cluster.add(Joins::AsVoter).await?;
    cluster.remove(name).await
}

/// After finalization the previous release must stop with an error, and leave the data usable.
async fn late_rollback(
    cluster: &mut Cluster,
    name: &str,
    (previous, current): (&Path, &Path),
) -> Result<(), Error> {
    stop(cluster, name).await?;
    let program = &mut cluster.member(name)?.program;
    program.set_binary(previous);
    program.start()?;
    let status = program.wait(LIMIT).await?;
    let message = program.last_line();
    program.set_binary(current);
    if status.success() || !message.contains("cluster version") {
        cluster.complain(format!("the previous release exited on finalized data with {status}: {message}"));
    }
    cluster.restart(name).await
}
