//! Runs the Magnum clients published since 2015 while members are killed.
//!
//! Each client runs all its commands twice, behind the shipped load balancer configuration and with tokens of
//! a real Keystone: once against healthy members (the baseline), and once while a member is killed and
//! restarted about every 20 s. Exit status, stdout and stderr must be the same both times. In the baseline,
//! each command must also succeed or be refused as expected.
//!
//! Clusters that are resized use the scripted Heat. Containers run on a real Docker Engine, and pods on a
//! real Kubernetes if the client supports them. Command durations are not checked, since Python's startup
//! time dominates them.

mod client;
mod cloud;
mod commands;
mod judge;
mod mask;
mod shell;
mod verdict;

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::future::join_all;
use reqwest::Method;
use serde_json::json;
use tokio::{sync::Semaphore, time::sleep};

use self::{
    client::Client,
    cloud::Cloud,
    judge::ClientResults,
    shell::{Ended, Shell},
};
use super::{Harness, Options, outside};
use crate::{
    Error,
    backend::{Backend, Journal, Script},
    check::coverage::Coverage,
    docker,
    nemesis::Target,
    process::{Balancer, Program},
    report::{Progress, Summary},
    rest::{Endpoint, Request, baymodel},
};

/// The size of the campaign.
#[derive(Clone, Debug, clap::Args)]
pub struct Plan {
    /// Only this client; may be repeated
    #[arg(long, value_parser = names())]
    pub only: Vec<String>,
    /// Clients to run concurrently
    #[arg(long, default_value_t = 3)]
    pub together: usize,
    /// The mean interval between kills.
    #[arg(skip = Duration::from_secs(20))]
    pub pause: Duration,
}

/// The prerequisites: a Keystone, the installed clients and, for clients with pod commands, a Kubernetes.
#[derive(Clone, Debug)]
pub struct Prerequisites {
    keystone: String,
    password: String,
    installed: PathBuf,
    /// The kubeconfig, or instructions for getting one.
    kubernetes: Result<String, String>,
}

/// The number of commands in flight.
type InFlight = Arc<AtomicUsize>;

/// Time limit for deleting the last bays.
const SETTLE_LIMIT: Duration = Duration::from_secs(60);
/// Time limit for a request of the harness.
const ASKED: Duration = Duration::from_secs(30);
/// The templates that an administrator publishes, and the images of their machines.
const TEMPLATES: [(&str, &str); 2] = [("stacks", "first"), ("stacks-next", "second")];

impl Prerequisites {
    /// Finds the prerequisites in the environment.
    ///
    /// # Errors
    /// Names the missing prerequisite and how to get it.
    pub fn find() -> Result<Self, String> {
        let told = |name: &str, task: &str| {
            std::env::var(name).map_err(|_| format!("{name} is not set; `cargo xtask {task} env` prints it"))
        };
        Ok(Self {
            keystone: told("JEROBOAM_TEST_KEYSTONE", "keystone")?,
            password: told("JEROBOAM_TEST_KEYSTONE_PASSWORD", "keystone")?,
            installed: told("JEROBOAM_TEST_CLIENTS", "clients")?.into(),
            kubernetes: told("JEROBOAM_TEST_KUBERNETES", "kubernetes"),
        })
    }
}

/// Names of all clients.
pub fn names() -> Vec<&'static str> {
    client::CLIENTS.iter().map(|client| client.name).collect()
}

/// Runs the campaign.
pub async fn run(options: &Options, prerequisites: &Prerequisites, plan: &Plan) -> Result<Summary, Error> {
    let clients = chosen(plan, prerequisites)?;
    let containers = clients.iter().any(|client| client.commands.contains("container-create"));
    if containers && !(docker::is_available().await && docker::has_image(&options.image).await) {
        return Err(Error::Setup(format!(
            "the old clients create containers, but no Docker Engine with the image {} is reachable",
            options.image
        )));
    }
    if containers {
        docker::nothing_left().await?;
    }
    let cloud = Cloud::enter(&prerequisites.keystone, &prerequisites.password).await?;
    let mut options = behind(options, &cloud, containers);
    if know_pods(&clients) {
        let kubeconfig = prerequisites.kubernetes.clone().map_err(Error::Setup)?;
        options.tuning.insert("drivers.attach.kubeconfigs".to_owned(), format!("lab={kubeconfig}"));
    }
    let script = Script {
        change: (Duration::from_millis(5), Duration::from_millis(100)),
        stack: (Duration::from_millis(300), Duration::from_millis(1200)),
        ..Script::default()
    };
    let tuning = [("conductor.look_min", "1s"), ("conductor.look_max", "4s")];
    let (mut harness, backend) =
        Harness::with_cloud(&options, "clients", 3, &tuning, (script, Journal::default())).await?;
    let outcome = on(&mut harness, &backend, &clients, (&cloud, prerequisites), plan).await;
    if containers {
        sweep(&harness).await?;
    }
    let mut summary = outcome?;
    harness.cluster.stop().await?;
    if containers && let Err(left) = docker::nothing_left().await {
        summary.finding(left.to_string());
    }
    Ok(summary)
}

