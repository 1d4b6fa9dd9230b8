//! Scales a Swarm on this host from two nodes to three and back, with containers on each, while its owner and
//! one node are killed.
//!
//! The API must agree with the host's Docker Engine (which machines exist) and with the Swarm manager (its
//! nodes and their tasks).

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use itertools::Itertools;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Harness, Options};
use crate::{
    Error, Wait,
    check::coverage::Coverage,
    docker,
    report::{Progress, Summary, Table},
    rest::{ApiClient, cluster, container},
};

/// The parameters of the campaign.
#[derive(Clone, Debug, clap::Args)]
pub struct Plan {
    /// The node image; `cargo xtask node-image swarm` builds it
    #[arg(long, default_value = "jeroboam/swarm-node:1", value_name = "IMAGE")]
    pub machines: String,
}

/// Containers: enough that each machine gets some.
const CONTAINERS: usize = 6;
/// Time limit for one attempt at an action.
const ATTEMPT: Duration = Duration::from_secs(30);
/// Time limit for one action, including retries.
const RETRY_LIMIT: Duration = Duration::from_secs(180);
/// Time limit for an operation on machines.
const WORK: Duration = Duration::from_secs(300);
/// Time limit for Docker, the swarm and the API to agree.
const AGREED: Duration = Duration::from_secs(90);
/// Time limit for detecting a dead machine. The swarm itself takes about 15 s.
const SEEN: Duration = Duration::from_secs(30);

struct Run<'a> {
    harness: &'a mut Harness,
    api_client: ApiClient,
    bay: String,
    progress: Progress,
    phases: u64,
    table: Table,
}

/// Runs the campaign.
pub async fn run(options: &Options, plan: &Plan) -> Result<Summary, Error> {
    docker::fit(&options.image).await?;
    if !docker::has_image(&plan.machines).await {
        return Err(Error::Setup(format!(
            "Docker has no node image {}; build it with cargo xtask node-image swarm",
            plan.machines
        )));
    }
    let mut harness =
        Harness::set(options, "swarm", 3, &[("conductor.look_min", "1s"), ("conductor.look_max", "4s")])
            .await?;
    let mut summary = Summary::default();
    let api_client = harness.api_client.with_attempt(ATTEMPT).with_retry_limit(RETRY_LIMIT);
    let table = Table::new("Swarm on this host", &["phase", "machines", "consistent", "took, s"]);
    let progress = Progress::new("swarm", 6);
    let mut run = Run { harness: &mut harness, api_client, bay: String::new(), progress, phases: 0, table };
    let outcome = run.all(&plan.machines, &options.image, &mut summary).await;
    let bay = run.bay;
    let phases = run.phases;
    let table = run.table;
    docker::sweep(&bay).await?;
    outcome?;
    summary.table(table);
    summary.coverage("swarm", Coverage::default().with("phases", phases, 6));
    harness.finish(None, summary).await
}

