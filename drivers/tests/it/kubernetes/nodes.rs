//! Draining, uncordoning and deleting nodes, and the health of add-ons, against the mock server.

use std::{sync::Arc, time::Duration};

use drivers_core::{
    Access, Class, Engine, Mark,
    engine::{Cordon, Drain, EngineNode, NodeDrain},
};
use drivers_engines::kubernetes::{Client, KubernetesEngine};
use model::cluster::Health;
use serde_json::{Value, json};
use testkit::backend::kubernetes::{FakeKubernetes, Fault};

use super::{cluster, engine, exists, mark, start};

const N1: &str = "/api/v1/nodes/n1";
const BUDGET: &str = "/apis/policy/v1/namespaces/default/poddisruptionbudgets/db-pdb";
const ADDONS: &str = "/api/v1/namespaces/kube-system/configmaps/jeroboam-addons";

fn pod_path(name: &str) -> String {
    format!("/api/v1/namespaces/default/pods/{name}")
}

fn add_pod(fake: &FakeKubernetes, name: &str, node: &str, edit: impl FnOnce(&mut Value)) {
    let mut pod = json!({
        "metadata": {"labels": {"app": name}},
        "spec": {"nodeName": node},
        "status": {"phase": "Running"},
    });
    edit(&mut pod);
    fake.with(|api| api.set(&pod_path(name), pod));
}

/// Adds a disruption budget that holds the pod `db`.
fn add_budget(fake: &FakeKubernetes) {
    fake.with(|api| {
        api.set(BUDGET, json!({"spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": "db"}}}}))
    });
}

fn unschedulable(fake: &FakeKubernetes) -> bool {
    fake.with(|api| api.get(N1)["spec"]["unschedulable"] == true)
}

/// Returns the names of the pods that were evicted and have not terminated yet.
fn terminating(fake: &FakeKubernetes) -> Vec<String> {
    let pods = fake
        .with(|api| api.list("/api/v1/pods"))
        .into_iter()
        .filter(|pod| pod["metadata"]["deletionTimestamp"].is_string());
    pods.map(|pod| pod["metadata"]["name"].as_str().unwrap().to_owned()).collect()
}

fn request() -> [NodeDrain; 1] {
    [NodeDrain {
        name: "n1".to_owned(),
        server: "server image".to_owned(),
        leaves_balancers: true,
        ignores_budgets: false,
    }]
}

async fn n1(engine: &Arc<dyn Engine>) -> EngineNode {
    engine.node_report().await.unwrap().nodes.into_iter().find(|node| node.name == "n1").unwrap()
}

#[tokio::test]
async fn only_the_cloud_controllers_taint_marks_a_node_as_uninitialized() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    for (key, expected) in [("dedicated", false), ("node.cloudprovider.kubernetes.io/uninitialized", true)] {
        fake.with(|api| api.patch(N1, &json!({"spec": {"taints": [{"key": key, "effect": "NoSchedule"}]}})));
        assert_eq!(n1(&engine).await.is_uninitialized, expected);
    }
}

#[tokio::test]
async fn a_drain_waits_for_the_budget_and_then_for_the_termination() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    add_pod(&fake, "bare", "n1", |_| {});
    add_pod(&fake, "db", "n1", |_| {});
    add_pod(&fake, "elsewhere", "n2", |_| {});
    add_pod(&fake, "daemon", "n1", |pod| {
        pod["metadata"]["ownerReferences"] = json!([{"kind": "DaemonSet", "controller": true}])
    });
    add_pod(&fake, "static", "n1", |pod| {
        pod["metadata"]["annotations"] = json!({"kubernetes.io/config.mirror": "hash"})
    });
    add_pod(&fake, "job", "n1", |pod| pod["status"]["phase"] = json!("Succeeded"));
    add_budget(&fake);
    let Drain::Waiting(reason) = engine.drain(&mark(1), &request()).await.unwrap() else {
        panic!("the budget holds")
    };
    assert!(
        reason.starts_with("pod default/db on node n1 cannot be evicted")
            && reason.contains("budget db-pdb needs"),
        "{reason}"
    );
    assert!(unschedulable(&fake));
    assert_eq!(terminating(&fake), ["bare"]);

    fake.with(|api| {
        api.remove(BUDGET);
        api.remove(&pod_path("bare"));
    });
    for _ in 0..2 {
        let waiting = Drain::Waiting("pod default/db on node n1 is still terminating".to_owned());
        assert_eq!(engine.drain(&mark(1), &request()).await.unwrap(), waiting);
    }
    assert_eq!(terminating(&fake), ["db"]);
    fake.with(|api| api.remove(&pod_path("db")));
    assert_eq!(engine.drain(&mark(1), &request()).await.unwrap(), Drain::Done);
    let count = |method: &str| fake.received().iter().filter(|request| request.method == method).count();
    assert_eq!([count("PATCH"), count("POST"), count("DELETE")], [2, 3, 0], "repetitions only read");
}

