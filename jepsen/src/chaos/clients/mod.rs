//! The clients that people have, as they were published from 2015 on, before members that die.
//!
//! Each types all its commands behind the load balancer as it is delivered, with tokens of a real Keystone, twice: on a healthy cluster, and
//! while a member is killed -9 and started again every 20 s. Every command must end the second time as it did the first: with the same exit
//! status, the same words, the same complaints. The first time is judged, too: what must be done is done, what must be refused is.
//!
//! `client`: which clients there are; `commands`: what they type; `cloud`: who they are to Keystone; `shell`: one terminal; `mask`: what is
//! different each time although nothing is; `verdict`: the comparison; `judge`: the table.
//!
//! Clusters that change their size are stacks of the scripted cloud; containers are real ones, on a Docker Engine, and pods on a real Kubernetes,
//! if a client has commands for them. Deliberately absent: how long commands take, which is mostly how long Python takes to start.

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
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use reqwest::Method;
use serde_json::json;
use tokio::{sync::Semaphore, task::JoinSet, time::sleep};

use self::{
    client::Client,
    cloud::Cloud,
    commands::Step,
    judge::Told,
    shell::{Ended, Shell},
};
use super::{Options, Stage, balancer, outside};
use crate::{
    Error,
    backend::{Backend, Journal, Script},
    check::coverage::Coverage,
    docker,
    nemesis::{Fault, Target},
    process::{Balancer, Program},
    report::{Progress, Summary},
    rest::{Endpoint, Request, baymodel},
};

/// The size of the campaign.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Only these clients; empty: all.
    pub only: Vec<String>,
    /// From one kill to the next.
    pub pause: Duration,
    /// Clients that type at the same time.
    pub together: usize,
}

/// What has to be there before: a Keystone and installed clients; for those that know pods, a Kubernetes.
#[derive(Clone, Debug)]
pub struct Ground {
    keystone: String,
    password: String,
    installed: PathBuf,
    /// Its kubeconfig, or where one comes from.
    kubernetes: Result<String, String>,
}

/// Commands under way.
type Busy = Arc<AtomicUsize>;

/// How long the last bays may take to be gone.
const REST: Duration = Duration::from_secs(60);
/// How long a question of the harness may take.
const ASKED: Duration = Duration::from_secs(30);
/// The templates that an administrator publishes, and the images of their machines.
const TEMPLATES: [(&str, &str); 2] = [("stacks", "first"), ("stacks-next", "second")];

impl Ground {
    /// Looks around.
    ///
    /// # Errors
    /// What is missing, and where it comes from.
    pub fn find() -> Result<Self, String> {
        let told = |name: &str, script: &str| std::env::var(name).map_err(|_| format!("no {name}; `scripts/{script} env` says it"));
        Ok(Self {
            keystone: told("JEROBOAM_TEST_KEYSTONE", "keystone.sh")?,
            password: told("JEROBOAM_TEST_KEYSTONE_PASSWORD", "keystone.sh")?,
            installed: told("JEROBOAM_TEST_CLIENTS", "clients.sh")?.into(),
            kubernetes: told("JEROBOAM_TEST_KUBERNETES", "kubernetes.sh"),
        })
    }
}

/// Names of all clients.
#[must_use]
pub fn names() -> Vec<&'static str> {
    client::CLIENTS.iter().map(|client| client.name).collect()
}

/// Runs the campaign.
pub async fn run(options: &Options, ground: &Ground, plan: &Plan) -> Result<Summary, Error> {
    let clients = chosen(plan, ground)?;
    let containers = clients.iter().any(|client| client.commands.contains("container-create"));
    if containers && !(docker::is_there().await && docker::has_image(&options.image).await) {
        return Err(Error::Setup(format!("no Docker Engine with the image {} answers, and old clients have containers", options.image)));
    }
    if containers {
        docker::nothing_left().await?;
    }
    let cloud = Cloud::enter(&ground.keystone, &ground.password).await?;
    let mut options = behind(options, &cloud, containers);
    if know_pods(&clients) {
        let kubeconfig = ground.kubernetes.clone().map_err(Error::Setup)?;
        options.tuning.insert("drivers.attach.kubeconfigs".to_owned(), format!("lab={kubeconfig}"));
    }
    let script = Script {
        change: (Duration::from_millis(5), Duration::from_millis(100)),
        stack: (Duration::from_millis(300), Duration::from_millis(1200)),
        ..Script::default()
    };
    let tuning = [("conductor.look_min", "1s"), ("conductor.look_max", "4s")];
    let (mut stage, backend) = Stage::with_cloud(&options, "clients", 3, &tuning, (script, Journal::default())).await?;
    let outcome = on(&mut stage, &backend, &clients, (&cloud, ground), plan).await;
    if containers {
        sweep(&stage).await?;
    }
    let mut summary = outcome?;
    stage.cluster.stop().await?;
    if containers && let Err(left) = docker::nothing_left().await {
        summary.finding(left.to_string());
    }
    Ok(summary)
}

