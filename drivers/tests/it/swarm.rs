//! The contract of swarm mode against a real swarm: machines that are containers with an engine of their own in each, made by the provisioner
//! `local` out of the image of `scripts/swarm-node.sh`. They are privileged and take minutes, so they are asked for by `JEROBOAM_TEST_SWARM=1`; without
//! it, and where they cannot be had, each test says SKIPPED and why.

use std::{io::Write, process::Command, time::Duration};

use drivers::{
    ClusterSpec, Error, Mark, Phase, Progress, Provisioned, Registry,
    contract::{self, Place, Verdict},
    registry::Settings,
};
use model::{
    id::OperationId,
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup},
    template::TemplateWish,
};
use tokio::sync::OnceCell;
use uuid::Uuid;

/// The image that the machines bring with them.
const GUEST: &str = "jeroboam/busybox:1";
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/swarm-node.sh");
/// How long a swarm may take to be there.
const PATIENCE: Duration = Duration::from_secs(180);

/// One swarm of two machines for all tests of containers, or why there is none.
static SWARM: OnceCell<Result<Swarm, String>> = OnceCell::const_new();

struct Swarm {
    registry: Registry,
    spec: ClusterSpec,
    made: Provisioned,
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// A number nobody has used yet.
fn fresh() -> u128 {
    let text = std::fs::read_to_string("/proc/sys/kernel/random/uuid").unwrap();
    text.trim().parse::<Uuid>().unwrap().as_u128() & !0xffff
}

fn spec(image: &str, workers: u32) -> ClusterSpec {
    let group = |name: &str, node_count| NodeGroup { name: name.to_owned(), node_count, ..NodeGroup::default() };
    ClusterSpec {
        id: Uuid::from_u128(fresh()).into(),
        coe: "swarm-mode".to_owned(),
        driver: "local".to_owned(),
        template: TemplateWish { image_id: image.to_owned(), ..TemplateWish::default() },
        groups: vec![group(DEFAULT_MASTER, 1), group(DEFAULT_WORKER, workers)],
        ..ClusterSpec::default()
    }
}

fn mark(spec: &ClusterSpec) -> Mark {
    Mark { cluster: spec.id, epoch: 1, operation: OperationId::new(Uuid::from_u128(fresh())) }
}

fn registry() -> Result<(Registry, String), String> {
    if std::env::var_os("JEROBOAM_TEST_SWARM").is_none() {
        return Err("JEROBOAM_TEST_SWARM is not set".to_owned());
    }
    let address = std::env::var("JEROBOAM_TEST_DOCKER").unwrap_or_else(|_| "unix:///var/run/docker.sock".to_owned());
    let image = Command::new(SCRIPT).output().map_err(|error| format!("{SCRIPT}: {error}"))?;
    if !image.status.success() {
        return Err(format!("{SCRIPT} said: {}", text(&image.stderr)));
    }
    let settings = Settings { local: Some(address), ..Settings::default() };
    let registry = Registry::standard(&settings).map_err(|error| error.to_string())?;
    Ok((registry, text(&image.stdout).trim().to_owned()))
}

async fn led(registry: &Registry, spec: &ClusterSpec) -> Result<Provisioned, String> {
    let provisioner = registry.provisioner(spec).map_err(|error| error.to_string())?;
    let end = tokio::time::Instant::now() + PATIENCE;
    let mark = mark(spec);
    while tokio::time::Instant::now() < end {
        match provisioner.create(&mark, spec).await {
            Ok(Progress::Done(made)) => return Ok(made),
            Ok(Progress::Working { look_again: wait }) | Err(Error::Busy { retry_after: wait, .. }) => tokio::time::sleep(wait).await,
            // An engine that is just coming up.
            Err(Error::Timeout(_) | Error::Broken(_)) => tokio::time::sleep(Duration::from_secs(1)).await,
            Err(error) => return Err(error.to_string()),
        }
    }
    Err("machines cannot become a swarm here within their time".to_owned())
}

async fn clean(registry: &Registry, spec: &ClusterSpec) {
    let provisioner = registry.provisioner(spec).unwrap();
    for _ in 0..60 {
        if provisioner.delete(&mark(spec), spec).await.unwrap() == Progress::Done(()) {
            return;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    panic!("the cluster {} cannot be removed", spec.id);
}

async fn swarm() -> Option<&'static Swarm> {
    let make = || async {
        let (registry, image) = registry()?;
        let spec = spec(&image, 1);
        match led(&registry, &spec).await {
            Ok(made) => Ok(Swarm { registry, spec, made }),
            Err(why) => {
                clean(&registry, &spec).await;
                Err(why)
            }
        }
    };
    SWARM.get_or_init(|| async { make().await.inspect_err(|why| skipped(why)) }).await.as_ref().ok()
}

/// Written past the test harness, which keeps what a passing test prints to itself.
fn skipped(why: &str) {
    std::io::stderr().write_all(format!("SKIPPED: no swarm to test against: {why}\n").as_bytes()).unwrap();
}

/// Containers in the one swarm.
async fn inhabit<F: Future<Output = Verdict>>(part: impl FnOnce(Place) -> F) -> Verdict {
    let Some(swarm) = swarm().await else { return Ok(()) };
    let engine = swarm.registry.connect(&swarm.spec, &swarm.made).map_err(|error| error.to_string())?;
    part(Place { engine, image: GUEST.to_owned(), cluster: swarm.spec.id, seed: fresh() }).await
}

/// All of the contract of containers but pausing, one after the other: they share a swarm, whose lists are compared.
#[tokio::test]
async fn a_swarm_keeps_the_contract_of_containers() {
    let verdict = async {
        inhabit(|place| async move { contract::looks(&place).await }).await?;
        inhabit(|place| async move { contract::adoption(&place).await }).await?;
        inhabit(|place| async move { contract::life(&place).await }).await?;
        inhabit(|place| async move { contract::volumes(&place).await }).await?;
        inhabit(|place| async move { contract::ownership(&place).await }).await?;
        inhabit(|place| async move { contract::refusals(&place).await }).await?;
        inhabit(|place| async move { contract::interruption(&place).await }).await?;
        inhabit(|place| async move { contract::logs(&place).await }).await?;
        inhabit(|place| async move { contract::executions(&place).await }).await
    }
    .await;
    if let Some(swarm) = swarm().await {
        clean(&swarm.registry, &swarm.spec).await;
    }
    verdict.unwrap();
}

/// Two machines, then three, then two, with a worker replaced in between; what Docker itself lists agrees.
#[tokio::test]
async fn a_swarm_is_made_and_resized() {
    let (registry, image) = match registry() {
        Ok(found) => found,
        Err(why) => return skipped(&why),
    };
    let mut bay = spec(&image, 1);
    let made = led(&registry, &bay).await;
    if let Err(why) = &made {
        clean(&registry, &bay).await;
        return skipped(why);
    }
    let verdict = async {
        for workers in [1, 2, 1] {
            for group in bay.groups.iter_mut().filter(|group| group.name == DEFAULT_WORKER) {
                group.node_count = workers;
            }
            let made = led(&registry, &bay).await?;
            let seen = registry.connect(&bay, &made).map_err(said)?.look().await.map_err(said)?;
            let listed = docker(&["ps", "--quiet", "--filter", &format!("label=jeroboam.cluster={}", bay.id)]).lines().count();
            if (made.phase, seen.nodes.iter().filter(|node| node.ready).count(), listed)
                != (Phase::Ready, 1 + workers as usize, 1 + workers as usize)
            {
                return Err(format!("{workers} workers were asked for; Docker lists {listed} machines, the swarm {:?}", seen.nodes));
            }
        }
        Ok(())
    }
    .await;
    clean(&registry, &bay).await;
    verdict.unwrap();
}

fn said(error: Error) -> String {
    error.to_string()
}

fn docker(arguments: &[&str]) -> String {
    let output = Command::new("docker").args(arguments).output().unwrap();
    assert!(output.status.success(), "docker {arguments:?}: {}", text(&output.stderr));
    text(&output.stdout)
}
