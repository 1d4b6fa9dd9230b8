//! Runs the contract suite against a real Docker Engine: `JEROBOAM_TEST_DOCKER`, or the usual socket.
//! Without one, each test prints SKIPPED and the reason.

use std::{
    io::Write,
    process::Command,
    time::{Duration, Instant},
};

use drivers::Settings;
use drivers_contract as contract;
use drivers_contract::{CheckResult, Fixture};
use drivers_core::{About, DesiredCluster, Engine, Hint, Mark, Progress, Registry};
use futures::StreamExt;
use model::id::OperationId;
use tokio::sync::OnceCell;
use uuid::Uuid;

/// The image that `cargo xtask docker up` imports.
const IMAGE: &str = "jeroboam/busybox:1";

/// The driver registry, or the reason why there is no engine. Computed once.
static FOUND: OnceCell<Result<Registry, String>> = OnceCell::const_new();

async fn registry() -> Option<Registry> {
    let found = FOUND.get_or_init(|| async { find().await }).await;
    // Bypasses the test harness, which captures the output of passing tests.
    let say = |why: String| {
        let line = format!("SKIPPED: no Docker Engine to test against: {why}\n");
        std::io::stderr().write_all(line.as_bytes()).unwrap();
    };
    found.clone().map_err(say).ok()
}

async fn find() -> Result<Registry, String> {
    let address =
        std::env::var("JEROBOAM_TEST_DOCKER").unwrap_or_else(|_| "unix:///var/run/docker.sock".to_owned());
    if address == "none" {
        return Err("JEROBOAM_TEST_DOCKER is none".to_owned());
    }
    let registry = drivers::registry(&Settings { local: Some(address), ..Settings::default() })
        .map_err(|error| error.to_string())?;
    look(&registry).await.map_err(|error| format!("{error}; `cargo xtask docker up` starts one"))?;
    Ok(registry)
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

async fn look(registry: &Registry) -> Result<(), drivers_core::Error> {
    let desired = cluster();
    registry.provisioner(&desired)?.look(&desired).await.map(|_| ())
}

/// Returns an unused seed.
fn fresh() -> u128 {
    let text = std::fs::read_to_string("/proc/sys/kernel/random/uuid").unwrap();
    // Room for the numbers that the suite counts up from here.
    text.trim().parse::<Uuid>().unwrap().as_u128() & !0xffff
}

fn cluster() -> DesiredCluster {
    DesiredCluster {
        id: Uuid::from_u128(fresh()).into(),
        coe: "swarm".to_owned(),
        driver: "local".to_owned(),
        ..DesiredCluster::default()
    }
}

/// Runs a check in a new cluster, which is removed afterwards even if the check fails.
async fn inhabit<F: Future<Output = CheckResult>>(part: impl FnOnce(Fixture) -> F) {
    let Some(registry) = registry().await else { return };
    let desired = cluster();
    let provisioner = registry.provisioner(&desired).unwrap();
    let mark = Mark { cluster: desired.id, epoch: 1, operation: OperationId::new(Uuid::from_u128(fresh())) };
    let Progress::Done(made) = provisioner.create(&mark, &desired).await.unwrap() else {
        panic!("a local cluster is made at once")
    };
    let engine = registry.connect(&desired, &made).unwrap();
    let verdict = part(Fixture { engine, image: IMAGE.to_owned(), cluster: desired.id, seed: fresh() }).await;
    clean(&registry, &desired).await;
    verdict.unwrap();
}

async fn clean(registry: &Registry, desired: &DesiredCluster) {
    let mark = Mark { cluster: desired.id, epoch: 1, operation: OperationId::new(Uuid::from_u128(fresh())) };
    let provisioner = registry.provisioner(desired).unwrap();
    for _ in 0..20 {
        if provisioner.delete(&mark, desired).await.expect("cleaning up") == Progress::Done(()) {
            return;
        }
    }
    panic!("the cluster {} cannot be removed", desired.id);
}

#[tokio::test]
async fn an_engine_describes_itself() {
    inhabit(|place| async move {
        contract::observation(&place).await?;
        contract::machines(&place).await.map(drop)
    })
    .await;
}

containers!(inhabit);

#[tokio::test]
async fn a_container_pauses() {
    inhabit(|place| async move { contract::pausing(&place).await }).await;
}

#[tokio::test]
async fn container_data_outlives_its_process() {
    inhabit(|place| async move { contract::volumes(&place).await }).await;
}

#[tokio::test]
async fn logs_are_read() {
    inhabit(|place| async move { contract::logs(&place).await }).await;
}

#[tokio::test]
async fn commands_are_executed() {
    inhabit(|place| async move { contract::executions(&place).await }).await;
}

#[tokio::test]
async fn cluster_is_created_once() {
    let Some(registry) = registry().await else { return };
    let one = cluster();
    let other = cluster();
    let verdict = contract::provisioner(&registry, [&one, &other], IMAGE, fresh()).await;
    clean(&registry, &one).await;
    clean(&registry, &other).await;
    verdict.unwrap();
}

/// An external change soon yields a hint for that container.
#[tokio::test]
async fn killed_container_emits_an_event() {
    inhabit(|place| async move {
        let mark =
            Mark { cluster: place.cluster, epoch: 1, operation: OperationId::new(Uuid::from_u128(fresh())) };
        let id = Uuid::from_u128(place.seed);
        let command = Some("sleep 1000".to_owned());
        let spec =
            model::container::ContainerSpec { image: place.image.clone(), command, ..Default::default() };
        let said = |error: drivers_core::Error| error.to_string();
        place
            .engine
            .create(&mark, &drivers_core::DesiredContainer { id: id.into(), spec, ..Default::default() })
            .await
            .map_err(said)?;
        place.engine.start(&mark, id.into()).await.map_err(said)?;
        let mut hints = place.engine.watch().ok_or("it cannot be watched")?.hints;
        let kill = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let killed = tokio::task::spawn_blocking(move || docker(&["kill", &format!("jeroboam-{id}")]));
            killed.await.map(|_| Instant::now())
        };
        // The stream also carries the containers of other tests on this engine.
        let ours = Hint { cluster: place.cluster, about: About::Container(id.into()) };
        let told = async {
            while let Some(hint) = hints.next().await {
                if hint.map_err(said)? == ours {
                    return Ok(Instant::now());
                }
            }
            Err("the stream ended".to_owned())
        };
        let told = tokio::time::timeout(Duration::from_secs(30), told);
        let (told, killed) = tokio::join!(told, kill);
        let late = told
            .map_err(|_| "nothing was told")??
            .saturating_duration_since(killed.map_err(|error| error.to_string())?);
        if late < Duration::from_secs(2) { Ok(()) } else { Err(format!("told {late:?} later")) }
    })
    .await;
}