async fn on(
    harness: &mut Harness,
    backend: &Backend,
    clients: &[&'static Client],
    (cloud, prerequisites): (&Cloud, &Prerequisites),
    plan: &Plan,
) -> Result<Summary, Error> {
    let (balancer, _) = harness.start_balancer().await?;
    cloud.publish(balancer.url()).await?;
    let (shells, _doorway) = open(clients, cloud, prerequisites, &balancer, &harness.directory).await?;
    let mut summary = Summary::default();
    let (told, kills) = twice(harness, &shells, plan).await?;
    judge::judge(&told, &harness.directory, &mut summary)?;
    let coverage = Coverage::default().with("members killed", kills.all, 2).with(
        "kills with commands in flight",
        kills.busy,
        2,
    );
    summary.coverage("clients", coverage);
    if let Err(late) = outside::gone(harness.api_client.roster(), backend, SETTLE_LIMIT).await {
        summary.finding(format!("objects remain at the end: {late}"));
    }
    harness.final_checks(&mut summary).await?;
    outside::judge(backend, &harness.directory, &mut summary)?;
    balancer.stop().await?;
    Ok(summary)
}

/// Removes the Docker resources that a failed run left behind.
async fn sweep(harness: &Harness) -> Result<(), Error> {
    for bay in outside::list(harness.api_client.roster()).await.unwrap_or_default().all {
        docker::sweep(&bay.uuid).await?;
    }
    Ok(())
}

fn chosen(plan: &Plan, prerequisites: &Prerequisites) -> Result<Vec<&'static Client>, Error> {
    let wanted = |client: &&Client| plan.only.is_empty() || plan.only.iter().any(|name| name == client.name);
    let clients: Vec<_> = client::CLIENTS.iter().filter(wanted).collect();
    let missing: Vec<_> = clients
        .iter()
        .filter(|client| !client.is_installed(&prerequisites.installed))
        .map(|client| client.name)
        .collect();
    if missing.is_empty() {
        return Ok(clients);
    }
    Err(Error::Setup(format!(
        "client {0} is not installed; run `cargo xtask clients install {0}`",
        missing.join(" ")
    )))
}

fn know_pods(clients: &[&Client]) -> bool {
    clients.iter().any(|client| client.commands.contains("pod-create"))
}

/// Members that take the tokens of this cloud, and a real Docker Engine where it is needed.
fn behind(options: &Options, cloud: &Cloud, containers: bool) -> Options {
    let mut options = Options { token: Some(cloud.admin.token.clone()), ..options.clone() };
    options.tuning.extend(cloud.tuning());
    if containers {
        options.tuning.insert("drivers.docker.endpoint".to_owned(), "unix:///var/run/docker.sock".to_owned());
    }
    options
}