async fn on(
    stage: &mut Stage,
    backend: &Backend,
    clients: &[&'static Client],
    (cloud, ground): (&Cloud, &Ground),
    plan: &Plan,
) -> Result<Summary, Error> {
    let members: Vec<String> = stage.cluster.members().iter().map(|member| member.address().to_owned()).collect();
    let balancer = Balancer::start(&stage.folder, &members)?;
    cloud.publish(balancer.url()).await?;
    let (shells, _doorway) = open(clients, cloud, ground, &balancer, &stage.folder).await?;
    let mut summary = Summary::default();
    let (told, kills) = twice(stage, &shells, plan).await?;
    judge::judge(&told, &stage.folder, &mut summary)?;
    let coverage = Coverage::default().with("members killed", kills.all, 2).with("kills with commands under way", kills.busy, 2);
    summary.coverage("clients", coverage);
    if let Err(late) = outside::gone(stage.hopper.roster(), backend, REST).await {
        summary.finding(format!("not everything is gone at the end: {late}"));
    }
    stage.last_questions(&mut summary).await?;
    outside::judge(backend, &stage.folder, &mut summary)?;
    balancer.stop().await?;
    Ok(summary)
}

/// Takes away what a run that went wrong has left on the Docker Engine.
async fn sweep(stage: &Stage) -> Result<(), Error> {
    for bay in outside::list(stage.hopper.roster()).await.unwrap_or_default().all {
        docker::sweep(&bay.uuid).await?;
    }
    Ok(())
}

fn chosen(plan: &Plan, ground: &Ground) -> Result<Vec<&'static Client>, Error> {
    let wanted = |client: &&Client| plan.only.is_empty() || plan.only.iter().any(|name| name == client.name);
    let clients: Vec<_> = client::CLIENTS.iter().filter(wanted).collect();
    let missing: Vec<_> = clients.iter().filter(|client| !client.is_installed(&ground.installed)).map(|client| client.name).collect();
    if missing.is_empty() {
        return Ok(clients);
    }
    Err(Error::Setup(format!("not installed: {0}; scripts/clients.sh install {0}", missing.join(" "))))
}

fn know_pods(clients: &[&Client]) -> bool {
    clients.iter().any(|client| client.commands.contains("pod-create"))
}

/// Members that take the tokens of this cloud, and a real Docker Engine where it is needed.
fn behind(options: &Options, cloud: &Cloud, containers: bool) -> Options {
    let mut options = Options { token: Some(cloud.administrator().to_owned()), ..options.clone() };
    options.tuning.extend(cloud.tuning());
    if containers {
        options.tuning.insert("drivers.docker.endpoint".to_owned(), "unix:///var/run/docker.sock".to_owned());
    }
    options
}

