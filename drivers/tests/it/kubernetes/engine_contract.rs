//! The product's engine, on the fake and on a real server.

use std::{sync::Arc, time::Duration};

use drivers_contract as contract;
use drivers_contract::CheckResult;
use drivers_core::{About, Access, DesiredWorkload, Engine, LogOptions, Mark, Progress};
use drivers_engines::kubernetes::{Client, KubernetesEngine};
use futures::StreamExt;
use model::workload::{WorkloadKind, WorkloadStatus};
use serde_json::json;
use uuid::Uuid;

use super::{
    fault_proxy::FaultProxy,
    place, pod,
    server::{IMAGE, Server, skipped},
};
use crate::contract_kit::{eventually, fresh, on_both_servers};

on_both_servers![
    server_describes_itself,
    the_contract_of_workloads_holds,
    second_manifest_removes_fields_of_the_first,
    changes_emit_events,
    expired_watch_is_restarted,
    conflicting_apply_is_retried,
];

/// An engine that reaches the server through a proxy.
async fn troubled(server: &Server) -> (FaultProxy, KubernetesEngine) {
    let between = FaultProxy::start(server.http.clone()).await;
    let client = Client::new(&between.address, Access::default()).unwrap();
    (between, KubernetesEngine::new(Arc::new(client), server.cluster, None))
}

async fn withdrawn(engine: &dyn Engine, mark: &Mark, wanted: &DesiredWorkload) {
    let gone = async || {
        (engine.withdraw(mark, wanted.id, &wanted.name).await.unwrap() == Progress::Done(())).then_some(())
    };
    eventually("the workload is gone", gone).await;
}

/// Runs a part of the suite, and leaves nothing of the cluster behind.
async fn inhabit<F: Future<Output = CheckResult>>(
    server: &Server,
    part: impl FnOnce(contract::Fixture) -> F,
) {
    let cluster = server.cluster;
    let engine = server.engine();
    let verdict = part(place(Arc::clone(&engine), IMAGE, cluster, fresh())).await;
    for seen in engine.workloads(cluster).await.unwrap() {
        let mark = Mark { cluster, epoch: u64::MAX, operation: Uuid::from_u128(1).into() };
        engine.withdraw(&mark, seen.id, &seen.name).await.unwrap();
    }
    verdict.unwrap();
}

async fn server_describes_itself(server: &Server) {
    inhabit(server, |place| async move {
        contract::observation(&place).await?;
        contract::machines(&place).await.map(drop)
    })
    .await;
}

async fn the_contract_of_workloads_holds(server: &Server) {
    inhabit(server, |place| async move { contract::workloads(&place).await }).await;
    for kind in ["pods", "services", "replicationcontrollers"] {
        assert!(
            server.fake.iter().all(|fake| fake.with(|api| api.list(&format!("/api/v1/{kind}")).is_empty())),
            "{kind} are left"
        );
    }
}

async fn second_manifest_removes_fields_of_the_first(server: &Server) {
    let engine = server.engine();
    let mark = Mark { cluster: server.cluster, epoch: 1, operation: Uuid::from_u128(1).into() };
    let mut wanted = pod(&format!("pruned-{:x}", fresh() >> 100));
    wanted.name.kind = WorkloadKind::Service;
    let path = format!("/api/v1/namespaces/default/services/{}", wanted.name.name);
    for key in ["first", "second"] {
        wanted.manifest = json!({"metadata": {"annotations": {key: "1"}}, "spec": {"ports": [{"port": 80}]}});
        engine.apply(&mark, &wanted).await.unwrap();
        let metadata = server.http.get(&path).await.1["metadata"].take();
        assert_eq!(
            ["first", "second"].map(|name| metadata["annotations"].get(name).is_some()),
            [key == "first", key == "second"]
        );
        let owners = metadata["managedFields"]
            .as_array()
            .unwrap()
            .iter()
            .map(|entry| [&entry["manager"], &entry["operation"]]);
        assert_eq!(
            owners.collect::<Vec<_>>(),
            [["jeroboam", "Apply"]],
            "what was created is owned by applying"
        );
    }
    withdrawn(&*engine, &mark, &wanted).await;
}

async fn changes_emit_events(server: &Server) {
    let cluster = server.cluster;
    let engine = server.engine();
    let mark = Mark { cluster, epoch: 1, operation: Uuid::from_u128(1).into() };
    let mut wanted = pod(&format!("told-{:x}", fresh() >> 100));
    wanted.id = Uuid::from_u128(fresh()).into();
    wanted.manifest = json!({
        "metadata": {"name": wanted.name.name},
        "spec": {"containers": [{"name": "c", "image": IMAGE}]},
    });
    let mut hints = engine.watch().unwrap().hints;
    let told = async {
        while let Some(hint) = hints.next().await {
            if hint.unwrap().about == About::Workload(wanted.id) {
                return;
            }
        }
        panic!("the stream ended");
    };
    let acts = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        engine.apply(&mark, &wanted).await.unwrap();
    };
    let both = tokio::time::timeout(Duration::from_secs(30), async { tokio::join!(told, acts) }).await;
    withdrawn(&*engine, &mark, &wanted).await;
    both.unwrap();
}