/// Opens a shell for each client, with its own project and directory.
async fn open(
    clients: &[&'static Client],
    cloud: &Cloud,
    prerequisites: &Prerequisites,
    balancer: &Balancer,
    directory: &Path,
) -> Result<(Vec<Shell>, Option<Program>), Error> {
    let doorway = if clients.iter().any(|client| client.old_keystone) {
        Some(cloud.doorway(directory).await?)
    } else {
        None
    };
    let administrator = Endpoint::new("haproxy", balancer.url(), &cloud.admin.token)?;

    let mut templates = Vec::new();
    for (name, image) in TEMPLATES {
        templates.push(publish(&administrator, name, image, ("swarm", "heat")).await?);
    }
    if know_pods(clients) {
        publish(&administrator, "attached", "none", ("kubernetes", "attach")).await?;
    }
    let busy = InFlight::default();
    let mut shells = Vec::new();
    for &client in clients {
        let project = cloud.project(client.name).await?;
        let doorway = doorway.as_ref().filter(|_| client.old_keystone).map(|(_, url)| url.as_str());
        let words = ["first", "second"]
            .into_iter()
            .zip(templates.iter().cloned())
            .chain([("project", project.id.clone())])
            .collect();
        shells.push(Shell {
            client,
            steps: commands::read(client.name, client.commands)?,
            installed: prerequisites.installed.clone(),
            directory: prepare_directory(directory, client)?,
            member: cloud.environment(&project, "member", doorway),
            administrator: cloud.environment(&project, "admin", doorway),
            words,
            front: Endpoint::new("haproxy", balancer.url(), &project.token)?,
            busy: busy.clone(),
        });
    }
    Ok((shells, doorway.map(|(program, _)| program)))
}

/// Creates a public template.
async fn publish(
    front: &Endpoint,
    name: &str,
    image: &str,
    (coe, driver): (&str, &str),
) -> Result<String, Error> {
    let body = json!({"name": name, "image_id": image, "keypair_id": "me", "coe": coe, "driver": driver,
        "external_network_id": "public", "public": true});
    let request = Request { method: Method::POST, body: Some(body), ..Request::get("/v1/clustertemplates") };
    let reply = front.ask(&request.newest(), ASKED).await?;
    baymodel::uuid(&reply)
        .map(str::to_owned)
        .ok_or_else(|| Error::Setup(format!("the template {name} has no uuid: {}", reply.body)))
}

/// Creates a client's working directory with the files that its commands use.
fn prepare_directory(directory: &Path, client: &Client) -> Result<PathBuf, Error> {
    let directory = directory.join(client.name);
    let out = directory.join("out");
    std::fs::create_dir_all(&out).map_err(Error::file("create", &out))?;
    let files = client::ours("files");
    for entry in std::fs::read_dir(&files).map_err(Error::file("read", &files))? {
        let path = entry.map_err(Error::file("read", &files))?.path();
        let copy = directory.join(path.file_name().unwrap_or_default());
        std::fs::copy(&path, &copy).map_err(Error::file("write", &copy))?;
    }
    Ok(directory)
}

/// Members that were killed.
#[derive(Clone, Copy, Debug, Default)]
struct Kills {
    all: u64,
    /// Kills that hit commands in flight.
    busy: u64,
}

/// Runs all clients twice: the baseline, then under kills.
async fn twice(
    harness: &mut Harness,
    shells: &[Shell],
    plan: &Plan,
) -> Result<(Vec<ClientResults>, Kills), Error> {
    let healthy = run_all(shells, plan.together, "healthy").await?;
    let over = AtomicBool::new(false);
    let typing = async {
        let dying = run_all(shells, plan.together, "under kills").await;
        over.store(true, Ordering::Relaxed);
        dying
    };
    let busy = shells.first().map(|shell| shell.busy.clone()).unwrap_or_default();
    let (dying, kills) = tokio::join!(typing, kill(harness, plan, &busy, &over));
    let dying = dying?;
    let kills = kills?;
    let pairs = shells.iter().zip(healthy.into_iter().zip(dying));
    let told = pairs.map(|(shell, (healthy, dying))| ClientResults {
        client: shell.client,
        steps: shell.steps.clone(),
        healthy,
        dying,
    });
    Ok((told.collect(), kills))
}

/// Runs all shells and returns their results in order.
async fn run_all(shells: &[Shell], together: usize, when: &str) -> Result<Vec<Vec<Ended>>, Error> {
    let total = shells.iter().map(|shell| shell.steps.len() as u64).sum();
    let progress = Progress::new(&format!("clients, {when}"), total);
    let seats = Semaphore::new(together.max(1));
    let done = AtomicU64::new(0);
    let run = async |shell: &Shell| {
        let _seat = seats.acquire().await;
        shell
            .run(|step| {
                progress.at(
                    done.fetch_add(1, Ordering::Relaxed),
                    &format!("{}: {}", shell.client.name, step.words()),
                )
            })
            .await
    };
    join_all(shells.iter().map(run)).await.into_iter().collect()
}

/// Kills and restarts members in turn until all clients have finished.
async fn kill(
    harness: &mut Harness,
    plan: &Plan,
    busy: &InFlight,
    over: &AtomicBool,
) -> Result<Kills, Error> {
    let mut kills = Kills::default();
    let targets = [Target::Leader, Target::Follower, Target::Owner];
    for target in targets.into_iter().cycle() {
        // Clients resume when a failover ends, so a fixed interval would hit the same commands in every run.
        sleep(plan.pause / 200 * u32::try_from(harness.rng.between(75, 125)).unwrap_or(100)).await;
        if over.load(Ordering::Relaxed) {
            break;
        }
        // There is no owner while there are no bays.
        let found = target.find(&harness.cluster, &mut harness.rng).await;
        let victim = match found {
            Err(Error::Setup(_)) if target == Target::Owner => {
                Target::Leader.find(&harness.cluster, &mut harness.rng).await?
            }
            found => found?,
        };
        kills.busy += u64::from(busy.load(Ordering::Relaxed) > 0);
        kills.all += 1;
        harness.kill_for(&victim, plan.pause / 2).await?;
        harness.cluster.settled(SETTLE_LIMIT).await?;
    }
    Ok(kills)
}