/// A terminal for each client, in a project and a folder of its own.
async fn open(
    clients: &[&'static Client],
    cloud: &Cloud,
    ground: &Ground,
    balancer: &Balancer,
    folder: &Path,
) -> Result<(Vec<Arc<Shell>>, Option<Program>), Error> {
    let doorway = if clients.iter().any(|client| client.old_keystone) { Some(cloud.doorway(folder).await?) } else { None };
    let administrator = Endpoint::new("haproxy", balancer.url(), cloud.administrator())?;
    balancer::up(&administrator).await?;
    let mut templates = Vec::new();
    for (name, image) in TEMPLATES {
        templates.push(publish(&administrator, name, image, ("swarm", "heat")).await?);
    }
    if know_pods(clients) {
        publish(&administrator, "attached", "none", ("kubernetes", "attach")).await?;
    }
    let busy = Busy::default();
    let mut shells = Vec::new();
    for &client in clients {
        let project = cloud.project(client.name).await?;
        let doorway = doorway.as_ref().filter(|_| client.old_keystone).map(|(_, url)| url.as_str());
        let words = ["first", "second"].into_iter().zip(templates.iter().cloned()).chain([("project", project.id.clone())]).collect();
        shells.push(Arc::new(Shell {
            client,
            steps: commands::read(client.name, client.commands)?,
            installed: ground.installed.clone(),
            folder: furnish(folder, client)?,
            member: cloud.environment(&project, "member", doorway),
            administrator: cloud.environment(&project, "admin", doorway),
            words,
            front: Endpoint::new("haproxy", balancer.url(), &project.token)?,
            busy: busy.clone(),
        }));
    }
    Ok((shells, doorway.map(|(program, _)| program)))
}

/// A template for everybody.
async fn publish(front: &Endpoint, name: &str, image: &str, (coe, driver): (&str, &str)) -> Result<String, Error> {
    let body = json!({"name": name, "image_id": image, "keypair_id": "me", "coe": coe, "driver": driver,
        "external_network_id": "public", "public": true});
    let request = Request { method: Method::POST, body: Some(body), ..Request::get("/v1/clustertemplates") };
    let reply = front.ask(&request.newest(), ASKED).await?;
    baymodel::uuid(&reply).map(str::to_owned).ok_or_else(|| Error::Setup(format!("the template {name} has no uuid: {}", reply.body)))
}

/// The folder in which a client types, with the files that its commands name.
fn furnish(folder: &Path, client: &Client) -> Result<PathBuf, Error> {
    let folder = folder.join(client.name);
    let out = folder.join("out");
    std::fs::create_dir_all(&out).map_err(Error::file("make", &out))?;
    let files = client::ours("files");
    for entry in std::fs::read_dir(&files).map_err(Error::file("read", &files))? {
        let path = entry.map_err(Error::file("read", &files))?.path();
        let copy = folder.join(path.file_name().unwrap_or_default());
        std::fs::copy(&path, &copy).map_err(Error::file("write", &copy))?;
    }
    Ok(folder)
}

/// Members that were killed.
#[derive(Clone, Copy, Debug, Default)]
struct Kills {
    all: u64,
    /// While commands were under way.
    busy: u64,
}

/// Everybody types everything, first in peace and then not.
async fn twice(stage: &mut Stage, shells: &[Arc<Shell>], plan: &Plan) -> Result<(Vec<Told>, Kills), Error> {
    let healthy = everybody(shells, plan.together, "healthy").await?;
    let over = AtomicBool::new(false);
    let typing = async {
        let dying = everybody(shells, plan.together, "under kills").await;
        over.store(true, Ordering::Relaxed);
        dying
    };
    let busy = shells.first().map(|shell| shell.busy.clone()).unwrap_or_default();
    let (dying, kills) = tokio::join!(typing, kill(stage, plan, &busy, &over));
    let (dying, kills) = (dying?, kills?);
    let pairs = shells.iter().zip(healthy.into_iter().zip(dying));
    let told = pairs.map(|(shell, (healthy, dying))| Told { client: shell.client, steps: shell.steps.clone(), healthy, dying });
    Ok((told.collect(), kills))
}

/// How everybody's commands ended, in the order of the terminals.
async fn everybody(shells: &[Arc<Shell>], together: usize, when: &str) -> Result<Vec<Vec<Ended>>, Error> {
    let total = shells.iter().map(|shell| shell.steps.len() as u64).sum();
    let progress = Arc::new(Progress::new(&format!("clients, {when}"), total));
    let seats = Arc::new(Semaphore::new(together.max(1)));
    let done = Arc::new(AtomicUsize::new(0));
    let mut terminals = JoinSet::new();
    for (place, shell) in shells.iter().cloned().enumerate() {
        let (progress, seats, done) = (progress.clone(), seats.clone(), done.clone());
        terminals.spawn(async move {
            let seat = seats.acquire().await;
            let told = |step: &Step| {
                let count = done.fetch_add(1, Ordering::Relaxed) as u64;
                progress.at(count, &format!("{}: {}", shell.client.name, step.words()));
            };
            let ended = shell.run(told).await;
            drop(seat);
            (place, ended)
        });
    }
    let mut all = terminals.join_all().await;
    all.sort_by_key(|(place, _)| *place);
    all.into_iter().map(|(_, ended)| ended).collect()
}

/// Kills a member and starts it again, until all have typed everything.
async fn kill(stage: &mut Stage, plan: &Plan, busy: &Busy, over: &AtomicBool) -> Result<Kills, Error> {
    let mut kills = Kills::default();
    let targets = [Target::Leader, Target::Follower, Target::Owner];
    for target in targets.into_iter().cycle() {
        sleep(plan.pause / 2).await;
        if over.load(Ordering::Relaxed) {
            break;
        }
        // Nobody owns anything while nothing is there.
        let found = target.find(&stage.cluster, &mut stage.chance).await;
        let victim = match found {
            Err(Error::Setup(_)) if target == Target::Owner => Target::Leader.find(&stage.cluster, &mut stage.chance).await?,
            found => found?,
        };
        kills.busy += u64::from(busy.load(Ordering::Relaxed) > 0);
        kills.all += 1;
        Fault::Kill.install(&mut stage.cluster, &victim, &stage.recorder)?;
        sleep(plan.pause / 2).await;
        Fault::Kill.heal(&mut stage.cluster, &victim, &stage.recorder).await?;
        stage.cluster.settled(REST).await?;
    }
    Ok(kills)
}
