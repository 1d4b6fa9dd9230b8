//! A cluster with a Kubernetes API: the restarts and the check of a restore, and members that have moved.

use std::net::Ipv4Addr;

use certificates::CertificateAuthority;
use drivers::Settings;
use drivers_core::{Mark, Progress};
use model::{
    cluster_secrets::Purpose,
    operation::RestoreTarget,
    snapshot::{Contents, Snapshot},
};
use serde_json::{Value, json};
use testkit::backend::{
    Tls,
    kubernetes::{FakeKubernetes, Fault, Node},
};

use super::{fake::settings, world::World};

pub(super) const WORKLOADS: [&str; 4] = [
    "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-proxy",
    "/apis/apps/v1/namespaces/kube-system/deployments/coredns",
    "/apis/apps/v1/namespaces/tigera-operator/deployments/tigera-operator",
    "/apis/apps/v1/namespaces/calico-system/daemonsets/calico-node",
];
const USERS_OWN: &str = "/apis/apps/v1/namespaces/default/deployments/web";
const KUBELET_CONFIG: &str = "/api/v1/namespaces/kube-system/configmaps/kubelet-config";

/// Creates the world's cluster with Calico, and its API on this host.
pub(super) async fn create(world: &mut World) -> FakeKubernetes {
    let api = FakeKubernetes::start().unwrap();
    let ca = world.desired.authorities.open(Purpose::Cluster).await.unwrap();
    serve_under(&api, &ca);
    world.desired.template.apiserver_port = Some(api.listener.address().port().into());
    world.desired.template.network_driver = Some("calico".to_owned());
    let address = world.create().await.unwrap().api_address.unwrap();
    let host = format!("\"{}\"", address.trim_start_matches("https://").split(':').next().unwrap());
    for row in world.store.log().rows.values_mut() {
        row.value = String::from_utf8_lossy(&row.value).replace(&host, "\"127.0.0.1\"").into_bytes();
    }
    api.with(|kubernetes| {
        kubernetes.set_nodes(&[Node::new("master-000000")]);
        kubernetes.set(KUBELET_CONFIG, json!({}));
    });
    api
}

/// The world's clock is not the real one, so the API cannot verify its clients.
pub(super) fn serve_under(api: &FakeKubernetes, ca: &CertificateAuthority) {
    let tls = Tls::issue(ca.certificate_pem(), ca.key().pem(), Ipv4Addr::LOCALHOST.into()).unwrap();
    api.listener.set_tls(&Tls { client_cas: String::new(), ..tls }).unwrap();
}

/// Sets how many of each workload's two pods are new, and the CAs that pods get.
pub(super) fn set_workloads(api: &FakeKubernetes, updated: u32, ca: &str) {
    for path in WORKLOADS.into_iter().chain([USERS_OWN]) {
        let status = match path.contains("daemonsets") {
            true => {
                json!({"desiredNumberScheduled": 2, "updatedNumberScheduled": updated, "numberAvailable": 2})
            }
            false => json!({"replicas": 2, "updatedReplicas": updated, "availableReplicas": 2}),
        };
        let namespace = format!("/api/v1/namespaces/{}", path.split('/').nth(5).unwrap());
        api.with(|kubernetes| {
            kubernetes.patch(&namespace, &json!({}));
            kubernetes
                .patch(&format!("{namespace}/configmaps/kube-root-ca.crt"), &json!({"data": {"ca.crt": ca}}));
            kubernetes.patch(path, &json!({"spec": {"minReadySeconds": 0}, "status": status}));
        });
    }
}

/// Returns the workloads that were patched, once for each patch.
pub(super) fn restarted(api: &FakeKubernetes) -> Vec<&'static str> {
    let patched = Vec::from_iter(api.received().into_iter().filter(|request| request.method == "PATCH"));
    let each =
        |path: &'static str| patched.iter().filter(move |request| request.path == path).map(move |_| path);
    WORKLOADS.into_iter().chain([USERS_OWN]).flat_map(each).collect()
}

/// Restarts the world's driver with other settings.
pub(super) fn reconfigure(world: &mut World, change: impl FnOnce(&mut drivers_openstack::Settings)) {
    let mut changed = settings(&world.backend);
    change(&mut changed);
    world.driver = drivers::registry(&Settings { openstack: Some(changed), ..Settings::default() })
        .unwrap()
        .provisioner(&world.desired)
        .unwrap();
}

pub(super) fn mark(world: &World, operation: u128) -> Mark {
    Mark { cluster: world.desired.id, epoch: 1, operation: uuid::Uuid::from_u128(100 + operation).into() }
}