/// Returns the output of a command in a container.
async fn run(engine: &dyn Engine, mark: &Mark, id: Uuid, command: &str) -> String {
    let mut execution = engine.execute(mark, id.into(), command).await.unwrap();
    let mut said: Vec<u8> = Vec::new();
    while let Some(piece) = execution.output.next().await {
        said.extend_from_slice(&piece.unwrap());
    }
    execution.exit.await.unwrap();
    text(&said)
}

/// A lost container is recreated with its data. Its anonymous volume is removed with it, and a named one with
/// the cluster.
#[tokio::test]
async fn data_is_read_back_after_a_fail_over() {
    let Some(registry) = registry().await else { return };
    let desired = cluster();
    let provisioner = registry.provisioner(&desired).unwrap();
    let mark =
        |epoch| Mark { cluster: desired.id, epoch, operation: OperationId::new(Uuid::from_u128(fresh())) };
    let Progress::Done(made) = provisioner.create(&mark(1), &desired).await.unwrap() else {
        panic!("a local cluster is made at once")
    };
    let engine = registry.connect(&desired, &made).unwrap();
    let id = Uuid::from_u128(fresh());
    let at = |path: &str, name: Option<&str>| {
        let mount_path = path.to_owned();
        let name = name.map(str::to_owned);
        model::container::Volume { mount_path, name, ..Default::default() }
    };
    let spec = model::container::ContainerSpec {
        image: IMAGE.to_owned(),
        command: Some("sleep 1000".to_owned()),
        volumes: vec![at("/own", None), at("/shared", Some("conf"))],
        ..Default::default()
    };
    let container = drivers_core::DesiredContainer { id: id.into(), spec, ..Default::default() };
    let volumes = || {
        docker(&["volume", "ls", "--quiet", "--filter", &format!("label=jeroboam.cluster={}", desired.id)])
    };

    let mut read = Vec::new();
    for epoch in 1..=2 {
        engine.create(&mark(epoch), &container).await.unwrap();
        engine.start(&mark(epoch), id.into()).await.unwrap();
        let command = "sh -c 'cat /own/word /shared/word 2>/dev/null; echo own > /own/word; echo shared > \
                       /shared/word'";
        read.push(run(engine.as_ref(), &mark(epoch), id, command).await);
        docker(&["rm", "--force", &format!("jeroboam-{id}")]);
    }
    engine.remove(&mark(3), id.into()).await.unwrap();
    let kept = volumes();
    clean(&registry, &desired).await;
    assert_eq!(read, ["", "own\nshared\n"]);
    assert_eq!(kept.trim(), format!("jeroboam-{}-conf", desired.id));
    assert_eq!(volumes(), "");
}

