//! Pod security of the driver `attach`, against a mock server that has no admission of its own, like
//! Kubernetes 1.20.

use std::sync::Arc;

use drivers_core::{DesiredWorkload, Engine, Error, Progress, Registry};
use model::workload::WorkloadKind;
use serde_json::{Value, json};
use testkit::backend::kubernetes::{FakeKubernetes, Fault};

use super::{
    cluster, engine, mark,
    mock_contract::{attached, attached_with, bay},
    pod, start,
};

const LABEL: &str = "pod-security.kubernetes.io/enforce";

async fn create_bay(registry: &Registry) -> Arc<dyn Engine> {
    let created = registry.provisioner(&bay(7)).unwrap().create(&mark(1), &bay(7)).await.unwrap();
    let Progress::Done(created) = created else { panic!("a namespace is created at once") };
    registry.connect(&bay(7), &created).unwrap()
}

fn namespace() -> String {
    format!("/api/v1/namespaces/jeroboam-{}", cluster(7))
}

fn level(fake: &FakeKubernetes) -> Value {
    fake.with(|api| api.get(&namespace())["metadata"]["labels"][LABEL].clone())
}

fn workload(kind: WorkloadKind, manifest: Value) -> DesiredWorkload {
    let mut workload = DesiredWorkload { manifest, ..pod("web") };
    workload.name.kind = kind;
    workload
}