async fn expired_watch_is_restarted(server: &Server) {
    let cluster = server.cluster;
    let engine = server.engine();
    let (between, watcher) = troubled(server).await;
    let mark = Mark { cluster, epoch: 1, operation: Uuid::from_u128(1).into() };
    let mut wanted = pod(&format!("anew-{:x}", fresh() >> 100));
    wanted.id = Uuid::from_u128(fresh()).into();
    // No machine takes it, so it goes at once.
    wanted.manifest["spec"]["nodeSelector"] = json!({"nowhere": "yes"});
    let mut hints = watcher.watch().unwrap().hints;
    let told = async {
        let mut told = Vec::new();
        while !told.contains(&About::Workload(wanted.id)) {
            told.push(hints.next().await.unwrap().unwrap().about);
        }
        told
    };
    let acts = async {
        between.until(4).await;
        engine.apply(&mark, &wanted).await.unwrap();
    };
    let both = tokio::time::timeout(Duration::from_secs(120), async { tokio::join!(told, acts) }).await;
    withdrawn(&*engine, &mark, &wanted).await;
    assert_eq!(between.noted(), [("list", 200), ("watch", 410), ("list", 200), ("watch", 200)]);
    assert!(both.unwrap().0.contains(&About::Machines), "nobody was told that anything may have happened");
}

/// Uses a service, because no controller changes one.
async fn conflicting_apply_is_retried(server: &Server) {
    let cluster = server.cluster;
    let engine = server.engine();
    let (between, late) = troubled(server).await;
    let mark = |epoch: u64| Mark { cluster, epoch, operation: Uuid::from_u128(1).into() };
    let mut wanted = pod(&format!("disputed-{:x}", fresh() >> 100));
    wanted.id = Uuid::from_u128(fresh()).into();
    wanted.name.kind = WorkloadKind::Service;
    wanted.manifest["spec"] = json!({"ports": [{"port": 80}]});
    engine.apply(&mark(1), &wanted).await.unwrap();
    let led = late.apply(&mark(2), &wanted).await;
    withdrawn(&*engine, &mark(2), &wanted).await;
    assert_eq!(between.noted(), [("apply", 409), ("apply", 200)]);
    assert!(matches!(&led, Ok(Progress::Done(seen)) if seen.epoch == 2), "{led:?}");
}

/// Only a real kubelet has logs and runs commands.
#[tokio::test]
async fn logs_and_executions_of_a_pod() {
    let Some(server) = Server::real() else { return };
    let cluster = server.cluster;
    let engine = server.engine();
    if std::env::var_os("JEROBOAM_TEST_KUBELET").is_none() {
        skipped("its nodes are hollow: they have neither logs nor processes");
        return;
    }
    let mark = Mark { cluster, epoch: 1, operation: Uuid::from_u128(1).into() };
    let mut wanted = pod("speaks");
    wanted.id = Uuid::from_u128(fresh()).into();
    let command = ["sh", "-c", "echo to out; trap 'exit 0' TERM; while true; do sleep 0.1; done"];
    let container = json!({"name": "c", "image": IMAGE, "command": command, "imagePullPolicy": "Never"});
    wanted.manifest = json!({
        "metadata": {"name": "speaks"},
        "spec": {"terminationGracePeriodSeconds": 1, "containers": [container]},
    });
    engine.apply(&mark, &wanted).await.unwrap();
    for _ in 0..120 {
        let seen = engine.workload(wanted.id, &wanted.name).await.unwrap();
        if seen.is_some_and(|seen| seen.status == WorkloadStatus::Running) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    let logs = engine.pod_logs(&wanted.name, None, &LogOptions::default()).await.unwrap();
    let logs: Vec<_> = logs.map(Result::unwrap).collect().await;
    assert_eq!(logs.concat(), b"to out\n");
    let execution = engine
        .pod_execute(&mark, &wanted.name, Some("c"), "sh -c 'echo one; echo two >&2; exit 3'")
        .await
        .unwrap();
    let output: Vec<_> = execution.output.map(Result::unwrap).collect().await;
    let output = String::from_utf8(output.concat()).unwrap();
    assert!(output.contains("one\n") && output.contains("two\n"), "{output}");
    assert_eq!(execution.exit.await.unwrap(), Some(3));
    withdrawn(&*engine, &mark, &wanted).await;
}
