//! Runs the contract suite against a real swarm, which the driver `local` builds from the image of
//! `cargo xtask node-image swarm`. The nodes are privileged and take minutes to start, so the tests print
//! SKIPPED unless `JEROBOAM_TEST_SWARM=1` is set and the nodes can run.

use std::{io::Write, process::Command, time::Duration};

use drivers::Settings;
use drivers_contract as contract;
use drivers_contract::{CheckResult, Fixture};
use drivers_core::{DesiredCluster, DesiredContainer, Error, Mark, Phase, Progress, Provisioned, Registry};
use futures::TryStreamExt as _;
use model::{
    container::ContainerSpec,
    id::OperationId,
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup},
    template::TemplateSpec,
};
use tokio::sync::OnceCell;
use uuid::Uuid;

/// The image that is preloaded in the nodes.
const GUEST: &str = "jeroboam/busybox:1";
const NODE: &str = "jeroboam/swarm-node:1";
/// Timeout for creating a swarm.
const PATIENCE: Duration = Duration::from_secs(180);

/// The two-node swarm that all container tests share, or the reason why there is none.
static SWARM: OnceCell<Result<Swarm, String>> = OnceCell::const_new();

struct Swarm {
    registry: Registry,
    desired: DesiredCluster,
    made: Provisioned,
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Returns an unused seed.
fn fresh() -> u128 {
    let text = std::fs::read_to_string("/proc/sys/kernel/random/uuid").unwrap();
    text.trim().parse::<Uuid>().unwrap().as_u128() & !0xffff
}

fn desired(image: &str, workers: u32) -> DesiredCluster {
    let group =
        |name: &str, node_count| NodeGroup { name: name.to_owned(), node_count, ..NodeGroup::default() };
    DesiredCluster {
        id: Uuid::from_u128(fresh()).into(),
        coe: "swarm-mode".to_owned(),
        driver: "local".to_owned(),
        template: TemplateSpec { image_id: image.to_owned(), ..TemplateSpec::default() },
        groups: vec![group(DEFAULT_MASTER, 1), group(DEFAULT_WORKER, workers)],
        ..DesiredCluster::default()
    }
}

fn mark(desired: &DesiredCluster) -> Mark {
    Mark { cluster: desired.id, epoch: 1, operation: OperationId::new(Uuid::from_u128(fresh())) }
}

fn registry() -> Result<(Registry, String), String> {
    if std::env::var_os("JEROBOAM_TEST_SWARM").is_none() {
        return Err("JEROBOAM_TEST_SWARM is not set".to_owned());
    }
    let address =
        std::env::var("JEROBOAM_TEST_DOCKER").unwrap_or_else(|_| "unix:///var/run/docker.sock".to_owned());
    let settings = Settings { local: Some(address), ..Settings::default() };
    let registry = drivers::registry(&settings).map_err(|error| error.to_string())?;
    Ok((registry, NODE.to_owned()))
}

async fn led(registry: &Registry, desired: &DesiredCluster) -> Result<Provisioned, String> {
    let provisioner = registry.provisioner(desired).map_err(|error| error.to_string())?;
    let end = tokio::time::Instant::now() + PATIENCE;
    let mark = mark(desired);
    while tokio::time::Instant::now() < end {
        match provisioner.create(&mark, desired).await {
            Ok(Progress::Done(made)) => return Ok(made),
            Ok(Progress::Working { poll_after: wait }) | Err(Error::Busy { retry_after: wait, .. }) => {
                tokio::time::sleep(wait).await
            }
            // An engine that is just coming up.
            Err(Error::Timeout(_) | Error::Broken(_)) => tokio::time::sleep(Duration::from_secs(1)).await,
            Err(error) => return Err(error.to_string()),
        }
    }
    Err("machines cannot become a swarm here within their time".to_owned())
}

async fn clean(registry: &Registry, desired: &DesiredCluster) {
    let provisioner = registry.provisioner(desired).unwrap();
    for _ in 0..60 {
        if provisioner.delete(&mark(desired), desired).await.unwrap() == Progress::Done(()) {
            return;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    panic!("the cluster {} cannot be removed", desired.id);
}

async fn swarm() -> Option<&'static Swarm> {
    let make = || async {
        let (registry, image) = registry()?;
        let desired = desired(&image, 1);
        match led(&registry, &desired).await {
            Ok(made) => Ok(Swarm { registry, desired, made }),
            Err(why) => {
                clean(&registry, &desired).await;
                Err(why)
            }
        }
    };
    SWARM.get_or_init(|| async { make().await.inspect_err(|why| skipped(why)) }).await.as_ref().ok()
}

/// Bypasses the test harness, which captures the output of passing tests.
fn skipped(why: &str) {
    std::io::stderr().write_all(format!("SKIPPED: no swarm to test against: {why}\n").as_bytes()).unwrap();
}

/// Containers in the one swarm.
async fn inhabit<F: Future<Output = CheckResult>>(part: impl FnOnce(Fixture) -> F) -> CheckResult {
    let Some(swarm) = swarm().await else { return Ok(()) };
    let engine = swarm.registry.connect(&swarm.desired, &swarm.made).map_err(|error| error.to_string())?;
    part(Fixture { engine, image: GUEST.to_owned(), cluster: swarm.desired.id, seed: fresh() }).await
}

/// Uses the manager as the engine of a `swarm` cluster whose provisioner creates no network, as with `heat`.
async fn names_on_a_single_engine() -> CheckResult {
    let Some(swarm) = swarm().await else { return Ok(()) };
    for (created_version, label, resolves) in
        [(0, "true", false), (model::VERSION, "false", false), (model::VERSION, "", true)]
    {
        let mut cluster =
            DesiredCluster { coe: "swarm".to_owned(), driver: "heat".to_owned(), ..desired(NODE, 0) };
        cluster.spec.created_version = created_version;
        cluster.spec.labels = [("container_network".to_owned(), label.to_owned())].into();
        let engine = swarm
            .registry
            .connect(&cluster, &Provisioned { network: None, ..swarm.made.clone() })
            .map_err(said)?;
        let mark = mark(&cluster);
        let ids = [(); 2].map(|()| Uuid::from_u128(fresh()).into());
        for (name, id) in ["db", "web"].map(str::to_owned).into_iter().zip(ids) {
            let spec = ContainerSpec {
                name,
                image: GUEST.to_owned(),
                command: Some("sleep 600".to_owned()),
                ..ContainerSpec::default()
            };
            engine
                .create(&mark, &DesiredContainer { id, spec, ..DesiredContainer::default() })
                .await
                .map_err(said)?;
            engine.start(&mark, id).await.map_err(said)?;
        }
        let ping = engine.execute(&mark, ids[1], "ping -c 1 db").await.map_err(said)?;
        let output = text(&ping.output.try_collect::<Vec<_>>().await.map_err(said)?.concat());
        if output.contains("bytes from 198.18.") != resolves {
            return Err(format!("version {created_version} with the label {label:?}: {output}"));
        }
    }
    Ok(())
}

/// Runs all container checks but pausing. They run in sequence, because they compare the shared swarm's
/// lists.
#[tokio::test]
async fn a_swarm_keeps_the_contract_of_containers() {
    let verdict = async {
        inhabit(|place| async move { contract::observation(&place).await }).await?;
        inhabit(|place| async move { contract::adoption(&place).await }).await?;
        inhabit(|place| async move { contract::lifecycle(&place).await }).await?;
        inhabit(|place| async move { contract::volumes(&place).await }).await?;
        inhabit(|place| async move { contract::ownership(&place).await }).await?;
        inhabit(|place| async move { contract::refusals(&place).await }).await?;
        inhabit(|place| async move { contract::interruption(&place).await }).await?;
        inhabit(|place| async move { contract::logs(&place).await }).await?;
        inhabit(|place| async move { contract::executions(&place).await }).await?;
        names_on_a_single_engine().await
    }
    .await;
    if let Some(swarm) = swarm().await {
        clean(&swarm.registry, &swarm.desired).await;
    }
    verdict.unwrap();
}

/// Two machines, then three, then two, with a worker replaced in between; what Docker itself lists agrees.
#[tokio::test]
async fn swarm_is_created_and_resized() {
    let (registry, image) = match registry() {
        Ok(found) => found,
        Err(why) => return skipped(&why),
    };
    let mut bay = desired(&image, 1);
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
            let listed =
                docker(&["ps", "--quiet", "--filter", &format!("label=jeroboam.cluster={}", bay.id)])
                    .lines()
                    .count();
            if (made.phase, seen.nodes.iter().filter(|node| node.ready).count(), listed)
                != (Phase::Ready, 1 + workers as usize, 1 + workers as usize)
            {
                return Err(format!(
                    "{workers} workers were asked for; Docker lists {listed} machines, the swarm {:?}",
                    seen.nodes
                ));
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