/// A pod, and a replication controller with that pod as its template.
fn both_kinds(pod: &Value) -> [(DesiredWorkload, &'static str); 2] {
    let controller = json!({"spec": {"replicas": 1, "template": pod}});
    [
        (workload(WorkloadKind::Pod, pod.clone()), ""),
        (workload(WorkloadKind::ReplicationController, controller), "spec.template."),
    ]
}

/// Pods that each set one forbidden field, with that field's path.
fn forbidden() -> Vec<(Value, String)> {
    let context = [
        (json!({"appArmorProfile": {"type": "Unconfined"}}), "appArmorProfile.type"),
        (json!({"seccompProfile": {"type": "Unconfined"}}), "seccompProfile.type"),
        (json!({"seLinuxOptions": {"type": "spc_t"}}), "seLinuxOptions.type"),
        (json!({"seLinuxOptions": {"user": "root"}}), "seLinuxOptions.user"),
        (json!({"seLinuxOptions": {"role": "sysadm_r"}}), "seLinuxOptions.role"),
        (json!({"windowsOptions": {"hostProcess": true}}), "windowsOptions.hostProcess"),
    ]
    .map(|(context, path)| (json!({"securityContext": context}), format!("securityContext.{path}")));
    let container = [
        (json!({"securityContext": {"privileged": true}}), "securityContext.privileged"),
        (json!({"securityContext": {"privileged": "yes"}}), "securityContext.privileged"),
        (
            json!({"securityContext": {"capabilities": {"add": ["KILL", "NET_RAW"]}}}),
            "securityContext.capabilities.add[1]",
        ),
        (json!({"securityContext": {"procMount": "Unmasked"}}), "securityContext.procMount"),
        (json!({"ports": [{"containerPort": 80, "hostPort": 80}]}), "ports[0].hostPort"),
        (json!({"livenessProbe": {"httpGet": {"host": "h"}}}), "livenessProbe.httpGet.host"),
        (json!({"readinessProbe": {"tcpSocket": {"host": "h"}}}), "readinessProbe.tcpSocket.host"),
        (json!({"startupProbe": {"httpGet": {"host": "h"}}}), "startupProbe.httpGet.host"),
        (json!({"lifecycle": {"postStart": {"httpGet": {"host": "h"}}}}), "lifecycle.postStart.httpGet.host"),
        (json!({"lifecycle": {"preStop": {"tcpSocket": {"host": "h"}}}}), "lifecycle.preStop.tcpSocket.host"),
    ]
    .map(|(container, path)| (container, path.to_owned()));
    let desired = [
        (json!({"hostNetwork": true}), "hostNetwork"),
        (json!({"hostPID": true}), "hostPID"),
        (json!({"hostIPC": true}), "hostIPC"),
        (json!({"nodeName": "n1"}), "nodeName"),
        (json!({"volumes": [{"emptyDir": {}}, {"hostPath": {"path": "/"}}]}), "volumes[1].hostPath"),
        (
            json!({"securityContext": {"sysctls": [{"name": "kernel.msgmax"}]}}),
            "securityContext.sysctls[0].name",
        ),
    ]
    .map(|(desired, path)| (desired, path.to_owned()));

    let mut specs = [&desired[..], &context].concat();
    for list in ["containers", "initContainers", "ephemeralContainers"] {
        specs.extend(
            container
                .iter()
                .chain(&context)
                .map(|(bad, path)| (json!({list: [{}, bad]}), format!("{list}[1].{path}"))),
        );
    }
    let annotations = [
        "container.apparmor.security.beta.kubernetes.io/c",
        "container.seccomp.security.alpha.kubernetes.io/c",
        "seccomp.security.alpha.kubernetes.io/pod",
    ]
    .map(|name| {
        (json!({"metadata": {"annotations": {name: "unconfined"}}}), format!("metadata.annotations[{name}]"))
    });
    specs
        .into_iter()
        .map(|(desired, path)| (json!({"spec": desired}), format!("spec.{path}")))
        .chain(annotations)
        .collect()
}

/// Asserts that the workload is rejected for this field alone, before any request.
async fn assert_rejected(
    fake: &FakeKubernetes,
    engine: &dyn Engine,
    workload: &DesiredWorkload,
    field: &str,
) {
    let requests = fake.received().len();
    let result = engine.apply(&mark(1), workload).await;
    let Err(Error::Refused(message)) = result else { panic!("{field}: {result:?}") };
    assert!(
        message.contains(&format!("forbids {field} on"))
            && message.contains("drivers.attach.allow_privileged"),
        "{message}"
    );
    assert_eq!(fake.received().len(), requests, "{field}");
}

#[tokio::test]
async fn forbidden_fields_are_rejected_on_create_and_on_update() {
    let fake = start();
    let engine = create_bay(&attached(&fake)).await;
    let service = |desired: Value| workload(WorkloadKind::Service, json!({"spec": desired}));
    for _create_then_update in 0..2 {
        for (pod, path) in forbidden() {
            for (workload, prefix) in both_kinds(&pod) {
                assert_rejected(&fake, &*engine, &workload, &format!("{prefix}{path}")).await;
            }
        }
        assert_rejected(&fake, &*engine, &service(json!({"externalIPs": ["192.0.2.1"]})), "spec.externalIPs")
            .await;
        for (workload, _) in both_kinds(&pod("web").manifest) {
            engine.apply(&mark(1), &workload).await.unwrap();
        }
        engine.apply(&mark(1), &service(json!({"externalIPs": []}))).await.unwrap();
    }
}

#[tokio::test]
async fn values_that_the_baseline_allows_are_accepted() {
    let fake = start();
    let engine = create_bay(&attached(&fake)).await;
    let annotations = json!({
        "container.apparmor.security.beta.kubernetes.io/c": "localhost/web",
        "seccomp.security.alpha.kubernetes.io/pod": "runtime/default",
        "hostPath": "unconfined",
    });
    let container = json!({
        "name": "c", "image": "i", "ports": [{"containerPort": 80, "hostPort": 0}], "livenessProbe": {"httpGet": {"port": 80, "host": ""}},
        "securityContext": {
            "privileged": false,
            "runAsUser": 0,
            "procMount": "Default",
            "capabilities": {"add": ["NET_BIND_SERVICE"], "drop": ["ALL"]},
            "seLinuxOptions": {"type": "container_t", "level": "s0:c1"},
        },
    });
    let desired = json!({
        "hostNetwork": false,
        "hostPID": null,
        "nodeName": "",
        "volumes": [{"name": "v", "emptyDir": {}}],
        "containers": [container],
        "securityContext": {
            "seccompProfile": {"type": "RuntimeDefault"},
            "sysctls": [{"name": "net.ipv4.tcp_syncookies", "value": "1"}],
        },
    });
    for (workload, _) in both_kinds(&json!({"metadata": {"annotations": annotations}, "spec": desired})) {
        engine.apply(&mark(1), &workload).await.unwrap();
    }
}

#[tokio::test]
async fn the_error_names_a_bounded_number_of_fields() {
    let fake = start();
    let many = workload(WorkloadKind::Pod, json!({"spec": {"volumes": vec![json!({"hostPath": {}}); 1000]}}));
    let message = create_bay(&attached(&fake)).await.apply(&mark(1), &many).await.unwrap_err().to_string();
    assert!(message.contains("spec.volumes[9].hostPath and 990 more"), "{message}");
}

#[tokio::test]
async fn the_opt_out_and_a_server_of_the_bays_own_allow_privileged_pods() {
    let fake = start();
    let privileged = workload(
        WorkloadKind::Pod,
        json!({"spec": {"hostPID": true, "containers": [{"name": "c", "image": "i"}]}}),
    );
    create_bay(&attached_with(&fake, true)).await.apply(&mark(1), &privileged).await.unwrap();
    assert_eq!(level(&fake), Value::Null);
    engine(&fake.listener.url()).apply(&mark(1), &privileged).await.unwrap();
}

#[tokio::test]
async fn a_new_namespace_is_labelled_without_a_patch() {
    let fake = start();
    create_bay(&attached(&fake)).await;
    assert_eq!(level(&fake), "baseline");
    assert!(!fake.received().iter().any(|request| request.method == "PATCH" && request.path == namespace()));
}

#[tokio::test]
async fn an_update_labels_an_old_namespace_and_keeps_a_level_set_by_hand() {
    let fake = start();
    create_bay(&attached_with(&fake, true)).await;
    let provisioner = attached(&fake).provisioner(&bay(7)).unwrap();
    let update =
        async || assert!(matches!(provisioner.update(&mark(2), &bay(7)).await, Ok(Progress::Done(_))));
    fake.inject("PATCH", Fault::Status(403));
    update().await;
    assert_eq!(level(&fake), Value::Null);
    update().await;
    assert_eq!(level(&fake), "baseline");
    fake.with(|api| api.patch(&namespace(), &json!({"metadata": {"labels": {LABEL: "restricted"}}})));
    update().await;
    assert_eq!(level(&fake), "restricted");
}