#[tokio::test]
async fn a_drain_ignores_successors_on_the_node_even_under_a_new_owner() {
    let fake = start();
    let drain = async |mark: Mark| engine(&fake.listener.url()).drain(&mark, &request()).await.unwrap();
    let waiting = |pod: &str| Drain::Waiting(format!("pod default/{pod} on node n1 is still terminating"));
    ["operator", "web"].into_iter().for_each(|name| add_pod(&fake, name, "n1", |_| {}));
    assert_eq!(drain(mark(1)).await, waiting("operator"));
    add_pod(&fake, "operator", "n1", |_| {});
    assert_eq!(drain(mark(2)).await, waiting("web"));
    fake.with(|api| api.remove(&pod_path("web")));
    assert_eq!((drain(mark(2)).await, terminating(&fake).len()), (Drain::Done, 0));

    // An uncordon by the tenant, and another operation, each start anew.
    fake.with(|api| api.patch(N1, &json!({"spec": {"unschedulable": false}})));
    assert_eq!(drain(mark(2)).await, waiting("operator"));
    add_pod(&fake, "operator", "n1", |_| {});
    assert_eq!(
        drain(Mark { operation: uuid::Uuid::from_u128(10).into(), ..mark(2) }).await,
        waiting("operator")
    );
    let engine = engine(&fake.listener.url());
    engine.uncordon(&mark(2), &n1(&engine).await).await.unwrap();
    assert!(!fake.with(|api| api.get(N1))["metadata"]["annotations"].to_string().contains("jeroboam"));
}

#[tokio::test]
async fn a_drain_reports_the_volumes_of_a_ready_node_until_they_are_detached() {
    let fake = start();
    let drain = async |status: Value| {
        fake.with(|api| api.patch(N1, &json!({ "status": status })));
        engine(&fake.listener.url()).drain(&mark(1), &request()).await.unwrap()
    };
    add_pod(&fake, "db", "n1", |_| {});
    assert!(matches!(drain(json!({"volumesInUse": ["data"]})).await, Drain::Waiting(_)));
    fake.with(|api| api.remove(&pod_path("db")));
    for status in [json!({}), json!({"volumesInUse": null, "volumesAttached": [{"name": "data"}]})] {
        assert_eq!(
            drain(status).await,
            Drain::Detaching("volume data is still attached to node n1".to_owned())
        );
    }
    assert_eq!(drain(json!({"volumesAttached": null})).await, Drain::Done);
    fake.with(|api| api.set_ready("n1", "Unknown"));
    assert_eq!(drain(json!({"volumesInUse": ["data"]})).await, Drain::Done);
}

#[tokio::test]
async fn an_empty_node_leaves_the_load_balancers_until_it_is_uncordoned() {
    const LABEL: &str = "node.kubernetes.io/exclude-from-external-load-balancers";
    let fake = start();
    let engine = engine(&fake.listener.url());
    let drain = async || engine.drain(&mark(1), &request()).await.unwrap();
    let label = || fake.with(|api| api.get(N1))["metadata"]["labels"][LABEL].clone();
    let service = |status| {
        fake.with(|api| {
            api.set(
                "/api/v1/namespaces/default/services/web",
                json!({"spec": {"type": "LoadBalancer"}, "status": status}),
            )
        })
    };
    service(json!({"loadBalancer": {}}));
    assert_eq!((drain().await, label()), (Drain::Done, Value::Null));
    engine.uncordon(&mark(1), &n1(&engine).await).await.unwrap();

    service(json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}));
    add_pod(&fake, "web", "n1", |_| {});
    assert!(matches!(drain().await, Drain::Waiting(_)) && label().is_null());
    fake.with(|api| api.remove(&pod_path("web")));
    for _ in 0..2 {
        assert_eq!(
            (drain().await, label()),
            (Drain::LeavingBalancers(Duration::from_secs(30)), json!("true"))
        );
    }
    engine.uncordon(&mark(1), &n1(&engine).await).await.unwrap();
    assert_eq!(label(), Value::Null);

    // The tenant's own label stays, and so nothing has to be waited for.
    fake.with(|api| api.patch(N1, &json!({"metadata": {"labels": {LABEL: ""}}})));
    assert_eq!(drain().await, Drain::Done);
    engine.uncordon(&mark(1), &n1(&engine).await).await.unwrap();
    assert_eq!(label(), "");
}

#[tokio::test]
async fn a_node_that_is_down_or_unknown_is_not_waited_for() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    fake.with(|api| api.set_ready("n1", "Unknown"));
    add_pod(&fake, "db", "n1", |_| {});
    add_pod(&fake, "web", "n1", |_| {});
    add_budget(&fake);
    assert_eq!(engine.drain(&mark(1), &request()).await.unwrap(), Drain::Done);
    assert_eq!(terminating(&fake), ["web"]);
    fake.with(|api| api.remove(N1));
    assert_eq!(engine.drain(&mark(1), &request()).await.unwrap(), Drain::Done);
}