impl Run<'_> {
    async fn all(&mut self, machines: &str, image: &str, summary: &mut Summary) -> Result<(), Error> {
        if !self.make(machines, summary).await? {
            return Ok(());
        }
        self.grow(summary).await?;
        self.inhabit(image, summary).await?;
        self.lose(summary).await?;
        self.remove(summary).await
    }

    /// Polls a check until it passes. A problem that remains at the time limit is a violation.
    async fn phase(
        &mut self,
        name: &str,
        (began, limit): (Instant, Duration),
        wrong: impl AsyncFn(&Self) -> Result<Option<String>, Error>,
        summary: &mut Summary,
    ) -> Result<(), Error> {
        self.progress.at(self.phases, name);
        // Retry after errors.
        let problem = async || Ok(wrong(self).await.unwrap_or_else(|error| Some(error.to_string())));
        let last = Wait::every_ms(500, limit).last(problem, Option::is_none).await?;
        self.phases += 1;
        let count = docker::machines(&self.bay).await?.len().to_string();
        let right = if last.is_none() { "yes" } else { "no" };
        self.table.row(&[name.to_owned(), count, right.to_owned(), began.elapsed().as_secs().to_string()]);
        if let Some(words) = last {
            summary.finding(format!("{name}, after {} s: {words}", limit.as_secs()));
        }
        Ok(())
    }

    /// Creates a bay with a manager and a worker, and returns whether that succeeded.
    async fn make(&mut self, machines: &str, summary: &mut Summary) -> Result<bool, Error> {
        let fields = json!({
            "name": "machines",
            "image_id": machines,
            "keypair_id": "chaos",
            "coe": "swarm-mode",
            "driver": "local",
        });
        let request = cluster::template(fields, self.harness.rng.key());
        let Some(model) = self.api_client.expect_created(&request, summary).await else { return Ok(false) };
        let fields =
            json!({"name": "swarm", "cluster_template_id": model, "node_count": 1, "master_count": 1});
        let began = Instant::now();
        let request = cluster::create(fields, self.harness.rng.key());
        let Some(bay) = self.api_client.expect_created(&request, summary).await else { return Ok(false) };
        self.bay = bay;
        self.wait_until_idle("CREATE_COMPLETE", summary).await?;
        self.phase("create two nodes", (began, AGREED), async |run| run.unlike(2).await, summary).await?;
        Ok(true)
    }

    /// Waits until the operation has succeeded.
    async fn wait_until_idle(&self, status: &str, summary: &mut Summary) -> Result<(), Error> {
        let shown =
            cluster::wait_until_idle(self.api_client.roster(), &self.bay, WORK).await?.unwrap_or_default();
        if cluster::text(&shown, "status") != status {
            summary.finding(format!("the bay should be {status}: {shown}"));
        }
        Ok(())
    }

    /// Adds a worker and kills the owner meanwhile.
    async fn grow(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let began = Instant::now();
        let request = cluster::resize(&self.bay, 2, &[], self.harness.rng.key());
        self.api_client.expect_success(&request, summary).await;
        if !self.harness.fail_over(&self.bay).await? {
            summary.note("the killed owner restarted before another member took over");
        }
        self.wait_until_idle("UPDATE_COMPLETE", summary).await?;
        self.phase(
            "add a node while the owner is killed",
            (began, AGREED),
            async |run| run.unlike(3).await,
            summary,
        )
        .await
    }

    async fn inhabit(&mut self, image: &str, summary: &mut Summary) -> Result<(), Error> {
        let began = Instant::now();
        for number in 0..CONTAINERS {
            let request = container::create(&format!("c{number}"), &self.bay, image, self.harness.rng.key());
            if let Some(uuid) = self.api_client.expect_created(&request, summary).await {
                self.api_client
                    .expect_success(&container::act(&uuid, "start", self.harness.rng.key()), summary)
                    .await;
            }
        }
        self.phase("run containers on each node", (began, AGREED), async |run| run.crowded().await, summary)
            .await
    }

    /// Returns a problem unless all containers run, with some on each of three machines.
    async fn crowded(&self) -> Result<Option<String>, Error> {
        let (told, tasks) = self.lives().await?;
        let places: BTreeSet<&String> = tasks.values().collect();
        let right = told.len() == CONTAINERS && told.iter().eq(tasks.keys()) && places.len() == 3;
        Ok((!right).then(|| format!("the API reports {told:?} as running, the swarm {tasks:?}")))
    }

    /// Kills a worker, waits for the detection, and checks that scaling down removes that worker.
    async fn lose(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let workers: Vec<docker::Machine> =
            docker::machines(&self.bay).await?.into_iter().filter(|machine| !machine.master).collect();
        let Some(victim) = self.harness.rng.pick(&workers).cloned() else { return Ok(()) };
        let (_, tasks) = self.lives().await?;
        let kept: BTreeSet<String> =
            tasks.into_iter().filter(|(_, place)| *place != victim.name).map(|(uuid, _)| uuid).collect();
        let began = Instant::now();
        docker::kill(&victim.id).await?;
        self.phase(
            "a node failure is detected",
            (began, SEEN),
            async |run| run.unseen(&victim.name).await,
            summary,
        )
        .await?;

        let began = Instant::now();
        let request = cluster::resize(&self.bay, 1, &[], self.harness.rng.key());
        self.api_client.expect_success(&request, summary).await;
        self.wait_until_idle("UPDATE_COMPLETE", summary).await?;
        self.phase(
            "scale down, removing the failed node",
            (began, AGREED),
            async |run| run.reduced(&kept).await,
            summary,
        )
        .await
    }

    /// Returns a problem unless the bay is unhealthy and the swarm also reports this machine as down.
    async fn unseen(&self, victim: &str) -> Result<Option<String>, Error> {
        let shown = self.shown().await?;
        let rows = nodes(&shown).await?;
        let health = cluster::text(&shown, "health_status");
        let right = health == "UNHEALTHY" && rows.contains(&format!("{victim} Down"));
        Ok((!right).then(|| format!("the API reports the bay as {health}, the swarm has {rows:?}")))
    }

    /// Returns a problem unless two machines remain and their containers still run.
    async fn reduced(&self, kept: &BTreeSet<String>) -> Result<Option<String>, Error> {
        if let Some(words) = self.unlike(2).await? {
            return Ok(Some(words));
        }
        let (told, tasks) = self.lives().await?;
        let right = told == *kept && told.iter().eq(tasks.keys());
        Ok((!right)
            .then(|| format!("{kept:?} should be running; the API reports {told:?}, the swarm {tasks:?}")))
    }

    async fn remove(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let began = Instant::now();
        let request = cluster::delete(&self.bay, self.harness.rng.key());
        self.api_client.expect_success(&request, summary).await;
        if let Some(shown) = cluster::wait_until_idle(self.api_client.roster(), &self.bay, WORK).await? {
            summary.finding(format!("the bay should be deleted: {shown}"));
        }
        self.phase("delete the bay", (began, AGREED), async |run| run.left().await, summary).await
    }

    /// Describes the bay's remaining resources on this host.
    async fn left(&self) -> Result<Option<String>, Error> {
        let machines = docker::machines(&self.bay).await?;
        let volumes = docker::volumes(&self.bay).await?;
        let networks = docker::networks(&self.bay).await?;
        let left = !(machines.is_empty() && volumes.is_empty() && networks.is_empty());
        Ok(left.then(|| {
            format!(
                "the deleted bay leaked machines {machines:?}, volumes {volumes:?}, networks {networks:?}"
            )
        }))
    }

    async fn shown(&self) -> Result<Value, Error> {
        Ok(cluster::show(self.api_client.roster(), &self.bay).await?.unwrap_or_default())
    }

    /// Returns a problem unless Docker, the swarm and the API agree on the same `count` healthy machines.
    async fn unlike(&self, count: usize) -> Result<Option<String>, Error> {
        let here = docker::machines(&self.bay).await?.into_iter().filter(|machine| machine.runs);
        let here: BTreeSet<String> = here.map(|machine| machine.name).collect();
        let shown = self.shown().await?;
        let rows = nodes(&shown).await?;
        let swarm: BTreeSet<String> =
            rows.iter().filter_map(|row| row.strip_suffix(" Ready")).map(str::to_owned).collect();
        let told = ready(&shown);
        let health = cluster::text(&shown, "health_status");
        let right = here.len() == count
            && rows.len() == count
            && swarm == here
            && told == here
            && health == "HEALTHY";
        Ok((!right).then(|| {
            format!("this host runs {here:?}, the swarm has {rows:?}, the API reports {told:?} and {health}")
        }))
    }

    /// Returns the running containers according to the API, and according to the swarm with their machines.
    async fn lives(&self) -> Result<(BTreeSet<String>, BTreeMap<String, String>), Error> {
        let mut told = BTreeSet::new();
        for member in self.api_client.roster().all() {
            let listed = container::list(&member, &self.bay).await?;
            told.extend(listed.into_iter().filter(|one| one.status == "Running").map(|one| one.uuid));
        }
        let shown = self.shown().await?;
        Ok((told, tasks(cluster::text(&shown, "api_address")).await?))
    }
}

