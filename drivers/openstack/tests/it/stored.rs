//! Ledgers as earlier releases have stored them. Never edit one; when the rows change, record another:
//! `JEROBOAM_RECORD_LEDGER=NAME cargo xtask cargo test -p drivers-openstack stored`.

use std::{collections::BTreeMap, env, fs, io::Read as _, path::Path};

use drivers_core::ledger::LedgerStore as _;
use drivers_openstack::Store;
use model::{
    ledger::{LedgerRow, TOKEN_PREFIX},
    nodegroup::Taint,
    operation::RestoreTarget,
    peer::join::{JoinOutcome, JoinRequest},
    snapshot::{Contents, Snapshot},
};
use secrets::Secret;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::{
    fake::request,
    lived_in,
    world::{World, group, setting},
};

/// Returns the rows of an autoscaled cluster with volumes, options, a CA rotation, a worker that has failed
/// to boot, and a group over its quota.
async fn current_rows() -> BTreeMap<String, Value> {
    let mut world = World::labelled(
        3,
        1,
        "availability_zones=a b c;extra_network_names=public;dual_stack=true;master_lb_type=keepalived",
    )
    .await;
    world.desired.template.image_id = "with-keepalived".to_owned();
    let labels = [
        ("etcd_volume_size", "1"),
        ("boot_volume_size", "2"),
        ("kubelet_options", "--v=2"),
        ("auto_scaling_enabled", "true"),
    ];
    let labels = labels.into_iter().chain([("audit_log_enabled", "true")]);
    world.desired.spec.labels.extend(labels.map(|(name, value)| (name.to_owned(), value.to_owned())));
    world.create_for_rotation().await;
    let mark = drivers_core::Mark {
        cluster: world.desired.id,
        epoch: 1,
        operation: uuid::Uuid::from_u128(100).into(),
    };
    world.driver.credentials().unwrap().rotate(&mark, &world.desired, 1).await.unwrap();
    world.backend.cloud(|cloud| cloud.quotas.insert("servers", 5));
    world.desired.groups.push(group(3, "large", 2));
    world.desired.groups[1].node_count = 2;
    world.broken = vec!["minion-1"];
    world.update().await.unwrap_err();
    world
        .store
        .log()
        .rows
        .values()
        .map(|row| (row.name.clone(), serde_json::from_slice(&row.value).unwrap()))
        .collect()
}

#[tokio::test]
async fn every_stored_ledger_is_still_understood() {
    let directory = Path::new("tests/it/ledgers");
    if let Ok(name) = env::var("JEROBOAM_RECORD_LEDGER") {
        let lines =
            current_rows().await.into_iter().map(|row| format!("{}\n", serde_json::to_string(&row).unwrap()));
        fs::write(directory.join(name).with_extension("jsonl"), String::from_iter(lines)).unwrap();
    }
    let files = Vec::from_iter(fs::read_dir(directory).unwrap().map(|file| file.unwrap().path()));
    assert!(!files.is_empty());
    for file in files {
        let world = World::new(3, 2).await;
        let mut join = None;
        for line in fs::read_to_string(&file).unwrap().lines() {
            let (name, value) = serde_json::from_str::<(String, Value)>(line).unwrap();
            let cluster = world.desired.id;
            if let Some((token, claim)) = name.strip_prefix(TOKEN_PREFIX).zip(value["claim"].as_str()) {
                let token = token.to_owned();
                let claim = claim.to_owned();
                join = Some(JoinRequest {
                    cluster,
                    token,
                    claim,
                    kubeadm_version: "v1.34.3".to_owned(),
                    ..JoinRequest::default()
                });
            }
            let row =
                LedgerRow { cluster, name: name.clone(), revision: 1, value: value.to_string().into_bytes() };
            world.store.log().rows.insert(name, row);
        }
        let names = world.names().await;
        assert!(
            names.ends_with("master-000000 master-000001 master-000002 minion-000000"),
            "{file:?}: {names}"
        );
        let inventory = world.inventory();
        let virtual_ips = inventory.resources.iter().filter(|found| found.role == "virtual IP").count();
        let count = |kind| {
            inventory.resources.iter().filter(|found| found.kind == kind && found.id.is_some()).count()
        };
        assert_eq!(
            [count("server"), count("volume"), count("loadbalancer") + virtual_ips],
            [5, 8, 1],
            "{file:?}"
        );
        let script = world.join(&join.unwrap()).await.unwrap();
        assert_eq!(
            (script.outcome(), setting(&script.text, "NUMBER")),
            (JoinOutcome::Script, "1"),
            "{file:?}"
        );
    }
}

