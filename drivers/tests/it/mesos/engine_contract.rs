//! The drivers' contract, and the rules that are special to Marathon.

use drivers_contract as contract;
use drivers_core::{DesiredContainer, DesiredWorkload, Mark, WorkloadName};
use model::{
    container::{ContainerSpec, ContainerStatus, Port},
    workload::{WorkloadKind, WorkloadStatus},
};
use serde_json::{Value, json};
use uuid::Uuid;

use super::server::{IMAGE, Server, applied, launch_time, new_cluster};
use crate::contract_kit::{eventually, fresh, on_both_servers};

on_both_servers!(
    cluster_is_created_once,
    every_node_reports_health,
    container_is_created_once,
    an_owner_may_die_at_any_moment,
    container_runs_and_exits,
    a_container_belongs_to_its_cluster,
    invalid_specs_are_refused,
    workloads_are_applied_and_deleted,
    an_ended_container_stays_so_and_others_launch,
    a_relaunch_before_the_next_poll_runs_nothing_and_hides_no_exit_code,
    a_container_publishes_its_ports_on_its_agent,
    a_pod_that_fits_no_agent_says_why_and_holds_no_deployment,
    an_update_drops_what_the_manifest_has_dropped,
    a_service_selects_several_pods_and_records_take_no_port,
);

const LONG_RUNNING: &str = "trap 'exit 0' TERM; while true; do sleep 1; done";

async fn cluster_is_created_once(server: &Server) {
    contract::provisioner(&server.registry, [&new_cluster(), &new_cluster()], IMAGE, fresh()).await.unwrap();
    contract::without_nodes(&server.registry, &server.desired, fresh()).await.unwrap();
}

async fn every_node_reports_health(server: &Server) {
    assert_eq!(contract::machines(&server.fixture().await).await.unwrap().nodes.len(), 2);
}

async fn container_is_created_once(server: &Server) {
    contract::adoption(&server.fixture().await).await.unwrap();
}

async fn an_owner_may_die_at_any_moment(server: &Server) {
    contract::interruption(&server.fixture().await).await.unwrap();
}

async fn container_runs_and_exits(server: &Server) {
    contract::lifecycle(&server.fixture().await).await.unwrap();
}

async fn a_container_belongs_to_its_cluster(server: &Server) {
    contract::ownership(&server.fixture().await).await.unwrap();
}

async fn invalid_specs_are_refused(server: &Server) {
    contract::refusals(&server.fixture().await).await.unwrap();
}

async fn workloads_are_applied_and_deleted(server: &Server) {
    contract::workloads(&server.fixture().await).await.unwrap();
}

fn container(script: &str) -> DesiredContainer {
    let command = Some(format!("sh -c \"{script}\""));
    let spec = ContainerSpec { image: IMAGE.to_owned(), command, ..ContainerSpec::default() };
    DesiredContainer { id: Uuid::from_u128(fresh()).into(), spec, ..DesiredContainer::default() }
}

fn workload(kind: WorkloadKind, name: &str, spec: &Value) -> DesiredWorkload {
    DesiredWorkload {
        id: Uuid::from_u128(fresh()).into(),
        name: WorkloadName { kind, namespace: "default".to_owned(), name: name.to_owned() },
        manifest: json!({"metadata": {"labels": {"app": "web"}}, "spec": spec}),
    }
}

/// Returns a pod whose container has these further fields.
fn pod(name: &str, mut container: Value) -> DesiredWorkload {
    container["image"] = IMAGE.into();
    container["command"] = json!(["sh", "-c", LONG_RUNNING]);
    workload(WorkloadKind::Pod, name, &json!({"containers": [container], "terminationGracePeriodSeconds": 1}))
}

async fn an_ended_container_stays_so_and_others_launch(server: &Server) {
    let engine = server.engine().await;
    let start = server.mark(2);
    for (script, exit_code) in [("exit 0", Some(0)), ("exit 3", Some(3))] {
        let job = container(script);
        engine.create(&server.mark(1), &job).await.unwrap();
        engine.start(&start, job.id).await.unwrap();
        eventually("the job ends", async || {
            engine.keep_stopped(&start, job.id).await.unwrap();
            let observed = engine.container(job.id).await.unwrap()?;
            let has_ended = observed.status == ContainerStatus::Stopped && observed.exit_code == exit_code;
            (has_ended && !observed.may_restart).then_some(())
        })
        .await;
    }
    let ended = engine.containers(server.desired.id).await.unwrap();
    server.restart().await;

    let other = container(LONG_RUNNING);
    engine.create(&server.mark(3), &other).await.unwrap();
    assert_eq!(engine.start(&server.mark(4), other.id).await.unwrap().status, ContainerStatus::Running);
    engine.keep_stopped(&server.mark(4), other.id).await.unwrap();
    tokio::time::sleep(launch_time(server)).await;
    assert_eq!(engine.container(other.id).await.unwrap().unwrap().status, ContainerStatus::Running);
    for job in ended {
        let resumed = engine.start(&Mark { epoch: 2, ..start }, job.id).await.unwrap();
        assert_eq!(resumed, job, "a new owner that resumes the start does not repeat the run");
        assert_eq!(server.app(&job.external_id).await["instances"], 0);
    }
}