#[tokio::test]
async fn a_restore_restarts_the_system_pods_once_they_would_get_the_current_ca() {
    let mut world = World::new(1, 0).await;
    let api = create(&mut world).await;
    let ca = world.desired.authorities.trusted(Purpose::Cluster);
    let is_done_after = async |seconds: u64| {
        world.store.log().now_ms += seconds * 1000;
        world.driver.snapshots().unwrap().finish_restore(&mark(&world, 1), &world.desired).await.unwrap()
            == Progress::Done(())
    };
    set_workloads(&api, 0, "the CA of the snapshot");
    assert!(!is_done_after(0).await && restarted(&api).is_empty());
    for namespace in ["kube-system", "calico-system", "default"] {
        let map = api.with(|kubernetes| {
            kubernetes.get(&format!("/api/v1/namespaces/{namespace}/configmaps/kube-root-ca.crt"))
        });
        assert!(
            map["metadata"]["annotations"]["jeroboam.retry"].is_string(),
            "a change ends the controller's backoff in {namespace}"
        );
    }
    set_workloads(&api, 0, &ca);
    assert!(!is_done_after(1).await);
    set_workloads(&api, 1, &ca);
    assert!(!is_done_after(170).await && !is_done_after(170).await, "progress extends the wait");
    assert!(is_done_after(10).await, "a stuck rollout does not block the restore");
    assert_eq!(restarted(&api), WORKLOADS);
}

#[tokio::test]
async fn a_tenants_namespace_with_an_earlier_ca_delays_a_restore_but_cannot_fail_it() {
    let mut world = World::new(1, 0).await;
    let api = create(&mut world).await;
    let ca = world.desired.authorities.trusted(Purpose::Cluster);
    set_workloads(&api, 2, &ca);
    api.with(|kubernetes| {
        kubernetes.patch(
            "/api/v1/namespaces/default/configmaps/kube-root-ca.crt",
            &json!({"data": {"ca.crt": "old"}}),
        )
    });
    for (seconds, is_done) in [(0, false), (1, false), (170, false), (10, true)] {
        world.store.log().now_ms += seconds * 1000;
        assert_eq!(
            world.driver.snapshots().unwrap().finish_restore(&mark(&world, 1), &world.desired).await.unwrap()
                == Progress::Done(()),
            is_done
        );
    }
    assert_eq!(restarted(&api), WORKLOADS);
}

#[tokio::test]
async fn a_restore_waits_while_the_namespaces_cas_cannot_be_listed() {
    let mut world = World::new(1, 0).await;
    let api = create(&mut world).await;
    let ca = world.desired.authorities.trusted(Purpose::Cluster);
    set_workloads(&api, 2, &ca);
    let finish = async || {
        world.driver.snapshots().unwrap().finish_restore(&mark(&world, 1), &world.desired).await.unwrap()
    };
    for _ in 0..3 {
        api.inject("GET", Fault::Status(500));
        assert_ne!(finish().await, Progress::Done(()));
    }
    assert_eq!(restarted(&api), WORKLOADS, "only the list has failed");
    assert_eq!(finish().await, Progress::Done(()));
}

#[tokio::test]
async fn no_master_is_deleted_for_a_restore_whose_program_cannot_be_had() {
    const POD: &str = "/api/v1/namespaces/kube-system/pods/jeroboam-restore-check";
    let mut world = World::new(1, 0).await;
    world.desired.spec.labels.insert("container_infra_prefix".to_owned(), "mirror.test/k8s/".to_owned());
    let api = create(&mut world).await;
    let before = world.nodes().await;
    api.with(|kubernetes| {
        kubernetes.patch(
            "/api/v1/nodes/master-000000",
            &json!({"status": {"nodeInfo": {"kubeletVersion": "v1.34.1"}}}),
        )
    });
    let contents =
        Contents { kube_version: "v1.34.1".to_owned(), nodes: b"{}".to_vec(), ..Contents::default() };
    let snapshot = Snapshot { attempts: 1, contents: Some(contents), ..Snapshot::default() };
    let restore = async |operation| {
        world
            .driver
            .snapshots()
            .unwrap()
            .restore(
                &mark(&world, operation),
                &world.desired,
                RestoreTarget { snapshot: &snapshot, zone: None },
            )
            .await
    };
    let kubelet = async {
        while api.with(|kubernetes| kubernetes.get(POD).is_null()) {
            tokio::task::yield_now().await;
        }
        let state = json!({"waiting": {"reason": "ErrImagePull", "message": "not found"}});
        api.with(|kubernetes| {
            kubernetes.patch(POD, &json!({"status": {"containerStatuses": [{"state": state}]}}))
        });
        std::future::pending().await
    };
    let reason = tokio::select! { restored = restore(1) => restored, never = kubelet => never }
        .unwrap_err()
        .to_string();
    assert!(reason.contains("mirror.test/k8s/etcd:3.6.5-0") && reason.contains("not found"), "{reason}");
    api.inject("POST", Fault::Status(500));
    assert!(restore(2).await.unwrap_err().is_final(), "an unchecked mirror");
    assert_eq!(
        (world.nodes().await, api.with(|kubernetes| kubernetes.get(POD))),
        (before.clone(), Value::Null)
    );
    restore(3).await.unwrap();
    assert_ne!(world.nodes().await, before);
}