/// Returns the names of the machines that the API reports as ready.
fn ready(shown: &Value) -> BTreeSet<String> {
    let said = shown.get("health_status_reason").and_then(Value::as_object).into_iter().flatten();
    let ready = said.filter(|(_, word)| *word == "True").filter_map(|(part, _)| part.strip_suffix(".Ready"));
    ready.map(str::to_owned).collect()
}

/// Returns the swarm's own list of nodes, with their states.
async fn nodes(shown: &Value) -> Result<Vec<String>, Error> {
    docker::at(cluster::text(shown, "api_address"), &["node", "ls", "--format", "{{.Hostname}} {{.Status}}"])
        .await
}

/// Returns the machine of each running task, by container uuid.
async fn tasks(engine: &str) -> Result<BTreeMap<String, String>, Error> {
    let services = docker::at(engine, &["service", "ls", "--quiet"]).await?;
    if services.is_empty() {
        return Ok(BTreeMap::new());
    }
    let mut asked = vec!["service", "ps", "--no-trunc", "--format", "{{.Name}} {{.Node}} {{.CurrentState}}"];
    asked.extend(services.iter().map(String::as_str));
    Ok(docker::at(engine, &asked).await?.iter().filter_map(|row| task(row)).collect())
}

/// Parses a row such as `jeroboam-UUID.1 MACHINE Running 5 seconds ago`. Docker prefixes a service's former
/// tasks with `\_`.
fn task(row: &str) -> Option<(String, String)> {
    let (name, machine, state) = row.trim_start_matches([' ', '\\', '_']).split_whitespace().next_tuple()?;
    let (uuid, _) = name.strip_prefix("jeroboam-")?.rsplit_once('.')?;
    (state == "Running").then(|| (uuid.to_owned(), machine.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_running_tasks_are_parsed() {
        let found = |row| task(row).map(|(uuid, machine)| format!("{uuid} {machine}"));
        assert_eq!(found("jeroboam-11-22.1 one Running 5 seconds ago").as_deref(), Some("11-22 one"));
        assert_eq!(found(" \\_ jeroboam-11-22.1 one Running 5 seconds ago").as_deref(), Some("11-22 one"));
        assert_eq!(found("jeroboam-11-22.1 one Shutdown 5 seconds ago"), None);
        assert_eq!(found("somebody.1 one Running 5 seconds ago"), None);
    }

    #[test]
    fn ready_nodes_are_distinguished() {
        let shown = json!({"health_status_reason": {"api": "ok", "a.Ready": "True", "b.Ready": "False"}});
        assert_eq!(ready(&shown), BTreeSet::from(["a".to_owned()]));
        assert!(ready(&Value::Null).is_empty());
    }
}