/// A node whose stored digest differs from the computed one is replaced by the next change, whatever that is
/// about.
#[tokio::test]
async fn nodes_keep_the_digests_that_728cfd8_has_stored() {
    let all = "availability_zone=nova boot_volume_size=2 boot_volume_type=fast docker_volume_type=slow kubelet_options=--v=2 \
        container_infra_prefix=mirror.test/ kubeapi_options=--v=3 kubecontroller_options=--v=4 kubescheduler_options=--v=5 \
        admission_control_list=AlwaysPullImages keystone_auth_enabled=false audit_log_enabled=true oidc_issuer_url=https://id.test \
        oidc_client_id=web etcd_volume_size=1 auto_healing_enabled=true server_group_policies=soft-affinity team=a";
    let mut digests = Vec::new();
    for labels in ["", all] {
        let mut world = World::new(1, 1).await;
        let mut pool = group(3, "pool", 1);
        let labels = labels.split(' ').filter_map(|label| label.split_once('='));
        world.desired.spec.labels.extend(labels.map(|(name, value)| (name.to_owned(), value.to_owned())));
        pool.labels.insert("boot_volume_size".to_owned(), "3".to_owned());
        pool.node_labels.insert("tier".to_owned(), "web".to_owned());
        pool.node_taints.push(Taint {
            key: "gpu".to_owned(),
            value: Some("yes".to_owned()),
            effect: "NoSchedule".to_owned(),
        });
        world.desired.groups.push(pool);
        world.create().await.unwrap();
        let slots = world.rows().into_iter().filter(|row| row.name.starts_with("node/"));
        digests.extend(
            slots.map(|row| {
                serde_json::from_slice::<Value>(&row.value).unwrap()["machine"]["definition"].take()
            }),
        );
    }
    assert_eq!(
        digests,
        [
            "caff54061d9f1b70",
            "49c4593b79558608",
            "caff54061d9f1b70",
            "80d5abcbe0949202",
            "376e5dae5ad456a6",
            "9ae42c4a37627441"
        ]
    );
}

/// The directory `snapshots` is a store that 728cfd8 has written, for a cluster with this secret.
#[tokio::test]
async fn a_snapshot_of_728cfd8_reaches_a_new_master_whole() {
    let mut world = World::new(1, 1).await;
    let store = testkit::checkout("drivers/openstack/tests/it/snapshots");
    let _api = lived_in::create(&mut world).await;
    let cluster = world.desired.id;
    let worker = world.nodes().await["minion-000000"].clone();
    world
        .store
        .write(
            cluster,
            1,
            Vec::new(),
            Some(Secret::new(br#"{"etcd.key": "the key of the recorded snapshot"}"#.to_vec())),
        )
        .await
        .unwrap();
    let nodes = br#"{"master":1,"minion":1}"#.to_vec();
    let kube_version = "v1.34.3".to_owned();
    let contents = Some(Contents { parts: 2, bytes: (3 << 20) + 32, nodes, kube_version });
    let snapshot = Snapshot {
        cluster,
        id: uuid::Uuid::from_u128(2).into(),
        attempts: 1,
        contents,
        ..Snapshot::default()
    };
    lived_in::reconfigure(&mut world, |settings| settings.snapshots = Some(Store::Directory(store)));
    for _ in 0..12 {
        world.store.log().now_ms += 3000;
        world
            .driver
            .snapshots()
            .unwrap()
            .restore(
                &lived_in::mark(&world, 1),
                &world.desired,
                RestoreTarget { snapshot: &snapshot, zone: None },
            )
            .await
            .unwrap();
    }
    let master = request(world.list("servers").last().unwrap());
    assert_eq!(setting(&world.join(&master).await.unwrap().text, "SNAPSHOT_PARTS"), "2");
    let mut whole = Vec::new();
    for part in 0..2 {
        let compressed = world.join(&JoinRequest { part: Some(part), ..master.clone() }).await.unwrap().data;
        flate2::read::GzDecoder::new(&compressed[..]).read_to_end(&mut whole).unwrap();
    }
    let data = [0, 1, 2].map(|byte| vec![byte; 1 << 20]).concat();
    assert!(whole == [&data[..], &Sha256::digest(&data)].concat());
    assert_eq!(world.nodes().await["minion-000000"], worker);
}