#[tokio::test]
async fn a_cluster_learns_the_members_new_url_ca_and_range() {
    let mut world = World::new(1, 0).await;
    world.desired.spec.labels.insert("master_lb_allowed_cidrs".to_owned(), "192.0.2.0/24".to_owned());
    let api = create(&mut world).await;
    reconfigure(&mut world, |settings| {
        settings.join_url = "https://new.test/v1/join".to_owned();
        settings.cloud.api_cidr = "127.9.0.0/16".to_owned();
        settings.cloud.node_authorities = Some(b"new CA".to_vec());
    });
    for _ in 0..2 {
        world.driver.upkeep().unwrap().repair(1, &world.desired).await.unwrap();
    }
    let published = api.with(|kubernetes| kubernetes.get(KUBELET_CONFIG));
    assert_eq!(published["metadata"]["annotations"]["jeroboam.members"], "https://new.test/v1/join bmV3IENB");
    assert_eq!(api.received().iter().filter(|request| request.method == "PATCH").count(), 1);
    let rules = json!(world.list("security_groups")).to_string();
    assert_eq!(
        ["192.0.2.0/24", "127.9.0.0/16", "127.0.0.0/8"].map(|range| rules.contains(range)),
        [true, true, false]
    );
}

#[tokio::test]
async fn the_objects_in_a_cluster_are_updated_while_the_cloud_is_down() {
    let mut world = World::new(1, 0).await;
    let api = create(&mut world).await;
    reconfigure(&mut world, |settings| {
        settings.join_url = "https://new.test/v1/join".to_owned();
        settings.cloud.auth_url += "/missing";
    });
    world.driver.upkeep().unwrap().repair(2, &world.desired).await.unwrap_err();
    let published = api.with(|kubernetes| kubernetes.get(KUBELET_CONFIG));
    assert!(
        published["metadata"]["annotations"]["jeroboam.members"]
            .as_str()
            .unwrap()
            .starts_with("https://new.test/v1/join ")
    );
    assert!(api.received().iter().any(|request| request.path.ends_with("/validatingwebhookconfigurations")));
}

#[tokio::test]
async fn a_former_owner_changes_nothing_in_the_cluster() {
    for keystone in ["", "/missing"] {
        let mut world = World::new(1, 0).await;
        let api = create(&mut world).await;
        reconfigure(&mut world, |settings| settings.cloud.auth_url += keystone);
        world.store.log().epoch = 3;
        world.driver.upkeep().unwrap().repair(2, &world.desired).await.unwrap_err();
        assert!(api.received().is_empty());
    }
}

#[tokio::test]
async fn a_new_master_is_exempted_from_webhooks_unless_the_operator_has_turned_that_off() {
    const WEBHOOK: &str = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/policy";
    for exempts in [true, false] {
        let mut world = World::new(1, 0).await;
        let api = create(&mut world).await;
        reconfigure(&mut world, |settings| settings.exempts_new_nodes = exempts);
        let rules = json!([{"apiGroups": ["*"], "resources": ["*"]}]);
        let webhook = json!({
            "name": "policy",
            "failurePolicy": "Fail",
            "clientConfig": {"service": {}},
            "rules": rules,
        });
        api.with(|kubernetes| kubernetes.set(WEBHOOK, json!({"webhooks": [webhook]})));
        let contents =
            Contents { kube_version: "v1.34.1".to_owned(), nodes: b"{}".to_vec(), ..Contents::default() };
        let snapshot = Snapshot { attempts: 1, contents: Some(contents), ..Snapshot::default() };
        for _ in 0..20 {
            world.store.log().now_ms += 3000;
            world
                .driver
                .snapshots()
                .unwrap()
                .restore(&mark(&world, 1), &world.desired, RestoreTarget { snapshot: &snapshot, zone: None })
                .await
                .unwrap();
        }
        assert_eq!(
            api.with(|kubernetes| kubernetes.get(WEBHOOK)).to_string().contains("jeroboam-new-nodes"),
            exempts
        );
    }
}