async fn a_relaunch_before_the_next_poll_runs_nothing_and_hides_no_exit_code(server: &Server) {
    let engine = server.engine().await;
    let job = container("sleep 5; exit 3");
    let app = engine.create(&server.mark(1), &job).await.unwrap().external_id;
    assert_eq!(engine.start(&server.mark(2), job.id).await.unwrap().status, ContainerStatus::Running);
    eventually("the job ends", async || engine.container(job.id).await.unwrap()?.may_restart.then_some(()))
        .await;
    server.restart().await;
    let is_refused =
        async || server.app(&app).await["lastTaskFailure"]["message"] == "Container exited with status 125";
    eventually("Docker refuses the relaunch", async || is_refused().await.then_some(())).await;
    engine.keep_stopped(&server.mark(2), job.id).await.unwrap();
    let observed = engine.container(job.id).await.unwrap().unwrap();
    assert_eq!(
        (observed.status, observed.exit_code, observed.may_restart),
        (ContainerStatus::Stopped, Some(3), false)
    );
    assert_eq!(engine.start(&server.mark(3), job.id).await.unwrap().status, ContainerStatus::Running);
}

async fn a_container_publishes_its_ports_on_its_agent(server: &Server) {
    let engine = server.engine().await;
    let mut web = container(LONG_RUNNING);
    let port = |host_port, udp| Port { container_port: 80, host_port, udp, count: 1 };
    web.spec.ports = vec![port(31_555, false), port(31_556, true)];
    let created = engine.create(&server.mark(1), &web).await.unwrap();
    assert_eq!(created.serving.map(|serving| serving.endpoints), Some(Vec::new()));
    let endpoints = engine.start(&server.mark(2), web.id).await.unwrap().serving.unwrap().endpoints;
    let ports = Vec::from_iter(endpoints.iter().map(|endpoint| (endpoint.port, endpoint.udp)));
    assert_eq!(ports, [(31_555, false), (31_556, true)]);
    let agents = engine.look().await.unwrap().nodes;
    assert!(agents.iter().any(|agent| agent.name == endpoints[0].node), "{agents:?} {endpoints:?}");
}

async fn a_pod_that_fits_no_agent_says_why_and_holds_no_deployment(server: &Server) {
    let engine = server.engine().await;
    let mut last = None;
    for (name, container, cause) in [
        ("cpus", json!({"resources": {"limits": {"cpu": "1000"}}}), "CPUs"),
        ("memory", json!({"resources": {"limits": {"memory": "1Ti"}}}), "memory"),
        ("port", json!({"ports": [{"containerPort": 80, "hostPort": 80}]}), "31000 to 32000"),
    ] {
        let desired = pod(name, container);
        let observed = applied(&engine, &server.mark(1), &desired).await.unwrap();
        assert_eq!(observed.status, WorkloadStatus::Pending);
        assert!(observed.reason.as_ref().is_some_and(|reason| reason.contains(cause)), "{observed:?}");
        last = Some(desired.id);
    }
    server.await_no_deployments().await;

    let port = json!({"ports": [{"containerPort": 80, "hostPort": 31_080}]});
    let mended = DesiredWorkload { id: last.unwrap(), ..pod("port", port) };
    let observed = applied(&engine, &server.mark(2), &mended).await.unwrap();
    assert_eq!((observed.status, observed.reason), (WorkloadStatus::Running, None));
    assert_eq!(observed.address, observed.host.map(|host| format!("{host}:31080")));
}

/// The mock's health checks always pass.
#[tokio::test]
async fn a_pod_whose_probe_fails_is_created_before_its_first_kill() {
    let Some(server) = Server::real() else { return };
    let probe = json!({"tcpSocket": {"port": 80}, "periodSeconds": 2, "failureThreshold": 1000});
    let desired = pod("deaf", json!({"livenessProbe": probe}));
    let observed = applied(&server.engine().await, &server.mark(1), &desired).await.unwrap();
    assert_eq!(observed.status, WorkloadStatus::Pending);
    assert_eq!(observed.reason.as_deref(), Some("its liveness probe fails"));
    server.clean_up().await;
}

async fn an_update_drops_what_the_manifest_has_dropped(server: &Server) {
    let engine = server.engine().await;
    let mut desired = pod("web", json!({"env": [{"name": "OLD", "value": "1"}]}));
    let probe = json!({"tcpSocket": {"port": 80}});
    desired.manifest["spec"]["containers"][0]["livenessProbe"] = probe;
    desired.manifest["spec"]["containers"][0]["resources"] = json!({"limits": {"cpu": "1000"}});
    desired.manifest["spec"]["nodeSelector"] = json!({"rack": "a"});
    applied(&engine, &server.mark(1), &desired).await.unwrap();
    desired.manifest["spec"] =
        json!({"containers": [{"image": IMAGE, "resources": {"limits": {"cpu": "999"}}}]});
    applied(&engine, &server.mark(2), &desired).await.unwrap();
    let app = server.app(&format!("{}/run/pod/default/web", server.group())).await;
    for path in ["/args/0", "/constraints/0", "/healthChecks/0", "/env/OLD", "/container/docker/parameters/0"]
    {
        assert_eq!(app.pointer(path), None, "{path}");
    }
    assert_eq!(app["cpus"].as_f64(), Some(999.0));
}

async fn a_service_selects_several_pods_and_records_take_no_port(server: &Server) {
    let engine = server.engine().await;
    let spec = json!({"selector": {"app": "web"}, "ports": [{"port": 80}]});
    let service = workload(WorkloadKind::Service, "web", &spec);
    for desired in [&pod("first", json!({})), &service, &pod("second", json!({}))] {
        applied(&engine, &server.mark(1), desired).await.unwrap();
    }
    server.await_no_deployments().await;
    let observed = engine.workloads(server.desired.id).await.unwrap();
    let runs =
        |one: &drivers_core::ObservedWorkload| one.status == WorkloadStatus::Running && one.address.is_some();
    assert!(observed.len() == 3 && observed.iter().all(runs), "{observed:?}");
    for record in [&observed[0].external_id, &format!("{}/cluster", server.group())] {
        assert_eq!(server.app(record).await.pointer("/portDefinitions/0"), None, "{record}");
    }
}