#[tokio::test]
async fn only_a_boot_after_the_last_drain_counts_as_a_restart() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    let cordon = |restarted| Some(Cordon { server: "server image".to_owned(), restarted });
    for field in ["bootID", "machineID"] {
        fake.inject("PATCH", Fault::ConcurrentWrite);
        assert_eq!(engine.drain(&mark(1), &request()).await.unwrap(), Drain::Done);
        assert_eq!(n1(&engine).await.cordon, cordon(false));
        fake.with(|api| api.patch(N1, &json!({"status": {"nodeInfo": {field: "another"}}})));
        assert_eq!(n1(&engine).await.cordon, cordon(true));
    }
    engine.uncordon(&mark(1), &n1(&engine).await).await.unwrap();
    assert_eq!((n1(&engine).await.cordon, unschedulable(&fake)), (None, false));
}

#[tokio::test]
async fn a_cordon_of_the_tenant_or_of_a_newer_owner_stays() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    fake.with(|api| api.patch(N1, &json!({"spec": {"unschedulable": true}})));
    for epoch in [1, 2] {
        engine.drain(&mark(epoch), &request()).await.unwrap();
    }
    let node = n1(&engine).await;
    assert_eq!(engine.drain(&mark(1), &request()).await.unwrap_err().class(), Class::Refused);
    assert_eq!(engine.uncordon(&mark(1), &node).await.unwrap_err().class(), Class::Refused);
    engine.uncordon(&mark(2), &node).await.unwrap();
    assert_eq!((n1(&engine).await.cordon, unschedulable(&fake)), (None, true));
}

#[tokio::test]
async fn a_late_deletion_spares_a_new_node_of_the_same_name() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    let old = n1(&engine).await;
    for _ in 0..2 {
        engine.remove_node(&mark(1), &old).await.unwrap();
        assert!(!exists(&fake, N1));
    }
    fake.with(|api| api.set(N1, json!({"metadata": {"name": "n1"}})));
    engine.remove_node(&mark(1), &old).await.unwrap();
    assert!(exists(&fake, N1));
}

#[tokio::test]
async fn an_api_that_is_not_ready_is_reported() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    assert_eq!(engine.node_report().await.unwrap().api_problem, None);
    fake.with(|api| api.etcd_failed = true);
    assert_eq!(
        engine.node_report().await.unwrap().api_problem.as_deref(),
        Some("HTTP 500: [-]etcd failed: reason withheld readyz check failed")
    );
}

#[tokio::test]
async fn addons_are_part_of_the_health_within_limits() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    let look = async |data: Value| {
        fake.with(|api| api.set(ADDONS, json!({"metadata": {"name": "jeroboam-addons"}, "data": data})));
        let mut observed = engine.look().await.unwrap();
        observed.health_reason.retain(|part, _| part.starts_with("addon."));
        (observed.health.unwrap(), observed.health_reason)
    };
    let (health, reasons) = look(json!({"flannel": "ok\n"})).await;
    assert_eq!((health, json!(reasons)), (Health::Healthy, json!({"addon.flannel": "ok"})));
    let (health, reasons) = look(json!({"flannel": "ok", "csi": "failed: no\nchart"})).await;
    assert_eq!(
        (health, json!(reasons)),
        (Health::Unhealthy, json!({"addon.flannel": "ok", "addon.csi": "failed: no chart"}))
    );

    let many = (0..500).map(|number| (format!("a{number}"), json!("ok")));
    let (health, reasons) = look(many.chain([("z".repeat(253), json!("é".repeat(10_000)))]).collect()).await;
    assert_eq!((health, reasons.len()), (Health::Unhealthy, 32));
    assert_eq!(reasons[&format!("addon.{}", "z".repeat(63))], "é".repeat(400));
}

#[tokio::test]
async fn a_cluster_on_a_shared_server_has_no_nodes_and_no_addons() {
    let fake = start();
    let client = Arc::new(Client::new(&fake.listener.url(), Access::default()).unwrap());
    let engine: Arc<dyn Engine> =
        Arc::new(KubernetesEngine::new(client, cluster(7), Some("tenant".to_owned())));
    fake.with(|api| {
        api.set(ADDONS, json!({"metadata": {"name": "jeroboam-addons"}, "data": {"csi": "installing"}}))
    });
    assert_eq!(engine.look().await.unwrap().health, Some(Health::Healthy));
    assert!(!engine.drains());
    assert_eq!(engine.drain(&mark(1), &request()).await.unwrap_err().class(), Class::Refused);
    assert_eq!(engine.remove_node(&mark(1), &n1(&engine).await).await.unwrap_err().class(), Class::Refused);
    assert_eq!((exists(&fake, N1), unschedulable(&fake)), (true, false));
}
