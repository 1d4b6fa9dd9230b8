//! Tests of the engine and of `attach` that change or inspect the server directly, or would be slow on a real
//! one.

use std::collections::{BTreeMap, BTreeSet};

use drivers::Settings;
use drivers_attach as attach;
use drivers_contract as contract;
use drivers_core::{About, Access, Caller, DesiredCluster, Hint, Progress, Registry};
use drivers_engines::kubernetes::kubeconfig::Server;
use futures::{StreamExt, stream::BoxStream};
use model::{MemberId, cluster::Health, workload::WorkloadKind};
use serde_json::json;
use testkit::{
    Clock, RandomSource,
    backend::{Backend, Journal, Script, kubernetes::FakeKubernetes},
};
use tokio::time::{Duration, timeout};
use uuid::Uuid;

use super::{cluster, engine, mark, place, pod, start};

#[tokio::test]
async fn nodes_and_health_are_reported() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    let place = place(engine.clone(), "i", cluster(7), 1_000);
    contract::observation(&place).await.unwrap();
    let seen = contract::machines(&place).await.unwrap();
    assert_eq!((seen.health, seen.nodes.len()), (Some(Health::Healthy), 2));
    fake.with(|api| api.set_ready("n2", "Unknown"));
    let seen = engine.look().await.unwrap();
    assert_eq!((seen.health, seen.health_reason["n2.Ready"].as_str()), (Some(Health::Unhealthy), "Unknown"));
    fake.with(|api| api.etcd_failed = true);
    assert_eq!(
        engine.look().await.unwrap().health_reason["api"],
        "HTTP 500: [-]etcd failed: reason withheld\nreadyz check failed"
    );
}

#[tokio::test]
async fn every_call_identifies_its_caller() {
    let fake = start();
    let caller = Caller {
        member: MemberId(3),
        incarnation: 2,
        cluster: cluster(7),
        epoch: 812,
        operation: None,
        step: "look",
    };
    caller.makes(async { engine(&fake.listener.url()).look().await }).await.unwrap();
    assert_eq!(fake.received().last().unwrap().epoch.as_deref(), Some("812"));
}

fn lists(fake: &FakeKubernetes) -> usize {
    fake.received().iter().filter(|request| request.verb == "api.list").count()
}

type Hints = BoxStream<'static, Result<Hint, drivers_core::Error>>;

async fn next(hints: &mut Hints) -> About {
    timeout(Duration::from_secs(5), hints.next()).await.unwrap().unwrap().unwrap().about
}

#[tokio::test]
async fn watch_reports_nodes_and_own_objects_and_resumes_after_expiry() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    let mut hints = engine.watch().unwrap().hints;
    // It lists on the first poll.
    assert!(timeout(Duration::from_millis(300), hints.next()).await.is_err(), "nothing has happened yet");
    let before = lists(&fake);
    fake.with(|api| api.set_ready("n1", "True"));
    fake.with(|api| {
        api.set(
            "/api/v1/namespaces/default/pods/foreign",
            json!({"kind": "Pod", "metadata": {"name": "foreign"}}),
        )
    });
    fake.with(|api| api.set_ready("n1", "False"));
    assert_eq!(
        next(&mut hints).await,
        About::Machines,
        "a machine that is as it was is no news, and neither is a foreign pod"
    );
    engine.apply(&mark(1), &pod("web")).await.unwrap();
    assert_eq!(next(&mut hints).await, About::Workload(pod("web").id));
    // After a compaction, the watches miss the change and relist.
    fake.with(|api| {
        api.compact();
        api.set_ready("n1", "True");
    });
    let mut told = Vec::new();
    while let Ok(Some(Ok(hint))) = timeout(Duration::from_secs(1), hints.next()).await {
        told.push(hint.about);
    }
    assert!(told.contains(&About::Machines), "{told:?}");
    assert!(lists(&fake) > before, "it was listed again");
}

#[tokio::test]
async fn watch_reports_a_change_of_the_add_ons_and_no_other_config_map() {
    let fake = start();
    let mut hints = engine(&fake.listener.url()).watch().unwrap().hints;
    let write = |name: &str| {
        let config_map = json!({"metadata": {"name": name}, "data": {"cloud-controller": "ok"}});
        fake.with(|api| api.set(&format!("/api/v1/namespaces/kube-system/configmaps/{name}"), config_map));
    };
    let listed = async {
        while !(fake.received().iter().any(|request| request.path.ends_with("/configmaps"))
            && lists(&fake) >= 4)
        {
            assert!(
                timeout(Duration::from_millis(50), hints.next()).await.is_err(),
                "nothing has happened yet"
            );
        }
    };
    timeout(Duration::from_secs(10), listed).await.unwrap();
    write("coredns");
    assert!(timeout(Duration::from_millis(300), hints.next()).await.is_err());
    write("jeroboam-addons");
    assert_eq!(next(&mut hints).await, About::Machines);
}

pub(super) fn attached(fake: &FakeKubernetes) -> Registry {
    attached_with(fake, false)
}

pub(super) fn attached_with(fake: &FakeKubernetes, allow_privileged: bool) -> Registry {
    attached_at(fake.listener.url(), allow_privileged)
}

fn attached_at(address: String, allow_privileged: bool) -> Registry {
    let server = Server { address, access: Access::default() };
    let attach = attach::Settings { servers: BTreeMap::from([("lab".to_owned(), server)]), allow_privileged };
    drivers::registry(&Settings { attach: Some(attach), ..Settings::default() }).unwrap()
}