/// A foreign container with our name is neither adopted nor removed, and a duplicate network is removed.
#[tokio::test]
async fn foreign_objects_are_left_alone() {
    let Some(registry) = registry().await else { return };
    let desired = cluster();
    let provisioner = registry.provisioner(&desired).unwrap();
    let mark = Mark { cluster: desired.id, epoch: 1, operation: OperationId::new(Uuid::from_u128(fresh())) };
    let id = Uuid::from_u128(fresh());
    docker(&["create", "--name", &format!("jeroboam-{id}"), IMAGE, "true"]);
    let label = format!("jeroboam.cluster={}", desired.id);
    let name = format!("jeroboam-{}", desired.id);
    let oldest = docker(&["network", "create", "--label", &label, &name]);
    docker(&["network", "create", "--label", &label, &format!("{name}-younger")]);

    let Progress::Done(seen) = provisioner.create(&mark, &desired).await.unwrap() else {
        panic!("a local cluster is made at once")
    };
    assert_eq!(seen.backend_id, oldest.trim());
    let kept = docker(&["network", "ls", "--no-trunc", "--quiet", "--filter", &format!("label={label}")]);
    assert_eq!(kept, oldest);
    let engine = registry.connect(&desired, &seen).unwrap();
    let spec = model::container::ContainerSpec { image: IMAGE.to_owned(), ..Default::default() };
    let answers = [
        engine
            .create(&mark, &drivers_core::DesiredContainer { id: id.into(), spec, ..Default::default() })
            .await
            .map(|_| ()),
        engine.start(&mark, id.into()).await.map(|_| ()),
        engine.remove(&mark, id.into()).await,
    ];
    clean(&registry, &desired).await;
    docker(&["rm", &format!("jeroboam-{id}")]);
    for answer in answers {
        assert_eq!(answer.unwrap_err().class(), drivers_core::Class::Refused);
    }
}

/// Unsupported actions are rejected without a request.
#[tokio::test]
async fn single_engine_reports_unsupported_operations() {
    let registry = drivers::registry(&Settings {
        local: Some("unix:///nonexistent/docker.sock".to_owned()),
        ..Settings::default()
    })
    .unwrap();
    contract::without_nodes(&registry, &cluster(), fresh()).await.unwrap();
}

/// An unreachable address fails in time, with an error that rules out an effect.
#[tokio::test]
async fn unreachable_engine_is_reported() {
    for address in ["unix:///nonexistent/docker.sock", "tcp://127.0.0.1:1"] {
        let registry =
            drivers::registry(&Settings { local: Some(address.to_owned()), ..Settings::default() }).unwrap();
        assert_eq!(look(&registry).await.unwrap_err().class(), drivers_core::Class::Broken, "{address}");
    }
}

fn docker(arguments: &[&str]) -> String {
    let output = Command::new("docker").args(arguments).output().unwrap();
    assert!(output.status.success(), "docker {arguments:?}: {}", text(&output.stderr));
    text(&output.stdout)
}