pub(super) fn bay(number: u128) -> DesiredCluster {
    let coe = "kubernetes".to_owned();
    let driver = attach::NAME.to_owned();
    DesiredCluster { id: Uuid::from_u128(number).into(), coe, driver, ..DesiredCluster::default() }
}

#[tokio::test]
async fn bays_on_one_server_have_a_namespace_each_and_see_nothing_of_each_other() {
    let fake = start();
    let registry = attached(&fake);
    let mut engines = Vec::new();
    for number in [1, 2] {
        let desired = bay(number);
        let provisioner = registry.provisioner(&desired).unwrap();
        let mark = drivers_core::Mark { cluster: desired.id, ..mark(1) };
        let Progress::Done(made) = provisioner.create(&mark, &desired).await.unwrap() else {
            panic!("it is made at once")
        };
        assert_eq!(provisioner.look(&desired).await.unwrap(), Some(made.clone()));
        assert_eq!(
            provisioner.create(&mark, &desired).await.unwrap(),
            Progress::Done(made.clone()),
            "it is adopted"
        );
        let engine = registry.connect(&desired, &made).unwrap();
        engine.apply(&mark, &pod("web")).await.unwrap();
        engines.push((desired, engine));
    }
    assert_eq!(
        fake.with(|api| api.list("/apis/networking.k8s.io/v1/networkpolicies").len()),
        2,
        "each has a policy that keeps the other's pods out"
    );
    for (desired, engine) in &engines {
        let seen = engine.workloads(desired.id).await.unwrap();
        assert_eq!(
            seen.iter().map(|seen| (seen.name.namespace.as_str(), seen.cluster)).collect::<Vec<_>>(),
            [("default", desired.id)]
        );
        let mut elsewhere = pod("web");
        elsewhere.name.namespace = "kube-system".to_owned();
        assert!(engine.apply(&mark(1), &elsewhere).await.is_err(), "it has no other namespace");
    }
    let (desired, _) = &engines[0];
    let provisioner = registry.provisioner(desired).unwrap();
    assert_eq!(provisioner.tagged().await.unwrap().len(), 2);
    while provisioner.delete(&mark(1), desired).await.unwrap() != Progress::Done(()) {}
    assert_eq!(provisioner.look(desired).await.unwrap(), None);
    assert_eq!(
        provisioner.delete(&mark(1), desired).await.unwrap(),
        Progress::Done(()),
        "what is gone is gone"
    );
    let (other, engine) = &engines[1];
    assert_eq!(engine.workloads(other.id).await.unwrap().len(), 1, "the other one is still there");
}

#[tokio::test]
async fn network_policy_treats_non_pod_addresses_as_external() {
    let fake = start();
    // The server lists two at a time.
    let third = json!({"spec": {"podCIDR": "10.1.1.0/24", "podCIDRs": ["10.1.1.0/24", "fd00::/64"]}});
    fake.with(|api| api.set("/api/v1/nodes/n3", third));
    let desired = bay(1);
    let mark = drivers_core::Mark { cluster: desired.id, ..mark(1) };
    attached(&fake).provisioner(&desired).unwrap().create(&mark, &desired).await.unwrap();
    let path = format!(
        "/apis/networking.k8s.io/v1/namespaces/jeroboam-{}/networkpolicies/jeroboam-tenant",
        desired.id
    );
    let policy = fake.with(|api| api.get(&path));
    let except =
        [1, 2].map(|place: usize| policy["spec"]["ingress"][0]["from"][place]["ipBlock"]["except"].clone());
    assert_eq!(except, [json!(["10.1.0.0/24", "10.1.1.0/24"]), json!(["fd00::/64"])]);
}

#[tokio::test]
async fn cluster_is_created_once_on_an_external_server() {
    let fake = start();
    contract::provisioner(&attached(&fake), [&bay(1), &bay(2)], "i", 1 << 40).await.unwrap();
}

#[tokio::test]
async fn the_scripted_backend_serves_the_same_api_and_journals_its_changes() {
    let backend =
        Backend::start(Clock::start(), RandomSource::seeded(1), Script::default(), Journal::of_changes())
            .await
            .unwrap();
    contract::workloads(&place(engine(&backend.kubernetes()), "i", cluster(7), 1_000)).await.unwrap();
    contract::provisioner(&attached_at(backend.kubernetes(), false), [&bay(1), &bay(2)], "i", 1 << 40)
        .await
        .unwrap();
    let verbs: BTreeSet<_> =
        backend.look(|_, journal| journal.calls().iter().map(|call| call.verb).collect());
    assert_eq!(verbs, ["api.apply", "api.create", "api.delete"].into());
}

#[tokio::test]
async fn nodes_of_an_external_server_are_left_alone() {
    let fake = start();
    contract::without_nodes(&attached(&fake), &bay(1), 1).await.unwrap();
}

#[tokio::test]
async fn controller_replicas_follow_the_manifest() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    let mut rc = pod("many");
    rc.name.kind = WorkloadKind::ReplicationController;
    rc.manifest = json!({
        "metadata": {"name": "many"},
        "spec": {"replicas": 20, "selector": {"a": "b"}, "template": {"spec": {"containers": []}}},
    });
    let Progress::Done(seen) = engine.apply(&mark(1), &rc).await.unwrap() else {
        panic!("it is applied at once")
    };
    assert_eq!((seen.replicas, seen.ready), (Some(20), Some(20)));
}
